//! `s3mq merge`.

use std::path::PathBuf;

use clap::Args as ClapArgs;

use crate::base::exit::{Exit, Failure};
use crate::base::input;
use crate::base::measure::{CONFIDENCE, Latencies};
use crate::base::units::grouped;
use crate::console::terminal::{eprint_warning, print_verbatim};
use crate::report::answer::interval_in_words;
use crate::report::text_table;
use crate::results::files::HlogSum;

/// Add up the interval logs (.hlog) of several runs or hosts into one summary
///
/// Percentiles can't be averaged, so this command adds the histograms in the logs. The runs must
/// have had the same store, message size, commit interval and polling. Logs that would count a
/// message twice are refused: the same log given twice, or a bench's combined log together with the
/// log of one of its consumers.
#[derive(Debug, ClapArgs)]
pub(crate) struct Args {
    /// HdrHistogram interval logs, in microseconds
    #[arg(required = true, value_name = "FILE")]
    logs: Vec<PathBuf>,
}

pub(super) fn run(args: Args) -> Result<Exit, Failure> {
    let mut sum = HlogSum::default();
    for path in &args.logs {
        let name = path.display().to_string();
        let log = input::read_log(path)
            .map_err(|error| Failure::usage(format!("cannot read {name}: {error}")))?;
        sum.add(&name, log).map_err(Failure::usage_from)?;
    }

    let unknown = sum.logs_without_run_comment();
    if args.logs.len() > 1 && !unknown.is_empty() {
        eprint_warning(&format!(
            "{} doesn't say of what run it is: check yourself that store, message size and \
             commit interval match",
            unknown.join(", ")
        ));
    }

    let bounds = sum
        .sections()
        .map(|sections| sections.bounds([50.0, 99.0], CONFIDENCE))
        .unwrap_or_default();
    let rows = sum
        .into_latencies_by_tag()
        .into_iter()
        .filter_map(|(tag, latencies)| row(tag, &latencies));
    let table = text_table(rows, &[]);
    if table.is_empty() {
        print_verbatim("nothing was measured");
    } else {
        print_verbatim(table.trim_end());
    }

    let intervals: Vec<_> = bounds
        .iter()
        .filter(|bounds| bounds.low_us > 0)
        .map(|bounds| format!("p{} is {}", bounds.percentile, interval_in_words(bounds)))
        .collect();
    if !intervals.is_empty() {
        print_verbatim(&format!(
            "95% CI, if the rate was sustained: {}",
            intervals.join(", ")
        ));
    }
    Ok(Exit::Ok)
}

/// The cells of a tag's row, each with the heading of its column; `None` if nothing was measured.
fn row(tag: String, latencies: &Latencies) -> Option<Vec<(&'static str, String)>> {
    let summary = latencies.summary()?;
    let percentile_us = |percentile| latencies.percentile_us(percentile).unwrap_or(0) as f64;
    Some(vec![
        ("tag", tag),
        ("count", grouped(summary.count)),
        ("mean ms", in_ms(summary.mean_us)),
        ("p50 ms", in_ms(percentile_us(50.0))),
        ("p95 ms", in_ms(percentile_us(95.0))),
        ("p99 ms", in_ms(percentile_us(99.0))),
        ("p99.9 ms", in_ms(percentile_us(99.9))),
        ("max ms", in_ms(summary.max_us as f64)),
    ])
}

fn in_ms(microseconds: f64) -> String {
    format!("{:.3}", microseconds / 1e3)
}
