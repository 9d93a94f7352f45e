//! Moves the user's own messages between a pipe and a table, and measures nothing. Both directions
//! stream: their memory depends on the size of a data file, not on the number of messages.

mod receive;
mod send;

use std::time::Duration;

use tokio_util::sync::CancellationToken;

use crate::base::exit::{Exit, Failure};

pub(crate) use receive::{ReceiveOptions, receive};
pub(crate) use send::{SendOptions, send};

/// How long `send` and `receive` still wait for the store after a signal.
const STOP_GRACE: Duration = Duration::from_secs(3);

/// Runs `work`. Returns `None` if it is still running `grace` after `stop` was cancelled.
pub(crate) async fn run_with_grace<T>(
    grace: Duration,
    stop: &CancellationToken,
    work: impl Future<Output = T>,
) -> Option<T> {
    let grace_expired = async {
        stop.cancelled().await;
        tokio::time::sleep(grace).await;
    };
    tokio::select! {
        biased;
        output = work => Some(output),
        () = grace_expired => None,
    }
}

/// Gives `failure` the exit code of an interruption if a signal has cancelled `stop`.
fn mark_if_interrupted(mut failure: Failure, stop: &CancellationToken) -> Failure {
    if stop.is_cancelled() {
        failure.exit = Exit::Interrupted;
    }
    failure
}

/// Parses the delimiter between a key and its message. `\t` stands for a tab, which is hard to type
/// in a shell.
fn parse_key_delimiter(text: &str) -> Result<String, &'static str> {
    if text.is_empty() || text.contains('\n') {
        return Err("must be one or more characters without a line break, such as : or \\t");
    }
    Ok(text.replace("\\t", "\t"))
}
