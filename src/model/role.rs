//! The tasks and instructions that a bench sends to its processes. A [`Role`] holds the same
//! [`RunInfo`] that the results record, and the process derives its settings from that alone.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::config::{ConsumerFiles, PayloadFileArgs, Subscribed, defaults};
use super::info::RunInfo;
use super::run::RunSettings;
use super::settings::{
    ConsumerSettings, DEFAULT_GRACE, OutputSettings, Pause, ProducerSettings, ReceiverSettings,
    TableSettings, refuse_empty_schedule,
};
use super::text;
use super::units::{Rate, Seconds};
use super::workload::{Arrival, Schedule, Share};
use crate::exit::Failure;
use s3mq_clock::Anchor;
use s3mq_queue::StartAt;

/// The kind of work that a bench's process does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub(crate) enum Kind {
    Preload,
    Producer,
    Consumer,
}

impl Kind {
    /// The name of process `number` among `count` processes of this kind.
    pub(crate) fn name(self, number: u16, count: usize) -> String {
        if count == 1 {
            self.to_string()
        } else {
            format!("{self} {number} of {count}")
        }
    }

    /// The display name of process `number`, such as `producer 2 of 6` or, among several
    /// subscriptions, `consumer 3 of 4 (search)`.
    pub(crate) fn name_in(self, run: &RunSettings, number: u16) -> String {
        let count = match self {
            Self::Preload => 1,
            Self::Producer => run.producers,
            Self::Consumer => run.all_consumers(),
        };
        let name = self.name(number, count.into());
        if self != Self::Consumer || run.consumer_groups() <= 1 {
            return name;
        }

        let group = run.assignment_of(number).group;
        match run.subscription.names().nth(group) {
            Some(subscription) => format!("{name} ({subscription})"),
            None => name,
        }
    }
}

/// The task of one process during the run at one rate. It contains no server address and no secret.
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
    /// The version at which a consumer starts, if the table was preloaded.
    pub(crate) first_version: Option<u64>,
    /// The clock from which message timestamps are taken, and the origin of the timeline.
    #[serde(with = "text")]
    pub(crate) anchor: Anchor,
    pub(crate) paths: Paths,
}

/// A command from the bench to a running process. A child process reads each instruction as a line
/// of JSON from its standard input.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Instruction {
    /// A producer starts its schedule at this time. A consumer is given the due time of the first
    /// message, and starts its warm-up there.
    StartAt { unix_us: i64 },
    /// A producer ends its schedule once all producers together have sent this many messages. If it
    /// gets several such instructions, the lowest number wins.
    EndAfter { messages: u64 },
}

/// A role's files, on the host that runs it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Paths {
    pub(crate) payload: Option<PathBuf>,
    pub(crate) results: ConsumerFiles,
}

/// The base timeout for a child process to start and report that it is ready.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// Time that is added to `READY_TIMEOUT` for each preloaded version, because a child reads all of
/// them if the table has no checkpoint. In measurements, reading a version took less than half of
/// this time.
const READY_TIMEOUT_PER_VERSION: Duration = Duration::from_millis(1);

/// The timeout for a process to report that it is ready. It includes the stall timeout, so that an
/// unresponsive store makes the process fail first, with a more specific error.
pub(crate) fn ready_timeout(info: &RunInfo) -> Duration {
    let preloaded = u32::try_from(info.settings.preload_versions).unwrap_or(u32::MAX);
    READY_TIMEOUT
        + READY_TIMEOUT_PER_VERSION * preloaded
        + info.deadlines.requests.stall_timeout_seconds.as_duration()
}

impl Role {
    /// A copy of this role to send to another host. This host's paths, addresses and descriptive
    /// text, such as tags, are cleared.
    pub(crate) fn portable(&self) -> Self {
        let mut role = Self {
            paths: Paths::default(),
            ..self.clone()
        };
        let info = &mut role.info;
        info.environment.store.clear();
        info.environment.worker_settings = None;
        info.environment.store_model = None;
        info.environment.faults = None;
        info.tags.clear();
        info.pricing.prices.name.clear();
        info.pricing.prices.source.clear();
        if let Some(payload) = &mut info.content.payload_file {
            payload.file.clear();
        }
        role
    }

    pub(crate) fn name(&self) -> String {
        self.kind.name_in(&self.info.settings, self.number)
    }

    /// The subscription that this consumer reads.
    fn subscription(&self) -> Option<Subscribed> {
        let run = &self.info.settings;
        let group = run.assignment_of(self.number).group;
        let options = run.subscription.each().nth(group)?;
        options.settings(Default::default())
    }

    /// The number of this role's table or topic, from 1.
    pub(crate) fn table(&self) -> u16 {
        self.info.settings.table_of(self.number)
    }

