//! A producer's checkpoints and retention. Each runs in a process of its own, so that its memory
//! isn't the producer's.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::sync::Arc;

use bytes::Bytes;

use crate::launch::WorkerEvent;
use crate::launch::child::Child;
use crate::model::events::{Event, Requests};
use crate::model::units::Seconds;
use crate::output::console::{say_json, warn};
use s3mq_queue::command::MakeCheckpoint;
use s3mq_queue::{CheckpointOptions, RetentionOptions};

/// The requests for a checkpoint, and why it failed.
type Checkpointed = (Requests, Result<(), String>);

/// The command line of `command`, with the `flags` that name the table and its store.
fn line(command: &str, flags: &[String]) -> Vec<String> {
    [
        &[command.to_owned(), "--exit-on-stdin-eof".to_owned()],
        flags,
    ]
    .concat()
}

fn write_entries(entries: &BTreeMap<u64, Bytes>) -> String {
    let text = entries
        .iter()
        .filter_map(|(version, entry)| Some((version, std::str::from_utf8(entry).ok()?)));
    serde_json::to_string(&text.collect::<BTreeMap<_, _>>()).unwrap_or_default()
}

/// Makes each checkpoint of a producer in a process of its own.
pub(super) fn checkpoints(flags: &[String]) -> MakeCheckpoint {
    let arguments = line("checkpoint", flags);
    Arc::new(
        move |version,
              CheckpointOptions {
                  requests_at_once,
                  append_to_existing,
                  entries,
              }| {
            let mut arguments = arguments.clone();
            arguments.push(format!("--at-version={version}"));
            arguments.push(format!("--requests-at-once={requests_at_once}"));
            arguments.extend(append_to_existing.then(|| "--append-to-existing".to_owned()));
            Box::pin(async move {
                start(&arguments, &entries)
                    .await
                    .unwrap_or_else(|error| failed(format!("it could not be run: {error}")))
            })
        },
    )
}

/// Runs the command to its end. It inherits the environment, which has the secrets.
async fn start(
    arguments: &[String],
    entries: &BTreeMap<u64, Bytes>,
) -> std::io::Result<Checkpointed> {
    // The child's log is dropped: it only has the failure, which is also reported as an event.
    let mut child = Child::start("checkpoint".to_owned(), arguments, &[], Stdio::null())?;
    child.tell(&(write_entries(entries) + "\n")).await;
    let mut answer = None;
    loop {
        match child.next().await? {
            WorkerEvent::Event(Event::Checkpointed { requests, .. }) => {
                answer = Some((requests, Ok(())))
            }
            WorkerEvent::Event(Event::Failed {
                error, requests, ..
            }) => {
                answer = Some((requests.unwrap_or_default(), Err(error)));
            }
            WorkerEvent::Event(_) => {}
            WorkerEvent::Ended(status) => {
                return Ok(answer.unwrap_or_else(|| failed(format!("it ended early ({status})"))));
            }
        }
    }
}

fn failed(problem: String) -> Checkpointed {
    (Requests::default(), Err(problem))
}

/// Maintains a table beside a producer, each round in a process of its own, until the future is
/// dropped.
pub(super) async fn retain(flags: Vec<String>, retention: Seconds, keep_unacknowledged: bool) {
    let mut arguments = line("maintain", &flags);
    arguments.push(format!("--retention={retention}"));
    arguments.extend(keep_unacknowledged.then(|| "--keep-unacknowledged".to_owned()));
    let every = RetentionOptions::pause_for(retention.as_duration());
    loop {
        tokio::time::sleep(every).await;
        if let Err(error) = round_of_a_process(&arguments).await {
            warn(&format!("a round of --retention could not be run: {error}"));
        }
    }
}

/// Runs a round in a child process and passes its events and warnings on. A round fails if another
/// process maintains the table, or if the store fails; then the next round has more to do.
async fn round_of_a_process(arguments: &[String]) -> std::io::Result<()> {
    let mut child = Child::start("maintain".to_owned(), arguments, &[], Stdio::piped())?;
    loop {
        match child.next().await? {
            WorkerEvent::Event(Event::Failed { error, .. }) => {
                warn(&format!("--retention: {error}"))
            }
            WorkerEvent::Event(event) => say_json(&event),
            WorkerEvent::Ended(_) => return Ok(()),
        }
    }
}
