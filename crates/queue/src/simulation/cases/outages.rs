//! Producers that continue after an outage, while the PUTs that they gave up reach the store at any
//! time.

use futures::future::join_all;

use super::*;
use crate::queue::{Confirmation, QueueProducer};

const STALL_TIMEOUT: Duration = Duration::from_secs(6);

/// How a producer commits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Commits {
    Alone,
    InGroup,
}

/// What a producer does after an outage that outlasts the stall timeout.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AfterOutage {
    Ends,
    Continues,
}

/// How many messages a producer has reported as failed, and how many of those are in the log.
#[derive(Debug, Default, PartialEq, Eq)]
struct Failures {
    failed: usize,
    committed_anyway: usize,
}

/// A producer with its own connection, and all that it has sent.
struct Service {
    connection: Arc<Connection>,
    queue: Queue,
    producer: QueueProducer,
    sent: Vec<SentMessage>,
}

struct SentMessage {
    number: u64,
    confirmation: Confirmation,
}

impl World {
    async fn service(&mut self, commits: Commits, after_outage: AfterOutage) -> Service {
        let (connection, lake) = table_with_timeouts(&self.bucket, STALL_TIMEOUT).await;
        let queue = Queue::from_checked(lake);
        let producer = queue
            .producer()
            .group_commit(commits == Commits::InGroup)
            .continue_after_outage(after_outage == AfterOutage::Continues);
        Service {
            connection,
            producer: producer.open().await.unwrap(),
            queue,
            sent: Vec::new(),
        }
    }

    async fn send(&mut self, service: &mut Service) -> Confirmation {
        let confirmation = service
            .producer
            .send(ledger::message(self.next_message))
            .await
            .unwrap();
        service.sent.push(SentMessage {
            number: self.next_message,
            confirmation: confirmation.clone(),
        });
        self.next_message += 1;
        confirmation
    }

    /// Closes a producer, lets all late PUTs arrive, and checks the producer's reports against the
    /// log.
    async fn check(&self, service: &Service) -> Failures {
        let Service { producer, sent, .. } = service;
        let closed = producer.close().await;
        let versions = join_all(sent.iter().map(|message| message.confirmation.version())).await;

        let mut bucket = self.bucket.lock();
        while !bucket.late_puts.is_empty() {
            bucket.apply_late_put(0);
        }

        let ledger = &mut bucket.ledger;
        let mut failures = Failures::default();
        for (SentMessage { number, .. }, version) in sent.iter().zip(&versions) {
            let committed = ledger.committed.get(number).copied();
            let is_correct = match version {
                Ok(version) => Some(*version) == committed,
                Err(error) => error.kind() == ErrorKind::Unavailable,
            };
            ledger.require(is_correct, || {
                format!("{number} is in {committed:?}, and its producer says {version:?}")
            });
            if version.is_err() {
                failures.failed += 1;
                if committed.is_some() {
                    failures.committed_anyway += 1;
                }
            }
        }

        let mut order = ledger.order.clone();
        order.retain(|number| sent.iter().any(|message| message.number == *number));
        ledger.require(order.is_sorted(), || {
            format!("a producer's messages come as {order:?}")
        });

        let before_first_failure = versions
            .iter()
            .take_while(|version| version.is_ok())
            .count() as u64;
        assert_eq!(producer.committed_messages(), before_first_failure);
        assert_eq!(producer.pending_messages(), 0);
        assert_eq!(closed.is_err(), failures.failed > 0, "{closed:?}");
        failures
    }
}

/// With this probability, lets one of the PUTs that were cut off reach the store.
fn maybe_apply_late_put(world: &mut World, probability: f64) {
    let late_puts = world.bucket.lock().late_puts.len();
    if late_puts > 0 && world.random.random_bool(probability) {
        let index = world.random.random_range(0..late_puts);
        world.bucket.lock().apply_late_put(index);
    }
}

/// Three producers send all the time, and each is cut off now and then.
async fn cut_off_at_random(world: &mut World, totals: &Mutex<Failures>) {
    world.bucket.lock().is_a_cluster = world.random.random_bool(0.5);
    let group_probability = [0.0, 0.7, 1.0][world.random.random_range(0..3)];
    let mut services = Vec::new();
    for _ in 0..3 {
        let commits = if world.random.random_bool(group_probability) {
            Commits::InGroup
        } else {
            Commits::Alone
        };
        services.push(world.service(commits, AfterOutage::Continues).await);
    }
    world.consume().await;

    // Some PUTs are applied at once, and only their answers are lost. Others come after the next
    // epoch has begun.
    let arrival_probability = *[0.0, 0.05, 0.5].choose(&mut world.random).unwrap();
    // For each producer, this is the tick at which its connection works again.
    let mut back_at = [0; 3];
    for tick in 0..100 {
        for (service, back_at) in services.iter_mut().zip(&mut back_at) {
            if tick == *back_at {
                service.connection.reconnect();
            } else if (*back_at..50).contains(&tick) && world.random.random_bool(0.08) {
                *back_at = tick + world.random.random_range(15..40);
                let requests = world.random.random_range(0..4);
                world.history.push(format!(
                    "ticks {tick}..{back_at}: cut off after {requests} requests"
                ));
                service.connection.cut_off_after(requests);
            }
            if world.random.random_bool(0.5) {
                world.send(service).await;
            }
        }
        sleep(SECOND * world.random.random_range(200..400) / 1_000).await;
        let probability = if tick < 70 { arrival_probability } else { 1.0 };
        maybe_apply_late_put(world, probability);
    }

    for service in &mut services {
        world.send(service).await.await.unwrap();
    }
    for service in &services {
        let failures = world.check(service).await;
        let mut totals = totals.lock();
        totals.failed += failures.failed;
        totals.committed_anyway += failures.committed_anyway;
    }
}

