//! Why the requests for an object failed. A released error such as `LeaseError::Store` has a key and a text, and can't gain a
//! field, so the cause is kept here by that key.

use std::collections::HashMap;

use object_store::path::Path;
use parking_lot::Mutex;

use super::{RequestFailed, StorageError, Store};

/// Why a request failed after its retries.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Cause {
    /// The store refuses the credentials.
    Credentials,
    /// The store answered nothing for the stall timeout.
    Stalled,
    /// The last attempt took longer than the request timeout.
    TimedOut,
    /// It met temporary errors for the retry timeout.
    Temporary,
    /// It was refused, or the cause isn't known.
    #[default]
    Other,
}

/// The last cause that was noted for each key.
pub(super) type Causes = Mutex<HashMap<Path, Cause>>;

impl Store {
    pub(crate) fn note_cause(&self, key: &Path, error: &object_store::Error) {
        let cause = match (StorageError::of_failure(self.config(), error), RequestFailed::among_causes(error))
        {
            (Some(StorageError::Credentials(_)), _) => Cause::Credentials,
            (None, Some(failed)) if failed.outage.is_some() => Cause::Stalled,
            (None, Some(failed)) if failed.is_timed_out => Cause::TimedOut,
            (None, Some(failed)) if failed.is_retryable => Cause::Temporary,
            _ => Cause::Other,
        };
        self.causes.lock().insert(key.clone(), cause);
    }

    pub(crate) fn cause(&self, key: &Path) -> Cause {
        self.causes.lock().get(key).copied().unwrap_or_default()
    }
}
