//! Compares the costs of the store and a broker, and explains what may distort them.

use std::fmt;

use super::findings::Findings;
use crate::analysis::assessment::cost_may_cross;
use crate::analysis::context::RunContext;
use crate::analysis::cost_mark;
use crate::analysis::figure::{dollars, dollars_between, rounded_usd};
use crate::model::result::{Outcome, StepReport};
use crate::model::store::StoreKind;

/// The broker that a store is compared with.
pub(super) struct Broker<'a> {
    pub(super) name: &'static str,
    /// The run whose byte counts are used to estimate Kafka's cost: Kafka's own run if there is
    /// one, and otherwise the store's.
    pub(super) step: &'a StepReport,
    /// The settings with which `step` was run.
    pub(super) context: &'a RunContext,
}

impl Broker<'_> {
    /// The price that the user gave, or else the estimate for Kafka.
    fn usd_per_month(&self) -> Option<f64> {
        if let Some(usd) = self.context.broker_usd {
            return Some(usd);
        }
        if self.step.verdict.outcome != Outcome::Sustained {
            return None;
        }
        let estimate = self.context.requested_estimate(self.step)?;
        Some(estimate.usd_per_month())
    }
}

/// Where the cost of the broker comes from.
#[derive(Clone, Copy, Debug, PartialEq)]
enum PriceSource {
    /// The user gave the price.
    Given { broker_name: &'static str },
    /// The cost is the estimate for Kafka, which leaves out the machines.
    Estimate,
}

/// The cost of a store against that of a broker. Amounts are in dollars a month, and are rounded as
/// they are shown.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct CostComparison {
    /// The name of the store whose prices were used.
    store_name: String,
    /// Whether the benchmark ran on the store whose prices were used.
    is_billed: bool,
    store_usd: f64,
    /// The store's bill plus the most that polling would add. It differs from `store_usd` only if
    /// the benchmarked store notified its clients of commits, which saved them from polling.
    store_usd_with_polling: f64,
    /// `~` if the store's bill is rough, and empty otherwise.
    rough_mark: &'static str,
    broker_usd: f64,
    price_source: PriceSource,
    /// The assumptions that decide which side is cheaper.
    assumptions: String,
    /// Whether the benchmark ran on the embedded store. Such a run only counts requests, so the
    /// comparison doesn't call either side cheaper.
    is_embedded: bool,
    /// Whether the store's bill is too imprecise to tell which side is cheaper.
    is_too_close: bool,
}

impl CostComparison {
    /// Compares the cost of a rate with the broker's. Returns `None` unless the rate passed on a
    /// store, and the broker has a price or an estimate.
    pub(super) fn new(step: &StepReport, context: &RunContext, broker: &Broker) -> Option<Self> {
        let broker_usd = rounded_usd(broker.usd_per_month()?);
        if !step.has_store() || !context.assess(step).passes() {
            return None;
        }

        let is_embedded = context.store.kind == StoreKind::Embedded;
        let is_billed = context.is_billed && !is_embedded;
        let store_name = if is_billed {
            context.name(step)
        } else {
            context.price_list()
        };

        let price_source = match broker.context.broker_usd {
            Some(_) => PriceSource::Given {
                broker_name: broker.name,
            },
            None => PriceSource::Estimate,
        };
        let assumptions = match price_source {
            PriceSource::Given { .. } => context.topic.storage_assumptions(
                step.producer.committed,
                step.producer.file_bytes,
                context.retention_seconds,
            ),
            PriceSource::Estimate => estimate_assumptions(broker.step, broker.context),
        };

        Some(Self {
            store_name: store_name.to_owned(),
            is_billed,
            store_usd: rounded_usd(step.usd_with_all_commits()),
            store_usd_with_polling: rounded_usd(step.usd_with_polling()),
            rough_mark: cost_mark(step),
            broker_usd,
            price_source,
            assumptions,
            is_embedded,
            is_too_close: cost_may_cross(step, broker_usd),
        })
    }

    pub(super) fn is_against_estimate(&self) -> bool {
        self.price_source == PriceSource::Estimate
    }

    /// Whether the store costs more than the broker, or may do so.
    pub(super) fn costs_more(&self) -> bool {
        self.store_usd > self.broker_usd || self.is_too_close
    }

    /// Whether the store certainly costs more: the broker's price was given, the store is real, and
    /// the run was long enough.
    pub(super) fn surely_costs_more(&self) -> bool {
        let is_firm = self.rough_mark.is_empty() && !self.is_too_close;
        self.costs_more() && !self.is_against_estimate() && !self.is_embedded && is_firm
    }