#[test]
fn seeds_a_message_that_has_failed_is_never_committed_twice_or_after_a_later_one() {
    let totals = Mutex::default();
    // With fewer seeds, the rare case of the last assertion may not occur.
    let seeds = seeds(0..20);
    for seed in seeds.clone().step_by(2) {
        let bucket = simulate(seed, async |world| cut_off_at_random(world, &totals).await);
        assert_eq!(
            bucket
                .unwrap_or_else(|problem| panic!("{problem}"))
                .ledger
                .lost_files
                .len(),
            0
        );
    }
    let Failures {
        failed,
        committed_anyway,
    } = totals.into_inner();
    println!("{failed} messages failed, and {committed_anyway} of them were committed");
    assert!(seeds.count() < 20 || (1..failed).contains(&committed_anyway));
}

#[test]
fn a_leader_commits_no_file_of_an_epoch_that_has_ended() {
    simulate(0, async |world| {
        let mut leader = world.service(Commits::InGroup, AfterOutage::Ends).await;
        let mut service = world
            .service(Commits::InGroup, AfterOutage::Continues)
            .await;
        service.connection.cut_off_after(0);
        world.send(&mut service).await.await.unwrap_err();
        service.connection.reconnect();
        world.send(&mut service).await.await.unwrap();
        world.bucket.lock().apply_late_put(0);
        world.send(&mut leader).await.await.unwrap();
        let expected = Failures {
            failed: 1,
            committed_anyway: 0,
        };
        assert_eq!(world.check(&service).await, expected);
        assert_eq!(world.check(&leader).await, Failures::default());
    })
    .unwrap();
}

#[test]
fn a_late_commit_comes_before_the_next_epoch_or_not_at_all() {
    for (commits, is_in_time) in [
        (Commits::Alone, false),
        (Commits::Alone, true),
        (Commits::InGroup, false),
        (Commits::InGroup, true),
    ] {
        simulate(0, async |world| {
            let mut service = world.service(commits, AfterOutage::Continues).await;

            // The data file is stored.
            service.connection.freeze(Frozen::BeforeACommit);
            let first = world.send(&mut service).await;
            sleep(2 * SECOND).await;
            service.connection.cut_off_after(0);
            service.connection.freeze(Frozen::No);
            sleep(3 * SECOND).await;
            let second = world.send(&mut service).await;
            first.clone().await.unwrap_err();

            if is_in_time {
                world.bucket.lock().apply_late_put(0);
            }
            service.connection.reconnect();

            second.await.expect("its time had not run out");
            assert!(!first.is_committed());
            let expected = Failures {
                failed: 1,
                committed_anyway: usize::from(is_in_time),
            };
            assert_eq!(world.check(&service).await, expected);
        })
        .unwrap();
    }
}

#[test]
fn each_message_fails_in_its_own_time_and_flush_and_close_report_it() {
    simulate(0, async |world| {
        let mut service = world.service(Commits::Alone, AfterOutage::Continues).await;
        world.send(&mut service).await.await.unwrap();

        service.connection.cut_off_after(0);
        let mut waits = Vec::new();
        for _ in 0..40 {
            let confirmation = world.send(&mut service).await;
            let since = Instant::now();
            waits.push(tokio::spawn(async move {
                (confirmation.await.is_err(), since.elapsed())
            }));
            sleep(SECOND / 2).await;
        }

        let error = service.producer.flush().await.unwrap_err().to_string();
        assert!(
            error.starts_with("40 messages have failed: the store has"),
            "{error}"
        );
        for (has_failed, waited) in join_all(waits).await.into_iter().map(Result::unwrap) {
            assert!(has_failed, "{waited:?}");
            assert!(
                (STALL_TIMEOUT..STALL_TIMEOUT + 2 * SECOND).contains(&waited),
                "{waited:?}"
            );
        }

        service.producer.send_all([]).await.unwrap().await.unwrap();
        service.connection.reconnect();
        let last = world.send(&mut service).await;
        service.producer.flush().await.unwrap();

        let together = |index: usize| service.sent[index].confirmation.clone().and(last.clone());
        assert_eq!(
            together(0).version().await.unwrap(),
            last.version().await.unwrap()
        );
        assert!(together(1).and(last.clone()).await.is_err());
        assert!(!together(1).is_committed());

        let expected = Failures {
            failed: 40,
            committed_anyway: 0,
        };
        assert_eq!(world.check(&service).await, expected);
    })
    .unwrap();
}

