//! The channel through which a role receives the [`Instruction`]s of a bench. A role runs in a
//! bench if, and only if, it has a [`BenchLink`].

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::spec::role::Instruction;

/// Creates the two ends of a link. [`Instruction::Stop`] cancels `stop`.
pub(super) fn channel(stop: CancellationToken) -> (InstructionSender, BenchLink) {
    let sender = InstructionSender {
        start_us: watch::Sender::new(None),
        early_end: EarlyEnd::default(),
        stop,
    };
    let link = BenchLink {
        start_us: sender.start_us.subscribe(),
        early_end: sender.early_end.clone(),
    };
    (sender, link)
}

/// Passes instructions on to a role.
pub(super) struct InstructionSender {
    start_us: watch::Sender<Option<i64>>,
    early_end: EarlyEnd,
    stop: CancellationToken,
}

impl InstructionSender {
    pub(super) fn send(&self, instruction: Instruction) {
        match instruction {
            Instruction::StartAt { unix_us } => {
                self.start_us.send_replace(Some(unix_us));
            }
            Instruction::EndAfter { messages } => self.early_end.set(messages),
            Instruction::Stop => self.stop.cancel(),
        }
    }
}

/// A role's end of the channel through which it receives the bench's instructions.
pub(crate) struct BenchLink {
    start_us: watch::Receiver<Option<i64>>,
    pub(super) early_end: EarlyEnd,
}

impl BenchLink {
    /// Waits for [`Instruction::StartAt`], and returns the start time that it announces. Returns
    /// `None` if the bench has ended without sending it.
    pub(super) async fn start_us(&mut self) -> Option<i64> {
        *self.start_us.wait_for(Option::is_some).await.ok()?
    }
}

/// A limit on the number of messages, with which a bench shortens a paced schedule while it runs.
/// The effect is as if the schedule had been that short from the start. The limit is an atomic
/// because the pacer's thread reads it at each tick.
#[derive(Clone, Debug)]
pub(crate) struct EarlyEnd(Arc<AtomicU64>);

impl Default for EarlyEnd {
    fn default() -> Self {
        Self(Arc::new(u64::MAX.into()))
    }
}

impl EarlyEnd {
    /// Lowers the limit to `messages`. The limit never rises: the pacer may already have stopped at
    /// the lower limit, and the additional messages would count as unsent.
    pub(super) fn set(&self, messages: u64) {
        self.0.fetch_min(messages, Ordering::Relaxed);
    }

    /// The schedule ends once all producers together have sent this many messages, or at once if
    /// they already have.
    pub(super) fn messages(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_order_of_instructions_does_not_change_their_meaning() {
        let (sender, mut link) = channel(CancellationToken::new());
        sender.send(Instruction::EndAfter { messages: 7 });
        sender.send(Instruction::StartAt { unix_us: 1_000 });
        drop(sender);
        assert_eq!(link.start_us().await, Some(1_000));
        assert_eq!(link.early_end.messages(), 7);
    }

    #[test]
    fn the_earliest_of_several_ends_counts() {
        let (sender, link) = channel(CancellationToken::new());
        for messages in [7, 5, 9] {
            sender.send(Instruction::EndAfter { messages });
        }
        assert_eq!(link.early_end.messages(), 5);
    }

    #[tokio::test]
    async fn a_role_does_not_wait_for_a_bench_that_is_gone() {
        let (sender, mut link) = channel(CancellationToken::new());
        drop(sender);
        assert_eq!(link.start_us().await, None);
    }
}