    /// The comparison with a price that the user gave, as a clause.
    fn against_given_price(&self, broker: &str) -> String {
        let store = &self.store_name;
        let store_cost = self.store_cost();
        let broker_cost = dollars(self.broker_usd);

        if self.is_embedded {
            format!(
                "at {store} prices this would cost {store_cost} a month; \
                 {broker} costs {broker_cost}"
            )
        } else if self.is_too_close {
            format!(
                "{store_cost} a month is too uncertain to compare with {broker}'s {broker_cost}"
            )
        } else if self.store_usd == self.broker_usd {
            format!("{store} {} the same as {broker}", self.verb())
        } else {
            self.difference_from(broker)
        }
    }

    /// The comparison with the estimate for Kafka, as a clause.
    fn against_estimate(&self) -> String {
        let store = &self.store_name;
        let store_cost = self.store_cost();
        let estimate = dollars(self.broker_usd);

        if self.is_embedded {
            format!(
                "at {store} prices this would cost {store_cost} a month; \
                 Kafka an estimated {estimate} + machines"
            )
        } else if self.is_too_close {
            format!(
                "{store_cost} a month is too uncertain to compare with \
                 Kafka's estimated {estimate} + machines"
            )
        } else if self.costs_more() {
            format!(
                "Kafka costs less if this topic's share of its machines is under {} a month",
                self.least_difference()
            )
        } else {
            self.difference_from("Kafka's estimate without machines")
        }
    }

    /// Says how far the costs are apart: `MinIO costs $500 a month less than the broker`.
    fn difference_from(&self, broker: &str) -> String {
        let store = &self.store_name;
        let costs = self.verb();
        let at_least = if self.polling_usd() > 0.0 {
            "at least "
        } else {
            ""
        };
        let amount = self.least_difference();
        let more_or_less = if self.costs_more() { "more" } else { "less" };
        format!("{store} {costs} {at_least}{amount} a month {more_or_less} than {broker}")
    }

    fn verb(&self) -> &'static str {
        if self.is_billed {
            "costs"
        } else {
            "would cost"
        }
    }

    /// The store's cost as text. It is a range if polling would add to the bill.
    fn store_cost(&self) -> String {
        let amount = dollars_between(self.store_usd, self.store_usd_with_polling);
        format!("{}{amount}", self.rough_mark)
    }

    /// The smallest possible difference between the two costs, as text. It allows for any amount
    /// that polling may add to the store's bill.
    fn least_difference(&self) -> String {
        let usd = if self.costs_more() {
            self.store_usd - self.broker_usd
        } else {
            self.broker_usd - self.store_usd_with_polling
        };
        format!("{}{}", self.rough_mark, dollars(usd.abs()))
    }

    /// The most that polling would add to the store's bill.
    fn polling_usd(&self) -> f64 {
        self.store_usd_with_polling - self.store_usd
    }
}

impl fmt::Display for CostComparison {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comparison = match self.price_source {
            PriceSource::Given { broker_name } => self.against_given_price(broker_name),
            PriceSource::Estimate => self.against_estimate(),
        };
        write!(f, "{comparison} ({})", self.assumptions)?;
        if self.polling_usd() > 0.0 {
            write!(f, ". Polling adds up to {}", dollars(self.polling_usd()))?;
        }
        Ok(())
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
    pub(super) fn explain_cost(
        &mut self,
        subject: Option<&str>,
        step: &StepReport,
        context: &RunContext,
    ) {
        if step.verdict.outcome != Outcome::Sustained {
            return;
        }

        let repeated_rows = context.deployment.paced_like(step).repeated_rows(step.rate);
        if let Some(warning) = repeated_rows.or(context.compression_warning.clone()) {
            self.hints.add_about(subject, warning);
        }
        if let Some(usd) = context.deployment.kms_usd(step) {
            let hint = format!(
                "of the cost, {} is for calls to KMS. \
                 With aws:kms, AWS_SSE_BUCKET_KEY_ENABLED=true saves most of them; \
                 aws:kms:dsse can't have a bucket key",
                dollars(usd)
            );
            if context.shows_dollars() {
                self.hints.add_about(subject, hint);
            } else {
                self.details.add_about(subject, format!("on S3, {hint}"));
            }
        }
        if let Some(note) = average_rate_note(step, context) {
            self.details.add_about(subject, note);
        }

        if context.requested_estimate(step).is_some() {
            self.details.add(context.topic.assumptions());
            if !step.has_store() {
                let assumptions = estimate_assumptions(step, context);
                self.assumptions = Some(format!("Kafka's estimate: {assumptions}"));
            }
        }
    }
}

/// The main assumptions behind the estimate of what a rate would cost on Kafka.
fn estimate_assumptions(step: &StepReport, context: &RunContext) -> String {
    context
        .topic
        .main_assumptions(step.producer.committed, step.producer.file_bytes)
}

