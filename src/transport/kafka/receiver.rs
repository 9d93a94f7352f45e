//! Receives all partitions of a topic, or those that a consumer group assigns.
//!
//! A group member is ready as soon as it gets its first assignment. That is enough because the
//! group rebalances eagerly: once the last member has its partitions, every member has. A member
//! stays until the whole group is done, because leaving would cause a rebalance that interrupts the
//! other members.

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

use super::backlog_streams::BacklogStreams;
use super::client::{ATTEMPT_TIMEOUT, Client, RETRY_PAUSE, blocking, cannot, code_of, is_refusal};
use super::fetchers::{Fetcher, Fetchers};
use super::limits::{StatsWatcher, config_with_statistics};
use super::names::Address;
use super::partitions::readers;
use super::probe::{Offsets, Probe, query_offsets};
use super::progress::{Partitions, Progress, from_list, to_list};
use super::record::{Kind, Records, WriterId};
use super::settings::Settings;
use super::{KafkaTopic, ReceiveError};
use crate::base::exit::Failure;
use crate::base::measure::Follows;
use crate::console::metrics;
use crate::console::terminal::eprint_warning;
use crate::results::events::{Activity, Ended, SubscriptionSummary};
use crate::results::kafka_limits::KafkaLimits;
use crate::spec::settings::ConsumerSettings;
use crate::transport::receiver::say_skipped;
use crate::transport::{Closed, EndOfStream, Health, Lost, Received, Receiver, Seen, Until};
use s3mq_clock::Anchor;
use s3mq_queue::StartAt;

pub(super) struct TopicReceiver {
    /// The rebalances that the client's callback forwards. This field must be dropped before
    /// `clients`: leaving the group triggers a last rebalance, which the callback handles itself
    /// only if the channel is closed.
    rebalances: mpsc::UnboundedReceiver<Rebalance>,
    /// An assignment or a pause that is in progress. The future is stored here to make `next`
    /// cancel safe.
    pending_change: Option<BoxFuture<'static, KafkaResult<Change>>>,
    clients: Fetchers<ConsumerCallbacks>,
    address: Address,
    anchor: Anchor,
    follows: Follows,
    /// Where reading starts in each partition, unless the group has committed an offset.
    starts: Partitions,
    /// How far the group had read each partition when this member last asked.
    group_progress: Partitions,
    reading: ReadState,
    fetched: VecDeque<Records>,
    /// The producers that are left out.
    skipped: BTreeSet<WriterId>,
    has_joined: bool,
    /// Whether all streams have ended in the partitions that this consumer is assigned.
    has_finished_own_partitions: bool,
    /// Whether more messages are expected. The lag metric reads this flag.
    expects_messages: Arc<AtomicBool>,
    /// The total number of messages missing in gaps of the sequence numbers.
    missed_messages: u64,
    activity: Activity,
    cold_open: Duration,
}

/// The fields of a receiver that are needed to implement [`Health`].
struct ReadState {
    assigned: Partitions,
    /// Each partition's end offset when the consumer started, or resumed after its pause. Records
    /// before these offsets are the backlog.
    backlog_ends: Offsets,
    stats: Arc<StatsWatcher>,
}

impl ReadState {
    /// Whether any of `partitions` has not reached the end of its backlog.
    fn is_behind(&self, partitions: &Partitions) -> bool {
        partitions.iter().any(|(partition, progress)| {
            self.backlog_ends
                .get(partition)
                .is_some_and(|end| progress.offset < *end)
        })
    }
}

impl Health for ReadState {
    fn has_backlog(&self) -> bool {
        self.is_behind(&self.assigned)
    }

    fn limits(&self) -> KafkaLimits {
        self.stats.limits()
    }
}

/// An event after which the clients must be assigned their partitions again.
enum Change {
    /// The consumer was assigned these partitions.
    Assigned(Partitions),
    /// The pause that [`Receiver::restart`] began has ended.
    Resumed { at_us: i64, backlog_ends: Offsets },
}

