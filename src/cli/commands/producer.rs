//! `s3mq producer`.

use std::sync::Arc;

use clap::{ArgAction, Args as ClapArgs};

use crate::base::exit::{Exit, Failure};
use crate::base::units::{Rate, Seconds, count, parse_signed};
use crate::cli::flags::checkpoints::CheckpointArgs;
use crate::cli::flags::client::ClientFlags;
use crate::cli::flags::role::{Location, ProgressArgs, RoleArgs};
use crate::cli::flags::schema::SchemaArgs;
use crate::cli::flags::stored_payload;
use crate::cli::flags::transport::TransportArgs;
use crate::cli::given_file::TextFiles;
use crate::cli::storage::StorageArgs;
use crate::console::terminal::eprint_warning;
use crate::run::roles::process::Process;
use crate::spec::kafka::KafkaInfo;
use crate::spec::options::{
    ArrivalArgs, CommitArgs, FormatArgs, GroupCommitArgs, KeyArgs, MessageArgs, PayloadFileArgs,
    PollPolicy, RetentionArgs, TimelineArgs, WriteArgs,
};
use crate::spec::settings::{DEFAULT_GRACE, ProducerSettings, refuse_empty_schedule};
use crate::spec::workload::{MessageKeys, Records, RowTable, Schedule, Share};
use crate::spec::{ClientSpec, GroupCommit, QueueSpec, RunSpec, TableSpec, Target};
use s3mq_clock::Anchor;
use s3mq_queue::DataCompression;
use s3mq_queue::storage::{LakePath, Needs};

/// Send test messages at a rate into a queue
///
/// Writes one JSON event a line to standard output (ready, progress, sent, mark, maintained,
/// produced, failed).
#[derive(Debug, ClapArgs)]
pub(crate) struct Args {
    /// The queue: s3://BUCKET/PATH, or a PATH within the configured bucket
    #[arg(long, value_name = "PATH", required_unless_present = "transport")]
    lake_path: Option<LakePath>,

    #[command(flatten)]
    producer: ProducerArgs,

    #[command(flatten)]
    schema: SchemaArgs,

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
        mut producer,
        schema,
        transport,
        storage,
        role,
        output,
    } = args;
    let rows = schema.read(&producer.keying, &mut TextFiles::default())?;
    let key_field = producer.keying.key.as_deref();
    let _copy = stored_payload::localize(
        &mut producer.payload_file,
        key_field,
        rows.as_ref(),
        &storage,
    )?;
    let location = Location::new(&transport, lake_path)?;
    producer.check()?;
    role.serve_metrics()?;
    let anchor = Anchor::now();
    let mut options = role.process_options(output);
    options.start_on_stdin = producer.start_on_stdin;

    match location {
        Location::Table(path) => {
            let store = storage.resolve_lake(&path)?;
            let target = producer.table_target(!storage.no_hedging);
            let settings = producer.resolve(target, anchor, rows)?;
            let connect = Box::pin(async {
                let table = role.connect(Needs::Write, store, &path, &storage).await?;
                Ok(table.for_test_messages())
            });
            Process::standalone(options)?
                .produce(&settings, connect)
                .await
        }
        Location::Kafka { cluster, topic } => {
            let settings = producer.resolve(Target::Kafka(KafkaInfo::default()), anchor, rows)?;
            let connect = Box::pin(async { cluster.topic(&topic) });
            Process::standalone(options)?
                .produce(&settings, connect)
                .await
        }
    }
}

/// The options of a producer, whatever it sends to.
#[derive(Clone, Debug, ClapArgs)]
struct ProducerArgs {
    /// The rate, whole or fractional, or `max`: as fast as the queue accepts messages
    #[arg(long, value_name = "PER_SECOND")]
    rate: RateArg,

    /// How long to send. The number of messages is the rate times this duration, rounded
    #[arg(
        long = "duration",
        visible_alias = "seconds-to-stream",
        value_name = "SECONDS",
        conflicts_with = "messages"
    )]
    seconds_to_stream: Option<Seconds>,

    /// How many messages to send, in place of --duration
    #[arg(long, value_name = "COUNT", value_parser = count::<u64>(1..))]
    messages: Option<u64>,

    #[command(flatten)]
    arrival: ArrivalArgs,

    #[command(flatten)]
    keying: KeyArgs,

    /// Act as producer I of P, which divide the messages as --partition-by says. --rate, --messages
    /// and --duration then describe all P producers together
    #[arg(long, value_name = "I/P", default_value_t = Share::WHOLE)]
    schedule_share: Share,

    /// Read the start time from the first line of standard input, in Unix microseconds, instead of
    /// starting when ready. Producers that are given the same time start together
    #[arg(long)]
    start_on_stdin: bool,

    #[command(flatten)]
    client: ClientFlags,

    #[command(flatten)]
    commit: CommitArgs,

    #[command(flatten)]
    group_commit: GroupCommitArgs,

    /// How a producer in a group learns of the other producers' files and commits: `auto`
    /// uses the store's notifications if it has any (MinIO); `adaptive` and `fixed` poll
    #[arg(long, value_enum, default_value = "auto", hide_possible_values = true)]
    poll: PollPolicy,

    #[command(flatten)]
    checkpoint: CheckpointArgs,

    #[command(flatten)]
    expiry: RetentionArgs,

    /// With --retention, keep messages that a subscription hasn't acknowledged, however old they
    /// are
    #[arg(
        long,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_value_t = true,
        default_missing_value = "true",
        action = ArgAction::Set
    )]
    keep_unacknowledged: bool,

    #[command(flatten)]
    timeline: TimelineArgs,

    /// This producer's id, which is stored in each row that it writes
    #[arg(
        long,
        value_name = "ID",
        default_value_t = 0,
        allow_negative_numbers = true,
        value_parser = parse_signed
    )]
    producer_id: i32,

    /// How long a producer that fell behind keeps sending after its planned end. The remaining
    /// messages are not sent
    #[arg(long, value_name = "SECONDS", default_value_t = DEFAULT_GRACE)]
    grace_seconds: Seconds,

    #[command(flatten)]
    write: WriteArgs,

    #[command(flatten)]
    message: MessageArgs,

    #[command(flatten)]
    format: FormatArgs,

    #[command(flatten)]
    payload_file: PayloadFileArgs,
}

