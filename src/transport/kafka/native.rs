//! What rdkafka lacks of librdkafka's C interface: admin requests, of which several can be on their
//! way, the queues that bring events, and headers of any name.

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

pub(super) struct Queue<'a>(pub(super) *mut c::rd_kafka_queue_t, PhantomData<&'a ()>);

impl<'a> Queue<'a> {
    pub(super) fn new<C: rdkafka::ClientContext>(client: &'a rdkafka::client::Client<C>) -> Self {
        // SAFETY: the client outlives the queue.
        Self(
            unsafe { c::rd_kafka_queue_new(client.native_ptr()) },
            PhantomData,
        )
    }

    pub(super) fn next(&self, timeout_ms: i32) -> Option<Event<'a>> {
        // SAFETY: the queue exists until it is dropped.
        let event = unsafe { c::rd_kafka_queue_poll(self.0, timeout_ms) };
        (!event.is_null()).then(|| Event(event, PhantomData))
    }
}

impl Drop for Queue<'_> {
    fn drop(&mut self) {
        // SAFETY: this is the queue's only owner. A request that is still on its way has a
        // reference of its own.
        unsafe { c::rd_kafka_queue_destroy(self.0) }
    }
}

pub(super) struct Event<'a>(*mut c::rd_kafka_event_t, PhantomData<&'a ()>);

impl Event<'_> {
    pub(super) fn event(&self) -> *mut c::rd_kafka_event_t {
        self.0
    }
}

impl Drop for Event<'_> {
    fn drop(&mut self) {
        // SAFETY: this is the event's only owner.
        unsafe { c::rd_kafka_event_destroy(self.0) }
    }
}

pub(super) struct Request<'a>(Queue<'a>);

impl<'a> Request<'a> {
    /// Sends an admin request. `call` gets the client, the options and the queue for the answer.
    pub(super) fn send(
        admin: &'a AdminClient<DefaultClientContext>,
        call: impl FnOnce(*mut c::rd_kafka_t, *mut c::rd_kafka_AdminOptions_t, *mut c::rd_kafka_queue_t),
    ) -> Self {
        let (client, queue) = (admin.inner().native_ptr(), Queue::new(admin.inner()));
        // SAFETY: a request copies its options, and an error needs no buffer of size 0.
        unsafe {
            let options =
                c::rd_kafka_AdminOptions_new(client, c::rd_kafka_admin_op_t::RD_KAFKA_ADMIN_OP_ANY);
            c::rd_kafka_AdminOptions_set_request_timeout(
                options,
                TIMEOUT.as_millis() as i32,
                null_mut(),
                0,
            );
            call(client, options, queue.0);
            c::rd_kafka_AdminOptions_destroy(options);
        }
        Self(queue)
    }

    /// Blocks until the request is answered or has timed out.
    pub(super) fn answer(self) -> Result<Event<'a>, Code> {
        let answer = self
            .0
            .next(2 * TIMEOUT.as_millis() as i32)
            .ok_or(Code::OperationTimedOut)?;
        // SAFETY: the event exists.
        check(unsafe { c::rd_kafka_event_error(answer.0) }).map(|()| answer)
    }
}

/// Creates a topic, and blocks until the broker has answered. With `is_trial`, only asks whether
/// the topic could be created. rdkafka's own call drops the broker's error message, which alone
/// says what a policy requires.
pub(super) fn create_topic(
    admin: &AdminClient<DefaultClientContext>,
    name: &str,
    (partitions, replicas): (usize, usize),
    is_trial: bool,
) -> Result<(), Refusal> {
    let name = CString::new(name).map_err(|_| Code::InvalidTopic)?;
    // SAFETY: errors need no buffer of size 0. The request copies the topic, and its answer owns
    // the results and their texts.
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
            c::rd_kafka_AdminOptions_set_validate_only(options, is_trial.into(), null_mut(), 0);
            c::rd_kafka_CreateTopics(client, &mut topic, 1, options, queue);
        });
        c::rd_kafka_NewTopic_destroy(topic);
        let answer = request.answer()?;
        let results = array(|count| c::rd_kafka_CreateTopics_result_topics(answer.0, count));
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

/// The value of a record's last header with this name. rdkafka's own access panics at a name that
/// isn't UTF-8.
pub(super) fn header<'a>(record: &'a BorrowedMessage<'_>, name: &CStr) -> Option<&'a [u8]> {
    let (mut headers, mut value, mut size) = (null_mut(), null(), 0);
    // SAFETY: each pointer is used only after the call that sets it has succeeded. The record owns
    // what they point to.
    unsafe {
        check(c::rd_kafka_message_headers(record.ptr(), &mut headers)).ok()?;
        check(c::rd_kafka_header_get_last(
            headers,
            name.as_ptr(),
            &mut value,
            &mut size,
        ))
        .ok()?;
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
    // SAFETY: the caller guarantees that `error` is null or valid.
    if error.is_null() {
        Ok(())
    } else {
        check(unsafe { c::rd_kafka_error_code(error) })
    }
}

/// The array that `get` returns, with the length that it writes.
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
/// `first` is null, or points to so many elements that outlive the result.
pub(super) unsafe fn slice<'a, T>(first: *const T, count: usize) -> Option<&'a [T]> {
    // SAFETY: the caller guarantees `count` elements that outlive the result.
    (!first.is_null()).then(|| unsafe { std::slice::from_raw_parts(first, count) })
}

/// # Safety
/// `text` is null, or a C string that outlives the result.
pub(super) unsafe fn text<'a>(text: *const c_char) -> &'a CStr {
    // SAFETY: the caller guarantees a C string that outlives the result.
    if text.is_null() {
        c""
    } else {
        unsafe { CStr::from_ptr(text) }
    }
}
