//! Fetches records through librdkafka's simple consumer, which uses no consumer group. A group is
//! avoided because even asking for its coordinator needs a permission, and creates
//! `__consumer_offsets` on a new cluster.

use std::ffi::{CString, c_void};
use std::ops::Range;
use std::ptr::{null, null_mut};
use std::sync::Arc;

use rdkafka::bindings as c;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer, DefaultConsumerContext};
use rdkafka::error::RDKafkaErrorCode as Code;
use tokio::time::Instant;

use crate::base::exit::Failure;
use crate::transport::kafka::client::{Client, TIMEOUT};
use crate::transport::kafka::native::{Queue, check, slice, text};
use crate::transport::kafka::settings::Settings;
use crate::transport::profile::{OffsetTime, ReadLimit, Record, RecordRange};

const PROPERTIES: [(&str, &str); 11] = [
    // Report an error if records expire during the read. Skipped silently, they would look like a
    // gap left by compaction.
    ("auto.offset.reset", "error"),
    // An open transaction must not hold back the records that follow it.
    ("isolation.level", "read_uncommitted"),
    ("enable.partition.eof", "true"),
    // Prefetch little, and keep waits short, so that a fetch waiting at the end of a partition
    // doesn't delay reading the next range of offsets.
    ("max.partition.fetch.bytes", "65536"),
    ("queued.min.messages", "1"),
    ("fetch.queue.backoff.ms", "1"),
    ("fetch.min.bytes", "1"),
    ("fetch.wait.max.ms", "10"),
    // `note_markers_and_codec` parses this debug log.
    ("debug", "fetch"),
    ("log_level", "7"),
    ("log.queue", "true"),
];

pub(super) struct Fetcher {
    client: Arc<Client<BaseConsumer>>,
    topic: CString,
}

impl Fetcher {
    pub(super) fn new(settings: &Settings, topic: CString) -> Result<Self, Failure> {
        let mut config = settings.config();
        for (key, value) in PROPERTIES {
            config.set(key, value);
        }
        config.set_log_level(RDKafkaLogLevel::Debug);
        let client = Client::new(&config, DefaultConsumerContext)?;
        Ok(Self { client, topic })
    }

    pub(super) fn read(
        &self,
        partition: i32,
        offsets: Range<i64>,
        limit: ReadLimit,
    ) -> Result<RecordRange, Code> {
        let client = self.client.client().native_ptr();
        let log = Queue::new(self.client.client());
        // SAFETY: the client outlives the call. The topic is destroyed once, after its consumer has
        // stopped.
        let mut stretch = unsafe {
            check(c::rd_kafka_set_log_queue(client, log.as_ptr()))?;
            let topic = c::rd_kafka_topic_new(client, self.topic.as_ptr(), null_mut());
            if topic.is_null() {
                return Err(Code::InvalidTopic);
            }
            let mut stretch = Err(Code::Fail);
            if c::rd_kafka_consume_start(topic, partition, offsets.start) == 0 {
                stretch = consume(topic, partition, offsets, limit);
                c::rd_kafka_consume_stop(topic, partition);
            }
            c::rd_kafka_topic_destroy(topic);
            stretch?
        };

        while let Some(event) = log.poll(0) {
            let mut facility = null();
            let mut line = null();
            let mut level = 0;
            // SAFETY: the event owns the line, which stays null if it has none.
            let line = unsafe {
                c::rd_kafka_event_log(event.as_ptr(), &mut facility, &mut line, &mut level);
                text(line)
            };
            note_markers_and_codec(&line.to_string_lossy(), &mut stretch);
        }
        Ok(stretch)
    }
}

/// Detects transaction markers and the compression codec, which librdkafka reveals only in its
/// debug log: `Enqueue 5 message(s) … (…, 1 ctrl msgs, 0 aborted msgsets, lz4)`. The wording is
/// safe to rely on, since Cargo.lock pins librdkafka's version and a test on a broker checks it.
fn note_markers_and_codec(line: &str, stretch: &mut RecordRange) {
    let Some((before, after)) = line.split_once(" ctrl msgs, ") else {
        return;
    };
    stretch.has_markers |= !before.ends_with(" 0");
    let codec = ["gzip", "snappy", "lz4", "zstd"]
        .into_iter()
        .find(|codec| after.contains(codec));
    stretch.compression = stretch.compression.or(codec);
}

