//! The prices of a store, and whether they are those of the store that a run has used.

use crate::cost::time::HOURS_A_MONTH;
use crate::results::result::StepReport;
use crate::spec::info::RunInfo;
use crate::spec::prices::{PRICED_REGION, Prices};
use crate::spec::store::StoreKind;

#[derive(Clone, Debug)]
pub(crate) struct Tariff {
    pub(crate) prices: Prices,
    /// The store that charges `prices`; `None` if they are the user's own.
    pub(crate) priced_store: Option<StoreKind>,
    pub(crate) kms_per_million: Option<f64>,
    /// Whether the store is the priced store or its model, in whichever region.
    pub(crate) is_on_priced_store: bool,
    /// Whether the store itself charges the prices. Always true for the user's own prices.
    pub(crate) is_billed: bool,
    /// Whether the run was on the embedded store, without the model of a real one.
    pub(crate) is_on_test_server: bool,
}

/// Where the store stands, as far as its prices tell.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum PriceOrigin {
    Aws,
    OutsideAws,
    /// A price file doesn't say where its store is.
    File,
}

impl Tariff {
    pub(crate) fn new(info: &RunInfo) -> Self {
        let basis = &info.price_basis;
        let store = info.environment.store_traits.kind;
        let model = info.environment.store_model.as_ref();
        let modelled_store = model.and_then(|model| StoreKind::of_model(&model.name));
        let measured = modelled_store.unwrap_or(store);
        let is_in_other_region = store.is_aws() && basis.region.as_deref() != Some(PRICED_REGION);
        Self {
            prices: info.pricing.prices.clone(),
            priced_store: basis.priced_store,
            kms_per_million: basis.kms_per_million,
            is_on_priced_store: basis.priced_store.is_none_or(|priced| priced == measured),
            is_billed: basis
                .priced_store
                .is_none_or(|priced| priced == store && !is_in_other_region),
            is_on_test_server: store == StoreKind::Embedded && modelled_store.is_none(),
        }
    }

    /// What the store's own machines cost in a month, whatever else they serve.
    pub(crate) fn machines_usd(&self) -> f64 {
        self.prices.machines_hour * HOURS_A_MONTH
    }

    pub(crate) fn price_origin(&self) -> PriceOrigin {
        match self.priced_store {
            Some(store) if store.is_aws() => PriceOrigin::Aws,
            Some(_) => PriceOrigin::OutsideAws,
            None if self.prices.are_own_machines => PriceOrigin::OutsideAws,
            None => PriceOrigin::File,
        }
    }

    /// Whether the bill lacks the cost of polling. That is so if the measured store notified the
    /// consumers, but the prices are those of another store, where consumers would have to poll.
    pub(crate) fn bill_lacks_polls(&self, step: &StepReport) -> bool {
        let Some(discovery) = &step.consumer.discovery else {
            return false;
        };
        !self.is_billed && discovery.notified > 0
    }
}
