//! Receives all partitions of a topic, or those that a consumer group assigns.
//!
//! A member is ready with its first assignment: the group rebalances eagerly, so once the last
//! member has its partitions, all have theirs. It stays until the whole group is done, since its
//! leaving would stop the others.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use async_trait::async_trait;
use futures::future::BoxFuture;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::types::RDKafkaRespErr;
use rdkafka::{ClientContext, Offset, TopicPartitionList};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};

use super::admin::{ATTEMPT, Offsets, Probe, offsets};
use super::client::{Client, RETRY_PAUSE, blocking, cannot, code_of, is_refusal};
use super::fetchers::{Fetcher, Fetchers};
use super::limits::{StatsWatcher, watched};
use super::names::Address;
use super::partitions::readers;
use super::progress::{Partitions, Progress, from_list, to_list};
use super::record::{Kind, Records};
use super::{KafkaTopic, ReceiveError};
use crate::exit::Failure;
use crate::measure::Follows;
use crate::model::config::ConsumerArgs;
use crate::model::events::{Activity, Ended, SubscriptionSummary};
use crate::model::kafka::KafkaLimits;
use crate::output::console::warn;
use crate::output::metrics;
use crate::transport::{Closed, EndOfStream, Health, Lost, Received, Receiver, Seen, Until};
use s3mq_clock::Anchor;
use s3mq_queue::StartAt;

pub(super) struct TopicReceiver {
    /// This channel is dropped before the client of a member, which then leaves its group without
    /// us.
    rebalances: mpsc::UnboundedReceiver<Rebalance>,
    /// The change that is under way. It is kept here, since `next` may be cancelled.
    change: Option<BoxFuture<'static, KafkaResult<Change>>>,
    clients: Fetchers<Callbacks>,
    address: Address,
    anchor: Anchor,
    follows: Follows,
    /// Where each partition is begun unless the group has an offset.
    starts: Partitions,
    reading: Reading,
    fetched: VecDeque<Records>,
    has_joined: bool,
    /// Whether this consumer's own partitions are done.
    is_through: bool,
    /// Whether more messages are to come, for the metric of the lag.
    is_awaiting: Arc<AtomicBool>,
    missed: u64,
    activity: Activity,
    cold_open: Duration,
}

struct Reading {
    assigned: Partitions,
    /// Where the partitions ended when the consumer began, or went on after its pause.
    backlog: Offsets,
    watch: Arc<StatsWatcher>,
}

impl Reading {
    fn is_behind(&self, partitions: &Partitions) -> bool {
        partitions
            .iter()
            .any(|(partition, progress)| Some(&progress.offset) < self.backlog.get(partition))
    }
}

impl Health for Reading {
    fn has_backlog(&self) -> bool {
        self.is_behind(&self.assigned)
    }

    fn limits(&self) -> KafkaLimits {
        self.watch.limits()
    }
}

enum Change {
    Assigned(Partitions),
    Resumed { at_us: i64, backlog: Offsets },
}

