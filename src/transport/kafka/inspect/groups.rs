//! Finds the consumer groups of a topic. A group counts if it has committed an offset for the
//! topic, or if one of its members is assigned a partition of the topic.

use std::collections::BTreeMap;
use std::ffi::{CStr, CString};

use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::{Offset, TopicPartitionList, bindings as c};
use tokio::time::Instant;

use super::Inspector;
use crate::transport::kafka::client::TIMEOUT;
use crate::transport::kafka::names::is_bench_group;
use crate::transport::kafka::native::{Request, array, check_error, slice, text};
use crate::transport::profile::{Group, Groups};

/// The number of groups that are queried concurrently.
const GROUPS_IN_FLIGHT: usize = 50;

/// Finds the groups of the inspector's topic. A broker lists only the groups that the user may
/// describe, and doesn't say if there are others.
pub(super) fn describe(inspector: &Inspector) -> Groups {
    let deadline = Instant::now() + TIMEOUT;
    let listing = list_groups(inspector).unwrap_or_else(|code| Listing {
        names: Vec::new(),
        error: Some(code),
    });
    let partitions = match inspector.partition_list(&inspector.all_partitions(), Offset::Invalid) {
        Ok(partitions) => partitions,
        Err(code) => {
            return Groups {
                by_name: BTreeMap::new(),
                problem: Some(code.to_string()),
            };
        }
    };

    let mut by_name = BTreeMap::new();
    let mut error = listing.error;
    for names in listing.names.chunks(GROUPS_IN_FLIGHT) {
        if Instant::now() >= deadline {
            error = Some(Code::OperationTimedOut);
            break;
        }
        let queries: Vec<_> = names
            .iter()
            .map(|name| GroupQuery::send(inspector, name, &partitions))
            .collect();
        for (name, query) in names.iter().zip(queries) {
            let answer = query.answer(inspector);
            error = error.or(answer.error);
            if let Some(group) = answer.group {
                by_name.insert(name.to_string_lossy().into_owned(), group);
            }
        }
    }
    Groups {
        by_name,
        problem: error.map(|code| format!("not all groups could be asked: {code}")),
    }
}

/// The pending requests for one group's members and committed offsets.
struct GroupQuery<'a> {
    description: Request<'a>,
    committed_offsets: Request<'a>,
}

/// The result of a [`GroupQuery`]. Both fields may be set, if only one of its two requests failed.
struct GroupAnswer {
    /// The group, if it reads the topic.
    group: Option<Group>,
    error: Option<Code>,
}

impl<'a> GroupQuery<'a> {
    fn send(inspector: &'a Inspector, name: &CStr, partitions: &TopicPartitionList) -> Self {
        // SAFETY: the request copies the name.
        let description = Request::send(&inspector.admin, |client, options, queue| unsafe {
            c::rd_kafka_DescribeConsumerGroups(client, &mut name.as_ptr(), 1, options, queue);
        });
        // SAFETY: the request copies the name and the partitions.
        let committed_offsets = Request::send(&inspector.admin, |client, options, queue| unsafe {
            let mut wanted =
                c::rd_kafka_ListConsumerGroupOffsets_new(name.as_ptr(), partitions.ptr());
            c::rd_kafka_ListConsumerGroupOffsets(client, &mut wanted, 1, options, queue);
            c::rd_kafka_ListConsumerGroupOffsets_destroy(wanted);
        });
        Self {
            description,
            committed_offsets,
        }
    }

    /// Blocks until both requests are answered or have timed out.
    fn answer(self, inspector: &Inspector) -> GroupAnswer {
        let members = await_members(self.description, &inspector.topic);
        let offsets = await_offsets(self.committed_offsets);
        let first_error = members.err().or(offsets.as_ref().err().copied());
        // A missing group is no error, because the group may have ended since it was listed.
        let error = first_error.filter(|code| *code != Code::GroupIdNotFound);

        let members = members.unwrap_or_default();
        let offsets = offsets.unwrap_or_default();
        let group = if members.reading > 0 {
            Some(Group {
                members: members.reading,
                offsets,
            })
        } else if !offsets.is_empty() {
            Some(Group {
                members: members.waiting.min(inspector.metadata.partitions),
                offsets,
            })
        } else {
            None
        };
        GroupAnswer { group, error }
    }
}

