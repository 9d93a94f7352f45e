//! Wraps the parts of librdkafka's C interface that rdkafka lacks: admin requests that can be in
//! flight together, queues of events, and headers whose names aren't UTF-8.

#![allow(unsafe_code, reason = "rdkafka doesn't have these calls")]

use std::ffi::{CStr, CString, c_char};
use std::marker::PhantomData;
use std::ptr::{null, null_mut};

use rdkafka::admin::AdminClient;
use rdkafka::bindings as c;
use rdkafka::client::DefaultClientContext;
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::message::BorrowedMessage;

use super::client::{Refusal, TIMEOUT};

/// A queue on which librdkafka delivers events: answers to requests, or lines of its log.
pub(super) struct Queue<'a> {
    ptr: *mut c::rd_kafka_queue_t,
    client: PhantomData<&'a ()>,
}

impl<'a> Queue<'a> {
    pub(super) fn new<C: rdkafka::ClientContext>(client: &'a rdkafka::client::Client<C>) -> Self {
        // SAFETY: the client outlives the queue.
        let ptr = unsafe { c::rd_kafka_queue_new(client.native_ptr()) };
        Self {
            ptr,
            client: PhantomData,
        }
    }

    pub(super) fn as_ptr(&self) -> *mut c::rd_kafka_queue_t {
        self.ptr
    }

    pub(super) fn poll(&self, timeout_ms: i32) -> Option<Event<'a>> {
        // SAFETY: the queue exists until it is dropped.
        let ptr = unsafe { c::rd_kafka_queue_poll(self.ptr, timeout_ms) };
        if ptr.is_null() {
            return None;
        }
        Some(Event {
            ptr,
            client: PhantomData,
        })
    }
}

impl Drop for Queue<'_> {
    fn drop(&mut self) {
        // SAFETY: this releases our only reference to the queue. A request in flight holds a
        // separate reference, which keeps the queue alive.
        unsafe { c::rd_kafka_queue_destroy(self.ptr) }
    }
}

/// An event that was taken from a [`Queue`].
pub(super) struct Event<'a> {
    ptr: *mut c::rd_kafka_event_t,
    client: PhantomData<&'a ()>,
}

impl Event<'_> {
    pub(super) fn as_ptr(&self) -> *mut c::rd_kafka_event_t {
        self.ptr
    }
}

impl Drop for Event<'_> {
    fn drop(&mut self) {
        // SAFETY: this is the event's only owner.
        unsafe { c::rd_kafka_event_destroy(self.ptr) }
    }
}

type AdminOptions = c::rd_kafka_AdminOptions_t;

/// An admin request that has been sent.
pub(super) struct Request<'a> {
    answer_queue: Queue<'a>,
}

impl<'a> Request<'a> {
    /// Sends an admin request. `call` gets the client, the options and the queue for the answer.
    pub(super) fn send(
        admin: &'a AdminClient<DefaultClientContext>,
        call: impl FnOnce(*mut c::rd_kafka_t, *mut AdminOptions, *mut c::rd_kafka_queue_t),
    ) -> Self {
        let client = admin.inner().native_ptr();
        let answer_queue = Queue::new(admin.inner());
        // SAFETY: a request copies its options. The buffer for an error's text may be null, since
        // its size is 0.
        unsafe {
            let options =
                c::rd_kafka_AdminOptions_new(client, c::rd_kafka_admin_op_t::RD_KAFKA_ADMIN_OP_ANY);
            c::rd_kafka_AdminOptions_set_request_timeout(
                options,
                TIMEOUT.as_millis() as i32,
                null_mut(),
                0,
            );
            call(client, options, answer_queue.ptr);
            c::rd_kafka_AdminOptions_destroy(options);
        }
        Self { answer_queue }
    }

    /// Blocks until the request is answered or has timed out.
    pub(super) fn answer(self) -> Result<Event<'a>, Code> {
        let answer = self
            .answer_queue
            .poll(2 * TIMEOUT.as_millis() as i32)
            .ok_or(Code::OperationTimedOut)?;
        // SAFETY: the event exists.
        check(unsafe { c::rd_kafka_event_error(answer.ptr) })?;
        Ok(answer)
    }
}

/// Whether a request really creates a topic, or is a dry run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CreateMode {
    Create,
    /// The broker only says whether the topic could be created.
    ValidateOnly,
}

