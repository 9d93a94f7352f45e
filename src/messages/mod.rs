//! Moves the user's own messages between a pipe and a table, and measures nothing. Both directions
//! stream: their memory depends on the size of a data file, not on the number of messages.

mod losses;
mod output;
mod print;
mod receive;
mod rejected;
mod send;

use std::time::Duration;

use tokio_util::sync::CancellationToken;

pub(crate) use receive::{ReceiveOptions, receive};
pub(crate) use send::{SendOptions, send};

/// How long the store is waited for after a signal.
const STOP_GRACE: Duration = Duration::from_secs(3);

/// Runs `work`, and gives up on it `grace` after `stop`.
async fn within<T>(
    grace: Duration,
    stop: &CancellationToken,
    work: impl Future<Output = T>,
) -> Option<T> {
    let given_up = async {
        stop.cancelled().await;
        tokio::time::sleep(grace).await;
    };
    tokio::select! {
        biased;
        done = work => Some(done),
        () = given_up => None,
    }
}

/// Parses what separates a key from its message. `\t` stands for a tab, which is hard to type in a
/// shell.
fn parse_key_delimiter(text: &str) -> Result<String, &'static str> {
    if text.is_empty() || text.contains('\n') {
        return Err("must be one or more characters without a line break, such as : or \\t");
    }
    Ok(text.replace("\\t", "\t"))
}
