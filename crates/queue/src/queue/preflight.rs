//! Keeps producers and subscriptions from writing before their store has passed the preflight. They
//! would overwrite each other on a store that ignores the conditions of PUTs. Reads needn't wait.

use futures::future::{BoxFuture, Shared, try_join};
use futures::{FutureExt, TryFutureExt};
use tokio::sync::OnceCell;

use super::{Error, Queue};
use crate::error::CoreError;
use crate::storage::{Losers, Needs, check_bucket, check_objects};

/// The preflight of the `s3mq` command, which has timeouts of its own. It ends before its test
/// objects are deleted, since the command does that beside its work.
pub type SharedPreflight = Shared<BoxFuture<'static, Result<(), Error>>>;

/// Who runs the preflight of a queue and its clones.
#[derive(Debug)]
pub(super) enum Preflights {
    /// The first producer or subscription runs it. A cell is set once its checks have passed.
    OnDemand {
        of_bucket: OnceCell<()>,
        of_producer: OnceCell<()>,
        of_subscription: OnceCell<()>,
    },
    Given(SharedPreflight),
    Passed,
}

impl Preflights {
    pub(super) fn on_demand(is_bucket_checked: bool) -> Self {
        Self::OnDemand {
            of_bucket: OnceCell::new_with(is_bucket_checked.then_some(())),
            of_producer: OnceCell::new(),
            of_subscription: OnceCell::new(),
        }
    }
}

impl Queue {
    /// Runs `reads` while the store is checked, and returns once both have succeeded. If `reads`
    /// fails, the preflight still ends, so that it deletes its objects and names a faulty store.
    pub(super) async fn beside_preflight<T>(
        &self,
        needs: Needs,
        reads: BoxFuture<'_, Result<T, Error>>,
    ) -> Result<T, Error> {
        let ((), read) = try_join(self.preflight(needs), reads.map(Ok)).await?;
        read
    }

    async fn preflight(&self, needs: Needs) -> Result<(), Error> {
        let (of_bucket, passed) = match &*self.preflights {
            Preflights::Passed => return Ok(()),
            Preflights::Given(preflight) => return preflight.clone().await,
            Preflights::OnDemand {
                of_bucket,
                of_producer,
                of_subscription,
            } => {
                // A producer's preflight includes all that a subscription needs.
                if needs == Needs::Read && !of_producer.initialized() {
                    (of_bucket, of_subscription)
                } else {
                    (of_bucket, of_producer)
                }
            }
        };

        let check = || async {
            let lake = &self.lake;
            let bucket = of_bucket.get_or_try_init(|| check_bucket(lake.store(), lake.prefix()));
            let bucket = bucket.map_ok(|&()| ()).boxed();
            let report = Box::new(|_| {});
            let passed = check_objects(
                needs,
                Losers::GiveUp,
                lake.store(),
                lake.prefix(),
                bucket,
                report,
            )
            .await?;
            passed.cleanup.await
        };
        if let Err(error) = passed.get_or_try_init(check).await {
            let kind = CoreError::from(error.clone()).kind();
            return Err(Error::from_store(kind, error));
        }
        Ok(())
    }
}
