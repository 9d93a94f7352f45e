//! The description of a history. It has no randomness left, so a test can also write one by hand.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use s3mq_queue::{CloseReason, StartAt, SubscriptionType};
use s3mq_testkit::bucket::{Fault, Frozen};

pub(crate) const DAY: Duration = Duration::from_secs(86_400);
pub(crate) const HOUR: Duration = Duration::from_secs(3_600);
pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const MILLISECOND: Duration = Duration::from_millis(1);

/// The size of a large message. All other messages have a few bytes.
pub(crate) const LARGE_BYTES: usize = 400_000;

/// What happens to one queue with one subscription.
#[derive(Clone, Debug)]
pub(crate) struct History {
    /// The seed of the queue's own random numbers.
    pub seed: u64,
    pub subscription_type: SubscriptionType,
    pub start: StartAt,
    /// Whether consumers set `ignore_removes`. Otherwise they set `skip_change_commits`.
    pub ignores_removes: bool,
    pub retention: Duration,
    pub deleted_file_retention: Duration,
    pub keeps_unacknowledged: bool,
    /// `None` leaves the checkpoints to the queue.
    pub checkpoint_interval: Option<u64>,
    /// Whether a few dozen versions make a long log.
    pub has_low_thresholds: bool,
    /// How long a listing of the log takes, which may lack the commits of that time.
    pub log_listing_time: Duration,
    pub processes: Vec<Process>,
}

#[derive(Clone, Debug)]
pub(crate) struct Process {
    pub starts_at: Duration,
    pub round_trip: Duration,
    pub role: Role,
}

