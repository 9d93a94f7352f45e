//! The answer of a plan. Its table has all rates and variants. Its sentences are about the highest
//! rate of one variant: the cheapest of those that can be compared with Kafka.

mod forecast;
mod rate;
mod tables;

use self::forecast::Forecast;
use super::finding_list::FindingList;
use super::money::{clusters, obstacle_clause};
use super::wording::{mark, opening, paragraph, sentence};
use super::{Table, Tone};
use crate::analysis::{Assertion, Decision, latency};
use crate::cost::plan::Plan;
use crate::cost::{Cheaper, PriceOrigin};
use crate::model::variant::CLIENT;

pub(crate) use rate::PlannedRate;

const COMPRESSION_MATTERS: &str = "Compression may change the winner; to count it, give --data-compression and --compression-ratio.";
const ONLY_CALCULATED: &str = "this is a calculation; `s3mq bench` measures it";

pub(crate) struct PlanAnswer<'a> {
    plans: &'a [Plan],
    forecasts: Vec<Forecast<'a>>,
    all: Vec<PlannedRate<'a>>,
    /// The highest rate of each variant, best first. The list is never empty.
    pub(crate) ranked: Vec<PlannedRate<'a>>,
    /// Without dollars, the answer gives only the requests.
    pub(crate) shows_dollars: bool,
    /// The settings of a file or a variable that the plan didn't use, as clauses.
    pub(crate) dropped_settings: &'a [String],
}

impl<'a> PlanAnswer<'a> {
    /// Returns `None` if nothing was planned.
    pub(crate) fn new(plans: &'a [Plan], objective: &'a [Assertion]) -> Option<Self> {
        let all = PlannedRate::all(plans, objective);
        let highest = all.last()?.rate.rate;

        let mut ranked = all.clone();
        ranked.retain(|planned| planned.rate.rate == highest);
        ranked.sort_by(|a, b| usd(*a).total_cmp(&usd(*b)));
        ranked.sort_by_key(|planned| (!planned.is_viable, !planned.rate.costs.is_fair()));
        Some(Self {
            plans,
            forecasts: Forecast::all(plans, objective),
            all,
            ranked,
            shows_dollars: true,
            dropped_settings: &[],
        })
    }

