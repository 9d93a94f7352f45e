//! Whole benches over simulated hosts. The deadlines are those of deploy/README.md.

mod overhead;
mod sites;
mod stub;
mod world;

use std::fs;
use std::sync::atomic::Ordering::Relaxed;

use s3mq_clock::Anchor;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::clocks::{Beacon, BeaconWriter, ClockSync};
use super::results::{Published, fetch};
use super::run::PART_BYTES;
use super::*;
use crate::base::exit::Failure;
use crate::results::events::Purpose;
use crate::results::fleet::Side;
use crate::results::record::{Record, RunRecord, RunState, SweepRecord};
use crate::run::launch::Launcher;
use stub::SweepOutcome;
use world::{BUILD, GET_MS, PUT_MS, Site, World};

#[track_caller]
fn says(error: &str, words: &str) {
    assert!(error.contains(words), "`{error}` does not say `{words}`");
}

async fn wait(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

fn hello(name: impl ToString, only: Option<Side>) -> Registration {
    Registration::new(BUILD, Some(name.to_string()), only)
}

/// The rates that `s3mq report` would find in the run.
async fn stored_rates(run: &RunPrefix) -> usize {
    let directory = tempfile::tempdir().unwrap();
    fetch(run, directory.path()).await.unwrap();
    crate::results::files::ownership::rates_in(directory.path()).len()
}

#[s3mq_testkit::test]
async fn skewed_clocks_are_corrected_within_one_put_and_one_get() {
    let world = World::new();
    let skews_us = [
        0,
        2_000_000,
        -2_000_000,
        1_234_567,
        -50_000,
        3_600_000_000,
        -3_600_000_000,
        999,
    ];
    let workers: Vec<_> = (0..8)
        .map(|index| world.worker_with(hello(index, None), skews_us[index]))
        .collect();

    let SweepOutcome { steps, error } = world
        .leader(8, "--producers 4 --consumers 4")
        .ends_within(60)
        .await;

    assert_eq!(error, "");
    assert_eq!(steps.len(), 2);
    let starts_ns = locked(&world.starts_ns).clone();
    for (step, starts_ns) in steps.iter().zip(starts_ns.chunks(4)) {
        let fleet = step.fleet.as_ref().unwrap();
        assert!(
            fleet.uncertainty_us <= (PUT_MS + GET_MS) * 1_000,
            "{fleet:?}"
        );

        let mut errors_us = Vec::new();
        for (host, skew_us) in fleet.hosts.iter().zip(skews_us) {
            for bounds in [host.offset_before, host.offset_after] {
                assert!(
                    (bounds.min_us..=bounds.max_us).contains(&skew_us),
                    "{host:?}"
                );
            }
            errors_us.push(host.offset_us - skew_us);
        }
        let (consumers, producers) = errors_us.split_at(4);
        for consumer_us in consumers {
            for producer_us in producers {
                let error_us = producer_us.abs_diff(*consumer_us);
                assert!(error_us <= fleet.uncertainty_us, "{error_us} us: {fleet:?}");
            }
        }

        // The roles' clocks are wrong by these errors and no more.
        let least_us = *producers.iter().min().unwrap();
        let most_us = *producers.iter().max().unwrap();
        let first_start_ns = *starts_ns.iter().min().unwrap();
        let last_start_ns = *starts_ns.iter().max().unwrap();
        assert_eq!(
            last_start_ns - first_start_ns,
            most_us.abs_diff(least_us) * 1_000
        );
    }

    for worker in workers {
        assert_eq!(worker.ends_within(1).await, "");
    }
    for key in world.keys() {
        assert!(
            key == "run.json" || key.starts_with("results/"),
            "{key} is left"
        );
    }
    assert_eq!(stored_rates(&world.run()).await, 2);
}

#[s3mq_testkit::test]
async fn a_gate_within_the_uncertainty_is_no_pass() {
    let world = World::new();
    let _workers = ["a", "b"].map(|name| world.worker(name));

    let step = world.leader(2, "").ends_within(60).await.steps.remove(0);

    let p50_us = step.consumer.latency.as_ref().unwrap().p50_us;
    let uncertainty_us = step.fleet.as_ref().unwrap().uncertainty_us;
    let unmet = |us: u64| {
        let limit = format!("p50<{}ms", us.div_ceil(1_000));
        crate::fixtures::judged(&step, &[&limit])
            .assessment
            .why_unmet()
    };
    says(
        &unmet(p50_us + uncertainty_us / 2).unwrap(),
        "clocks leave it open",
    );
    assert_eq!(unmet(p50_us + uncertainty_us + 1), None);
}

#[s3mq_testkit::test]
async fn messages_cross_hosts_and_right_clocks_are_left_alone() {
    let world = World::new();
    let _workers = ["a", "b", "c"].map(|name| world.worker(name));

    let leader = world.leader(3, "--producers 4");
    let step = leader.ends_within(60).await.steps.remove(0);

    let expected_roles = [
        vec!["consumer"],
        vec!["producer 1 of 4", "producer 3 of 4"],
        vec!["producer 2 of 4", "producer 4 of 4"],
    ];
    let hosts = step.fleet.unwrap().hosts;
    for (host, roles) in hosts.iter().zip(expected_roles) {
        assert_eq!(host.roles, roles);
        assert_eq!(host.offset_us, 0);
    }
}

#[s3mq_testkit::test]
async fn stale_reads_repeat_a_comparison_of_clocks_and_fail_if_they_last() {
    struct Case {
        stale_ms: u64,
        finished_rates: usize,
        error: &'static str,
    }
    let cases = [
        Case {
            stale_ms: 3_000,
            finished_rates: 2,
            error: "",
        },
        Case {
            stale_ms: 15_000,
            finished_rates: 0,
            error: "worker a: it reads stale objects",
        },
    ];

    for case in cases {
        let world = World::new();
        let _worker = world.worker("a");
        let leader = world.leader(1, "");

        for _ in 0..case.stale_ms / 10 {
            sleep(Duration::from_millis(10)).await;
            for (_, body) in locked(&world.objects)
                .iter_mut()
                .filter(|(key, _)| key.filename() == Some("count"))
            {
                body.clear();
            }
        }
        let SweepOutcome { steps, error } = leader.ends_within(60).await;

        says(&error, case.error);
        assert_eq!(
            steps.len(),
            case.finished_rates,
            "stale for {} ms",
            case.stale_ms
        );
    }
}

#[s3mq_testkit::test]
async fn orders_have_no_path_or_address_and_a_rate_lists_nothing() {
    let world = World::new();
    *locked(&world.written) = Some(String::new());
    let _a = world.worker("a");
    let _b = world.worker("b");
    let _leader = world.leader(2, "");
    world.started(1).await;

    let before = locked(&world.requests).clone();
    wait(10).await;
    let during = locked(&world.requests).since(&before);

    assert_eq!(during.attempts(Purpose::List), 0, "{during:?}");
    assert!(during.total() <= 125, "{during:?}");
    let written = locked(&world.written).take().unwrap();
    says(&written, "\"topic\"");
    assert!(!written.contains("private"), "{written}");
}

#[s3mq_testkit::test]
async fn a_lost_worker_is_named_and_finished_rates_stay() {
    #[derive(Clone, Copy, Debug)]
    enum Fate {
        Killed,
        CutOff,
        CutOffForAWhile,
        Stopped,
    }
    struct Case {
        fate: Fate,
        within_seconds: u64,
        error: &'static str,
    }
    let cases = [
        Case {
            fate: Fate::Killed,
            within_seconds: 30,
            error: "rate 2000: the producer failed: worker b has been silent for 20 s",
        },
        Case {
            fate: Fate::CutOff,
            within_seconds: 30,
            error: "rate 2000: the producer failed: worker b has been silent for 20 s",
        },
        Case {
            fate: Fate::CutOffForAWhile,
            within_seconds: 30,
            error: "worker b has been silent",
        },
        Case {
            fate: Fate::Stopped,
            within_seconds: 5,
            error: "rate 2000: the producer failed: worker b has left: interrupted",
        },
    ];

    for case in cases {
        let fate = case.fate;
        let world = World::new();
        let a = world.worker("a");
        let b = world.worker("b");
        let leader = world.leader(2, "");
        world.started(2).await;

        match fate {
            Fate::Killed => b.task.abort(),
            Fate::CutOff | Fate::CutOffForAWhile => b.is_cut.store(true, Relaxed),
            Fate::Stopped => b.stop.cancel(),
        }
        let restarted = world.worker("b");
        let SweepOutcome { steps, error } = leader.ends_within(case.within_seconds).await;

        says(&error, case.error);
        says(&restarted.ends_within(1).await, "already has its 2 workers");
        assert_eq!(steps.len(), 1, "{fate:?}");
        assert_eq!(stored_rates(&world.run()).await, 1, "{fate:?}");
        assert_eq!(a.ends_within(1).await, "", "{fate:?}");

        match fate {
            Fate::CutOff => says(&b.ends_within(110).await, "has not answered for 120 s"),
            Fate::CutOffForAWhile => {
                b.is_cut.store(false, Relaxed);
                says(&b.ends_within(30).await, "has ended without this worker");
            }
            Fate::Killed | Fate::Stopped => {}
        }
    }
}

#[s3mq_testkit::test]
async fn a_worker_may_die_at_any_moment() {
    for second in (1..30).step_by(3) {
        let world = World::new();
        let a = world.worker("a");
        let b = world.worker("b");
        let leader = world.leader(2, "");
        let mut workers = vec![a, b];
        let victim = (second % 2) as usize;
        let dead = workers.remove(victim);
        let survivor = workers.remove(0);

        wait(second).await;
        dead.task.abort();

        let name = ["worker a", "worker b"][victim];
        says(&leader.ends_within(30).await.error, name);
        assert_eq!(survivor.ends_within(1).await, "", "after {second} s");
    }
}

#[s3mq_testkit::test]
async fn a_large_fleet_ends_at_once_if_the_writer_stops_before_its_beacons_exist() {
    let world = World::new();
    let farther = Site {
        outward_ms: 1,
        ..Site::default()
    };
    let mut readers = Vec::new();
    for index in 0..39 {
        readers.push(world.worker_at(farther, hello(index, None)));
    }
    // The nearest worker writes the beacons, and its name makes it the last member.
    let writer = world.worker("writer");
    let leader = world.leader(40, "--producers 20 --consumers 20 --group-commit=false");
    world.started(20).await;

    world.until_written("start_beacons").await;
    writer.stop.cancel();

    says(&leader.ends_within(5).await.error, "worker writer has left");
    for reader in readers {
        assert_eq!(reader.ends_within(1).await, "");
    }
    assert_eq!(world.keys(), ["run.json"]);
}

#[s3mq_testkit::test]
async fn a_beacon_is_read_although_its_writer_begins_late() {
    let world = World::new();
    let run = world.run();
    let beacon = Beacon::new(&run);
    let clock = Anchor::now();
    let late_start = async {
        wait(10).await;
        BeaconWriter::start(&run, &[beacon], &clock)
    };

    let reading = clocks::read(&run, beacon, &clock, clocks::read_pause(2));
    let (reads, writer) = tokio::join!(reading, late_start);
    let writes = writer.finish().await.unwrap();

    let sync = ClockSync::new(beacon, &writes[0].probes, reads.unwrap());
    assert!(sync.expect("the reads give no bounds").may_be_exact());
}

#[s3mq_testkit::test]
async fn a_worker_that_dies_while_the_run_waits_gives_up_its_place() {
    for seconds in [0, 3, 60] {
        let world = World::new();
        let dead = world.worker("a");
        let leader = world.leader(2, "");
        wait(10).await;

        dead.task.abort();
        wait(seconds).await;
        let _second = world.worker("b");
        wait(30).await;
        let _third = world.worker("c");
        let SweepOutcome { steps, error } = leader.ends_within(60).await;

        assert_eq!(error, "");
        let hosts = &steps[0].fleet.as_ref().unwrap().hosts;
        assert_eq!(
            hosts.iter().map(|host| &host.host.name).collect::<Vec<_>>(),
            ["b", "c"]
        );
    }
}

#[s3mq_testkit::test]
async fn a_join_timeout_does_not_count_dead_workers() {
    let world = World::new();
    let _alive = world.worker("a");
    let dead = world.worker("b");
    let leader = world.leader(3, "");
    wait(10).await;

    dead.task.abort();

    let error = leader.ends_within(295).await.error;
    says(&error, "has 1 of its 3 workers (a)");
}

#[s3mq_testkit::test]
async fn tolerates_a_spurious_404_or_an_incomplete_listing() {
    let world = World::new();
    world.is_forgetful.store(true, Relaxed);
    let workers = [world.worker("a"), world.worker("b")];
    let leader = world.leader(2, "");
    world.started(1).await;

    let refused = world.run().clean(CleanScope::WithResults).await;
    says(&refused.unwrap_err().message, "is still in progress");

    let SweepOutcome { steps, error } = leader.ends_within(90).await;
    assert_eq!(error, "");
    assert_eq!(steps.len(), 2);
    for worker in workers {
        assert_eq!(worker.ends_within(1).await, "");
    }
    let keys = world.keys();
    assert!(!keys.concat().contains("fleet"), "{keys:?}");

    let deleted = world.run().clean(CleanScope::WithoutResults).await;
    assert_eq!(deleted, Ok(0));
    assert_eq!(world.keys(), keys);
    assert_eq!(stored_rates(&world.run()).await, 2);

    world.run().clean(CleanScope::WithResults).await.unwrap();
    assert!(world.keys().is_empty());
}

#[s3mq_testkit::test]
async fn a_start_time_that_comes_late_is_no_latency() {
    let world = World::new();
    let _a = world.worker("a");
    let _b = world.worker("b");
    let leader = world.leader(2, "");
    world.until_written("start_at").await;

    // The delay also hits a read that is under way.
    tokio::time::advance(Duration::from_secs(5)).await;

    says(
        &leader.ends_within(10).await.error,
        "on worker b: it got its start time",
    );
}

#[s3mq_testkit::test]
async fn an_outage_of_the_store_loses_no_host() {
    let world = World::new();
    let _worker = world.worker("a");
    let leader = world.leader(1, "");
    world.started(1).await;

    world.is_down.store(true, Relaxed);
    wait(100).await;
    world.is_down.store(false, Relaxed);
    let SweepOutcome { steps, error } = leader.ends_within(60).await;

    assert_eq!(error, "");
    assert_eq!(steps.len(), 2);
    // On one host, both roles have the same clock.
    assert_eq!(steps[0].fleet.as_ref().unwrap().uncertainty_us, 0);
}

#[s3mq_testkit::test]
async fn a_dead_leader_is_named_and_clean_removes_the_rest() {
    let world = World::new();
    let worker = world.worker("a");
    let leader = world.leader(1, "");
    let run = world.run();
    locked(&world.objects).insert("runs/a/results/mine".into(), "mine".into());
    world.started(2).await;

    let refused = run.clean(CleanScope::WithResults).await;
    says(&refused.unwrap_err().message, "is still in progress");

    leader.task.abort();
    says(
        &worker.ends_within(30).await,
        &format!("-{} has been silent", std::process::id()),
    );

    let began = Instant::now();
    let deleted = run.clean(CleanScope::WithoutResults).await.unwrap();
    let took = began.elapsed();
    assert!(deleted > 0);
    assert!(took < Duration::from_secs(30), "{took:?}");
    assert!(!world.keys().concat().contains("fleet"));
    assert_eq!(stored_rates(&run).await, 1);
    says(
        &world.leader(1, "").ends_within(1).await.error,
        "choose another --run",
    );

    run.clean(CleanScope::WithResults).await.unwrap();
    assert_eq!(world.keys(), ["runs/a/results/mine"]);
    let _worker = world.worker("a");
    assert_eq!(world.leader(1, "").ends_within(60).await.error, "");
}

#[s3mq_testkit::test]
async fn workers_end_when_their_leader_does_at_any_stage() {
    struct Case {
        wanted_workers: usize,
        is_killed: bool,
        within_seconds: u64,
        error: &'static str,
    }
    let cases = [
        Case {
            wanted_workers: 2,
            is_killed: true,
            within_seconds: 30,
            error: "has been silent",
        },
        Case {
            wanted_workers: 2,
            is_killed: false,
            within_seconds: 2,
            error: "is over",
        },
        // In a rate, the leader first waits for the figures so far, which these roles don't give.
        Case {
            wanted_workers: 1,
            is_killed: false,
            within_seconds: 15,
            error: "",
        },
    ];

    for case in cases {
        let world = World::new();
        let worker = world.worker("a");
        let leader = world.leader(case.wanted_workers, "");
        wait(10).await;

        if case.is_killed {
            leader.task.abort()
        } else {
            leader.stop.cancel()
        }
        let error = worker.ends_within(case.within_seconds).await;

        says(&error, case.error);
        assert_eq!(error.is_empty(), case.error.is_empty(), "{error}");
    }
}

#[s3mq_testkit::test]
async fn of_two_leaders_one_leads() {
    let world = World::new();
    let _worker = world.worker("a");

    let mut leaders = vec![world.leader(1, ""), world.leader(1, "")];
    wait(1).await;

    let ended = leaders.iter().position(|leader| leader.task.is_finished());
    let loser = leaders.remove(ended.expect("both leaders go on"));
    let winner = leaders.remove(0);
    says(&loser.ends_within(0).await.error, "has another leader");
    assert_eq!(winner.ends_within(60).await.steps.len(), 2);
    says(&world.worker("late").ends_within(1).await, "is over");
}

#[s3mq_testkit::test]
async fn a_join_timeout_lists_the_workers_that_joined() {
    let world = World::new();
    says(
        &world.worker("early").ends_within(301).await,
        "got no leader within 300 s",
    );

    let a = world.worker("a");
    let gone = world.worker("gone");
    let leader = world.leader(3, "");
    let other = world.worker_with(Registration::new("2.0", None, None), 0);
    says(
        &other.ends_within(2).await,
        "is led by s3mq 1.0, and this is 2.0",
    );

    wait(5).await;
    gone.stop.cancel();
    says(
        &leader.ends_within(300).await.error,
        "has 1 of its 3 workers (a)",
    );
    says(&a.ends_within(2).await, "is over");
    assert_eq!(world.keys(), ["run.json"]);
}

#[s3mq_testkit::test]
async fn a_worker_without_kafka_is_named_before_the_first_rate() {
    let world = World::new();
    let mut with_kafka = hello("a", None);
    with_kafka.kafka = Some("Kafka at broker:9092".to_owned());
    let workers = [world.worker_with(with_kafka, 0), world.worker("b")];

    let leader = world.spawn(Default::default(), |run, stop| async move {
        let leader = Leader::gather_workers(run, BUILD, 2, Duration::from_secs(5), None, &stop)
            .await
            .unwrap();
        leader.require_kafka().await.err().unwrap().message
    });

    says(
        &leader.ends_within(10).await,
        "worker b has no address of Kafka",
    );
    for worker in workers {
        worker.ends_within(2).await;
    }
    assert_eq!(world.keys(), ["run.json"]);
}

#[s3mq_testkit::test]
async fn waits_for_both_roles_and_dismisses_surplus_workers() {
    let world = World::new();
    let producer = |name| world.worker_with(hello(name, Some(Side::Producer)), 0);
    let replaced = producer("a");
    let surplus = producer("b");
    let leader = world.leader(2, "--producers 2");
    wait(200).await;

    let _restarted = producer("a");
    says(
        &replaced.ends_within(2).await,
        "another worker has joined as a",
    );

    let _late = world.worker_with(hello("c", Some(Side::Consumer)), 0);
    says(&surplus.ends_within(2).await, "already has its 2 workers");

    let step = leader.ends_within(60).await.steps.remove(1);
    let hosts = step.fleet.unwrap().hosts;
    let roles: Vec<_> = hosts
        .iter()
        .map(|host| format!("{}: {}", host.host.name, host.roles.join(", ")))
        .collect();
    assert_eq!(
        roles,
        ["a: producer 1 of 2, producer 2 of 2", "c: consumer"]
    );
}

#[s3mq_testkit::test]
async fn messages_come_once_and_in_order_though_old_writes_land_late() {
    let world = World::new();
    let open = |ours: &str, theirs: &str| {
        link::open::<u32>(&world.run(), String::new(), ours.into(), theirs.into())
    };
    let (outbox, _inbox) = open("a", "b");
    let (_, mut inbox) = open("b", "a");

    let mut states = Vec::new();
    for message in 0..200 {
        outbox.send(&message);
        pause(POLL / 2).await;
        states.push(locked(&world.objects).clone());
        if message % 3 == 0 {
            *locked(&world.objects) =
                states[s3mq_seam::random::number() as usize % states.len()].clone();
        }
    }

    for message in 0..200 {
        assert_eq!(inbox.next().await, Ok(message));
    }
    let surplus = tokio::time::timeout(2 * SILENCE, inbox.next()).await;
    assert!(surplus.is_err(), "{surplus:?}");
    for letter in locked(&world.objects).values() {
        assert!(letter.ends_with(b"[]}"), "{letter:?}");
    }
}

#[s3mq_testkit::test]
async fn only_results_are_stored_and_only_when_they_change() {
    let world = World::new();
    let from = tempfile::tempdir().unwrap();
    let to = tempfile::tempdir().unwrap();
    let run = world.run();
    let mut published = Published::default();
    let mut record = Record::default();
    let large = b"0123456".repeat(PART_BYTES as usize / 6);
    for name in [
        "1.json",
        "2.json",
        "3.csv.partial",
        "1.keys.json",
        "2024.csv",
        "old/summary.csv",
        "10ms/summary.csv",
    ] {
        crate::results::files::prepare_file(&from.path().join(name)).unwrap();
        fs::write(from.path().join(name), "").unwrap();
    }
    fs::write(from.path().join("summary.csv"), "rate,\n1,\n2,\n3,\n").unwrap();

    published.update(&run, from.path(), &record).await.unwrap();
    assert!(
        world.keys().is_empty(),
        "the results of an earlier bench are stored"
    );

    for directory in ["", "10ms"] {
        let runs =
            ["1", "2", "3"].map(|rate| RunRecord::new(rate.parse().unwrap(), RunState::Finished));
        record.sweeps.push(SweepRecord {
            directory: directory.to_owned(),
            runs: runs.into(),
            ..SweepRecord::default()
        });
    }
    published.update(&run, from.path(), &record).await.unwrap();

    fs::remove_file(from.path().join("2.json")).unwrap();
    for bytes in [large.len(), PART_BYTES as usize, 1] {
        fs::write(from.path().join("1.json"), &large[..bytes]).unwrap();
        published.update(&run, from.path(), &record).await.unwrap();
        fetch(&run, to.path()).await.unwrap();
        assert!(fs::read(to.path().join("1.json")).unwrap() == large[..bytes]);
    }

    assert_eq!(
        world.keys(),
        [
            "results/1.json",
            "results/10ms/summary.csv",
            "results/summary.csv"
        ]
    );
    assert_eq!(
        run.bucket.requests().attempts(Purpose::DataPut),
        4 + 2 + 2 + 1
    );
}
