//! Draws a bench with two commit intervals, and puts limits around its figures. The table, the
//! headline and the exit code must decide what was asked, and nothing else.

use std::collections::HashMap;
use std::fs;

use rand::prelude::*;

use super::scenario::pick;
use crate::generated::seeds;
use crate::support::harness::{Finished, s3mq};

/// The line of the downloads, for a rate of 100 kB a second.
const BYTES_PER_SECOND: [u32; 3] = [60_000, 1_000_000, 100_000_000];
/// The limits, as multiples of the lowest median. One lies inside its confidence interval.
const LIMIT_FACTORS: [f64; 3] = [0.5, 0.998, 50.0];

type Row = HashMap<String, String>;

fn judge(bench: &Finished, option: &str) {
    super::judge::check_wording(bench);
    let rows = bench.rows("summary.csv");
    let is_missed = |row: &Row| row["objective"] == "missed";
    // Every interval must meet `--assert`, but one is enough for `--slo`.
    let misses = match option {
        "--assert" => rows.iter().any(is_missed),
        _ => rows.iter().all(is_missed),
    };
    let headline = bench.marked_headline().unwrap();
    if misses {
        bench.exits(4).check(headline.starts_with('✗'), "a cross");
        return;
    }

    bench.check(!headline.contains("is missed"), "no miss in the headline");
    if !bench.status.success() {
        bench.exits(4).check(headline.starts_with('?'), "a doubt");
    }
    if rows.iter().any(|row| row["objective"] == "met") {
        bench.check(!headline.contains("o interval meets"), "what is met");
    }
    if headline.starts_with('✓') {
        let is_sustained = |row: &Row| row["verdict"] == "sustained";
        bench.check(rows.iter().any(is_sustained), "a sustained rate");
    }
}

#[test]
fn seeds_a_decision_covers_what_was_asked() {
    for seed in seeds(0..4) {
        let random = &mut SmallRng::seed_from_u64(seed);
        let command = format!(
            "bench --quiet --rate 100 --message-size 1KB --store-model s3-standard \
             --faults faults.toml --commit-interval {} --duration {}",
            pick(random, &["200ms,500ms", "300ms,1s"]),
            pick(random, &[4, 10]),
        );
        let rule = format!(
            "[[rule]]\nmethod = 'GET'\nkey = '*.parquet'\naction = 'bandwidth'\n\
             bytes_per_second = {}",
            pick(random, &BYTES_PER_SECOND)
        );
        let first = s3mq(&command);
        fs::write(first.path("faults.toml"), rule).unwrap();
        let first = first.run();
        let rows = first.exits(0).rows("summary.csv");
        let medians = rows.iter().map(|row| row["p50"].parse::<f64>().unwrap());
        let lowest_ms = 1e3 * medians.reduce(f64::min).unwrap();

        // A resumed bench judges the same runs by another objective.
        let factor = pick(random, &LIMIT_FACTORS);
        for option in ["--assert", "--slo"] {
            let objective = format!("{option} p50<{:.2}ms", factor * lowest_ms);
            judge(
                &first.then(&format!("{command} --resume {objective}")),
                option,
            );
        }
    }
}
