//! What a producer reports about its commits and checkpoints.

use tokio::sync::mpsc;

use super::checkpointer::Checkpoint;

/// A commit or a checkpoint, as reported by a producer.
#[derive(Clone, Debug, PartialEq)]
pub enum Notice {
    /// Messages, or the end of the stream, are committed.
    Committed {
        /// The version of the commit.
        version: u64,
        /// From the start of the commit until its success was known, in microseconds; `None` if
        /// another producer committed the messages.
        took_us: Option<i64>,
    },
    /// A checkpoint that was due was made, failed, or was skipped or abandoned.
    Checkpoint(Checkpoint),
}

/// Sends a notice if there is a channel for it.
pub(crate) fn notify(notices: &Option<mpsc::UnboundedSender<Notice>>, notice: Notice) {
    if let Some(notices) = notices {
        let _ = notices.send(notice);
    }
}
