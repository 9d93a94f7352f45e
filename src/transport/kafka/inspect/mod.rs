//! Read-only access to a topic, for `s3mq profile`.
//!
//! This module uses librdkafka's C interface, since rdkafka can't return the timestamp of an
//! offset, read the offsets of other programs' groups, or fetch without a group.

#![allow(unsafe_code, reason = "rdkafka doesn't have these calls")]

mod fetch;
mod groups;

use std::collections::BTreeMap;
use std::ffi::CString;
use std::ops::Range;
use std::sync::Arc;

use rdkafka::admin::{AdminClient, ResourceSpecifier};
use rdkafka::client::DefaultClientContext;
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::{Offset, TopicPartitionList, bindings as c};
use tokio::time::Instant;

use super::Cluster;
use super::admin::Admin;
use super::client::{Client, RETRY_PAUSE, TIMEOUT, cannot, code_of, is_refusal};
use super::native::{Request, array, check};
use super::probe::Probe;
use crate::base::exit::Failure;
use crate::transport::profile::{
    Groups, OffsetTime, ReadError, ReadLimit, RecordRange, Source, TopicMetadata,
};

use fetch::Fetcher;

/// The maximum number of look-ups in flight. A broker answers requests sequentially, so with too
/// many, the last would time out.
const LOOKUPS_IN_FLIGHT: usize = 200;
/// The maximum number of requests in flight. A request has one look-up for each partition.
const MAX_REQUESTS_IN_FLIGHT: usize = 16;

/// The result of one `ListOffsets` request: the record found in each requested partition, if any.
type FoundRecords = Vec<Option<OffsetTime>>;

struct Inspector {
    admin: Arc<Client<AdminClient<DefaultClientContext>>>,
    fetcher: Fetcher,
    topic: String,
    metadata: TopicMetadata,
}

impl Cluster {
    pub(crate) async fn inspect(&self, topic: &str) -> Result<Box<dyn Source>, Failure> {
        let probe = Probe::new(&self.settings)?;
        probe.brokers().await?;
        let layout = probe.layout(topic).await?;
        let configuration = Admin::new(&self.settings)?
            .configuration(ResourceSpecifier::Topic(topic))
            .await;
        Ok(Box::new(Inspector {
            admin: Client::new(&self.settings.config(), DefaultClientContext)?,
            fetcher: Fetcher::new(&self.settings, CString::new(topic).unwrap_or_default())?,
            topic: topic.to_owned(),
            metadata: TopicMetadata {
                partitions: layout.leaders.len(),
                replicas: layout.replicas,
                configuration,
            },
        }))
    }
}

impl Inspector {
    fn all_partitions(&self) -> Vec<usize> {
        (0..self.metadata.partitions).collect()
    }

    /// Builds the partition list for a request, with the same `offset` for each of `partitions`.
    fn partition_list(
        &self,
        partitions: &[usize],
        offset: Offset,
    ) -> Result<TopicPartitionList, Code> {
        let mut list = TopicPartitionList::with_capacity(partitions.len());
        for partition in partitions {
            list.add_partition(&self.topic, *partition as i32)
                .set_offset(offset)
                .map_err(|error| code_of(&error))?;
        }
        Ok(list)
    }

    /// Looks up each of `targets` in each of `partitions`. A target is a time, the beginning or the
    /// end.
    fn look_up(
        &self,
        targets: &[Offset],
        partitions: &[usize],
    ) -> Result<Vec<FoundRecords>, Failure> {
        let requests_in_flight =
            (LOOKUPS_IN_FLIGHT / partitions.len().max(1)).clamp(1, MAX_REQUESTS_IN_FLIGHT);
        let mut found = Vec::new();
        for chunk in targets.chunks(requests_in_flight) {
            found.extend(self.look_up_with_retries(chunk, partitions)?);
        }
        Ok(found)
    }

