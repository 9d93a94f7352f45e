//! The headline of a plan: which side is cheaper, for how much, and what would change that.

use super::forecast::Forecast;
use super::{PlanAnswer, PlannedRate};
use crate::base::amounts::{dollars, dollars_between};
use crate::cost::{BillRange, Cheaper, Condition, Fallback};
use crate::judge::assessment::Decision;
use crate::report::answer::choice::{if_clause, otherwise};
use crate::report::answer::wording::sentence;

impl PlanAnswer<'_> {
    pub(crate) fn headline(&self) -> String {
        let mut sentences = Vec::new();
        sentences.extend(self.deciding_forecast().and_then(objective_sentence));

        let featured = self.featured();
        sentences.push(sentence(&self.qualified(featured.comparison())));
        let change = featured.other_case().or_else(|| featured.turning_point());
        sentences.extend(change.as_deref().map(sentence));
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

        let range = costs.kafka_cost().range();
        let lowest = dollars(range.lowest);
        let any_cluster = dollars_between(range.lowest, range.highest);
        let rival = self.finding().rival();
        let condition = self.recommendation().and_then(|found| found.condition());
        let mut clause = match cheaper {
            Cheaper::Store => {
                let zones = self.finding().zone_reservation();
                format!(
                    "{store} is cheaper for this topic{zones}: {bill} a month, against {lowest} \
                     on {rival}"
                )
            }
            _ if condition == Some(Condition::RunsTunedCluster) => format!(
                "if you already run {rival}, this topic is cheaper there: {lowest} a month, \
                 against {bill} on {store}"
            ),
            _ if condition == Some(Condition::RunsCluster) => format!(
                "if you already run Kafka, this topic is cheaper there: {any_cluster} a month, \
                 against {bill} on {store}"
            ),
            Cheaper::Kafka => format!(
                "{} is cheaper for this topic: {}, against {bill} on {store}",
                self.name_of_kafka(),
                self.amount_on_kafka(range)
            ),
            Cheaper::DependsOnShare => format!(
                "the store is cheaper if this topic takes under {} of its machines: all of them \
                 cost {bill} a month, against {lowest} for the topic's share of {rival}",
                self.finding().break_even_share()
            ),
            Cheaper::DependsOnCluster => format!(
                "which side is cheaper depends on the cluster: {any_cluster} a month on Kafka, \
                 against {bill} on {store}"
            ),
            Cheaper::TooClose => format!(
                "the costs are too close to tell which side is cheaper: {any_cluster} a month on \
                 Kafka, against {bill} on {store}"
            ),
        };
        if let Some(condition) = condition.filter(|condition| condition.is_about_topic()) {
            clause = format!("if {}, {clause}", if_clause(condition));
        }
        clause
    }

    /// Names the cheaper side for another retention or compression, if that is the other side.
    fn other_case(self) -> Option<String> {
        let Fallback {
            condition,
            pick,
            cluster,
        } = self.recommendation()?.fallback?;
        if !condition.is_about_topic() {
            return None;
        }
        let usd = pick.usd?;
        let opening = otherwise(condition);
        let amount = dollars_between(usd.lowest, usd.highest);
        let kafka = self.name_of_kafka();
        Some(if pick.client.is_some() {
            let store = self.store_name();
            format!("{opening} {store} is cheaper: {amount} a month")
        } else if let Some(cluster) = cluster {
            let cluster = if_clause(cluster);
            format!("{opening} {kafka} is cheaper if {cluster}: {amount} a month")
        } else {
            format!(
                "{opening} {kafka} is cheaper: {}",
                self.amount_on_kafka(usd)
            )
        })
    }

    fn name_of_kafka(self) -> &'static str {
        if self.rate.costs.kafka.is_described() {
            self.finding().rival()
        } else {
            "Kafka"
        }
    }

    fn amount_on_kafka(self, usd: BillRange) -> String {
        let amount = dollars_between(usd.lowest, usd.highest);
        if self.rate.costs.kafka.given_usd.is_some() {
            format!("{amount} a month")
        } else {
            format!("{amount} a month + machines")
        }
    }
}
