//! Puts a comparison of costs into words, and explains what may distort a cost. Plans and benches
//! use the same words.

pub(super) mod basis;
pub(super) mod clusters;
pub(super) mod rows;
#[cfg(test)]
mod tests;

use self::basis::{storage_in_words, storage_on_kafka};
use super::findings::Findings;
use super::wording::paragraph;
use crate::base::amounts::dollars;
use crate::base::units::grouped;
use crate::cost::{
    Cheaper, ClusterName, Condition, CostComparison, KafkaCost, Messages, Obstacle, PriceOrigin,
    SMALL_CLUSTER_USD,
};
use crate::judge::run::Run;
use crate::judge::sweep::Sweep;
use crate::results::result::Outcome;
use crate::spec::store::StoreKind;
use crate::spec::variant::Variant;

/// By what share the sent records may be smaller or larger than their file's, without a warning.
const SIZE_TOLERANCE: f64 = 0.1;

/// A comparison of costs, with the names that its sides have in a sentence.
#[derive(Clone, Debug)]
pub(super) struct CostFinding {
    pub(super) costs: CostComparison,
    store_name: String,
    /// "costs" if the store was measured and charges these prices, and otherwise "would cost".
    verb: &'static str,
    /// Whether another store was measured than the one whose prices are compared.
    has_other_prices: bool,
    has_kafka_run: bool,
    /// Names the compared run if the table has several, as in `at 500/s, `.
    subject: String,
}

impl CostFinding {
    /// Returns `None` unless the rate passed on a store, and there is a cost to compare it with.
    pub(super) fn of_run(run: &Run, sweep: &Sweep) -> Option<Self> {
        if !run.assessment.passes() {
            return None;
        }
        let mut finding = Self::calculated(run.cost_comparison()?, run.price_list());
        if run.tariff.is_billed && !run.tariff.is_on_test_server {
            finding.store_name = run.name().to_owned();
            finding.verb = "costs";
        }
        finding.has_other_prices = !run.tariff.is_on_priced_store;
        finding.has_kafka_run = !run.kafka_runs.is_empty();
        if sweep.rates.len() > 1 {
            finding.subject = format!("at {}/s, ", run.rate().grouped());
        }
        Some(finding)
    }

    pub(super) fn calculated(costs: CostComparison, store_name: &str) -> Self {
        Self {
            costs,
            store_name: store_name.to_owned(),
            verb: "would cost",
            has_other_prices: false,
            has_kafka_run: false,
            subject: String::new(),
        }
    }

    /// Says which side is cheaper, or why that is unknown.
    pub(super) fn verdict(&self) -> String {
        let Self {
            costs,
            store_name,
            verb,
            ..
        } = self;
        let cheaper = match costs.cheaper() {
            Ok(cheaper) => cheaper,
            Err(obstacle) => return obstacle_clause(obstacle).to_owned(),
        };

        let bill = &costs.store.cost;
        let has_range = dollars(bill.low_usd) != dollars(bill.high_usd());
        let at_least = if has_range { "at least " } else { "" };
        let kafka = costs.kafka_cost();
        let gap = self.gap_to(kafka.range().lowest);
        let rival = self.rival();
        let zones = self.zone_reservation();
        match cheaper {
            Cheaper::Store => {
                format!("{store_name} {verb} {at_least}{gap} a month less than {rival}{zones}")
            }
            Cheaper::Kafka if costs.kafka.given_usd.is_some() => {
                format!("{store_name} {verb} {at_least}{gap} a month more than {rival}")
            }
            Cheaper::Kafka => {
                let mut margins = Vec::new();
                for cost in kafka.estimates() {
                    margins.push(format!(
                        "{} ({})",
                        self.gap_to(cost.usd_per_month),
                        cost.cluster.name
                    ));
                }
                let mut prices = String::new();
                if self.has_other_prices {
                    prices = format!("against {store_name}, ");
                }
                format!(
                    "{prices}Kafka costs less if this topic's share of its machines and spare disk is under {}",
                    margins.join(" or ")
                )
            }
            Cheaper::DependsOnShare => format!(
                "the store's {bill} is for all of its machines; share against share, it costs \
                 less than {rival} if this topic takes under {} of them",
                self.break_even_share()
            ),
            Cheaper::DependsOnCluster => "which side is cheaper depends on the cluster".to_owned(),
            Cheaper::TooClose => "the costs are too close to tell which side is cheaper".to_owned(),
        }
    }

    /// The share of the store's machines at which both sides cost the same: `49 %`.
    pub(super) fn break_even_share(&self) -> String {
        let percent = 100.0 * self.costs.break_even_share().unwrap_or(1.0);
        // It is rounded down, so that "under" stays true.
        if percent < 10.0 {
            format!("{:.2} %", (100.0 * percent).floor() / 100.0)
        } else {
            format!("{} %", percent.floor())
        }
    }

