//! Applies the model of `cost` to results: the comparison with Kafka, and the changes that would
//! save money.

use crate::analysis::judge::assessment::Assessment;
use crate::analysis::judge::context::{KafkaRun, RunContext};
use crate::analysis::judge::sweep::Sweep;
use crate::analysis::results::settings::is_same_workload;
use crate::cost::{CostComparison, KafkaCost, KafkaSide, PricedTraffic, Saving};
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;
use crate::model::variant::TRANSPORT;

/// Gives each sweep on a store the runs of its workload on Kafka.
pub(crate) fn pair_with_kafka(sweeps: &mut [Sweep]) {
    let (mut stores, mut clusters): (Vec<_>, Vec<_>) = sweeps
        .iter_mut()
        .partition(|sweep| sweep.first().has_store());
    for store in &mut stores {
        for kafka in &mut clusters {
            if !carry_the_same_topic(store, kafka) {
                continue;
            }
            // Older results record the retention only in the store's sweep.
            let retention = &mut kafka.context.kafka_side.retention_seconds;
            *retention = retention.or(store.context.kafka_side.retention_seconds);

            for step in kafka.steps() {
                store.context.add_kafka_run(step, &kafka.context);
            }
        }
    }
}

/// Whether two sweeps have the same workload, and agree in the varied options that both have.
fn carry_the_same_topic(store: &Sweep, kafka: &Sweep) -> bool {
    let variant = store.context.variant.without(TRANSPORT);
    let agree = variant.options.iter().all(|option| {
        let on_kafka = kafka.context.variant.get(&option.name);
        on_kafka.is_none_or(|other| other == option)
    });
    agree && is_same_workload(store.info(), kafka.info())
}

impl RunContext {
    pub(crate) fn add_kafka_run(&mut self, step: &StepReport, kafka: &Self) {
        let mut side = kafka.kafka_side.clone();
        side.compare_with(&self.kafka_side, self.commit_interval());

        let has_cost = step.verdict.outcome == Outcome::Sustained || side.given_usd.is_some();
        self.kafka_runs.push(KafkaRun {
            rate: step.rate,
            passes: kafka.assess(step).passes(),
            side: if has_cost {
                side.as_sent_in(step)
            } else {
                None
            },
        });
    }

    /// What the messages of this run would cost on Kafka; `None` if their size is unknown.
    pub(crate) fn kafka_cost(&self, step: &StepReport) -> Option<KafkaCost> {
        let side = self.kafka_side.as_sent_in(step)?;
        Some(side.cost(self.deployment.billed_rate(step.rate)))
    }

    /// The cost of a run on a store beside Kafka's. Returns `None` unless Kafka ran too, or the
    /// options ask about it.
    pub(crate) fn cost_comparison(&self, step: &StepReport) -> Option<CostComparison> {
        if !step.has_store() {
            return None;
        }
        let kafka = if !self.kafka_runs.is_empty() {
            self.best_kafka_run(step.rate)?.clone()
        } else if self.kafka_side.is_asked_for() {
            self.kafka_side.as_sent_in(step)?
        } else {
            return None;
        };
        let store = PricedTraffic::of_run(&self.deployment, step);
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
        let usd = |side: &KafkaSide| side.cost(rate).range().lowest;
        let sides = runs.into_iter().filter_map(|run| run.side.as_ref());
        sides.min_by(|a, b| usd(a).total_cmp(&usd(b)))
    }

    /// Lists the changes that would lower the step's bill, the largest saving first. The list is
    /// empty unless the run reached a steady state and meets the objective, apart from cost limits.
    pub(crate) fn savings(&self, step: &StepReport) -> Vec<Saving> {
        let mut limits = self.objective.clone();
        limits.retain(|limit| limit.max_usd().is_none());
        let is_steady = step.verdict.outcome == Outcome::Sustained
            && step.has_steady_state()
            && step.fewer_commits.is_none()
            && !step.client.ages();
        if step.bill.is_none() || !is_steady || !Assessment::new(&limits, step).passes() {
            return Vec::new();
        }
        PricedTraffic::of_run(&self.deployment, step).savings(self.spare_seconds(step))
    }

    /// By how many seconds the commit interval can grow within the objective; `None` if nothing
    /// limits the latency. If a limited latency is unknown, the interval may not grow.
    fn spare_seconds(&self, step: &StepReport) -> Option<f64> {
        let mut spare_seconds = Vec::new();
        for condition in self.limits(step) {
            if let Some(limit) = condition.latency_limit() {
                let latency = condition.highest_seconds(step);
                spare_seconds.push(latency.map_or(0.0, |seconds| limit.spare_seconds(seconds)));
            }
        }
        spare_seconds.into_iter().reduce(f64::min)
    }
}
