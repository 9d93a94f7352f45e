//! Applies the model of `cost` to results: the comparison with Kafka, and the changes that would
//! save money.

use crate::base::units::Rate;
use crate::cost::{
    CostComparison, KafkaCost, KafkaSide, Obstacle, Offer, Price, PricedTraffic, Saving, Stored,
    Traffic, expense,
};
use crate::judge::run::{KafkaRun, Run};
use crate::judge::sweep::Sweep;
use crate::results::cost::Load;
use crate::results::result::Outcome;
use crate::results::settings::is_same_workload;
use crate::spec::setting::Setting;

/// Gives each run on a store the runs of its topic on Kafka, and bills those for that topic.
pub(crate) fn pair_with_kafka(sweeps: &mut [Sweep]) {
    let (mut stores, mut clusters): (Vec<_>, Vec<_>) = sweeps
        .iter_mut()
        .partition(|sweep| sweep.first().measured.has_store());
    for kafka in &mut clusters {
        let mut on_stores = Vec::new();
        for store in &mut stores {
            if carry_the_same_topic(store, kafka) {
                on_stores.extend(&mut store.rates);
            }
        }
        for on_kafka in &mut kafka.rates {
            pair_runs(on_kafka, &mut on_stores);
        }
    }
}

/// Kafka has one bill, in whatever order the store's variants ran. It follows the store's run that
/// says most about the topic's bytes.
pub(crate) fn pair_runs(kafka: &mut Run, on_stores: &mut [&mut Run]) {
    let closest = on_stores.iter().max_by_key(|run| {
        let spec = &run.info.spec;
        (
            run.rate() == kafka.rate(),
            run.outcome() == Outcome::Sustained,
            spec.queue().is_some(),
            spec.commit_ms(),
        )
    });
    let Some(closest) = closest else {
        return;
    };
    let of_topic = KafkaSide::new(&closest.info);
    let mut as_run = KafkaSide::new(&kafka.info);
    as_run.compare_with(&of_topic);
    // The bytes that Kafka's client sent with another codec say nothing about this topic.
    kafka.kafka_side = if as_run.codec == of_topic.codec {
        as_run.counted_in(&kafka.measured)
    } else {
        of_topic.counted_in(&closest.measured)
    };

    for on_store in on_stores {
        on_store.kafka_runs.push(KafkaRun {
            rate: kafka.rate(),
            passes: kafka.assessment.passes(),
            has_cost: kafka.outcome() == Outcome::Sustained || of_topic.given_usd.is_some(),
            side: kafka.kafka_side.clone(),
        });
    }
}

/// Whether two sweeps have the same workload, and agree in the varied options that both have.
fn carry_the_same_topic(store: &Sweep, kafka: &Sweep) -> bool {
    let variant = store.variant.without(Setting::Transport);
    let agree = variant.options.iter().all(|option| {
        let on_kafka = kafka.variant.get(option.setting);
        on_kafka.is_none_or(|other| other == option)
    });
    agree && is_same_workload(store.info(), kafka.info())
}

impl Run {
    /// This run as a candidate. Kafka has no price if there is an `obstacle`.
    pub(super) fn offer(&self, id: usize, obstacle: Option<Obstacle>) -> Offer {
        let price = if let Some(traffic) = self.priced_traffic() {
            Price::of_store(traffic, expense(&self.measured))
        } else if let Some(side) = &self.kafka_side
            && obstacle.is_none()
        {
            Price::of_kafka(side.clone(), self.billed_rate())
        } else {
            Price::Unknown
        };
        Offer {
            id,
            variant: self.info.origin.variant.clone(),
            price,
            p99_seconds: self.percentile(99.0).unwrap_or(f64::INFINITY),
            is_measured_elsewhere: self.is_measured_elsewhere(),
        }
    }

