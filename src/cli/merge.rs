//! `s3mq merge`.

use std::fs;
use std::path::PathBuf;

use clap::Args as ClapArgs;

use super::failure::Failure;
use crate::analysis::interval_in_words;
use crate::exit::Exit;
use crate::measure::CONFIDENCE;
use crate::model::units::grouped;
use crate::output::console::{say, warn};
use crate::output::{HlogSum, aligned};

/// Add up the interval logs (.hlog) of several runs or hosts into one summary
///
/// Percentiles can't be averaged, so this command adds the histograms in the logs. The runs must
/// have had the same store, message size, commit interval and polling. Logs that would count a
/// message twice are refused: the same log given twice, or a bench's combined log together with the
/// log of one of its consumers.
#[derive(Debug, ClapArgs)]
pub(super) struct Args {
    /// HdrHistogram interval logs, in microseconds
    #[arg(required = true, value_name = "FILE")]
    logs: Vec<PathBuf>,
}

pub(super) fn run(args: Args) -> Result<Exit, Failure> {
    let mut sum = HlogSum::default();
    for path in &args.logs {
        let name = path.display().to_string();
        let log = fs::read(path)
            .map_err(|error| Failure::usage(format!("cannot read {name}: {error}")))?;
        sum.add(&name, log).map_err(Failure::usage)?;
    }
    let unknown = sum.unknown_runs();
    if args.logs.len() > 1 && !unknown.is_empty() {
        warn(&format!(
            "{} doesn't say of what run it is: check yourself that store, message size and commit interval match",
            unknown.join(", ")
        ));
    }
    let bounds = sum
        .sections()
        .map(|sections| sections.bounds([50.0, 99.0], CONFIDENCE))
        .unwrap_or_default();
    let rows = sum.tags().into_iter().filter_map(|(tag, latencies)| {
        let summary = latencies.summary()?;
        let ms = |us: f64| format!("{:.3}", us / 1e3);
        let at = |percentile| ms(latencies.percentile_us(percentile).unwrap_or(0) as f64);
        Some(vec![
            ("tag", tag),
            ("count", grouped(summary.count)),
            ("mean ms", ms(summary.mean_us)),
            ("p50 ms", at(50.0)),
            ("p95 ms", at(95.0)),
            ("p99 ms", at(99.0)),
            ("p99.9 ms", at(99.9)),
            ("max ms", ms(summary.max_us as f64)),
        ])
    });
    let table = aligned(rows, &[]);
    say(if table.is_empty() {
        "nothing was measured"
    } else {
        table.trim_end()
    });
    let known = bounds.iter().filter(|bounds| bounds.low_us > 0);
    let sure: Vec<_> = known
        .map(|bounds| format!("p{} is {}", bounds.percentile, interval_in_words(bounds)))
        .collect();
    if !sure.is_empty() {
        say(&format!(
            "95 % sure, if the rate was sustained: {}",
            sure.join(", ")
        ));
    }
    Ok(Exit::Ok)
}