    /// Retries the look-ups for up to [`TIMEOUT`], since they fail while a partition's leader
    /// changes.
    fn look_up_with_retries(
        &self,
        targets: &[Offset],
        partitions: &[usize],
    ) -> Result<Vec<FoundRecords>, Failure> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match self.try_to_look_up(targets, partitions) {
                Ok(found) => return Ok(found),
                Err(code) if is_refusal(code) || Instant::now() >= deadline => {
                    return Err(self.cannot_look_up(code));
                }
                Err(_) => std::thread::sleep(RETRY_PAUSE),
            }
        }
    }

    /// Sends a request for each target, and then waits for all the answers.
    fn try_to_look_up(
        &self,
        targets: &[Offset],
        partitions: &[usize],
    ) -> Result<Vec<FoundRecords>, Code> {
        let mut requests = Vec::new();
        for target in targets {
            let list = self.partition_list(partitions, *target)?;
            // SAFETY: the request copies the list.
            let request = Request::send(&self.admin, |client, options, queue| unsafe {
                c::rd_kafka_ListOffsets(client, list.ptr(), options, queue);
            });
            requests.push(request);
        }
        requests
            .into_iter()
            .map(|request| await_look_up(request, partitions, self.metadata.partitions))
            .collect()
    }

    fn cannot_look_up(&self, code: Code) -> Failure {
        cannot(
            &format!("look up offsets of the topic `{}`", self.topic),
            code,
        )
    }
}

/// Waits for the answer to a `ListOffsets` request for some `partitions` of a topic.
fn await_look_up(
    request: Request<'_>,
    partitions: &[usize],
    partition_count: usize,
) -> Result<FoundRecords, Code> {
    let answer = request.answer()?;
    let mut by_partition = BTreeMap::new();
    // SAFETY: the answer is that of `ListOffsets`, and owns the results.
    unsafe {
        for info in array(|count| c::rd_kafka_ListOffsets_result_infos(answer.as_ptr(), count)) {
            let result = &*c::rd_kafka_ListOffsetsResultInfo_topic_partition(*info);
            check(result.err)?;
            let partition = result.partition as usize;
            if partition >= partition_count {
                return Err(Code::BadMessage);
            }
            let record = OffsetTime {
                offset: result.offset,
                time_ms: c::rd_kafka_ListOffsetsResultInfo_timestamp(*info),
            };
            by_partition.insert(partition, record);
        }
    }

    let mut found = Vec::new();
    for partition in partitions {
        let record = *by_partition
            .get(partition)
            .ok_or(Code::LeaderNotAvailable)?;
        // A negative offset means that the broker has found no record.
        found.push((record.offset >= 0).then_some(record));
    }
    Ok(found)
}

impl Source for Inspector {
    fn now_ms(&self) -> i64 {
        s3mq_clock::wall_us() / 1000
    }

    fn metadata(&self) -> &TopicMetadata {
        &self.metadata
    }

    fn offsets(&self) -> Result<Vec<Range<i64>>, Failure> {
        let found = self.look_up(&[Offset::Beginning, Offset::End], &self.all_partitions())?;
        let starts = &found[0];
        let ends = &found[1];

        let mut ranges = Vec::new();
        for bounds in starts.iter().zip(ends) {
            let (Some(start), Some(end)) = bounds else {
                return Err(self.cannot_look_up(Code::OffsetNotAvailable));
            };
            ranges.push(start.offset.min(end.offset)..end.offset);
        }
        Ok(ranges)
    }

    fn first_since(
        &self,
        times_ms: &[i64],
        partitions: &[usize],
    ) -> Result<Vec<FoundRecords>, Failure> {
        // For a look-up by time, librdkafka expects the timestamp in the offset field.
        let targets: Vec<_> = times_ms.iter().map(|ms| Offset::Offset(*ms)).collect();
        self.look_up(&targets, partitions)
    }

    fn read(
        &self,
        partition: usize,
        offsets: Range<i64>,
        limit: ReadLimit,
    ) -> Result<RecordRange, ReadError> {
        let reason = match self.fetcher.read(partition as i32, offsets, limit) {
            Ok(records) => return Ok(records),
            Err(Code::TopicAuthorizationFailed) => "this user may not read the topic".to_owned(),
            Err(code) => format!("cannot fetch records: {code}"),
        };
        Err(ReadError { reason })
    }

    fn groups(&self) -> Groups {
        groups::describe(self)
    }
}
