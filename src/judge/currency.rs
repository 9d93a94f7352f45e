//! Decides whether an answer gives costs in dollars. Amazon's prices don't apply to a self-hosted
//! store, so the answer reports the requests and storage that it needs instead.

use crate::cost::KafkaSide;
use crate::spec::info::{Goals, RunInfo};
use crate::spec::store::StoreKind;

/// Whether no prices apply to a run's store, and no option asks for a bill. `server` is the store's
/// `Server` header.
pub(crate) fn is_unpriced(info: &RunInfo, server: Option<&str>) -> bool {
    let model = info.model_name(server);
    let is_amazons = info.environment.store_traits.kind.is_aws()
        || model
            .and_then(StoreKind::of_model)
            .is_some_and(StoreKind::is_aws);
    // Older results lack `prices_given`, but prices other than the default must have been given.
    let has_prices =
        info.price_basis.prices_given || info.price_basis.priced_store != Some(StoreKind::Aws);
    let has_broker = info.spec.kafka().is_some() || KafkaSide::new(info).is_asked_for();

    !is_amazons && !has_prices && !has_broker
}

/// Whether the answer of a run gives costs in dollars. It always does if a goal limits the cost.
pub(crate) fn shows_dollars(info: &RunInfo, goals: &Goals) -> bool {
    let limits_cost = goals
        .conditions()
        .iter()
        .any(|limit| limit.max_usd().is_some());
    limits_cost || !is_unpriced(info, None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::tests::info_of;

    #[test]
    fn only_amazons_stores_and_their_models_have_dollars_unasked() {
        for (kind, server, has_dollars) in [
            (StoreKind::Other, "MinIO", false),
            (StoreKind::R2, "cloudflare", false),
            (StoreKind::Aws, "AmazonS3", true),
            (
                StoreKind::Embedded,
                "s3mq/0.1.7 (modelled: minio-lan)",
                false,
            ),
            (
                StoreKind::Embedded,
                "s3mq/0.1.7 (modelled: s3-standard)",
                true,
            ),
        ] {
            let mut info = info_of("");
            info.price_basis.priced_store = Some(StoreKind::Aws);
            info.environment.store_traits.kind = kind;
            assert_eq!(is_unpriced(&info, Some(server)), !has_dollars, "{server}");
        }
    }
}
