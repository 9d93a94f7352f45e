//! Sends messages to a topic. The sender chooses each message's partition itself, because it
//! numbers the messages within each partition.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::producer::Producer;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::KafkaTopic;
use super::client::{Client, TIMEOUT, cannot, close_all, lock};
use super::delivery::{DeliveryReports, ProducerCallbacks};
use super::limits::{StatsWatcher, config_with_statistics};
use super::names::Address;
use super::partitions::{self, hash};
use super::probe::Probe;
use super::record::{Kind, RecordHeader, WriterId};
use super::settings::Settings;
use super::writer::{Content, Writer};
use crate::base::exit::Failure;
use crate::results::kafka_limits::KafkaLimits;
use crate::transport::{Acknowledged, Appended, Batch, Health, Sender, Sent, Traffic};
use s3mq_clock::{monotonic_ns, wall_us};

/// Acknowledgement latency is sampled for one in this many messages of a batch, starting with the
/// first, to save clock reads.
const MESSAGES_PER_TIMING: usize = 1_000;
/// The polling interval while the sender waits for a client's queue to have room or to drain.
const QUEUE_PAUSE: Duration = Duration::from_millis(1);

pub(crate) struct TopicSender {
    clients: Vec<Writer<ProducerCallbacks>>,
    /// The index of the client that writes to each partition.
    client_of: Vec<usize>,
    reports: Arc<DeliveryReports>,
    address: Address,
    writer: WriterId,
    /// How many messages were sent to each partition.
    message_counts: Vec<u64>,
    sticky: StickyPartition,
    /// The cumulative records and bytes that the clients have accepted, including begin and end
    /// markers.
    enqueued: Amount,
    /// How much of `enqueued` was acknowledged when `reports` was last read.
    acknowledged: Amount,
    /// The limit on unacknowledged records and bytes, for all clients together.
    capacity: Amount,
    batch_count: watch::Sender<u64>,
    cold_open: Duration,
    compresses: bool,
}

/// A sticky partitioner: messages without a key go to one partition for `duration_ns`, and then to
/// the next partition.
struct StickyPartition {
    /// The current partition is this number modulo the number of partitions.
    turn: usize,
    until_ns: u64,
    duration_ns: u64,
}

impl StickyPartition {
    fn advance_if_due(&mut self, now_ns: u64) {
        if now_ns > self.until_ns {
            self.turn += 1;
            self.until_ns = now_ns + self.duration_ns;
        }
    }
}

#[derive(Clone, Copy, Default)]
struct Amount {
    records: u64,
    bytes: u64,
}

impl TopicSender {
    pub(super) async fn open(topic: &KafkaTopic, producer_id: i32) -> Result<Self, Failure> {
        let began = Instant::now();
        let settings = &topic.settings;
        let probe = Probe::new(settings)?;
        let broker_count = probe.brokers().await?.len();
        let layout = probe.layout(&topic.address.topic).await?;

        let client_of = partitions::writers(&layout.leaders, broker_count);
        let partition_count = client_of.len();
        let client_count = client_of.iter().max().map_or(1, |last| last + 1);
        let config = config_with_statistics(settings, client_count, partition_count);
        let reports = Arc::<DeliveryReports>::default();
        let clients = (0..client_count)
            .map(|_| open_client(topic, &config, &reports))
            .collect::<Result<_, _>>()?;

        let mut sender = Self {
            clients,
            client_of,
            reports,
            address: topic.address.clone(),
            writer: WriterId {
                producer: producer_id,
                nonce: rand::random(),
            },
            message_counts: vec![0; partition_count],
            compresses: settings.compresses(),
            sticky: StickyPartition {
                turn: producer_id.unsigned_abs() as usize,
                until_ns: 0,
                duration_ns: settings.sticky_time().as_nanos() as u64,
            },
            enqueued: Amount::default(),
            acknowledged: Amount::default(),
            capacity: Amount {
                records: queue_limit(settings, "queue.buffering.max.messages"),
                bytes: queue_limit(settings, "queue.buffering.max.kbytes") << 10,
            },
            batch_count: watch::Sender::new(0),
            cold_open: Duration::ZERO,
        };

        // A client's first record waits for a producer id from the broker, and for the connection
        // to the leader. Sending the begin markers now keeps that wait out of the messages'
        // latency.
        timeout(TIMEOUT, sender.send_markers(Kind::Begin))
            .await
            .map_err(|_| sender.failure(Code::MessageTimedOut))??;
        sender.cold_open = began.elapsed();
        Ok(sender)
    }

