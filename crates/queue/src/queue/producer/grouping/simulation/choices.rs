//! When producers join and leave.

use std::time::Duration;

use super::{MILLISECOND, SECOND, Worker, Workload};

const INTERVAL: Duration = Duration::from_millis(100);

fn switch_counts(workers: Vec<Worker>) -> Vec<usize> {
    let outcome = Workload::on_s3(workers).run(0);
    let workers = outcome.workers.iter();
    workers.map(|worker| worker.switches.len()).collect()
}

#[test]
fn steady_producers_join_once() {
    let workers = vec![Worker::steady(INTERVAL, 150); 4];
    assert_eq!(switch_counts(workers), [1; 4]);
}

#[test]
fn producers_stay_apart_where_a_bench_keeps_them_apart() {
    let workers = vec![Worker::steady(SECOND, 30); 3];
    assert_eq!(switch_counts(workers), [0; 3]);
}

#[test]
fn a_producer_leaves_when_the_others_have_ended() {
    let mut workers = vec![Worker::steady(INTERVAL, 50); 4];
    workers[0].runs_for = 10 * SECOND;
    assert_eq!(switch_counts(workers)[0], 2);
}

#[test]
fn only_a_steady_producer_with_the_same_interval_joins_a_group() {
    let member = Worker::steady(INTERVAL, 100);
    let guest = Worker {
        starts_at: 3 * SECOND,
        runs_for: 5 * SECOND,
        ..member
    };
    let others = [
        Worker {
            group_commit: Some(false),
            ..guest
        },
        Worker {
            interval: 300 * MILLISECOND,
            ..guest
        },
        Worker {
            interval: Duration::ZERO,
            ..guest
        },
        Worker {
            runs_for: 2 * INTERVAL,
            ..guest
        },
        Worker {
            burst: Duration::ZERO,
            pause: 3 * INTERVAL,
            ..guest
        },
        Worker {
            burst: INTERVAL,
            flushes: true,
            ..guest
        },
    ];

    assert_eq!(switch_counts(vec![guest, member, member, member])[0], 1);
    for other in others {
        let switches = switch_counts(vec![other, member, member, member]);
        assert_eq!(switches[0], 0, "{other:?}");
    }
}

#[test]
fn a_producer_with_pauses_joins_ever_more_rarely() {
    let mut workers = vec![Worker::steady(INTERVAL, 600); 4];
    workers[0].burst = 2 * SECOND;
    workers[0].pause = 2 * SECOND;

    // It has 15 bursts.
    assert!(switch_counts(workers)[0] <= 4);
}

#[test]
fn producers_join_in_every_burst_that_is_long_enough_to_pay() {
    let worker = Worker {
        burst: 6 * SECOND,
        pause: 3 * SECOND,
        ..Worker::steady(INTERVAL, 410)
    };

    // Each joins in five bursts, and leaves in the four pauses between them.
    assert_eq!(switch_counts(vec![worker; 3]), [9; 3]);
}

#[test]
fn members_stay_while_the_store_is_overloaded() {
    let slow_requests = r#"
        after = 4
        until = 16
        probability = 0.3
        action = "delay"
        delay_ms = 400
    "#;
    let workload = Workload {
        rule: Some(slow_requests),
        ..Workload::on_s3(vec![Worker::steady(INTERVAL, 200); 16])
    };

    for worker in workload.run(0).workers {
        assert_eq!(worker.switches.len(), 1, "{worker:?}");
    }
}

#[test]
fn a_member_does_not_wait_for_the_group_to_flush_or_close() {
    let mut workers = vec![Worker::steady(SECOND, 70); 4];
    workers[0].burst = 15 * SECOND;
    workers[0].flushes = true;
    workers[0].runs_for = 60 * SECOND;

    let flusher = Workload::on_quick_store(workers).run(0).workers.remove(0);

    assert_eq!(flusher.switches.len(), 1);
    assert_eq!(flusher.waits.len(), 4);
    for wait in flusher.waits {
        assert!(wait < 30 * MILLISECOND, "{wait:?}");
    }
}

#[test]
fn a_member_closes_although_it_cannot_list_the_files_of_its_group() {
    // The leader sends a LIST at each whole second. The rules begin and end between two of those, so
    // they affect only the member that closes.
    let refused = "method = 'LIST'\nafter = 30.3\nuntil = 30.8\naction = 'status'\nstatus = 403";
    let stalled = "method = 'LIST'\nafter = 30.3\nuntil = 30.8\naction = 'stall'";
    let mut workers = vec![Worker::steady(SECOND, 40); 4];
    workers[0].runs_for = 30_300 * MILLISECOND;

    for rule in [refused, stalled] {
        let workload = Workload {
            rule: Some(rule),
            ..Workload::on_quick_store(workers.clone())
        };

        let closer = workload.run(0).workers.remove(0);

        assert_eq!(closer.switches.len(), 1);
        assert!(closer.waits[0] < 2 * SECOND, "{:?}", closer.waits);
    }
}

#[test]
fn a_single_producer_sends_the_requests_that_it_sends_without_group_commit() {
    let workload = Workload::on_s3(vec![Worker::steady(INTERVAL, 100)]);

    let by_default = workload.run(0).workers.remove(0);
    let turned_off = workload.with_group_commit(false).run(0).workers.remove(0);

    assert_eq!(by_default.requests, turned_off.requests);
}
