//! Draws a bench with several possible causes of delay. For each cause that its answer names, and
//! each piece of advice, the bench runs again with that change, and must do clearly better.
//!
//! What an answer only counts, such as stalls and the time of a stage, is no claim of this kind.

use std::fs;

use rand::prelude::*;

use super::scenario::pick;
use crate::generated::seeds;
use crate::support::harness::s3mq;

const RATE: u32 = 100;
/// A run is clearly better if its mean or its p99 is at most this share of what it was.
const CLEARLY_LOWER: f64 = 0.85;

/// Words of an answer, and the change that they promise to help.
struct Claim {
    words: &'static str,
    change: fn(&mut Bench),
}

const CLAIMS: [Claim; 9] = [
    Claim {
        words: "handler",
        change: |bench| bench.handler_load = 0.0,
    },
    Claim {
        words: "more --receivers",
        change: |bench| {
            bench.subscription_type = Some("shared");
            bench.receivers *= 4;
            bench.handler_load /= 4.0;
        },
    },
    Claim {
        words: "too much was not acknowledged",
        change: |bench| bench.rejects = false,
    },
    Claim {
        words: "shorter --commit-interval",
        change: |bench| bench.interval_ms /= 2,
    },
    Claim {
        words: "uploads reached a bandwidth",
        change: |bench| bench.remove(|fault| matches!(fault, Fault::Uploads { .. })),
    },
    Claim {
        words: "downloads reached a bandwidth",
        change: |bench| bench.remove(|fault| matches!(fault, Fault::Downloads { .. })),
    },
    Claim {
        words: "run the bench in its region",
        change: |bench| bench.model = Model::Instant,
    },
    Claim {
        words: "slow or absent store",
        change: Bench::heal_store,
    },
    Claim {
        words: "the store is slow",
        change: Bench::heal_store,
    },
];

/// How long the healthy store takes for a request.
#[derive(Clone, Copy, Debug)]
enum Model {
    Instant,
    S3,
    Distant,
}

fn distant_model() -> String {
    let mut model = "name = 'distant'\n".to_owned();
    for operation in "get get-absent head put put-conditional list delete".split(' ') {
        model += &format!("[operations.{operation}]\np50_ms = 90\np99_ms = 100\n");
    }
    model
}

/// What is wrong with the store. A `load` is the bytes that are due, over what the line carries.
#[derive(Clone, Copy, Debug)]
enum Fault {
    Uploads { load: f64 },
    Downloads { load: f64 },
    SlowGets { ms: u32 },
    SlowCommits { ms: u32 },
    Stall { after: u32 },
}

impl Fault {
    fn draw(random: &mut SmallRng, load: f64) -> Self {
        let ms = pick(random, &[40, 100, 300]);
        let after = random.random_range(3..11);
        let faults = [
            Self::Uploads { load },
            Self::Downloads { load },
            Self::SlowGets { ms },
            Self::SlowCommits { ms },
            Self::Stall { after },
        ];
        pick(random, &faults)
    }

    fn rule(self, bytes_per_second: u32) -> String {
        let line = |load: f64| {
            let speed = f64::from(bytes_per_second) / load;
            format!("key = '*.parquet'\naction = 'bandwidth'\nbytes_per_second = {speed:.0}")
        };
        let delay = |ms| format!("action = 'delay'\ndelay_ms = {ms}");
        let settings = match self {
            Self::Uploads { load } => format!("method = 'PUT'\n{}", line(load)),
            Self::Downloads { load } => format!("method = 'GET'\n{}", line(load)),
            Self::SlowGets { ms } => format!("method = 'GET'\n{}", delay(ms)),
            Self::SlowCommits { ms } => {
                format!("method = 'PUT'\nkey = '*/_delta_log/*.json'\n{}", delay(ms))
            }
            Self::Stall { after } => {
                format!("action = 'stall'\nafter = {after}\nuntil = {}", after + 3)
            }
        };
        format!("[[rule]]\n{settings}\n")
    }
}

#[derive(Clone, Debug)]
struct Bench {
    message_bytes: u32,
    interval_ms: u32,
    producers: u32,
    subscription_type: Option<&'static str>,
    receivers: u32,
    /// The share of its time that each handler would have to work.
    handler_load: f64,
    /// Whether the handlers reject more messages than may be unacknowledged.
    rejects: bool,
    model: Model,
    faults: Vec<Fault>,
}

