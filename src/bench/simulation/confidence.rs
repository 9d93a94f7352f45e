//! Calibrates the confidence intervals and `--duration auto`: the bench's own code judges seeded
//! runs of a model of the pipeline, whose truth is known. The real roles would take hours for as
//! many runs.
//!
//! The tests run the hardest rows. With `S3MQ_CALIBRATION=FILE`, they run all, and append them to
//! that file.

use std::io::Write;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use serde_json::{Value, json};
use statrs::distribution::{ContinuousCDF, Normal};

use crate::analysis::Assertion;
use crate::bench::auto::StoppingRule;
use crate::measure::{Bounds, CONFIDENCE, Commit, Latencies, Lateness, Sections, Trend};
use crate::model::config::MAX_UNTIL_DECIDED;
use crate::model::units::Rate;
use crate::model::workload::{Arrival, Arrivals, Share};

const SEEDS: u64 = 100;
const RATE: f64 = 100.0;
const WARMUP_SECONDS: f64 = 3.0;

/// The p50 and p99 of a store's requests, in milliseconds. Their times are log-normal, as in a
/// store model.
#[derive(Clone, Copy)]
struct Store {
    name: &'static str,
    get: [f64; 2],
    put: [f64; 2],
}

const LIGHT: Store = Store {
    name: "light",
    get: [26.8, 113.0],
    put: [30.0, 88.0],
};
const MEDIUM: Store = Store {
    name: "medium",
    get: [26.8, 80.0],
    put: [70.0, 200.0],
};
const HEAVY: Store = Store {
    name: "heavy",
    get: [30.0, 250.0],
    put: [60.0, 600.0],
};

/// One producer and one consumer. A batch is closed when its interval is over and the one before is
/// being committed, commits follow each other, slow GETs and data PUTs are hedged, and messages are
/// delivered in order. Times are in seconds.
struct Pipeline {
    store: Store,
    interval: f64,
    arrivals: Arrivals,
    random: SmallRng,
    /// When the last batch reached each step.
    closed: f64,
    committing: f64,
    committed: f64,
    found: f64,
    delivered: f64,
}

impl Pipeline {
    fn new(store: Store, interval: f64, seconds: f64, seed: u64) -> Self {
        let messages = (RATE * seconds).round() as u64;
        Self {
            store,
            interval,
            arrivals: Arrivals::new(rate(), messages, Arrival::Uniform, seed, Share::WHOLE),
            random: SmallRng::seed_from_u64(!seed),
            closed: 0.0,
            committing: 0.0,
            committed: 0.0,
            found: 0.0,
            delivered: 0.0,
        }
    }

    fn request(&mut self, times: [f64; 2]) -> f64 {
        at(
            times,
            Normal::standard().inverse_cdf(self.random.random_range(0.0001..0.9999)),
        )
    }

    fn hedged(&mut self, times: [f64; 2], after: f64) -> f64 {
        self.request(times).min(after + self.request(times))
    }

    fn end_of_interval(&self, time: f64) -> f64 {
        ((time / self.interval + 1e-6).floor() + 1.0) * self.interval
    }

    /// The due times of the next commit's messages, and the commit.
    fn next(&mut self) -> Option<(Vec<f64>, Commit)> {
        let first = self.arrivals.next.us as f64 / 1e6;
        self.closed = self
            .end_of_interval(first.max(self.closed))
            .max(self.committing);
        let until_us = (self.closed * 1e6).round() as i64 - 1;
        let due: Vec<_> = std::iter::from_fn(|| self.arrivals.take_due(until_us))
            .map(|due| due.us as f64 / 1e6)
            .collect();
        let newest = *due.last()?;
        // The last batch is closed at once.
        let ready = if self.arrivals.is_over() {
            newest
        } else {
            self.closed.min(self.end_of_interval(newest))
        };
        let (Store { get, put, .. }, messages) = (self.store, due.len() as f64);
        let upload = self.hedged(put, (2.0 * at(put, P90)).max(0.1));
        self.committing = (ready.max(self.committing) + upload).max(self.committed);
        self.committed = self.committing + self.request(put);
        let hedge_get = at(get, P90).clamp(3.0 * at(get, 0.0), 5.0 * at(get, 0.0));
        self.found = self.found.max(self.committed) + self.hedged(get, hedge_get);
        self.delivered = self
            .delivered
            .max(self.found)
            .max(self.committed + self.hedged(get, hedge_get));
        Some((
            due,
            Commit {
                messages,
                ready,
                delivered: self.delivered,
                received: self.arrivals.past as f64,
            },
        ))
    }
}

