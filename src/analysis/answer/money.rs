//! Which side is cheaper, and what may distort a cost.

use std::fmt;

use super::findings::Findings;
use crate::analysis::context::RunContext;
use crate::analysis::doubt::cost_may_cross;
use crate::analysis::figure::{dollars, dollars_between, rounded_usd};
use crate::analysis::{Traffic, cost_mark};
use crate::model::result::{Outcome, StepReport};
use crate::model::store::StoreKind;

/// The cost of a store against that of a broker, in dollars a month as they are shown.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Costs {
    /// What sends the bill: the store that ran, or the one whose prices were used.
    store: String,
    is_billed: bool,
    usd: f64,
    /// The bill with the most that polling would add. It equals `usd`, unless the store that ran has
    /// notified its clients.
    usd_with_polling: f64,
    mark: &'static str,
    /// The name of a broker whose price was given; `None` for Kafka's estimate, which lacks the
    /// machines.
    broker: Option<&'static str>,
    /// The assumptions that decide which side is cheaper.
    assumptions: String,
    broker_usd: f64,
    /// Whether the embedded store ran. It only counts requests, so no winner is named.
    is_embedded: bool,
    /// Whether the bill is too rough to name a winner.
    is_close: bool,
}

impl Costs {
    /// The tuple describes the broker: its name, and the run and the settings that its price
    /// follows from.
    pub(super) fn new(
        step: &StepReport,
        context: &RunContext,
        (name, of_broker, asked): (&'static str, &StepReport, &RunContext),
    ) -> Option<Self> {
        let is_steady = of_broker.verdict.outcome == Outcome::Sustained;
        let estimate = asked
            .requested_estimate(of_broker)
            .filter(|_| is_steady)
            .map(|cost| cost.usd_per_month());
        let is_embedded = context.store.kind == StoreKind::Embedded;
        let is_billed = context.is_billed && !is_embedded;
        let broker_usd = rounded_usd(asked.broker_usd.or(estimate)?);
        (step.has_store() && context.is_met(step)).then_some(Self {
            store: if is_billed {
                context.name(step)
            } else {
                context.price_list()
            }
            .to_owned(),
            is_billed,
            usd: rounded_usd(step.total_usd()),
            usd_with_polling: rounded_usd(step.usd_with_polling()),
            mark: cost_mark(step),
            broker: asked.broker_usd.map(|_| name),
            assumptions: match asked.broker_usd {
                Some(_) => context.topic.storage_assumptions(
                    step.producer.committed,
                    step.producer.file_bytes,
                    context.retention_seconds,
                ),
                None => asked
                    .topic
                    .main_assumptions(of_broker.producer.committed, of_broker.producer.file_bytes),
            },
            broker_usd,
            is_embedded,
            is_close: cost_may_cross(step, broker_usd),
        })
    }

    pub(super) fn is_against_estimate(&self) -> bool {
        self.broker.is_none()
    }

    /// Whether the store costs more than the broker, or may do so.
    pub(super) fn costs_more(&self) -> bool {
        self.usd > self.broker_usd || self.is_close
    }

    /// Whether the store certainly costs more: the broker's price was given, the store is real, and
    /// the run was long enough.
    pub(super) fn surely_costs_more(&self) -> bool {
        let is_firm = self.mark.is_empty() && !self.is_close;
        self.costs_more() && self.broker.is_some() && !self.is_embedded && is_firm
    }
}

impl fmt::Display for Costs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            store,
            usd,
            broker_usd,
            ..
        } = self;
        let with_polling = self.usd_with_polling;
        let own = format!("{}{}", self.mark, dollars_between([*usd, with_polling]));
        // The difference is the one that holds whatever polling adds.
        let least_difference = if self.costs_more() {
            usd - broker_usd
        } else {
            broker_usd - with_polling
        };
        let by = format!("{}{}", self.mark, dollars(least_difference.abs()));
        let at_least = if with_polling > *usd { "at least " } else { "" };
        let other = dollars(*broker_usd);
        let costs = if self.is_billed {
            "costs"
        } else {
            "would cost"
        };
        let test = format!("at {store} prices this would cost {own} a month");
        match (self.broker, self.is_embedded, self.costs_more()) {
            (Some(broker), true, _) => write!(f, "{test}; {broker} costs {other}"),
            (None, true, _) => write!(f, "{test}; Kafka an estimated {other} + machines"),
            (Some(broker), ..) if self.is_close => {
                write!(
                    f,
                    "{own} a month is too rough to compare with {broker}'s {other}"
                )
            }
            (None, ..) if self.is_close => {
                write!(
                    f,
                    "{own} a month is too rough to compare with Kafka's estimated {other} + machines"
                )
            }
            (Some(broker), ..) if usd == broker_usd => {
                write!(f, "{store} {costs} the same as {broker}")
            }
            (Some(broker), _, true) => write!(
                f,
                "{store} {costs} {at_least}{by} a month more than {broker}"
            ),
            (Some(broker), _, false) => {
                write!(
                    f,
                    "{store} {costs} {at_least}{by} a month less than {broker}"
                )
            }
            (None, _, true) => {
                write!(
                    f,
                    "Kafka costs less if this topic's share of its machines is under {by} a month"
                )
            }
            (None, _, false) => {
                write!(
                    f,
                    "{store} {costs} {at_least}{by} a month less than Kafka's estimate without machines"
                )
            }
        }?;
        write!(f, " ({})", self.assumptions)?;
        if with_polling > *usd {
            write!(f, ". Polling adds up to {}", dollars(with_polling - usd))?;
        }
        Ok(())
    }
}

