//! A profile as the TOML file of `--config`. What isn't known is a comment to fill in, and a
//! warning.
//!
//! The file names neither the cluster nor the topic as an option, so that a bench with this file
//! can't write to them by accident.

use std::cmp::Reverse;
use std::path::Path;

use chrono::DateTime;
use toml::Value;

use super::Profile;
use super::rates::{DAY_MS, HOUR_MS, MINUTE_MS, length, per_second};
use crate::input::MAX_MESSAGE_BYTES;
use crate::model::config::{KAFKA_ACK_INTERVAL, KAFKA_LEASE, MAX_LOCAL_PROCESSES, parse_retention};
use crate::model::units::grouped;
use crate::model::workload::{KeyDistribution, Keys, MAX_COMPRESSION_RATIO, STAMP_BYTES};
use s3mq_queue::DataCompression;

const WIDTH: usize = 100;
const ROOM_FOR_PRODUCERS: usize = 8;
/// A sample smaller than this compresses worse than a data file would.
const FEW_BYTES: usize = 64 << 10;

#[derive(Default)]
pub(crate) struct File {
    pub(crate) text: String,
    /// Warnings about what is unknown or uncertain, and about features that a table lacks. Each is
    /// one line, and also appears as a comment in the file.
    pub(crate) warnings: Vec<String>,
}

impl File {
    /// Adds a comment. The text may contain any character, since it quotes names of groups and
    /// errors of brokers.
    fn comment(&mut self, text: &str) {
        let mut line = "#".to_owned();
        for word in text.replace(char::is_control, " ").split_whitespace() {
            if line.len() > 1 && line.len() + word.len() >= WIDTH {
                self.line(&std::mem::replace(&mut line, "#".to_owned()));
            }
            line += &format!(" {word}");
        }
        self.line(&line);
    }

    fn line(&mut self, line: &str) {
        self.text += &format!("{line}\n");
    }

    fn set(&mut self, key: &str, value: impl Into<Value>) {
        self.line(&format!("{key} = {}", value.into()));
    }

    fn warn(&mut self, text: &str) {
        self.comment(&format!("Warning: {text}."));
        self.warnings.push(text.replace(char::is_control, " "));
    }

    fn comment_out(&mut self, key: &str, why: &str) {
        self.comment(&format!("Fill in: {why}."));
        self.line(&format!("# {key} ="));
        self.warnings
            .push(format!("fill in `{key}`: {why}").replace(char::is_control, " "));
    }

    /// Adds commented-out options that apply only once the user has filled in another option.
    fn offer(&mut self, condition: &str, options: impl FnOnce(&mut Self)) {
        let mut offered = Self::default();
        options(&mut offered);
        self.comment(&format!("{condition}, remove the # from these lines too:"));
        offered
            .text
            .lines()
            .filter(|line| !line.starts_with('#'))
            .for_each(|line| self.line(&format!("# {line}")));
    }

    fn set_codec(&mut self, codec: &str) {
        let is_lz4 = data_compression(codec) == DataCompression::Lz4;
        self.set("data-compression", if is_lz4 { "lz4" } else { "zstd" });
        self.set("kafka-config", vec![format!("compression.type={codec}")]);
    }

    fn set_group_timing(&mut self) {
        self.comment(
            "Kafka's default timing. It takes far fewer requests than s3mq's default, but a crashed consumer's messages wait until its lease ends.",
        );
        self.set("lease-seconds", KAFKA_LEASE.as_secs() as i64);
        self.set("ack-interval-ms", KAFKA_ACK_INTERVAL.as_millis() as i64);
    }
}

