//! Calibrates the confidence intervals and `--duration auto`: the bench's own code judges seeded
//! runs of a model of the pipeline, whose truth is known. The real roles would take hours for as
//! many runs.
//!
//! The tests run the hardest rows. With `S3MQ_CALIBRATION=FILE`, they run all, and append them to
//! that file.

use std::io::Write;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use statrs::distribution::{ContinuousCDF, Normal};

use super::StoppingRule;
use crate::base::measure::{
    Bounds, CONFIDENCE, Commit, Latencies, Lateness, Pacing, Sections, Trend,
};
use crate::base::units::Rate;
use crate::spec::assertion::Assertion;
use crate::spec::options::MAX_UNTIL_DECIDED;
use crate::spec::workload::{Arrival, Arrivals, Share};

const SEEDS: u64 = 100;
const RATE: f64 = 100.0;
const WARMUP_SECONDS: f64 = 3.0;

/// How long one kind of request takes. The times are log-normal, as in a store model.
#[derive(Clone, Copy)]
struct RequestTimes {
    p50_ms: f64,
    p99_ms: f64,
}

impl RequestTimes {
    /// The time at this standard normal deviate, in seconds.
    fn at(self, deviate: f64) -> f64 {
        self.p50_ms / 1e3 * (self.p99_ms / self.p50_ms).powf(deviate / P99)
    }
}

#[derive(Clone, Copy)]
struct Store {
    name: &'static str,
    get: RequestTimes,
    put: RequestTimes,
}

const LIGHT: Store = Store {
    name: "light",
    get: RequestTimes {
        p50_ms: 26.8,
        p99_ms: 113.0,
    },
    put: RequestTimes {
        p50_ms: 30.0,
        p99_ms: 88.0,
    },
};
const MEDIUM: Store = Store {
    name: "medium",
    get: RequestTimes {
        p50_ms: 26.8,
        p99_ms: 80.0,
    },
    put: RequestTimes {
        p50_ms: 70.0,
        p99_ms: 200.0,
    },
};
const HEAVY: Store = Store {
    name: "heavy",
    get: RequestTimes {
        p50_ms: 30.0,
        p99_ms: 250.0,
    },
    put: RequestTimes {
        p50_ms: 60.0,
        p99_ms: 600.0,
    },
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

    /// Draws the duration of a request.
    fn request(&mut self, times: RequestTimes) -> f64 {
        let quantile = self.random.random_range(0.0001..0.9999);
        times.at(Normal::standard().inverse_cdf(quantile))
    }

    /// Draws the duration of a request that is sent again after `delay`. The faster copy counts.
    fn hedged(&mut self, times: RequestTimes, delay: f64) -> f64 {
        let first = self.request(times);
        let second = delay + self.request(times);
        first.min(second)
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
        self.commit_batch(ready);
        self.deliver_batch();

        let commit = Commit {
            messages: due.len() as f64,
            ready,
            delivered: self.delivered,
            received: self.arrivals.taken as f64,
        };
        Some((due, commit))
    }

    /// Uploads the data file of a batch that is complete at the time `ready`, and commits it.
    fn commit_batch(&mut self, ready: f64) {
        let put = self.store.put;
        let hedge_delay = (2.0 * put.at(P90)).max(0.1);
        let uploaded = ready.max(self.committing) + self.hedged(put, hedge_delay);
        self.committing = uploaded.max(self.committed);
        self.committed = self.committing + self.request(put);
    }

    /// Fetches the log entry and the data file of the last commit.
    fn deliver_batch(&mut self) {
        let get = self.store.get;
        let hedge_delay = get.at(P90).clamp(3.0 * get.at(P50), 5.0 * get.at(P50));
        self.found = self.found.max(self.committed) + self.hedged(get, hedge_delay);
        let fetched = self.committed + self.hedged(get, hedge_delay);
        self.delivered = self.delivered.max(self.found).max(fetched);
    }
}

/// The standard normal deviates of the 50th, the 90th and the 99th percentile.
const P50: f64 = 0.0;
const P90: f64 = 1.281_552;
const P99: f64 = 2.326_348;

