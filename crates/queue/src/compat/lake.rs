//! The place of a table.

use super::QueueError;
use crate::consume::start_at::{ResolvedStart, StartAt};
use crate::log::lake::{self, Discovery};
use crate::queue::Queue;
use crate::storage::{Prefix, Store};

/// The place of a table: a store and a prefix. The table need not exist yet. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Lake {
    pub(super) inner: lake::Lake,
    pub(super) with_keys: bool,
    pub(super) with_rows: bool,
}

impl Lake {
    /// The table at `prefix` in the store's bucket. Sends no request. Fails if bucket and prefix
    /// don't make a valid URL.
    pub fn new(store: &Store, prefix: Prefix) -> Result<Self, QueueError> {
        Ok(Self::wrap(lake::Lake::new(store, prefix)?))
    }

    /// Wraps the private type, for consumers that read neither keys nor rows.
    pub(super) fn wrap(inner: lake::Lake) -> Self {
        Self {
            inner,
            with_keys: false,
            with_rows: false,
        }
    }

    /// The same place, bound to the first table that is opened with the returned value or its
    /// clones. Opening another table with them fails with [`QueueError::MadeAnew`]. If this value
    /// is bound already, both share the table.
    #[must_use]
    pub fn bound(&self) -> Self {
        Self {
            inner: self.inner.bound(),
            ..*self
        }
    }

    /// The id of the table that this value is [bound](Lake::bound) to, once one was opened. Store
    /// it with any position in the table.
    pub fn table_id(&self) -> Option<&str> {
        self.inner.table_id()
    }

    /// The same table, for consumers and producers that poll even if the store has notifications.
    #[must_use]
    pub fn without_notifications(&self) -> Self {
        Self {
            inner: self.inner.without_notifications(),
            ..*self
        }
    }

    /// The same table, for consumers and subscriptions that also read the keys of messages, which
    /// takes longer.
    #[must_use]
    pub fn with_keys(&self) -> Self {
        Self {
            with_keys: true,
            ..self.clone()
        }
    }

    /// The same table, for consumers and subscriptions that also accept a table whose messages are
    /// [rows](crate::BatchPart::record_batch).
    #[must_use]
    pub fn with_rows(&self) -> Self {
        Self {
            with_rows: true,
            ..self.clone()
        }
    }

    /// How the consumers that were opened with this value or its clones have found their versions
    /// so far.
    pub fn discovery(&self) -> Discovery {
        self.inner.discovery()
    }

    /// The store the table is on.
    pub fn store(&self) -> &Store {
        self.inner.store()
    }

    /// The table's URL, for logs and errors.
    pub fn describe(&self) -> String {
        self.inner.describe()
    }
}

impl StartAt {
    /// Finds the version to start at. Searches the log if this is a time or an age, in about 15
    /// round trips for 100,000 versions. Otherwise it sends no request.
    ///
    /// # Errors
    /// When the store fails, and for [`StartAt::Snapshot`], which no [`Start`](crate::Start) stands
    /// for.
    pub async fn resolve(self, lake: &Lake) -> Result<ResolvedStart, QueueError> {
        if self == Self::Snapshot {
            let reason =
                "the low level can't start at `snapshot`; use `Queue::consumer`".to_owned();
            return Err(QueueError::Unsupported {
                action: "read",
                place: lake.describe(),
                reason,
            });
        }
        Ok(self.locate(&lake.inner).await?)
    }
}

impl Queue {
    /// Creates a queue for the `s3mq` command, which connects and runs the preflight by itself.
    #[doc(hidden)]
    pub fn of_checked(lake: Lake) -> Self {
        Self::from_checked(lake.inner)
    }
}
