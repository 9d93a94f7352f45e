//! The predictor against modelled stores, on a clock of its own.

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::*;

const MS: f64 = 1e6;
const COMMITS: usize = 2_000;

/// Median times in milliseconds. A request takes up to `jitter` times as long, or as short.
#[derive(Clone, Copy)]
struct Store {
    put_ms: f64,
    get_ms: f64,
    jitter: f64,
    locks: bool,
    /// The share of GETs that take five times as long.
    slow_gets: f64,
    /// The share of a PUT after which its object can be read.
    visible_after: f64,
}

const NEAR: Store = Store {
    put_ms: 1.0,
    get_ms: 0.5,
    jitter: 1.3,
    locks: false,
    slow_gets: 0.0,
    visible_after: 1.0,
};
const FAR: Store = Store {
    put_ms: 30.0,
    get_ms: 15.0,
    jitter: 2.0,
    locks: false,
    slow_gets: 0.0,
    visible_after: 1.0,
};
const CLUSTER: Store = Store {
    put_ms: 8.0,
    get_ms: 2.0,
    jitter: 1.3,
    locks: true,
    slow_gets: 0.0,
    visible_after: 1.0,
};

/// A commit whose batch is closed at this time, and how much longer than usual its PUT takes, in
/// milliseconds.
type Commit = (f64, f64);

/// What it took to find one commit.
struct Found {
    gets: u32,
    met_the_lock: bool,
    /// From when the commit could be read until the GET that found it was sent.
    late_ms: f64,
}

fn every(period_ms: f64) -> impl Iterator<Item = Commit> {
    (1..=COMMITS).map(move |number| (number as f64 * period_ms, 0.0))
}

/// Follows the commits of a producer whose clock reads `clock(ours)`.
fn follow(
    store: Store,
    expected_ms: f64,
    commits: impl IntoIterator<Item = Commit>,
    clock: fn(f64) -> f64,
) -> Vec<Found> {
    let mut predictor = CommitPredictor {
        locks: store.locks,
        ..CommitPredictor::new(expected_ms * MS)
    };
    let mut now_ns = 0.0;
    let mut random = SmallRng::seed_from_u64(1);
    let mut chance = SmallRng::seed_from_u64(3);
    let mut draw = |ms: f64| ms * MS * store.jitter.powf(random.random_range(-1.0..1.0));
    let find = |(sealed_ms, slower_ms): Commit| {
        let sealed_ns = sealed_ms * MS;
        let put_ns = draw(store.put_ms);
        let sent_ns = sealed_ns + put_ns;
        let visible_ns = sent_ns + draw(store.put_ms) * store.visible_after + slower_ms * MS;
        let sent = CommitTiming {
            sealed_ns: clock(sealed_ns),
            at_ns: clock(sent_ns),
            put_ns,
            group_interval_ns: None,
        };
        for gets in 1.. {
            let at_ns = now_ns;
            let met_the_lock = store.locks && (sent_ns..visible_ns).contains(&at_ns);
            let is_slow = chance.random_bool(store.slow_gets);
            let slowdown = if is_slow { 5.0 } else { 1.0 };
            let served_ns = if met_the_lock {
                visible_ns + 10.0 * MS
            } else {
                at_ns
            };
            let answered_ns = draw(store.get_ms * slowdown) + served_ns;
            let request = RequestTimes {
                at_ns: at_ns as u64,
                answered_ns: answered_ns as u64,
            };
            if met_the_lock || at_ns >= visible_ns {
                now_ns = predictor.hit(request, Some(sent)) as f64;
                return Found {
                    gets,
                    met_the_lock,
                    late_ms: (at_ns - visible_ns) / MS,
                };
            }
            now_ns = predictor.miss(request) as f64;
        }
        unreachable!()
    };
    commits.into_iter().map(find).collect()
}

fn agrees(ns: f64) -> f64 {
    ns
}

fn mean(found: &[Found], of: impl Fn(&Found) -> f64) -> f64 {
    found.iter().map(of).sum::<f64>() / found.len() as f64
}

