//! Decides whether an answer gives costs in dollars. Amazon's prices don't apply to a self-hosted
//! store, so the answer reports the requests and storage that it needs instead.

use crate::analysis::judge::context::{RunContext, is_unpriced};
use crate::analysis::judge::sweep::Sweep;

impl RunContext {
    /// Whether the answer gives costs in dollars. It always does if the objective limits the cost.
    pub(crate) fn shows_dollars(&self) -> bool {
        let limits_cost = self.objective.iter().any(|limit| limit.max_usd().is_some());
        !self.is_unpriced || limits_cost
    }
}

/// Reports all sweeps in dollars if any of them uses dollars, so that their costs can be compared.
pub(crate) fn unify(sweeps: &mut [Sweep]) {
    let has_dollars = sweeps.iter().any(|sweep| {
        let server = sweep.first().producer.store_server.as_deref();
        sweep.context.shows_dollars() || !is_unpriced(&sweep.rates[0].info, server)
    });
    if has_dollars {
        for sweep in sweeps {
            sweep.context.is_unpriced = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::store::StoreKind;
    use crate::model::tests::info_of;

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
