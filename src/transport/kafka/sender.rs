//! Sends messages to a topic. It chooses their partitions itself, since it numbers them in each.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use rdkafka::error::RDKafkaErrorCode as Code;
use rdkafka::producer::{DeliveryResult, Producer, ProducerContext};
use rdkafka::{ClientContext, Message};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::KafkaTopic;
use super::admin::Probe;
use super::client::{Client, TIMEOUT, cannot, close_all, code_of, lock};
use super::limits::{StatsWatcher, watched};
use super::names::Address;
use super::partitions::{self, hash};
use super::record::{Kind, RecordHeader, WriterId};
use super::writer::{Content, Writer};
use crate::exit::Failure;
use crate::measure::Latencies;
use crate::model::events::StoreStalls;
use crate::model::kafka::KafkaLimits;
use crate::transport::{Acknowledged, Appended, Batch, Health, Sender, Sent, Traffic};
use s3mq_clock::{monotonic_ns, wall_us};

/// This many messages share a reading of the clock, and the acknowledgement of the first is timed.
const CHUNK: usize = 1_000;
/// The pause between two looks at a queue that is full, or is to be empty.
const QUEUE_PAUSE: Duration = Duration::from_millis(1);

pub(crate) struct TopicSender {
    clients: Vec<Writer<Callbacks>>,
    /// Which client writes to each partition.
    client_of: Vec<usize>,
    reports: Arc<Reports>,
    address: Address,
    writer: WriterId,
    /// Messages sent to each partition.
    counts: Vec<u64>,
    /// The partition for messages without a key, and until when.
    sticky: (usize, u64),
    sticky_ns: u64,
    /// Messages and markers that the clients have taken.
    taken: Amount,
    /// How much of `taken` was acknowledged at the last look.
    acknowledged: Amount,
    /// How much all clients together may hold.
    queue: Amount,
    batches: watch::Sender<u64>,
    cold_open: Duration,
    compresses: bool,
}

#[derive(Clone, Copy, Default)]
struct Amount {
    records: u64,
    bytes: u64,
}

impl TopicSender {
    pub(super) async fn open(topic: &KafkaTopic, producer_id: i32) -> Result<Self, Failure> {
        let began = Instant::now();
        let (settings, reports) = (&topic.settings, Arc::<Reports>::default());
        let probe = Probe::new(settings)?;
        let brokers = probe.brokers().await?.len();
        let client_of =
            partitions::writers(&probe.layout(&topic.address.topic).await?.leaders, brokers);
        let (partitions, clients) = (
            client_of.len(),
            client_of.iter().max().map_or(1, |last| last + 1),
        );
        let client = |_| {
            let callbacks = Callbacks {
                reports: reports.clone(),
                watch: StatsWatcher::new(settings),
            };
            let name = &topic.address.topic;
            Writer::new(
                Client::new(&watched(settings, clients, partitions), callbacks)?,
                name,
            )
            .map_err(|code| cannot(&format!("write to the topic `{name}`"), code))
        };
        // To librdkafka, 0 is no limit.
        let limit = |key| {
            settings
                .get(key)
                .parse::<u32>()
                .ok()
                .filter(|limit| *limit > 0)
                .unwrap_or(u32::MAX)
        };
        let mut sender = Self {
            clients: (0..clients).map(client).collect::<Result<_, _>>()?,
            client_of,
            reports,
            address: topic.address.clone(),
            writer: WriterId(producer_id, rand::random()),
            counts: vec![0; partitions],
            compresses: !settings
                .get("compression.type")
                .eq_ignore_ascii_case("none"),
            sticky: (producer_id.unsigned_abs() as usize, 0),
            sticky_ns: settings.sticky_time().as_nanos() as u64,
            taken: Amount::default(),
            acknowledged: Amount::default(),
            queue: Amount {
                records: limit("queue.buffering.max.messages").into(),
                bytes: u64::from(limit("queue.buffering.max.kbytes")) << 10,
            },
            batches: watch::Sender::new(0),
            cold_open: Duration::ZERO,
        };
        // The markers wait for the producer's id and for the connection to each leader, so that no
        // message does.
        timeout(TIMEOUT, sender.mark(Kind::Begin))
            .await
            .map_err(|_| sender.failure(Code::MessageTimedOut))??;
        sender.cold_open = began.elapsed();
        Ok(sender)
    }