impl TopicReceiver {
    pub(super) async fn open(
        topic: &KafkaTopic,
        options: &ConsumerSettings,
    ) -> Result<Self, Failure> {
        let began = Instant::now();
        let KafkaTopic { settings, address } = topic;
        let start = start_offset(options, address)?;

        let probe = Probe::new(settings)?;
        probe.brokers().await?;
        let backlog_ends = probe.offsets(&address.topic, Offset::End).await?;
        let starts = probe.offsets(&address.topic, start).await?;

        let group = options.subscription_name().map(|name| address.group(name));
        let follows = if group.is_some() {
            Follows::APart
        } else if address.belongs_to_bench() || starts.values().all(|offset| *offset == 0) {
            Follows::All
        } else {
            Follows::FromTheFirst
        };

        let (to_receiver, rebalances) = mpsc::unbounded_channel();
        let stats = Arc::new(StatsWatcher::new(settings));
        let callbacks = ConsumerCallbacks {
            to_receiver,
            stats: stats.clone(),
        };
        // librdkafka requires a `group.id` even for a consumer that never joins a group or commits.
        let group_id = group.as_deref().unwrap_or("s3mq");
        // A member of a consumer group uses a single client, because the broker would count each
        // further client as another member.
        let client_of = if group.is_some() {
            Vec::new()
        } else {
            readers(&probe.layout(&address.topic).await?.leaders)
        };
        let clients = open_clients(settings, group_id, starts.len(), client_of, &callbacks)?;

        let starts: Partitions = starts
            .into_iter()
            .map(|(partition, offset)| (partition, Progress::at(offset)))
            .collect();
        let mut receiver = Self {
            rebalances,
            pending_change: None,
            clients,
            address: address.clone(),
            anchor: options.anchor.clone(),
            follows,
            group_progress: starts.clone(),
            starts,
            reading: ReadState {
                assigned: Partitions::new(),
                backlog_ends,
                stats,
            },
            fetched: VecDeque::new(),
            skipped: BTreeSet::new(),
            has_joined: false,
            has_finished_own_partitions: false,
            expects_messages: Arc::default(),
            missed_messages: 0,
            activity: Activity::default(),
            cold_open: Duration::ZERO,
        };

        let Ok(joined) = timeout(options.wait_timeout, receiver.join()).await else {
            return Err(cannot(
                &format!("join the group `{group_id}`"),
                Code::OperationTimedOut,
            ));
        };
        joined.map_err(|error| receiver.failure(&error))?;
        if options.skips_ended_streams && receiver.reading.has_backlog() {
            let skipped = timeout(options.wait_timeout, receiver.skip_ended_streams()).await;
            let skipped = skipped.unwrap_or(Err(KafkaError::Global(Code::OperationTimedOut)));
            skipped.map_err(|error| receiver.failure(&error))?;
        }

        let expects_messages = receiver.expects_messages.clone();
        metrics::watch_transport(move || expects_messages.load(Relaxed));
        receiver.cold_open = began.elapsed();
        Ok(receiver)
    }

    /// Joins the consumer group and waits for the first assignment. A consumer without a group
    /// assigns all partitions to itself.
    async fn join(&mut self) -> KafkaResult<()> {
        self.clients
            .find_leaders(&self.address.topic, self.starts.len())
            .await;
        if !self.is_member() {
            self.apply(Change::Assigned(self.starts.clone()))?;
            return Ok(());
        }

        self.clients.first().subscribe(&[&self.address.topic])?;
        while !self.has_joined {
            self.step().await?;
        }
        Ok(())
    }