impl Profile {
    /// Builds the file. `payload_file` has the [`payloads`](Self::payloads), if they were saved.
    pub(crate) fn file(&self, topic: &str, payload_file: Option<&Path>) -> File {
        let mut file = File::default();
        let now = utc(self.window.times_ms.end);
        file.comment(&format!(
            "The Kafka topic {topic} on {now}, for s3mq's --config."
        ));
        self.lacking_features()
            .iter()
            .for_each(|warning| file.warn(warning));
        let parts: [&dyn Fn(&mut File); 6] = [
            &|file| self.rates(file),
            &|file| self.messages(file, payload_file),
            &|file| self.compression(file, payload_file.is_some()),
            &|file| self.processes(file),
            &|file| self.storage(file),
            &|file| file.comment_out("slo", "how late a message may be, such as \"p99<1s\""),
        ];
        for part in parts {
            if !file.text.ends_with("\n\n") {
                file.line("");
            }
            part(&mut file);
        }
        file
    }

    /// What the topic relies on, and a table lacks.
    fn lacking_features(&self) -> Vec<String> {
        let sample = &self.sample;
        let is = if self.shape.configuration.is_empty() {
            "seems to be"
        } else {
            "is"
        };
        let of_sample = |percentage: Option<usize>, what: &str| {
            percentage.map(|percentage| format!("{percentage} % of the sampled records {what}"))
        };
        let is_binary = |key: &Vec<u8>| str::from_utf8(key).is_err();
        let warnings = [
            self.is_compacted.then(|| {
                format!("the topic {is} compacted; a table expires messages by age, and doesn't keep the last of each key")
            }),
            sample.has_markers.then(|| {
                "the topic is written in transactions; a table has none that span tables or include a consumer's position"
                    .to_owned()
            }),
            self.shape.limit("retention.bytes").map(|bytes| {
                format!("the topic keeps {} bytes of each partition; a table has no limit by size", grouped(bytes as u64))
            }),
            of_sample(sample.percentage(|record| !record.headers.is_empty()), "have headers; a table's messages have none"),
            of_sample(
                sample.percentage(|record| record.value.is_none()),
                "are tombstones; a table's messages may be empty, but not null",
            ),
            of_sample(
                sample.percentage(|record| record.key.as_ref().is_some_and(is_binary)),
                "have binary keys; a table's keys are UTF-8",
            ),
        ];
        warnings.into_iter().flatten().collect()
    }