    /// The rate and the variant that the sentences are about.
    pub(crate) fn featured(&self) -> PlannedRate<'a> {
        self.ranked[0]
    }

    /// Whether the sentences must name their variant. A dry run of both clients plans only one.
    fn has_variants(&self) -> bool {
        self.plans.len() > 1 || self.plans[0].variant.get(CLIENT).is_some()
    }

    /// The forecast that decides the mark. Variants get a mark only if even the best isn't viable.
    fn deciding_forecast(&self) -> Option<&Forecast<'a>> {
        let featured = self.featured();
        if self.has_variants() && featured.is_viable {
            return None;
        }
        self.forecasts
            .iter()
            .find(|forecast| forecast.plan.variant == featured.plan.variant)
    }

    fn decision(&self) -> Option<Decision> {
        Some(self.deciding_forecast()?.reach.decision())
    }

    pub(crate) fn mark(&self) -> char {
        mark(self.decision())
    }

    /// The tone of the mark. As for a bench, a met objective is no good news if the store may cost
    /// more than Kafka.
    pub(crate) fn tone(&self) -> Option<Tone> {
        match self.decision()? {
            Decision::Met if self.featured().rate.costs.may_cost_more() => None,
            decision => Some(Tone::of_decision(decision)),
        }
    }

    pub(crate) fn headline(&self) -> String {
        let mut clause = self.prediction();
        if let Some(worst) = self.deciding_forecast() {
            clause = match worst.reach.decision() {
                Decision::Met => format!("the objective is within reach: {clause}"),
                Decision::Missed => format!("these options miss {:#}: {clause}", worst.limit),
                Decision::Undecided => clause,
            };
        }

        let featured = self.featured();
        let mut sentences = vec![opening(self.decision(), &clause)];
        if self.shows_dollars && featured.cheaper().is_some() {
            sentences.push(sentence(&featured.finding().verdict()));
        }
        if featured.rate.crowded_table.is_none() {
            let wait = latency(0.99 * featured.rate.costs.store.deployment.commit_seconds);
            sentences.push(format!("p99 is {wait} plus the store's latency."));
        }
        sentences.join(" ")
    }

    /// What the featured rate needs, as a clause.
    fn prediction(&self) -> String {
        let featured = self.featured();
        let clause = if self.shows_dollars {
            let cost = &featured.rate.costs.store.cost;
            let prices = &featured.plan.info.prices.name;
            format!(
                "{} would cost {cost} a month on {prices}",
                featured.billed_rate()
            )
        } else {
            let requests = featured.rate.requests_in_words();
            format!(
                "{} messages/s would take {requests} requests a second",
                featured.rate.rate.grouped()
            )
        };
        if self.has_variants() {
            return format!("with {}, {clause}", featured.variant_name());
        }
        clause
    }

    pub(crate) fn table(&self) -> Table {
        match self.all.as_slice() {
            _ if !self.shows_dollars => Table::default(),
            [only] => tables::of_sides(*only),
            all => tables::of_rates(all),
        }
    }

    /// The paragraphs below the table.
    pub(crate) fn remarks(&self) -> Vec<String> {
        let featured = self.featured();
        let mut remarks = self.assumptions();
        if self.shows_dollars {
            if self.all.len() > 1 {
                remarks.extend(self.break_evens());
            }
            remarks.extend(featured.finding().week_clause().as_deref().map(sentence));
            remarks.extend(featured.rate.saving.map(|saving| saving.to_string()));
        }

        let is_compressed = featured.rate.costs.kafka.topic.is_compressed();
        let wins_by_estimate = featured.cheaper() == Some(Cheaper::Store)
            && featured.rate.costs.kafka.given_usd.is_none();
        if self.shows_dollars && wins_by_estimate && !is_compressed {
            remarks.push(COMPRESSION_MATTERS.to_owned());
        }

        let mut closing = sentence(ONLY_CALCULATED);
        let origin = featured.rate.costs.store.deployment.price_origin();
        if self.shows_dollars && origin == PriceOrigin::Aws {
            closing += " It assumes a gateway VPC endpoint.";
        }
        remarks.push(closing);
        remarks
    }

    /// The paragraphs without which the amounts would mislead.
    pub(crate) fn assumptions(&self) -> Vec<String> {
        let featured = self.featured();
        let mut paragraphs = self.warnings();
        if self.has_variants() {
            paragraphs.push(format!("The rest is about {}.", featured.variant_name()));
        }
        paragraphs.push(sentence(&featured.settings()));
        if self.shows_dollars {
            paragraphs.extend(self.resources());
            paragraphs.extend(self.clusters());
        }
        paragraphs
    }

    /// What each variant means for the objective, and why it isn't compared with Kafka.
    fn warnings(&self) -> Vec<String> {
        let mut list = FindingList::<String>::default();
        for clause in self.dropped_settings {
            list.add(clause);
        }
        for forecast in &self.forecasts {
            let name = forecast.plan.variant.to_string();
            list.add_about(Some(name.as_str()), forecast.clause());
        }
        for planned in &self.ranked {
            let name = planned.plan.variant.to_string();
            if let Some(table) = planned.rate.crowded_table {
                let clause = format!(
                    "a table on S3 can take about {:.0} commits a second, not {:.0}, so messages \
                     would wait longer; use a longer interval, or group commit for several producers",
                    table.max_per_second, table.asked_per_second
                );
                list.add_about(Some(name.as_str()), clause);
            }
            if self.shows_dollars
                && let Some(obstacle) = planned.rate.costs.obstacle()
            {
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

    /// What the user's own machines must provide, since their price doesn't grow with the topic.
    fn resources(&self) -> Option<String> {
        let PlannedRate { plan, rate, .. } = self.featured();
        if plan.info.prices.machines_hour == 0.0 {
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

    /// Says what the names of the clusters mean, and what their estimates leave out.
    fn clusters(&self) -> Option<String> {
        let featured = self.featured();
        let costs = &featured.rate.costs;
        if !costs.is_fair() || costs.kafka.given_usd.is_some() {
            return None;
        }

        let mut clauses = Vec::new();
        for cost in costs.kafka_cost().estimates() {
            clauses.push(clusters::definition(&cost.cluster));
        }
        let layout = clusters::layouts(&costs.kafka, &costs.kafka_cost());
        clauses.push(format!(
            "Kafka has {layout}, and its machines aren't counted"
        ));
        clauses.extend(featured.finding().kafka_notes());
        clauses.extend(featured.finding().small_cluster_clause());
        Some(paragraph(&clauses))
    }

    /// A sentence with the break-even for each cluster.
    pub(crate) fn break_evens(&self) -> Option<String> {
        let featured = self.featured();
        let mut parts = Vec::new();
        for cost in featured.rate.costs.kafka_cost().estimates() {
            if let Some(rates) = featured.break_even_in_words(&cost.cluster) {
                parts.push(format!("{}, {rates}", cost.cluster.name));
            }
        }
        if parts.is_empty() {
            return None;
        }
        Some(format!(
            "When the store is cheaper than Kafka: {}.",
            parts.join("; ")
        ))
    }
}

fn usd(planned: PlannedRate) -> f64 {
    planned.rate.costs.store.cost.ranked_usd()
}
