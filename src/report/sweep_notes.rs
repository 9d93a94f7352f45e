//! The report's notes on a sweep and on each of its rates.

use super::cells::{Percentile, or_dash, percentile_ms};
use crate::base::amounts::measured_rate;
use crate::base::measure::LatencySummary;
use crate::base::units::grouped;
use crate::judge::Run;
use crate::report::answer::notes;
use crate::results::events::PauseSummary;
use crate::results::result::{BesidePause, PauseEffect, StepReport};
use crate::spec::client::Client;
use crate::spec::info::RunInfo;
use crate::spec::kafka::KafkaInfo;
use crate::spec::options::CommitInterval;
use crate::spec::{GroupCommit, TableSpec, Target};

/// The common configuration, and notes such as those on lost, duplicated or reordered messages.
pub(super) fn sweep_notes(info: &RunInfo, runs: &[Run]) -> String {
    let mut text = heading(info, runs);
    for run in runs {
        for note in rate_notes(run) {
            text.push_str(&format!("rate {}: {note}\n", run.rate().grouped()));
        }
    }
    // Only s3mq's own client can use notifications.
    if info.spec.client() == Some(Client::S3mq)
        && let Some(line) = discovery_line(runs)
    {
        text.push_str(&line);
    }
    text
}

/// A line with the configuration that all rates share.
fn heading(info: &RunInfo, runs: &[Run]) -> String {
    let store = runs
        .iter()
        .find_map(|run| run.measured.producer.store_server.as_ref())
        .unwrap_or(&info.environment.store);
    let messages = describe_messages(info);
    let settings = match &info.spec.target {
        Target::Kafka(kafka) => kafka_settings(kafka),
        Target::Delta(table) => format!("{}, client {}", describe_commits(table), table.client()),
    };
    format!(
        "{store}, {messages}, {settings}, begun {}:\n",
        info.origin.begun
    )
}

fn describe_messages(info: &RunInfo) -> String {
    let Some(payload) = &info.spec.topic.payload_file else {
        return format!("{}-byte messages", info.spec.topic.message.bytes());
    };
    let file = payload.file.display();
    let mean_bytes = payload.mean_bytes;
    if info.spec.rows().is_some() {
        format!("rows of {file} ({mean_bytes:.1} bytes of JSON on average)")
    } else {
        format!("messages of {file} ({mean_bytes:.1} bytes on average)")
    }
}

fn describe_commits(table: &TableSpec) -> String {
    let group_commit = table.queue().map(|queue| queue.group_commit);
    let together = if group_commit == Some(GroupCommit::On) {
        " of all producers together"
    } else {
        ""
    };
    match table.commit_interval {
        CommitInterval::Ms(ms) => format!("a commit{together} every {ms} ms"),
        CommitInterval::Auto => format!("commits{together} as fast as the store takes them"),
    }
}

/// The settings that Kafka's figures depend on most.
pub(super) fn kafka_settings(kafka: &KafkaInfo) -> String {
    let mut text = format!(
        "partitions: {}, replicas: {}",
        kafka.partitions, kafka.replication_factor
    );
    for key in ["acks", "linger.ms", "compression.type"] {
        if let Some(value) = kafka.settings.get(key) {
            text.push_str(&format!(", {key}={value}"));
        }
    }
    text
}

fn rate_notes(run: &Run) -> Vec<String> {
    let info = &run.info;
    let mut notes = notes(run);
    if info.spec.topic.consumer_pause.is_some() {
        notes.extend(pause_notes(&run.measured));
    }
    if let Some(ms) = info.full_file_ms(run.rate()) {
        notes.push(format!(
            "at this rate a data file is full after {ms:.0} ms, before the commit interval is over"
        ));
    }
    notes
}

/// Says how a consumer caught up after its pause, and how that affected the other processes.
fn pause_notes(step: &StepReport) -> Vec<String> {
    let Some(pause) = &step.consumer.pause else {
        let note = "no consumer paused: nothing was measured by the middle of the run";
        return vec![note.to_owned()];
    };
    let mut notes = vec![describe_pause(pause)];
    if let Some(effect) = &step.pause_effect {
        if let Some(p99) = compare_p99(effect, |times| times.other_consumers.as_ref()) {
            notes.push(format!("p99 of the other consumers {p99}"));
        }
        if let Some(p99) = compare_p99(effect, |times| times.commit_time.as_ref()) {
            notes.push(format!("p99 of the commits {p99}"));
        }
    }
    notes
}

fn describe_pause(pause: &PauseSummary) -> String {
    let caught_up = match pause.caught_up_seconds {
        Some(seconds) => format!("it caught up in {seconds:.2} s"),
        None => "it had not caught up when the last message came".to_owned(),
    };
    let rate = or_dash(pause.messages_per_second.map(measured_rate));
    let mut text = format!(
        "a consumer paused for {:.1} s and was {} messages and {:.1} s behind; {caught_up}, \
         at {rate} messages/s",
        pause.seconds,
        grouped(pause.behind_messages),
        pause.behind_seconds,
    );
    if pause.peak_rss_bytes > 0 {
        let megabytes = grouped(pause.peak_rss_bytes / 1_000_000);
        text.push_str(&format!(" and with {megabytes} MB of memory at most"));
    }
    text
}

/// Compares two p99 values of the measurement that `time` selects: during the pause and the
/// catch-up, and in the rest of the run. Returns `None` unless both were measured.
fn compare_p99(
    effect: &PauseEffect,
    time: fn(&BesidePause) -> Option<&LatencySummary>,
) -> Option<String> {
    let during = percentile_ms(time(&effect.during_pause), Percentile::P99)?;
    let otherwise = percentile_ms(time(&effect.otherwise), Percentile::P99)?;
    Some(format!("until then {during} ms, otherwise {otherwise} ms"))
}

/// A line on how consumers found the commits, if any rate has recorded that.
fn discovery_line(runs: &[Run]) -> Option<String> {
    let discoveries: Vec<_> = runs
        .iter()
        .filter_map(|run| run.measured.consumer.discovery.as_ref())
        .collect();
    if discoveries.is_empty() {
        return None;
    }

    let notified: u64 = discoveries.iter().map(|counts| counts.notified).sum();
    let polled: u64 = discoveries.iter().map(|counts| counts.polled).sum();
    if notified > 0 {
        return Some(format!(
            "commits found: {} by notification, {} by polling\n",
            grouped(notified),
            grouped(polled)
        ));
    }

    let why = discoveries
        .iter()
        .find_map(|discovery| discovery.why_no_notifications.as_deref())
        .unwrap_or("none came in time");
    Some(format!("commits found by polling; notifications: {why}\n"))
}
