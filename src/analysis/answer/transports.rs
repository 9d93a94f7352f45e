//! The answer that compares a store with Kafka.

use super::money::Costs;
use super::side::measured;
use super::{Answer, KeyFigure, NO_OBJECTIVE, Side, headline};
use crate::analysis::Decision;

impl Answer {
    /// The answer of the store, and what Kafka adds to it. `None` if the sides have no rate in
    /// common. `is_at_least` says that a search found only a lower bound of Kafka's capacity.
    pub(in crate::analysis) fn from_transports(
        store: &Side,
        kafka: &Side,
        is_at_least: bool,
    ) -> Option<Self> {
        let ([met, failed], [met_by_kafka, failed_by_kafka]) = (store.met(), kafka.met());
        let limit = met
            .into_iter()
            .chain(met_by_kafka)
            .map(|step| step.rate)
            .min();
        let common = Vec::from_iter(
            store
                .steps
                .iter()
                .filter_map(|&step| Some((step, kafka.at(step.rate)?))),
        );
        let &(step, other) = common
            .iter()
            .rfind(|(step, _)| Some(step.rate) <= limit)
            .or(common.first())?;
        let (context, name) = (store.context, store.context.name(step));
        let decision = Some(store.decision(store.deciding()?))
            .filter(|decision| !context.objective.is_empty() || *decision == Decision::Undecided);
        let mut answer = Self {
            decision,
            headline: headline(
                decision,
                &format!(
                    "{}; {}",
                    store.verdict()?,
                    kafka_verdict(store, kafka, is_at_least)
                ),
            ),
            figures: KeyFigure::by_side(&[(store, step), (kafka, other)], true),
            measured: measured(&[(step, context), (other, kafka.context)]),
            ..Self::for_rate(store, step, failed, "")
        };
        let found = &mut answer.findings;
        kafka.find(found, other, failed_by_kafka);
        // Kafka's estimate uses the bytes that Kafka's own run sent.
        found.costs = Costs::new(step, context, ("Kafka", other, kafka.context));
        if found.costs.as_ref().is_some_and(Costs::surely_costs_more) {
            answer.headline += " Kafka costs less.";
        }
        if context.compresses != kafka.context.compresses {
            let one = if context.compresses { name } else { "Kafka" };
            found
                .conditions
                .add(format!("only {one}'s client compresses"));
            found.details.add(
                "to compress on both sides, give --data-compression and --kafka-config compression.type",
            );
        }
        if let Some(kafka) = &kafka.context.kafka {
            found.hints.add(format!(
                "durability{}: {name} acknowledges what is stored and committed; Kafka has {}",
                if kafka.is_durable { "" } else { " differs" },
                kafka.durability
            ));
        }
        found.hints.about(
            &None,
            met.is_none()
                .then_some("`s3mq tune` tries other commit intervals"),
        );
        found
            .hints
            .about(&None, context.objective.is_empty().then_some(NO_OBJECTIVE));
        found.details.add(format!(
            "the figures are those of {} messages/s",
            step.rate.grouped()
        ));
        Some(answer)
    }
}

