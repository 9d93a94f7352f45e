//! Finds out how this host reaches the store. A local bench and a worker do that in the same way.

use tokio_util::sync::CancellationToken;

use crate::results::hosts::StoreAccess;
use crate::spec::store::{BucketType, StoreTraits};
use crate::transport::delta::floor;
use s3mq_queue::storage::{self, Prefix, Store, UploadSettings};

/// The traits of a store that follow from its address.
pub(super) fn traits_of(store: &storage::Config) -> StoreTraits {
    let host_outside_aws = match &store.endpoint {
        Some(url) if !store.is_aws() => Some(url.host_str().unwrap_or_default()),
        _ => None,
    };
    let bucket_type = if store.is_directory_bucket() {
        BucketType::Directory
    } else {
        BucketType::GeneralPurpose
    };
    StoreTraits::at(host_outside_aws, bucket_type)
}

/// Measures the round trips below `prefix`. `traits` is what is known without asking the store.
pub(super) async fn measure_access(
    store: &Store,
    traits: StoreTraits,
    prefix: &Prefix,
    stop: &CancellationToken,
) -> StoreAccess {
    // Round trips are not measured if faults are injected, because the probe requests would use up
    // faults that are meant for the run.
    let mut round_trips = None;
    if !traits.with_header(store.server().as_deref()).has_faults {
        round_trips = floor::measure(store, prefix, stop).await;
    }
    let mut description = store.config().describe();
    // Wrong settings have already failed the connection.
    if let Ok(uploads) = UploadSettings::from_env()
        && let Some(settings) = uploads.describe()
    {
        description += &format!(", {settings}");
    }
    StoreAccess {
        round_trips,
        is_on_loopback: traits.is_on_loopback,
        unsigned_payload: store.config().unsigned_payload(),
        calls_kms: store.calls_kms(),
        description,
    }
}
