//! What a bench tells each of its processes. A role holds the very description of the run that the
//! results record, and its options are derived from that alone.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::config::{
    CompressibilityArgs, ConsumerArgs, ConsumerFiles, GRACE, MessageArgs, PayloadFileArgs,
    ProducerArgs, RateArg, RunArgs, SubscriptionArgs, defaults,
};
use super::result::RunInfo;
use super::text;
use super::units::{Rate, Seconds};
use super::workload::Share;
use s3mq_clock::Anchor;
use s3mq_queue::StartAt;

/// What a process does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub(crate) enum Kind {
    Preload,
    Producer,
    Consumer,
}

impl Kind {
    /// The name of process `number` of `of`.
    pub(crate) fn name(self, number: u16, of: usize) -> String {
        if of == 1 {
            self.to_string()
        } else {
            format!("{self} {number} of {of}")
        }
    }

    /// The display name of process `number`, such as `producer 2 of 6` or, among several
    /// subscriptions, `consumer 3 of 4 (search)`.
    pub(crate) fn name_in(self, run: &RunArgs, number: u16) -> String {
        let of = match self {
            Self::Preload => 1,
            Self::Producer => run.processes.producers,
            Self::Consumer => run.all_consumers(),
        };
        let name = self.name(number, of.into());
        let is_among_groups = self == Self::Consumer && run.consumer_groups() > 1;
        match is_among_groups
            .then(|| {
                run.subscription
                    .names()
                    .nth(run.assignment_of(number).group)
            })
            .flatten()
        {
            Some(own) => format!("{name} ({own})"),
            None => name,
        }
    }
}

/// The part of one process in one rate. It names no server and has no secret.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Role {
    pub(crate) kind: Kind,
    /// The process's number among the processes of its kind, from 1.
    pub(crate) number: u16,
    /// The rate of all producers together.
    pub(crate) rate: Rate,
    pub(crate) info: RunInfo,
    /// The table or topic, as the transport names it.
    pub(crate) topic: String,
    /// The version after a preload.
    pub(crate) first_version: Option<u64>,
    /// The clock of the stamps, and the origin of the timeline.
    #[serde(with = "text")]
    pub(crate) anchor: Anchor,
    pub(crate) paths: Paths,
}

/// A role's files, on the host that runs it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Paths {
    pub(crate) payload: Option<PathBuf>,
    pub(crate) results: ConsumerFiles,
}

/// How long a child may take until it is ready, and how much more for each version that its table
/// was preloaded with. Without a checkpoint it reads all of these versions, which was measured to
/// take less than half of this.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
const READY_TIMEOUT_A_VERSION: Duration = Duration::from_millis(1);

/// How long a role may take until it is ready. This includes the stall timeout, so that the role
/// itself reports a store that doesn't answer.
pub(crate) fn ready_timeout(info: &RunInfo) -> Duration {
    let preloaded = u32::try_from(info.run.preload_versions).unwrap_or(u32::MAX);
    READY_TIMEOUT
        + READY_TIMEOUT_A_VERSION * preloaded
        + info.deadlines.requests.stall_timeout_seconds.as_duration()
}

impl Role {
    /// The role for another host, without the paths, addresses and notes of this one.
    pub(crate) fn portable(&self) -> Self {
        let mut role = Self {
            paths: Paths::default(),
            ..self.clone()
        };
        let info = &mut role.info;
        (info.store, info.store_model, info.faults, info.tags) = Default::default();
        (info.prices.name, info.prices.source) = Default::default();
        if let Some(payload) = &mut info.payload_file {
            payload.file.clear();
        }
        role
    }

    pub(crate) fn name(&self) -> String {
        self.kind.name_in(&self.info.run, self.number)
    }

    /// The subscription that this consumer reads.
    fn subscription(&self) -> SubscriptionArgs {
        let run = &self.info.run;
        run.subscription
            .each()
            .nth(run.assignment_of(self.number).group)
            .unwrap_or_else(|| run.subscription.clone())
    }

    /// The number of this role's table or topic, from 1.
    pub(crate) fn table(&self) -> u16 {
        self.info.run.processes.table_of(self.number)
    }

    /// The options of this role as a producer.
    pub(crate) fn producer(&self) -> ProducerArgs {
        let (info, run) = (&self.info, self.info.run.clone());
        // Only one process at a time can maintain a table.
        let is_first_of_its_table = self.number <= run.processes.tables;
        // With a file, the recorded size is the mean of its records.
        let message_size = info
            .message
            .message_size
            .filter(|_| info.payload_file.is_none());
        ProducerArgs {
            rate: RateArg::Paced(self.rate),
            seconds_to_stream: Some(run.seconds_to_stream),
            messages: None,
            arrival: run.arrival,
            keys: run.keys,
            schedule_share: Share::new(self.number, run.processes.producers),
            start_on_stdin: true,
            commit: run.commit,
            group_commit: run.group_commit,
            poll: info.poll_options().poll,
            checkpoint: run.checkpoint,
            retention: if is_first_of_its_table {
                run.retention
            } else {
                defaults()
            },
            keep_unacknowledged: false,
            timeline: run.timeline,
            producer_id: self.number.into(),
            grace_seconds: GRACE,
            write: defaults(),
            message: MessageArgs {
                message_size,
                ..info.message
            },
            compressibility: CompressibilityArgs {
                compression_ratio: info.compression_ratio,
            },
            payload_file: PayloadFileArgs {
                payload_file: self.paths.payload.clone(),
                payload_format: info
                    .payload_file
                    .as_ref()
                    .map(|file| file.format)
                    .unwrap_or_default(),
            },
            rows: info.rows.as_ref().map(|rows| rows.table.clone()),
        }
    }

    /// The options of this role as a consumer.
    pub(crate) fn consumer(&self) -> ConsumerArgs {
        let (info, run) = (&self.info, self.info.run.clone());
        let tables = run.processes.tables;
        let messages_per_second = self.rate.per_second() / f64::from(tables);

        let seconds = |seconds: f64| Seconds::try_from(seconds).unwrap_or(Seconds::MAX);
        let warmup_seconds = run.warmup_seconds.unwrap_or(0.0);
        let pause = run.consumer_pause.filter(|_| self.number == 1);
        ConsumerArgs {
            files: self.paths.results.clone(),
            expected_messages: None,
            producers: run.processes.producers / tables,
            log_frequency: ((messages_per_second / 2.0) as u64).max(1),
            commit: run.commit,
            timeline: run.timeline,
            percentiles: run.percentiles,
            start: self
                .first_version
                .map_or(StartAt::Earliest, StartAt::Version),
            warmup_seconds,
            measured_seconds: Some(seconds(run.measured_seconds)),
            pause_seconds: pause,
            // The pause lies in the middle of the measured time.
            pause_after_seconds: pause.map(|pause| {
                seconds(warmup_seconds + (run.measured_seconds - pause.as_f64()) / 2.0)
            }),
            // Only the bench knows whether a consumer is idle or behind, so the bench ends it.
            wait_timeout_seconds: Seconds::MAX,
            drain_timeout_seconds: Seconds::MAX,
            poll: info.poll_options(),
            flow: defaults(),
            subscription: self.subscription(),
            bench_arrival: Some(run.arrival.arrival),
        }
    }
}
