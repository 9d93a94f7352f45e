//! The clients of one consumer, and which partitions each fetches.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::future::{join_all, select_all};
use futures::{FutureExt, StreamExt};
use rdkafka::consumer::{Consumer, ConsumerContext, StreamConsumer};
use rdkafka::error::KafkaResult;
use rdkafka::{Message, Offset};

use super::client::{Client, blocking, close_all};
use super::probe::{Offsets, query_offsets};
use super::progress::{Partitions, to_list};
use super::record::{RecordHeader, Records};

/// The maximum number of records, and of bytes, to take from a client at once. The limits are low,
/// because the first record isn't delivered until the last has been taken.
const MAX_RECORDS: usize = 256;
const MAX_BYTES: usize = 256 << 10;

pub(super) type Fetcher<C> = Arc<Client<StreamConsumer<C>>>;

pub(super) struct Fetchers<C: ConsumerContext + 'static> {
    /// The clients, of which there is at least one.
    clients: Vec<Fetcher<C>>,
    /// The index of each partition's client. The first client fetches the partitions that aren't
    /// listed.
    client_of: Vec<usize>,
    /// The index of the client that is polled first. It rotates, so that one client's backlog
    /// doesn't starve the others.
    turn: usize,
}

impl<C: ConsumerContext + 'static> Fetchers<C> {
    pub(super) fn new<E>(
        client_of: Vec<usize>,
        make_client: impl FnMut(usize) -> Result<Fetcher<C>, E>,
    ) -> Result<Self, E> {
        let last = client_of.iter().max().copied().unwrap_or(0);
        Ok(Self {
            clients: (0..=last).map(make_client).collect::<Result<_, _>>()?,
            client_of,
            turn: 0,
        })
    }

    /// The first client. A member of a consumer group has only this client.
    pub(super) fn first(&self) -> &Fetcher<C> {
        &self.clients[0]
    }

    /// Makes the clients look up the partitions' leaders now. Otherwise a client learns of the
    /// leaders only at its next scan, up to a second later.
    pub(super) async fn find_leaders(&self, topic: &str, partitions: usize) {
        let requests = self.clients.iter().map(|client| {
            let topic = topic.to_owned();
            blocking(client, move |client| {
                // The result is ignored. The query only forces the client to discover the leaders.
                let _ = query_offsets(&**client, &topic, 0..partitions as i32, Offset::End);
            })
        });
        join_all(requests).await;
    }

    /// Assigns each of `partitions` to the client that is responsible for it.
    pub(super) fn assign(&self, topic: &str, partitions: &Partitions) -> KafkaResult<()> {
        for (index, client) in self.clients.iter().enumerate() {
            let mut share = partitions.clone();
            share.retain(|partition, _| self.client_index(*partition) == index);
            client.assign(&to_list(topic, &share)?)?;
        }
        Ok(())
    }

    fn client_index(&self, partition: i32) -> usize {
        self.client_of.get(partition as usize).copied().unwrap_or(0)
    }

    pub(super) fn unassign(&self) -> KafkaResult<()> {
        for client in &self.clients {
            client.unassign()?;
        }
        Ok(())
    }

    /// The offset of the next record to read in each partition. Partitions from which nothing was
    /// read are left out.
    pub(super) fn positions(&self) -> Offsets {
        let mut positions = Offsets::new();
        for client in &self.clients {
            for position in client.position().unwrap_or_default().elements() {
                if let Offset::Offset(offset) = position.offset() {
                    positions.insert(position.partition(), offset);
                }
            }
        }
        positions
    }

    /// Waits for a record from any client, and appends it to `fetched`, together with further
    /// records that the same client has ready. A record whose run id isn't `run` is treated as if
    /// another program had written it. Cancel safe.
    pub(super) async fn fetch(
        &mut self,
        run: u32,
        fetched: &mut VecDeque<Records>,
    ) -> KafkaResult<()> {
        self.turn = (self.turn + 1) % self.clients.len();
        let (asked_last, asked_first) = self.clients.split_at(self.turn);
        let next_records = asked_first
            .iter()
            .chain(asked_last)
            .map(|client| StreamExt::into_future(client.stream()));
        let ((first, mut stream), ..) = select_all(next_records).await;
        let ready = std::iter::from_fn(|| stream.next().now_or_never().flatten());

        let mut bytes = 0;
        for record in first.into_iter().chain(ready).take(MAX_RECORDS) {
            let record = record?;
            let header = RecordHeader::parse(&record).filter(|header| header.run == run);
            if let Some(last) = fetched.back_mut()
                && last.is_continued_by(record.partition(), header)
            {
                last.push(&record, header);
            } else {
                fetched.push_back(Records::new(&record, header));
            }
            bytes += record.payload_len();
            if bytes >= MAX_BYTES {
                break;
            }
        }
        Ok(())
    }
}

impl<C: ConsumerContext + 'static> Drop for Fetchers<C> {
    fn drop(&mut self) {
        close_all(&mut self.clients);
    }
}