    /// Reads the backlog to find the producers that have ended. Then starts again, at the first
    /// record of any other producer.
    async fn skip_ended_streams(&mut self) -> KafkaResult<()> {
        let earlier = self.scan_backlog().await?;
        let ended = earlier.ended();
        say_skipped(ended.len(), ended.values().sum());
        self.skipped = ended.into_keys().collect();

        for (&partition, &end) in &self.reading.backlog_ends {
            let first = earlier.first_offset(partition, &self.skipped);
            self.starts
                .insert(partition, Progress::at(first.unwrap_or(end)));
        }
        self.clients.unassign()?;
        self.apply(Change::Assigned(self.starts.clone()))?;
        Ok(())
    }

    async fn scan_backlog(&mut self) -> KafkaResult<BacklogStreams> {
        let mut earlier = BacklogStreams::default();
        while self.reading.has_backlog() {
            let fetch = self.clients.fetch(self.address.run, &mut self.fetched);
            match timeout(RETRY_PAUSE, fetch).await {
                Ok(Ok(())) => {}
                Ok(Err(error)) => self.ignore_if_transient(error)?,
                Err(_) => self.skip_transaction_markers(),
            }
            for records in self.fetched.drain(..) {
                if let Some(progress) = self.reading.assigned.get_mut(&records.partition)
                    && let Some(&end) = self.reading.backlog_ends.get(&records.partition)
                    && progress.offset < end
                {
                    earlier.add(&records, progress.offset);
                    progress.offset = records.last_offset + 1;
                }
            }
        }
        Ok(earlier)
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

    /// Does one step of receiving, and returns `None` if that step has nothing for the consumer.
    /// Cancel safe.
    ///
    /// A pending assignment or pause is completed first. Next, records that were already fetched
    /// are delivered. Otherwise, this waits for a rebalance or for more records.
    async fn step(&mut self) -> KafkaResult<Option<Received<Records>>> {
        if let Some(change) = &mut self.pending_change {
            let change = change.await;
            self.pending_change = None;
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
                if let Err(error) = fetched {
                    self.ignore_if_transient(error)?;
                }
            }
        }
        Ok(None)
    }

    /// Ignores a fetch error from which the client recovers by itself, and returns any other error.
    fn ignore_if_transient(&self, error: KafkaError) -> KafkaResult<()> {
        match code_of(&error) {
            Code::GroupAuthorizationFailed if !self.is_member() => {}
            // Only warn. An earlier handshake succeeded, so this error means that a broker went
            // away in the middle of a handshake.
            Code::SSL | Code::Authentication => tracing::warn!("{error}"),
            code if is_refusal(code) || matches!(error, KafkaError::MessageConsumptionFatal(_)) => {
                return Err(error);
            }
            _ => tracing::info!("{error}"),
        }
        Ok(())
    }

    /// Converts fetched records to what the consumer receives. Returns `None` for a marker that
    /// begins a stream, for records of other programs and of skipped producers, and for a
    /// partition that isn't assigned.
    fn deliver(&mut self, records: Records) -> Option<Received<Records>> {
        let progress = self.reading.assigned.get_mut(&records.partition)?;
        let Some(header) = records.header else {
            progress.advance_past(&records);
            return None;
        };

        if self.skipped.contains(&header.writer) {
            progress.offset = records.last_offset + 1;
            return None;
        }
        let stream = header.writer.stream(records.partition);
        if let Some(numbers) = progress.skip_to(header) {
            self.missed_messages = self
                .missed_messages
                .saturating_add(numbers.end - numbers.start);
            // The gap is reported first, and the next step delivers the records.
            self.fetched.push_front(records);
            return Some(Received::Skipped(stream, numbers));
        }

        match header.kind {
            Kind::Message => Some(Received::Batch(records)),
            Kind::Begin => {
                progress.advance_past(&records);
                None
            }
            Kind::End => {
                progress.advance_past(&records);
                Some(Received::End(EndOfStream {
                    by: stream,
                    count: header.number,
                    committed_us: None,
                    version: records.last_offset as u64,
                }))
            }
        }
    }

    fn rebalance(&mut self, rebalance: Rebalance) -> KafkaResult<()> {
        match rebalance {
            Rebalance::Assign(partitions) => {
                self.begin_assignment(partitions);
                Ok(())
            }
            Rebalance::Revoke => {
                self.commit();
                self.reading.assigned.clear();
                self.has_joined = false;
                self.clients.unassign()
            }
        }
    }

