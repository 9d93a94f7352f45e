//! Fetches records through librdkafka's simple consumer. It has no group: even asking for a group's
//! coordinator needs a permission, and creates `__consumer_offsets` on a new cluster.

use std::ffi::{CString, c_void};
use std::ops::Range;
use std::ptr::{null, null_mut};
use std::sync::Arc;

use rdkafka::bindings as c;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::consumer::{BaseConsumer, Consumer, DefaultConsumerContext};
use rdkafka::error::RDKafkaErrorCode as Code;
use tokio::time::Instant;

use crate::exit::Failure;
use crate::profile::{OffsetTime, Record, RecordRange};
use crate::transport::kafka::client::{Client, TIMEOUT};
use crate::transport::kafka::native::{Queue, check, slice, text};
use crate::transport::kafka::settings::Settings;

const PROPERTIES: [(&str, &str); 11] = [
    // Records that expire meanwhile must not be taken for a gap of compaction.
    ("auto.offset.reset", "error"),
    // Open transactions hold nothing back.
    ("isolation.level", "read_uncommitted"),
    ("enable.partition.eof", "true"),
    // Little is fetched ahead, and no fetch at the end of a partition delays the next stretch.
    ("max.partition.fetch.bytes", "65536"),
    ("queued.min.messages", "1"),
    ("fetch.queue.backoff.ms", "1"),
    ("fetch.min.bytes", "1"),
    ("fetch.wait.max.ms", "10"),
    // `note` parses this debug log.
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
        config.extend(PROPERTIES.map(|(key, value)| (key.to_owned(), value.to_owned())));
        Ok(Self {
            client: Client::new(
                config.set_log_level(RDKafkaLogLevel::Debug),
                DefaultConsumerContext,
            )?,
            topic,
        })
    }

    pub(super) fn read(
        &self,
        partition: i32,
        offsets: Range<i64>,
        max_records: usize,
        max_bytes: usize,
    ) -> Result<RecordRange, Code> {
        let (client, log) = (
            self.client.client().native_ptr(),
            Queue::new(self.client.client()),
        );
        // SAFETY: the client outlives the call. The topic is destroyed once, after its consumer has
        // stopped.
        let mut stretch = unsafe {
            check(c::rd_kafka_set_log_queue(client, log.0))?;
            let topic = c::rd_kafka_topic_new(client, self.topic.as_ptr(), null_mut());
            if topic.is_null() {
                return Err(Code::InvalidTopic);
            }
            let mut stretch = Err(Code::Fail);
            if c::rd_kafka_consume_start(topic, partition, offsets.start) == 0 {
                stretch = consume(topic, partition, offsets, max_records, max_bytes);
                c::rd_kafka_consume_stop(topic, partition);
            }
            c::rd_kafka_topic_destroy(topic);
            stretch?
        };
        while let Some(event) = log.next(0) {
            let (mut facility, mut line, mut level) = (null(), null(), 0);
            // SAFETY: the event owns the line, which stays null if it has none.
            let line = unsafe {
                c::rd_kafka_event_log(event.event(), &mut facility, &mut line, &mut level);
                text(line)
            };
            note(&line.to_string_lossy(), &mut stretch);
        }
        Ok(stretch)
    }
}

/// Notes markers and the codec, which librdkafka reveals only in its log: `Enqueue 5 message(s) …
/// (…, 1 ctrl msgs, 0 aborted msgsets, lz4)`. Cargo.lock pins librdkafka's version, and a test on a
/// broker checks the wording.
fn note(line: &str, stretch: &mut RecordRange) {
    let Some((before, after)) = line.split_once(" ctrl msgs, ") else {
        return;
    };
    stretch.has_markers |= !before.ends_with(" 0");
    let codec = ["gzip", "snappy", "lz4", "zstd"]
        .into_iter()
        .find(|codec| after.contains(codec));
    stretch.compression = stretch.compression.or(codec);
}

/// # Safety
/// The partition of `topic` is being consumed.
unsafe fn consume(
    topic: *mut c::rd_kafka_topic_t,
    partition: i32,
    offsets: Range<i64>,
    max_records: usize,
    max_bytes: usize,
) -> Result<RecordRange, Code> {
    let (deadline, mut stretch, mut bytes) = (Instant::now() + TIMEOUT, RecordRange::default(), 0);
    let mut next = offsets.start;
    while next < offsets.end && stretch.records.len() < max_records && bytes < max_bytes {
        let left_ms = deadline
            .saturating_duration_since(Instant::now())
            .as_millis() as i32;
        // SAFETY: the caller guarantees that the partition is being consumed. The message is
        // destroyed once, after it has been copied.
        let (offset, record) = unsafe {
            let message = c::rd_kafka_consume(topic, partition, left_ms);
            let copied = message
                .as_ref()
                .map(|message| (message.offset, check(message.err).map(|()| copy(message))));
            let copied = copied.ok_or(Code::OperationTimedOut)?;
            c::rd_kafka_message_destroy(message);
            copied
        };
        match record {
            Ok(record) if offset < offsets.end => {
                bytes += record.bytes();
                stretch.records.push(record);
                next = offset + 1;
            }
            Ok(_) | Err(Code::PartitionEOF) => next = offsets.end,
            Err(Code::AutoOffsetReset) => break,
            Err(code) => return Err(code),
        }
    }
    stretch.offsets = next - offsets.start;
    Ok(stretch)
}

/// # Safety
/// The message is librdkafka's, and no error.
unsafe fn copy(message: &c::rd_kafka_message_t) -> Record {
    let (mut headers, mut header_bytes) = (null_mut(), Vec::new());
    // SAFETY: each pointer is used only after the call that sets it has succeeded. The message owns
    // what they point to.
    unsafe {
        if check(c::rd_kafka_message_headers(message, &mut headers)).is_ok() {
            let (mut at, mut name, mut value, mut size) = (0, null(), null::<c_void>(), 0);
            while check(c::rd_kafka_header_get_all(
                headers, at, &mut name, &mut value, &mut size,
            ))
            .is_ok()
            {
                header_bytes.extend(text(name).to_bytes());
                header_bytes.extend(slice(value.cast::<u8>(), size).unwrap_or_default());
                at += 1;
            }
        }
        Record {
            mark: OffsetTime {
                offset: message.offset,
                time_ms: c::rd_kafka_message_timestamp(message, null_mut()),
            },
            key: slice(message.key.cast::<u8>(), message.key_len).map(<[u8]>::to_vec),
            value: slice(message.payload.cast::<u8>(), message.len).map(<[u8]>::to_vec),
            headers: header_bytes,
        }
    }
}