    fn failure(&self, code: Code) -> Failure {
        let fatal = self
            .clients
            .iter()
            .find_map(|client| client.client().fatal_error());
        cannot(
            &format!("write to the topic `{}`", self.address.topic),
            fatal.map_or(code, |(cause, _)| cause),
        )
    }

    /// How many records await their acknowledgement. Fails if one was refused.
    fn outstanding(&mut self) -> Result<u64, Failure> {
        let Reports {
            records,
            bytes,
            failed,
            ..
        } = &*self.reports;
        self.acknowledged = Amount {
            records: records.load(Ordering::Acquire),
            bytes: bytes.load(Ordering::Relaxed),
        };
        let outstanding = self.taken.records - self.acknowledged.records;
        failed
            .get()
            .map_or(Ok(outstanding), |code| Err(self.failure(*code)))
    }

    /// The approximate bytes of all requests; 0 without compression, or before the first
    /// statistics.
    fn compressed_bytes(&self) -> u64 {
        let sent = self
            .clients
            .iter()
            .map(|client| client.context().watch.sent());
        match sent.fold((0, 0), |all, one| (all.0 + one.0, all.1 + one.1)) {
            (messages @ 1.., bytes) if self.compresses => {
                (bytes as f64 / messages as f64 * self.taken.records as f64) as u64
            }
            _ => 0,
        }
    }

    fn is_full(&self) -> bool {
        self.taken.records - self.acknowledged.records >= self.queue.records
            || self.taken.bytes - self.acknowledged.bytes >= self.queue.bytes
    }

    /// Gives the partition's client a record. Returns false if its queue is full.
    fn offer(
        &mut self,
        partition: usize,
        kind: Kind,
        content: Content<'_>,
    ) -> Result<bool, Failure> {
        let Content { value, due_us, .. } = content;
        let tag = RecordHeader {
            run: self.address.run,
            writer: self.writer,
            kind,
            number: self.counts[partition],
            due_us,
        };
        match self.clients[self.client_of[partition]].write(partition as i32, tag, content) {
            Ok(()) => {
                self.taken = Amount {
                    records: self.taken.records + 1,
                    bytes: self.taken.bytes + value.len() as u64,
                }
            }
            Err(Code::QueueFull) => return self.outstanding().map(|_| false),
            Err(code) => return Err(self.failure(code)),
        }
        Ok(true)
    }

    async fn enqueue(
        &mut self,
        partition: usize,
        kind: Kind,
        content: Content<'_>,
    ) -> Result<(), Failure> {
        while self.is_full() && self.outstanding().map(|_| self.is_full())? {
            sleep(QUEUE_PAUSE).await;
        }
        let mut was_empty = false;
        while !self.offer(partition, kind, content)? {
            if was_empty {
                return Err(self.failure(Code::MessageSizeTooLarge));
            }
            sleep(QUEUE_PAUSE).await;
            was_empty = self.clients[self.client_of[partition]].in_flight_count() == 0;
        }
        Ok(())
    }

    /// Sends a marker to each partition, and waits until everything is acknowledged.
    async fn mark(&mut self, kind: Kind) -> Result<(), Failure> {
        for partition in 0..self.counts.len() {
            self.enqueue(partition, kind, Content::default()).await?;
        }
        while self.outstanding()? > 0 {
            sleep(QUEUE_PAUSE).await;
        }
        Ok(())
    }
}

impl Drop for TopicSender {
    fn drop(&mut self) {
        close_all(&mut self.clients);
    }
}

impl Health for TopicSender {
    fn limits(&self) -> KafkaLimits {
        let limits = self
            .clients
            .iter()
            .map(|client| client.context().watch.limits());
        limits.fold(KafkaLimits::default(), KafkaLimits::and)
    }
}

#[async_trait]
impl Sender for TopicSender {
    type Error = Failure;
    const LINGERS: bool = true;

