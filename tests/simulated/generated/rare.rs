//! Scenarios that few seeds resemble, or whose figures were once wrong.

use s3mq_testkit::run_seeded;

use super::objections;
use super::scenario::{BenchKind, Command, Commands, ListOrder, Roles, Scenario, Usage};
use super::store::{Change, ChangeKind, Limit, Store};
use super::workload::{HEAVY_BYTES_PER_SECOND, Workload};

/// One bench of a light workload on a fast store. Each test changes a part of it.
pub(super) fn plain() -> Scenario {
    Scenario {
        workload: Workload {
            rate: 20.0,
            seconds: 15.0,
            interval: 0.5,
            arrival: "uniform",
            seed: 0,
            message_bytes: 17,
            producers: 1,
            has_group_commit: false,
            consumers: 1,
            subscription: None,
        },
        store: Store {
            limit: Limit::Latency,
            load: 0.0,
            latency_ms: 2,
            notifies: false,
            change: None,
        },
        usage: Usage::Commands(Commands::one_bench()),
    }
}

fn with_sequence(sequence: Vec<Command>) -> Usage {
    Usage::Commands(Commands {
        sequence,
        ..Commands::one_bench()
    })
}

fn with_a_limit_on_the_cost() -> Usage {
    Usage::Commands(Commands {
        limits_cost: true,
        ..Commands::one_bench()
    })
}

fn interrupted_after(seconds: f64) -> Command {
    Command::Bench {
        kind: BenchKind::New,
        interrupted_after: Some(seconds),
    }
}

#[track_caller]
fn assert_right(scenario: &Scenario) {
    assert_right_in_world(0, scenario);
}

/// Like [`assert_right`], for a case that depends on the random delays that `seed` gives.
#[track_caller]
fn assert_right_in_world(seed: u64, scenario: &Scenario) {
    let objections = run_seeded(seed, objections(scenario));
    assert!(objections.is_empty(), "{objections:#?}\n{scenario}");
}

#[test]
#[ignore = "slow"]
fn members_that_get_few_messages() {
    let mut scenario = plain();
    scenario.workload.rate = 200.0;
    scenario.workload.seconds = 36.0;
    scenario.workload.interval = 3.0;
    scenario.workload.consumers = 6;
    scenario.workload.subscription = Some("shared");
    assert_right(&scenario);
}

#[test]
#[ignore = "slow"]
fn a_backlog_on_a_hot_key() {
    let mut scenario = plain();
    scenario.workload.rate = 200.0;
    scenario.workload.consumers = 4;
    scenario.workload.subscription = Some("key_shared");
    scenario.store.limit = Limit::Handlers;
    scenario.store.load = 1.2;
    scenario.usage = Usage::Commands(Commands {
        drain_seconds: 5,
        ..Commands::one_bench()
    });
    assert_right(&scenario);
}

#[test]
fn requests_that_overlap() {
    let mut scenario = plain();
    scenario.store.latency_ms = 150;
    assert_right(&scenario);
}

#[test]
fn a_repeated_bench_that_is_interrupted_and_resumed() {
    for seconds in [0.001, 1.0, 8.0] {
        let mut scenario = plain();
        scenario.usage = with_sequence(vec![
            Command::whole(BenchKind::New),
            interrupted_after(seconds),
            Command::Report,
            Command::Compare,
            Command::whole(BenchKind::Resumed),
            Command::Report,
        ]);
        assert_right(&scenario);
    }
}

#[test]
#[ignore = "slow"]
fn lists_that_are_interrupted_in_each_turn_and_resumed() {
    for seconds in [8.0, 24.0, 40.0, 56.0] {
        let mut scenario = plain();
        scenario.workload.interval = 1.0;
        scenario.usage = Usage::Commands(Commands {
            sequence: vec![
                Command::whole(BenchKind::Repeated),
                interrupted_after(seconds),
                Command::Report,
                Command::Compare,
                Command::whole(BenchKind::Resumed),
            ],
            is_sweep: true,
            rate_list: Some(ListOrder::Twice),
            interval_list: Some(ListOrder::Descending),
            ..Commands::one_bench()
        });
        assert_right(&scenario);
    }
}

#[test]
fn an_overload_that_is_interrupted() {
    let mut scenario = plain();
    scenario.workload.seconds = 60.0;
    scenario.workload.message_bytes = 10_000;
    scenario.store.limit = Limit::Uploads;
    scenario.store.load = 2.0;
    scenario.usage = with_sequence(vec![interrupted_after(30.0)]);
    assert_right(&scenario);
}

#[test]
fn a_standby_that_was_started_by_hand_takes_over() {
    let mut scenario = plain();
    scenario.workload.seconds = 22.0;
    scenario.workload.consumers = 2;
    scenario.workload.subscription = Some("failover");
    scenario.usage = Usage::Roles(Roles {
        producers_start: 4.0,
        consumer_starts: vec![0.0, 3.0],
        warmup_seconds: 5.0,
        kill_at: Some(14.0),
    });
    assert_right(&scenario);
}

