//! Looks at a topic for `s3mq profile`. Every request here only reads.
//!
//! This module uses librdkafka's C interface, since rdkafka lacks the times of offsets, the offsets
//! of others' groups, and fetching without a group.

#![allow(unsafe_code, reason = "rdkafka doesn't have these calls")]

mod fetch;
mod groups;

use std::ffi::CString;
use std::ops::Range;
use std::sync::Arc;

use rdkafka::admin::{AdminClient, ResourceSpecifier};
use rdkafka::client::DefaultClientContext;
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::{Offset, TopicPartitionList, bindings as c};
use tokio::time::Instant;

use super::Cluster;
use super::admin::{Admin, Probe};
use super::client::{Client, RETRY_PAUSE, TIMEOUT, cannot, code_of, is_refusal};
use super::native::{Request, array, check};
use crate::exit::Failure;
use crate::profile::{Groups, OffsetTime, RecordRange, Source, TopicMetadata};

use fetch::Fetcher;

/// The look-ups that are sent at once. A broker answers one request after the other, and each must
/// not time out.
const LOOKUPS_IN_FLIGHT: usize = 200;

struct Inspector {
    admin: Arc<Client<AdminClient<DefaultClientContext>>>,
    fetcher: Fetcher,
    topic: String,
    shape: TopicMetadata,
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
            shape: TopicMetadata {
                partitions: layout.leaders.len(),
                replicas: layout.replicas,
                configuration,
            },
        }))
    }
}

impl Inspector {
    fn list(&self, partitions: &[usize], offset: Offset) -> Result<TopicPartitionList, Code> {
        let mut list = TopicPartitionList::with_capacity(partitions.len());
        for partition in partitions {
            list.add_partition(&self.topic, *partition as i32)
                .set_offset(offset)
                .map_err(|error| code_of(&error))?;
        }
        Ok(list)
    }

    /// Looks up offsets. Retries for up to [`TIMEOUT`], since leaders change.
    fn look_up(
        &self,
        places: &[Offset],
        partitions: &[usize],
    ) -> Result<Vec<Vec<Option<OffsetTime>>>, Failure> {
        let mut found = Vec::new();
        for places in places.chunks((LOOKUPS_IN_FLIGHT / partitions.len().max(1)).clamp(1, 16)) {
            let deadline = Instant::now() + TIMEOUT;
            found.extend(loop {
                match self.try_to_look_up(places, partitions) {
                    Ok(marks) => break marks,
                    Err(code) if is_refusal(code) || Instant::now() >= deadline => {
                        return Err(cannot(
                            &format!("look up offsets of the topic `{}`", self.topic),
                            code,
                        ));
                    }
                    Err(_) => std::thread::sleep(RETRY_PAUSE),
                }
            });
        }
        Ok(found)
    }

    fn try_to_look_up(
        &self,
        places: &[Offset],
        partitions: &[usize],
    ) -> Result<Vec<Vec<Option<OffsetTime>>>, Code> {
        let send = |place: &Offset| {
            let list = self.list(partitions, *place)?;
            // SAFETY: the list is copied.
            Ok(Request::send(
                &self.admin,
                |client, options, queue| unsafe {
                    c::rd_kafka_ListOffsets(client, list.ptr(), options, queue);
                },
            ))
        };
        let marks = |request: Request<'_>| {
            let (answer, mut marks) = (request.answer()?, vec![None; self.shape.partitions]);
            // SAFETY: the answer is of this kind, and owns the results.
            unsafe {
                for info in
                    array(|count| c::rd_kafka_ListOffsets_result_infos(answer.event(), count))
                {
                    let found = &*c::rd_kafka_ListOffsetsResultInfo_topic_partition(*info);
                    check(found.err)?;
                    let time_ms = c::rd_kafka_ListOffsetsResultInfo_timestamp(*info);
                    let mark = marks
                        .get_mut(found.partition as usize)
                        .ok_or(Code::BadMessage)?;
                    *mark = Some((found.offset >= 0).then_some(OffsetTime {
                        offset: found.offset,
                        time_ms,
                    }));
                }
            }
            partitions
                .iter()
                .map(|at| marks[*at].ok_or(Code::LeaderNotAvailable))
                .collect()
        };
        let requests = places.iter().map(send).collect::<Result<Vec<_>, Code>>()?;
        requests.into_iter().map(marks).collect()
    }
}

impl Source for Inspector {
    fn now_ms(&self) -> i64 {
        s3mq_clock::wall_us() / 1000
    }

    fn shape(&self) -> &TopicMetadata {
        &self.shape
    }

    fn offsets(&self) -> Result<Vec<Range<i64>>, Failure> {
        let found = self.look_up(
            &[Offset::Beginning, Offset::End],
            &Vec::from_iter(0..self.shape.partitions),
        )?;
        let ranges = found[0].iter().zip(&found[1]).map(|(start, end)| {
            start
                .zip(*end)
                .map(|(start, end)| start.offset.min(end.offset)..end.offset)
        });
        let ranges: Option<_> = ranges.collect();
        ranges.ok_or_else(|| {
            cannot(
                &format!("look up offsets of the topic `{}`", self.topic),
                Code::OffsetNotAvailable,
            )
        })
    }

    fn first_since(
        &self,
        times_ms: &[i64],
        partitions: &[usize],
    ) -> Result<Vec<Vec<Option<OffsetTime>>>, Failure> {
        self.look_up(
            &Vec::from_iter(times_ms.iter().map(|ms| Offset::Offset(*ms))),
            partitions,
        )
    }

    fn read(
        &self,
        partition: usize,
        offsets: Range<i64>,
        max_records: usize,
        max_bytes: usize,
    ) -> Result<RecordRange, String> {
        self.fetcher
            .read(partition as i32, offsets, max_records, max_bytes)
            .map_err(|code| match code {
                Code::TopicAuthorizationFailed => "this user may not read the topic".to_owned(),
                code => format!("cannot fetch records: {code}"),
            })
    }

    fn groups(&self) -> Groups {
        groups::describe(self)
    }
}