#[test]
fn closing_during_an_outage_ends_with_the_last_message() {
    simulate(0, async |world| {
        let mut service = world.service(Commits::Alone, AfterOutage::Continues).await;
        service.connection.cut_off_after(0);
        world.send(&mut service).await;
        sleep(2 * STALL_TIMEOUT).await;
        world.send(&mut service).await;
        let closed = timeout(STALL_TIMEOUT + SECOND, service.producer.close())
            .await
            .unwrap();
        assert!(
            closed
                .unwrap_err()
                .to_string()
                .starts_with("2 messages have failed")
        );
    })
    .unwrap();
}

#[test]
fn a_store_that_takes_no_writes_has_an_outage_too() {
    simulate(0, async |world| {
        let mut service = world.service(Commits::Alone, AfterOutage::Continues).await;
        let mut consumer = service.queue.consumer().open().await.unwrap();
        let reading = tokio::spawn(async move { consumer.receive().await.map(drop) });
        world.bucket.lock().outage = Some((503, "SlowDown", Of::Writes));
        world.send(&mut service).await.await.unwrap_err();
        sleep(5 * STALL_TIMEOUT).await;
        world.bucket.lock().outage = None;
        world.send(&mut service).await.await.unwrap();
        reading.await.unwrap().unwrap();
        let expected = Failures {
            failed: 1,
            committed_anyway: 0,
        };
        assert_eq!(world.check(&service).await, expected);
    })
    .unwrap();
}

#[test]
fn a_message_that_a_leader_has_committed_during_the_outage_is_not_sent_again() {
    for is_cleaned_away in [false, true] {
        simulate(0, async |world| {
            let mut service = world
                .service(Commits::InGroup, AfterOutage::Continues)
                .await;
            service.connection.cut_off_after(0);
            world.send(&mut service).await;
            sleep(4 * SECOND).await;
            let second = world.send(&mut service).await;
            sleep(4 * SECOND).await;

            while !world.bucket.lock().late_puts.is_empty() {
                world.bucket.lock().apply_late_put(0);
            }
            let mut leader = world.service(Commits::InGroup, AfterOutage::Ends).await;
            world.send(&mut leader).await;
            leader.producer.close().await.unwrap();
            if is_cleaned_away {
                for _ in 0..3 {
                    world
                        .maintain_with(Frozen::No, Unacknowledged::Expire)
                        .await;
                    advance(8 * RETENTION).await;
                }
                assert!(world.versions()[0] > 1, "{:?}", world.versions());
            }

            service.connection.reconnect();
            let expected_version = if is_cleaned_away { None } else { Some(1) };
            assert_eq!(second.version().await.ok(), expected_version);

            world.send(&mut service).await.await.unwrap();
            let failed = 1 + usize::from(is_cleaned_away);
            let expected = Failures {
                failed,
                committed_anyway: failed,
            };
            assert_eq!(world.check(&service).await, expected);
        })
        .unwrap();
    }
}

#[test]
fn by_default_an_outage_ends_a_producer_and_a_refusal_ends_any() {
    simulate(0, async |world| {
        for (after_outage, outage) in [
            (AfterOutage::Ends, (503, "SlowDown", Of::All)),
            (AfterOutage::Continues, (403, "AccessDenied", Of::All)),
        ] {
            let mut service = world.service(Commits::Alone, after_outage).await;

            world.bucket.lock().outage = Some(outage);
            let confirmation = world.send(&mut service).await;
            let error = confirmation.await.unwrap_err().to_string();
            world.bucket.lock().outage = None;

            let producer = service.producer;
            assert_eq!(producer.send("a").await.unwrap_err().to_string(), error);
            for _ in 0..2 {
                assert_eq!(producer.flush().await.unwrap_err().to_string(), error);
            }
            assert_eq!(producer.committed_messages(), 0);
            assert_eq!(producer.pending_messages(), 1);
        }
    })
    .unwrap();
}

#[test]
fn a_process_that_was_frozen_does_not_blame_the_store() {
    simulate(0, async |world| {
        for after_outage in [AfterOutage::Ends, AfterOutage::Continues] {
            let continues = after_outage == AfterOutage::Continues;
            let mut service = world.service(Commits::Alone, after_outage).await;
            service.connection.cut_off_after(0);
            if continues {
                world.send(&mut service).await.await.unwrap_err();
            }
            let confirmation = world.send(&mut service).await;
            for _ in 0..3 {
                sleep(SECOND).await;
                advance(100 * STALL_TIMEOUT).await;
            }
            service.connection.reconnect();
            confirmation.await.unwrap();
            assert_eq!(world.check(&service).await.failed, usize::from(continues));
        }
    })
    .unwrap();
}