/// The stalled upload looks as if it had shared a full line with the others.
#[test]
#[ignore = "slow"]
fn a_stall_on_slow_connections() {
    let mut scenario = plain();
    scenario.workload.rate = 5.0;
    scenario.workload.seconds = 12.0;
    scenario.workload.interval = 1.0;
    scenario.workload.arrival = "poisson";
    scenario.workload.seed = 616;
    scenario.workload.message_bytes = 480_000;
    scenario.store.limit = Limit::EachConnection;
    scenario.store.load = 0.8;
    scenario.store.latency_ms = 30;
    scenario.store.change = Some(Change {
        at: 11.0,
        kind: ChangeKind::Stall,
    });
    assert_right_in_world(20_261_739, &scenario);
}

#[test]
fn sparse_random_arrivals() {
    let mut scenario = plain();
    scenario.workload.rate = 1.0;
    scenario.workload.seconds = 60.0;
    scenario.workload.interval = 0.1;
    scenario.workload.arrival = "poisson";
    assert_right(&scenario);
}

#[test]
#[ignore = "slow"]
fn slow_connections_on_a_wide_line() {
    let mut scenario = plain();
    scenario.workload.seconds = 24.0;
    scenario.workload.interval = 1.0;
    scenario.workload.message_bytes = (HEAVY_BYTES_PER_SECOND / scenario.workload.rate) as u32;
    scenario.store.limit = Limit::EachConnection;
    scenario.store.load = 0.8;
    assert_right(&scenario);
}

#[test]
#[ignore = "slow"]
fn a_stall_with_a_limit_on_the_cost() {
    let mut scenario = plain();
    scenario.workload.seconds = 24.0;
    scenario.workload.interval = 0.1;
    scenario.store.change = Some(Change {
        at: 12.0,
        kind: ChangeKind::Stall,
    });
    scenario.usage = with_a_limit_on_the_cost();
    assert_right(&scenario);
}

/// The conflicts of twelve bursts say little about those of a long run.
#[test]
#[ignore = "slow"]
fn a_few_bursts_of_competing_producers() {
    let mut scenario = plain();
    scenario.workload.rate = 60.0;
    scenario.workload.seconds = 12.0;
    scenario.workload.interval = 0.1;
    scenario.workload.arrival = "burst";
    scenario.workload.seed = 40;
    scenario.workload.message_bytes = 1_000;
    scenario.workload.producers = 4;
    scenario.workload.consumers = 2;
    scenario.store.latency_ms = 30;
    scenario.usage = Usage::Commands(Commands {
        interval_list: Some(ListOrder::Ascending),
        drain_seconds: 15,
        ..Commands::one_bench()
    });
    assert_right_in_world(20_261_892, &scenario);
}

/// The producers conflict for long after the stall, which raises the bill by a fifth.
#[test]
#[ignore = "slow"]
fn a_stall_of_competing_producers() {
    let mut scenario = plain();
    scenario.workload.rate = 200.0;
    scenario.workload.seconds = 60.0;
    scenario.workload.interval = 2.0;
    scenario.workload.seed = 184;
    scenario.workload.producers = 4;
    scenario.store.latency_ms = 150;
    scenario.store.change = Some(Change {
        at: 39.0,
        kind: ChangeKind::Stall,
    });
    scenario.usage = with_a_limit_on_the_cost();
    assert_right_in_world(20_262_791, &scenario);
}

/// The run is so short that its thirds may not show the slowdown.
#[test]
#[ignore = "slow"]
fn a_slowdown_that_raises_the_bill_a_little() {
    let mut scenario = plain();
    scenario.workload.rate = 2.0;
    scenario.workload.seconds = 24.0;
    scenario.workload.interval = 2.0;
    scenario.workload.arrival = "poisson";
    scenario.workload.seed = 523;
    scenario.workload.message_bytes = 100;
    scenario.workload.consumers = 2;
    scenario.workload.subscription = Some("failover");
    scenario.store.latency_ms = 30;
    scenario.store.change = Some(Change {
        at: 15.0,
        kind: ChangeKind::Slower,
    });
    scenario.usage = with_a_limit_on_the_cost();
    assert_right_in_world(20_263_286, &scenario);
}

/// The consumer catches up for most of the time after its pause.
#[test]
#[ignore = "slow"]
fn the_bill_of_a_paused_consumer_on_a_slow_store() {
    let mut scenario = plain();
    scenario.workload.rate = 1.0;
    scenario.workload.seconds = 30.0;
    scenario.workload.arrival = "burst";
    scenario.workload.seed = 847;
    scenario.workload.message_bytes = 1_000;
    scenario.workload.consumers = 2;
    scenario.store.latency_ms = 400;
    scenario.store.notifies = true;
    scenario.usage = Usage::Commands(Commands {
        is_sweep: true,
        pause_seconds: Some(5.0),
        ..Commands::one_bench()
    });
    assert_right_in_world(20_262_988, &scenario);
}