fn rate() -> Rate {
    Rate::try_from(RATE).unwrap()
}

/// What a bench keeps of a pipeline's commits.
struct Trial {
    pipeline: Pipeline,
    sections: Sections,
    lateness: Lateness,
    /// The second of the timeline that is open, and its latencies in microseconds.
    second: u64,
    open: Vec<i64>,
    all: Latencies,
}

impl Trial {
    fn new(store: Store, interval: f64, seconds: f64, seed: u64) -> Self {
        let commit_interval = Duration::from_secs_f64(interval);
        Self {
            pipeline: Pipeline::new(store, interval, WARMUP_SECONDS + seconds, seed),
            sections: Sections::new(commit_interval, Pacing::Even),
            lateness: Lateness::new(commit_interval, Pacing::Even),
            second: 0,
            open: Vec::new(),
            all: Latencies::default(),
        }
    }

    /// Takes the next commit. Returns whether there was one.
    fn step(&mut self) -> bool {
        let Some((due_times, commit)) = self.pipeline.next() else {
            self.close_second();
            return false;
        };
        let second = commit.delivered as u64;
        if second != self.second {
            self.close_second();
            self.second = second;
        }

        for due in due_times {
            if due >= WARMUP_SECONDS {
                self.open.push(((commit.delivered - due) * 1e6) as i64);
            }
        }
        self.lateness.add(commit);
        true
    }

    /// Records the latencies of the open second.
    fn close_second(&mut self) {
        if self.open.is_empty() {
            return;
        }
        let start = Duration::from_secs(self.second);
        let interval = self.sections.interval(start, Duration::from_secs(1));
        for us in self.open.drain(..) {
            interval.record(us, 1);
            self.all.record(us, 1);
        }
    }

    /// Takes all remaining commits, and returns the p99 of the run.
    fn finish(&mut self) -> Estimate {
        while self.step() {}
        Estimate {
            p99_us: self.all.percentile_us(99.0).unwrap(),
            bounds: self.sections.bounds([99.0], CONFIDENCE)[0],
        }
    }
}

/// A measured p99, and its confidence interval.
struct Estimate {
    p99_us: u64,
    bounds: Bounds,
}

fn calibration_file() -> Option<std::ffi::OsString> {
    std::env::var_os("S3MQ_CALIBRATION")
}

fn is_full_calibration() -> bool {
    calibration_file().is_some()
}

/// A store and a commit interval in seconds, with the true p99 of their pipeline.
struct Setting {
    store: Store,
    interval: f64,
    truth_us: u64,
}

impl Setting {
    /// Takes the p99 of a very long run, with this many `commits`, as the truth.
    fn measure(store: Store, interval: f64, commits: f64) -> Self {
        let mut run = Trial::new(store, interval, commits * interval, u64::MAX);
        Self {
            store,
            interval,
            truth_us: run.finish().p99_us,
        }
    }
}

/// All stores at both commit intervals or, in a quick run, only `quick` at the shorter interval.
fn settings(quick: Store) -> Vec<Setting> {
    if !is_full_calibration() {
        return vec![Setting::measure(quick, 0.1, 50_000.0)];
    }
    let mut settings = Vec::new();
    for store in [LIGHT, MEDIUM, HEAVY] {
        for interval in [0.1, 0.5] {
            settings.push(Setting::measure(store, interval, 300_000.0));
        }
    }
    settings
}