    /// Sets `pending_change` to a future that fetches the group's committed progress in
    /// `partitions`.
    fn begin_assignment(&mut self, partitions: Vec<i32>) {
        let mut starts = Partitions::new();
        for partition in partitions {
            let start = self.starts.get(&partition).cloned().unwrap_or_default();
            starts.insert(partition, start);
        }

        let client = self.clients.first().clone();
        let topic = self.address.topic.clone();
        self.pending_change = Some(Box::pin(async move {
            loop {
                match committed_progress(&client, &topic, starts.clone()).await {
                    Ok(partitions) => return Ok(Change::Assigned(partitions)),
                    Err(error) if is_refusal(code_of(&error)) => return Err(error),
                    Err(_) => sleep(RETRY_PAUSE).await,
                }
            }
        }));
    }

    fn apply(&mut self, change: Change) -> KafkaResult<Option<Received<Records>>> {
        let received = match change {
            Change::Assigned(partitions) => {
                self.reading.assigned = partitions;
                self.has_joined = true;
                None
            }
            Change::Resumed {
                at_us,
                backlog_ends,
            } => {
                self.reading.backlog_ends = backlog_ends;
                Some(Received::Resumed(at_us))
            }
        };
        self.clients
            .assign(&self.address.topic, &self.reading.assigned)?;
        Ok(received)
    }

    /// Advances the tracked offsets past other programs' transaction markers, which occupy offsets
    /// but are never delivered.
    fn skip_transaction_markers(&mut self) {
        // While records or a reassignment are pending, a client's position may be ahead of records
        // that we haven't counted. Adopting that position would skip them.
        if !self.fetched.is_empty() || self.pending_change.is_some() {
            return;
        }
        for (partition, offset) in self.clients.positions() {
            if let Some(progress) = self.reading.assigned.get_mut(&partition) {
                progress.offset = progress.offset.max(offset);
            }
        }
    }

    /// The offsets to commit; `None` if this consumer is in no group or has no partitions.
    fn offsets_to_commit(&self) -> Option<TopicPartitionList> {
        if !self.is_member() || self.reading.assigned.is_empty() {
            return None;
        }
        to_list(&self.address.topic, &self.reading.assigned).ok()
    }

    /// Commits the offsets asynchronously. A failure is ignored: either the next commit supersedes
    /// this one, or messages are redelivered and counted as duplicates.
    fn commit(&mut self) {
        let Some(list) = self.offsets_to_commit() else {
            return;
        };
        let started = self.clients.first().commit(&list, CommitMode::Async);
        if started.is_ok() {
            self.activity.cursor_writes += 1;
        }
    }

    /// Whether the streams of all `producers` have been read to their ends. A member of a consumer
    /// group also waits for the partitions of the other members.
    async fn have_streams_ended(&mut self, producers: usize, seen: Seen) -> bool {
        self.has_finished_own_partitions = have_ended(&self.reading.assigned, producers);
        if !self.has_finished_own_partitions {
            return false;
        }
        if !self.is_member() {
            return true;
        }

        // Fetching the group's progress costs a request, so do it only on the tick that comes once
        // a second. If the request fails, the next tick retries.
        if !seen.is_tick {
            return false;
        }
        let client = self.clients.first();
        match committed_progress(client, &self.address.topic, self.starts.clone()).await {
            Ok(group) => have_ended(&group, producers) && !self.reading.is_behind(&group),
            Err(_) => false,
        }
    }

    /// Updates the flag that tells the lag metric whether more messages are expected.
    fn update_expects_messages(&self) {
        let has_open_streams = self
            .reading
            .assigned
            .values()
            .any(|progress| !progress.open_streams.is_empty());
        let expects_messages = has_open_streams || !self.has_joined || self.reading.has_backlog();
        self.expects_messages.store(expects_messages, Relaxed);
    }

