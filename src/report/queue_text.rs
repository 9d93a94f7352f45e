//! Describes a queue, and what a round of retention would do to it.

use chrono::{DateTime, SecondsFormat};
use indicatif::HumanBytes;

use crate::base::amounts::counted;
use crate::console::advice::{on_same_store, quoted};
use crate::cost::Stored;
use s3mq_queue::SubscriptionBehind;
use s3mq_queue::admin::{CommitSummary, FileTotals, QueueSummary, RetentionOptions, RoundEffects};

/// The lines of `s3mq stats` about the queue itself.
pub(crate) fn summary_lines(summary: &QueueSummary) -> Vec<String> {
    let last_round = match summary.last_round {
        Some(round) => {
            let retention = Stored::retention_phrase(Some(round.retention.as_secs_f64()));
            format!("{}, {retention}", time_text(round.ended_ms))
        }
        None => "none is recorded".to_owned(),
    };
    vec![
        format!("in the queue:   {}", totals_text(summary.contents)),
        format!("oldest commit:  {}", commit_text(summary.oldest)),
        format!("newest commit:  {}", commit_text(summary.newest)),
        format!("last round:     {last_round}"),
    ]
}

/// The lines of `s3mq maintain --dry-run`.
pub(crate) fn preview_lines(effects: &RoundEffects, options: &RetentionOptions) -> Vec<String> {
    let preview = &effects.preview;
    let mut lines = vec![format!(
        "A round would expire {}.",
        totals_text(preview.expired)
    )];
    if effects.cleaned_messages > 0 {
        lines.push(format!(
            "It would delete the log entries of {}, which consumers could then no longer replay.",
            counted(effects.cleaned_messages, "message")
        ));
    }
    lines.push(format!("It would keep {}.", totals_text(preview.kept)));
    if options.compact {
        lines.push(format!(
            "It would merge {}.",
            counted(effects.compacted_files, "small data file")
        ));
    }
    for SubscriptionBehind { name, version, .. } in &preview.subscriptions_behind {
        let effect = if options.keep_unacknowledged {
            "holds back"
        } else {
            "could lose"
        };
        lines.push(format!(
            "The subscription `{name}` {effect} messages that it hasn't acknowledged, from version \
             {version} on."
        ));
    }
    if preview.subscriptions_behind.is_empty() {
        lines.push("No unacknowledged message would expire.".to_owned());
    }
    lines.push("Nothing was changed.".to_owned());
    lines
}

/// Names a subscription of the queue at `url` that holds retention back, and how to delete it.
pub(crate) fn held_back_warning(url: &str, behind: &SubscriptionBehind) -> String {
    let name = &behind.name;
    let url = quoted(url);
    let delete = format!("s3mq subscription delete --lake-path {url} --subscription={name}");
    let delete = on_same_store(&delete, &[]);
    format!("{behind}; if nobody needs it, run `{delete}`")
}

fn totals_text(totals: FileTotals) -> String {
    let bound = if totals.has_uncounted_files {
        "at least "
    } else {
        ""
    };
    let messages = counted(totals.messages, "message");
    let files = counted(totals.files, "data file");
    format!(
        "{bound}{messages} ({} in {files})",
        HumanBytes(totals.bytes)
    )
}

fn commit_text(commit: CommitSummary) -> String {
    match commit.written_ms {
        Some(ms) => format!("{}, version {}", time_text(ms), commit.version),
        None => format!("version {}", commit.version),
    }
}

/// Formats a time in the syntax of `--start`.
fn time_text(unix_ms: i64) -> String {
    let time = DateTime::from_timestamp_millis(unix_ms).unwrap_or_default();
    time.to_rfc3339_opts(SecondsFormat::Secs, true)
}