#[test]
fn a_long_commit_interval() {
    let mut scenario = plain();
    scenario.workload.rate = 1.0;
    scenario.workload.seconds = 120.0;
    scenario.workload.interval = 5.0;
    assert_right(&scenario);
}

/// A consumer that keeps polling as for slow uploads turns the one drop into two.
#[test]
#[ignore = "slow"]
fn sparse_uploads_that_get_faster_once() {
    let mut scenario = plain();
    scenario.workload.rate = 0.5;
    scenario.workload.seconds = 60.0;
    scenario.workload.seed = 937;
    scenario.workload.message_bytes = 100;
    scenario.store.change = Some(Change {
        at: 33.0,
        kind: ChangeKind::Faster,
    });
    assert_right_in_world(20_261_839, &scenario);
}

#[test]
fn uploads_that_get_slower_once() {
    let mut scenario = plain();
    scenario.workload.seconds = 30.0;
    scenario.workload.interval = 1.0;
    scenario.store.change = Some(Change {
        at: 17.0,
        kind: ChangeKind::Slower,
    });
    assert_right(&scenario);
}

#[test]
#[ignore = "slow"]
fn group_commit_on_a_store_that_notifies() {
    let mut scenario = plain();
    scenario.workload.producers = 3;
    scenario.workload.has_group_commit = true;
    scenario.store.notifies = true;
    scenario.usage = with_a_limit_on_the_cost();
    assert_right(&scenario);
}

#[test]
fn a_rough_p99_of_many_messages() {
    let mut scenario = plain();
    scenario.workload.rate = 100.0;
    assert_right(&scenario);
}

/// The trend sees a run of this length as only nine points.
#[test]
fn a_slowdown_in_a_run_of_few_points() {
    for at in [10.0, 15.0] {
        let mut scenario = plain();
        scenario.workload.rate = 1.1;
        scenario.workload.seconds = 27.0;
        scenario.workload.interval = 0.4;
        scenario.store.latency_ms = 30;
        scenario.store.change = Some(Change {
            at,
            kind: ChangeKind::Slower,
        });
        assert_right(&scenario);
    }
}

/// Three full files that share 50 kB/s would be too old for their commit when they arrive.
#[test]
#[ignore = "slow"]
fn files_that_fill_before_the_first_upload_ends() {
    for interval in [2.0, 5.0] {
        let mut scenario = plain();
        scenario.workload.seconds = 60.0;
        scenario.workload.interval = interval;
        scenario.workload.message_bytes = 25_000;
        scenario.store.limit = Limit::Uploads;
        scenario.store.load = 10.0;
        assert_right(&scenario);
    }
}

/// The drain timeout passes while a throttled consumer closes its subscription.
#[test]
#[ignore = "slow"]
fn a_consumer_that_is_stopped_while_it_closes() {
    let mut scenario = plain();
    scenario.workload.seconds = 60.0;
    scenario.workload.interval = 5.0;
    scenario.workload.seed = 655;
    scenario.workload.message_bytes = 1_000;
    scenario.workload.consumers = 6;
    scenario.workload.subscription = Some("key_shared");
    scenario.store.limit = Limit::Requests;
    scenario.store.load = 10.0;
    scenario.store.notifies = true;
    scenario.store.change = Some(Change {
        at: 17.0,
        kind: ChangeKind::Stall,
    });
    scenario.usage = Usage::Commands(Commands {
        drain_seconds: 15,
        ..Commands::one_bench()
    });
    assert_right_in_world(112, &scenario);
}

/// The outage covers the first check of `--duration auto`, and refused requests aren't billed.
#[test]
#[ignore = "slow"]
fn a_limit_on_the_cost_keeps_a_run_going() {
    let mut scenario = plain();
    scenario.workload.rate = 60.0;
    scenario.workload.interval = 1.0;
    scenario.workload.seed = 579;
    scenario.workload.consumers = 6;
    scenario.workload.subscription = Some("shared");
    scenario.store.change = Some(Change {
        at: 8.0,
        kind: ChangeKind::ReadOnly,
    });
    scenario.usage = Usage::Commands(Commands {
        runs_until_decided: true,
        limits_cost: true,
        ..Commands::one_bench()
    });
    assert_right_in_world(288, &scenario);
}

#[test]
#[ignore = "slow"]
fn a_consumer_that_is_cut_off_for_longer_than_its_lease() {
    for subscription in ["failover", "shared", "key_shared"] {
        let mut scenario = plain();
        scenario.workload.interval = 0.1;
        scenario.workload.consumers = 2;
        scenario.workload.subscription = Some(subscription);
        scenario.store.change = Some(Change {
            at: 8.0,
            kind: ChangeKind::Partition,
        });
        assert_right(&scenario);
    }
}