/// Says why the cost of a rate isn't exactly the cost at `--average-rate`; `None` if it is.
fn average_rate_note(step: &StepReport, context: &RunContext) -> Option<String> {
    let deployment = &context.deployment;
    let average = deployment.average_rate?;
    if step.rate < average {
        return Some(format!(
            "this rate is below --average-rate {}, \
             so storage and cost are those of the rate itself",
            average.grouped()
        ));
    }
    if step.rate == average || !step.has_store() {
        return None;
    }

    // The average rate may commit at another pace than the measured rate, for two reasons. If it
    // writes fewer files, commits become irregular, which causes more polls and conflicts. If the
    // commit interval isn't fixed, the smaller files are committed more often.
    let files_at_average = deployment.writes_per_second(average).files;
    let files_at_peak = deployment.writes_per_second(step.rate).files;
    if files_at_average < 0.9 * files_at_peak || context.interval_ms.is_none() {
        return Some(format!(
            "the average rate commits at another pace, so its requests are a rough estimate: \
             a bench at {} messages/s measures them",
            average.grouped()
        ));
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::Answer;
    use crate::analysis::fixtures::costing;
    use crate::model::events::Discovery;
    use crate::model::result::{RunInfo, TransportKind};
    use crate::model::tests::info_of;

    fn answer(info: &RunInfo, step: &StepReport) -> Answer {
        Answer::from_steps(&[step], &RunContext::new(info))
    }

    /// The run of a topic that was profiled.
    fn profiled(flags: &str) -> RunInfo {
        let mut info = info_of(flags);
        info.kafka_prices.replicas = 3_u16.try_into().ok();
        info
    }

    #[test]
    fn kafka_is_compared_only_on_request_and_then_with_its_assumptions() {
        let mut unasked = info_of("--retention 7d");
        unasked.kafka_prices.retention_days = Some(7.0);
        let unasked = answer(&unasked, &costing(9_000.0));
        assert!(
            !unasked.to_string().contains("Kafka") && unasked.is_good(),
            "{unasked}"
        );
        for (flags, usd, words) in [
            (
                "",
                1.0,
                "(EC2, 3 zones, 3 replicas, uncompressed, kept for a month)",
            ),
            (
                "--retention 6h --data-compression zstd --message-size 4232",
                9_000.0,
                ", compressed 4 to 1, kept for 6 h)",
            ),
        ] {
            let asked = answer(&profiled(flags), &costing(usd));
            assert!(asked.sentences().remarks[0].contains(words), "{asked}");
        }
    }

    #[test]
    fn the_cheaper_side_is_named_with_the_difference() {
        // Without a price, 1 MiB/s to one group for a day make $171.09 of traffic and $20.25 of
        // disks.
        for (usd, broker_usd_per_month, costs_more, words) in [
            (
                1_022.0,
                Some(600.0),
                true,
                "MinIO costs $422 a month more than the broker (uncompressed, kept for 1 d).",
            ),
            (
                100.0,
                Some(600.0),
                false,
                "MinIO costs $500 a month less than the broker (uncompressed, kept for 1 d).",
            ),
            (
                600.001,
                Some(600.0),
                false,
                "MinIO costs the same as the broker (uncompressed, kept for 1 d).",
            ),
            (
                100.0,
                None,
                false,
                "MinIO costs $91 a month less than Kafka's estimate",
            ),
            (
                200.0,
                None,
                true,
                "share of its machines is under $9 a month",
            ),
        ] {
            let answer = answer(
                &RunInfo {
                    broker_usd_per_month,
                    ..profiled("--retention 1d")
                },
                &costing(usd),
            );
            assert!(
                answer.to_string().contains(words) && answer.costs_more() == costs_more,
                "{answer}"
            );
            assert_eq!(
                answer.to_string().contains("assumes 3 zones"),
                broker_usd_per_month.is_none()
            );
        }
    }

    #[test]
    fn a_test_server_is_never_cheaper_than_kafka() {
        for broker_usd_per_month in [None, Some(600.0)] {
            let mut info = RunInfo {
                broker_usd_per_month,
                ..profiled("--retention 1d")
            };
            info.store_traits.kind = StoreKind::Embedded;
            let said = answer(&info, &costing(100.0)).to_string();
            assert!(
                said.contains("would cost $100 a month;") && !said.contains("less"),
                "{said}"
            );
        }
    }

    #[test]
    fn kafka_is_estimated_from_the_compressed_bytes_at_the_average() {
        let usd = |info: &RunInfo, step: &StepReport| {
            RunContext::new(info)
                .kafka_estimate(step)
                .map(|cost| cost.usd_per_month().round())
        };
        let (mut info, mut step) = (info_of("--retention 1d"), costing(0.0));
        assert_eq!(usd(&info, &step), Some(191.0));
        // Nearly all keys have nine digits.
        assert_eq!(
            usd(&info_of("--retention 1d --keys 999999999"), &step),
            Some(193.0)
        );
        step.producer.file_bytes = step.producer.data_bytes / 2;
        assert_eq!(usd(&info, &step), Some(96.0));
        info.average_rate = "512".parse().ok();
        assert_eq!(usd(&info, &step), Some(48.0));

        // Older results don't have what Kafka's client made of the bytes.
        (step.transport, step.producer.file_bytes) = (TransportKind::Kafka, 0);
        for (codec, estimate) in [("none", Some(96.0)), ("zstd", None)] {
            let kafka = serde_json::json!({
                "librdkafka_version": "",
                "brokers": 1,
                "partitions": 6,
                "durability": "",
                "replication_factor": 1,
                "settings": { "compression.type": codec },
                "is_durable": false,
            });
            info.kafka = serde_json::from_value(kafka).unwrap();
            assert_eq!(usd(&info, &step), estimate);
        }
    }

    #[test]
    fn requests_at_the_average_are_rough_without_a_commit_interval() {
        for (interval, average, is_rough) in [
            ("auto", "512", true),
            ("auto", "1024", false),
            ("100", "512", false),
        ] {
            let info = RunInfo {
                average_rate: average.parse().ok(),
                ..info_of(&format!("--autocommit-duration-ms {interval}"))
            };
            assert_eq!(
                answer(&info, &costing(1.0))
                    .to_string()
                    .contains("a rough estimate"),
                is_rough
            );
        }
    }

    #[test]
    fn the_cost_says_which_requests_it_lacks() {
        let mut step = costing(0.0);
        step.cost.requests_usd_per_month = 79.0;
        let said = answer(&profiled("--retention 1d"), &step).to_string();
        assert!(
            said.contains("$79 for requests, not counting the requests of retention)"),
            "{said}"
        );
        assert!(said.contains("for 1 d"), "{said}");
    }

    /// A run whose requests cost $79 a month, and whose polls would add $21.
    fn notified() -> StepReport {
        let mut step = costing(0.0);
        step.cost.requests_usd_per_month = 79.0;
        step.polling_usd_per_month = Some(21.0);
        step.consumer.discovery = Some(Discovery {
            notified: 9,
            ..Discovery::default()
        });
        step
    }

    #[test]
    fn the_cost_of_notified_consumers_says_that_it_lacks_polls() {
        let info = RunInfo {
            priced_store: Some(StoreKind::R2),
            ..profiled("--retention 1d")
        };
        let polled = answer(&info, &costing(79.0)).to_string();
        let notified = answer(&info, &notified()).to_string();
        for words in [
            "cloud stores need polling",
            "Polling adds up to $21",
            "would cost extra",
        ] {
            assert!(notified.contains(words), "{words}: {notified}");
            assert!(!polled.contains(words), "{words}: {polled}");
        }
    }

    #[test]
    fn the_cheaper_side_is_named_only_if_polling_would_not_change_it() {
        for (broker_usd, words) in [
            (70.0, "at least $9 a month more than the broker"),
            (90.0, "$79 to $100 a month is too uncertain to compare"),
            (110.0, "at least $10 a month less than the broker"),
        ] {
            let info = RunInfo {
                broker_usd_per_month: Some(broker_usd),
                ..info_of("")
            };
            let said = answer(&info, &notified()).to_string();
            assert!(said.contains(words), "{said}");
        }
    }

    #[test]
    fn a_limit_that_only_the_polls_may_exceed_is_undecided_and_does_not_pass() {
        for (limit, mark) in [("cost<70", '✗'), ("cost<90", '?'), ("cost<110", '✓')] {
            let info = RunInfo {
                objective: vec![limit.to_owned()],
                priced_store: Some(StoreKind::R2),
                ..info_of("")
            };
            let answer = answer(&info, &notified());
            assert_eq!(answer.mark(), mark, "{answer}");
            assert_eq!(
                RunContext::new(&info).assess(&notified()).passes(),
                mark == '✓'
            );
            assert!(answer.to_string().contains("--poll adaptive"), "{answer}");
        }
    }

    #[test]
    fn a_bucket_key_is_advised_only_for_the_encryption_that_can_have_one() {
        let said = answer(
            &RunInfo {
                kms_per_million: Some(3.0),
                ..info_of("")
            },
            &costing(1.0),
        )
        .to_string();
        assert!(
            said.contains("With aws:kms, AWS_SSE_BUCKET") && said.contains("aws:kms:dsse can't"),
            "{said}"
        );
    }

    #[test]
    fn the_answer_warns_of_compressible_padding() {
        for (payload, is_warned) in [("text", true), ("random", false)] {
            let info = info_of(&format!(
                "--message-size 1000 --data-compression zstd --payload {payload}"
            ));
            assert_eq!(
                answer(&info, &costing(1.0))
                    .to_string()
                    .contains("come out too low"),
                is_warned
            );
        }
    }
}