fn gets(found: &[Found]) -> f64 {
    mean(found, |one| one.gets.into())
}

fn latest_ms(found: &[Found]) -> f64 {
    found.iter().map(|one| one.late_ms).fold(0.0, f64::max)
}

#[test]
fn a_steady_producer_costs_few_misses_and_is_found_sooner_than_by_a_fixed_poll() {
    for (store, expected_ms, period_ms) in [
        (NEAR, 20.0, 20.0),
        (NEAR, 100.0, 100.0),
        (NEAR, 1e3, 250.0),
        (FAR, 1e3, 1e3),
        (FAR, 1e3, 500.0),
    ] {
        let found = &follow(store, expected_ms, every(period_ms), agrees)[20..];

        let late_ms = mean(found, |one| one.late_ms);
        let gets = gets(found);
        assert!(gets <= 1.7, "{period_ms}: {gets}, {late_ms}");
        assert!(
            late_ms <= period_ms / 20.0,
            "{period_ms}: {gets}, {late_ms}"
        );
    }
}

#[test]
fn the_aim_follows_the_moment_at_which_writes_appear() {
    for visible_after in [0.1, 0.5, 0.9] {
        let store = Store {
            visible_after,
            ..FAR
        };
        let found = &follow(store, 100.0, every(100.0), agrees)[20..];
        let late_ms = mean(found, |one| one.late_ms);
        assert!(late_ms < FAR.get_ms, "{visible_after}: {late_ms} ms");
        // A poll without pauses would send six GETs.
        assert!(gets(found) < 2.5, "{visible_after}: {}", gets(found));
    }
}

#[test]
fn producers_that_take_turns_are_followed_from_their_fourth_commit() {
    for store in [NEAR, CLUSTER] {
        for producers in 1..=4 {
            let commits = every(1e3 / f64::from(producers)).take(30);
            let found = follow(store, 1e3, commits, agrees);

            // Until then the predictor is no slower than a fixed poll.
            let late_ms = latest_ms(&found);
            assert!(late_ms <= 105.0, "{producers}: {late_ms}");

            let late_ms = latest_ms(&found[3..]);
            assert!(late_ms <= 20.0, "{producers}: {late_ms}");
            let gets = gets(&found[3..13]);
            assert!(gets <= 3.0, "{producers}: {gets}");
        }
    }
}

#[test]
fn producers_at_their_own_times_cost_a_few_misses_in_an_interval() {
    for producers in [2, 3, 8] {
        let turn = |(at_ms, _)| {
            (0..producers).map(move |number| (at_ms + f64::from(number * number * 13), 0.0))
        };
        let found = &follow(FAR, 1e3, every(1e3).flat_map(turn), agrees)[20..];

        let misses = (gets(found) - 1.0) * f64::from(producers);
        let late_ms = latest_ms(found);
        assert!(misses <= 3.0, "{producers}: {misses}, {late_ms}");
        assert!(late_ms <= 400.0, "{producers}: {misses}, {late_ms}");
    }
}

/// Commits at random times, this far apart in the mean.
fn at_random(gap_ms: f64) -> impl Iterator<Item = Commit> {
    let mut random = SmallRng::seed_from_u64(2);
    (0..COMMITS).scan(0.0, move |at_ms, _| {
        *at_ms -= gap_ms * random.random::<f64>().ln();
        Some((*at_ms, 0.0))
    })
}

#[test]
fn commits_at_random_times_cost_less_than_a_miss_each_and_dense_ones_are_found_sooner() {
    for (gap_ms, most_gets, most_late_ms) in [(300.0, 1.7, 200.0), (30.0, 1.3, 50.0)] {
        let found = &follow(NEAR, 1e3, at_random(gap_ms), agrees)[20..];

        let late_ms = mean(found, |one| one.late_ms);
        let gets = gets(found);
        assert!(gets <= most_gets, "{gap_ms}: {gets}, {late_ms}");
        assert!(late_ms <= most_late_ms, "{gap_ms}: {gets}, {late_ms}");
    }
}