    fn rates(&self, file: &mut File) {
        let (window, sample) = (&self.window, &self.sample);
        let long = about(length(&window.times_ms));
        let current = match self.current_rate > 0.0 {
            true => format!(
                "; while s3mq looked, about {} a second arrived",
                rate(self.current_rate)
            ),
            false => String::new(),
        };
        let Some(peak) = &self.peak else {
            let why = if self.is_empty {
                "the topic is empty".to_owned()
            } else if sample.percentage(|record| record.mark.time_ms < 0) == Some(100) {
                "the records have no timestamps".to_owned()
            } else if let Some(problem) = &sample.problem {
                format!("the broker finds no record of the last {long}, and {problem}")
            } else {
                format!("no record is stamped with a time in the last {long}")
            };
            file.comment_out(
                "rate",
                &format!("messages a second at the peak; {why}{current}"),
            );
            return file.comment_out("average-rate", "messages a second on average");
        };
        // In a compacted topic, there is no telling which empty offsets were transaction markers.
        let share = if sample.has_markers && !self.is_compacted {
            sample.density()
        } else {
            1.0
        };
        let unordered = |offsets: f64| {
            format!(
                "timestamps are out of order, so the rate of {} that they give may be far off{current}",
                rate(offsets * share)
            )
        };
        let estimated = "so the rates are estimated from a sample, and the peak may be too low";
        if self.strays > 0 && peak.is_in_order {
            file.warn(&format!(
                "a few records are stamped ahead of their time and hide later ones, {estimated}"
            ));
        }
        if self.has_blind_partitions {
            file.warn(&format!(
                "the broker can't find old records by their time, {estimated}"
            ));
        }
        if self.unread_partitions > 0 {
            file.warn(&format!(
                "{} partitions were not read in time, so the rates assume that they filled at the same times as a partition that was read",
                grouped(self.unread_partitions as u64)
            ));
        }
        if peak.is_in_order {
            let (span, since) = (about(length(&peak.times_ms)), utc(peak.times_ms.start));
            let burst = match peak.burst {
                (ms, offsets) if offsets > 1.5 * peak.rate && ms >= 1000 => {
                    format!(
                        " For {} of it, there were {} a second.",
                        about(ms),
                        rate(offsets * share)
                    )
                }
                _ => String::new(),
            };
            file.comment(&format!(
                "Messages a second in the busiest {span}, from {since}.{burst}"
            ));
            file.line(&format!("rate = {}", rate(peak.rate * share)));
        } else {
            file.comment_out(
                "rate",
                &format!("messages a second at the peak; {}", unordered(peak.rate)),
            );
        }
        if !window.is_in_order(sample) {
            return file.comment_out(
                "average-rate",
                &format!("the average; {}", unordered(window.rate())),
            );
        }
        let messages = grouped((window.count() as f64 * share).round() as u64);
        let doubts = [
            (length(&window.times_ms) < DAY_MS, format!("the rates cover the last {long} only, and may lack the daily peak")),
            (
                window.forerunners > 0,
                format!(
                    "the rates leave out the first {} records, since the oldest are stamped long before the rest",
                    grouped(window.forerunners as u64)
                ),
            ),
            (
                self.is_compacted,
                "the rates include messages that compaction has removed, spread evenly, so the peak may be too low".to_owned(),
            ),
            (
                sample.has_markers && self.is_compacted,
                "the rates are too high, since they include the markers that end transactions".to_owned(),
            ),
            (
                sample.records.is_empty(),
                "if the topic is written in transactions, the rates include their markers, and are too high".to_owned(),
            ),
        ];
        doubts
            .iter()
            .filter(|(applies, _)| *applies)
            .for_each(|(_, text)| file.warn(text));
        if let Some(first_ms) = window.trimmed_ms.filter(|_| !window.is_truncated()) {
            let held_ms = (window.times_ms.end - first_ms).max(1000);
            let (held, since) = (
                about(held_ms),
                rate(per_second(window.count() as f64 * share, held_ms)),
            );
            file.warn(&format!(
                "`average-rate` takes the topic as idle until the last {held}; if earlier records were deleted by hand, write {since}"
            ));
        }
        let cut = if window.is_truncated() {
            " Earlier ones have been removed."
        } else {
            ""
        };
        let markers = if share < 1.0 {
            " Transaction markers are left out; their share is estimated from the sample."
        } else {
            ""
        };
        file.comment(&format!(
            "{messages} messages in the last {long}.{cut}{markers}"
        ));
        file.line(&format!("average-rate = {}", rate(window.rate() * share)));
    }

