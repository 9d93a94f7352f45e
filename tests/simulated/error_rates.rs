//! Calibrates the verdict: seeded benches on a store whose capacity is known. With `--nocapture`,
//! the tests print how often each verdict came.

use crate::bench::Bench;

const RATE: u32 = 100;
/// The rules of the trend were chosen with lower seeds.
const FIRST_SEED: usize = 3_000;
const UPLOADS: &str = "method = 'PUT'\nkey = '*.parquet'";

/// Each seed takes the next value of each list.
const INTERVALS_MS: [u32; 5] = [1_000, 3_000, 2_000, 500, 200];
const ARRIVALS: [&str; 3] = ["uniform", "poisson", "burst"];
/// The delays that requests may meet, in milliseconds, each with its probability: a light tail and
/// a heavy one.
const TAILS: [&[(u32, f64)]; 2] = [
    &[(25, 0.3), (75, 0.02)],
    &[(25, 0.7), (100, 0.2), (500, 0.02)],
];

#[derive(Clone, Copy, Debug)]
struct Case {
    /// The rate as a share of what the store's bandwidth carries; `None` if that is unlimited.
    load: Option<f64>,
    seconds: u32,
    message_bytes: u32,
    disturbance: Option<Disturbance>,
}

/// What disturbs a run of a minute.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Disturbance {
    /// The store takes no data for 5 s.
    Stall,
    /// The store takes no data for 8 s, in the last third of the run.
    LateStall,
    /// From some time on, each request takes 200 to 600 ms longer.
    Slowdown,
    /// Each request takes that much longer from the start, as from a distant laptop.
    Distance,
}

impl Disturbance {
    fn rule(self, seed: usize) -> String {
        let stall = |after: usize, seconds: usize| {
            let until = after + seconds;
            format!("{UPLOADS}\nafter = {after}\nuntil = {until}\naction = 'stall'")
        };
        match self {
            Self::Stall => stall(5 + seed % 47, 5),
            Self::LateStall => stall(40 + seed % 11, 8),
            Self::Slowdown | Self::Distance => {
                let after = if self == Self::Distance {
                    0
                } else {
                    10 + seed % 41
                };
                let ms = 200 + 400 * (seed % 7) / 6;
                format!("after = {after}\naction = 'delay'\ndelay_ms = {ms}")
            }
        }
    }
}

const HEALTHY: Case = Case {
    load: None,
    seconds: 60,
    message_bytes: 1_000,
    disturbance: None,
};
const OVERLOADED: Case = Case {
    load: Some(1.15),
    ..HEALTHY
};
/// The growing batches fill data files, which then share the bandwidth.
const FULL_FILES: Case = Case {
    message_bytes: 15_000,
    ..OVERLOADED
};
/// This case fills data files too. No line fits the lateness of these runs.
const DOUBLED: Case = Case {
    load: Some(2.0),
    message_bytes: 8_000,
    ..HEALTHY
};

/// The verdict of a run. Those with `Maybe` are tentative.
#[derive(Clone, Copy, PartialEq)]
enum Judged {
    Sustained,
    MaybeSustained,
    MaybeOverloaded,
    Overloaded,
}

impl Case {
    /// The bench of this case, with the settings and the faults that `seed` selects.
    fn bench(self, seed: usize) -> Bench {
        let Self {
            load,
            seconds,
            message_bytes,
            disturbance,
        } = self;
        let interval_ms = INTERVALS_MS[seed % INTERVALS_MS.len()];
        let arrival = ARRIVALS[seed % ARRIVALS.len()];
        let flags = format!(
            "--duration {seconds} --commit-interval {interval_ms}ms \
             --arrival {arrival} --seed {seed} --message-size {message_bytes}"
        );
        let mut bench = Bench::at(RATE, &flags)
            .seeded(seed)
            // At twice the capacity, an upload takes a minute.
            .with("--request-timeout-seconds 100 --drain-timeout-seconds 200")
            // Checkpoints would take a part of the bandwidth.
            .with("--checkpoint-interval 0");
        for (ms, probability) in TAILS[seed % TAILS.len()] {
            bench = bench.rule(&format!(
                "after = 2\nprobability = {probability}\naction = 'delay'\ndelay_ms = {ms}"
            ));
        }
        if let Some(load) = load {
            // Hedged uploads would add to the load.
            let bytes = f64::from(RATE * message_bytes) / load;
            bench = bench.with("--no-hedging").rule(&format!(
                "{UPLOADS}\naction = 'bandwidth'\nbytes_per_second = {bytes:.0}"
            ));
        }
        if let Some(disturbance) = disturbance {
            bench = bench.rule(&disturbance.rule(seed));
        }
        bench
    }