impl TopicReceiver {
    pub(super) async fn open(
        topic: &KafkaTopic,
        args: &ConsumerArgs,
        anchor: &Anchor,
    ) -> Result<Self, Failure> {
        let (KafkaTopic { settings, address }, began) = (topic, Instant::now());
        let start = match args.start {
            StartAt::Earliest if !address.is_of_a_bench() => Offset::Beginning,
            StartAt::Earliest | StartAt::Latest => Offset::End,
            _ => {
                return Err(Failure::usage(
                    "Kafka has no versions, and s3mq can't start it from a time; give --start earliest or latest",
                ));
            }
        };
        let probe = Probe::new(settings)?;
        probe.brokers().await?;
        let backlog = probe.offsets(&address.topic, Offset::End).await?;
        let starts = probe.offsets(&address.topic, start).await?;
        let group = args
            .subscription
            .subscription
            .as_ref()
            .map(|name| address.group(name));
        let follows = match group {
            Some(_) => Follows::APart,
            None if address.is_of_a_bench() || starts.values().all(|offset| *offset == 0) => {
                Follows::All
            }
            None => Follows::FromTheFirst,
        };
        let (to_receiver, rebalances) = mpsc::unbounded_channel();
        let watch = Arc::new(StatsWatcher::new(settings));
        // librdkafka wants a group's name even from a consumer that never joins or commits.
        let name = group.as_deref().unwrap_or("s3mq");
        // A member is one client, since the group would count each.
        let client_of = if group.is_some() {
            Vec::new()
        } else {
            readers(&probe.layout(&address.topic).await?.leaders)
        };
        let clients = Fetchers::new(client_of, |index| {
            // A quota throttles all clients alike, so the statistics of one client are enough to
            // show it.
            let mut config = if index == 0 {
                watched(settings, 1, starts.len())
            } else {
                settings.config()
            };
            Client::new(
                config.set("group.id", name),
                Callbacks {
                    to_receiver: to_receiver.clone(),
                    watch: watch.clone(),
                },
            )
        })?;
        let at = |(partition, offset)| {
            (
                partition,
                Progress {
                    offset,
                    ..Progress::default()
                },
            )
        };
        let mut receiver = Self {
            rebalances,
            change: None,
            clients,
            address: address.clone(),
            anchor: anchor.clone(),
            follows,
            starts: starts.into_iter().map(at).collect(),
            reading: Reading {
                assigned: Partitions::new(),
                backlog,
                watch,
            },
            fetched: VecDeque::new(),
            has_joined: false,
            is_through: false,
            is_awaiting: Arc::default(),
            missed: 0,
            activity: Activity::default(),
            cold_open: Duration::ZERO,
        };
        match timeout(args.wait_timeout_seconds.as_duration(), receiver.join()).await {
            Ok(joined) => joined.map_err(|error| receiver.failure(&error))?,
            Err(_) => {
                return Err(cannot(
                    &format!("join the group `{name}`"),
                    Code::OperationTimedOut,
                ));
            }
        }
        let is_awaiting = receiver.is_awaiting.clone();
        metrics::watch_transport(move || is_awaiting.load(Relaxed));
        Ok(Self {
            cold_open: began.elapsed(),
            ..receiver
        })
    }

    async fn join(&mut self) -> KafkaResult<()> {
        self.clients
            .find_leaders(&self.address.topic, self.starts.len())
            .await;
        if !self.is_member() {
            return self.apply(Change::Assigned(self.starts.clone())).map(drop);
        }
        self.clients.first().subscribe(&[&self.address.topic])?;
        while !self.has_joined {
            self.step().await?;
        }
        Ok(())
    }

    fn is_member(&self) -> bool {
        self.follows == Follows::APart
    }

    fn failure(&self, error: &KafkaError) -> Failure {
        cannot(
            &format!("read the topic `{}`", self.address.topic),
            code_of(error),
        )
    }

    /// Does the next thing that there is to do. Cancel safe.
    async fn step(&mut self) -> KafkaResult<Option<Received<Records>>> {
        if let Some(change) = &mut self.change {
            let change = change.await;
            self.change = None;
            return self.apply(change?);
        }
        if let Some(records) = self.fetched.pop_front() {
            return Ok(self.deliver(records));
        }
        tokio::task::consume_budget().await;
        tokio::select! {
            biased;
            Some(rebalance) = self.rebalances.recv() => self.rebalance(rebalance)?,
            fetched = self.clients.fetch(self.address.run, &mut self.fetched) => {
                fetched.or_else(|error| self.tolerate(error))?;
            }
        }
        Ok(None)
    }

    /// Passes on only the errors from which the client can't recover by itself.
    fn tolerate(&self, error: KafkaError) -> KafkaResult<()> {
        match code_of(&error) {
            Code::GroupAuthorizationFailed if !self.is_member() => {}
            // The handshake has worked before, so a broker went away in the middle of this one.
            Code::SSL | Code::Authentication => tracing::warn!("{error}"),
            code if is_refusal(code) || matches!(error, KafkaError::MessageConsumptionFatal(_)) => {
                return Err(error);
            }
            _ => tracing::info!("{error}"),
        }
        Ok(())
    }

    fn deliver(&mut self, records: Records) -> Option<Received<Records>> {
        let progress = self.reading.assigned.get_mut(&records.partition)?;
        let Some(tag) = records.tag else {
            progress.pass(&records);
            return None;
        };
        let by = tag.writer.stream(records.partition);
        if let Some(numbers) = progress.skip_to(tag) {
            self.missed = self.missed.saturating_add(numbers.end - numbers.start);
            self.fetched.push_front(records);
            return Some(Received::Skipped(by, numbers));
        }
        if tag.kind == Kind::Message {
            return Some(Received::Batch(records));
        }
        progress.pass(&records);
        let end = EndOfStream {
            by,
            count: tag.number,
            committed_us: None,
            version: records.last_offset as u64,
        };
        (tag.kind == Kind::End).then_some(Received::End(end))
    }

