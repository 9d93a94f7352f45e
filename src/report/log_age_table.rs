//! The printed table of the figures that may grow with a table's log: the time to open the table,
//! checkpoints, and memory.

use super::cells::or_dash;
use super::table::{Row, text_table};
use crate::base::amounts::without_signed_zero;
use crate::base::units::grouped;
use crate::judge::Run;
use crate::report::answer::aging_clause;
use crate::results::events::CheckpointOutcome;
use crate::results::result::StepReport;

/// The table, with one row for each rate. `preload_versions` is the number of versions that were
/// added to each Delta table before the run.
pub(super) fn log_age_table(preload_versions: u64, runs: &[Run]) -> String {
    let mut text = if preload_versions == 0 {
        "log age:\n".to_owned()
    } else {
        let versions = grouped(preload_versions);
        format!("log age, each table preloaded with {versions} versions:\n")
    };
    text.push_str(&text_table(runs.iter().map(row), &[]));
    text.push_str("`open ms` and `RSS growth` show the producer first, then the consumer\n");
    for run in runs {
        if run.measured.ages() {
            text.push_str(&format!(
                "rate {}: {}\n",
                run.rate().grouped(),
                aging_clause(&run.measured)
            ));
        }
        text.push_str(&missing_checkpoint_notes(&run.measured));
    }
    text
}

fn row(run: &Run) -> Row {
    let producer = &run.measured.producer;
    let consumer = &run.measured.consumer;
    let versions = consumer
        .last_version
        .map(|last| format!("{}-{}", grouped(consumer.first_version), grouped(last)));
    let checkpoint_time =
        mean_checkpoint_seconds(&run.measured).map(|seconds| format!("{seconds:.2}"));

    let producer_open = in_ms(producer.cold_open_seconds);
    let consumer_open = or_dash(consumer.cold_open_seconds.map(in_ms));
    let producer_growth = or_dash(run.measured.rss_growth.producer.map(signed_percent));
    let consumer_growth = or_dash(run.measured.rss_growth.consumer.map(signed_percent));

    vec![
        ("rate/s", run.rate().grouped()),
        ("versions", or_dash(versions)),
        ("open ms", format!("{producer_open} {consumer_open}")),
        ("checkpoints", grouped(producer.checkpoints.made)),
        ("s each", or_dash(checkpoint_time)),
        ("RSS growth", format!("{producer_growth} {consumer_growth}")),
    ]
}

fn in_ms(seconds: f64) -> String {
    format!("{:.1}", seconds * 1e3)
}

fn signed_percent(share: f64) -> String {
    without_signed_zero(&format!("{:+.1}%", share * 100.0))
}

/// The mean duration of the successful checkpoints; `None` if there were none.
fn mean_checkpoint_seconds(step: &StepReport) -> Option<f64> {
    let seconds: Vec<_> = step
        .marks
        .iter()
        .filter(|mark| mark.outcome == CheckpointOutcome::Made)
        .map(|mark| mark.seconds)
        .collect();
    if seconds.is_empty() {
        return None;
    }
    Some(seconds.iter().sum::<f64>() / seconds.len() as f64)
}

/// A line for each reason why checkpoints of a rate were not made.
fn missing_checkpoint_notes(step: &StepReport) -> String {
    let counts = step.producer.checkpoints;
    let reasons = [
        (counts.failed, "failed"),
        (
            counts.skipped,
            "were skipped: the one before was still running",
        ),
        (counts.abandoned, "were not waited for at the end"),
    ];
    let mut text = String::new();
    for (count, reason) in reasons {
        if count > 0 {
            text.push_str(&format!(
                "rate {}: {} checkpoints {reason}\n",
                step.rate.grouped(),
                grouped(count)
            ));
        }
    }
    text
}