#[test]
fn no_clock_of_a_producer_makes_an_irregular_commit_wait_for_long() {
    let clocks: [fn(f64) -> f64; 5] = [
        agrees,
        |ns| ns + 6e10,
        |ns| ns - 6e10,
        |ns| if ns > 2e10 { ns + 7e9 } else { ns },
        |ns| if ns > 2e10 { ns - 7e9 } else { ns },
    ];
    for (number, clock) in clocks.into_iter().enumerate() {
        for gap_ms in [300.0, 30.0] {
            let late_ms = latest_ms(&follow(NEAR, 1e3, at_random(gap_ms), clock));
            assert!(
                late_ms <= 2.0 * WAIT_NS / MS,
                "{number}, {gap_ms}: {late_ms}"
            );
        }
    }
}

#[test]
fn producers_with_different_clocks_make_no_commit_wait_for_long() {
    /// Ten producers take turns, and are replaced after 15 commits each.
    fn clock_of_turn(ns: f64) -> f64 {
        let turn = (ns / (10.0 * MS)) as u64;
        let producer = turn % 10 + turn / 150 * 10;
        let ahead_ns = SmallRng::seed_from_u64(producer).random_range(-5e9..5e9);
        ns + ahead_ns
    }

    let late_ms = latest_ms(&follow(NEAR, 1e3, every(10.0), clock_of_turn));

    assert!(late_ms <= WAIT_NS / MS, "{late_ms}");
}

#[test]
fn after_rare_commits_none_waits_much_longer_than_the_expected_interval() {
    for gap_ms in [3e3, 20e3, 300e3] {
        let steady = every(1e3)
            .take(40)
            .map(|(at_ms, _)| (at_ms + 20.0 * gap_ms, 0.0));
        let found = follow(NEAR, 1e3, every(gap_ms).take(20).chain(steady), agrees);
        assert!(
            latest_ms(&found) <= 1_250.0,
            "{gap_ms}: {}",
            latest_ms(&found)
        );
    }
}

#[test]
fn a_commit_off_the_grid_makes_no_other_late() {
    let mut commits: Vec<_> = every(100.0).chain(every(1_633.0).take(100)).collect();
    commits.sort_by(|a, b| a.0.total_cmp(&b.0));
    let found = follow(NEAR, 100.0, commits.clone(), agrees)
        .into_iter()
        .zip(commits)
        .skip(20);
    let regular: Vec<_> = found
        .filter(|(_, (at_ms, _))| at_ms % 100.0 == 0.0)
        .map(|(found, _)| found)
        .collect();
    let late = regular.iter().filter(|one| one.late_ms > 10.0).count();
    assert!(late <= COMMITS / 100, "{late}");
}

#[test]
fn an_idle_table_costs_a_get_in_an_interval_also_without_a_first_commit() {
    for commits in [0, 200] {
        let silent_for = |seconds: f64| {
            let found = follow(
                NEAR,
                1e3,
                every(10.0).take(commits).chain([(seconds * 1e3, 0.0)]),
                agrees,
            );
            found[commits].gets
        };
        assert!(
            (39..=41).contains(&(silent_for(60.0) - silent_for(20.0))),
            "{commits}"
        );
    }
}

#[test]
fn a_backlog_is_read_without_pauses() {
    for (followed, ahead_ns) in [(0, 0.0), (0, 1e12), (20, 0.0), (20, 1e12)] {
        for commits in [
            every(1e3).take(70).collect::<Vec<_>>(),
            at_random(1e3).take(70).collect(),
        ] {
            let mut predictor = CommitPredictor::new(1e9);
            let at = |ns: f64| RequestTimes {
                at_ns: ns as u64,
                answered_ns: ns as u64,
            };
            let sent = |ms: f64| CommitTiming {
                sealed_ns: ms * MS + ahead_ns,
                at_ns: ms * MS + ahead_ns,
                put_ns: MS,
                group_interval_ns: None,
            };
            for &(ms, _) in &commits[..followed] {
                predictor.miss(at(ms * MS));
                predictor.hit(at((ms + 1.0) * MS), Some(sent(ms)));
            }

            let now_ns = 2e11;
            for &(ms, _) in &commits[followed..] {
                let next_get_ns = predictor.hit(at(now_ns), Some(sent(ms)));
                assert_eq!(next_get_ns, now_ns as u64, "{followed}, {ahead_ns}");
            }
        }
    }
}