    fn rebalance(&mut self, rebalance: Rebalance) -> KafkaResult<()> {
        let Rebalance::Assign(partitions) = rebalance else {
            self.commit();
            self.reading.assigned.clear();
            self.has_joined = false;
            return self.clients.unassign();
        };
        let start = |partition| {
            (
                partition,
                self.starts.get(&partition).cloned().unwrap_or_default(),
            )
        };
        let starts: Partitions = partitions.into_iter().map(start).collect();
        let (client, topic) = (self.clients.first().clone(), self.address.topic.clone());
        self.change = Some(Box::pin(async move {
            loop {
                match committed(&client, &topic, starts.clone()).await {
                    Err(error) if !is_refusal(code_of(&error)) => sleep(RETRY_PAUSE).await,
                    answer => return answer.map(Change::Assigned),
                }
            }
        }));
        Ok(())
    }

    fn apply(&mut self, change: Change) -> KafkaResult<Option<Received<Records>>> {
        let received = match change {
            Change::Assigned(partitions) => {
                (self.reading.assigned, self.has_joined) = (partitions, true);
                None
            }
            Change::Resumed { at_us, backlog } => {
                self.reading.backlog = backlog;
                Some(Received::Resumed(at_us))
            }
        };
        self.clients
            .assign(&self.address.topic, &self.reading.assigned)?;
        Ok(received)
    }

    /// Moves past the markers of others' transactions, which have offsets but aren't delivered.
    fn pass_markers(&mut self) {
        // Otherwise the client is ahead by records that are still to be counted.
        if !self.fetched.is_empty() || self.change.is_some() {
            return;
        }
        for (partition, offset) in self.clients.positions() {
            if let Some(progress) = self.reading.assigned.get_mut(&partition) {
                progress.offset = progress.offset.max(offset);
            }
        }
    }

    /// What a member has to commit.
    fn positions(&self) -> Option<TopicPartitionList> {
        let list = to_list(&self.address.topic, &self.reading.assigned).ok();
        list.filter(|list| self.is_member() && list.count() > 0)
    }

    /// Commits the offsets without waiting. If that fails, the next commit makes up for it, or the
    /// ledger counts duplicates.
    fn commit(&mut self) {
        if self.positions().is_some_and(|list| {
            self.clients
                .first()
                .commit(&list, CommitMode::Async)
                .is_ok()
        }) {
            self.activity.cursor_writes += 1;
        }
    }

    /// Asks where this consumer's partitions begin or end. The result is empty if there is no
    /// answer.
    fn offsets(&self, which: Offset) -> impl Future<Output = Offsets> + use<> {
        let (client, topic) = (self.clients.first().clone(), self.address.topic.clone());
        let partitions: Vec<_> = self.reading.assigned.keys().copied().collect();
        async move {
            blocking(&client, move |client| {
                offsets(&**client, &topic, partitions, which)
            })
            .await
            .unwrap_or_default()
        }
    }
}

/// Replaces the progress of those `partitions` for which the group has committed one.
async fn committed(
    client: &Fetcher<Callbacks>,
    topic: &str,
    mut partitions: Partitions,
) -> KafkaResult<Partitions> {
    if !partitions.is_empty() {
        let list = to_list(topic, &partitions)?;
        partitions.extend(
            blocking(client, |client| {
                from_list(&client.committed_offsets(list, ATTEMPT)?)
            })
            .await?,
        );
    }
    Ok(partitions)
}

#[async_trait]
impl Receiver for TopicReceiver {
    type Batch = Records;
    type Error = ReceiveError;

    fn health(&self) -> &dyn Health {
        &self.reading
    }

    fn follows(&self) -> Follows {
        self.follows
    }

    fn keeps_order(&self) -> bool {
        true
    }

    async fn next(&mut self) -> Result<Received<Records>, ReceiveError> {
        loop {
            if let Some(received) = self
                .step()
                .await
                .map_err(|error| ReceiveError(self.failure(&error)))?
            {
                return Ok(received);
            }
        }
    }

    fn acknowledge(&mut self, records: Records) {
        self.activity.acknowledged += records.count();
        if let Some(progress) = self.reading.assigned.get_mut(&records.partition) {
            progress.pass(&records);
        }
    }

    fn restart(&mut self, _: Records, pause: Duration) {
        self.fetched.clear();
        let (stopped, anchor, backlog) = (
            self.clients.unassign(),
            self.anchor.clone(),
            self.offsets(Offset::End),
        );
        self.change = Some(Box::pin(async move {
            stopped?;
            sleep(pause).await;
            Ok(Change::Resumed {
                at_us: anchor.now_us(),
                backlog: backlog.await,
            })
        }));
    }