    /// Builds the error for a failed write. If a client has a fatal error, that root cause is
    /// reported instead of `code`.
    fn failure(&self, code: Code) -> Failure {
        let fatal = self
            .clients
            .iter()
            .find_map(|client| client.client().fatal_error());
        let cause = fatal.map_or(code, |(cause, _)| cause);
        cannot_write(&self.address.topic, cause)
    }

    /// Updates `acknowledged` from the delivery reports. Fails if a record wasn't delivered.
    fn read_reports(&mut self) -> Result<(), Failure> {
        self.acknowledged = Amount {
            records: self.reports.acknowledged_records.load(Ordering::Acquire),
            bytes: self.reports.acknowledged_bytes.load(Ordering::Relaxed),
        };
        match self.reports.first_error.get() {
            Some(code) => Err(self.failure(*code)),
            None => Ok(()),
        }
    }

    /// Estimates the total bytes sent after compression, from librdkafka's statistics. Returns 0 if
    /// compression is off, or if no statistics have arrived yet.
    fn compressed_bytes(&self) -> u64 {
        let mut messages = 0;
        let mut request_bytes = 0;
        for client in &self.clients {
            let sent = client.context().stats.sent();
            messages += sent.messages;
            request_bytes += sent.request_bytes;
        }
        if !self.compresses || messages == 0 {
            return 0;
        }
        let bytes_per_message = request_bytes as f64 / messages as f64;
        (bytes_per_message * self.enqueued.records as f64) as u64
    }

    /// Whether the unacknowledged records or bytes have reached `capacity`, as of the last
    /// `read_reports`.
    fn is_full(&self) -> bool {
        self.enqueued.records - self.acknowledged.records >= self.capacity.records
            || self.enqueued.bytes - self.acknowledged.bytes >= self.capacity.bytes
    }

    fn client_for(&self, partition: usize) -> &Writer<ProducerCallbacks> {
        &self.clients[self.client_of[partition]]
    }

    /// Enqueues a record with the partition's client. Returns false if the client's queue is full.
    fn try_enqueue(
        &mut self,
        partition: usize,
        kind: Kind,
        content: Content<'_>,
    ) -> Result<bool, Failure> {
        let header = RecordHeader {
            run: self.address.run,
            writer: self.writer,
            kind,
            number: self.message_counts[partition],
            due_us: content.due_us,
        };
        let client = self.client_for(partition);
        match client.write(partition as i32, header, content) {
            Ok(()) => {
                self.enqueued.records += 1;
                self.enqueued.bytes += content.value.len() as u64;
                Ok(true)
            }
            Err(Code::QueueFull) => {
                self.read_reports()?;
                Ok(false)
            }
            Err(code) => Err(self.failure(code)),
        }
    }

    /// Enqueues a record with the partition's client, and waits for room if necessary.
    async fn enqueue(
        &mut self,
        partition: usize,
        kind: Kind,
        content: Content<'_>,
    ) -> Result<(), Failure> {
        while self.is_full() {
            self.read_reports()?;
            if self.is_full() {
                sleep(QUEUE_PAUSE).await;
            }
        }

        let mut was_empty = false;
        while !self.try_enqueue(partition, kind, content)? {
            // A record that doesn't fit into an empty queue will never fit.
            if was_empty {
                return Err(self.failure(Code::MessageSizeTooLarge));
            }
            sleep(QUEUE_PAUSE).await;
            was_empty = self.client_for(partition).in_flight_count() == 0;
        }
        Ok(())
    }

