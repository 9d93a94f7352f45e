//! Compares the default's p99 with those of the explicit choices.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use s3mq_testkit::seeds;

use super::{MILLISECOND, SECOND, Worker, Workload};

const MAX_SLOWDOWN: f64 = 1.1;

/// The messages behind a p99 of most fixed workloads.
const SMALL_SAMPLE: usize = 5_000;
/// The messages behind a p99 of a generated workload. A search through many workloads would
/// otherwise find one in which the default was merely unlucky.
const LARGE_SAMPLE: usize = 15_000;

#[test]
fn the_default_is_soon_as_fast_as_group_commit() {
    let interval = 100 * MILLISECOND;
    let workload = Workload::on_s3(vec![Worker::steady(interval, 200); 4]);
    // Opening a producer takes about five intervals.
    let start = 15 * interval;

    assert_as_fast_as_group_commit(&workload, start, SMALL_SAMPLE);
}

#[test]
fn members_that_close_together_are_as_fast_as_group_commit() {
    let interval = SECOND;
    let workload = Workload::on_s3(vec![Worker::steady(interval, 20); 24]);
    let start = 10 * interval;

    assert_as_fast_as_group_commit(&workload, start, SMALL_SAMPLE);
}

#[test]
fn members_that_close_one_by_one_are_as_fast_as_group_commit() {
    let interval = 100 * MILLISECOND;
    let mut workers = vec![Worker::steady(interval, 100); 16];
    let mut runs_for = 3 * SECOND;
    for worker in &mut workers[..6] {
        worker.runs_for = runs_for;
        // The extra 20 ms make the next one close at another point of the interval.
        runs_for += SECOND + 20 * MILLISECOND;
    }
    let workload = Workload::on_s3(workers);
    let start = 25 * interval;

    assert_as_fast_as_group_commit(&workload, start, LARGE_SAMPLE);
}

/// Asserts that the default's p99 from `start` on is at most a quarter above that of group commit.
#[track_caller]
fn assert_as_fast_as_group_commit(workload: &Workload, start: Duration, min_messages: usize) {
    let by_default = workload.p99_from(start, min_messages);
    let turned_on = workload
        .with_group_commit(true)
        .p99_from(start, min_messages);

    assert!(
        by_default <= turned_on.mul_f64(1.25),
        "{by_default:?} against {turned_on:?}"
    );
}

/// Returns the default's p99 as a multiple of the p99 without group commit.
fn slowdown(workload: &Workload, min_messages: usize) -> f64 {
    let by_default = workload.p99_from(Duration::ZERO, min_messages);
    let without_group = workload.with_group_commit(false);
    let turned_off = without_group.p99_from(Duration::ZERO, min_messages);
    println!("{by_default:?} by default, {turned_off:?} without group commit");
    by_default.div_duration_f64(turned_off)
}

#[test]
fn a_group_beside_another_producer_slows_nobody_down() {
    for own_interval in [20 * MILLISECOND, 300 * MILLISECOND] {
        let mut workers = vec![Worker::steady(100 * MILLISECOND, 100); 5];
        workers[0].interval = own_interval;
        for (turn, worker) in (0..).zip(&mut workers) {
            worker.starts_at = turn * 20 * MILLISECOND;
        }
        let workload = Workload::on_quick_store(workers);

        assert!(slowdown(&workload, SMALL_SAMPLE) <= MAX_SLOWDOWN);
    }
}

#[test]
fn trying_a_group_costs_little_where_the_clocks_differ() {
    let mut workers = vec![Worker::steady(100 * MILLISECOND, 100); 8];
    for (turn, worker) in (0..).zip(&mut workers) {
        worker.starts_at = turn * 12 * MILLISECOND;
        worker.clock_ahead_ms = i64::from(turn) * 12;
    }
    let workload = Workload::on_quick_store(workers);

    assert!(slowdown(&workload, SMALL_SAMPLE) <= MAX_SLOWDOWN);
}

/// Draws up to three teams of workers. The workers of a team have the same habits.
fn draw_workload(seed: u64) -> Workload {
    let mut random = StdRng::seed_from_u64(seed);
    let usual_interval = *[100, 250, 1_000].choose(&mut random).unwrap() * MILLISECOND;
    let duration = 150 * usual_interval;
    let mut workers = Vec::new();
    for _ in 0..random.random_range(1..=3) {
        let mut habits = Worker::steady(usual_interval, 150);
        if random.random_bool(0.25) {
            habits.interval = usual_interval.mul_f64(*[0.5, 2.0, 3.0].choose(&mut random).unwrap());
        }
        if random.random_bool(0.5) {
            habits.burst = *[0, 3, 8, 30].choose(&mut random).unwrap() * habits.interval;
            habits.pause = *[1, 3, 8, 30].choose(&mut random).unwrap() * habits.interval;
            habits.flushes = random.random_bool(0.25);
        }
        let max_skew_ms = *[0, 0, 20, 300, 5_000].choose(&mut random).unwrap();
        let lifetime = *[duration, duration, duration / 3, duration / 10]
            .choose(&mut random)
            .unwrap();

        for _ in 0..random.random_range(1..=4) {
            // As in a rolling deployment, a successor starts when its predecessor ends.
            let mut starts_at = Duration::ZERO;
            let mut runs_for = lifetime.mul_f64(random.random_range(0.5..1.0));
            while starts_at < duration {
                workers.push(Worker {
                    starts_at: starts_at + habits.interval.mul_f64(random.random()),
                    runs_for: runs_for.min(duration - starts_at),
                    clock_ahead_ms: random.random_range(-max_skew_ms..=max_skew_ms),
                    ..habits
                });
                starts_at += runs_for;
                runs_for = lifetime;
            }
        }
    }
    let model = random.random_bool(0.7).then_some("s3-standard");
    Workload {
        model,
        rule: None,
        workers,
    }
}

#[test]
#[ignore = "slow"]
fn seeds_find_no_workload_that_the_default_slows_down() {
    // A seed takes about half a minute.
    for seed in seeds(0..1).take(30) {
        let workload = draw_workload(seed);

        print!("seed {seed}: ");
        let slowdown = slowdown(&workload, LARGE_SAMPLE);

        assert!(slowdown <= MAX_SLOWDOWN, "seed {seed}: {workload:?}");
    }
}
