//! The report's detailed table of a sweep's latencies, with one row for each rate.

use super::cells::{Percentile, UNSURE_MARK, latency_ms, one_decimal, or_dash, percentile_ms};
use super::table::{Row, text_table};
use crate::analysis::notes;
use crate::measure::LatencySummary;
use crate::model::amounts::measured_rate;
use crate::model::client::Client;
use crate::model::config::CommitInterval;
use crate::model::events::{PauseSummary, Purpose};
use crate::model::info::RunInfo;
use crate::model::kafka::KafkaInfo;
use crate::model::result::{BesidePause, PauseEffect, StepReport};
use crate::model::units::grouped;

/// The results: the common configuration, one row for each rate, and notes, such as on lost,
/// duplicated or reordered messages.
pub(super) fn rate_table(info: &RunInfo, steps: &[StepReport]) -> String {
    let mut text = heading(info, steps);
    let rows = steps.iter().map(|step| row(info, step));
    text.push_str(&text_table(rows, &[]));
    if text.contains(UNSURE_MARK) {
        text.push_str(&format!(
            "{UNSURE_MARK} too few commits or messages lie beyond this percentile to be sure of \
             it, or a slow machine may have raised it\n"
        ));
    }

    for step in steps {
        for note in rate_notes(info, step) {
            text.push_str(&format!("rate {}: {note}\n", step.rate.grouped()));
        }
    }
    // Only s3mq's own client can use notifications.
    if info.settings.client == Client::S3mq
        && let Some(line) = discovery_line(steps)
    {
        text.push_str(&line);
    }
    text
}

/// A line with the configuration that all rates share.
fn heading(info: &RunInfo, steps: &[StepReport]) -> String {
    let store = steps
        .iter()
        .find_map(|step| step.producer.store_server.as_ref())
        .unwrap_or(&info.environment.store);
    let messages = describe_messages(info);
    let settings = match &info.environment.kafka {
        Some(kafka) => kafka_settings(kafka),
        None => format!(
            "{}, client {}",
            describe_commits(info),
            info.settings.client
        ),
    };
    format!(
        "{store}, {messages}, {settings}, begun {}:\n",
        info.origin.begun
    )
}

fn describe_messages(info: &RunInfo) -> String {
    let Some(payload) = &info.content.payload_file else {
        return format!("{}-byte messages", info.content.message.bytes());
    };
    let file = payload.file.display();
    let mean_bytes = payload.mean_bytes;
    if info.content.rows.is_some() {
        format!("rows of {file} ({mean_bytes:.1} bytes of JSON on average)")
    } else {
        format!("messages of {file} ({mean_bytes:.1} bytes on average)")
    }
}

fn describe_commits(info: &RunInfo) -> String {
    let together = if info.settings.has_group_commit {
        " of all producers together"
    } else {
        ""
    };
    match info.settings.commit_interval {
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

fn row(info: &RunInfo, step: &StepReport) -> Row {
    let achieved_rate = step.producer.achieved_rate.map(measured_rate);
    let throughput = info.megabytes_per_second(step).map(one_decimal);
    let mut row = vec![
        ("rate/s", step.rate.grouped()),
        ("sent", grouped(step.producer.committed)),
        ("received", grouped(step.consumer.received)),
        ("achieved/s", or_dash(achieved_rate)),
        ("MB/s", or_dash(throughput)),
        ("p50 ms", latency_ms(step, Percentile::P50)),
        ("p75 ms", latency_ms(step, Percentile::P75)),
        ("p85 ms", latency_ms(step, Percentile::P85)),
        ("p95 ms", latency_ms(step, Percentile::P95)),
        ("p99 ms", latency_ms(step, Percentile::P99)),
        ("max ms", latency_ms(step, Percentile::Max)),
    ];
    if step.has_store() {
        row.push(("PUTs", grouped(producer_puts(step))));
        row.push(("GETs", grouped(consumer_gets(step))));
    }
    row.push(("verdict", step.verdict_in_words()));
    row
}

fn producer_puts(step: &StepReport) -> u64 {
    let requests = &step.producer.requests;
    requests.attempts(Purpose::DataPut)
        + requests.attempts(Purpose::HedgedPut)
        + requests.attempts(Purpose::CommitPut)
}

fn consumer_gets(step: &StepReport) -> u64 {
    let requests = &step.consumer.requests;
    requests.attempts(Purpose::CommitGetHit)
        + requests.attempts(Purpose::CommitGetMiss)
        + requests.attempts(Purpose::DataGet)
        + requests.attempts(Purpose::HedgedGet)
}

/// The notes on one rate that go below the table.
fn rate_notes(info: &RunInfo, step: &StepReport) -> Vec<String> {
    let mut notes = notes(step);
    if info.settings.consumer_pause.is_some() {
        notes.extend(pause_notes(step));
    }
    if let Some(ms) = info.full_file_ms(step.rate) {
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
fn discovery_line(steps: &[StepReport]) -> Option<String> {
    let discoveries: Vec<_> = steps
        .iter()
        .filter_map(|step| step.consumer.discovery.as_ref())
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
