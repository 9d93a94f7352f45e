//! Administering a queue's table.

use futures::future::BoxFuture;

use crate::backup::{BackupDestination, CopiedTable, Report, back_up};
use crate::error::Foreign;
use crate::lease::Lease;
use crate::log::lake::{Discovery, Lake};
use crate::produce::preload::{PreloadOptions, Preloaded, preload};
use crate::queue::preflight::{Preflights, SharedPreflight};
use crate::queue::{Error, Queue};
use crate::retention::preview::{RoundEffects, held_back, preview};
use crate::retention::{self, Maintained, RetentionOptions, SubscriptionBehind};
use crate::storage::{self, Prefix, Requests, Store};
use crate::table::access::is_created_by_s3mq;
use crate::table::checkpoint::{self, CheckpointOptions};
use crate::table::open::open_if_there;
use crate::table::summary::{QueueSummary, summarize};
use crate::table::{bench_lock, clean, nesting, ownership};

#[doc(hidden)]
impl Queue {
    /// Returns the queue at `prefix`, without sending a request. The store must have passed its
    /// preflight checks already, unless [`Self::with_preflight`] follows.
    pub fn at(store: &Store, prefix: Prefix) -> Result<Self, Error> {
        Ok(Self::from_checked(Lake::new(store, prefix)?))
    }

    /// Returns this queue with producers and subscriptions that write nothing until `preflight` has
    /// passed.
    #[must_use]
    pub fn with_preflight(&self, preflight: SharedPreflight) -> Self {
        Self {
            preflights: Preflights::Given(preflight).into(),
            ..self.clone()
        }
    }

    /// Returns this queue, bound to the first table that it or a clone opens. Any other table is
    /// refused.
    #[must_use]
    pub fn bound_to_one_table(&self) -> Self {
        Self {
            lake: self.lake.bound_to_one_table(),
            ..self.clone()
        }
    }

    #[must_use]
    pub fn without_notifications(&self) -> Self {
        Self {
            lake: self.lake.without_notifications(),
            ..self.clone()
        }
    }

    /// Marks the tables that this queue creates, so that a bench may empty them.
    #[must_use]
    pub fn for_test_messages(mut self) -> Self {
        self.lake.is_for_tests = true;
        self
    }

    pub fn is_for_test_messages(&self) -> bool {
        self.lake.is_for_tests
    }

    pub fn store(&self) -> &Store {
        self.lake.store()
    }

    pub fn discovery(&self) -> Discovery {
        self.lake.discovery()
    }

    /// Whether there is a table. It isn't opened.
    pub async fn exists(&self) -> Result<bool, Error> {
        Ok(self.lake.oldest_version().await?.is_some())
    }

    /// Adds versions that look like those of producers. `message` supplies each version's message,
    /// or `None` to stop. `report` gets the number of versions so far.
    pub async fn preload(
        &self,
        options: PreloadOptions,
        message: impl FnMut() -> Option<Vec<u8>>,
        report: impl FnMut(u64),
    ) -> Result<Preloaded, Error> {
        Ok(preload(&self.lake, options, message, report).await?)
    }

    /// Makes the checkpoint of an existing version, and returns the requests that it took.
    pub async fn make_checkpoint(
        &self,
        version: u64,
        options: CheckpointOptions,
    ) -> (Requests, Result<(), Error>) {
        let (requests, made) = checkpoint::make_checkpoint(&self.lake, version, options).await;
        (requests, made.map_err(Error::from))
    }

    /// Does one round of retention. Unlike [`Self::maintenance`], it accepts any durations.
    pub async fn maintain(&self, options: &RetentionOptions) -> Result<Maintained, Error> {
        Ok(retention::maintain(&self.lake, options).await?)
    }

    /// Copies this queue and its dead-letter queue, while they are in use.
    pub fn back_up<'a>(
        &'a self,
        destination: BackupDestination,
        report: Report<'a>,
    ) -> BoxFuture<'a, Result<Vec<CopiedTable>, Error>> {
        Box::pin(async move { Ok(back_up(&self.lake, destination, report).await?) })
    }

    /// Whether the path has a table that s3mq has created. It does so only in an empty path.
    pub fn is_created_by_s3mq(&self) -> BoxFuture<'_, Result<bool, Error>> {
        Box::pin(async move {
            let table = open_if_there(&self.lake).await?;
            Ok(table.is_some_and(|table| is_created_by_s3mq(&table.metadata)))
        })
    }

    /// What [`Self::maintain`] would expire, and its effects on small files and on the log. Writes
    /// nothing.
    pub fn round_effects<'a>(
        &'a self,
        options: &'a RetentionOptions,
    ) -> BoxFuture<'a, Result<RoundEffects, Error>> {
        Box::pin(async move { Ok(preview(&self.lake, options).await?) })
    }

    /// The subscriptions that hold messages beyond the retention of the last round.
    pub fn held_back(&self) -> BoxFuture<'_, Result<Vec<SubscriptionBehind>, Error>> {
        Box::pin(async move { Ok(held_back(&self.lake).await?) })
    }

    pub fn summarize(&self) -> BoxFuture<'_, Result<QueueSummary, Error>> {
        Box::pin(async move { Ok(summarize(&self.lake).await?) })
    }

    /// Deletes s3mq's objects at this path, which must not be in use. Returns any other objects.
    pub async fn empty_directory(&self) -> Result<Option<Foreign>, Error> {
        Ok(clean::empty_directory(&self.lake).await?)
    }

    /// Like [`Self::delete`] for several queues, which wait for their writers together.
    pub async fn delete_tables(queues: &[Self]) -> Result<(), Error> {
        let tables: Vec<_> = queues.iter().map(|queue| queue.lake.clone()).collect();
        Ok(clean::delete_tables(&tables).await?)
    }

    /// Fails unless the `directories` below this path are safe to empty: s3mq must have made
    /// everything below the path, and no other table of s3mq may lie in them or enclose them.
    pub async fn refuse_foreign(&self, directories: &[String]) -> Result<(), Error> {
        Ok(ownership::refuse_foreign(&self.lake, directories).await?)
    }

    /// Fails if this queue's path lies inside the folder of another table.
    pub async fn refuse_inside_table(&self) -> Result<(), Error> {
        Ok(nesting::refuse_inside_table(&self.lake).await?)
    }

    /// Returns the tables that s3mq made, each with its object count. Also returns a summary of the
    /// objects that s3mq didn't make.
    pub async fn find_owned(
        &self,
        nested: bool,
    ) -> Result<(Vec<(Self, u64)>, Option<Foreign>), Error> {
        let ownership::Owned { tables, foreign } =
            ownership::find_owned(&self.lake, nested).await?;
        let queues = tables
            .into_iter()
            .map(|(lake, objects)| (Self::from_checked(lake), objects))
            .collect();
        Ok((queues, foreign))
    }

    /// A sentence that says how many objects are left at this path.
    pub async fn what_is_left(&self) -> String {
        storage::what_is_left(self.lake.store(), self.lake.prefix()).await
    }

    /// Locks this path against other benches. Fails if a running bench holds the lock.
    pub async fn lock_prefix(&self, holder: &str) -> Result<Lease, Error> {
        Ok(bench_lock::lock_prefix(&self.lake, holder).await?)
    }

    /// Takes every lock of a bench on an enclosing or nested path. With `whole`, also locks this
    /// path if it has no lock yet. Fails if a running bench holds one of the locks.
    pub async fn lock_out_benches(&self, whole: bool, holder: &str) -> Result<Vec<Lease>, Error> {
        Ok(bench_lock::lock_out_benches(&self.lake, whole, holder).await?)
    }
}
