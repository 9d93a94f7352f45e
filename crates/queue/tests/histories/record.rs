//! What the store and the processes saw in one run of a history.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use s3mq_queue::admin::Loss;
use s3mq_queue::{CloseReason, Position};
use serde_json::Value;

use crate::history::{Answer, Trouble, Worker};

/// The time since the history began. No two events have the same moment.
pub(crate) type Moment = Duration;
/// The end of something that hasn't ended.
pub(crate) const NEVER: Moment = Duration::from_secs(1 << 40);

/// Names a message by its writer and its number. The message's content begins with this name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Id {
    pub process: usize,
    pub number: usize,
}

impl Id {
    pub(crate) fn of(content: &[u8]) -> Self {
        let name = content.split(|byte| *byte == b' ').next().unwrap();
        let (process, number) = str::from_utf8(&name[1..]).unwrap().split_once('.').unwrap();
        Self {
            process: process.parse().unwrap(),
            number: number.parse().unwrap(),
        }
    }
}

impl fmt::Debug for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "p{}.{}", self.process, self.number)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Record {
    pub messages: BTreeMap<Id, Message>,
    pub deliveries: Vec<Delivery>,
    pub lives: Vec<Life>,
    pub readings: Vec<Reading>,
    pub rounds: Vec<Round>,
    pub warnings: Vec<Warning>,
    pub outages: Vec<Range<Moment>>,
    /// When retention or the other client last removed, merged or restored files.
    pub last_change_at: Moment,
    /// When each version was committed.
    pub commit_times: Vec<Moment>,
    /// When the other client last deleted log entries.
    pub foreign_cleanup_at: Option<Moment>,
    /// When the store last damaged a checkpoint.
    pub checkpoint_damaged_at: Option<Moment>,
    /// When each deleted log entry was deleted, by its version.
    pub cleaned_entries: BTreeMap<u64, Moment>,
    /// When the operator followed an error's advice, and moved the subscription to a new snapshot.
    pub sought_at: Option<Moment>,
    /// How many log entries followed the last checkpoint, each time a sole writer had closed.
    pub entries_to_open: Vec<usize>,
    pub costs: Vec<Cost>,
    /// The data files of s3mq that the store has, by their keys, and when each was stored.
    pub stored_files: BTreeMap<String, Moment>,
    /// For how long the store has kept each data file that is now deleted.
    pub file_lifetimes: Vec<Duration>,
    /// Errors that no fault of the history explains, and calls that never returned.
    pub errors: Vec<String>,
    /// The producers that have ended because the store denied their requests.
    pub denied_producers: Vec<usize>,
    /// How many producers have been started and haven't ended.
    pub running_producers: usize,
    /// When a producer last ended.
    pub producer_ended_at: Moment,
    pub latest_version: u64,
    /// The data files in the table, by their paths.
    pub live_files: BTreeMap<String, DataFile>,
    /// All events as text, for a person to read.
    pub journal: Vec<String>,
    last_moment: Moment,
}

#[derive(Clone, Debug)]
pub(crate) struct DataFile {
    pub add: Value,
    pub messages: Vec<Id>,
}

#[derive(Debug, Default)]
pub(crate) struct Message {
    pub key: Option<String>,
    pub bytes: usize,
    pub trouble: Option<Trouble>,
    pub sent_at: Moment,
    /// The version that the producer reported.
    pub confirmed_in: Option<u64>,
    /// Whether the producer has reported that the message is surely not committed.
    pub has_surely_failed: bool,
    pub commits: Vec<Commit>,
    /// The times for which the message was out of the table after its commit.
    pub absences: Vec<Range<Moment>>,
    /// For how long the data file had been stored when it was committed.
    pub commit_delay: Duration,
    pub expired_at: Option<Moment>,
    pub merged_at: Option<Moment>,
    /// When the log entry that added the message was deleted.
    pub cleaned_at: Option<Moment>,
    pub is_cleaned_by_other_client: bool,
    /// Whether the store has lost a data file with the message.
    pub is_in_lost_file: bool,
    pub dead_lettered_at: Vec<Moment>,
    /// Whether the last worker has got the message after the seek. Such deliveries start from
    /// nothing, so they are kept apart from the others.
    pub is_received_after_seek: bool,
    /// Indexes into [`Record::deliveries`].
    pub deliveries: Vec<usize>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Commit {
    pub version: u64,
    /// The moments of a version's messages rise in the order of its files and rows.
    pub at: Moment,
}

/// One message in the hands of a worker.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub id: Id,
    /// An index into [`Record::lives`].
    pub life: usize,
    /// The messages of a batch share this moment.
    pub at: Moment,
    pub position: Position,
    pub batch_size: usize,
    pub redeliveries: u32,
    /// What the handler did, or was going to do when its worker ended.
    pub answer: Answer,
    pub answered_at: Moment,
}

