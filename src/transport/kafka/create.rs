//! Creates a topic through librdkafka's C interface. rdkafka drops the words of a refusal, and only they say what a policy
//! wants.

#![allow(unsafe_code, reason = "rdkafka doesn't pass on the broker's message")]

use std::ffi::{CStr, CString};
use std::ptr::null_mut;

use rdkafka::admin::AdminClient;
use rdkafka::bindings as c;
use rdkafka::client::DefaultClientContext;
use rdkafka::error::RDKafkaErrorCode as Code;

use super::client::{Refusal, TIMEOUT};

/// Blocks until the broker has answered. Only asks whether it could, if `is_trial`.
pub(super) fn create_topic(
    admin: &AdminClient<DefaultClientContext>,
    name: &str,
    (partitions, replicas): (usize, usize),
    is_trial: bool,
) -> Result<(), Refusal> {
    let name = CString::new(name).map_err(|_| Code::InvalidTopic)?;
    let (client, timeout_ms) = (admin.inner().native_ptr(), TIMEOUT.as_millis() as i32);
    // SAFETY: the client outlives the call, and errors need no buffer of size 0. All that is made here is destroyed once,
    // after its last use. The request times out, so the queue gets its one event, which owns the results and their texts.
    unsafe {
        let mut topic =
            c::rd_kafka_NewTopic_new(name.as_ptr(), partitions as i32, replicas as i32, null_mut(), 0);
        if topic.is_null() {
            return Err(Code::InvalidArgument.into());
        }
        c::rd_kafka_NewTopic_set_config(topic, c"cleanup.policy".as_ptr(), c"delete".as_ptr());
        let options =
            c::rd_kafka_AdminOptions_new(client, c::rd_kafka_admin_op_t::RD_KAFKA_ADMIN_OP_CREATETOPICS);
        c::rd_kafka_AdminOptions_set_request_timeout(options, timeout_ms, null_mut(), 0);
        c::rd_kafka_AdminOptions_set_operation_timeout(options, timeout_ms, null_mut(), 0);
        c::rd_kafka_AdminOptions_set_validate_only(options, is_trial.into(), null_mut(), 0);
        let queue = c::rd_kafka_queue_new(client);
        c::rd_kafka_CreateTopics(client, &mut topic, 1, options, queue);
        let event = c::rd_kafka_queue_poll(queue, -1);
        let (mut count, mut refusal) = (0, Refusal::from(Code::Fail));
        if !event.is_null() {
            refusal.code = c::rd_kafka_event_error(event).into();
            if refusal.code == Code::NoError {
                let results = c::rd_kafka_CreateTopics_result_topics(event, &mut count);
                refusal.code = Code::BadMessage;
                if count > 0 {
                    refusal.code = c::rd_kafka_topic_result_error(*results).into();
                    let said = c::rd_kafka_topic_result_error_string(*results);
                    if !said.is_null() {
                        refusal.said =
                            CStr::from_ptr(said).to_string_lossy().trim().replace(char::is_control, " ");
                    }
                }
            }
            c::rd_kafka_event_destroy(event);
        }
        c::rd_kafka_queue_destroy(queue);
        c::rd_kafka_AdminOptions_destroy(options);
        c::rd_kafka_NewTopic_destroy(topic);
        if refusal.code == Code::NoError { Ok(()) } else { Err(refusal) }
    }
}