    fn messages(&self, file: &mut File, payload_file: Option<&Path>) {
        let sample = &self.sample;
        if sample.records.is_empty() {
            let why = sample
                .problem
                .as_deref()
                .unwrap_or("there is no record to read");
            file.comment_out(
                "message-size",
                &format!("the mean size of a value, such as \"300B\"; {why}"),
            );
            return file.comment_out("keys", "how many different keys there are, if any");
        }
        let value = sample.mean(|record| record.value.as_ref().map_or(0, Vec::len));
        let whole = sample.mean(super::Record::bytes);
        let bench_key = sample.keys().map_or(0.0, |keys| {
            let distribution = if keys.is_skewed {
                KeyDistribution::Zipf
            } else {
                KeyDistribution::Uniform
            };
            Keys::new(keys.estimated, distribution, 0).mean_bytes()
        });
        let wanted = whole.saturating_sub(bench_key.round() as usize).max(value);
        let size = wanted.clamp(STAMP_BYTES, MAX_MESSAGE_BYTES);
        let count = grouped(sample.records.len() as u64);
        let mut text = format!(
            "On average, the value of each of the {count} sampled records has {value} bytes."
        );
        if whole > value {
            text += &format!(" Their keys and headers add {}", whole - value);
            text += match payload_file {
                Some(_) => "; a bench's keys are short numbers, without headers.",
                None => ", which message-size includes, minus the size of the bench's own keys.",
            };
        }
        let is_too_large = |record: &super::Record| {
            record
                .value
                .as_ref()
                .is_some_and(|value| value.len() > MAX_MESSAGE_BYTES)
        };
        if payload_file.is_none() && size != wanted {
            file.warn(&format!(
                "`message-size` would be {wanted}B, but a bench sends from {STAMP_BYTES} to {MAX_MESSAGE_BYTES} bytes"
            ));
        } else if payload_file.is_some() && sample.records.iter().any(is_too_large) {
            file.warn(&format!(
                "values above {MAX_MESSAGE_BYTES} bytes are not saved, so bytes and costs come out too low"
            ));
        }
        if let Some(problem) = &sample.problem {
            file.warn(&format!(
                "the sample ended after {count} records: {problem}"
            ));
        }
        file.comment(&text);
        match payload_file {
            Some(path) => {
                file.comment(
                    "The payload file contains real messages of the topic. Keep it beside this file.",
                );
                file.set("payload-file", &*path.to_string_lossy());
                file.set("payload-format", "length-prefixed");
            }
            None => file.set("message-size", format!("{size}B")),
        }
        let Some(keys) = sample.keys() else { return };
        if keys.estimated as usize > keys.seen {
            file.warn(&format!(
                "`keys` is a rough estimate from the {} keys of the sample",
                grouped(keys.seen as u64)
            ));
        }
        file.set("keys", keys.estimated);
        if keys.is_skewed {
            file.set("key-distribution", "zipf");
        }
    }

    fn compression(&self, file: &mut File, has_payloads: bool) {
        let (sample, codec) = (&self.sample, self.sample.compression());
        if sample.records.is_empty() {
            file.comment_out(
                "compression-ratio",
                "if the topic is compressed, by which factor, such as 4; both bills depend on it",
            );
            return file.offer("If the topic is compressed", |file| file.set_codec("zstd"));
        }
        // An uncompressed topic gets a ratio too, to show what compressing it would save.
        let compression = data_compression(codec.unwrap_or("zstd"));
        if let Some(ratio) = sample
            .compression_ratio(compression)
            .filter(|_| !has_payloads)
        {
            if codec.is_some()
                && sample
                    .records
                    .iter()
                    .map(super::Record::bytes)
                    .sum::<usize>()
                    < FEW_BYTES
            {
                file.warn("`compression-ratio` may be too low, since the sample is small");
            }
            let name = format!("{compression:?}").to_lowercase();
            file.comment(&format!(
                "The factor by which {name} shrinks the sample. A bench generates messages that shrink as much."
            ));
            file.line(&format!(
                "compression-ratio = {}",
                rate(ratio.min(MAX_COMPRESSION_RATIO))
            ));
        }
        if let Some(codec) = codec {
            file.comment(&format!("The topic is compressed with {codec}."));
            file.set_codec(codec);
        }
    }

    fn processes(&self, file: &mut File) {
        if !self.idle_groups.is_empty() {
            file.warn(&format!(
                "groups without members that haven't read lately, or that belong to Kafka's tools, are left out: {}",
                first_names(&self.idle_groups)
            ));
        }
        if self.groups.by_name.is_empty() {
            self.no_groups(file);
        } else {
            self.groups(file);
        }
        file.comment_out(
            "producers",
            &format!(
                "how many processes write to the topic, which Kafka doesn't say; a bench on one host runs at most \
                 {MAX_LOCAL_PROCESSES} producers and consumers in total"
            ),
        );
    }