    fn health(&self) -> &dyn Health {
        self
    }

    fn backpressure(&self) -> watch::Receiver<u64> {
        self.batches.subscribe()
    }

    async fn send(&mut self, batch: Batch) -> Result<(), Failure> {
        self.outstanding()?;
        self.batches.send_modify(|batches| *batches += 1);
        let created_ms = wall_us() / 1_000;
        for index in 0..batch.len() {
            let timed_from_ns = if index % CHUNK == 0 {
                monotonic_ns()
            } else {
                0
            };
            if timed_from_ns > self.sticky.1 {
                self.sticky = (self.sticky.0 + 1, timed_from_ns + self.sticky_ns);
            }
            let (key, value, due_us) =
                (batch.key(index), batch.message(index), batch.due_us(index));
            let partition = key.map_or(self.sticky.0, hash) % self.counts.len();
            let content = Content {
                key,
                value,
                due_us,
                created_ms,
                timed_from_ns,
            };
            self.enqueue(partition, Kind::Message, content).await?;
            self.counts[partition] += 1;
        }
        Ok(())
    }

    fn acknowledged(&mut self) -> Acknowledged {
        let commit_times = std::mem::take(&mut lock(&self.reports.times).latencies);
        Acknowledged {
            commit_times,
            marks: Vec::new(),
        }
    }

    async fn finish(&mut self) -> Result<(), Failure> {
        self.mark(Kind::End).await
    }

    fn into_sent(mut self) -> Sent {
        let stalls = lock(&self.reports.times).stalls;
        let unacknowledged = self.taken.records - self.reports.records.load(Ordering::Acquire);
        let messages: u64 = self.counts.iter().sum();
        Sent {
            by: self.writer.stream(0),
            appended: Appended {
                messages: messages.saturating_sub(unacknowledged),
                data_bytes: self.taken.bytes,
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

/// The delivery reports of all clients.
#[derive(Default)]
struct Reports {
    /// What was acknowledged.
    records: AtomicU64,
    bytes: AtomicU64,
    failed: OnceLock<Code>,
    times: Mutex<Times>,
}

struct Callbacks {
    reports: Arc<Reports>,
    watch: StatsWatcher,
}

impl ClientContext for Callbacks {
    fn stats_raw(&self, statistics: &[u8]) {
        self.watch.take(statistics);
    }
}

impl ProducerContext for Callbacks {
    type DeliveryOpaque = usize;

    fn delivery(&self, result: &DeliveryResult<'_>, timed_from_ns: usize) {
        let Reports {
            records,
            bytes,
            failed,
            times,
        } = &*self.reports;
        match result {
            Ok(record) => {
                if timed_from_ns > 0 {
                    lock(times).record(timed_from_ns as u64);
                }
                bytes.fetch_add(
                    record.payload().map_or(0, <[u8]>::len) as u64,
                    Ordering::Relaxed,
                );
                records.fetch_add(1, Ordering::Release);
            }
            // Keep only the code: librdkafka 2.16 has freed the text of
            // `rd_kafka_message_produce_errstr` by now.
            Err((error, _)) => {
                failed.get_or_init(|| code_of(error));
            }
        }
    }
}

/// How long acknowledgements took.
#[derive(Default)]
struct Times {
    latencies: Latencies,
    last_ns: u64,
    stalls: StoreStalls,
}

impl Times {
    fn record(&mut self, sent_ns: u64) {
        // Read the clock under the lock, so that this time isn't before the time of another
        // client's report.
        let now_ns = monotonic_ns();
        self.latencies
            .record(((now_ns - sent_ns) / 1_000) as i64, 1);
        let silence = Duration::from_nanos(now_ns - sent_ns.max(self.last_ns));
        self.last_ns = now_ns;
        if silence >= StoreStalls::threshold(Duration::ZERO) {
            self.stalls.count += 1;
            self.stalls.total_seconds += silence.as_secs_f64();
            self.stalls.longest_seconds = self.stalls.longest_seconds.max(silence.as_secs_f64());
        }
    }
}
