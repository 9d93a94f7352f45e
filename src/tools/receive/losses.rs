//! Warns of each loss of messages that `receive` detects, and counts the losses for a summary.

use crate::base::units::grouped;
use crate::console::terminal::eprint_warning;
use s3mq_queue::Error;
use s3mq_queue::admin::Loss;

#[derive(Default)]
pub(super) struct Losses {
    files: u64,
    /// The number of messages in lost files. Files with an unknown number of messages are left out.
    messages: u64,
    /// Whether a file was lost whose number of messages is unknown.
    has_uncounted_files: bool,
    versions: u64,
}

impl Losses {
    /// If `error` reports a loss, counts it, prints a warning and returns `Ok`, so that the
    /// consumer can continue. Any other error is returned unchanged.
    pub(super) fn report(&mut self, error: Error) -> Result<(), Error> {
        match error.loss() {
            None => return Err(error),
            Some(Loss::Versions(versions)) => self.versions += versions,
            Some(Loss::File { messages }) => {
                self.files += 1;
                self.messages = self.messages.saturating_add(messages.unwrap_or(0));
                self.has_uncounted_files |= messages.is_none();
            }
        }
        eprint_warning(&error.to_string());
        Ok(())
    }

    /// A line that sums up the losses; `None` if nothing was lost.
    pub(super) fn summary(&self) -> Option<String> {
        let mut counts = Vec::new();
        if self.files > 0 {
            counts.push(format!("data files: {}", grouped(self.files)));
            counts.push(format!("their messages: {}", self.message_count()));
        }
        if self.versions > 0 {
            counts.push(format!("expired versions: {}", grouped(self.versions)));
        }
        if counts.is_empty() {
            return None;
        }

        let counts = counts.join(", ");
        Some(format!(
            "committed messages are lost ({counts}); the warnings above say which"
        ))
    }

    /// The number of messages in the lost files, as far as it is known.
    fn message_count(&self) -> String {
        if !self.has_uncounted_files {
            grouped(self.messages)
        } else if self.messages == 0 {
            "unknown".to_owned()
        } else {
            format!("at least {}", grouped(self.messages))
        }
    }
}