/// The standard normal deviates of the 90th and the 99th percentile.
const P90: f64 = 1.281_552;
const P99: f64 = 2.326_348;

fn at([p50_ms, p99_ms]: [f64; 2], deviate: f64) -> f64 {
    p50_ms / 1e3 * (p99_ms / p50_ms).powf(deviate / P99)
}

fn rate() -> Rate {
    Rate::try_from(RATE).unwrap()
}

/// What a bench keeps of a pipeline's commits.
struct Run {
    pipeline: Pipeline,
    sections: Sections,
    lateness: Lateness,
    /// The second of the timeline that is open, and its latencies in microseconds.
    second: u64,
    open: Vec<i64>,
    all: Latencies,
}

impl Run {
    fn new(store: Store, interval: f64, seconds: f64, seed: u64) -> Self {
        let commit_interval = Duration::from_secs_f64(interval);
        Self {
            pipeline: Pipeline::new(store, interval, WARMUP_SECONDS + seconds, seed),
            sections: Sections::new(commit_interval, false),
            lateness: Lateness::new(commit_interval, false),
            second: 0,
            open: Vec::new(),
            all: Latencies::default(),
        }
    }

    /// Takes the next commit. Returns whether there was one.
    fn step(&mut self) -> bool {
        let next = self.pipeline.next();
        let second = next
            .as_ref()
            .map_or(u64::MAX, |(_, commit)| commit.delivered as u64);
        if second != self.second && !self.open.is_empty() {
            let interval = self
                .sections
                .interval(Duration::from_secs(self.second), Duration::from_secs(1));
            for us in self.open.drain(..) {
                interval.record(us, 1);
                self.all.record(us, 1);
            }
        }
        let Some((due, commit)) = next else {
            return false;
        };
        self.second = second;
        self.open.extend(
            due.iter()
                .filter(|&&due| due >= WARMUP_SECONDS)
                .map(|due| ((commit.delivered - due) * 1e6) as i64),
        );
        self.lateness.add(commit);
        true
    }

    fn finish(&mut self) -> (u64, Bounds) {
        while self.step() {}
        (
            self.all.percentile_us(99.0).unwrap(),
            self.sections.bounds([99.0], CONFIDENCE)[0],
        )
    }
}

fn file() -> Option<std::ffi::OsString> {
    std::env::var_os("S3MQ_CALIBRATION")
}

/// All stores at both commit intervals or, in a quick run, only `quick` at the shorter interval.
/// Each setting comes with its true p99 in microseconds.
fn settings(quick: Store) -> Vec<(Store, f64, u64)> {
    let all = [LIGHT, MEDIUM, HEAVY]
        .into_iter()
        .flat_map(|store| [(store, 0.1), (store, 0.5)]);
    let chosen = all.filter(|&(store, interval)| {
        file().is_some() || (store.name, interval) == (quick.name, 0.1)
    });
    let commits = if file().is_some() {
        300_000.0
    } else {
        50_000.0
    };
    let with_truth = |(store, interval)| {
        (
            store,
            interval,
            Run::new(store, interval, commits * interval, u64::MAX)
                .finish()
                .0,
        )
    };
    chosen.map(with_truth).collect()
}

/// Keeps a row, and fails unless it meets its goal.
fn keep(row: &Value, is_met: bool) {
    if let Some(file) = file() {
        let mut file = std::fs::File::options()
            .create(true)
            .append(true)
            .open(file)
            .unwrap();
        file.write_all(format!("{row}\n").as_bytes()).unwrap();
    }
    assert!(is_met, "{row}");
}

