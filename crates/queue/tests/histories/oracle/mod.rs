//! Holds the record of a history against the promises of the manual. Each promise is a function,
//! and names the events that excuse the queue from it.

/// Ends a check with this message, unless the condition holds.
macro_rules! require {
    ($condition:expr, $($message:tt)+) => {{
        let holds: bool = $condition;
        if !holds {
            return Err(format!($($message)+));
        }
    }};
}

mod age;
mod attempts;
mod loss;
mod order;
mod outcome;
mod table;
mod waiting;

use std::fmt;
use std::ops::Range;

use crate::history::{History, SECOND};
use crate::record::{Id, Life, Message, Moment, NEVER, Record, overlap};

/// The error says how the promise is broken.
type Checked = Result<(), String>;
type Check = fn(&Oracle<'_>) -> Checked;

const PROMISES: &[(&str, Check)] = &[
    ("processes get their work done", no_process_fails),
    ("a message is committed once", table::commits),
    ("messages expire on time", table::expiry),
    ("a table stays cheap to open", table::checkpoints),
    ("expired data leaves the store", age::deletion),
    ("requests don't grow with the log", age::requests),
    ("readers get every message", loss::readers),
    ("the subscription gets every message", loss::subscription),
    ("a reported loss is real", loss::reports),
    ("readers get messages in order", order::readers),
    ("workers get messages in order", order::first_deliveries),
    ("a replaced worker gets no message", order::owners),
    ("a failure holds its key", order::failures),
    ("a message comes again only if it failed", attempts::repeats),
    ("attempts are counted", attempts::counts),
    ("attempts are limited", attempts::limits),
    ("only bad messages are dead letters", attempts::dead_letters),
    ("a refused message waits", waiting::delays),
    ("a free message doesn't wait", waiting::free_messages),
    ("warnings count what waits", waiting::warnings),
    ("a reader keeps to its window", table::memory),
];

#[derive(Debug)]
pub(crate) struct Broken {
    pub promise: &'static str,
    detail: String,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\": {}", self.promise, self.detail)
    }
}

/// Returns the first promise that is broken.
pub(crate) fn check(history: &History, record: &Record) -> Result<(), Broken> {
    let oracle = Oracle { history, record };
    for (promise, check) in PROMISES {
        check(&oracle).map_err(|detail| Broken { promise, detail })?;
    }
    Ok(())
}

fn no_process_fails(oracle: &Oracle<'_>) -> Checked {
    let errors = &oracle.record.errors;
    require!(errors.is_empty(), "{}", errors[0]);
    Ok(())
}

struct Oracle<'a> {
    history: &'a History,
    record: &'a Record,
}

impl Oracle<'_> {
    /// Whether a RESTORE gives the message a second position, at which it counts as a new message.
    fn has_two_positions(&self, message: &Message) -> bool {
        self.history.ignores_removes && message.is_restored()
    }

    /// The committed messages whose deliveries all belong to one position in the subscription.
    fn tracked_messages(&self) -> impl Iterator<Item = (&Id, &Message)> {
        let messages = self.record.messages.iter();
        messages.filter(|(_, message)| self.is_tracked(message))
    }

    fn is_tracked(&self, message: &Message) -> bool {
        let is_committed = !message.commits.is_empty();
        is_committed && !self.has_two_positions(message)
    }

    /// Whether a worker has saved all that it knew.
    fn has_saved(&self, life: &Life) -> bool {
        life.closed.is_some() && !self.has_outage_in(&life.span)
    }

    /// Whether a worker that didn't save all that it knew has lived in this time.
    fn has_crash_in(&self, span: &Range<Moment>) -> bool {
        let mut lives = self.record.lives.iter();
        lives.any(|life| overlap(&life.span, span) && !self.has_saved(life))
    }

    /// Whether this time has an outage, or the retries that follow one.
    fn has_outage_in(&self, span: &Range<Moment>) -> bool {
        let mut outages = self.record.outages.iter();
        outages.any(|outage| overlap(&(outage.start..outage.end + 5 * SECOND), span))
    }

    /// The time in which the subscription has chosen its first position.
    fn subscription_opening(&self) -> Range<Moment> {
        let first_delivery = self.record.deliveries.first();
        self.record.lives[0].span.start..first_delivery.map_or(NEVER, |delivery| delivery.at)
    }

    /// Whether a consumer that has opened in this time must get the message, or be told of its loss.
    fn is_owed(&self, message: &Message, opening: &Range<Moment>) -> bool {
        let was_absent = message.absences.iter().any(|gone| overlap(gone, opening));
        // A merged file may hold a message beyond the retention, which no consumer can count on.
        let is_cleaned = message.cleaned_at.is_some_and(|at| at < opening.end);
        let is_too_old = message.committed_at() + self.history.retention < opening.end;
        let has_expired = self.history.has_expiry() && is_cleaned && is_too_old;
        !message.commits.is_empty() && !was_absent && !has_expired
    }
}
