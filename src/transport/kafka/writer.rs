//! A producer client that sends through a cached topic handle.
//!
//! rdkafka's `send` is avoided because it takes a topic by name. For each record, it copies the
//! name, and librdkafka looks the name up under the client's write lock, which blocks the client's
//! other threads.

#![allow(unsafe_code, reason = "rdkafka can't send to a topic's handle")]

use std::ffi::{CString, c_void};
use std::ops::Deref;
use std::ptr::{NonNull, null, null_mut, without_provenance_mut};
use std::sync::Arc;

use rdkafka::bindings::{self as c, rd_kafka_vtype_t as Field};
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::producer::{Producer, ProducerContext, ThreadedProducer};

use super::client::Client;
use super::native::check;
use super::record::{HEADER, RecordHeader};

/// The parts of a record that come from its message.
#[derive(Clone, Copy, Default)]
pub(super) struct Content<'a> {
    pub(super) key: Option<&'a str>,
    pub(super) value: &'a [u8],
    pub(super) due_us: Option<i64>,
    /// The record's timestamp. With 0, librdkafka reads the clock.
    pub(super) created_ms: i64,
    /// The send time for measuring the acknowledgement latency, or 0 if this record isn't sampled.
    /// It is passed to the delivery callback as the opaque value.
    pub(super) timed_from_ns: u64,
}

pub(super) struct Writer<C: ProducerContext + 'static> {
    topic: NonNull<c::rd_kafka_topic_t>,
    client: Arc<Client<ThreadedProducer<C>>>,
}

// SAFETY: any thread may use librdkafka's handles.
unsafe impl<C: ProducerContext> Send for Writer<C> {}
// SAFETY: several threads may use librdkafka's handles at once.
unsafe impl<C: ProducerContext> Sync for Writer<C> {}

impl<C: ProducerContext<DeliveryOpaque = usize>> Writer<C> {
    pub(super) fn new(client: Arc<Client<ThreadedProducer<C>>>, topic: &str) -> Result<Self, Code> {
        let name = CString::new(topic).map_err(|_| Code::InvalidTopic)?;
        // SAFETY: the name is copied, and a topic without a configuration gets that of the client.
        let topic = unsafe {
            c::rd_kafka_topic_new(client.client().native_ptr(), name.as_ptr(), null_mut())
        };
        Ok(Self {
            topic: NonNull::new(topic).ok_or(Code::InvalidArgument)?,
            client,
        })
    }

    /// Puts a record into the client's queue.
    pub(super) fn write(
        &self,
        partition: i32,
        header: RecordHeader,
        content: Content<'_>,
    ) -> Result<(), Code> {
        let key = content.key.map_or(null(), str::as_ptr);
        let key_bytes = content.key.map_or(0, str::len);
        let header = header.encode();
        // SAFETY: each tag is followed by arguments of the types that rdkafka.h specifies, and
        // librdkafka copies all bytes. The opaque pointer is only used as an integer.
        check(unsafe {
            c::rd_kafka_producev(
                self.client.client().native_ptr(),
                Field::RD_KAFKA_VTYPE_RKT,
                self.topic.as_ptr(),
                Field::RD_KAFKA_VTYPE_PARTITION,
                partition,
                Field::RD_KAFKA_VTYPE_MSGFLAGS,
                c::RD_KAFKA_MSG_F_COPY,
                Field::RD_KAFKA_VTYPE_VALUE,
                content.value.as_ptr(),
                content.value.len(),
                Field::RD_KAFKA_VTYPE_KEY,
                key,
                key_bytes,
                Field::RD_KAFKA_VTYPE_OPAQUE,
                without_provenance_mut::<c_void>(content.timed_from_ns as usize),
                Field::RD_KAFKA_VTYPE_TIMESTAMP,
                content.created_ms,
                Field::RD_KAFKA_VTYPE_HEADER,
                HEADER.as_ptr(),
                header.buffer.as_ptr(),
                header.length as isize,
                Field::RD_KAFKA_VTYPE_END,
            )
        })
    }
}

impl<C: ProducerContext> Deref for Writer<C> {
    type Target = ThreadedProducer<C>;

    fn deref(&self) -> &Self::Target {
        &self.client
    }
}

impl<C: ProducerContext> Drop for Writer<C> {
    fn drop(&mut self) {
        // SAFETY: this is the handle's only owner, and the client is dropped afterwards.
        unsafe { c::rd_kafka_topic_destroy(self.topic.as_ptr()) }
    }
}
