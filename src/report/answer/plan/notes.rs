//! The notes below the table of a plan. The short answer has those without which the amounts would
//! mislead, and `--verbose` adds the others.

use super::forecast::Reach;
use super::{PlanAnswer, PlannedRate};
use crate::base::amounts::{latency, listed, three_digits};
use crate::cost::{Cheaper, PriceOrigin};
use crate::report::answer::choice::notes_on_conditions;
use crate::report::answer::finding_list::FindingList;
use crate::report::answer::money::{clusters, obstacle_clause};
use crate::report::answer::wording::{paragraph, sentence};
use crate::spec::variant::distinct;

const COMPRESSION_MAY_DECIDE: &str = "compression may change the winner";
const MORE_NOTES: &str = "`--verbose` shows all assumptions";

impl PlanAnswer<'_> {
    /// The paragraphs below the table.
    pub(crate) fn remarks(&self) -> Vec<String> {
        let mut remarks = self.conditions();
        remarks.push(self.what_is_untested());
        if self.is_verbose {
            remarks.extend(self.assumptions());
            remarks.extend(self.alternatives());
        } else {
            remarks.push(self.closing());
        }
        remarks
    }

    /// The paragraphs without which the amounts would mislead.
    pub(crate) fn conditions(&self) -> Vec<String> {
        let featured = self.featured();
        let subject = if self.all.len() > 1 {
            "the headline and these notes are"
        } else {
            "this is"
        };
        let basis = format!("{subject} for {}", featured.basis());

        let mut paragraphs = self.warnings();
        paragraphs.push(sentence(&basis));
        paragraphs.push(sentence(&featured.workload()));
        paragraphs.extend(self.costly_checkpoints());
        paragraphs.extend(self.resources());
        paragraphs.extend(self.kafka_conditions());
        paragraphs
    }

    /// What each variant means for the objective, and why it isn't compared with Kafka.
    fn warnings(&self) -> Vec<String> {
        let mut list = FindingList::<String>::default();
        for clause in self.dropped_settings {
            list.add(clause);
        }
        for forecast in &self.forecasts {
            if forecast.reach == Reach::Unknown {
                continue;
            }
            let name = forecast.plan.variant.to_string();
            list.add_about(Some(name.as_str()), forecast.clause());
        }
        for planned in &self.ranked {
            let name = planned.plan.variant.to_string();
            let topic = &planned.plan.info.spec.topic;
            if let Some(limit) = topic.limit_of_handlers(planned.rate.rate) {
                let clause = format!(
                    "the handlers can take at most {} messages a second, so the backlog would \
                     grow; give a shared or key_shared subscription more --receivers or \
                     --consumers",
                    three_digits(limit)
                );
                list.add_about(Some(name.as_str()), clause);
            }
            if let Some(table) = planned.rate.crowded_table {
                let clause = format!(
                    "a table on S3 can take about {:.0} commits a second, not {:.0}, so messages \
                     would wait longer; use a longer interval, or group commit for several producers",
                    table.max_per_second, table.asked_per_second
                );
                list.add_about(Some(name.as_str()), clause);
            }
            if let Some(obstacle) = planned.rate.costs.obstacle() {
                list.add_about(Some(name.as_str()), obstacle_clause(obstacle));
            }
        }
        let names: Vec<_> = self
            .plans
            .iter()
            .map(|plan| plan.variant.to_string())
            .collect();
        list.sentences(&names)
    }

    /// Names the checkpoints at the highest rate at which they are a large part of the bill.
    fn costly_checkpoints(&self) -> Option<String> {
        let featured = self.featured();
        for planned in featured.plan.rates.iter().rev() {
            let Some(costly) = planned.costs.store.costly_checkpoints() else {
                continue;
            };
            if planned.rate == featured.rate.rate {
                return Some(sentence(&costly.to_string()));
            }
            let rate = planned.rate.grouped();
            return Some(sentence(&format!("at {rate} messages/s, {costly}")));
        }
        None
    }

    /// What the user's own machines must provide, since their price doesn't grow with the topic.
    fn resources(&self) -> Option<String> {
        let PlannedRate { plan, rate, .. } = self.featured();
        if plan.info.pricing.prices.machines_hour == 0.0 {
            return None;
        }
        let stored = rate.stored + rate.checkpoints;
        Some(format!(
            "The price holds only if your machines can keep {} in {} objects, plus parity, and \
             serve {} requests a second.",
            stored.size(),
            stored.count(),
            rate.requests_in_words()
        ))
    }

    /// Whether the table has estimates of Kafka's cost.
    fn has_estimates(&self) -> bool {
        let costs = &self.featured().rate.costs;
        costs.is_fair() && costs.kafka.given_usd.is_none()
    }

    /// Says what Kafka's estimates are for, and what they leave out.
    fn kafka_conditions(&self) -> Option<String> {
        if !self.has_estimates() {
            return None;
        }
        let featured = self.featured();
        let costs = &featured.rate.costs;
        let layout = clusters::layouts(&costs.kafka, &costs.kafka_cost());
        let mut clauses = vec![format!(
            "Kafka's prices are for {layout}, and leave out its machines and spare disk"
        )];
        clauses.extend(featured.finding().kafka_notes());
        Some(paragraph(&clauses))
    }

    /// Gives the part of the latency that a plan knows, and names the limits that need a bench.
    fn what_is_untested(&self) -> String {
        let rate = self.featured().rate;
        let mut clauses = Vec::new();
        if rate.crowded_table.is_none() {
            let wait = latency(0.99 * rate.costs.store.deployment.commit_seconds);
            clauses.push(format!("p99 is {wait} plus the store's latency"));
        }

        let forecasts = self.forecasts.iter();
        let untested = forecasts.filter(|forecast| forecast.reach == Reach::Unknown);
        let limits = distinct(untested.map(|forecast| format!("{:#}", forecast.limit)));
        clauses.push(match limits.as_slice() {
            [] => "this is a calculation; `s3mq bench` measures it".to_owned(),
            [limit] => format!("the limit {limit} is untested; `s3mq bench` tests it"),
            _ => format!(
                "the limits {} are untested; `s3mq bench` tests them",
                listed(&limits)
            ),
        });
        paragraph(&clauses)
    }

    /// The last line of a short answer, which names what else may decide.
    fn closing(&self) -> String {
        let featured = self.featured();
        let mut clauses = Vec::new();
        if self.may_compression_decide() {
            clauses.push(COMPRESSION_MAY_DECIDE.to_owned());
        }
        if let Some(recommendation) = featured.recommendation() {
            clauses.extend(notes_on_conditions(&recommendation));
        }
        clauses.push(MORE_NOTES.to_owned());
        paragraph(&clauses)
    }

    /// Whether the store wins with uncompressed messages, and no records show how they compress.
    /// Compression lowers Kafka's estimate much more than the store's bill.
    fn may_compression_decide(&self) -> bool {
        let featured = self.featured();
        let is_compressed = featured.rate.costs.kafka.messages.is_compressed();
        let is_known = featured
            .plan
            .info
            .compression
            .kafka_batches_with_zstd
            .is_some();
        let wins = featured.cheaper() == Some(Cheaper::Store);
        wins && self.has_estimates() && !is_compressed && !is_known
    }

    /// The paragraphs on the prices, the clusters and their break-evens.
    pub(crate) fn assumptions(&self) -> Vec<String> {
        let featured = self.featured();
        let costs = &featured.rate.costs;
        let mut prices = format!(
            "the store has the prices of {}",
            featured.plan.info.pricing.prices.name
        );
        if costs.store.deployment.tariff.price_origin() == PriceOrigin::Aws {
            prices += ", and is reached through a gateway VPC endpoint";
        }
        let mut paragraphs = vec![sentence(&prices)];
        if !self.has_estimates() {
            return paragraphs;
        }

        for cost in costs.kafka_cost().estimates() {
            let mut clauses = vec![clusters::definition(&cost.cluster)];
            clauses.extend(featured.break_even_clause(&cost.cluster));
            paragraphs.push(paragraph(&clauses));
        }
        let small_cluster = featured.finding().small_cluster_clause();
        paragraphs.extend(small_cluster.as_deref().map(sentence));
        paragraphs
    }

    /// The paragraphs on what other options would cost.
    fn alternatives(&self) -> Vec<String> {
        let featured = self.featured();
        let mut paragraphs = Vec::new();
        paragraphs.extend(featured.finding().week_clause().as_deref().map(sentence));
        paragraphs.extend(featured.rate.saving.map(|saving| saving.to_string()));
        if self.may_compression_decide() {
            let mut clause =
                format!("{COMPRESSION_MAY_DECIDE}; to count it, give --data-compression");
            // The records of a payload file have a ratio of their own.
            if featured.plan.info.spec.topic.payload_file.is_none() {
                clause += " and --compression-ratio";
            }
            paragraphs.push(sentence(&clause));
        }
        paragraphs
    }
}