    /// What follows the claim that the store is cheaper. It is empty unless the store is S3 Express.
    pub(super) fn zone_reservation(&self) -> &'static str {
        if self.costs.store.deployment.tariff.priced_store == Some(StoreKind::Express) {
            ", but has only one zone"
        } else {
            ""
        }
    }

    /// The name of Kafka's best case, against which the store is held.
    pub(super) fn rival(&self) -> &'static str {
        let kafka = &self.costs.kafka;
        match kafka.given_usd {
            Some(_) if self.has_kafka_run => "Kafka",
            Some(_) => "the broker",
            None if kafka.is_described() => clusters::in_a_sentence(ClusterName::Yours),
            None => clusters::in_a_sentence(ClusterName::Tuned),
        }
    }

    fn gap_to(&self, kafka_usd: f64) -> String {
        let mark = self.costs.store.cost.mark();
        format!("{mark}{}", dollars(self.costs.gap_to(kafka_usd)))
    }

    /// The verdict of a bench as a paragraph, with what qualifies it.
    pub(super) fn remark(&self) -> String {
        let mut clauses = vec![format!("{}{}", self.subject, self.verdict())];
        if self.costs.is_fair() {
            clauses.extend(self.kafka_notes());
        }
        if self.costs.may_cost_more() {
            clauses.extend(self.small_cluster_clause());
        }
        paragraph(&clauses)
    }

    /// Gives Kafka's amount; `None` if Kafka ran, since the table then has it.
    pub(super) fn kafka_clause(&self) -> Option<String> {
        if self.has_kafka_run || !self.costs.is_fair() {
            return None;
        }
        Some(match self.costs.kafka_cost() {
            given @ KafkaCost::Given(_) => format!("the broker costs {given}"),
            estimate => {
                let layout = clusters::layouts(&self.costs.kafka, &estimate);
                format!("with {layout}, Kafka would cost {estimate}")
            }
        })
    }

    /// The clauses on what a reader must know about Kafka's estimate.
    pub(super) fn kafka_notes(&self) -> Vec<String> {
        let CostComparison { store, kafka } = &self.costs;
        let mut notes = Vec::new();
        if kafka.given_usd.is_some() {
            return notes;
        }

        let deployment = &store.deployment;
        let on_kafka = storage_on_kafka(kafka, store.rate);
        if on_kafka != storage_in_words(&deployment.messages, deployment.retention_seconds()) {
            notes.push(format!("on Kafka, messages are {on_kafka}"));
        }
        if deployment.tariff.price_origin() != PriceOrigin::Aws {
            notes.push(if kafka.is_described() {
                "Kafka is priced on AWS, except where [kafka] gives a price".to_owned()
            } else {
                "Kafka is priced on AWS; if yours runs elsewhere, add a [kafka] section".to_owned()
            });
        }
        notes
    }

    /// Names the price of the smallest machines; `None` if the user has described a cluster.
    pub(super) fn small_cluster_clause(&self) -> Option<String> {
        if self.costs.kafka.is_described() {
            return None;
        }
        let usd = dollars(SMALL_CLUSTER_USD);
        Some(format!(
            "a new production cluster on MSK adds at least {usd}"
        ))
    }

    /// Whether Kafka's default retention would give another winner than a month does.
    pub(super) fn is_changed_by_a_week(&self) -> bool {
        let recommendation = self.costs.recommendation(&Variant::default());
        recommendation.is_some_and(|found| found.depends_on(Condition::KeptForAMonth))
    }

    /// Gives both costs for Kafka's default retention; `None` if the user has chosen a retention.
    pub(super) fn week_clause(&self) -> Option<String> {
        if !self.costs.is_fair() {
            return None;
        }
        let week = self.costs.for_a_week()?;
        let mut clause = format!("with --retention 7d, the store costs {}", week.store.cost);
        if week.kafka.given_usd.is_none() {
            clause += &format!(", and Kafka {}", week.kafka_cost());
        }
        if self.is_changed_by_a_week() {
            clause += ", which changes the answer";
        }
        Some(clause)
    }
}

/// Warns that a run has met its objective on another store than the one whose prices it shows, and
/// says how to measure that one. Returns `None` for any other run.
pub(super) fn other_store_clause(run: &Run) -> Option<String> {
    let has_met = run.assessment.passes() && !run.limits().is_empty();
    if !has_met || !run.measured.has_store() || run.tariff.is_on_priced_store {
        return None;
    }
    let priced = run.price_list();
    let mut clause = format!(
        "the latency on {} says nothing about {priced}; run this `s3mq bench` there",
        run.name()
    );
    if let Some(model) = run.tariff.priced_store.and_then(StoreKind::model) {
        clause += &format!(", or simulate it with --store-model {model}");
    }
    Some(clause)
}

