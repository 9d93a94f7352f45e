//! Warns once if messages are still in backoffs that began under an earlier owner, since a consumer
//! that waits for those messages looks stuck.
//!
//! The messages are counted as they are read. The cursor can't tell their number, because in
//! `key_shared` a message's offsets reach up to the next message of its slot.

use std::time::Duration;

use tokio::time::Instant;

#[derive(Debug, Default)]
pub(super) struct InheritedBackoffs {
    unreported: Vec<InheritedBackoff>,
    has_warned: bool,
}

#[derive(Debug)]
struct InheritedBackoff {
    messages: usize,
    until: Instant,
}

impl InheritedBackoffs {
    pub(super) fn add(&mut self, messages: usize, wait: Duration) {
        if !self.has_warned {
            let until = Instant::now() + wait;
            self.unreported.push(InheritedBackoff { messages, until });
        }
    }

    pub(super) fn has_unreported(&self) -> bool {
        !self.unreported.is_empty()
    }

    /// Warns of the messages that still back off, if there are any.
    pub(super) fn warn(&mut self) {
        let now = Instant::now();
        let mut messages = 0;
        let mut last_due = now;
        for backoff in std::mem::take(&mut self.unreported) {
            if backoff.until > now {
                messages += backoff.messages;
                last_due = last_due.max(backoff.until);
            }
        }
        if messages > 0 {
            self.has_warned = true;
            let seconds = (last_due - now).as_secs() + 1;
            tracing::warn!(
                "messages that back off after an earlier failure: {messages}; \
                 the last is due in {seconds} s"
            );
        }
    }
}
