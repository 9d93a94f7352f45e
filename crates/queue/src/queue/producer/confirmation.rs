//! How a sender learns that its messages are committed.

use std::pin::Pin;
use std::sync::Arc;

use super::batches::Outcome;
use crate::queue::Error;

/// A handle for awaiting the commit of a sent message. You may also drop it, since
/// [`QueueProducer::flush`] and [`QueueProducer::close`] report every failure too.
///
/// After an error that [is in doubt](Error::is_in_doubt), the message may still have been committed.
/// It is then in the table only once, and before all later messages of this producer. The
/// confirmation stays failed.
///
/// [`QueueProducer::flush`]: crate::QueueProducer::flush
/// [`QueueProducer::close`]: crate::QueueProducer::close
///
/// ```no_run
/// # async fn f(producer: s3mq_queue::QueueProducer) -> Result<(), s3mq_queue::Error> {
/// // Send first and wait afterwards, so that the messages can share a commit.
/// let ordered = producer.send("ordered").await?;
/// let paid = producer.send("paid").await?;
/// ordered.and(paid).await?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct Confirmation {
    outcome: Outcome,
    /// The outcomes of earlier batches that this confirmation also covers.
    earlier: Vec<Outcome>,
}

impl Confirmation {
    /// Creates the confirmation of messages that are all in one batch.
    #[inline]
    pub(super) fn new(outcome: Outcome) -> Self {
        Self {
            outcome,
            earlier: Vec::new(),
        }
    }

    /// Whether the message is known to be committed by now.
    pub fn is_committed(&self) -> bool {
        is_committed(&self.outcome) && self.earlier.iter().all(is_committed)
    }

    /// Waits for the commit, and returns the table version that has added the message. This equals
    /// the `version` of the message's [`Position`](crate::Position).
    ///
    /// ```no_run
    /// # async fn f(producer: s3mq_queue::QueueProducer) -> Result<(), s3mq_queue::Error> {
    /// let confirmation = producer.send("paid").await?;
    /// println!("committed in version {}", confirmation.version().await?);
    /// # Ok(()) }
    /// ```
    pub async fn version(&self) -> Result<u64, Error> {
        let mut version = self.outcome.wait().await.clone();
        let mut is_in_doubt = version.as_ref().is_err_and(Error::is_in_doubt);
        for outcome in self.earlier.iter().rev() {
            if let Err(error) = outcome.wait().await {
                is_in_doubt |= error.is_in_doubt();
                version = Err(error.clone());
            }
        }
        version.map_err(|error| error.with_doubt(is_in_doubt))
    }

    /// Combines this confirmation with a `later` one. The result fails if either fails, and has the
    /// version of `later`. Awaiting `later` alone isn't enough if the producer continues after an
    /// outage, since an earlier message may then have failed.
    #[must_use]
    pub fn and(self, later: Self) -> Self {
        let mut earlier = self.earlier;
        earlier.push(self.outcome);
        earlier.extend(later.earlier);
        // Drop the outcomes that have succeeded or duplicate `later`, so that a long chain of calls
        // stays small.
        earlier.retain(|outcome| !is_committed(outcome) && !Arc::ptr_eq(outcome, &later.outcome));
        Self {
            outcome: later.outcome,
            earlier,
        }
    }
}

fn is_committed(outcome: &Outcome) -> bool {
    matches!(outcome.get(), Some(Ok(_)))
}

impl IntoFuture for Confirmation {
    type Output = Result<(), Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.version().await.map(drop) })
    }
}