/// Sends a `CreateTopics` request, and blocks until the broker has answered. rdkafka's wrapper
/// isn't used because it drops the broker's error message, and only that message explains what the
/// cluster's policy requires.
pub(super) fn create_topic(
    admin: &AdminClient<DefaultClientContext>,
    name: &str,
    partitions: usize,
    replicas: usize,
    mode: CreateMode,
) -> Result<(), Refusal> {
    let name = CString::new(name).map_err(|_| Code::InvalidTopic)?;
    let validate_only = i32::from(mode == CreateMode::ValidateOnly);
    // SAFETY: the buffers for errors' texts may be null, since their size is 0. The request copies
    // the topic, and its answer owns the results and their texts.
    unsafe {
        let mut topic = c::rd_kafka_NewTopic_new(
            name.as_ptr(),
            partitions as i32,
            replicas as i32,
            null_mut(),
            0,
        );
        if topic.is_null() {
            return Err(Code::InvalidArgument.into());
        }
        c::rd_kafka_NewTopic_set_config(topic, c"cleanup.policy".as_ptr(), c"delete".as_ptr());

        let request = Request::send(admin, |client, options, queue| {
            c::rd_kafka_AdminOptions_set_operation_timeout(
                options,
                TIMEOUT.as_millis() as i32,
                null_mut(),
                0,
            );
            c::rd_kafka_AdminOptions_set_validate_only(options, validate_only, null_mut(), 0);
            c::rd_kafka_CreateTopics(client, &mut topic, 1, options, queue);
        });
        c::rd_kafka_NewTopic_destroy(topic);

        let answer = request.answer()?;
        let results = array(|count| c::rd_kafka_CreateTopics_result_topics(answer.ptr, count));
        let result = *results.first().ok_or(Code::BadMessage)?;
        check(c::rd_kafka_topic_result_error(result)).map_err(|code| {
            let message = text(c::rd_kafka_topic_result_error_string(result)).to_string_lossy();
            Refusal {
                code,
                message: message.trim().replace(char::is_control, " "),
            }
        })
    }
}

/// The value of a record's last header with this name. rdkafka's accessor isn't used, because it
/// panics on a header name that isn't UTF-8.
pub(super) fn header<'a>(record: &'a BorrowedMessage<'_>, name: &CStr) -> Option<&'a [u8]> {
    let mut headers = null_mut();
    let mut value = null();
    let mut size = 0;
    // SAFETY: each pointer is used only after the call that sets it has succeeded. The record owns
    // what they point to.
    unsafe {
        check(c::rd_kafka_message_headers(record.ptr(), &mut headers)).ok()?;
        let status = c::rd_kafka_header_get_last(headers, name.as_ptr(), &mut value, &mut size);
        check(status).ok()?;
        slice(value.cast(), size)
    }
}

pub(super) fn check(error: c::rd_kafka_resp_err_t) -> Result<(), Code> {
    match error.into() {
        Code::NoError => Ok(()),
        code => Err(code),
    }
}

/// # Safety
/// `error` is null or valid.
pub(super) unsafe fn check_error(error: *const c::rd_kafka_error_t) -> Result<(), Code> {
    if error.is_null() {
        return Ok(());
    }
    // SAFETY: the caller guarantees that `error` is valid.
    check(unsafe { c::rd_kafka_error_code(error) })
}

/// Makes a slice from a C function that returns a pointer, and writes the length to an out
/// parameter.
///
/// # Safety
/// The array's owner outlives the result.
pub(super) unsafe fn array<'a, T>(get: impl FnOnce(*mut usize) -> *mut T) -> &'a [T] {
    let mut count = 0;
    let first = get(&mut count);
    // SAFETY: the caller guarantees that the array outlives the result.
    unsafe { slice(first, count) }.unwrap_or_default()
}

/// # Safety
/// `first` is null, or points to `count` elements that outlive the result.
pub(super) unsafe fn slice<'a, T>(first: *const T, count: usize) -> Option<&'a [T]> {
    if first.is_null() {
        return None;
    }
    // SAFETY: the caller guarantees `count` elements that outlive the result.
    Some(unsafe { std::slice::from_raw_parts(first, count) })
}

/// # Safety
/// `text` is null, or a C string that outlives the result.
pub(super) unsafe fn text<'a>(text: *const c_char) -> &'a CStr {
    if text.is_null() {
        return c"";
    }
    // SAFETY: the caller guarantees a C string that outlives the result.
    unsafe { CStr::from_ptr(text) }
}