/// Says why no side is called cheaper, and what would allow a comparison.
pub(super) fn obstacle_clause(obstacle: Obstacle) -> &'static str {
    match obstacle {
        Obstacle::AgingClient => {
            "no side is called cheaper, since deltalake's cost changes as its log grows"
        }
        Obstacle::OutsideAws => {
            "Kafka's estimate has AWS's prices, and this store doesn't. To compare the costs, give \
             --broker-cost-per-month, or a --prices file with the store's prices and a [kafka] \
             section (docs/cost.md)"
        }
        Obstacle::MadeUpMessages => {
            "made-up padding doesn't show how your messages compress. To compare the costs, give \
             --compression-ratio or a --payload-file"
        }
        Obstacle::RepeatedRecords => {
            "repeated records compress too well. To compare the costs, give a longer --payload-file"
        }
        Obstacle::TestServer => "a test server doesn't decide which side is cheaper",
    }
}

impl Findings {
    /// Moves the cost-saving advice from the short answer to the report's details.
    pub(super) fn leave_saving_to_report(&mut self) {
        if let Some(saving) = self.saving.take() {
            self.details.add(format!(
                "{saving} That saving is for the same traffic on S3"
            ));
        }
    }

    /// Adds why the bytes and the cost of a sustained rate may not be what the reader expects.
    pub(super) fn explain_cost(&mut self, subject: Option<&str>, run: &Run) {
        if run.outcome() != Outcome::Sustained {
            return;
        }

        let mut repetition = Messages::new(&run.info).compression_warning;
        if let Some(deployment) = &run.deployment {
            let paced = deployment.paced_like(&run.measured);
            repetition = paced.repeated_records(run.rate()).or(repetition);
        }
        if let Some(warning) = repetition {
            self.hints.add_about(subject, warning);
        }
        if let Some(warning) = partial_file_warning(run) {
            self.conditions.add_about(subject, warning);
        }
        if let Some(deployment) = &run.deployment
            && let Some(usd) = deployment.kms_usd(&run.measured)
        {
            let hint = format!(
                "of the cost, {} is for calls to KMS. \
                 With aws:kms, AWS_SSE_BUCKET_KEY_ENABLED=true saves most of them; \
                 aws:kms:dsse can't have a bucket key",
                dollars(usd)
            );
            if run.shows_dollars {
                self.hints.add_about(subject, hint);
            } else {
                self.details.add_about(subject, format!("on S3, {hint}"));
            }
        }
        if let Some(note) = average_rate_note(run) {
            self.details.add_about(subject, note);
        }

        self.explain_estimate(run);
    }

    /// Adds what the estimate of Kafka's cost assumes, if the answer shows one.
    fn explain_estimate(&mut self, run: &Run) {
        let side = match run.cost_comparison() {
            Some(costs) if costs.is_fair() => Some(costs.kafka),
            _ if run.measured.has_store() => None,
            _ => run.kafka_side.clone(),
        };
        let Some(side) = side.filter(|side| side.given_usd.is_none()) else {
            return;
        };

        let cost = side.cost(run.billed_rate());
        for estimate in cost.estimates() {
            self.details.add(clusters::with_prices(&estimate.cluster));
        }
        if !run.measured.has_store() {
            let layout = clusters::layouts(&side, &cost);
            let clusters = if side.is_described() {
                "your cluster"
            } else {
                "a tuned and a default cluster on AWS"
            };
            self.assumptions = Some(format!(
                "Kafka's cost is estimated for {clusters}, with {layout}"
            ));
        }
    }
}

/// Warns if the records that a run has sent don't stand for its whole payload file.
fn partial_file_warning(run: &Run) -> Option<String> {
    run.info.spec.topic.payload_file.as_ref()?;
    let messages = Messages::new(&run.info);
    let factor = messages.size_factor_in(&run.measured);
    if (factor - 1.0).abs() <= SIZE_TOLERANCE {
        return None;
    }
    let mean_bytes = messages.message_bytes;
    Some(format!(
        "the sent records had {} B on average, against {} B in --payload-file, so only the cost is \
         for the whole file; shuffle the file, or run longer",
        grouped((factor * mean_bytes).round() as u64),
        grouped(mean_bytes.round() as u64)
    ))
}

/// Says why the cost of a rate isn't exactly the cost at `--average-rate`; `None` if it is.
fn average_rate_note(run: &Run) -> Option<String> {
    let average = run.info.spec.topic.average_rate?;
    if run.rate() < average {
        return Some(format!(
            "this rate is below --average-rate {}, \
             so storage and cost are those of the rate itself",
            average.grouped()
        ));
    }
    let deployment = run.deployment.as_ref()?;
    if run.rate() == average {
        return None;
    }

    // The average rate may commit at another pace than the measured rate, for two reasons. If it
    // writes fewer files, commits become irregular, which causes more polls and conflicts. If the
    // commit interval isn't fixed, the smaller files are committed more often.
    let files_at_average = deployment.writes_per_second(average).files;
    let files_at_peak = deployment.writes_per_second(run.rate()).files;
    if files_at_average < 0.9 * files_at_peak || run.info.spec.commit_ms().is_none() {
        return Some(format!(
            "the average rate commits at another pace, so its requests are a rough estimate: \
             a bench at {} messages/s measures them",
            average.grouped()
        ));
    }
    None
}
