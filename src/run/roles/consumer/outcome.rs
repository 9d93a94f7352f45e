//! The final warnings and the exit code of a consumer.

use std::time::Duration;

use crate::base::exit::{Exit, Failure};
use crate::base::units::grouped;
use crate::console::terminal::{eprint_warning, eprint_wrapped};
use crate::results::events::{ConsumerSummary, Ended, OpenStream};
use crate::spec::settings::ConsumerSettings;

/// Prints the warnings about a consumer's run, and decides whether the run has failed.
pub(crate) fn outcome(
    settings: &ConsumerSettings,
    topic: &str,
    quiet: bool,
    summary: &ConsumerSummary,
) -> Result<Exit, Failure> {
    if let Some(subscription) = &summary.subscription {
        let dead_lettered = subscription.activity.dead_lettered;
        if dead_lettered > 0 {
            let count = grouped(dead_lettered);
            eprint_warning(&format!(
                "{count} messages were delivered too often and went to `{topic}-dead-letter`"
            ));
        }
        // A standby that got no message has waited too briefly for a diagnosis.
        if !quiet
            && summary.received > 0
            && let Some(diagnosis) = subscription.diagnosis()
        {
            eprint_wrapped(&diagnosis);
        }
    }
    if summary.unstamped > 0 {
        eprint_warning(&format!(
            "{} messages or rows of other writers have no stamp of when they were due, so their \
             latency is not measured",
            grouped(summary.unstamped)
        ));
    }

    check_integrity(summary)?;

    let (sending, silent): (Vec<_>, Vec<_>) = summary
        .open_streams
        .iter()
        .partition(|open| open.is_sending);
    match summary.ended {
        Ended::Interrupted => Ok(Exit::Interrupted),
        Ended::Expected | Ended::EndOfStream => {
            warn_of_open_streams(summary, &silent);
            Ok(Exit::Ok)
        }
        Ended::StillSending => Err(Failure::runtime(format!(
            "{} had not ended its stream when the {} expected by --producers had: not all of the \
             queue was read; give --producers {}",
            producer_names(&sending),
            settings.producers(),
            settings.producers() + sending.len()
        ))),
        Ended::WaitTimeout => Err(Failure::runtime(format!(
            "no message came to `{topic}` in {} s; start a producer there \
             (--wait-timeout-seconds waits longer)",
            seconds(settings.wait_timeout)
        ))),
        Ended::DrainTimeout => {
            let expected = settings
                .expected_messages
                .map(|count| format!(" of {count}"))
                .unwrap_or_default();
            Err(Failure::runtime(format!(
                "nothing came for {} s after {}{expected} messages; a producer may have died \
                 (--drain-timeout-seconds waits longer)",
                seconds(settings.drain_timeout),
                summary.received
            )))
        }
    }
}

/// Warns of messages whose latency or whose completeness is unknown. A bench has its own
/// findings for these.
pub(crate) fn warn_of_unchecked_messages(summary: &ConsumerSummary) {
    if summary.negative_latencies > 0 {
        eprint_warning(&format!(
            "{} messages are stamped in the future, so their latency is not measured; stamp them \
             in Unix seconds, and check the writer's clock",
            grouped(summary.negative_latencies)
        ));
    }
    if summary.unnumbered() > 0 {
        eprint_warning(&format!(
            "{} messages of other writers aren't numbered, so s3mq could not check for loss; \
             compare that count with what was sent",
            grouped(summary.unnumbered())
        ));
    }
}

/// Fails if messages are lost, duplicated or damaged, unless the consumer was interrupted.
fn check_integrity(summary: &ConsumerSummary) -> Result<(), Failure> {
    if summary.is_whole() {
        return Ok(());
    }
    let faults = list_faults(summary);
    let message = format!("committed messages did not come through whole: {faults}");
    if summary.ended != Ended::Interrupted {
        return Err(Failure {
            exit: Exit::Lossy,
            message,
        });
    }

    // After an interruption, a missing message may simply not have arrived yet. So warn only if
    // files or versions are known to be lost.
    if summary.lost_files + summary.removed_versions() > 0 {
        eprint_warning(&message);
    }
    Ok(())
}

/// Lists the faults that were found, with their counts. Zeros are left out, because "0 lost" would
/// be untrue beside a deleted version, whose messages can't be counted.
fn list_faults(summary: &ConsumerSummary) -> String {
    let counts = [
        (summary.lost_files, "files unreadable"),
        (
            summary.removed_versions(),
            "versions deleted before they were read",
        ),
        (summary.integrity.duplicated(), "duplicated"),
        (summary.integrity.out_of_order(), "out of order"),
        (
            summary.integrity.beyond_end(),
            "beyond the end of their stream",
        ),
        (summary.unreadable, "of s3mq's own without a readable stamp"),
    ];
    let mut faults = Vec::new();
    if summary.lost() > 0 {
        faults.push(format!("{} lost", summary.lost_in_words()));
    }
    for (count, fault) in counts {
        if count > 0 {
            faults.push(format!("{count} {fault}"));
        }
    }
    faults.join(", ")
}

/// Warns of producers that never ended their streams. `silent` lists those that are known not to
/// have committed recently.
fn warn_of_open_streams(summary: &ConsumerSummary, silent: &[&OpenStream]) {
    if !silent.is_empty() {
        eprint_warning(&format!(
            "{} never ended its stream: it only preloaded the table, was killed, or is still \
             sending",
            producer_names(silent)
        ));
        return;
    }

    // Kafka has no commit times, so `silent` is always empty there. Look for unfinished streams in
    // the ledger instead.
    let streams = &summary.integrity.streams;
    let has_open_stream = streams.iter().any(|stream| stream.ended_with.is_none());
    if has_open_stream && summary.ended == Ended::EndOfStream && summary.subscription.is_none() {
        eprint_warning(
            "more producers than --producers wrote there, and not all of their messages were \
             read; raise --producers",
        );
    }
}

fn producer_names(streams: &[&OpenStream]) -> String {
    let names: Vec<_> = streams
        .iter()
        .map(|open| format!("producer {} (epoch {})", open.by.producer, open.by.epoch))
        .collect();
    names.join(", ")
}

/// A timeout in seconds, as the user wrote it. `Duration::as_secs_f64` rounds twice, and so would
/// turn 1.14 into 1.1400000000000001.
fn seconds(timeout: Duration) -> f64 {
    timeout.as_nanos() as f64 / 1e9
}