/// One worker, from before it opens the subscription until it has ended.
#[derive(Debug)]
pub(crate) struct Life {
    pub worker: Worker,
    pub span: Range<Moment>,
    /// When the worker stopped receiving.
    pub stopped_at: Moment,
    /// Set if the worker has closed the subscription without an error.
    pub closed: Option<CloseReason>,
    pub has_crashed_on_message: bool,
    /// The long waits in which the worker got nothing.
    pub silences: Vec<Range<Moment>>,
    pub losses: Vec<Loss>,
}

/// What a consumer without a subscription got.
#[derive(Debug, Default)]
pub(crate) struct Reading {
    pub opening: Range<Moment>,
    /// A cleanup from this moment on may take versions that the reader needs.
    pub needs_log_since: Moment,
    pub messages: Vec<(Id, Position)>,
    /// The same messages, in the batches in which they came.
    pub batches: Vec<Vec<Id>>,
    pub losses: Vec<Loss>,
    /// Whether the reader stopped at versions that were cleaned away.
    pub has_fallen_behind: bool,
}

/// A successful `maintain`, or the life of a producer that runs the rounds and has closed.
#[derive(Debug)]
pub(crate) struct Round {
    pub span: Range<Moment>,
    /// How long before its start the last round may have begun.
    pub slack: Duration,
}

/// The requests of one operation.
#[derive(Debug)]
pub(crate) struct Cost {
    pub operation: &'static str,
    pub span: Range<Moment>,
    pub requests: usize,
}

#[derive(Debug)]
pub(crate) struct Warning {
    pub at: Moment,
    pub text: String,
}

impl Record {
    pub(crate) fn now(&mut self) -> Moment {
        let next = self.last_moment + Duration::from_nanos(1);
        self.last_moment = s3mq_testkit::elapsed().max(next);
        self.last_moment
    }

    /// Adds an event to the journal, and returns its moment.
    pub(crate) fn note(&mut self, event: impl fmt::Display) -> Moment {
        let now = self.now();
        let line = format!("{:8.3} s  {event}", now.as_secs_f64());
        self.journal.push(line);
        now
    }

    pub(crate) fn message(&mut self, id: Id) -> &mut Message {
        self.messages.get_mut(&id).expect("nobody has sent it")
    }

    pub(crate) fn has_cleanup_in(&self, span: &Range<Moment>) -> bool {
        self.cleaned_entries.values().any(|at| span.contains(at))
    }

    pub(crate) fn deliveries_of(&self, message: &Message) -> Vec<&Delivery> {
        let indexes = message.deliveries.iter();
        indexes.map(|index| &self.deliveries[*index]).collect()
    }
}

impl Message {
    pub(crate) fn committed_at(&self) -> Moment {
        self.commits.first().map_or(NEVER, |commit| commit.at)
    }

    /// Whether the message's data file or log entry is gone.
    pub(crate) fn may_be_lost(&self) -> bool {
        self.is_in_lost_file || self.cleaned_at.is_some()
    }

    pub(crate) fn is_restored(&self) -> bool {
        self.absences.iter().any(|absence| absence.end != NEVER)
    }

    pub(crate) fn is_dead_letter_at(&self, moment: Moment) -> bool {
        self.dead_lettered_at.iter().any(|at| *at < moment)
    }
}

pub(crate) fn overlap(one: &Range<Moment>, other: &Range<Moment>) -> bool {
    one.start < other.end && other.start < one.end
}
