//! The headline of a plan: which side is cheaper, for how much, and from which rate that changes.

use super::forecast::Forecast;
use super::{PlanAnswer, PlannedRate};
use crate::base::amounts::{dollars, dollars_between};
use crate::cost::{Cheaper, KafkaCost};
use crate::judge::assessment::Decision;
use crate::report::answer::wording::sentence;

impl PlanAnswer<'_> {
    pub(crate) fn headline(&self) -> String {
        let mut sentences = Vec::new();
        sentences.extend(self.deciding_forecast().and_then(objective_sentence));

        let featured = self.featured();
        if self.shows_dollars {
            sentences.push(sentence(&self.qualified(featured.comparison())));
            sentences.extend(featured.turning_point().as_deref().map(sentence));
        } else {
            let requests = featured.rate.requests_in_words();
            let clause = format!("this topic would take {requests} requests a second");
            sentences.push(sentence(&self.qualified(clause)));
        }
        sentences.join(" ")
    }

    /// Names the variant and the rate that a clause is about, if the plan has several.
    fn qualified(&self, clause: String) -> String {
        let featured = self.featured();
        let mut parts = Vec::new();
        if self.has_variants() {
            parts.push(format!("with {}", featured.variant_name()));
        }
        if featured.plan.rates.len() > 1 {
            parts.push(format!("at {} messages/s", featured.rate.rate.grouped()));
        }
        parts.push(clause);
        parts.join(", ")
    }
}

/// Says what the mark stands for; `None` if only a bench can judge the limit.
fn objective_sentence(worst: &Forecast) -> Option<String> {
    let limit = &worst.limit;
    Some(match worst.reach.decision()? {
        Decision::Met => "The objective is within reach.".to_owned(),
        Decision::Missed => format!("These options miss {limit:#}."),
        Decision::Undecided => format!("Undecided: these options may miss {limit:#}."),
    })
}

impl PlannedRate<'_> {
    /// Names the cheaper side with both amounts. Without a winner, it gives the store's amount.
    fn comparison(self) -> String {
        let costs = &self.rate.costs;
        let store = self.store_name();
        let bill = &costs.store.cost;
        let Some(cheaper) = self.cheaper() else {
            return format!("this topic would cost {bill} a month on {store}");
        };

        let kafka = costs.kafka_cost();
        let range = kafka.range();
        let lowest = dollars(range.lowest);
        let any_cluster = dollars_between(range.lowest, range.highest);
        let rival = self.finding().rival();
        match cheaper {
            Cheaper::Store => {
                let zones = self.finding().zone_reservation();
                format!(
                    "{store} is cheaper for this topic{zones}: {bill} a month, against {lowest} \
                     on {rival}"
                )
            }
            Cheaper::Kafka if matches!(kafka, KafkaCost::Given(_)) => format!(
                "{rival} is cheaper for this topic: {lowest} a month, against {bill} on {store}"
            ),
            // An estimate leaves out the machines, so it wins only where they exist anyway.
            Cheaper::Kafka => format!(
                "if you already run Kafka, this topic is cheaper there: {any_cluster} a month, \
                 against {bill} on {store}"
            ),
            Cheaper::DependsOnShare => format!(
                "the store is cheaper if this topic takes under {} of its machines: all of them \
                 cost {bill} a month, against {lowest} for the topic's share of {rival}",
                self.finding().break_even_share()
            ),
            Cheaper::DependsOnCluster if costs.is_best_cluster_cheaper() => format!(
                "if you already run {rival}, this topic is cheaper there: {lowest} a month, \
                 against {bill} on {store}"
            ),
            Cheaper::DependsOnCluster => format!(
                "which side is cheaper depends on the cluster: {any_cluster} a month on Kafka, \
                 against {bill} on {store}"
            ),
            Cheaper::TooClose => format!(
                "the costs are too close to tell which side is cheaper: {any_cluster} a month on \
                 Kafka, against {bill} on {store}"
            ),
        }
    }
}