/// What a bench has said and measured.
struct Run {
    /// The whole answer, on one line and in lower case.
    answer: String,
    mean_us: f64,
    p99_us: f64,
}

impl Bench {
    const PLAIN: Self = Self {
        message_bytes: 2_000,
        interval_ms: 200,
        producers: 1,
        subscription_type: None,
        receivers: 1,
        handler_load: 0.0,
        rejects: false,
        model: Model::Instant,
        faults: Vec::new(),
    };

    fn draw(random: &mut SmallRng) -> Self {
        let mut bench = Self {
            interval_ms: pick(random, &[100, 200, 1_000]),
            producers: pick(random, &[1, 1, 4]),
            model: pick(random, &[Model::Instant, Model::S3, Model::Distant]),
            ..Self::PLAIN
        };
        if random.random_bool(0.7) {
            let subscription_type = pick(random, &["exclusive", "shared", "key_shared"]);
            bench.subscription_type = Some(subscription_type);
            if subscription_type != "exclusive" {
                bench.receivers = pick(random, &[1, 3]);
            }
            bench.handler_load = pick(random, &[0.0, 0.6, 0.9, 1.3, 3.0]);
            bench.rejects = random.random_bool(0.15);
        }
        // The loads differ, because no run can show which of two equal limits is the tighter one.
        let mut loads = [0.45, 0.8, 1.5, 2.5];
        loads.shuffle(random);
        for &load in &loads[..random.random_range(0..3)] {
            bench.faults.push(Fault::draw(random, load));
        }
        bench
    }

    fn remove(&mut self, is_meant: fn(&Fault) -> bool) {
        self.faults.retain(|fault| !is_meant(fault));
    }

    fn heal_store(&mut self) {
        self.faults.clear();
        self.model = Model::Instant;
    }

    /// No bench meets the limit, so that each answer explains its latency.
    fn command(&self) -> String {
        let mut command = format!(
            "bench --quiet --rate {RATE} --duration 12s --slo p50<1ms --message-size {} \
             --commit-interval {}ms --producers {}",
            self.message_bytes, self.interval_ms, self.producers
        );
        if let Some(subscription_type) = self.subscription_type {
            let work_us = 1e6 * self.handler_load * f64::from(self.receivers) / f64::from(RATE);
            command += &format!(
                " --subscription s --subscription-type {subscription_type} --keys 50 \
                 --lease-seconds 30 --receivers {} --work-time-us {work_us:.0}",
                self.receivers
            );
        }
        if self.rejects {
            command += " --nack-rate 0.05 --max-ack-holes 2";
        }
        command += match self.model {
            Model::Instant => "",
            Model::S3 => " --store-model s3-standard",
            Model::Distant => " --store-model distant.toml",
        };
        if !self.faults.is_empty() {
            command += " --faults faults.toml";
        }
        command
    }

    fn run(&self) -> Run {
        let command = s3mq(&self.command());
        let faults = self.faults.iter();
        let rules = faults.map(|fault| fault.rule(RATE * self.message_bytes));
        fs::write(command.path("faults.toml"), rules.collect::<String>()).unwrap();
        fs::write(command.path("distant.toml"), distant_model()).unwrap();
        let bench = command.run();

        let markdown = bench.exits(4).then("report --markdown").stdout;
        let result = bench.result(RATE);
        let latency = &result["result"]["consumer"]["latency"];
        let words: Vec<_> = markdown.split_whitespace().collect();
        Run {
            answer: words.join(" ").replace('\\', "").to_lowercase(),
            mean_us: latency["mean_us"].as_f64().unwrap_or(f64::INFINITY),
            p99_us: latency["p99_us"].as_f64().unwrap_or(f64::INFINITY),
        }
    }

    /// Follows each claim in the answer of this bench's `run`. Returns those that don't help.
    fn false_claims(&self, run: &Run) -> Vec<String> {
        let mut false_claims = Vec::new();
        for claim in &CLAIMS {
            if !run.answer.contains(claim.words) {
                continue;
            }
            let mut changed = self.clone();
            (claim.change)(&mut changed);
            let after = changed.run();

            let mean_share = after.mean_us / run.mean_us;
            let p99_share = after.p99_us / run.p99_us;
            let finding = format!(
                "`{}` leaves {mean_share:.2} of the mean, and {p99_share:.2} of p99",
                claim.words
            );
            println!("  {finding}");
            let helps = mean_share <= CLEARLY_LOWER || p99_share <= CLEARLY_LOWER;
            if !helps {
                false_claims.push(format!("{finding}: {self:?}\n  {}", run.answer));
            }
        }
        false_claims
    }

