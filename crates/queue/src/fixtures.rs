//! Sample errors for the tests of other crates, which can't construct the private error.
//!
//! This module isn't behind a Cargo feature, since Cargo would then compile the crate a second time
//! for the tests.

use object_store::path::Path;

use crate::error::{CoreError, Foreign, NoRecord, Obstacle};
use crate::queue::Error;
use crate::storage::{Cause, StoreError};
use crate::subscription_spec::{SubscriptionName, SubscriptionType};

/// An error for each variant of the private error, paired with that variant's name. Tests pin their
/// texts and exit codes.
#[inline]
pub fn sample_errors(subscription: &SubscriptionName) -> Vec<(String, Error)> {
    let mut errors = table_errors();
    errors.extend(lease_and_subscription_errors(subscription));
    errors
        .into_iter()
        .map(|error| (variant_name(&error), error.into()))
        .collect()
}

fn place() -> String {
    "s3://b/t".to_owned()
}

fn detail() -> String {
    "why".to_owned()
}

#[inline]
fn table_errors() -> Vec<CoreError> {
    use CoreError::*;
    let action = "open";
    vec![
        Storage(StoreError::other(detail())),
        Request {
            what: "GET".into(),
            detail: detail(),
            cause: Cause::Other,
        },
        Stalled {
            place: place(),
            answer: "is silent".into(),
            seconds: 1.25,
            detail: detail(),
        },
        Commit {
            version: 1,
            attempts: 2,
            seconds: 3.25,
            detail: detail(),
        },
        CommitUnknown {
            place: place(),
            detail: detail(),
        },
        Table {
            action,
            place: place(),
            detail: detail(),
        },
        OutsideLog {
            action,
            place: place(),
            detail: detail(),
        },
        InsideTable {
            place: place(),
            outer: "s3://bucket/".into(),
        },
        NoTable(place()),
        Unsupported {
            action,
            place: place(),
            reason: detail(),
        },
        Obstructed {
            obstacle: Obstacle::AppendOnly,
            action,
            place: place(),
            reason: detail(),
        },
        ForeignTable(place()),
        NotEmpty(place()),
        Foreign {
            place: place(),
            foreign: self::Foreign::one("a".into()),
        },
        Gap {
            missing: 1..=2,
            next: 3,
        },
        CleanedAway {
            gone: 1..=2,
            oldest: 3,
        },
        Unreadable {
            lost: 1..=2,
            detail: detail(),
        },
        MadeAnew {
            place: place(),
            known: 1,
        },
        TxnConflict {
            place: place(),
            app_id: "app".into(),
        },
        Vanished {
            place: place(),
            gone: 1..=2,
        },
        BadEntry {
            version: 1,
            detail: detail(),
        },
        Checkpoint(detail()),
        Batch(detail()),
        RowsRemoved { version: 1 },
        TaskEnded(detail()),
    ]
}

#[inline]
fn lease_and_subscription_errors(subscription: &SubscriptionName) -> Vec<CoreError> {
    use CoreError::*;
    let key = || Path::from("t/lease");
    let holder = || "host 7".to_owned();
    let name = || subscription.clone();
    vec![
        LeaseHeld {
            key: key(),
            holder: holder(),
        },
        Superseded {
            key: key(),
            generation: 1,
            holder: holder(),
        },
        LeaseForeign {
            key: key(),
            content: NoRecord::Unknown,
        },
        LeaseEnded(key()),
        NoConditions(key()),
        LeaseStore {
            key: key(),
            error: StoreError::other(detail()),
        },
        Held {
            name: name(),
            holder: holder(),
            hint: CoreError::SHARING_HINT,
        },
        OtherType {
            name: name(),
            existing: SubscriptionType::Shared,
        },
        Missing {
            name: name(),
            place: place(),
        },
        OtherKey {
            name: name(),
            existing: "id".into(),
        },
        OtherContent {
            name: name(),
            existing: "bytes",
        },
    ]
}

/// The name of the error's variant, which is the first word of its `Debug` output.
fn variant_name(error: &CoreError) -> String {
    format!("{error:?}")
        .chars()
        .take_while(char::is_ascii_alphabetic)
        .collect()
}

/// Takes the lease at `key`, for the tests of leases on real stores.
pub async fn take_lease(
    store: &crate::storage::Store,
    key: object_store::path::Path,
    holder: &str,
    duration: std::time::Duration,
) -> Result<crate::lease::Lease, crate::Error> {
    Ok(crate::lease::Lease::take(store, key, holder, duration).await?)
}
