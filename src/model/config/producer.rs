//! The options of a producer.

use clap::Args;

use super::{
    ArrivalArgs, CheckpointArgs, CommitArgs, CompressibilityArgs, GroupCommitArgs, KeyArgs,
    MessageArgs, PayloadFileArgs, PollPolicy, RetentionArgs, TimelineArgs, WriteArgs,
};
use crate::exit::Failure;
use crate::model::units::{Rate, Seconds, count};
use crate::model::workload::{PartitionBy, Records, RowTable, Schedule, Share};

/// How long a producer that fell behind goes on by default.
pub(crate) const GRACE: Seconds = Seconds::whole(60);

/// The options of a producer, whatever it sends to.
#[derive(Clone, Debug, Args)]
pub(crate) struct ProducerArgs {
    /// The rate, whole or fractional, or `max`: as fast as the queue accepts messages
    #[arg(long, value_name = "PER_SECOND")]
    pub(crate) rate: RateArg,

    /// How long to send. The number of messages is the rate times this duration, rounded
    #[arg(long, value_name = "SECONDS", conflicts_with = "messages")]
    pub(crate) seconds_to_stream: Option<Seconds>,

    /// How many messages to send, in place of --duration
    #[arg(long, value_name = "COUNT", value_parser = count::<u64>(1..))]
    pub(crate) messages: Option<u64>,

    #[command(flatten)]
    pub(crate) arrival: ArrivalArgs,

    #[command(flatten)]
    pub(crate) keys: KeyArgs,

    /// Act as producer I of P, which divide the messages as --partition-by says. --rate, --messages
    /// and --duration then describe all P producers together
    #[arg(long, value_name = "I/P", default_value_t = Share::WHOLE)]
    pub(crate) schedule_share: Share,

    /// Read the start time from the first line of standard input, in Unix microseconds, instead of
    /// starting when ready. Producers that are given the same time start together
    #[arg(long)]
    pub(crate) start_on_stdin: bool,

    #[command(flatten)]
    pub(crate) commit: CommitArgs,

    #[command(flatten)]
    pub(crate) group_commit: GroupCommitArgs,

    /// How a producer with --group-commit learns of the other producers' files and commits: `auto`
    /// uses the store's notifications if it has any (MinIO); `adaptive` and `fixed` poll
    #[arg(long, value_enum, default_value = "auto", hide_possible_values = true)]
    pub(crate) poll: PollPolicy,

    #[command(flatten)]
    pub(crate) checkpoint: CheckpointArgs,

    #[command(flatten)]
    pub(crate) retention: RetentionArgs,

    /// With --retention, keep messages that a subscription hasn't acknowledged, however old they
    /// are
    #[arg(long, requires = "retention")]
    pub(crate) keep_unacknowledged: bool,

    #[command(flatten)]
    pub(crate) timeline: TimelineArgs,

    /// This producer's id, which is stored in each row that it writes
    #[arg(
        long,
        value_name = "ID",
        default_value_t = 0,
        allow_negative_numbers = true
    )]
    pub(crate) producer_id: i32,

    /// How long a producer that fell behind keeps sending after its planned end. The remaining
    /// messages are not sent
    #[arg(long, value_name = "SECONDS", default_value_t = GRACE)]
    pub(crate) grace_seconds: Seconds,

    #[command(flatten)]
    pub(crate) write: WriteArgs,

    #[command(flatten)]
    pub(crate) message: MessageArgs,

    #[command(flatten)]
    pub(crate) compressibility: CompressibilityArgs,

    #[command(flatten)]
    pub(crate) payload_file: PayloadFileArgs,

    /// The table's description, if the payload file's records are sent as rows.
    #[arg(skip)]
    pub(crate) rows: Option<RowTable>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum RateArg {
    Paced(Rate),
    Max,
}

impl std::str::FromStr for RateArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "max" {
            Ok(Self::Max)
        } else {
            text.parse().map(Self::Paced)
        }
    }
}

impl ProducerArgs {
    /// Refuses options that can't be combined.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        self.schedule()?;
        self.message.size().map_err(Failure::usage)?;
        self.group_commit
            .check(&self.commit)
            .map_err(Failure::usage)
    }

    /// Reads the payload file, if one was given, and checks that its records fit
    /// [`rows`](Self::rows).
    pub(crate) fn records(&self) -> Result<Option<Records>, Failure> {
        let records = self.payload_file.read().map_err(Failure::usage)?;
        if let (Some(records), Some(table), Some(path)) =
            (&records, &self.rows, &self.payload_file.payload_file)
        {
            table.check(records).map_err(|error| {
                Failure::usage(format!("--payload-file {}: {error}", path.display()))
            })?;
        }
        Ok(records)
    }

    pub(crate) fn schedule(&self) -> Result<Schedule, Failure> {
        let ArrivalArgs { arrival, seed } = self.arrival;
        let share = match self.keys.keys(seed) {
            Some(keys) if self.keys.partition_by == PartitionBy::Key => {
                self.schedule_share.by_key(keys)
            }
            _ => self.schedule_share,
        };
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
        match schedule {
            Schedule::Paced { rate, .. } if schedule.messages() == Some(0) => {
                Err(Failure::usage(format!(
                    "at {rate} a second, not one message is due in that time; raise --rate or --duration"
                )))
            }
            schedule => Ok(schedule),
        }
    }
}
