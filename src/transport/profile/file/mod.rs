//! Writes a profile as a TOML file for `--config`. An option whose value is unknown is commented
//! out for the user to fill in, and causes a warning.
//!
//! The file names neither the cluster nor the topic as an option, so that a bench with this file
//! can't write to them by accident.

mod format;
mod messages;
mod processes;
mod rates;

use std::path::Path;

use toml::Value;

use super::{Profile, Record, length};
use crate::base::units::grouped;
use crate::spec::options::parse_retention;

/// The largest value that `--kafka-partitions` accepts.
const MAX_PARTITIONS: usize = 10_000;

/// The column at which comments are wrapped.
const WIDTH: usize = 100;

#[derive(Default)]
pub(crate) struct File {
    pub(crate) text: String,
    /// Warnings about what is unknown or uncertain, and about features that a table lacks. Each is
    /// one line, and also appears as a comment in the file.
    pub(crate) warnings: Vec<String>,
}

impl File {
    /// Adds a wrapped comment. Control characters become spaces, since the text may quote group
    /// names and broker errors.
    fn comment(&mut self, text: &str) {
        let mut line = "#".to_owned();
        for word in text.replace(char::is_control, " ").split_whitespace() {
            if line.len() > 1 && line.len() + word.len() >= WIDTH {
                self.line(&line);
                line = "#".to_owned();
            }
            line += &format!(" {word}");
        }
        self.line(&line);
    }

    fn line(&mut self, line: &str) {
        self.text += &format!("{line}\n");
    }

    /// Adds a blank line, unless the file ends with one.
    fn begin_section(&mut self) {
        if !self.text.ends_with("\n\n") {
            self.line("");
        }
    }

    fn set(&mut self, key: &str, value: impl Into<Value>) {
        self.line(&format!("{key} = {}", value.into()));
    }

    fn warn(&mut self, text: &str) {
        self.comment(&format!("Warning: {text}."));
        self.warnings.push(text.replace(char::is_control, " "));
    }

    /// Adds a commented-out option without a value, and asks the user to fill it in.
    fn leave_open(&mut self, key: &str, why: &str) {
        self.comment(&format!("Fill in: {why}."));
        self.line(&format!("# {key} ="));
        self.warnings
            .push(format!("fill in `{key}`: {why}").replace(char::is_control, " "));
    }

    /// Adds commented-out options that apply only once the user has filled in another option.
    fn offer(&mut self, condition: &str, write_options: impl FnOnce(&mut Self)) {
        let mut offered = Self::default();
        write_options(&mut offered);

        self.comment(&format!("{condition}, remove the # from these lines too:"));
        for line in offered.text.lines() {
            if !line.starts_with('#') {
                self.line(&format!("# {line}"));
            }
        }
    }
}

impl Profile {
    /// Renders the profile as a configuration file. `payload_file` is the path at which the
    /// [`payloads`](Self::payloads) were saved, if they were.
    pub(crate) fn file(&self, topic: &str, payload_file: Option<&Path>) -> File {
        let mut file = File::default();
        let now = format::utc(self.window.times_ms.end);
        file.comment(&format!(
            "The Kafka topic {topic} on {now}, for s3mq's --config."
        ));
        self.warn_of_topic_features(&mut file);
        self.warn_of_record_features(&mut file);

        file.begin_section();
        self.write_rates(&mut file);

        file.begin_section();
        messages::write_messages(&mut file, &self.sample, payload_file);

        file.begin_section();
        messages::write_compression(&mut file, &self.sample, payload_file);

        file.begin_section();
        self.write_processes(&mut file);

        file.begin_section();
        self.write_retention(&mut file);
        self.write_layout(&mut file);

        file.begin_section();
        file.leave_open("slo", "how late a message may be, such as \"p99<1s\"");
        file
    }

    /// Warns if the topic uses Kafka features that a table doesn't have.
    fn warn_of_topic_features(&self, file: &mut File) {
        if self.is_compacted {
            let is_guessed = self.metadata.configuration.is_empty();
            let verb = if is_guessed { "seems to be" } else { "is" };
            file.warn(&format!(
                "the topic {verb} compacted; a table expires messages by age, and doesn't keep \
                 the last of each key"
            ));
        }
        if self.sample.has_markers {
            file.warn(
                "the topic is written in transactions; a table has none that span tables or \
                 include a consumer's position",
            );
        }
        if let Some(bytes) = self.metadata.retention_limit("retention.bytes") {
            file.warn(&format!(
                "the topic keeps {} bytes of each partition; a table has no limit by size",
                grouped(bytes as u64)
            ));
        }
    }

    /// Warns if the sampled records use features that a table's messages don't support.
    fn warn_of_record_features(&self, file: &mut File) {
        self.warn_of_records(
            file,
            |record| !record.headers.is_empty(),
            "have headers; a table's messages have none",
        );
        self.warn_of_records(
            file,
            |record| record.value.is_none(),
            "are tombstones; a table's messages may be empty, but not null",
        );
        self.warn_of_records(
            file,
            has_binary_key,
            "have binary keys; a table's keys are UTF-8",
        );
    }

    /// If any sampled records match, warns with their percentage.
    fn warn_of_records(&self, file: &mut File, matches: fn(&Record) -> bool, what: &str) {
        if let Some(percentage) = self.sample.percentage(matches) {
            file.warn(&format!("{percentage} % of the sampled records {what}"));
        }
    }

    fn write_retention(&self, file: &mut File) {
        const IF_UNSET: &str = "without a retention, a month's messages are priced";

        let is_limited_by_size = self.window.is_truncated()
            && !self.is_compacted
            && self.metadata.retention_limit("retention.bytes").is_some();
        let retention_ms = if is_limited_by_size {
            Some(format::round_duration(length(&self.window.times_ms)))
        } else {
            self.metadata.retention_limit("retention.ms")
        };
        let Some(retention_ms) = retention_ms else {
            let hint = if self.metadata.configuration.is_empty() {
                "such as \"7d\"; reading the topic's retention needs DescribeConfigs on the topic"
            } else {
                "such as \"30d\", up to a year; the topic's records never expire"
            };
            file.leave_open("retention", &format!("{hint}, and {IF_UNSET}"));
            return;
        };

        let retention = format::exact_duration(retention_ms);
        if parse_retention(&retention).is_err() {
            let hint = format!("from 10s to a year; the topic's retention is {retention}");
            file.leave_open("retention", &format!("{hint}, and {IF_UNSET}"));
            return;
        }
        if is_limited_by_size {
            file.comment("How long the topic keeps records before retention.bytes removes them.");
        }
        file.set("retention", retention);
    }

    fn write_layout(&self, file: &mut File) {
        let metadata = &self.metadata;
        file.comment(
            "The partitions and replicas of the topics that a bench creates on Kafka. The \
             replicas count in Kafka's cost too.",
        );
        file.set(
            "kafka-partitions",
            metadata.partitions.min(MAX_PARTITIONS) as i64,
        );
        file.set("kafka-replication-factor", metadata.replicas as i64);
    }
}

fn has_binary_key(record: &Record) -> bool {
    record
        .key
        .as_ref()
        .is_some_and(|key| str::from_utf8(key).is_err())
}
