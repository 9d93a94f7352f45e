//! The consumers of the simulated subscription: services that stay, and workers that end when they
//! find no new message. Both refuse every sixth message.

use std::collections::BTreeSet;

use super::*;

/// How long a worker waits for a message, which is less than any lease.
const PATIENCE: Duration = Duration::from_millis(500);
/// How long a worker waits if a data file is lost. docs/messages.md asks for this long.
const PATIENCE_FOR_LOST_FILES: Duration = Duration::from_secs(5);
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
pub(super) fn files_to_open(objects: &Objects) -> usize {
    let log = objects
        .keys()
        .filter(|key| key.starts_with("t/_delta_log/"));
    log.rev()
        .take_while(|key| !key.contains(".checkpoint."))
        .count()
}

/// How long a consumer waits before it gives up and ends.
#[derive(Clone, Copy)]
struct Timeouts {
    open: Duration,
    receive: Duration,
}

impl World {
    /// Starts a consumer that stays.
    pub(super) async fn consume(&mut self) {
        let timeouts = Timeouts {
            open: Duration::MAX,
            receive: Duration::MAX,
        };
        self.start_consumer(timeouts).await;
    }

    /// Starts a worker with the usual patience.
    pub(super) async fn work(&mut self) {
        self.work_with_patience(PATIENCE).await;
    }

    async fn work_with_patience(&mut self, patience: Duration) {
        self.history
            .push("the next consumer is a worker".to_owned());
        let timeouts = Timeouts {
            open: OPENING_PATIENCE,
            receive: patience,
        };
        self.start_consumer(timeouts).await;
    }

    /// Waits until the leases of killed consumers have run out, and runs two workers in turn. The
    /// first must get all messages. The second must find no work, and send few requests.
    pub(super) async fn drain_with_a_worker(&mut self) {
        sleep(self.lease + 10 * SECOND).await;
        self.work_with_patience(self.patience_to_drain()).await;
        self.until("the worker to end", |world| world.processes.is_empty())
            .await;

        if self.has_gap() {
            // A consumer skips no missing log entry.
            return;
        }
        let missing = self.bucket.lock().ledger.missing();
        let earlier_requests = self.bucket.lock().requests.len();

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

        // A consumer opens the table before it takes its lease and again afterwards, since the
        // table may have been replaced.
        let most = Counts {
            gets: IDLE_WORKER.gets + 2 * files_to_open(objects),
            ..IDLE_WORKER
        };
        let mut sent = Counts::default();
        sent.add(&requests[earlier_requests..]);
        let is_cheap = sent.puts <= most.puts && sent.gets <= most.gets && sent.lists <= most.lists;
        // Without dead letters, the refused messages are work for each worker.
        ledger.require(is_cheap || !self.has_dead_letters, || {
            format!("an idle worker sends {sent:?}")
        });
    }

    fn patience_to_drain(&self) -> Duration {
        let bucket = self.bucket.lock();
        if bucket.ledger.has_lost_file(&bucket.objects) {
            PATIENCE_FOR_LOST_FILES
        } else {
            PATIENCE
        }
    }

    fn has_gap(&self) -> bool {
        let bucket = self.bucket.lock();
        bucket.ledger.has_gap(&bucket.objects)
    }

    async fn start_consumer(&mut self, timeouts: Timeouts) {
        let options = self.draw_subscription_options();
        let handler = Handler {
            bucket: self.bucket.clone(),
            has_dead_letters: self.has_dead_letters,
            timeouts,
            own_refusals: BTreeSet::new(),
        };
        self.start(Role::Consumer, Frozen::No, |lake| {
            handler.run(lake, options)
        })
        .await;
    }

    fn draw_subscription_options(&mut self) -> SubscriptionOptions {
        // Most consumers poll at a fixed interval, which needs fewer requests. Requests take most
        // of a simulation's time.
        let poll = if self.random.random_bool(0.2) {
            Poll::Adaptive { expected: SECOND }
        } else {
            Poll::Fixed {
                interval: SECOND / 2,
            }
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
        if !self.has_dead_letters {
            options.max_redeliveries = None;
            options.nack_delay = 2 * SECOND;
            options.consumer.max_inflight_messages = 9;
        }
        options
    }
}

/// The program of a simulated consumer. It reports all that it receives to the ledger.
struct Handler {
    bucket: Arc<Mutex<Bucket>>,
    has_dead_letters: bool,
    timeouts: Timeouts,
    /// The messages that this consumer has refused, and that come back for ever, because there are
    /// no dead letters.
    own_refusals: BTreeSet<u64>,
}

/// Whether a delivery counts as work. A worker ends when it has had no work for a while.
#[derive(PartialEq)]
enum Handled {
    Progress,
    RepeatedRefusal,
}

impl Handler {
    async fn run(mut self, lake: Lake, options: SubscriptionOptions) -> Result<(), CoreError> {
        let opening = Subscription::open(&lake, name(), options);
        let mut subscription = match timeout(self.timeouts.open, opening).await {
            // Another consumer has the subscription, or a worker has waited long enough.
            Ok(Err(CoreError::Held { .. })) | Err(_) => return Ok(()),
            Ok(opened) => opened?,
        };

        let mut last_progress = Instant::now();
        loop {
            let idle_time = last_progress.elapsed();
            let patience = self.timeouts.receive.saturating_sub(idle_time);
            let Ok(delivery) = timeout(patience, subscription.receive(1)).await else {
                return subscription.close().await;
            };

            if self.handle(&lake, &mut subscription, delivery?) == Handled::Progress {
                last_progress = Instant::now();
            }
        }
    }

    fn handle(
        &mut self,
        lake: &Lake,
        subscription: &mut Subscription,
        delivery: Delivery,
    ) -> Handled {
        match delivery {
            Delivery::Messages(message) => return self.handle_message(subscription, message),
            Delivery::Removed(versions) => {
                let ledger = &mut self.bucket.lock().ledger;
                ledger.check_lost_versions(lake.table_id(), &versions);
            }
            Delivery::Lost(file) => {
                let Bucket {
                    objects, ledger, ..
                } = &mut *self.bucket.lock();
                ledger.check_lost_file(objects, lake.table_id(), &file);
            }
            Delivery::End(_) => {}
        }
        Handled::Progress
    }

    /// Refuses a message whose number is a multiple of six, and acknowledges any other.
    fn handle_message(&mut self, subscription: &mut Subscription, message: Messages) -> Handled {
        if message.positions().any(Position::is_in_snapshot) {
            self.bucket.lock().ledger.began_with_a_snapshot();
        }

        let data = message.iter().next().unwrap();
        let number = self.bucket.lock().ledger.delivered(data);
        if let Some(number) = number {
            if number % 6 == 0 {
                subscription.nack(message);
                return self.record_refusal(number);
            }
            self.bucket.lock().ledger.acknowledge(number);
        }
        subscription.ack(&message);
        Handled::Progress
    }

    fn record_refusal(&mut self, number: u64) -> Handled {
        // With dead letters, each refusal brings the message closer to them.
        if self.has_dead_letters {
            return Handled::Progress;
        }
        self.bucket.lock().ledger.refused.insert(number);
        if self.own_refusals.insert(number) {
            Handled::Progress
        } else {
            Handled::RepeatedRefusal
        }
    }
}
