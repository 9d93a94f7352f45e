//! A channel between two hosts through the bucket, which delivers messages in order and exactly
//! once.
//!
//! Each host overwrites one object with all messages that the other host hasn't acknowledged, and
//! polls the other host's object. This needs no listing, and no objects pile up. If a write is
//! lost, duplicated or late, the next write repairs it.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::run::RunPrefix;
use super::{HEARTBEAT, HeartbeatMonitor, POLL, locked, no_heartbeat, pause};
use crate::base::exit::Failure;
use crate::base::json;

/// The content of the object that a host writes.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Envelope {
    /// The host's heartbeat, which counts its writes.
    beat: u64,
    /// The number of messages received from the other host, as a cumulative acknowledgement.
    received: usize,
    /// The sequence number of the first entry of `messages`, counted from zero.
    first: usize,
    messages: VecDeque<Box<RawValue>>,
}

/// The sending half of a link.
#[derive(Default)]
pub(super) struct Outbox {
    envelope: Mutex<Envelope>,
    /// Wakes the writer before the next heartbeat is due.
    urgent: Notify,
    /// The heartbeat count of the latest envelope that was successfully written.
    written: watch::Sender<u64>,
}

impl Outbox {
    /// Sends a message with the next heartbeat.
    pub(super) fn queue(&self, message: &impl Serialize) {
        // A message that can't be serialized is sent as `null`, which the other host reports as
        // damaged.
        let message = serde_json::value::to_raw_value(message).unwrap_or_default();
        locked(&self.envelope).messages.push_back(message);
    }

    /// Sends a message at once.
    pub(super) fn send(&self, message: &impl Serialize) {
        self.queue(message);
        self.urgent.notify_one();
    }

    /// Sends a message, and waits until the store has it.
    pub(super) async fn send_last(&self, message: &impl Serialize) {
        self.queue(message);
        let beat = locked(&self.envelope).beat;
        self.urgent.notify_one();
        let mut written = self.written.subscribe();
        let _ = written.wait_for(|written_beat| *written_beat > beat).await;
    }

    /// Advances the heartbeat, and returns the envelope to write.
    fn next_envelope(&self) -> Envelope {
        let mut envelope = locked(&self.envelope);
        envelope.beat += 1;
        envelope.clone()
    }
}

/// The receiving half of a link. Dropping it ends both halves.
pub(super) struct Inbox<T> {
    messages: mpsc::UnboundedReceiver<Result<T, Failure>>,
    _task: JoinSet<()>,
}

impl<T> Inbox<T> {
    /// Waits for the next message. Fails if the link is broken. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<T, Failure> {
        self.messages
            .recv()
            .await
            .unwrap_or_else(|| Err(Failure::runtime("the link is closed")))
    }

    pub(super) fn is_broken(&self) -> bool {
        self.messages.is_closed()
    }
}

/// Opens a link that writes the object `ours` and polls the object `theirs`. `peer` names the other
/// host in errors.
pub(super) fn open<T: DeserializeOwned + Send + 'static>(
    run: &RunPrefix,
    peer: String,
    ours: String,
    theirs: String,
) -> (Arc<Outbox>, Inbox<T>) {
    let outbox = Arc::new(Outbox::default());
    let (deliver, messages) = mpsc::unbounded_channel();

    let run = run.clone();
    let task_outbox = outbox.clone();
    let mut task = JoinSet::new();
    task.spawn(async move {
        let Err(failure) = tokio::select! {
            biased;
            broken = write_envelopes(&run, &ours, &task_outbox) => broken,
            broken = read_envelopes(&run, &theirs, &peer, &task_outbox, &deliver) => broken,
        };
        let _ = deliver.send(Err(failure));
    });

    let inbox = Inbox {
        messages,
        _task: task,
    };
    (outbox, inbox)
}

/// Writes our envelope at each heartbeat and for each urgent message, until a write fails.
async fn write_envelopes(run: &RunPrefix, name: &str, outbox: &Outbox) -> Result<!, Failure> {
    loop {
        tokio::select! {
            biased;
            () = outbox.urgent.notified() => {}
            () = pause(HEARTBEAT) => {}
        }
        let envelope = outbox.next_envelope();
        retry_if_hung(run, || run.write(name, &envelope)).await?;
        outbox.written.send_replace(envelope.beat);
    }
}

/// Polls the other host's envelope and delivers its new messages, until the link breaks.
async fn read_envelopes<T: DeserializeOwned>(
    run: &RunPrefix,
    name: &str,
    peer: &str,
    outbox: &Outbox,
    deliver: &mpsc::UnboundedSender<Result<T, Failure>>,
) -> Result<!, Failure> {
    let mut heartbeat = HeartbeatMonitor::default();
    loop {
        let theirs: Envelope = retry_if_hung(run, || run.poll(name))
            .await?
            .unwrap_or_default();
        if heartbeat.has_stopped(theirs.beat) {
            return Err(Failure::runtime(no_heartbeat(peer)));
        }

        let Some(new_messages) = locked(&outbox.envelope).merge_reply(theirs) else {
            return Err(run.damaged(name, "messages are missing"));
        };
        for message in new_messages {
            let message =
                json::parse(message.get().as_bytes()).map_err(|error| run.damaged(name, error))?;
            let _ = deliver.send(Ok(message));
        }
        pause(POLL).await;
    }
}

impl Envelope {
    /// Drops our messages that `theirs` acknowledges, and returns the other host's new messages.
    /// Returns `None` if there is a gap in the other host's sequence numbers.
    fn merge_reply(&mut self, theirs: Self) -> Option<Vec<Box<RawValue>>> {
        while self.first < theirs.received && !self.messages.is_empty() {
            self.messages.pop_front();
            self.first += 1;
        }

        let already_received = self.received.checked_sub(theirs.first)?;
        let new_messages: Vec<_> = theirs.messages.into_iter().skip(already_received).collect();
        self.received += new_messages.len();
        Some(new_messages)
    }
}

/// Retries a request that hangs, and gives up after the stall timeout. Each attempt has a short
/// timeout, so that a retry comes before the other host declares this host lost.
pub(super) async fn retry_if_hung<T, F: Future<Output = Result<T, Failure>>>(
    run: &RunPrefix,
    request: impl Fn() -> F,
) -> Result<T, Failure> {
    const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(8);
    let mut waited = Duration::ZERO;
    while waited < run.bucket.stall_timeout() {
        match timeout(ATTEMPT_TIMEOUT, request()).await {
            Ok(answer) => return answer,
            Err(_) => waited += ATTEMPT_TIMEOUT,
        }
    }
    Err(Failure::runtime(format!(
        "the store has not answered for {} s (--stall-timeout-seconds); is this host cut off \
         from it?",
        waited.as_secs()
    )))
}
