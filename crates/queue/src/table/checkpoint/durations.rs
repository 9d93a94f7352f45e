//! Normalizes the durations in table properties. The kernel understands only the form
//! `interval 30 days`. Spark allows other spellings, which the kernel ignores or reads only up to
//! their first unit. The kernel would then drop the `remove` actions that keep VACUUM from deleting
//! files early.

use std::error::Error;

use delta_kernel::table_configuration::TableConfiguration;
use delta_kernel::{Snapshot, SnapshotRef};

const PROPERTIES: [&str; 2] = [
    "delta.deletedFileRetentionDuration",
    "delta.setTransactionRetentionDuration",
];
/// Each unit with its length in seconds.
const UNITS: [(&str, f64); 8] = [
    ("nanosecond", 1e-9),
    ("microsecond", 1e-6),
    ("millisecond", 1e-3),
    ("second", 1.0),
    ("minute", 60.0),
    ("hour", 3_600.0),
    ("day", 86_400.0),
    ("week", 604_800.0),
];
/// The duration that stands for "unlimited".
const CENTURY_SECONDS: f64 = 3.2e9;

/// The same snapshot, with its durations spelled so that the kernel understands them. The new
/// spelling isn't stored, because a checkpoint copies the properties from the log.
pub(super) fn respelled(
    snapshot: SnapshotRef,
) -> Result<SnapshotRef, Box<dyn Error + Send + Sync>> {
    let table = snapshot.table_configuration();
    let mut metadata = serde_json::to_value(table.metadata())?;
    for name in PROPERTIES {
        let Some(text) = metadata["configuration"][name].as_str() else {
            continue;
        };
        let seconds = seconds(text).unwrap_or_else(|| {
            tracing::warn!(
                "the table's {name} is `{text}`, which s3mq takes as unlimited; \
                 write it like `interval 30 days`"
            );
            CENTURY_SECONDS
        });
        let seconds = seconds.min(CENTURY_SECONDS).ceil();
        metadata["configuration"][name] = format!("interval {seconds} seconds").into();
    }

    let protocol = table.protocol().clone();
    let root = snapshot.table_root().clone();
    let table = TableConfiguration::try_new(
        serde_json::from_value(metadata)?,
        protocol,
        root,
        snapshot.version(),
    )?;
    Ok(Snapshot::new(snapshot.log_segment().clone(), table)?.into())
}

/// Parses a duration in any of Spark's spellings.
fn seconds(text: &str) -> Option<f64> {
    let text = text.to_lowercase();
    let words: Vec<_> = text
        .trim()
        .trim_start_matches("interval")
        .split_whitespace()
        .collect();
    if words.is_empty() {
        return None;
    }
    let total: Option<f64> = words.chunks(2).map(seconds_of_term).sum();
    total.filter(|total| *total >= 0.0)
}

/// Converts a number and its unit, such as `30 days`, to seconds.
fn seconds_of_term(words: &[&str]) -> Option<f64> {
    let [number, unit] = words else { return None };
    let unit = unit.trim_end_matches('s');
    let (_, seconds) = UNITS.iter().find(|(name, _)| *name == unit)?;
    Some(number.parse::<f64>().ok()? * seconds)
}

#[cfg(test)]
mod tests {
    #[test]
    fn sparks_spellings_are_read() {
        for text in [
            "interval 30 days",
            "30 days",
            " INTERVAL 30 DAYS",
            "interval 4 weeks 1 day 24 hours",
        ] {
            assert_eq!(super::seconds(text), Some(30.0 * 86_400.0), "{text}");
        }
        assert_eq!(
            ["", "30", "1 month", "-1 day", "nan days"].map(super::seconds),
            [None; 5]
        );
    }
}
