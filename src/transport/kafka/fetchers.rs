//! The clients of one consumer, and which partitions each fetches.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::future::{join_all, select_all};
use futures::{FutureExt, StreamExt};
use rdkafka::consumer::{Consumer, ConsumerContext, StreamConsumer};
use rdkafka::error::KafkaResult;
use rdkafka::{Message, Offset};

use super::admin::{Offsets, offsets};
use super::client::{Client, blocking, close_all};
use super::progress::{Partitions, to_list};
use super::record::{RecordHeader, Records};

/// The most records and bytes that are taken from a client at once. The first of them waits for the
/// last.
const MAX_RECORDS: usize = 256;
const MAX_BYTES: usize = 256 << 10;

pub(super) type Fetcher<C> = Arc<Client<StreamConsumer<C>>>;

pub(super) struct Fetchers<C: ConsumerContext + 'static> {
    /// The clients, of which there is at least one.
    clients: Vec<Fetcher<C>>,
    /// The index of each partition's client. The first client fetches the partitions that aren't
    /// listed.
    client_of: Vec<usize>,
    /// Which client is asked first. They take turns, so that one client's backlog doesn't starve
    /// the others.
    turn: usize,
}

impl<C: ConsumerContext + 'static> Fetchers<C> {
    pub(super) fn new<E>(
        client_of: Vec<usize>,
        client: impl FnMut(usize) -> Result<Fetcher<C>, E>,
    ) -> Result<Self, E> {
        let last = client_of.iter().max().copied().unwrap_or(0);
        Ok(Self {
            clients: (0..=last).map(client).collect::<Result<_, _>>()?,
            client_of,
            turn: 0,
        })
    }

    /// The first client. A group's member has no other.
    pub(super) fn first(&self) -> &Fetcher<C> {
        &self.clients[0]
    }

    /// Makes the clients look up the partitions' leaders now. Otherwise a client learns of the
    /// leaders only at its next scan, up to a second later.
    pub(super) async fn find_leaders(&self, topic: &str, partitions: usize) {
        let ask = |client| {
            let topic = topic.to_owned();
            blocking(client, move |client: &Client<StreamConsumer<C>>| {
                offsets(&**client, &topic, 0..partitions as i32, Offset::End).is_ok()
            })
        };
        join_all(self.clients.iter().map(ask)).await;
    }

    pub(super) fn assign(&self, topic: &str, partitions: &Partitions) -> KafkaResult<()> {
        self.clients
            .iter()
            .enumerate()
            .try_for_each(|(index, client)| {
                let mut own = partitions.clone();
                own.retain(|partition, _| {
                    self.client_of
                        .get(*partition as usize)
                        .copied()
                        .unwrap_or(0)
                        == index
                });
                client.assign(&to_list(topic, &own)?)
            })
    }

    pub(super) fn unassign(&self) -> KafkaResult<()> {
        self.clients.iter().try_for_each(|client| client.unassign())
    }

    /// How far each partition was read. Partitions of which nothing was read are left out.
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

    /// Waits for a record, and takes those that have come with it. Cancel safe.
    pub(super) async fn fetch(
        &mut self,
        run: u32,
        fetched: &mut VecDeque<Records>,
    ) -> KafkaResult<()> {
        self.turn = (self.turn + 1) % self.clients.len();
        let (before, from) = self.clients.split_at(self.turn);
        let firsts = from
            .iter()
            .chain(before)
            .map(|client| StreamExt::into_future(client.stream()));
        let ((first, mut stream), ..) = select_all(firsts).await;
        let waiting = std::iter::from_fn(|| stream.next().now_or_never().flatten());
        let mut bytes = 0;
        for record in first.into_iter().chain(waiting).take(MAX_RECORDS) {
            let record = record?;
            let tag = RecordHeader::parse(&record).filter(|tag| tag.run == run);
            match fetched
                .back_mut()
                .filter(|last| last.is_continued_by(record.partition(), tag))
            {
                Some(last) => last.push(&record, tag),
                None => fetched.push_back(Records::new(&record, tag)),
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