    fn run(self, seed: usize) -> Judged {
        let bench = self.bench(seed).run();
        bench.received(u64::from(RATE * self.seconds));
        let is_tentative = bench.summary["tentative"] == "true";
        if is_tentative {
            bench.says("Undecided, since ");
        }

        let is_sustained = bench.summary["verdict"] == "sustained";
        match (is_sustained, is_tentative) {
            (true, false) => Judged::Sustained,
            (true, true) => Judged::MaybeSustained,
            (false, true) => Judged::MaybeOverloaded,
            (false, false) => Judged::Overloaded,
        }
    }

    /// Returns whether the verdicts of these runs fit an error rate of 1 %, or of 4 % on a slow
    /// store. Only an overload of a minute has to be decided.
    fn is_judged_rightly(self, runs: usize) -> bool {
        let verdicts: Vec<_> = (FIRST_SEED..FIRST_SEED + runs)
            .map(|seed| self.run(seed))
            .collect();
        let count = |wanted| verdicts.iter().filter(|&&judged| judged == wanted).count();
        let sustained = count(Judged::Sustained);
        let maybe_sustained = count(Judged::MaybeSustained);
        let maybe_overloaded = count(Judged::MaybeOverloaded);
        let overloaded = count(Judged::Overloaded);
        println!(
            "{self:?}: | {sustained} | {maybe_sustained} | {maybe_overloaded} | {overloaded} |"
        );

        let is_overload = self.load.is_some_and(|load| load > 1.0);
        let wrong = if !is_overload {
            maybe_overloaded + overloaded
        } else if self.seconds >= 60 {
            runs - overloaded
        } else {
            sustained
        };
        let is_slow = matches!(
            self.disturbance,
            Some(Disturbance::Slowdown | Disturbance::Distance)
        );
        let error_rate = if is_slow && !is_overload { 0.04 } else { 0.01 };
        let expected = error_rate * runs as f64;
        wrong as f64 <= expected + 2.0 * expected.sqrt()
    }
}

#[test]
#[ignore = "slow"]
fn an_overload_of_a_minute_is_decided() {
    assert!(FULL_FILES.is_judged_rightly(1));
    assert!(DOUBLED.is_judged_rightly(1));
}

#[test]
fn a_short_overload_is_never_surely_sustained() {
    assert!(
        Case {
            seconds: 5,
            ..OVERLOADED
        }
        .is_judged_rightly(3)
    );
}

#[test]
#[ignore = "slow"]
fn a_store_that_stalls_once_is_not_overloaded() {
    assert!(
        Case {
            disturbance: Some(Disturbance::Stall),
            ..HEALTHY
        }
        .is_judged_rightly(2)
    );
}

#[test]
#[ignore = "needs many minutes: `just soak` runs it"]
fn the_rates_of_error_of_verdicts() {
    let mut cases = vec![
        OVERLOADED,
        FULL_FILES,
        DOUBLED,
        Case {
            seconds: 20,
            ..OVERLOADED
        },
        Case {
            seconds: 5,
            ..OVERLOADED
        },
        Case {
            load: Some(0.8),
            ..HEALTHY
        },
        Case {
            disturbance: Some(Disturbance::Distance),
            ..HEALTHY
        },
        Case {
            seconds: 20,
            ..HEALTHY
        },
        Case {
            seconds: 5,
            ..HEALTHY
        },
    ];
    for load in [None, Some(1.05)] {
        for disturbance in [
            None,
            Some(Disturbance::Stall),
            Some(Disturbance::LateStall),
            Some(Disturbance::Slowdown),
        ] {
            cases.push(Case {
                load,
                disturbance,
                ..HEALTHY
            });
        }
    }

    let wrong = Vec::from_iter(
        cases
            .into_iter()
            .filter(|case| !case.is_judged_rightly(100)),
    );

    assert!(wrong.is_empty(), "{wrong:?}");
}