    /// Sends a begin or an end marker to each partition, and waits until all records so far are
    /// acknowledged.
    async fn send_markers(&mut self, kind: Kind) -> Result<(), Failure> {
        for partition in 0..self.message_counts.len() {
            self.enqueue(partition, kind, Content::default()).await?;
        }
        loop {
            self.read_reports()?;
            if self.acknowledged.records == self.enqueued.records {
                return Ok(());
            }
            sleep(QUEUE_PAUSE).await;
        }
    }
}

impl Drop for TopicSender {
    fn drop(&mut self) {
        close_all(&mut self.clients);
    }
}

impl Health for TopicSender {
    fn limits(&self) -> KafkaLimits {
        self.clients
            .iter()
            .map(|client| client.context().stats.limits())
            .fold(KafkaLimits::default(), KafkaLimits::merge)
    }
}

impl Sender for TopicSender {
    type Error = Failure;
    const LINGERS: bool = true;

    fn health(&self) -> &dyn Health {
        self
    }

    fn backpressure(&self) -> watch::Receiver<u64> {
        self.batch_count.subscribe()
    }

    async fn send(&mut self, batch: Batch) -> Result<(), Failure> {
        self.read_reports()?;
        self.batch_count.send_modify(|count| *count += 1);

        let created_ms = wall_us() / 1_000;
        for index in 0..batch.len() {
            let mut timed_from_ns = 0;
            if index % MESSAGES_PER_TIMING == 0 {
                timed_from_ns = monotonic_ns();
                self.sticky.advance_if_due(timed_from_ns);
            }

            let content = Content {
                key: batch.key(index),
                value: batch.message(index),
                due_us: batch.due_us(index),
                created_ms,
                timed_from_ns,
            };
            let partition = content.key.map_or(self.sticky.turn, hash) % self.message_counts.len();
            self.enqueue(partition, Kind::Message, content).await?;
            self.message_counts[partition] += 1;
        }
        Ok(())
    }

    fn acknowledged(&mut self) -> Acknowledged {
        let commit_times = std::mem::take(&mut lock(&self.reports.times).latencies);
        Acknowledged {
            commit_times,
            ..Acknowledged::default()
        }
    }

    async fn finish(&mut self) -> Result<(), Failure> {
        self.send_markers(Kind::End).await
    }

    fn into_sent(mut self) -> Sent {
        let stalls = lock(&self.reports.times).stalls;
        let acknowledged_records = self.reports.acknowledged_records.load(Ordering::Acquire);
        let unacknowledged = self.enqueued.records - acknowledged_records;
        let messages: u64 = self.message_counts.iter().sum();
        Sent {
            by: self.writer.stream(0),
            appended: Appended {
                messages: messages.saturating_sub(unacknowledged),
                data_bytes: self.enqueued.bytes,
                file_bytes: self.compressed_bytes(),
                ..Appended::default()
            },
            acknowledged: self.acknowledged(),
            cold_open: self.cold_open,
            checkpoints: Default::default(),
            checkpoint_requests: Default::default(),
            traffic: Traffic {
                stalls,
                ..Traffic::default()
            },
        }
    }
}

/// Makes a client that writes to `topic`, and adds its delivery reports to `reports`.
fn open_client(
    topic: &KafkaTopic,
    config: &ClientConfig,
    reports: &Arc<DeliveryReports>,
) -> Result<Writer<ProducerCallbacks>, Failure> {
    let callbacks = ProducerCallbacks {
        reports: reports.clone(),
        stats: StatsWatcher::new(&topic.settings),
    };
    let client = Client::new(config, callbacks)?;
    let name = &topic.address.topic;
    Writer::new(client, name).map_err(|code| cannot_write(name, code))
}

/// The limit that the property `key` puts on a client's queue. To librdkafka, 0 is no limit.
fn queue_limit(settings: &Settings, key: &str) -> u64 {
    match settings.get(key).parse::<u32>() {
        Ok(0) | Err(_) => u64::from(u32::MAX),
        Ok(limit) => u64::from(limit),
    }
}

fn cannot_write(topic: &str, code: Code) -> Failure {
    cannot(&format!("write to the topic `{topic}`"), code)
}