    fn no_groups(&self, file: &mut File) {
        let why = self
            .groups
            .problem
            .as_deref()
            .unwrap_or("no group that this user may describe reads the topic");
        file.comment_out(
            "subscription",
            &format!("the consumer groups, such as [\"a\", \"b\"]; {why}"),
        );
        file.comment_out("consumers", "the members of each group");
        file.offer("With a subscription", |file| {
            self.subscription_type(file);
            file.set_group_timing();
        });
    }

    fn groups(&self, file: &mut File) {
        let room = MAX_LOCAL_PROCESSES as usize - ROOM_FOR_PRODUCERS;
        let mut groups = Vec::from_iter(
            self.groups
                .by_name
                .iter()
                .map(|(name, group)| (name, group.members)),
        );
        groups.sort_by_key(|(_, members)| Reverse(*members));
        let largest = groups[0].1;
        let consumers = largest.min(room / groups.len()).max(1);
        match &self.groups.problem {
            Some(problem) => file.warn(&format!("there may be more groups: {problem}")),
            // A user who may not read the topic's configuration may not see all groups either.
            None if self.shape.configuration.is_empty() => {
                file.warn("there may be more groups than this user may describe");
            }
            None => {}
        }
        let memberless = groups.iter().filter(|(_, members)| *members == 0);
        let memberless = Vec::from_iter(memberless.map(|(name, _)| (*name).clone()));
        if !memberless.is_empty() {
            file.warn(&format!(
                "groups without members are billed, since they may have read lately: {}",
                first_names(&memberless)
            ));
        }
        if consumers < largest || groups.len() > room {
            let left_out = match groups.len().saturating_sub(room) {
                0 => format!("{} members of the largest group", largest - consumers),
                left_out => format!("the last {left_out} groups, and all members but one"),
            };
            file.warn(&format!(
                "the bill lacks {left_out}: without --workers, a bench has {MAX_LOCAL_PROCESSES} processes, and \
                 {ROOM_FOR_PRODUCERS} are left for producers"
            ));
        }
        let members = Vec::from_iter(
            groups
                .iter()
                .map(|(name, members)| format!("{name} ({members})")),
        );
        file.comment(&format!(
            "The groups that this user may describe, with the number of members that read the topic: {}.",
            members.join(", ")
        ));
        groups.truncate(room);
        file.set(
            "subscription",
            subscriptions(groups.iter().map(|(name, _)| name.as_str())),
        );
        file.set_group_timing();
        if largest != 1 {
            self.subscription_type(file);
        }
        if largest == 0 {
            return file.comment_out("consumers", "the members of each group; none has any now");
        }
        let all: usize = groups.iter().map(|(_, members)| (*members).max(1)).sum();
        let mean = (all + groups.len() / 2) / groups.len();
        if mean < consumers {
            file.warn(&format!(
                "every group gets the {consumers} `consumers` of the largest group, and each consumer costs requests; for a more exact bill, write their mean, {mean}"
            ));
        }
        file.set("consumers", consumers as i64);
    }

    fn subscription_type(&self, file: &mut File) {
        let has_keys = self.sample.keys().is_some();
        if has_keys {
            file.comment(
                "Keeps the order of each key, as partitions do; \"shared\" doesn't, and fetches less.",
            );
        }
        file.set(
            "subscription-type",
            if has_keys { "key_shared" } else { "shared" },
        );
    }

    fn storage(&self, file: &mut File) {
        let shape = &self.shape;
        let is_truncated = self.window.is_truncated()
            && !self.is_compacted
            && shape.limit("retention.bytes").is_some();
        let kept_ms = if is_truncated {
            Some(rounded(length(&self.window.times_ms)))
        } else {
            shape.limit("retention.ms")
        };
        let without = "without a retention, a month's messages are priced";
        match kept_ms.map(exactly) {
            Some(kept) if parse_retention(&kept).is_ok() => {
                if is_truncated {
                    file.comment("How long the topic keeps records before retention.bytes removes them.");
                }
                file.set("retention", kept);
            }
            Some(kept) => file.comment_out(
                "retention",
                &format!("from 10s to a year; the topic's retention is {kept}, and {without}"),
            ),
            None if shape.configuration.is_empty() => file.comment_out(
                "retention",
                &format!("such as \"7d\"; reading the topic's retention needs DescribeConfigs on the topic, and {without}"),
            ),
            None => file.comment_out(
                "retention",
                &format!("such as \"30d\", up to a year; the topic's records never expire, and {without}"),
            ),
        }
        file.comment("The partitions and replicas of the topics that a bench creates on Kafka. The replicas count in Kafka's cost too.");
        file.set("kafka-partitions", shape.partitions.min(10_000) as i64);
        file.set("kafka-replication-factor", shape.replicas as i64);
    }
}