#[derive(Clone, Debug)]
pub(crate) enum Role {
    Producer(Producer),
    /// Consumers of the subscription, each of which starts when the previous one has ended.
    Workers(Vec<Worker>),
    /// A consumer without a subscription, which reads until it has caught up.
    Reader(StartAt),
    /// One round of `maintain`.
    Maintainer(Maintainer),
    /// Rounds of `maintain` on a schedule.
    Cron(Cron),
    /// A copy of the running queue, which is restored and used after the history.
    Backup(Backup),
    OtherClient(Operation),
    /// The store answers 503 for this long.
    Outage(Duration),
    /// The store loses the newest data file.
    LostFile,
    /// The store damages the newest checkpoint, if the table can be read without it.
    DamagedCheckpoint,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Cron {
    pub pause: Duration,
    pub rounds: u32,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Backup {
    /// The time between the copies of two keys.
    pub pause: Duration,
    /// Whether the subscriptions are copied before the log. Otherwise the keys are copied in order.
    pub follows_the_manual: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Producer {
    /// `None` lets the producer choose.
    pub group_commit: Option<bool>,
    pub runs_retention: bool,
    /// The commit interval.
    pub interval: Duration,
    /// The time between two bursts, beyond the commit interval.
    pub silence: Duration,
    pub bursts: Bursts,
    pub messages_per_burst: usize,
    /// How many keys the messages take turns with. With 0, they have no key.
    pub keys: usize,
    /// The number of the first message that is large. Up to twelve large ones follow each other.
    pub large_from: Option<usize>,
    /// The messages that handlers fail on, by their numbers.
    pub troubles: BTreeMap<usize, Trouble>,
    pub fault: Option<PassingFault>,
    pub ending: Ending,
}

/// A fault of one producer's requests, which other processes don't have.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PassingFault {
    pub fault: Fault,
    /// The time since the producer has opened.
    pub begins_after: Duration,
    pub length: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Bursts {
    Count(usize),
    /// The producer sends until all other writers have ended, so none gets through by waiting.
    WhileOthersWrite,
}

/// How handlers fail on a message, and on any batch that has it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Trouble {
    pub answer: Answer,
    /// The number of deliveries that fail.
    pub times: usize,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Answer {
    Ack,
    Nack,
    NackAfter(Duration),
    /// Refuses only this message, and acknowledges the rest of its batch.
    NackRow,
    /// Buries only this message, and acknowledges the rest of its batch.
    BuryRow,
    /// The handler takes this long, while its worker goes on receiving.
    SlowAck(Duration),
    SlowNack(Duration),
    Drop,
    Crash,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Worker {
    pub lifetime: Duration,
    /// Whether the worker ends as soon as a handler has failed.
    pub ends_on_failure: bool,
    pub max_batch: usize,
    pub max_redeliveries: Option<u32>,
    pub max_backoff: Option<Duration>,
    pub ack_timeout: Option<Duration>,
    pub freeze: Option<Freeze>,
    pub ending: Ending,
}

/// A time in which a worker gets no answer from the store. Its handlers and timers go on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Freeze {
    pub point: Frozen,
    /// The time since the worker has started.
    pub begins_after: Duration,
    pub length: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Ending {
    /// Python's `stop` closes with `Interrupted`. A producer has no use for the reason.
    Close(CloseReason),
    /// The program drops everything, and its process ends a moment later.
    Exit,
    Kill,
    /// The process is killed this long after it has begun to close.
    KillWhileClosing(Duration),
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Maintainer {
    /// How many files are merged into one; `None` for no compaction.
    pub merges: Option<usize>,
    pub killed_after: Option<Duration>,
}

/// What another Delta client does.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Operation {
    Append,
    /// Deletes the rows of one data file.
    Delete,
    /// Deletes all rows, and restores their files in another order.
    DeleteAndRestore,
    /// Deletes all log entries but the last, and keeps the rows.
    CleanLog,
}

impl History {
    /// Whether the retention is short enough for messages to expire.
    pub(crate) fn has_expiry(&self) -> bool {
        self.retention < Self::default().retention
    }

    pub(crate) fn has_foreign_cleanup(&self) -> bool {
        let mut roles = self.processes.iter().map(|process| &process.role);
        roles.any(|role| matches!(role, Role::OtherClient(Operation::CleanLog)))
    }

    pub(crate) fn has_busy_producer(&self) -> bool {
        self.processes.iter().any(|process| match &process.role {
            Role::Producer(producer) => producer.bursts == Bursts::WhileOthersWrite,
            _ => false,
        })
    }
}

impl Process {
    /// When the process has had its start and its long pauses.
    pub(crate) fn last_wakes_at(&self) -> Duration {
        let pauses = match self.role {
            Role::Cron(cron) => cron.pause * cron.rounds,
            Role::Producer(Producer {
                silence,
                bursts: Bursts::Count(bursts),
                ..
            }) => silence * bursts as u32,
            // A worker may stand by for as long as it then lives.
            Role::Workers(ref workers) => workers.iter().map(|worker| 2 * worker.lifetime).sum(),
            _ => Duration::ZERO,
        };
        self.starts_at + pauses
    }

    /// Whether the process may hold the lease of retention for seconds: because it is far from the
    /// store, or because it is killed in a round.
    pub(crate) fn may_hold_up_rounds(&self) -> bool {
        let is_far = self.round_trip > 10 * MILLISECOND;
        match &self.role {
            Role::Producer(producer) if producer.runs_retention => {
                is_far || !matches!(producer.ending, Ending::Close(_))
            }
            Role::Maintainer(maintainer) => is_far || maintainer.killed_after.is_some(),
            _ => false,
        }
    }
}

impl Answer {
    pub(crate) fn acknowledges(self) -> bool {
        matches!(self, Self::Ack | Self::SlowAck(_))
    }

    /// Whether the message needs no further delivery.
    pub(crate) fn settles(self) -> bool {
        self.acknowledges() || self == Self::BuryRow
    }

    pub(crate) fn is_nack(self) -> bool {
        matches!(
            self,
            Self::Nack | Self::NackAfter(_) | Self::NackRow | Self::SlowNack(_)
        )
    }
}

impl Role {
    /// Whether a producer with [`Bursts::WhileOthersWrite`] waits for this process.
    pub(crate) fn is_brief_writer(&self) -> bool {
        match self {
            Self::Producer(producer) => producer.bursts != Bursts::WhileOthersWrite,
            Self::Maintainer(_) => true,
            _ => false,
        }
    }
}

impl Default for History {
    fn default() -> Self {
        Self {
            seed: 0,
            subscription_type: SubscriptionType::Exclusive,
            start: StartAt::Earliest,
            ignores_removes: false,
            retention: 300 * DAY,
            deleted_file_retention: DAY,
            keeps_unacknowledged: false,
            checkpoint_interval: Some(100),
            has_low_thresholds: false,
            log_listing_time: Duration::ZERO,
            processes: Vec::new(),
        }
    }
}

impl Default for Producer {
    fn default() -> Self {
        Self {
            group_commit: None,
            runs_retention: false,
            interval: SECOND,
            silence: Duration::ZERO,
            bursts: Bursts::Count(1),
            messages_per_burst: 1,
            keys: 1,
            large_from: None,
            troubles: BTreeMap::new(),
            fault: None,
            ending: Ending::Close(CloseReason::Finished),
        }
    }
}

impl Default for Worker {
    fn default() -> Self {
        Self {
            lifetime: 5 * SECOND,
            ends_on_failure: false,
            max_batch: 1,
            max_redeliveries: None,
            max_backoff: None,
            ack_timeout: None,
            freeze: None,
            ending: Ending::Close(CloseReason::Finished),
        }
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let settings = Self {
            processes: Vec::new(),
            ..self.clone()
        };
        writeln!(f, "{settings:?}")?;
        for (number, process) in self.processes.iter().enumerate() {
            let Process {
                starts_at,
                round_trip,
                role,
            } = process;
            write!(f, "p{number} at {starts_at:?}, {round_trip:?} away: ")?;
            if let Role::Workers(workers) = role {
                writeln!(f, "one after the other")?;
                for worker in workers {
                    writeln!(f, "    {worker:?}")?;
                }
            } else {
                writeln!(f, "{role:?}")?;
            }
        }
        Ok(())
    }
}
