//! What the program in `benches/layers` needs of this crate: the parts of the command line that it
//! shares with `s3mq`, and both roles in one process.

use std::io;
use std::time::Duration;

use s3mq_clock::Anchor;
use s3mq_queue::storage::{LakePath, Store};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

pub use crate::base::exit::{Exit, interrupted};
pub use crate::base::measure::{Latencies, LatencySummary};
pub use crate::base::system::machine::{Machine, cpu_seconds};
pub use crate::base::units::{Rate, Seconds, grouped, parse_ms};
pub use crate::results::events::{ConsumerSummary, ProducerSummary};
pub use crate::results::files::{PartialFile, prepare_file};
pub use crate::spec::options::{DeadlineArgs, FormatArgs, MessageArgs};
pub use crate::spec::workload::{Arrival, MAX_BATCH_BYTES, Payload, Schedule, Share, due_us};

use crate::base::exit::Failure;
use crate::base::measure::{PercentileRow, Sample};
use crate::results::events::Event;
use crate::run::roles::bench_link::EarlyEnd;
use crate::run::roles::consumer::{Sink, consume};
use crate::run::roles::producer::{Shutdown, produce};
use crate::spec::options::{CommitInterval, PollPolicy};
use crate::spec::settings::{ConsumerSettings, ProducerSettings};
use crate::spec::{ClientSpec, QueueSpec, RunSpec, TableSpec, Target, Topic};
use crate::transport::Topic as _;
use crate::transport::delta::{Rows, Table};

/// A producer and a consumer of one table, which makes no checkpoints.
#[derive(Clone, Debug)]
pub struct Roles {
    pub store: Store,
    pub path: LakePath,
    pub anchor: Anchor,
    pub schedule: Schedule,
    pub message: MessageArgs,
    pub producer: FormatArgs,
    pub commit_interval: Duration,
    pub max_batch_bytes: usize,
    pub poll_interval: Duration,
    pub warmup: Duration,
    /// The number of messages between two rows of percentiles.
    pub log_frequency: u64,
    /// How long a role waits for the other role or for the store.
    pub timeout: Duration,
}

impl Roles {
    /// Runs the producer to the end of its schedule.
    pub async fn produce(&self) -> Result<ProducerSummary, Failure> {
        let settings = ProducerSettings {
            grace: self.timeout,
            max_batch_bytes: self.max_batch_bytes,
            ..ProducerSettings::new(self.spec(), self.anchor.clone(), self.schedule.clone())
        };
        let shutdown = Shutdown {
            stop: &CancellationToken::new(),
            stop_grace: self.timeout,
            early_end: EarlyEnd::default(),
        };

        let sender = self.table()?.sender(&settings).await?;
        let start_ns = None;
        let produced = produce(&settings, sender, shutdown, start_ns, |_event| {}).await?;
        Ok(produced.summary)
    }

    /// Runs the consumer until the producer has finished. Signals `ready` once it has opened the
    /// table, and calls `on_message` for each message.
    pub async fn consume(
        &self,
        ready: oneshot::Sender<()>,
        on_message: impl FnMut(),
    ) -> Result<ConsumerSummary, Failure> {
        let settings = ConsumerSettings {
            log_frequency: self.log_frequency,
            wait_timeout: self.timeout,
            drain_timeout: self.timeout,
            ..ConsumerSettings::new(self.spec(), self.anchor.clone(), 0)
        };
        let started_ns = s3mq_clock::monotonic_ns();
        let stop = CancellationToken::new();

        let receiver = self
            .table()?
            .receiver(&settings, &stop, &mut |_event| {})
            .await?;
        // The send fails only if the caller has given up.
        let _ = ready.send(());

        let mut sink = MessageSink { on_message };
        let bench = None;
        let consumed = consume(&settings, receiver, started_ns, &stop, bench, &mut sink).await?;
        Ok(consumed.summary)
    }

    fn spec(&self) -> RunSpec {
        let queue = QueueSpec {
            notifications: true,
            ..QueueSpec::default()
        };
        let interval = CommitInterval::Ms(self.commit_interval.as_millis() as u64);
        let mut table = TableSpec::new(ClientSpec::S3mq(queue), interval);
        table.given_checkpoint_interval = Some(0);
        table.data_encoding = self.producer.data_encoding;
        table.poll = PollPolicy::Fixed;
        table.set_poll_interval(Some(self.poll_interval.as_millis() as u64));
        let topic = Topic {
            message: self.message.clone(),
            compression: self.producer.data_compression,
            ..Topic::default()
        };
        let mut spec = RunSpec::new(topic, Target::delta(table));
        spec.timing.warmup_seconds = self.warmup.as_secs_f64();
        spec
    }

    fn table(&self) -> Result<Table, Failure> {
        // Without checkpoints and retention, no child process needs the store's flags.
        let store_flags = Vec::new();
        Table::new(&self.store, &self.path, store_flags)
    }
}

/// Reports each message, and writes nothing.
struct MessageSink<OnMessage> {
    on_message: OnMessage,
}

impl<OnMessage: FnMut()> Sink for MessageSink<OnMessage> {
    type Batch = Rows;

    fn report(&mut self, _: Event) {}

    fn first_message(&mut self, _: usize, _: Option<String>) -> io::Result<()> {
        Ok(())
    }

    fn row(&mut self, _: &PercentileRow) -> io::Result<()> {
        Ok(())
    }

    fn message(&mut self, _: i64, _: i64) -> io::Result<()> {
        (self.on_message)();
        Ok(())
    }

    fn delivered(&mut self, _: &Rows, _: i64) -> io::Result<()> {
        Ok(())
    }

    fn interval(&mut self, _: i64, _: i64, _: &Sample) -> io::Result<()> {
        Ok(())
    }
}