    /// Prints one warning for each producer that still has an open stream.
    fn warn_of_open_streams(&self) {
        let producers: BTreeSet<_> = self
            .reading
            .assigned
            .values()
            .flat_map(|progress| progress.open_streams.keys())
            .map(|writer| writer.producer)
            .collect();
        for producer in producers {
            eprint_warning(&format!(
                "producer {producer} had not ended its stream; if it is still sending, raise \
                 --producers"
            ));
        }
    }

    /// Queries the first or the end offsets of the assigned partitions. The result is empty if the
    /// query fails.
    fn offsets(&self, which: Offset) -> impl Future<Output = Offsets> + use<> {
        let client = self.clients.first().clone();
        let topic = self.address.topic.clone();
        let partitions: Vec<_> = self.reading.assigned.keys().copied().collect();
        async move {
            blocking(&client, move |client| {
                query_offsets(&**client, &topic, partitions, which)
            })
            .await
            .unwrap_or_default()
        }
    }
}

/// Whether a consumer starts at the beginning or at the end of its partitions.
fn start_offset(options: &ConsumerSettings, address: &Address) -> Result<Offset, Failure> {
    match options.start {
        // A bench starts its consumers before its producers, so all existing records are from other
        // runs and can be skipped.
        StartAt::Earliest if address.belongs_to_bench() => Ok(Offset::End),
        StartAt::Earliest => Ok(Offset::Beginning),
        StartAt::Latest => Ok(Offset::End),
        _ => Err(Failure::usage(
            "Kafka has no versions, and s3mq can't start it from a time; give --start earliest or \
             latest",
        )),
    }
}

/// Makes the clients of a consumer. `client_of` has the index of each partition's client.
fn open_clients(
    settings: &Settings,
    group_id: &str,
    partition_count: usize,
    client_of: Vec<usize>,
    callbacks: &ConsumerCallbacks,
) -> Result<Fetchers<ConsumerCallbacks>, Failure> {
    Fetchers::new(client_of, |index| {
        // Only the first client reports statistics, because a quota throttles all clients alike.
        let mut config = if index == 0 {
            config_with_statistics(settings, 1, partition_count)
        } else {
            settings.config()
        };
        config.set("group.id", group_id);
        Client::new(&config, callbacks.clone())
    })
}

/// Fetches the group's committed progress for `partitions`. A partition without a commit keeps the
/// progress that was passed in.
async fn committed_progress(
    client: &Fetcher<ConsumerCallbacks>,
    topic: &str,
    mut partitions: Partitions,
) -> KafkaResult<Partitions> {
    if partitions.is_empty() {
        return Ok(partitions);
    }
    let list = to_list(topic, &partitions)?;
    let committed = blocking(client, |client| {
        from_list(&client.committed_offsets(list, ATTEMPT_TIMEOUT)?)
    })
    .await?;
    partitions.extend(committed);
    Ok(partitions)
}

/// Commits a member's last offsets, waits for the answer, and warns if the commit fails.
async fn commit_last_offsets(client: &Fetcher<ConsumerCallbacks>, list: TopicPartitionList) {
    let commit = blocking(client, move |client| client.commit(&list, CommitMode::Sync));
    let outcome = timeout(ATTEMPT_TIMEOUT, commit).await;
    if !matches!(outcome, Ok(Ok(()))) {
        eprint_warning(
            "the last offsets could not be committed; the group's next consumer may get messages \
             again",
        );
    }
}

