//! Draws a run that clearly fails a gate, and adds a stall or a slower store. It must still fail.

use std::fs;

use rand::prelude::*;

use super::chance::assert_rare;
use super::scenario::pick;
use crate::generated::seeds;
use crate::support::harness::s3mq;

#[derive(Debug)]
struct FailingRun {
    options: String,
    seconds: f64,
    /// Whether the gate depends on the trend, which is sometimes wrong by chance.
    needs_trend: bool,
}

impl FailingRun {
    /// The seeds take the gates in turn.
    fn draw(seed: u64, random: &mut SmallRng) -> Self {
        let interval_ms = pick(random, &[100, 200]);
        let producers = pick(random, &[1, 2]);
        let workload = format!("--rate 100 --commit-interval {interval_ms}ms");
        let needs_trend = seed.is_multiple_of(3);
        let options = match seed % 3 {
            // The handler needs a little more time than each message leaves it.
            0 => format!(
                "--rate 2 --subscription a --work-time-us {} --assert sustained",
                random.random_range(520_000..560_000)
            ),
            // The PUTs alone cost $26 a month for each commit a second.
            1 => format!(
                "{workload} --producers {producers} --group-commit=false --assert cost<{}",
                21_000 * producers / interval_ms
            ),
            _ => format!("{workload} --assert p50<{}ms", interval_ms / 3),
        };
        let seconds = if needs_trend {
            60.0
        } else {
            pick(random, &[3.0, 10.0])
        };
        Self {
            options,
            seconds,
            needs_trend,
        }
    }

    fn draw_disturbance(&self, random: &mut SmallRng) -> String {
        let key = pick(random, &["*.parquet", "*/_delta_log/*.json"]);
        let after = self.seconds * random.random_range(0.1..0.9);
        let until = after + random.random_range(2.0..8.0);
        let delay = format!(
            "action = 'delay'\ndelay_ms = {}",
            random.random_range(150..500)
        );
        let action = match random.random_range(0..4) {
            0 => delay,
            1 => format!("after = {after:.1}\n{delay}"),
            _ => format!("after = {after:.1}\nuntil = {until:.1}\naction = 'stall'"),
        };
        format!("[[rule]]\nmethod = 'PUT'\nkey = '{key}'\n{action}")
    }
}

#[test]
fn seeds_a_disturbance_never_helps() {
    let mut trends = 0;
    let mut wrong_trends = Vec::new();
    for seed in seeds(0..6) {
        let random = &mut SmallRng::seed_from_u64(seed);
        let run = FailingRun::draw(seed, random);
        let rule = run.draw_disturbance(random);
        println!("{run:?} with {rule:?}");

        let command = format!("bench {} --duration {}", run.options, run.seconds);
        let plain = s3mq(&command).run();
        fs::write(plain.exits(4).path("faults.toml"), rule).unwrap();
        let disturbed = plain.then(&format!("{command} --faults faults.toml"));
        trends += usize::from(run.needs_trend);
        if run.needs_trend && disturbed.status.success() {
            wrong_trends.push(seed);
        } else {
            disturbed.exits(4);
        }
    }
    assert_rare(&wrong_trends, trends);
}
