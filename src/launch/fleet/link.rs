//! Messages between two hosts, in order and exactly once.
//!
//! Each host overwrites one object with all messages that the other hasn't acknowledged, and polls
//! the other's. So nothing is listed, nothing piles up, and the next write repairs one that was
//! lost, doubled or late.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::run::Run;
use super::{HEARTBEAT, HeartbeatMonitor, POLL, locked, no_heartbeat, pause};
use crate::exit::Failure;
use crate::model::json;

#[derive(Clone, Default, Serialize, Deserialize)]
struct Envelope {
    beat: u64,
    /// How many messages of the other host were received.
    received: usize,
    /// How many messages came before these.
    first: usize,
    messages: VecDeque<Box<RawValue>>,
}

/// The sending half of a link.
#[derive(Default)]
pub(super) struct Outbox {
    letter: Mutex<Envelope>,
    urgent: Notify,
    /// The beat of the last letter that was written.
    written: watch::Sender<u64>,
}

impl Outbox {
    /// Sends a message with the next heartbeat.
    pub(super) fn queue(&self, message: &impl Serialize) {
        // The other host reports a `null` as damaged.
        let message = serde_json::value::to_raw_value(message).unwrap_or_default();
        locked(&self.letter).messages.push_back(message);
    }

    /// Sends a message at once.
    pub(super) fn send(&self, message: &impl Serialize) {
        self.queue(message);
        self.urgent.notify_one();
    }

    /// Sends a message, and waits until the store has it.
    pub(super) async fn send_last(&self, message: &impl Serialize) {
        self.queue(message);
        let beat = locked(&self.letter).beat;
        self.urgent.notify_one();
        let _ = self
            .written
            .subscribe()
            .wait_for(|written| *written > beat)
            .await;
    }
}

/// The receiving half of a link. Dropping it ends both halves.
pub(super) struct Inbox<T> {
    messages: mpsc::UnboundedReceiver<Result<T, Failure>>,
    _task: JoinSet<()>,
}

impl<T> Inbox<T> {
    /// The next message, or why the link is broken. Cancel safe.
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

/// Opens a link to the host that people call `peer`, over the objects `ours` and `theirs`.
pub(super) fn open<T: DeserializeOwned + Send + 'static>(
    run: &Run,
    peer: String,
    ours: String,
    theirs: String,
) -> (Arc<Outbox>, Inbox<T>) {
    let (outbox, (deliver, messages)) = (Arc::<Outbox>::default(), mpsc::unbounded_channel());
    let (run, sending) = (run.clone(), outbox.clone());
    let task = async move {
        let Err(failure) = tokio::select! {
            broken = write(&run, &ours, &outbox) => broken,
            broken = read(&run, &theirs, &peer, &outbox, &deliver) => broken,
        };
        let _ = deliver.send(Err(failure));
    };
    (
        sending,
        Inbox {
            messages,
            _task: JoinSet::from_iter([task]),
        },
    )
}

async fn write(run: &Run, name: &str, outbox: &Outbox) -> Result<Infallible, Failure> {
    loop {
        tokio::select! {
            () = outbox.urgent.notified() => {}
            () = pause(HEARTBEAT) => {}
        }
        let letter = {
            let mut letter = locked(&outbox.letter);
            letter.beat += 1;
            letter.clone()
        };
        retry_if_hung(run, || run.write(name, &letter)).await?;
        outbox.written.send_replace(letter.beat);
    }
}

async fn read<T: DeserializeOwned>(
    run: &Run,
    name: &str,
    peer: &str,
    outbox: &Outbox,
    deliver: &mpsc::UnboundedSender<Result<T, Failure>>,
) -> Result<Infallible, Failure> {
    let mut pulse = HeartbeatMonitor::default();
    loop {
        let theirs: Envelope = retry_if_hung(run, || run.poll(name))
            .await?
            .unwrap_or_default();
        if pulse.has_stopped(theirs.beat) {
            return Err(Failure::runtime(no_heartbeat(peer)));
        }
        let new = locked(&outbox.letter).merge_reply(theirs);
        for message in new.ok_or_else(|| run.damaged(name, "messages are missing"))? {
            let message =
                json::parse(message.get().as_bytes()).map_err(|error| run.damaged(name, error))?;
            let _ = deliver.send(Ok(message));
        }
        pause(POLL).await;
    }
}

impl Envelope {
    /// Drops the messages that `theirs` acknowledges, and returns its new ones; `None` if there is
    /// a gap.
    fn merge_reply(&mut self, theirs: Self) -> Option<Vec<Box<RawValue>>> {
        while self.first < theirs.received && self.messages.pop_front().is_some() {
            self.first += 1;
        }
        let new: Vec<_> = theirs
            .messages
            .into_iter()
            .skip(self.received.checked_sub(theirs.first)?)
            .collect();
        self.received += new.len();
        Some(new)
    }
}

/// Repeats a request that hangs, before the other host takes that for silence. Gives up after the
/// stall timeout.
pub(super) async fn retry_if_hung<T, F: Future<Output = Result<T, Failure>>>(
    run: &Run,
    request: impl Fn() -> F,
) -> Result<T, Failure> {
    const ATTEMPT: Duration = Duration::from_secs(8);
    let mut waited = Duration::ZERO;
    while waited < run.bucket.stall_timeout() {
        match timeout(ATTEMPT, request()).await {
            Ok(answer) => return answer,
            Err(_) => waited += ATTEMPT,
        }
    }
    Err(Failure::runtime(format!(
        "the store has not answered for {} s (--stall-timeout-seconds); is this host cut off from it?",
        waited.as_secs()
    )))
}
