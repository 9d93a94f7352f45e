//! Measures the size of Kafka's batches, by encoding some as its client would.
//!
//! The client compresses each batch by itself, so short batches compress worse. A result records
//! the sizes for several lengths, because a report has no payload file and may price any rate.

use std::io::{self, Write};
use std::path::Path;

use s3mq_queue::DataCompression;

use crate::spec::info::RunInfo;
use crate::spec::kafka::{BatchSample, KafkaBatches, KafkaInfo, LIBRDKAFKA_BATCH_SIZE};
use crate::spec::options::CommitInterval;
use crate::spec::workload::compression::SAMPLE_START_US;
use crate::spec::workload::{MessageKeys, Payload, Records, Sampling};

/// The lengths of the sampled batches, besides that of a full batch.
const LENGTHS: [u64; 7] = [1, 2, 4, 10, 30, 120, 600];
/// The default `batch.num.messages` of librdkafka.
const MAX_BATCH_MESSAGES: f64 = 10_000.0;
/// The most batches that are encoded for each length.
const MAX_SAMPLED_BATCHES: u32 = 499;
/// The header of a record batch, which isn't compressed.
pub(super) const BATCH_HEADER_BYTES: u64 = 61;
/// About the size of a produce request without its batch. librdkafka sends one for each batch.
pub(super) const REQUEST_BYTES: u64 = 60;
/// The level of zstd that Kafka's clients use by default.
const ZSTD_LEVEL: i32 = 3;

/// Records how well the topic's codec shrinks the messages, unless their ratio is given. For the
/// user's own `records` of a topic without a codec, it records what zstd would do.
pub(crate) fn add_sampled_compression(
    info: &mut RunInfo,
    records: Option<&Records>,
    partitions: usize,
) {
    let batches = |codec| {
        Some(KafkaBatches {
            partitions,
            store_interval: None,
            samples: sample(info, records, codec, Headers::None)?,
            samples_with_header: Vec::new(),
        })
    };
    let codec = info.spec.topic.compression;
    if codec == DataCompression::None && info.compression.zstd_share.is_some() {
        info.compression.kafka_batches_with_zstd = batches(DataCompression::Zstd);
        return;
    }

    let Some(batches) = batches(codec) else {
        return;
    };
    let raw_bytes = info.mean_message_bytes() + info.mean_key_bytes();
    info.compression.sampled_compression_ratio = batches.samples.last().map(|full| {
        let ratio = raw_bytes * full.messages as f64 / full.bytes as f64;
        ratio.max(1.0)
    });
    info.compression.kafka_batches = Some(batches);
}

/// The batches of a run on Kafka, with its client's codec; `None` unless s3mq has that codec too.
pub(crate) fn batches_of_client(
    info: &RunInfo,
    kafka: &KafkaInfo,
    records: Option<&Records>,
    store_interval: CommitInterval,
) -> Option<KafkaBatches> {
    let codec = match kafka
        .settings
        .get("compression.type")?
        .to_lowercase()
        .as_str()
    {
        "lz4" => DataCompression::Lz4,
        "zstd" => DataCompression::Zstd,
        _ => return None,
    };
    Some(KafkaBatches {
        partitions: kafka.partitions,
        store_interval: Some(store_interval),
        samples: sample(info, records, codec, Headers::None)?,
        samples_with_header: sample(info, records, codec, Headers::OfBench)?,
    })
}

/// The batches of a run on Kafka that has sent only the first `sent` records of the payload file at
/// `path`. Returns `None` for any other run, and if its client's batches weren't sampled.
pub(crate) fn batches_of_sent_part(info: &RunInfo, path: &Path, sent: u64) -> Option<KafkaBatches> {
    let kafka = info.spec.kafka()?;
    let whole = info.compression.kafka_batches.as_ref()?;
    let file = info.spec.topic.payload_file.as_ref()?;
    if sent == 0 || sent >= file.records as u64 {
        return None;
    }
    // The producers have just read this file, so it fails only if the file has changed since.
    let mut records = info.spec.reread_records(path)?;
    records.truncate(sent as usize);
    batches_of_client(info, kafka, Some(&records), whole.store_interval?)
}

/// Samples batches of each length. Returns `None` without a codec, or if the ratio is given.
fn sample(
    info: &RunInfo,
    records: Option<&Records>,
    codec: DataCompression,
    headers: Headers,
) -> Option<Vec<BatchSample>> {
    if codec == DataCompression::None || info.spec.topic.message.compression_ratio.is_some() {
        return None;
    }
    let raw_bytes = info.mean_message_bytes() + info.mean_key_bytes();
    let full_length = full_batch_messages(raw_bytes);
    let records = match records {
        Some(records) => records,
        None => &generated(info, full_length),
    };

    let mut encoder = BatchEncoder::new(codec, info.spec.keys(Some(records)), headers).ok()?;
    let shorter = LENGTHS.into_iter().filter(|length| *length < full_length);
    let mut samples = Vec::new();
    for messages in shorter.chain([full_length]) {
        let sampling = Sampling {
            messages,
            producers: info.spec.topic.producers,
            overhead_bytes: BATCH_HEADER_BYTES + REQUEST_BYTES,
            max_batches: MAX_SAMPLED_BATCHES,
        };
        let bytes =
            sampling.mean_batch_bytes(records, |numbers| encoder.sent_bytes(records, numbers));
        samples.push(BatchSample {
            messages,
            bytes: bytes.ok()?.round() as u64,
        });
    }
    Some(samples)
}