#[derive(Clone, Copy, Debug)]
enum RateArg {
    Paced(Rate),
    Max,
}

impl std::str::FromStr for RateArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.trim().eq_ignore_ascii_case("max") {
            Ok(Self::Max)
        } else {
            text.parse().map(Self::Paced)
        }
    }
}

impl ProducerArgs {
    /// Refuses options that can't be combined.
    fn check(&self) -> Result<(), Failure> {
        self.keying.check()?;
        self.schedule(None)?;
        self.message.size().map_err(Failure::usage)?;
        self.group_commit.check(&self.commit)?;
        Ok(())
    }

    fn table_target(&self, hedging: bool) -> Target {
        let queue = QueueSpec {
            group_commit: GroupCommit::of_option(self.group_commit.given()),
            notifications: self.poll == PollPolicy::Auto,
            hedging,
        };
        let client = ClientSpec::new(self.client.client, queue);
        Target::delta(TableSpec {
            given_checkpoint_interval: self.checkpoint.checkpoint_interval,
            data_encoding: self.format.data_encoding,
            ..TableSpec::new(client, self.commit.autocommit_duration_ms)
        })
    }

    /// Makes the settings from flags that were checked, and reads the payload file.
    fn resolve(
        self,
        target: Target,
        anchor: Anchor,
        rows: Option<RowTable>,
    ) -> Result<ProducerSettings, Failure> {
        let mut topic = self.keying.topic(&self.arrival, &self.message);
        topic.compression = self.format.data_compression;
        topic.features.retention = self.expiry.retention;
        let mut spec = RunSpec::new(topic, target);
        spec.timing.timeline_interval = self.timeline.interval_seconds;
        if spec.table().is_some()
            && spec.topic.compression == DataCompression::None
            && let Some(warning) = self.message.unused_ratio_warning()
        {
            eprint_warning(&warning);
        }
        let key_field = self.keying.key.as_deref();
        let records = self.payload_file.read(key_field).map_err(Failure::usage)?;
        if let Some(warning) = records.as_ref().and_then(Records::warning) {
            eprint_warning(&warning);
        }
        let schedule = self.schedule(spec.keys(records.as_ref()))?;
        spec.topic.features.rows = self.payload_file.as_rows(records.as_ref(), rows.as_ref())?;
        Ok(ProducerSettings {
            producer_id: self.producer_id,
            grace: self.grace_seconds.as_duration(),
            records: records.map(Arc::new),
            append_to_existing: self.write.append_to_existing,
            keep_unacknowledged: self.keep_unacknowledged,
            ..ProducerSettings::new(spec, anchor, schedule)
        })
    }

    fn schedule(&self, keys: Option<MessageKeys>) -> Result<Schedule, Failure> {
        let ArrivalArgs { arrival, seed } = self.arrival;
        let share = self
            .keying
            .partition_by
            .apply_to(self.schedule_share.clone(), keys);
        let schedule = match (self.rate, self.messages, self.seconds_to_stream) {
            (RateArg::Max, ..) if share != Share::WHOLE => {
                return Err(Failure::usage(
                    "--schedule-share goes with a rate, and --rate max has no schedule",
                ));
            }
            (RateArg::Paced(rate), Some(messages), _) => Schedule::Paced {
                rate,
                messages,
                arrival,
                seed,
                share,
            },
            (RateArg::Paced(rate), None, Some(seconds)) => Schedule::Paced {
                rate,
                messages: rate.messages_in(seconds),
                arrival,
                seed,
                share,
            },
            (RateArg::Max, Some(messages), _) => Schedule::Flood { messages },
            (RateArg::Max, None, Some(seconds)) => Schedule::FloodFor(seconds),
            (_, None, None) => return Err(Failure::usage("give --duration or --messages")),
        };
        refuse_empty_schedule(&schedule)?;
        Ok(schedule)
    }
}
