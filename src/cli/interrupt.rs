//! Lets SIGINT and SIGTERM end the work of a command.

use futures::FutureExt;
use tokio_util::sync::CancellationToken;

use crate::base::exit::{Failure, interrupted};

/// Runs `work`, and fails as interrupted if `stop` is cancelled first.
pub(super) fn unless_interrupted<T, E: Into<Failure>>(
    stop: &CancellationToken,
    work: impl Future<Output = Result<T, E>>,
) -> impl Future<Output = Result<T, Failure>> {
    // An `async fn` would reserve room for a second copy of `work`, which can be large.
    stop.run_until_cancelled(work).map(|outcome| match outcome {
        Some(result) => result.map_err(Into::into),
        None => Err(interrupted()),
    })
}