    fn subscription(&self) -> Option<SubscriptionSummary> {
        self.is_member().then(|| SubscriptionSummary {
            activity: self.activity.clone(),
            permits: Vec::new(),
        })
    }

    fn is_standby(&self) -> bool {
        self.has_joined && (self.is_through || self.reading.assigned.is_empty())
    }

    async fn has_all(&mut self, until: Until, seen: Seen) -> Result<bool, ReceiveError> {
        if seen.is_tick {
            self.pass_markers();
            self.commit();
            let is_open = self
                .reading
                .assigned
                .values()
                .any(|one| !one.open_streams.is_empty());
            self.is_awaiting.store(
                is_open || !self.has_joined || self.reading.has_backlog(),
                Relaxed,
            );
        }
        let producers = match until {
            Until::Messages(count) => return Ok(seen.messages.saturating_add(self.missed) >= count),
            Until::Producers(count) => count,
        };
        let have_ended = |partitions: &Partitions| {
            partitions
                .values()
                .all(|one| one.ended_streams >= producers)
        };
        self.is_through = have_ended(&self.reading.assigned);
        if !self.is_member() || !self.is_through {
            return Ok(self.is_through);
        }
        if !seen.is_tick {
            return Ok(false);
        }
        let all = committed(
            self.clients.first(),
            &self.address.topic,
            self.starts.clone(),
        )
        .await;
        Ok(all.is_ok_and(|all| have_ended(&all) && !self.reading.is_behind(&all)))
    }

    async fn deleted_unread(&mut self) -> Vec<Lost> {
        let firsts = self.offsets(Offset::Beginning).await;
        let deleted = self.reading.assigned.iter().filter_map(|(partition, Progress { offset, .. })| {
            let records = firsts.get(partition).filter(|first| *first > offset)? - offset;
            tracing::error!(
                "partition {partition}: {records} records from offset {offset} on were deleted unread"
            );
            // Nothing is left that says how many of the deleted records were our messages.
            Some(Lost { position: *offset as u64, messages: 0, numbers: None })
        });
        deleted.collect()
    }

    async fn close(mut self: Box<Self>, ended: Ended) -> Result<Closed, ReceiveError> {
        // At the end of the streams, the group is known to have committed the offsets.
        if let Some(list) = self.positions().filter(|_| ended != Ended::EndOfStream) {
            let commit = blocking(self.clients.first(), move |client| {
                client.commit(&list, CommitMode::Sync)
            });
            if !matches!(timeout(ATTEMPT, commit).await, Ok(Ok(()))) {
                warn(
                    "the last offsets could not be committed; the group's next consumer may get messages again",
                );
            }
        }
        if ended == Ended::EndOfStream {
            self.commit();
            let open = self
                .reading
                .assigned
                .values()
                .flat_map(|progress| progress.open_streams.keys());
            for producer in open.map(|writer| writer.0).collect::<BTreeSet<_>>() {
                warn(&format!(
                    "producer {producer} had not ended its stream; if it is still sending, raise --producers"
                ));
            }
        }
        // Answers a rebalance that is under way, without which the client can't leave its group.
        let _ = self.clients.unassign();
        Ok(Closed {
            cold_open: Some(self.cold_open),
            subscription: self.subscription(),
            ..Closed::default()
        })
    }
}

enum Rebalance {
    Assign(Vec<i32>),
    Revoke,
}

/// Leaves a rebalance to the receiver, which first delivers what it has fetched.
struct Callbacks {
    to_receiver: mpsc::UnboundedSender<Rebalance>,
    watch: Arc<StatsWatcher>,
}

impl ClientContext for Callbacks {
    fn stats_raw(&self, statistics: &[u8]) {
        self.watch.take(statistics);
    }
}

impl ConsumerContext for Callbacks {
    fn rebalance(
        &self,
        client: &BaseConsumer<Self>,
        event: RDKafkaRespErr,
        list: &mut TopicPartitionList,
    ) {
        let rebalance = match event {
            RDKafkaRespErr::RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS => Rebalance::Assign(
                list.elements()
                    .iter()
                    .map(|element| element.partition())
                    .collect(),
            ),
            _ => Rebalance::Revoke,
        };
        if self.to_receiver.send(rebalance).is_err() {
            let _ = client.unassign();
        }
    }
}