#[test]
#[ignore = "slow"]
fn the_confidence_interval_covers_the_true_p99() {
    for (store, interval, truth_us) in settings(HEAVY) {
        for commits in [200, 600, 3_000]
            .into_iter()
            .filter(|&commits| file().is_some() || commits == 600)
        {
            let run =
                |seed| Run::new(store, interval, f64::from(commits) * interval, seed).finish();
            let runs: Vec<_> = (0..SEEDS).map(run).collect();
            let holds = |bounds: &Bounds| {
                (bounds.low_us..=bounds.high_us.unwrap_or(u64::MAX)).contains(&truth_us)
            };
            let held = runs.iter().filter(|(_, bounds)| holds(bounds)).count();
            let mut above: Vec<_> = runs
                .iter()
                .filter_map(|(us, bounds)| Some(100 * bounds.high_us? / us - 100))
                .collect();
            above.sort_unstable();
            let row = json!({ "table": "intervals", "store": store.name, "interval_ms": interval * 1e3, "commits": commits,
                "truth_ms": truth_us / 1_000, "held": held, "bounded": above.len(), "median_percent": above.get(49),
                "p90_percent": above.get(89) });
            let max_percent = if store.name == LIGHT.name { 15 } else { 50 };
            let is_bounded = commits < 600 || above.len() == runs.len();
            keep(
                &row,
                held >= 90 && is_bounded && (commits < 3_000 || above[89] <= max_percent),
            );
        }
    }
}

/// Runs until the stopping rule ends the run. Returns whether `limit` is met (`None` if undecided),
/// and how long the run took.
fn run_until_decided(mut run: Run, limit: &Assertion) -> (Option<bool>, u64) {
    let mut stopping_rule = StoppingRule::new(std::slice::from_ref(limit), rate());
    while run.step() {
        let trend = || Lateness::trend(std::slice::from_ref(&run.lateness), WARMUP_SECONDS);
        if stopping_rule.is_decided(run.second as f64, &run.sections, trend) {
            run.pipeline
                .arrivals
                .end_after((run.second + 2) * RATE as u64);
            break;
        }
    }
    let is_met = limit.is_surely_met(&[run.finish().1], 0.0);
    let said = match Lateness::trend(&[run.lateness], WARMUP_SECONDS) {
        Trend::Growing { .. } => Some(false),
        Trend::Unknown => is_met.filter(|is_met| !is_met),
        Trend::Level => is_met,
    };
    (said, run.pipeline.delivered as u64)
}

#[test]
#[ignore = "slow"]
fn auto_decides_rightly() {
    let seeds = if file().is_some() { SEEDS } else { SEEDS / 10 };
    for (store, interval, truth_us) in settings(LIGHT) {
        for (truth_of_limit, is_met) in [(0.85, true), (1.15, false)] {
            let limit = format!("p99<{:.1}ms", truth_us as f64 / truth_of_limit / 1e3)
                .parse()
                .unwrap();
            let run = |seed| {
                Run::new(
                    store,
                    interval,
                    MAX_UNTIL_DECIDED.as_f64() - WARMUP_SECONDS,
                    seed,
                )
            };
            let mut runs: Vec<_> = (0..seeds)
                .map(|seed| run_until_decided(run(seed), &limit))
                .collect();
            runs.sort_by_key(|(_, seconds)| *seconds);
            let percent =
                |said| 100 * runs.iter().filter(|run| run.0 == Some(said)).count() / runs.len();
            let (right, wrong) = (percent(is_met), percent(!is_met));
            let row = json!({ "table": "auto", "store": store.name, "interval_ms": interval * 1e3, "is_met": is_met,
                "right": right, "wrong": wrong, "median_seconds": runs[runs.len() / 2].1 });
            keep(
                &row,
                wrong <= 5 && (store.name != LIGHT.name || right >= 90),
            );
        }
    }
}