struct Listing {
    names: Vec<CString>,
    /// The first error from a broker that failed to list its groups. `names` may then be
    /// incomplete.
    error: Option<Code>,
}

/// Lists the cluster's groups, except for the groups of benches.
fn list_groups(inspector: &Inspector) -> Result<Listing, Code> {
    // SAFETY: the answer is that of `ListConsumerGroups`, and owns the listings and errors.
    unsafe {
        let request = Request::send(&inspector.admin, |client, options, queue| {
            c::rd_kafka_ListConsumerGroups(client, options, queue);
        });
        let answer = request.answer()?;
        let listed =
            array(|count| c::rd_kafka_ListConsumerGroups_result_valid(answer.as_ptr(), count));
        let errors =
            array(|count| c::rd_kafka_ListConsumerGroups_result_errors(answer.as_ptr(), count));

        let names = listed
            .iter()
            .map(|group| text(c::rd_kafka_ConsumerGroupListing_group_id(*group)))
            .filter(|name| !is_bench_group(&name.to_string_lossy()))
            .map(CStr::to_owned)
            .collect();
        let error = errors.iter().find_map(|error| check_error(*error).err());
        Ok(Listing { names, error })
    }
}

#[derive(Clone, Copy, Default)]
struct Members {
    /// The number of members that are assigned a partition of the topic.
    reading: usize,
    /// The number of all members while the group is rebalancing, and otherwise 0. The group counts
    /// as rebalancing if no member has any partition.
    waiting: usize,
}

/// Waits for a group's description, and counts the group's members.
fn await_members(request: Request<'_>, topic: &str) -> Result<Members, Code> {
    let answer = request.answer()?;
    // SAFETY: the answer is that of `DescribeConsumerGroups`, and owns the description with its
    // members and their partitions.
    unsafe {
        let groups =
            array(|count| c::rd_kafka_DescribeConsumerGroups_result_groups(answer.as_ptr(), count));
        let group = *groups.first().ok_or(Code::BadMessage)?;
        check_error(c::rd_kafka_ConsumerGroupDescription_error(group))?;

        let member_count = c::rd_kafka_ConsumerGroupDescription_member_count(group);
        let mut reading = 0;
        let mut is_rebalancing = true;
        for index in 0..member_count {
            let member = c::rd_kafka_ConsumerGroupDescription_member(group, index);
            let assignment = c::rd_kafka_MemberDescription_assignment(member);
            let partitions = elements(c::rd_kafka_MemberAssignment_partitions(assignment));
            if !partitions.is_empty() {
                is_rebalancing = false;
            }
            let reads_topic = partitions
                .iter()
                .any(|partition| text(partition.topic).to_bytes() == topic.as_bytes());
            if reads_topic {
                reading += 1;
            }
        }
        let waiting = if is_rebalancing { member_count } else { 0 };
        Ok(Members { reading, waiting })
    }
}

/// Waits for a group's committed offsets. Partitions without a commit are left out.
fn await_offsets(request: Request<'_>) -> Result<BTreeMap<usize, i64>, Code> {
    let answer = request.answer()?;
    // SAFETY: the answer is that of `ListConsumerGroupOffsets`, and owns the result with its
    // partitions.
    unsafe {
        let groups = array(|count| {
            c::rd_kafka_ListConsumerGroupOffsets_result_groups(answer.as_ptr(), count)
        });
        let group = *groups.first().ok_or(Code::BadMessage)?;
        check_error(c::rd_kafka_group_result_error(group))?;
        let partitions = elements(c::rd_kafka_group_result_partitions(group)).iter();
        Ok(partitions
            .filter(|element| element.offset >= 0)
            .map(|element| (element.partition as usize, element.offset))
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
