//! `s3mq consumer`.

use std::collections::BTreeMap;

use clap::Args as ClapArgs;

use crate::base::exit::{Exit, Failure};
use crate::base::units::{Seconds, count, parse_seconds_or_none};
use crate::cli::flags::client::ClientFlags;
use crate::cli::flags::role::{Location, ProgressArgs, RoleArgs};
use crate::cli::flags::transport::TransportArgs;
use crate::cli::storage::StorageArgs;
use crate::run::roles::process::Process;
use crate::spec::kafka::KafkaInfo;
use crate::spec::options::{
    CommitArgs, ConsumerFiles, FlowArgs, PercentileArgs, PollArgs, SubscriptionArgs, TimelineArgs,
};
use crate::spec::settings::{ConsumerSettings, DEFAULT_WAIT_TIMEOUT, Pause};
use crate::spec::{ClientSpec, QueueSpec, RunSpec, TableSpec, Target, Topic};
use s3mq_clock::Anchor;
use s3mq_queue::StartAt;
use s3mq_queue::storage::{LakePath, Needs};

/// Measure the latency of a queue's messages, and discard them
///
/// May be started before the queue exists. With --subscription it acknowledges test messages, and
/// exits with 2 at any other message. Writes one JSON event a line to standard output (ready,
/// progress, received, lost, subscription, consumed, failed).
#[derive(Debug, ClapArgs)]
pub(crate) struct Args {
    /// The queue: s3://BUCKET/PATH, or a PATH within the configured bucket
    #[arg(long, value_name = "PATH", required_unless_present = "transport")]
    lake_path: Option<LakePath>,

    #[command(flatten)]
    consumer: ConsumerArgs,

    #[command(flatten)]
    transport: TransportArgs,

    #[command(flatten)]
    storage: StorageArgs,

    #[command(flatten)]
    role: RoleArgs,

    #[command(flatten)]
    output: ProgressArgs,
}

pub(super) async fn run(args: Args) -> Result<Exit, Failure> {
    let Args {
        lake_path,
        consumer,
        transport,
        storage,
        role,
        output,
    } = args;
    let location = Location::new(&transport, lake_path)?;
    consumer.check()?;
    role.serve_metrics()?;
    let anchor = Anchor::now();

    match location {
        Location::Table(path) => {
            let store = storage.resolve_lake(&path)?;
            let target = consumer.table_target(!storage.no_hedging);
            let settings = consumer.resolve(target, anchor);
            let mut _backlog_watch = None;
            // The table is not marked as holding test messages, because this consumer may read a
            // real queue, whose dead letters are real messages too.
            let connect = Box::pin(async {
                let table = role.connect(Needs::Read, store, &path, &storage).await?;
                if role.metrics_listen.is_some() {
                    _backlog_watch = table.watch_backlog(&settings);
                }
                Ok(table)
            });
            let process = Process::standalone(role.process_options(output))?;
            process.consume(&settings, &path.to_string(), connect).await
        }
        Location::Kafka { cluster, topic } => {
            let settings = consumer.resolve(Target::Kafka(KafkaInfo::default()), anchor);
            let connect = Box::pin(async { cluster.topic(&topic) });
            let process = Process::standalone(role.process_options(output))?;
            process.consume(&settings, &topic, connect).await
        }
    }
}

/// The options of a consumer, whatever it receives from.
#[derive(Clone, Debug, ClapArgs)]
struct ConsumerArgs {
    #[command(flatten)]
    files: ConsumerFiles,

    /// End after this many messages [default: when the producers have finished]
    #[arg(long, value_name = "COUNT", value_parser = count::<u64>(1..))]
    expected_messages: Option<u64>,