/// Whether the streams of this many producers have ended in each of `partitions`.
fn have_ended(partitions: &Partitions, producers: usize) -> bool {
    partitions
        .values()
        .all(|progress| progress.ended_streams >= producers)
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
            match self.step().await {
                Ok(Some(received)) => return Ok(received),
                Ok(None) => {}
                Err(error) => return Err(ReceiveError(self.failure(&error))),
            }
        }
    }

    fn acknowledge(&mut self, records: Records) {
        self.activity.acknowledged += records.count();
        if let Some(progress) = self.reading.assigned.get_mut(&records.partition) {
            progress.advance_past(&records);
        }
    }

    fn restart(&mut self, _: Records, pause: Duration) {
        self.fetched.clear();
        let unassigned = self.clients.unassign();
        let anchor = self.anchor.clone();
        // This future asks for the offsets only when it is awaited, which is after the pause.
        let backlog_ends = self.offsets(Offset::End);
        self.pending_change = Some(Box::pin(async move {
            unassigned?;
            sleep(pause).await;
            Ok(Change::Resumed {
                at_us: anchor.now_us(),
                backlog_ends: backlog_ends.await,
            })
        }));
    }

    fn subscription(&self) -> Option<SubscriptionSummary> {
        self.is_member().then(|| SubscriptionSummary {
            activity: self.activity.clone(),
            permits: Vec::new(),
        })
    }

    fn waits_for_others(&self) -> bool {
        self.has_joined && (self.has_finished_own_partitions || self.reading.assigned.is_empty())
    }

    async fn have_others_advanced(&mut self) -> bool {
        if !self.is_member() {
            return false;
        }
        let mut others = self.group_progress.clone();
        others.retain(|partition, _| !self.reading.assigned.contains_key(partition));
        let client = self.clients.first();
        let Ok(committed) = committed_progress(client, &self.address.topic, others).await else {
            return false;
        };

        let mut have_advanced = false;
        for (partition, progress) in committed {
            let known = self.group_progress.entry(partition).or_default();
            have_advanced |= progress.offset > known.offset;
            *known = progress;
        }
        have_advanced
    }

    async fn has_all(&mut self, until: Until, seen: Seen) -> Result<bool, ReceiveError> {
        if seen.is_tick {
            self.skip_transaction_markers();
            self.commit();
            self.update_expects_messages();
        }
        match until {
            Until::Messages(count) => {
                Ok(seen.messages.saturating_add(self.missed_messages) >= count)
            }
            Until::Producers(count) => Ok(self.have_streams_ended(count, seen).await),
        }
    }

    async fn deleted_unread(&mut self) -> Vec<Lost> {
        let oldest_offsets = self.offsets(Offset::Beginning).await;
        let mut lost = Vec::new();
        for (partition, progress) in &self.reading.assigned {
            let offset = progress.offset;
            if let Some(&oldest) = oldest_offsets.get(partition)
                && oldest > offset
            {
                let records = oldest - offset;
                tracing::error!(
                    "partition {partition}: {records} records from offset {offset} on were \
                     deleted unread"
                );
                // Report the count as unknown (0), because some of the deleted records may not have
                // been our messages.
                lost.push(Lost {
                    position: offset as u64,
                    messages: 0,
                    numbers: None,
                });
            }
        }
        lost
    }

    async fn close(mut self: Box<Self>, ended: Ended) -> Result<Closed, ReceiveError> {
        if ended == Ended::EndOfStream {
            // An asynchronous commit is enough. `has_all` has already confirmed that the group's
            // committed offsets are past the ends of the streams.
            self.commit();
            self.warn_of_open_streams();
        } else if let Some(list) = self.offsets_to_commit() {
            commit_last_offsets(self.clients.first(), list).await;
        }

        // Unassigning completes any pending rebalance, which would otherwise keep the client from
        // leaving its group.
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

/// Forwards each rebalance to the receiver, so that the receiver can deliver the records that it
/// has already fetched before it handles the rebalance.
#[derive(Clone)]
struct ConsumerCallbacks {
    to_receiver: mpsc::UnboundedSender<Rebalance>,
    stats: Arc<StatsWatcher>,
}

impl ClientContext for ConsumerCallbacks {
    fn stats_raw(&self, statistics: &[u8]) {
        self.stats.record(statistics);
    }
}

impl ConsumerContext for ConsumerCallbacks {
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
