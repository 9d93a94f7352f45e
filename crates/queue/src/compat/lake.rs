//! The location of a table.

use super::QueueError;
use crate::consume::start_at::{ResolvedStart, StartAt};
use crate::log::lake::{self, Discovery};
use crate::queue::Queue;
use crate::storage::{Prefix, Store};

/// The location of a table: a store and a prefix. The table need not exist yet. Cheap to clone.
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

    /// Returns a handle that binds itself to the first table that it or its clones open. If that
    /// table is replaced, opening the new table fails with [`QueueError::MadeAnew`]. If `self` is
    /// already bound, both handles share the binding.
    #[must_use]
    pub fn bound(&self) -> Self {
        Self {
            inner: self.inner.bound_to_one_table(),
            ..*self
        }
    }

    /// The id of the table that this handle is [bound](Lake::bound) to; `None` until a table was
    /// opened. Store the id with any position, since a new table may reuse the path.
    pub fn table_id(&self) -> Option<&str> {
        self.inner.table_id()
    }

    /// Returns a handle whose consumers and producers poll the log, even if the store has
    /// notifications.
    #[must_use]
    pub fn without_notifications(&self) -> Self {
        Self {
            inner: self.inner.without_notifications(),
            ..*self
        }
    }

    /// Returns a handle whose consumers and subscriptions also read the keys of messages, which
    /// takes longer.
    #[must_use]
    pub fn with_keys(&self) -> Self {
        Self {
            with_keys: true,
            ..self.clone()
        }
    }

    /// Returns a handle whose consumers and subscriptions also accept a table whose messages are
    /// [rows](crate::BatchPart::record_batch).
    #[must_use]
    pub fn with_rows(&self) -> Self {
        Self {
            with_rows: true,
            ..self.clone()
        }
    }

    /// Statistics on how new versions were discovered, over all consumers of this handle and its
    /// clones.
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