impl Findings {
    /// Adds why the bytes and the cost of a sustained rate may not be what its reader expects.
    pub(super) fn explain_cost(
        &mut self,
        subject: &Option<String>,
        step: &StepReport,
        context: &RunContext,
    ) {
        if step.verdict.outcome != Outcome::Sustained {
            return;
        }
        let deployment = &context.deployment;
        let repeated_rows = deployment.paced_like(step).repeated_rows(step.rate);
        self.hints.about(
            subject,
            repeated_rows.or(context.compression_warning.clone()),
        );
        if let Some(usd) =
            deployment.kms_usd(&Traffic::billed(step, deployment), step.bill.is_some())
        {
            let advice = "With aws:kms, AWS_SSE_BUCKET_KEY_ENABLED=true saves most of them; \
                          aws:kms:dsse can't have a bucket key";
            self.hints.about(
                subject,
                [format!(
                    "of the cost, {} is for calls to KMS. {advice}",
                    dollars(usd)
                )],
            );
        }
        self.details.about(subject, on_the_average(step, context));
        if context.requested_estimate(step).is_some() {
            self.details.add(context.topic.assumptions());
            if !step.has_store() {
                let assumed = context
                    .topic
                    .main_assumptions(step.producer.committed, step.producer.file_bytes);
                self.assumptions = Some(format!("Kafka's estimate: {assumed}"));
            }
        }
    }
}

/// Why the cost of a rate isn't exactly that of `--average-rate`.
fn on_the_average(step: &StepReport, context: &RunContext) -> Option<String> {
    let average = context.deployment.average_rate?;
    // Irregular commits take more polls and conflicts. Without an interval, smaller files are
    // committed more often.
    let files = |rate| context.deployment.steady_files_and_commits(rate)[0];
    let has_other_pace = context.interval_ms.is_none() || files(average) < 0.9 * files(step.rate);
    let rate = average.grouped();
    match step.rate < average {
        true => Some(format!(
            "this rate is below --average-rate {rate}, so storage and cost are those of the rate itself"
        )),
        false => (step.has_store() && average < step.rate && has_other_pace).then(|| {
            format!(
                "the average rate commits at another pace, so its requests are a rough estimate: a bench at \
                 {rate} messages/s measures them"
            )
        }),
    }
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
            let kafka = serde_json::json!({ "librdkafka_version": "", "brokers": 1, "partitions": 6, "durability": "",
                "replication_factor": 1, "settings": { "compression.type": codec }, "is_durable": false });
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
            "plus the polling",
        ] {
            assert!(notified.contains(words), "{words}: {notified}");
            assert!(!polled.contains(words), "{words}: {polled}");
        }
    }

    #[test]
    fn the_cheaper_side_is_named_only_if_polling_would_not_change_it() {
        for (broker_usd, words) in [
            (70.0, "at least $9 a month more than the broker"),
            (90.0, "$79 to $100 a month is too rough to compare"),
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
            assert_eq!(RunContext::new(&info).is_met(&notified()), mark == '✓');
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