/// How far Kafka passes, as a clause that follows the store's verdict.
fn kafka_verdict(store: &Side, kafka: &Side, is_at_least: bool) -> String {
    let [met, failed] = kafka.met();
    let is_open = is_at_least || failed.is_some_and(|step| kafka.context.is_held_back(step));
    let is_judged = met
        .or(failed)
        .is_some_and(|step| !kafka.context.limits(step).is_empty());
    let rates = |side: &Side| side.met().map(|step| step.map(|step| step.rate));
    let is_undecided = met
        .or(failed)
        .is_some_and(|step| kafka.decision(step) == Decision::Undecided);
    let so_far = if is_undecided { ", so far" } else { "" };
    match met {
        None if is_open => "this run doesn't show what Kafka does".to_owned(),
        None if is_undecided => "Kafka is undecided".to_owned(),
        None if is_judged => "Kafka misses the objective".to_owned(),
        None => "Kafka sustains none of the rates".to_owned(),
        Some(_) if rates(store) == rates(kafka) && failed.is_none() => {
            format!("so does Kafka{so_far}")
        }
        Some(step) => format!(
            "Kafka {} {}{}{so_far}",
            if is_judged {
                "meets the objective up to"
            } else {
                "sustains"
            },
            if is_open { "at least " } else { "" },
            step.rate.grouped()
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::RunContext;
    use crate::analysis::fixtures::{costing, nothing_measured, paused};
    use crate::model::result::{Outcome, StepReport, TransportKind};

    fn compared(store: &[StepReport], kafka: &[StepReport], context: &RunContext) -> Answer {
        let [store, kafka] = [store, kafka].map(|steps| Side {
            name: Some(context.label(&steps[0]).to_owned()),
            steps: steps.iter().collect(),
            context,
        });
        Answer::from_transports(&store, &kafka, false).unwrap()
    }

    #[test]
    fn s3_is_enough_only_as_far_as_it_meets_an_objective() {
        for (objective, passes, headline) in [
            (
                "",
                [2, 2],
                "sustains 2,000 messages/s, the highest rate tried; so does Kafka.",
            ),
            (
                "",
                [0, 1],
                "doesn't sustain 1,000 messages/s; Kafka sustains 1,000.",
            ),
            (
                "lost=0",
                [2, 1],
                "meets lost = 0 at 2,000 messages/s, the highest rate tried; Kafka meets the objective up to 1,000.",
            ),
            (
                "lost=0",
                [1, 2],
                "meets lost = 0 at 1,000 messages/s, but not at 2,000; Kafka meets the objective up to 2,000.",
            ),
            (
                "lost=0",
                [0, 2],
                "doesn't sustain 1,000 messages/s; Kafka meets the objective up to 2,000.",
            ),
            (
                "lost=0",
                [0, 0],
                "doesn't sustain 1,000 messages/s; Kafka misses the objective.",
            ),
            (
                "lost=0",
                [1, 0],
                "meets lost = 0 at 1,000 messages/s, but not at 2,000; Kafka misses the objective.",
            ),
        ] {
            let context = &RunContext {
                objective: Vec::from_iter(objective.parse()),
                ..RunContext::default()
            };
            let steps = [TransportKind::Delta, TransportKind::Kafka].map(|transport| {
                [1, 2].map(|k| {
                    let mut step = nothing_measured();
                    (step.rate, step.transport, step.cost) = (
                        format!("{k}k").parse().unwrap(),
                        transport,
                        Default::default(),
                    );
                    step.verdict.outcome = if k <= passes[transport as usize] {
                        Outcome::Sustained
                    } else {
                        Outcome::Degrading
                    };
                    step
                })
            });
            assert_eq!(
                compared(&steps[0], &steps[1], context).headline,
                format!("The store {headline}")
            );
        }
    }

    #[test]
    fn says_if_a_store_meets_the_objective_but_costs_more() {
        let kafka = StepReport {
            transport: TransportKind::Kafka,
            ..costing(0.0)
        };
        for (limit, usd, broker_usd, costs_more, end, words) in [
            (
                "p99<1s",
                1_022.0,
                Some(600.0),
                true,
                "Kafka costs less.",
                "MinIO costs $422 a month more than Kafka",
            ),
            (
                "p99<1s",
                100.0,
                Some(600.0),
                false,
                "so does Kafka.",
                "MinIO costs $500 a month less than Kafka",
            ),
            (
                "p99<1s",
                1_022.0,
                None,
                true,
                "so does Kafka.",
                "Kafka: cost a month, estimated: $",
            ),
            (
                "p99<280ms",
                100.0,
                None,
                false,
                "so does Kafka, so far.",
                "Undecided: MinIO so far meets",
            ),
        ] {
            let context = &RunContext {
                objective: vec![limit.parse().unwrap()],
                broker_usd,
                is_billed: true,
                ..RunContext::default()
            };
            let answer = compared(&[costing(usd)], std::slice::from_ref(&kafka), context);
            assert!(
                answer.headline.contains("MinIO ") && answer.headline.ends_with(end),
                "{answer}"
            );
            assert_eq!(answer.costs_more(), costs_more, "{answer}");
            for words in [
                words,
                "MinIO: stored: ",
                "Measured on MinIO and on Kafka, in runs of 30 s.",
            ] {
                assert!(answer.to_string().contains(words), "{words}: {answer}");
            }
        }
    }

    #[test]
    fn a_limit_of_our_client_or_a_quota_is_not_held_against_kafka() {
        use crate::model::kafka::KafkaLimits;
        for (limits, cause) in [
            (
                KafkaLimits {
                    held_back_ms: 200,
                    ..KafkaLimits::default()
                },
                "librdkafka, held messages back for 200 ms",
            ),
            (
                KafkaLimits {
                    held_back_ms: 0,
                    throttled_ms: 900,
                    throttled_total_ms: 9_000,
                },
                "a quota throttled s3mq for up to 900 ms",
            ),
        ] {
            for (objective, outcome, headline) in [
                (
                    "",
                    Outcome::Degrading,
                    "doesn't sustain 1 messages/s; this run doesn't show what Kafka does.",
                ),
                (
                    "lost=0",
                    Outcome::Degrading,
                    "; this run doesn't show what Kafka does.",
                ),
                (
                    "lost=0",
                    Outcome::Sustained,
                    "Kafka meets the objective up to 1.",
                ),
            ] {
                let context = &RunContext {
                    objective: Vec::from_iter(objective.parse()),
                    ..RunContext::default()
                };
                let (mut s3, mut kafka) = (nothing_measured(), nothing_measured());
                (s3.verdict.outcome, kafka.verdict.outcome) = (Outcome::Degrading, outcome);
                (kafka.verdict, kafka.kafka_limits) = (limits.mark(kafka.verdict), limits);
                assert_eq!(kafka.verdict.harness_bound, limits.throttled_ms == 0);
                let answer = compared(&[s3], &[kafka], context);
                assert!(answer.headline.contains(headline), "{answer}");
                assert!(
                    answer.sentences().caveats.concat().contains(cause),
                    "{answer}"
                );
            }
        }
    }

    #[test]
    fn a_limit_excuses_only_a_latency_that_it_can_explain() {
        let mut latencies = crate::measure::Latencies::default();
        latencies.record(900_000, 1);
        for (objective, held_back_ms, throttled_ms, excuses) in [
            ("max<800ms", 200, 0, true),
            ("max<800ms", 6, 0, false),
            ("max<10ms", 0, 50, true),
            ("max<10ms", 0, 1, false),
            ("lost=1", 200, 50, false),
        ] {
            let mut step = nothing_measured();
            (step.verdict.outcome, step.consumer.latency) =
                (Outcome::Sustained, latencies.summary());
            step.kafka_limits = crate::model::kafka::KafkaLimits {
                held_back_ms,
                throttled_ms,
                throttled_total_ms: 20 * throttled_ms,
            };
            let context = &RunContext {
                objective: vec![objective.parse().unwrap()],
                ..RunContext::default()
            };
            assert_eq!(context.is_kafka_limited(&step), excuses, "{objective}");
            let answer = Answer::from_steps(&[&step], context);
            assert_eq!(answer.mark(), if excuses { '?' } else { '✗' }, "{answer}");
            assert!(
                answer
                    .to_string()
                    .contains(&step.kafka_limits.in_words().unwrap()),
                "{answer}"
            );
        }
    }

    #[test]
    fn each_capacity_that_is_a_lower_bound_is_called_so() {
        use crate::analysis::{Found, search::AtLeast};
        let context = &RunContext::default();
        let mut answer = compared(&[costing(1.0)], &[costing(1.0)], context);
        for (name, why) in [("MinIO", AtLeast::Untried), ("Kafka", AtLeast::Undecided)] {
            let found = Found {
                rate: answer.rate,
                is_confirmed: true,
                missed: None,
                at_least: Some(why),
            };
            answer.add_capacity(
                &Side {
                    name: Some(name.to_owned()),
                    steps: Vec::new(),
                    context,
                },
                found,
            );
            let said = answer.sentences().caveats.concat();
            assert!(
                said.contains(&format!("{name}: the capacity may be higher")),
                "{said}"
            );
        }
    }

    #[test]
    fn the_headline_calls_a_lower_bound_of_kafka_so() {
        let (context, low) = (&RunContext::default(), costing(1.0));
        let high = StepReport {
            rate: "900k".parse().unwrap(),
            ..costing(1.0)
        };
        let [store, kafka] = [vec![&low], vec![&low, &high]].map(|steps| Side {
            name: None,
            steps,
            context,
        });
        for is_at_least in [false, true] {
            let headline = Answer::from_transports(&store, &kafka, is_at_least)
                .unwrap()
                .headline;
            assert_eq!(
                headline.contains("at least 900,000"),
                is_at_least,
                "{headline}"
            );
        }
    }

    #[test]
    fn shows_the_catch_up_speed_of_both_sides() {
        let steps = [
            paused(20_000, 8.0, 200),
            StepReport {
                transport: TransportKind::Kafka,
                ..paused(20_000, 0.5, 5)
            },
        ];
        let text = compared(&steps[..1], &steps[1..], &RunContext::default()).to_string();
        for figure in [
            "store: catching up: 2.5× (the producers' rate, after a pause of 12 s)",
            "Kafka: catching up: at least 40× (the producers' rate; a pause of 12 s is too short to reach full speed)",
        ] {
            assert!(text.contains(figure), "{text}");
        }
    }
}
