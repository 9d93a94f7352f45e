//! A producer's checkpoints and retention. Both run in child processes, so that they don't add to
//! the producer's memory use.

use std::collections::BTreeMap;
use std::process::Stdio;
use std::sync::Arc;

use bytes::Bytes;

use crate::base::units::Seconds;
use crate::console::process::child::{Child, ChildEvent};
use crate::console::terminal::{eprint_warning, print_event};
use crate::results::events::{Event, Requests};
use s3mq_queue::admin::{CheckpointOptions, MakeCheckpoint, RetentionOptions};

/// The requests that a checkpoint took, and its outcome, as [`MakeCheckpoint`] returns them.
type Checkpointed = (Requests, Result<(), String>);

/// Builds the arguments for running `command` as a child. `flags` identify the table and its store.
fn command_line(command: &str, flags: &[String]) -> Vec<String> {
    let mut arguments = vec![command.to_owned(), "--exit-on-stdin-eof".to_owned()];
    arguments.extend_from_slice(flags);
    arguments
}

/// Encodes log entries as a JSON object, by version. An entry that isn't UTF-8 is left out.
fn entries_as_json(entries: &BTreeMap<u64, Bytes>) -> String {
    let mut texts = BTreeMap::new();
    for (version, entry) in entries {
        if let Ok(text) = std::str::from_utf8(entry) {
            texts.insert(version, text);
        }
    }
    serde_json::to_string(&texts).unwrap_or_default()
}

/// Returns a callback that writes each of a producer's checkpoints in a new child process.
pub(super) fn checkpoints(flags: &[String]) -> MakeCheckpoint {
    let arguments = command_line("checkpoint", flags);
    Arc::new(move |version, options| Box::pin(checkpoint(arguments.clone(), version, options)))
}

/// Writes the checkpoint of `version` in a child process. The checkpoint's options are appended to
/// the base command line, `arguments`.
async fn checkpoint(
    mut arguments: Vec<String>,
    version: u64,
    options: CheckpointOptions,
) -> Checkpointed {
    let CheckpointOptions {
        requests_at_once,
        append_to_existing,
        entries,
    } = options;
    arguments.push(format!("--at-version={version}"));
    arguments.push(format!("--requests-at-once={requests_at_once}"));
    if append_to_existing {
        arguments.push("--append-to-existing".to_owned());
    }

    match run_checkpoint_process(&arguments, &entries).await {
        Ok(checkpointed) => checkpointed,
        Err(error) => failed(format!("it could not be run: {error}")),
    }
}

/// Runs `s3mq checkpoint` to its end. The child inherits the environment, which has the secrets.
async fn run_checkpoint_process(
    arguments: &[String],
    entries: &BTreeMap<u64, Bytes>,
) -> std::io::Result<Checkpointed> {
    // The child's log is dropped: it only has the failure, which is also reported as an event.
    let mut child = Child::start("checkpoint".to_owned(), arguments, &[], Stdio::null())?;
    child
        .write_to_stdin(&(entries_as_json(entries) + "\n"))
        .await;

    let mut answer = None;
    loop {
        match child.next().await? {
            ChildEvent::Event(Event::Checkpointed { requests, .. }) => {
                answer = Some((requests, Ok(())))
            }
            ChildEvent::Event(Event::Failed {
                error, requests, ..
            }) => {
                answer = Some((requests.unwrap_or_default(), Err(error)));
            }
            ChildEvent::Event(_) => {}
            ChildEvent::Ended(status) => {
                return Ok(answer.unwrap_or_else(|| failed(format!("it ended early ({status})"))));
            }
        }
    }
}

fn failed(problem: String) -> Checkpointed {
    (Requests::default(), Err(problem))
}

/// Runs `s3mq maintain` periodically alongside a producer, until the future is dropped. Each round
/// is a new child process.
pub(super) async fn retain(flags: Vec<String>, retention: Seconds, keep_unacknowledged: bool) {
    let mut arguments = command_line("maintain", &flags);
    arguments.push(format!("--retention={retention}s"));
    arguments.push(format!("--keep-unacknowledged={keep_unacknowledged}"));

    let pause = RetentionOptions::pause_for(retention.as_duration());
    loop {
        tokio::time::sleep(pause).await;
        if let Err(error) = run_retention_round(&arguments).await {
            eprint_warning(&format!("a round of --retention could not be run: {error}"));
        }
    }
}

/// Runs one round of retention in a child process, and forwards its events and warnings.
///
/// A round fails if another process is maintaining the table, or if the store fails. That only
/// causes a warning, since the next round makes up for it.
async fn run_retention_round(arguments: &[String]) -> std::io::Result<()> {
    let mut child = Child::start("maintain".to_owned(), arguments, &[], Stdio::piped())?;
    loop {
        match child.next().await? {
            ChildEvent::Event(Event::Failed { error, .. }) => {
                eprint_warning(&format!("--retention: {error}"))
            }
            ChildEvent::Event(event) => print_event(&event),
            ChildEvent::Ended(_) => return Ok(()),
        }
    }
}