/// Takes records until the end of `offsets`, or until the `limit` is reached.
///
/// # Safety
/// The partition of `topic` is being consumed.
unsafe fn consume(
    topic: *mut c::rd_kafka_topic_t,
    partition: i32,
    offsets: Range<i64>,
    limit: ReadLimit,
) -> Result<RecordRange, Code> {
    let deadline = Instant::now() + TIMEOUT;
    let mut stretch = RecordRange::default();
    let mut bytes = 0;
    let mut next_offset = offsets.start;
    while next_offset < offsets.end && stretch.records.len() < limit.records && bytes < limit.bytes
    {
        // SAFETY: the caller guarantees that the partition is being consumed.
        match unsafe { next_record(topic, partition, deadline) } {
            Ok(record) if record.mark.offset < offsets.end => {
                next_offset = record.mark.offset + 1;
                bytes += record.bytes();
                stretch.records.push(record);
            }
            Ok(_) | Err(Code::PartitionEOF) => next_offset = offsets.end,
            // The records have expired meanwhile.
            Err(Code::AutoOffsetReset) => break,
            Err(code) => return Err(code),
        }
    }
    stretch.offset_count = next_offset - offsets.start;
    Ok(stretch)
}

/// Waits for a partition's next record.
///
/// # Safety
/// The partition of `topic` is being consumed.
unsafe fn next_record(
    topic: *mut c::rd_kafka_topic_t,
    partition: i32,
    deadline: Instant,
) -> Result<Record, Code> {
    let time_left = deadline.saturating_duration_since(Instant::now());
    // SAFETY: the caller guarantees that the partition is being consumed. The message is destroyed
    // once, after it has been copied.
    unsafe {
        let message = c::rd_kafka_consume(topic, partition, time_left.as_millis() as i32);
        if message.is_null() {
            return Err(Code::OperationTimedOut);
        }
        let record = check((*message).err).map(|()| copy_record(&*message));
        c::rd_kafka_message_destroy(message);
        record
    }
}

/// # Safety
/// `message` comes from librdkafka, and holds a record and not an error.
unsafe fn copy_record(message: &c::rd_kafka_message_t) -> Record {
    // SAFETY: the caller guarantees a record, which owns its key, its value and its headers.
    unsafe {
        Record {
            mark: OffsetTime {
                offset: message.offset,
                time_ms: c::rd_kafka_message_timestamp(message, null_mut()),
            },
            key: slice(message.key.cast::<u8>(), message.key_len).map(<[u8]>::to_vec),
            value: slice(message.payload.cast::<u8>(), message.len).map(<[u8]>::to_vec),
            headers: copy_headers(message),
        }
    }
}

/// Concatenates the names and values of a record's headers.
///
/// # Safety
/// `message` comes from librdkafka, and holds a record and not an error.
unsafe fn copy_headers(message: &c::rd_kafka_message_t) -> Vec<u8> {
    let mut bytes = Vec::new();
    // SAFETY: each pointer is used only after the call that sets it has succeeded. The message owns
    // what they point to.
    unsafe {
        let mut headers = null_mut();
        if check(c::rd_kafka_message_headers(message, &mut headers)).is_err() {
            return bytes;
        }
        for index in 0.. {
            let mut name = null();
            let mut value = null::<c_void>();
            let mut size = 0;
            let status =
                c::rd_kafka_header_get_all(headers, index, &mut name, &mut value, &mut size);
            if check(status).is_err() {
                break;
            }
            bytes.extend(text(name).to_bytes());
            bytes.extend(slice(value.cast::<u8>(), size).unwrap_or_default());
        }
    }
    bytes
}