#[test]
fn empty_intervals_make_no_commit_late() {
    let mut random = SmallRng::seed_from_u64(4);
    let found = follow(
        NEAR,
        1e3,
        every(1e3).filter(|_| random.random_bool(0.85)),
        agrees,
    );
    let late = found.iter().filter(|one| one.late_ms > 10.0).count();
    // Commits that follow an empty interval are polled for.
    assert!(late <= found.len() / 3, "{late} of {}", found.len());
}

#[test]
fn slow_gets_do_not_add_up_to_the_lead_of_a_clock() {
    let found = &follow(
        Store {
            slow_gets: 0.01,
            ..CLUSTER
        },
        100.0,
        every(100.0),
        |ns| ns + 1e9,
    )[1_000..];
    assert!(latest_ms(found) <= 25.0, "{}", latest_ms(found));
}

#[test]
fn an_expected_interval_of_zero_still_has_a_pause() {
    assert!(
        CommitPredictor::new(0.0).miss(RequestTimes {
            at_ns: 0,
            answered_ns: 10
        }) >= 50_000
    );
}

#[test]
fn a_few_slow_commits_do_not_make_later_ones_late() {
    let slow = |(at_ms, _)| {
        (
            at_ms,
            if (98e3..98.4e3).contains(&at_ms) {
                60.0
            } else {
                0.0
            },
        )
    };
    let found = &follow(CLUSTER, 100.0, every(100.0).map(slow), agrees)[1_000..];
    assert!(latest_ms(found) <= 20.0, "{}", latest_ms(found));
}

#[test]
fn gets_come_soon_after_the_lock_whatever_the_clock_of_the_producer() {
    type Clock = fn(f64) -> f64;
    let clocks: [(Clock, f64); 6] = [
        (agrees, 0.02),
        (|ns| ns + 1.8e15, 0.02),
        (|ns| ns * 1.00005, 0.02),
        // Only GETs that meet the lock show that a clock falls behind.
        (|ns| ns * 0.99995, 0.1),
        (|ns| if ns > 2e10 { ns + 7.03e9 } else { ns }, 0.02),
        (|ns| if ns > 2e10 { ns - 7.03e9 } else { ns }, 0.02),
    ];

    for (number, (clock, most_met)) in clocks.into_iter().enumerate() {
        for period_ms in [100.0, 50.0] {
            let found = &follow(CLUSTER, 100.0, every(period_ms), clock)[1_000..];

            let met = mean(found, |one| one.met_the_lock.into());
            let gets = gets(found);
            let late_ms = latest_ms(found);
            let case = format!("clock {number}, {period_ms}: {met}, {gets}, {late_ms}");
            assert!(met <= most_met, "{case}");
            assert!(gets <= 1.05, "{case}");
            assert!(late_ms <= 25.0, "{case}");
        }
    }
}

#[test]
fn a_miss_at_the_planned_time_is_followed_by_a_pause() {
    let answered_at_once = |at_ns| RequestTimes {
        at_ns,
        answered_ns: at_ns,
    };
    let mut predictor = CommitPredictor::new(100.0 * MS);
    predictor.aim = Some(PollTarget {
        at_ns: MS + 0.5,
        margin_ns: 0.0,
        eager_ns: 0.0,
    });

    let planned_ns = predictor.miss(answered_at_once(0));
    let next_ns = predictor.miss(answered_at_once(planned_ns));

    assert!(next_ns > planned_ns);
}
