//! Gives the messages of a failed producer back, for a caller that has no copy of them.

use std::io;

use super::QueueProducer;
use crate::produce::shared_batch::SharedBatch;

/// The messages that a producer has accepted, and that aren't known to be committed.
#[derive(Debug, Default)]
pub struct Unconfirmed {
    /// How many of them, counted from the first, may be committed all the same.
    pub in_doubt: u64,
    batches: Vec<SharedBatch>,
}

impl QueueProducer {
    /// Ends the producer without waiting, and returns its unconfirmed messages. The producer must
    /// not continue after an outage, since it then drops the messages that have failed.
    #[doc(hidden)]
    pub fn give_up(&self) -> Unconfirmed {
        self.shared.abort("the producer was given up");
        let mut state = self.shared.state.lock();
        Unconfirmed {
            in_doubt: state.closed.in_doubt_until,
            batches: std::mem::take(&mut state.abandoned_batches),
        }
    }
}

impl Unconfirmed {
    /// Whether there are no such messages.
    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Calls `take` with the key and the data of each message, in order. A row is given as JSON.
    pub fn for_each(
        self,
        mut take: impl FnMut(Option<&str>, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        for batch in self.batches {
            batch.for_each_message(&mut take)?;
        }
        Ok(())
    }
}