/// How many messages of `raw_bytes` fill a batch.
pub(super) fn full_batch_messages(raw_bytes: f64) -> u64 {
    let fitting = f64::from(LIBRDKAFKA_BATCH_SIZE) / raw_bytes;
    fitting.clamp(1.0, MAX_BATCH_MESSAGES) as u64
}

/// Generates this many messages, as a producer without a payload file would.
fn generated(info: &RunInfo, count: u64) -> Records {
    let message = &info.spec.topic.message;
    let mut payload = Payload::new(message.message_size, message.payload, info.spec.topic.seed);
    let mut messages = Vec::new();
    for number in 0..count as i64 {
        let mut bytes = Vec::new();
        payload.write(SAMPLE_START_US + 1_000 * number, &mut bytes);
        messages.push(bytes);
    }
    Records::of(&messages)
}

/// Which headers the records of a batch have.
#[derive(Clone, Copy)]
enum Headers {
    None,
    /// The header that a bench needs to count and time its messages. A real topic lacks it.
    OfBench,
}

/// Imitates the header of `transport/kafka/record.rs`: ids that never change, the message's number,
/// and its due time.
fn bench_header(number: u64) -> Vec<u8> {
    const IDS: [u8; 12] = [0x5b, 0xd1, 0xe9, 0x95, 0, 0, 0, 1, 0x97, 0x47, 0xb2, 0x8c];
    let due_us = SAMPLE_START_US + 1_000 * number as i64;
    [&IDS[..], &number.to_be_bytes(), &due_us.to_be_bytes()].concat()
}

/// Encodes batches in version 2 of Kafka's format.
struct BatchEncoder {
    codec: DataCompression,
    zstd: zstd::bulk::Compressor<'static>,
    keys: Option<MessageKeys>,
    headers: Headers,
}

impl BatchEncoder {
    fn new(
        codec: DataCompression,
        keys: Option<MessageKeys>,
        headers: Headers,
    ) -> io::Result<Self> {
        let zstd = zstd::bulk::Compressor::new(ZSTD_LEVEL)?;
        Ok(Self {
            codec,
            zstd,
            keys,
            headers,
        })
    }

    /// The bytes that the client sends for a batch of the `messages` with these `numbers`.
    fn sent_bytes(&mut self, messages: &Records, numbers: &[u64]) -> io::Result<u64> {
        let mut records = Vec::new();
        for (offset, &number) in (0..).zip(numbers) {
            let key = self.keys.as_ref().and_then(|keys| keys.text_at(number));
            let record = self.record(offset, key.as_deref(), messages.message_at(number));
            push_bytes(&mut records, &record);
        }
        // The client sends a batch uncompressed if the codec doesn't shrink it.
        let bytes = self.compress(&records)?.len().min(records.len());
        Ok(REQUEST_BYTES + BATCH_HEADER_BYTES + bytes as u64)
    }

    /// The record at this `offset` of its batch, without the length that precedes it.
    fn record(&self, offset: u64, key: Option<&str>, message: &[u8]) -> Vec<u8> {
        const NO_KEY: i64 = -1;
        let attributes = 0;
        let timestamp_delta = 0;

        let mut record = Vec::with_capacity(message.len() + 32);
        record.push(attributes);
        push_varint(&mut record, timestamp_delta);
        push_varint(&mut record, offset as i64);
        match key {
            Some(key) => push_bytes(&mut record, key.as_bytes()),
            None => push_varint(&mut record, NO_KEY),
        }
        push_bytes(&mut record, message);

        // The headers follow their number.
        match self.headers {
            Headers::None => push_varint(&mut record, 0),
            Headers::OfBench => {
                push_varint(&mut record, 1);
                push_bytes(&mut record, b"s3mq");
                push_bytes(&mut record, &bench_header(offset));
            }
        }
        record
    }

    fn compress(&mut self, bytes: &[u8]) -> io::Result<Vec<u8>> {
        if self.codec == DataCompression::Zstd {
            return self.zstd.compress(bytes);
        }
        // Kafka's clients compress blocks of 64 KiB, each by itself.
        let frame =
            lz4_flex::frame::FrameInfo::new().block_size(lz4_flex::frame::BlockSize::Max64KB);
        let mut encoder = lz4_flex::frame::FrameEncoder::with_frame_info(frame, Vec::new());
        encoder.write_all(bytes)?;
        Ok(encoder.finish()?)
    }
}

/// Appends the length of `bytes`, and then the bytes.
fn push_bytes(buffer: &mut Vec<u8>, bytes: &[u8]) {
    push_varint(buffer, bytes.len() as i64);
    buffer.extend_from_slice(bytes);
}

/// Appends a number in zigzag encoding, with seven bits in each byte.
fn push_varint(buffer: &mut Vec<u8>, number: i64) {
    let mut rest = ((number << 1) ^ (number >> 63)) as u64;
    while rest >= 0x80 {
        buffer.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    buffer.push(rest as u8);
}