/// Appends a row to the calibration file, if there is one.
fn keep(row: &Value) {
    if let Some(file) = calibration_file() {
        let mut file = std::fs::File::options()
            .create(true)
            .append(true)
            .open(file)
            .unwrap();
        file.write_all(format!("{row}\n").as_bytes()).unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn the_confidence_interval_covers_the_true_p99() {
    for Setting {
        store,
        interval,
        truth_us,
    } in settings(HEAVY)
    {
        for commits in [200, 600, 3_000]
            .into_iter()
            .filter(|&commits| is_full_calibration() || commits == 600)
        {
            let run =
                |seed| Trial::new(store, interval, f64::from(commits) * interval, seed).finish();
            let runs: Vec<_> = (0..SEEDS).map(run).collect();

            let holds = |bounds: &Bounds| {
                (bounds.low_us..=bounds.high_us.unwrap_or(u64::MAX)).contains(&truth_us)
            };
            let held = runs.iter().filter(|run| holds(&run.bounds)).count();
            let mut above: Vec<_> = runs
                .iter()
                .filter_map(|run| Some(100 * run.bounds.high_us? / run.p99_us - 100))
                .collect();
            above.sort_unstable();
            let row = json!({
                "table": "intervals",
                "store": store.name,
                "interval_ms": interval * 1e3,
                "commits": commits,
                "truth_ms": truth_us / 1_000,
                "held": held,
                "bounded": above.len(),
                "median_percent": above.get(49),
                "p90_percent": above.get(89),
            });
            keep(&row);

            assert!(held >= 90, "{row}");
            if commits >= 600 {
                assert_eq!(above.len(), runs.len(), "{row}");
            }
            if commits >= 3_000 {
                let max_percent = if store.name == LIGHT.name { 15 } else { 50 };
                assert!(above[89] <= max_percent, "{row}");
            }
        }
    }
}

/// The result of a run with `--duration auto`.
struct AutoResult {
    /// Whether the limit is met; `None` if that is undecided.
    is_met: Option<bool>,
    seconds: u64,
}

/// Runs until the stopping rule ends the run, and judges the run by `limit`.
fn run_until_decided(mut run: Trial, limit: &Assertion) -> AutoResult {
    // The commit interval matters only for a limit on the cost.
    let mut stopping_rule = StoppingRule::new(std::slice::from_ref(limit), rate(), Duration::ZERO);
    while run.step() {
        let trend = || Lateness::trend(std::slice::from_ref(&run.lateness), WARMUP_SECONDS);
        if stopping_rule.is_decided(run.second as f64, &run.sections, trend) {
            run.pipeline
                .arrivals
                .end_after((run.second + 2) * RATE as u64);
            break;
        }
    }

    let by_bounds = limit.is_surely_met(&[run.finish().bounds], 0.0);
    let is_met = match Lateness::trend(&[run.lateness], WARMUP_SECONDS) {
        Trend::Growing { .. } => Some(false),
        // Without a trend, a run can miss the limit, but it can't meet it.
        Trend::Unknown if by_bounds == Some(true) => None,
        Trend::Unknown | Trend::Level => by_bounds,
    };
    AutoResult {
        is_met,
        seconds: run.pipeline.delivered as u64,
    }
}

#[test]
#[ignore = "slow"]
fn auto_decides_rightly() {
    let seeds = if is_full_calibration() {
        SEEDS
    } else {
        SEEDS / 10
    };

    for Setting {
        store,
        interval,
        truth_us,
    } in settings(LIGHT)
    {
        for (truth_of_limit, is_met) in [(0.85, true), (1.15, false)] {
            let limit = format!("p99<{:.1}ms", truth_us as f64 / truth_of_limit / 1e3)
                .parse()
                .unwrap();
            let run = |seed| {
                Trial::new(
                    store,
                    interval,
                    MAX_UNTIL_DECIDED.as_f64() - WARMUP_SECONDS,
                    seed,
                )
            };

            let mut runs: Vec<_> = (0..seeds)
                .map(|seed| run_until_decided(run(seed), &limit))
                .collect();
            runs.sort_by_key(|run| run.seconds);

            let percent = |said| {
                100 * runs.iter().filter(|run| run.is_met == Some(said)).count() / runs.len()
            };
            let right = percent(is_met);
            let wrong = percent(!is_met);
            let row = json!({
                "table": "auto",
                "store": store.name,
                "interval_ms": interval * 1e3,
                "is_met": is_met,
                "right": right,
                "wrong": wrong,
                "median_seconds": runs[runs.len() / 2].seconds,
            });
            keep(&row);

            assert!(wrong <= 5, "{row}");
            if store.name == LIGHT.name {
                assert!(right >= 90, "{row}");
            }
        }
    }
}
