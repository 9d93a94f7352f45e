//! The consumers of the simulated subscription: services that stay, and workers that end when they
//! find no message. Both refuse every sixth message.

use super::*;

/// How long a worker waits for a message, which is less than any lease.
const PATIENCE: Duration = Duration::from_millis(500);
/// How long a worker waits to open the subscription, as a standby does.
const OPENING_PATIENCE: Duration = Duration::from_secs(20);
/// The most requests of a worker that finds nothing to do, whatever has happened before. The GETs
/// of [`files_to_open`] are allowed in addition.
const IDLE_WORKER: Counts = Counts {
    puts: 15,
    gets: 50,
    lists: 10,
};

/// The number of log entries after the newest checkpoint, which delta-rs's kernel reads to open the
/// table.
pub(super) fn files_to_open(objects: &s3mq_testkit::bucket::Objects) -> usize {
    let log = objects
        .keys()
        .filter(|key| key.starts_with("t/_delta_log/"));
    log.rev()
        .take_while(|key| !key.contains(".checkpoint."))
        .count()
}

impl World {
    /// Starts a consumer that stays.
    pub(super) async fn consume(&mut self) {
        self.start_consumer(false).await;
    }

    /// Starts a worker.
    pub(super) async fn work(&mut self) {
        self.history
            .push("the next consumer is a worker".to_owned());
        self.start_consumer(true).await;
    }

    /// Once the leases of killed consumers have run out, one worker must get all messages, and
    /// leave the next one no work.
    pub(super) async fn drain_with_a_worker(&mut self) {
        sleep(self.lease + 10 * SECOND).await;
        self.work().await;
        self.until("the worker to end", |world| world.processes.is_empty())
            .await;
        let (missing, before) = {
            let Bucket {
                objects,
                ledger,
                requests,
                ..
            } = &*self.bucket.lock();
            // A consumer needs longer than a worker's patience to give up a damaged file or a gap.
            if ledger.has_damage() || ledger.has_gap(objects) {
                return;
            }
            (ledger.missing(), requests.len())
        };
        self.work().await;
        self.until("the idle worker to end", |world| world.processes.is_empty())
            .await;
        let Bucket {
            objects,
            ledger,
            requests,
            ..
        } = &mut *self.bucket.lock();
        ledger.require(missing.is_empty(), || {
            format!("a worker leaves {missing:?}")
        });
        let mut sent = Counts::default();
        // A consumer opens the table before it takes its lease and again afterwards, since the
        // table may have been replaced.
        let most = Counts {
            gets: IDLE_WORKER.gets + 2 * files_to_open(objects),
            ..IDLE_WORKER
        };
        sent.add(&requests[before..]);
        let is_cheap = sent.puts <= most.puts && sent.gets <= most.gets && sent.lists <= most.lists;
        // Without dead letters, the refused messages are work for each worker.
        ledger.require(is_cheap || !self.has_dead_letters, || {
            format!("an idle worker sends {sent:?}")
        });
    }

    async fn start_consumer(&mut self, is_worker: bool) {
        // Mostly choose the polling with fewer requests, since requests take most of a simulation's
        // time.
        let poll = match self.random.random_bool(0.2) {
            true => Poll::Adaptive { expected: SECOND },
            false => Poll::Fixed {
                interval: SECOND / 2,
            },
        };
        let mut options = SubscriptionOptions {
            consumer: ConsumerOptions {
                poll,
                ..ConsumerOptions::default()
            },
            subscription_type: self.subscription_type,
            lease: self.lease,
            ack_interval: (self.lease / 9).max(SECOND),
            max_redeliveries: Some(1),
            nack_delay: SECOND / 10,
            ..SubscriptionOptions::default()
        };
        let (bucket, has_dead_letters) = (self.bucket.clone(), self.has_dead_letters);
        if !has_dead_letters {
            (options.max_redeliveries, options.nack_delay) = (None, 2 * SECOND);
            options.consumer.max_inflight_messages = 9;
        }
        let run = async move |lake: Lake| {
            let limit = |patience| if is_worker { patience } else { Duration::MAX };
            let mut subscription = match timeout(
                limit(OPENING_PATIENCE),
                Subscription::open(&lake, name(), options),
            )
            .await
            {
                Ok(Err(CoreError::Held { .. })) | Err(_) => return Ok(()),
                Ok(opened) => opened?,
            };
            loop {
                let Ok(delivery) = timeout(limit(PATIENCE), subscription.receive(1)).await else {
                    return subscription.close().await;
                };
                let one = match delivery? {
                    Delivery::Messages(one) => one,
                    Delivery::Removed(versions) => {
                        bucket.lock().ledger.called_lost(lake.table_id(), &versions);
                        continue;
                    }
                    Delivery::Lost(file) => {
                        let Bucket {
                            objects, ledger, ..
                        } = &mut *bucket.lock();
                        ledger.called_file_lost(objects, lake.table_id(), &file);
                        continue;
                    }
                    Delivery::End(_) => continue,
                };
                if one.positions().any(Position::is_in_snapshot) {
                    bucket.lock().ledger.began_with_a_snapshot();
                }
                let number = bucket.lock().ledger.delivered(one.iter().next().unwrap());
                if number.is_some_and(|number| number % 6 == 0) {
                    bucket
                        .lock()
                        .ledger
                        .refused
                        .extend(number.filter(|_| !has_dead_letters));
                    subscription.nack(one);
                } else {
                    number
                        .into_iter()
                        .for_each(|number| bucket.lock().ledger.acknowledge(number));
                    subscription.ack(&one);
                }
            }
        };
        self.start::<_, CoreError>(Role::Consumer, Frozen::No, run)
            .await;
    }
}