    /// Asserts that each claim helps, and returns the answer.
    #[track_caller]
    fn checked_answer(&self) -> String {
        let run = self.run();
        let false_claims = self.false_claims(&run);
        assert!(false_claims.is_empty(), "{}", false_claims.join("\n"));
        run.answer
    }
}

#[test]
fn seeds_removing_a_named_cause_helps() {
    let mut false_claims = Vec::new();
    for seed in seeds(0..3) {
        let bench = Bench::draw(&mut SmallRng::seed_from_u64(seed));
        for claim in bench.false_claims(&bench.run()) {
            false_claims.push(format!("seed {seed}: {claim}"));
        }
    }
    assert!(false_claims.is_empty(), "{}", false_claims.join("\n"));
}

/// The drawn benches would also pass if an answer named no cause, or named it in other words.
#[test]
fn a_single_cause_is_named() {
    let with_fault = |fault| Bench {
        faults: vec![fault],
        ..Bench::PLAIN
    };
    let subscribed = Bench {
        subscription_type: Some("shared"),
        ..Bench::PLAIN
    };
    let slow_handler = Bench {
        handler_load: 1.5,
        ..subscribed.clone()
    };
    // The backlog fits into the handlers' queues, so the pool never stops receiving.
    let slow_handlers_by_key = Bench {
        subscription_type: Some("key_shared"),
        receivers: 3,
        ..slow_handler.clone()
    };
    let rejecting = Bench {
        rejects: true,
        ..subscribed
    };
    let distant = Bench {
        model: Model::Distant,
        ..Bench::PLAIN
    };
    for (bench, phrases) in [
        (Bench::PLAIN, &["shorter --commit-interval"][..]),
        (slow_handler, &["handler", "more --receivers"]),
        (slow_handlers_by_key, &["handler", "more --receivers"]),
        (rejecting, &["too much was not acknowledged"]),
        (
            with_fault(Fault::Uploads { load: 1.5 }),
            &["uploads reached a bandwidth"],
        ),
        (
            with_fault(Fault::Downloads { load: 1.5 }),
            &["downloads reached a bandwidth"],
        ),
        (distant, &["run the bench in its region"]),
    ] {
        let answer = bench.checked_answer();
        for phrase in phrases {
            assert!(answer.contains(phrase), "no `{phrase}` in: {answer}");
        }
    }
}

#[test]
fn producers_that_race_get_no_advice_to_commit_more_often() {
    let bench = Bench {
        producers: 3,
        interval_ms: 500,
        model: Model::S3,
        ..Bench::PLAIN
    };
    let answer = bench.run().answer;
    assert!(!answer.contains("shorter --commit-interval"), "{answer}");
}

/// The drawn benches are too light to fill a consumer's read-ahead.
#[test]
#[ignore = "slow"]
fn handlers_that_hold_up_the_reading_are_named() {
    let bench = Bench {
        message_bytes: 250_000,
        subscription_type: Some("exclusive"),
        handler_load: 4.0,
        ..Bench::PLAIN
    };
    let answer = bench.run().answer;
    assert!(answer.contains("handlers are too slow"), "{answer}");
}

/// Two limits that the drawn benches rarely combine.
#[test]
fn the_looser_of_two_limits_is_not_blamed() {
    let subscribed = Bench {
        subscription_type: Some("exclusive"),
        model: Model::S3,
        ..Bench::PLAIN
    };
    for (handler_load, producers, fault) in [
        (3.0, 1, Fault::Downloads { load: 1.5 }),
        (3.0, 1, Fault::Uploads { load: 2.5 }),
        (1.3, 1, Fault::Downloads { load: 1.5 }),
        (1.3, 4, Fault::SlowGets { ms: 200 }),
    ] {
        let bench = Bench {
            handler_load,
            producers,
            faults: vec![fault],
            ..subscribed.clone()
        };
        bench.checked_answer();
    }
}

/// The drawn benches are too light to fill a data file.
#[test]
fn an_interval_that_full_files_cut_short_is_not_blamed() {
    let bench = Bench {
        message_bytes: 50_000,
        interval_ms: 5_000,
        ..Bench::PLAIN
    };
    bench.checked_answer();
}
