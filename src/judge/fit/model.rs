//! Calculates the store's part of the latency from a store model, without a trial.

use std::collections::BTreeMap;

use super::{Fit, Fitter};
use crate::cost::Deployment;
use crate::spec::info::{Fitted, PricedFit, RunInfo, StoreModel};

/// The size of a data file and the interval depend on each other. They have settled after this many
/// rounds.
const ROUNDS: usize = 4;
/// Below this percentile, slow requests hardly move the latency.
const TAIL_SHARE: f64 = 0.9;
/// A message's data file and its log entry are each written once and read once.
const MESSAGE_REQUESTS: [&str; 4] = ["put", "put-conditional", "get", "get"];

impl Fitter {
    /// The settings that would fit on a store `model`; `None` for a run on Kafka.
    pub(crate) fn on_model(&self, model: &StoreModel, info: &RunInfo) -> Option<Fit> {
        let deployment = Deployment::of_run(info)?;
        let operation = |name| Operation::of(model, name);
        let mut round_trips = 0.0;
        let mut slow_round_trips = 0.0;
        for name in MESSAGE_REQUESTS {
            round_trips += operation(name).typical_seconds();
            slow_round_trips += operation(name).slow_seconds();
        }

        let mut alone = self.first_guess().seconds();
        for _ in 0..ROUNDS {
            let messages =
                deployment.file_fill(self.rate, alone) * deployment.messages_per_full_file;
            let bytes = messages * deployment.messages.raw_bytes() / deployment.messages.ratio();
            let for_the_bytes =
                operation("put").transfer_seconds(bytes) + operation("get").transfer_seconds(bytes);
            let seconds = self.interval_for(|_, share| {
                if share < TAIL_SHARE {
                    for_the_bytes + round_trips
                } else {
                    for_the_bytes + slow_round_trips
                }
            });
            alone = seconds.max(0.0);
        }

        Some(self.with_best_commits(alone, round_trips, info.spec.expects_group_commit()))
    }

    /// Like [`Self::on_model`], for the model of the store whose prices are shown.
    pub(crate) fn on_priced_store(&self, model: &StoreModel, info: &RunInfo) -> Option<PricedFit> {
        let fit = self.on_model(model, info)?;
        Some(PricedFit {
            interval_ms: fit.interval_ms,
            group_commit: fit.group_commit,
            meets_objective: fit.fitted == Fitted::Longest,
        })
    }
}

/// The figures of one operation of a model. An operation that the model lacks takes no time.
#[derive(Clone, Copy)]
struct Operation<'a>(Option<&'a BTreeMap<String, f64>>);

impl<'a> Operation<'a> {
    fn of(model: &'a StoreModel, name: &str) -> Self {
        Self(model.operations.get(name))
    }

    fn figure(self, name: &str) -> Option<f64> {
        self.0?.get(name).copied()
    }

    fn typical_seconds(self) -> f64 {
        self.figure("p50_ms").unwrap_or(0.0) / 1e3
    }

    /// The slowest messages are those that have waited longest for their commit. Their requests are
    /// only somewhat slow, so this lies midway between the median and the p90.
    fn slow_seconds(self) -> f64 {
        let typical = self.typical_seconds();
        let names = ["p90_ms", "p95_ms", "p99_ms"];
        let ms = names.into_iter().find_map(|name| self.figure(name));
        ms.map_or(typical, |ms| typical.midpoint(ms / 1e3))
    }

    fn transfer_seconds(self, bytes: f64) -> f64 {
        let first_bytes = self.figure("first_bytes").unwrap_or(0.0).min(bytes);
        let speed = |name| self.figure(name).unwrap_or(f64::INFINITY);
        let first_seconds = first_bytes / speed("first_bytes_per_second");
        let further_seconds = (bytes - first_bytes) / speed("bytes_per_second");
        first_seconds + further_seconds
    }
}
