//! The losses that `receive` meets: a warning for each, and their summary.

use crate::model::units::grouped;
use crate::output::console::warn;
use s3mq_queue::{Error, Loss};

#[derive(Default)]
pub(super) struct Losses {
    files: u64,
    /// The number of lost messages, in the files whose count is known.
    messages: u64,
    has_uncounted: bool,
    versions: u64,
}

impl Losses {
    /// Returns the error unless it reports a loss, after which the consumer goes on.
    pub(super) fn report(&mut self, error: Error) -> Result<(), Error> {
        match error.loss() {
            None => return Err(error),
            Some(Loss::Versions(versions)) => self.versions += versions,
            Some(Loss::File { messages }) => {
                self.files += 1;
                self.messages = self.messages.saturating_add(messages.unwrap_or(0));
                self.has_uncounted |= messages.is_none();
            }
        }
        warn(&error.to_string());
        Ok(())
    }

    /// A line that sums up the losses; `None` if nothing was lost.
    pub(super) fn summary(&self) -> Option<String> {
        let messages = match (self.has_uncounted, self.messages) {
            (true, 0) => "unknown".to_owned(),
            (true, messages) => format!("at least {}", grouped(messages)),
            (false, messages) => grouped(messages),
        };
        let files = (self.files > 0).then(|| {
            format!(
                "data files: {}, their messages: {messages}",
                grouped(self.files)
            )
        });
        let versions =
            (self.versions > 0).then(|| format!("expired versions: {}", grouped(self.versions)));
        let counts = files
            .into_iter()
            .chain(versions)
            .reduce(|files, versions| format!("{files}, {versions}"))?;
        Some(format!(
            "committed messages are lost ({counts}); the warnings above say which"
        ))
    }
}
