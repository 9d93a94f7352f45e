//! The tasks and instructions that a bench sends to its processes. A [`Role`] holds the same
//! [`RunSpec`] that the results record, and the process derives its settings from that alone.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::RunSpec;
use super::options::{ConsumerFiles, DeadlineArgs, PayloadFileArgs};
use super::settings::{
    ConsumerSettings, Pause, ProducerSettings, duration_or_max, refuse_empty_schedule,
};
use super::workload::{Records, Schedule, Share};
use crate::base::exit::Failure;
use crate::base::text;
use crate::base::units::{Rate, Seconds};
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
    pub(crate) fn name_in(self, spec: &RunSpec, number: u16) -> String {
        let count = match self {
            Self::Preload => 1,
            Self::Producer => spec.topic.producers,
            Self::Consumer => spec.all_consumers(),
        };
        let name = self.name(number, count.into());
        if self != Self::Consumer || spec.consumer_groups() <= 1 {
            return name;
        }

        let group = spec.group_of(number);
        match spec.subscription_names().get(group) {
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
    pub(crate) spec: RunSpec,
    pub(crate) deadlines: DeadlineArgs,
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
    /// The role shuts down cleanly.
    Stop,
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
pub(crate) fn ready_timeout(spec: &RunSpec, deadlines: DeadlineArgs) -> Duration {
    let preloaded = spec.table().map_or(0, |table| table.preload_versions);
    let preloaded = u32::try_from(preloaded).unwrap_or(u32::MAX);
    READY_TIMEOUT
        + READY_TIMEOUT_PER_VERSION * preloaded
        + deadlines.stall_timeout_seconds.as_duration()
}

impl Role {
    /// A copy of this role to send to another host, without this host's paths.
    pub(crate) fn portable(&self) -> Self {
        let mut role = self.clone();
        role.paths = Paths::default();
        if let Some(payload) = &mut role.spec.topic.payload_file {
            payload.file.clear();
        }
        role
    }

    pub(crate) fn name(&self) -> String {
        self.kind.name_in(&self.spec, self.number)
    }

    /// The payload file on this host, if the bench has one.
    pub(crate) fn payload_file(&self) -> PayloadFileArgs {
        let file = self.spec.topic.payload_file.as_ref();
        let format = file.map(|file| file.format);
        PayloadFileArgs {
            payload_file: self.paths.payload.clone(),
            payload_format: format.unwrap_or_default(),
        }
    }

    /// The settings of this role as a producer. Reads the payload file.
    pub(crate) fn producer(&self) -> Result<ProducerSettings, Failure> {
        let table = self.spec.rows().map(|rows| &rows.table);
        let file = self.payload_file();
        let key_field = self.spec.topic.key_field.as_deref();
        let records = file.read(key_field).map_err(Failure::usage)?;
        let schedule = self.schedule(records.as_ref());
        refuse_empty_schedule(&schedule)?;
        // A worker's file may have changed, so its rows are checked again.
        file.as_rows(records.as_ref(), table)?;
        if records.is_none() {
            self.spec.topic.message.size().map_err(Failure::usage)?;
        }
        Ok(ProducerSettings {
            producer_id: self.number.into(),
            records: records.map(Arc::new),
            maintains_table: self.number == 1,
            ..ProducerSettings::new(self.spec.clone(), self.anchor.clone(), schedule)
        })
    }

    /// The schedule that all producers have in common, with the subset of its messages that this
    /// producer sends.
    fn schedule(&self, records: Option<&Records>) -> Schedule {
        let spec = &self.spec;
        let seed = spec.topic.seed;
        let share = Share::new(self.number, spec.topic.producers);
        Schedule::Paced {
            rate: self.rate,
            messages: self.rate.messages_in(spec.timing.duration),
            arrival: spec.topic.arrival,
            seed,
            share: spec.topic.partition_by.apply_to(share, spec.keys(records)),
        }
    }

    /// The settings of this role as a consumer.
    pub(crate) fn consumer(&self) -> ConsumerSettings {
        let group = self.spec.group_of(self.number);
        ConsumerSettings {
            start: self
                .first_version
                .map_or(StartAt::Earliest, StartAt::Version),
            // The bench stops the consumer, because only it knows whether that is idle or behind.
            wait_timeout: Seconds::MAX.as_duration(),
            pause: self.pause(),
            files: self.paths.results.clone(),
            log_frequency: ((self.rate.per_second() / 2.0) as u64).max(1),
            ..ConsumerSettings::new(self.spec.clone(), self.anchor.clone(), group)
        }
    }

    /// With `--consumer-pause`, the first consumer pauses in the middle of the measured time.
    fn pause(&self) -> Option<Pause> {
        if self.number != 1 {
            return None;
        }
        let spec = &self.spec;
        let length = spec.topic.consumer_pause?;
        let warmup_seconds = spec.timing.warmup_seconds;
        let after_seconds = warmup_seconds + (spec.timing.measured_seconds - length.as_f64()) / 2.0;
        Some(Pause {
            after: duration_or_max(after_seconds),
            length: length.as_duration(),
        })
    }
}