    /// End once this many producers have finished; ignored with --expected-messages
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = count::<u16>(1..))]
    producers: u16,

    /// Write a row to the CSV of --output-path each time this many messages have arrived
    #[arg(long, value_name = "COUNT", default_value_t = 1000, value_parser = count::<u64>(1..))]
    log_frequency: u64,

    #[command(flatten)]
    client: ClientFlags,

    #[command(flatten)]
    commit: CommitArgs,

    #[command(flatten)]
    timeline: TimelineArgs,

    #[command(flatten)]
    percentiles: PercentileArgs,

    /// Where to begin: `earliest`, `latest`, `snapshot` (the rows that the table has now), a
    /// version, a time (2026-12-24T08:00:00Z, or a date in UTC) or an age (2h) [default: earliest,
    /// but without the streams that have already ended, unless you give --subscription or
    /// --expected-messages]
    #[arg(long, value_name = "WHERE")]
    start: Option<StartAt>,

    /// Don't measure the messages that were due within this time after the first message. With
    /// --subscription, that is the first message of the run, whichever consumer gets it
    #[arg(long, value_name = "SECONDS", default_value = "0", value_parser = parse_seconds_or_none)]
    warmup_seconds: f64,

    /// Stop once for this long, then reopen the queue as a restarted consumer would. Latency is not
    /// measured until it has caught up
    #[arg(long, value_name = "SECONDS", conflicts_with = "subscription")]
    pause_seconds: Option<Seconds>,

    /// Time from the first message to the pause of --pause-seconds
    #[arg(long, value_name = "SECONDS")]
    pause_after_seconds: Option<Seconds>,

    /// Give up if the first message doesn't arrive within this time. Time in which the store
    /// doesn't answer isn't counted
    #[arg(long, value_name = "SECONDS", default_value_t = DEFAULT_WAIT_TIMEOUT)]
    wait_timeout_seconds: Seconds,

    /// Give up if messages have arrived, and then none arrives for this long. Time in which the
    /// store doesn't answer isn't counted, but an outage of Kafka is. A subscription's consumer
    /// keeps waiting while others have work
    #[arg(long, value_name = "SECONDS", default_value = "60")]
    drain_timeout_seconds: Seconds,

    #[command(flatten)]
    poll: PollArgs,

    #[command(flatten)]
    flow: FlowArgs,

    #[command(flatten)]
    subscription: SubscriptionArgs,
}

impl ConsumerArgs {
    /// Refuses options that can't be combined.
    fn check(&self) -> Result<(), Failure> {
        self.subscription.check(1)?;
        self.poll.check()?;
        refuse_shared_files(&self.files)
    }

    fn table_target(&self, hedging: bool) -> Target {
        let queue = QueueSpec {
            notifications: self.poll.uses_notifications(),
            hedging,
            ..QueueSpec::default()
        };
        let client = ClientSpec::new(self.client.client, queue);
        let mut table = TableSpec::new(client, self.commit.autocommit_duration_ms);
        table.poll = self.poll.policy();
        table.set_poll_interval(self.poll.poll_interval_ms);
        Target::delta(table)
    }

    /// Makes the settings from flags that were checked.
    fn resolve(self, target: Target, anchor: Anchor) -> ConsumerSettings {
        let mut spec = RunSpec::new(Topic::default(), target);
        spec.topic.features.subscription = self.subscription.if_named();
        spec.topic.producers = self.producers;
        spec.timing.warmup_seconds = self.warmup_seconds;
        spec.timing.timeline_interval = self.timeline.interval_seconds;
        spec.timing.percentiles = self.percentiles.percentiles.clone();
        let skips_ended_streams =
            self.start.is_none() && !spec.has_subscription() && self.expected_messages.is_none();
        ConsumerSettings {
            start: self.start.unwrap_or(StartAt::Earliest),
            skips_ended_streams,
            expected_messages: self.expected_messages,
            wait_timeout: self.wait_timeout_seconds.as_duration(),
            drain_timeout: self.drain_timeout_seconds.as_duration(),
            pause: self.pause(),
            flow: self.flow,
            files: self.files,
            log_frequency: self.log_frequency,
            ..ConsumerSettings::new(spec, anchor, 0)
        }
    }

    fn pause(&self) -> Option<Pause> {
        Some(Pause {
            after: self.pause_after_seconds?.as_duration(),
            length: self.pause_seconds?.as_duration(),
        })
    }
}

/// Refuses two outputs that name the same file.
fn refuse_shared_files(args: &ConsumerFiles) -> Result<(), Failure> {
    let files = [
        ("--output-path", &args.output_path),
        ("--raw-output-path", &args.raw_output_path),
        ("--hlog-output-path", &args.hlog_output_path),
    ];
    let mut flags_by_file = BTreeMap::new();
    for (flag, path) in files {
        let Some(path) = path else {
            continue;
        };
        let Ok(file) = std::path::absolute(path) else {
            continue;
        };
        if let Some(other) = flags_by_file.insert(file.clone(), flag) {
            let file = file.display();
            return Err(Failure::usage(format!(
                "{other} and {flag} name the same file, {file}"
            )));
        }
    }
    Ok(())
}