    /// Why this run's bill can't be held against that of a run on Kafka.
    pub(super) fn obstacle_of_prices(&self) -> Option<Obstacle> {
        let mut at_rate = self.kafka_runs.iter().filter(|run| run.rate == self.rate());
        let kafka = at_rate.find_map(|run| run.side.clone())?;
        let store = self.priced_traffic()?;
        CostComparison { store, kafka }.obstacle_of_prices()
    }

    /// `None` for a run on Kafka.
    pub(crate) fn priced_traffic(&self) -> Option<PricedTraffic> {
        let deployment = self.deployment.as_ref()?;
        Some(PricedTraffic::of_run(deployment, &self.measured))
    }

    /// The requests of a run on a store, with those that retention would add in the long term.
    pub(crate) fn load(&self) -> Option<Load> {
        let deployment = self.deployment.as_ref()?;
        Some(deployment.load(&Traffic::measured(&self.measured)))
    }

    /// What the store would hold in production.
    pub(crate) fn stored(&self) -> Option<Stored> {
        Stored::predicted(&self.measured, self.deployment.as_ref()?)
    }

    /// The rate for which the run is billed.
    pub(crate) fn billed_rate(&self) -> Rate {
        let average = self.info.spec.topic.average_rate;
        average.map_or(self.rate(), |average| average.min(self.rate()))
    }

    /// What the messages of this run would cost on Kafka; `None` if their size is unknown.
    pub(crate) fn kafka_cost(&self) -> Option<KafkaCost> {
        Some(self.kafka_side.as_ref()?.cost(self.billed_rate()))
    }

    /// The cost of a run on a store beside Kafka's. Returns `None` unless Kafka ran too, or the
    /// options ask about it.
    pub(crate) fn cost_comparison(&self) -> Option<CostComparison> {
        let store = self.priced_traffic()?;
        let kafka = if self.kafka_runs.is_empty() {
            self.kafka_side.clone().filter(KafkaSide::is_asked_for)?
        } else {
            self.best_kafka_run(self.rate())?.clone()
        };
        Some(CostComparison { store, kafka })
    }

    /// The cheapest of Kafka's runs at a rate. A run that fails counts only if none passes.
    fn best_kafka_run(&self, rate: Rate) -> Option<&KafkaSide> {
        let mut runs: Vec<_> = self
            .kafka_runs
            .iter()
            .filter(|run| run.rate == rate)
            .collect();
        if runs.iter().any(|run| run.passes) {
            runs.retain(|run| run.passes);
        }
        runs.retain(|run| run.has_cost);
        let usd = |side: &KafkaSide| side.cost(rate).range().lowest;
        let sides = runs.into_iter().filter_map(|run| run.side.as_ref());
        sides.min_by(|a, b| usd(a).total_cmp(&usd(b)))
    }

    /// Lists the changes that would lower the run's bill, the largest saving first. The list is
    /// empty unless the run reached a steady state and meets the objective, apart from cost limits.
    pub(crate) fn savings(&self) -> Vec<Saving> {
        let is_steady = self.outcome() == Outcome::Sustained
            && self.measured.has_steady_state()
            && self.measured.fewer_commits.is_none()
            && !self.measured.ages();
        let may_save = self.measured.bill.is_some() && is_steady && self.passes_apart_from_cost;
        match self.priced_traffic() {
            Some(traffic) if may_save => traffic.savings(self.spare_seconds()),
            _ => Vec::new(),
        }
    }

    /// By how many seconds the commit interval can grow within the objective; `None` if nothing
    /// limits the latency. An interval may not grow if it was fitted, or if a limited latency is
    /// unknown.
    fn spare_seconds(&self) -> Option<f64> {
        if self.info.origin.fit.is_some() {
            return Some(0.0);
        }
        let mut spare_seconds = Vec::new();
        for condition in self.limits() {
            if let Some(limit) = condition.latency_limit() {
                let latency = condition.highest_seconds(&self.measured);
                spare_seconds.push(latency.map_or(0.0, |seconds| limit.spare_seconds(seconds)));
            }
        }
        spare_seconds.into_iter().reduce(f64::min)
    }
}