/// The compression of data files that is closest to this Kafka codec.
fn data_compression(codec: &str) -> DataCompression {
    if ["lz4", "snappy"].contains(&codec) {
        DataCompression::Lz4
    } else {
        DataCompression::Zstd
    }
}

/// The first few names.
fn first_names(names: &[String]) -> String {
    const SHOWN: usize = 5;
    match names.split_at_checked(SHOWN) {
        Some((shown, more @ [_, ..])) => format!("{} and {} more", shown.join(", "), more.len()),
        _ => names.join(", "),
    }
}

/// A valid and unique subscription name for each group.
fn subscriptions<'a>(groups: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut names = Vec::new();
    for group in groups {
        let plain = |(at, c): (usize, char)| match c {
            'a'..='z' | 'A'..='Z' | '0'..='9' | '-' => c,
            '.' if at > 0 => c,
            _ => '_',
        };
        let stem: String = group.chars().take(90).enumerate().map(plain).collect();
        let numbered = (2..).map(|number| format!("{stem}-{number}"));
        let name = [stem.clone()]
            .into_iter()
            .chain(numbered)
            .find(|name| !name.is_empty() && !names.contains(name));
        names.extend(name);
    }
    names
}

/// Formats a rate with three significant digits, or with all digits before the point if there are
/// more.
fn rate(per_second: f64) -> String {
    let per_second = per_second.max(1e-6);
    let decimals = (2.0 - per_second.log10().floor()).clamp(0.0, 6.0) as usize;
    format!("{per_second:.decimals$}")
}

const UNITS: [(i64, &str, &str); 4] = [
    (DAY_MS, "d", "days"),
    (HOUR_MS, "h", "hours"),
    (MINUTE_MS, "m", "minutes"),
    (1000, "s", "seconds"),
];

/// Formats a duration exactly, in the syntax of an option.
fn exactly(ms: i64) -> String {
    let unit = UNITS.into_iter().find(|(unit_ms, ..)| ms % unit_ms == 0);
    unit.map_or(format!("{ms}ms"), |(unit_ms, unit, _)| {
        format!("{}{unit}", ms / unit_ms)
    })
}

/// Rounds a duration to a unit that fits into it at least ten times.
fn rounded(ms: i64) -> i64 {
    let unit_ms = UNITS
        .into_iter()
        .map(|(unit_ms, ..)| unit_ms)
        .find(|unit_ms| ms >= 10 * unit_ms)
        .unwrap_or(1);
    (ms + unit_ms / 2) / unit_ms * unit_ms
}

/// Formats a duration roughly, to follow the words "the last".
fn about(ms: i64) -> String {
    let (unit_ms, _, name) = UNITS
        .into_iter()
        .find(|(unit_ms, ..)| ms >= *unit_ms)
        .unwrap_or(UNITS[3]);
    match (ms * 10 + unit_ms / 2) / unit_ms {
        10 => name.trim_end_matches('s').to_owned(),
        tenths => format!("{} {name}", tenths as f64 / 10.0),
    }
}

fn utc(ms: i64) -> String {
    let time = DateTime::from_timestamp_millis(ms).unwrap_or_default();
    time.format("%Y-%m-%d %H:%M UTC").to_string()
}
