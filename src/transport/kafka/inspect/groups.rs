//! The consumer groups of a topic: those that have committed an offset of it, or have a member with
//! a partition of it.

use std::collections::BTreeMap;
use std::ffi::{CStr, CString};

use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::{Offset, bindings as c};
use tokio::time::Instant;

use super::Inspector;
use crate::profile::{Group, Groups};
use crate::transport::kafka::client::TIMEOUT;
use crate::transport::kafka::names::is_bench_group;
use crate::transport::kafka::native::{Request, array, check_error, slice, text};

const IN_FLIGHT: usize = 50;

/// A broker lists only the groups that the user may describe, and doesn't say if there are others.
pub(super) fn describe(inspector: &Inspector) -> Groups {
    let deadline = Instant::now() + TIMEOUT;
    let mut groups = Groups::default();
    let (names, listed) = list(inspector).unwrap_or_else(|code| (Vec::new(), Err(code)));
    let mut failure = listed.err();
    let partitions = inspector.list(
        &Vec::from_iter(0..inspector.shape.partitions),
        Offset::Invalid,
    );
    let partitions = match partitions {
        Ok(partitions) => partitions,
        Err(code) => {
            return Groups {
                problem: Some(code.to_string()),
                ..groups
            };
        }
    };
    for names in names.chunks(IN_FLIGHT) {
        if Instant::now() >= deadline {
            failure = Some(Code::OperationTimedOut);
            break;
        }
        // SAFETY: each request copies its arguments.
        let send = |name: &CString| unsafe {
            let described = Request::send(&inspector.admin, |client, options, queue| {
                c::rd_kafka_DescribeConsumerGroups(client, &mut name.as_ptr(), 1, options, queue);
            });
            let committed = Request::send(&inspector.admin, |client, options, queue| {
                let mut wanted =
                    c::rd_kafka_ListConsumerGroupOffsets_new(name.as_ptr(), partitions.ptr());
                c::rd_kafka_ListConsumerGroupOffsets(client, &mut wanted, 1, options, queue);
                c::rd_kafka_ListConsumerGroupOffsets_destroy(wanted);
            });
            (described, committed)
        };
        for (name, (described, committed)) in
            names.iter().zip(Vec::from_iter(names.iter().map(send)))
        {
            let (members, offsets) = (members(described, &inspector.topic), offsets(committed));
            // A group may have ended since it was listed.
            let error = members.err().or(offsets.as_ref().err().copied());
            failure = failure.or(error.filter(|code| *code != Code::GroupIdNotFound));
            let offsets = offsets.unwrap_or_default();
            let Members { reading, waiting } = members.unwrap_or_default();
            if reading > 0 || !offsets.is_empty() {
                let members = if reading > 0 {
                    reading
                } else {
                    waiting.min(inspector.shape.partitions)
                };
                groups.by_name.insert(
                    name.to_string_lossy().into_owned(),
                    Group { members, offsets },
                );
            }
        }
    }
    Groups {
        problem: failure.map(|code| format!("not all groups could be asked: {code}")),
        ..groups
    }
}

/// The names of the groups, and whether all brokers answered.
fn list(inspector: &Inspector) -> Result<(Vec<CString>, Result<(), Code>), Code> {
    // SAFETY: the answer is of this kind, and owns the listings and errors.
    unsafe {
        let request = Request::send(&inspector.admin, |client, options, queue| {
            c::rd_kafka_ListConsumerGroups(client, options, queue);
        });
        let answer = request.answer()?;
        let listed =
            array(|count| c::rd_kafka_ListConsumerGroups_result_valid(answer.event(), count));
        let errors =
            array(|count| c::rd_kafka_ListConsumerGroups_result_errors(answer.event(), count));
        let names = listed
            .iter()
            .map(|group| text(c::rd_kafka_ConsumerGroupListing_group_id(*group)));
        let names = names
            .filter(|name| !is_bench_group(&name.to_string_lossy()))
            .map(CStr::to_owned);
        Ok((
            names.collect(),
            errors.iter().try_for_each(|error| check_error(*error)),
        ))
    }
}

#[derive(Clone, Copy, Default)]
struct Members {
    /// The number of members that have a partition of the topic.
    reading: usize,
    /// The number of all members if none has any partition, which means that the group is
    /// rebalancing.
    waiting: usize,
}

fn members(described: Request<'_>, topic: &str) -> Result<Members, Code> {
    let answer = described.answer()?;
    // SAFETY: the answer is of this kind, and owns the description with its members and their
    // partitions.
    unsafe {
        let groups =
            array(|count| c::rd_kafka_DescribeConsumerGroups_result_groups(answer.event(), count));
        let group = *groups.first().ok_or(Code::BadMessage)?;
        check_error(c::rd_kafka_ConsumerGroupDescription_error(group))?;
        let assigned = Vec::from_iter(
            (0..c::rd_kafka_ConsumerGroupDescription_member_count(group)).map(|at| {
                let member = c::rd_kafka_ConsumerGroupDescription_member(group, at);
                elements(c::rd_kafka_MemberAssignment_partitions(
                    c::rd_kafka_MemberDescription_assignment(member),
                ))
            }),
        );
        let is_ours = |partition: &c::rd_kafka_topic_partition_t| {
            text(partition.topic).to_bytes() == topic.as_bytes()
        };
        Ok(Members {
            reading: assigned
                .iter()
                .filter(|partitions| partitions.iter().any(is_ours))
                .count(),
            waiting: if assigned.iter().all(|partitions| partitions.is_empty()) {
                assigned.len()
            } else {
                0
            },
        })
    }
}

fn offsets(committed: Request<'_>) -> Result<BTreeMap<usize, i64>, Code> {
    let answer = committed.answer()?;
    // SAFETY: the answer is of this kind, and owns the result with its partitions.
    unsafe {
        let groups = array(|count| {
            c::rd_kafka_ListConsumerGroupOffsets_result_groups(answer.event(), count)
        });
        let group = *groups.first().ok_or(Code::BadMessage)?;
        check_error(c::rd_kafka_group_result_error(group))?;
        let partitions = elements(c::rd_kafka_group_result_partitions(group)).iter();
        Ok(partitions
            .filter(|one| one.offset >= 0)
            .map(|one| (one.partition as usize, one.offset))
            .collect())
    }
}

/// # Safety
/// `list` is null, or outlives the result.
unsafe fn elements<'a>(
    list: *const c::rd_kafka_topic_partition_list_t,
) -> &'a [c::rd_kafka_topic_partition_t] {
    // SAFETY: the caller guarantees that `list` is null or outlives the result.
    unsafe {
        list.as_ref()
            .and_then(|list| slice(list.elems, list.cnt as usize))
            .unwrap_or_default()
    }
}