    /// The payload file on this host, if the bench has one.
    pub(crate) fn payload_file(&self) -> PayloadFileArgs {
        let format = self
            .info
            .content
            .payload_file
            .as_ref()
            .map(|file| file.format);
        PayloadFileArgs {
            payload_file: self.paths.payload.clone(),
            payload_format: format.unwrap_or_default(),
        }
    }

    /// The settings of this role as a producer. Reads the payload file.
    pub(crate) fn producer(&self) -> Result<ProducerSettings, Failure> {
        let info = &self.info;
        let run = &info.settings;
        let schedule = self.schedule();
        refuse_empty_schedule(schedule)?;

        let mut message = info.content.message.clone();
        if info.content.payload_file.is_some() {
            // With a payload file, `message_size` only records the mean size of the file's records,
            // so it must not be used as a setting.
            message.message_size = None;
        }
        message.size().map_err(Failure::usage)?;
        let rows = info.content.rows.as_ref().map(|rows| rows.table.clone());
        let records = self.payload_file().read_for(rows.as_ref())?;

        // Only one process at a time can maintain a table.
        let is_first_of_its_table = self.number <= run.tables;
        let retention = if is_first_of_its_table {
            run.retention
        } else {
            None
        };
        Ok(ProducerSettings {
            anchor: self.anchor.clone(),
            producer_id: self.number.into(),
            schedule,
            grace: DEFAULT_GRACE.as_duration(),
            commit_interval: run.commit_interval.as_duration(),
            commits_together: run.has_group_commit,
            max_batch_bytes: run.client.max_batch_bytes(),
            message,
            compression_ratio: info.content.compression_ratio,
            records: records.map(Arc::new),
            rows,
            keys: run.keys(),
            timeline_interval: run.timeline_interval.as_duration(),
            table: TableSettings {
                client: run.client,
                append_to_existing: false,
                uses_notifications: info.requests.notifications,
                checkpoint_interval: run.given_checkpoint_interval(),
                retention,
                keep_unacknowledged: false,
            },
        })
    }

    /// The schedule that all producers have in common, with the subset of its messages that this
    /// producer sends.
    fn schedule(&self) -> Schedule {
        let run = &self.info.settings;
        let seed = run.seed;
        let share = Share::new(self.number, run.producers);
        Schedule::Paced {
            rate: self.rate,
            messages: self.rate.messages_in(run.duration),
            arrival: run.arrival,
            seed,
            share: run.partition_by.apply_to(share, run.keys()),
        }
    }

    /// The settings of this role as a consumer.
    pub(crate) fn consumer(&self) -> ConsumerSettings {
        let run = &self.info.settings;
        let tables = run.tables;
        let messages_per_second = self.rate.per_second() / f64::from(tables);
        // The consumer's timeouts are disabled. The bench stops the consumer instead, because only
        // the bench knows whether it is idle or behind.
        let no_timeout = Seconds::MAX.as_duration();

        ConsumerSettings {
            anchor: self.anchor.clone(),
            expected_messages: None,
            producers: usize::from(run.producers / tables),
            log_frequency: ((messages_per_second / 2.0) as u64).max(1),
            warmup: Duration::from_secs_f64(run.warmup_seconds),
            measured: Some(duration_or_max(run.measured_seconds)),
            drain_timeout: no_timeout,
            pause: self.pause(),
            timeline_interval: run.timeline_interval.as_duration(),
            args: run.consumer_args.clone(),
            receiver: ReceiverSettings {
                client: run.client,
                start: self
                    .first_version
                    .map_or(StartAt::Earliest, StartAt::Version),
                subscription: self.subscription(),
                wait_timeout: no_timeout,
                commit_interval: run.commit_interval.as_duration(),
                poll: self.info.polling(),
                uses_notifications: self.info.requests.notifications,
                flow: defaults(),
            },
            output: OutputSettings {
                client: self.info.client(),
                files: self.paths.results.clone(),
                commit_interval: run.commit_interval,
                poll: self.info.requests.poll,
                has_bursts: run.arrival == Arrival::Burst,
            },
        }
    }

    /// With `--consumer-pause`, the first consumer pauses in the middle of the measured time.
    fn pause(&self) -> Option<Pause> {
        if self.number != 1 {
            return None;
        }
        let run = &self.info.settings;
        let length = run.consumer_pause?;
        let warmup_seconds = run.warmup_seconds;
        let after_seconds = warmup_seconds + (run.measured_seconds - length.as_f64()) / 2.0;
        Some(Pause {
            after: duration_or_max(after_seconds),
            length: length.as_duration(),
        })
    }
}

/// `seconds` as a duration, or [`Seconds::MAX`] if the number is out of range.
fn duration_or_max(seconds: f64) -> Duration {
    Seconds::try_from(seconds)
        .unwrap_or(Seconds::MAX)
        .as_duration()
}
