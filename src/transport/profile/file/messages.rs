//! Writes the options that are derived from the sampled records: the size of messages, their keys
//! and their compression.

use std::path::Path;

use super::File;
use super::format::number;
use crate::base::input::MAX_MESSAGE_BYTES;
use crate::base::units::grouped;
use crate::spec::workload::{KeyDistribution, Keys, MAX_COMPRESSION_RATIO, STAMP_BYTES};
use crate::transport::profile::Record;
use crate::transport::profile::sample::{KeyEstimate, Sample};
use s3mq_queue::DataCompression;

/// A sample smaller than this compresses worse than a data file would.
const SMALL_SAMPLE_BYTES: usize = 64 << 10;

/// The mean sizes of the sampled records, in bytes.
struct MeanSizes {
    value: usize,
    /// The size of the value, the key and the headers together.
    record: usize,
}

impl MeanSizes {
    fn of(sample: &Sample) -> Self {
        Self {
            value: sample.mean(|record| record.value_or_empty().len()),
            record: sample.mean(Record::bytes),
        }
    }
}

pub(super) fn write_messages(file: &mut File, sample: &Sample, payload_file: Option<&Path>) {
    if sample.records.is_empty() {
        let why = sample
            .problem
            .as_deref()
            .unwrap_or("there is no record to read");
        file.leave_open(
            "message-size",
            &format!("the mean size of a value, such as \"300B\"; {why}"),
        );
        file.leave_open("keys", "how many different keys there are, if any");
        return;
    }

    match payload_file {
        Some(path) => write_payload_file(file, sample, path),
        None => write_message_size(file, sample),
    }
    if let Some(keys) = sample.keys() {
        write_keys(file, &keys);
    }
}

fn write_payload_file(file: &mut File, sample: &Sample, path: &Path) {
    let is_too_large = |record: &Record| record.value_or_empty().len() > MAX_MESSAGE_BYTES;
    if sample.records.iter().any(is_too_large) {
        file.warn(&format!(
            "values above {MAX_MESSAGE_BYTES} bytes are not saved, so bytes and costs come out \
             too low"
        ));
    }

    let key_remark = "; a bench's keys are short numbers, without headers.";
    describe_sample(file, sample, key_remark);
    file.comment("The payload file contains real messages of the topic. Keep it beside this file.");
    file.set("payload-file", &*path.to_string_lossy());
    file.set("payload-format", "length-prefixed");
}

/// Writes `message-size`. The size is chosen so that a generated message plus its key is as large
/// as the topic's average record.
fn write_message_size(file: &mut File, sample: &Sample) {
    let means = MeanSizes::of(sample);
    let key_bytes = bench_key_bytes(sample);
    let wanted = means.record.saturating_sub(key_bytes).max(means.value);
    let size = wanted.clamp(STAMP_BYTES, MAX_MESSAGE_BYTES);
    if size != wanted {
        file.warn(&format!(
            "`message-size` would be {wanted}B, but a bench sends from {STAMP_BYTES} to \
             {MAX_MESSAGE_BYTES} bytes"
        ));
    }

    let key_remark = ", which message-size includes, minus the size of the bench's own keys.";
    describe_sample(file, sample, key_remark);
    file.set("message-size", format!("{size}B"));
}

/// The mean size of the keys that a bench generates for this topic.
fn bench_key_bytes(sample: &Sample) -> usize {
    let Some(keys) = sample.keys() else {
        return 0;
    };
    let distribution = if keys.is_skewed {
        KeyDistribution::Zipf
    } else {
        KeyDistribution::Uniform
    };
    let mean_bytes = Keys::new(keys.estimated, distribution, 0).mean_bytes();
    mean_bytes.round() as usize
}

/// Writes a comment with the number of sampled records and their mean size. `key_remark` ends the
/// sentence about their keys and headers.
fn describe_sample(file: &mut File, sample: &Sample, key_remark: &str) {
    let count = grouped(sample.records.len() as u64);
    if let Some(problem) = &sample.problem {
        file.warn(&format!(
            "the sample ended after {count} records: {problem}"
        ));
    }

    let MeanSizes { value, record } = MeanSizes::of(sample);
    let mut comment =
        format!("On average, the value of each of the {count} sampled records has {value} bytes.");
    if record > value {
        comment += &format!(" Their keys and headers add {}", record - value);
        comment += key_remark;
    }
    file.comment(&comment);
}

fn write_keys(file: &mut File, keys: &KeyEstimate) {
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

pub(super) fn write_compression(file: &mut File, sample: &Sample, payload_file: Option<&Path>) {
    if sample.records.is_empty() {
        file.leave_open(
            "compression-ratio",
            "if the topic is compressed, by which factor, such as 4; both bills depend on it",
        );
        file.offer("If the topic is compressed", |file| {
            write_codec(file, "zstd")
        });
        return;
    }

    // `compression-ratio` applies only to generated messages, and not to a payload file.
    if payload_file.is_none() {
        write_compression_ratio(file, sample);
    }
    if let Some(codec) = sample.compression() {
        file.comment(&format!("The topic is compressed with {codec}."));
        write_codec(file, codec);
    }
}

fn write_compression_ratio(file: &mut File, sample: &Sample) {
    let codec = sample.compression();
    // An uncompressed topic gets a ratio too, to show what compressing it would save.
    let compression = data_compression(codec.unwrap_or("zstd"));
    let Some(ratio) = sample.compression_ratio(compression) else {
        return;
    };

    if codec.is_some() && sample.bytes < SMALL_SAMPLE_BYTES {
        file.warn("`compression-ratio` may be too low, since the sample is small");
    }
    let name = format!("{compression:?}").to_lowercase();
    file.comment(&format!(
        "The factor by which {name} shrinks the sample. A bench generates messages that shrink as \
         much."
    ));
    let ratio = number(ratio.min(MAX_COMPRESSION_RATIO));
    file.line(&format!("compression-ratio = {ratio}"));
}

/// Makes a bench use this codec on Kafka, and the closest compression on a table.
fn write_codec(file: &mut File, codec: &str) {
    let is_lz4 = data_compression(codec) == DataCompression::Lz4;
    file.set("data-compression", if is_lz4 { "lz4" } else { "zstd" });
    file.set("kafka-config", vec![format!("compression.type={codec}")]);
}

/// The compression of data files that is closest to this Kafka codec.
fn data_compression(codec: &str) -> DataCompression {
    match codec {
        "lz4" | "snappy" => DataCompression::Lz4,
        _ => DataCompression::Zstd,
    }
}
