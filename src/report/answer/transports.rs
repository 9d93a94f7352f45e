//! The answer of two variants of which one ran on a store and the other on Kafka.

use super::explain::Focus;
use super::wording::{place_and_duration, verb};
use super::{Body, KeyFigure, NO_OBJECTIVE};
use crate::judge::assessment::{Decision, RunVerdict};
use crate::judge::sweep::Sweep;

impl Body {
    /// The store's answer, extended with Kafka's results at the same rate.
    pub(super) fn beside_kafka(on_store: Focus, kafka: &Sweep) -> Option<Self> {
        let store = on_store.sweep;
        let rate = on_store.shown.rate();
        let on_kafka = Focus::on(kafka, kafka.run_at(rate)?);

        let verdict = format!("{}; {}", store.verdict(), kafka_verdict(store, kafka));
        let mut body = Self::of_rate(&on_store, verdict);

        let findings = &mut body.findings;
        on_kafka.explain(findings);
        if store.highest_passed().is_none() && store.info().origin.fit.is_none() {
            let hint = "with an objective on latency, --commit-interval fit chooses the interval";
            findings.hints.add(hint);
        }
        if store.objective().is_empty() {
            findings.hints.add(NO_OBJECTIVE);
        }
        let detail = format!("the figures are those of {} messages/s", rate.grouped());
        findings.details.add(detail);

        body.measured = place_and_duration(&[on_store.shown, on_kafka.shown]);
        body.figures = KeyFigure::by_sweep(&[on_store, on_kafka]);
        Some(body)
    }
}

/// Describes up to which rate Kafka passes, as a clause that follows the store's verdict.
fn kafka_verdict(store: &Sweep, kafka: &Sweep) -> String {
    let is_lower_bound = kafka.capacity.is_some_and(|found| found.at_least.is_some());
    let failed = kafka.first_failed();
    let deciding = kafka.deciding_run();
    let is_held_back = failed.is_some_and(|run| run.assessment.is_held_back());
    let may_carry_more = is_lower_bound || is_held_back;
    let has_objective = !deciding.limits().is_empty();
    let decision = kafka.decision_up_to(deciding);

    let Some(passed) = kafka.highest_passed() else {
        let rate = deciding.rate().grouped();
        return if may_carry_more || decision == Decision::Undecided {
            format!("Kafka is undecided at {rate}")
        } else if deciding.verdict == RunVerdict::NotSustained {
            format!("Kafka doesn't sustain {rate}")
        } else {
            format!("Kafka misses the objective at {rate}")
        };
    };

    let neither_fails = failed.is_none() && store.first_failed().is_none();
    let on_store = store.deciding_run();
    if neither_fails
        && on_store.rate() == passed.rate()
        && store.decision_up_to(on_store) == decision
    {
        let does = if decision == Decision::Met {
            "does"
        } else {
            "may"
        };
        return format!("so {does} Kafka");
    }

    let at_least = if may_carry_more { "at least " } else { "" };
    let rate = passed.rate().grouped();
    if has_objective {
        let meets = verb("meet", decision);
        format!("Kafka {meets} the objective up to {at_least}{rate}")
    } else {
        format!("Kafka {} {at_least}{rate}", verb("sustain", decision))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{
        answer_of, as_transports, costing, info_with_objective, judged, nothing_measured, paused,
        sweep_of,
    };
    use crate::judge::doubt::AtLeast;
    use crate::judge::kind::Kind;
    use crate::judge::search::Found;
    use crate::report::answer::Answer;
    use crate::results::result::{Outcome, StepReport};
    use crate::spec::TransportKind;
    use crate::spec::info::RunInfo;

    fn compared(store: &[StepReport], kafka: &[StepReport], info: &RunInfo) -> Answer {
        let sweeps =
            [store, kafka].map(|steps| sweep_of(judged(&steps[0], &[]).label(), steps, info));
        answer_of(Kind::Variants, as_transports(sweeps.into()))
    }

    #[test]
    fn s3_is_enough_only_as_far_as_it_meets_an_objective() {
        // `passes` says how many of the two rates are sustained: by the store, and by Kafka.
        let cases = [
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
                "meets lost = 0 at 2,000 messages/s, the highest rate tried; \
                 Kafka meets the objective up to 1,000.",
            ),
            (
                "lost=0",
                [1, 2],
                "meets lost = 0 at 1,000 messages/s, but doesn't sustain 2,000; \
                 Kafka meets the objective up to 2,000.",
            ),
            (
                "lost=0",
                [0, 2],
                "doesn't sustain 1,000 messages/s; \
                 Kafka meets the objective up to 2,000.",
            ),
            (
                "lost=0",
                [0, 0],
                "doesn't sustain 1,000 messages/s; Kafka doesn't sustain 1,000.",
            ),
            (
                "lost=0",
                [1, 0],
                "meets lost = 0 at 1,000 messages/s, but doesn't sustain 2,000; \
                 Kafka doesn't sustain 1,000.",
            ),
        ];

        for (objective, passes, headline) in cases {
            let info = &info_with_objective(&Vec::from_iter(objective.split_whitespace()));
            let steps = [TransportKind::Delta, TransportKind::Kafka].map(|transport| {
                [1, 2].map(|thousands| {
                    let mut step = nothing_measured();
                    step.rate = format!("{thousands}k").parse().unwrap();
                    step.transport = transport;
                    step.cost = Default::default();
                    step.verdict.outcome = if thousands <= passes[transport as usize] {
                        Outcome::Sustained
                    } else {
                        Outcome::Degrading
                    };
                    step
                })
            });

            assert_eq!(
                compared(&steps[0], &steps[1], info).headline,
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

        struct Case {
            limit: &'static str,
            store_usd: f64,
            broker_usd: Option<f64>,
            costs_more: bool,
            headline_end: &'static str,
            words: &'static str,
        }
        let cases = [
            Case {
                limit: "p99<1s",
                store_usd: 1_022.0,
                broker_usd: Some(600.0),
                costs_more: true,
                headline_end: "so does Kafka.",
                words: "MinIO costs $422 a month more than Kafka",
            },
            Case {
                limit: "p99<1s",
                store_usd: 100.0,
                broker_usd: Some(600.0),
                costs_more: false,
                headline_end: "so does Kafka.",
                words: "MinIO costs $500 a month less than Kafka",
            },
            Case {
                limit: "p99<1s",
                store_usd: 1_022.0,
                broker_usd: None,
                costs_more: true,
                headline_end: "so does Kafka.",
                words: "Kafka: cost a month, tuned: $",
            },
            Case {
                limit: "p99<280ms",
                store_usd: 100.0,
                broker_usd: None,
                costs_more: false,
                headline_end: "so may Kafka.",
                words: "Undecided, since the run is too short: MinIO may meet",
            },
        ];

        for case in cases {
            let mut info = info_with_objective(&[case.limit]);
            info.pricing.broker_usd_per_month = case.broker_usd;
            let info = &info;

            let answer = compared(
                &[costing(case.store_usd)],
                std::slice::from_ref(&kafka),
                info,
            );

            assert!(answer.headline.contains("MinIO "), "{answer}");
            assert!(answer.headline.ends_with(case.headline_end), "{answer}");
            assert_eq!(answer.costs_more(), case.costs_more, "{answer}");
            for words in [
                case.words,
                "MinIO: stored: ",
                "Measured on MinIO and on Kafka, in runs of 30 s.",
            ] {
                assert!(answer.to_string().contains(words), "{words}: {answer}");
            }
        }
    }

    #[test]
    fn a_limit_of_our_client_or_a_quota_is_not_held_against_kafka() {
        use crate::results::kafka_limits::KafkaLimits;

        let cases = [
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
        ];

        for (limits, cause) in cases {
            for (objective, outcome, headline) in [
                (
                    "",
                    Outcome::Degrading,
                    "doesn't sustain 1 messages/s; Kafka is undecided at 1.",
                ),
                ("lost=0", Outcome::Degrading, "; Kafka is undecided at 1."),
                (
                    "lost=0",
                    Outcome::Sustained,
                    "Kafka meets the objective up to 1.",
                ),
            ] {
                let info = &info_with_objective(&Vec::from_iter(objective.split_whitespace()));
                let mut s3 = nothing_measured();
                let mut kafka = nothing_measured();
                s3.verdict.outcome = Outcome::Degrading;
                kafka.verdict.outcome = outcome;
                let verdict =
                    crate::results::result::Verdict::from_causes(limits.client_limit().as_slice());
                kafka.verdict.harness_bound = verdict.harness_bound;
                kafka.kafka_limits = limits;
                assert_eq!(kafka.verdict.harness_bound, limits.throttled_ms == 0);

                let answer = compared(&[s3], &[kafka], info);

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
        let mut latencies = crate::base::measure::Latencies::default();
        latencies.record(900_000, 1);

        struct Case {
            objective: &'static str,
            held_back_ms: u64,
            throttled_ms: u64,
            excuses: bool,
        }
        let cases = [
            Case {
                objective: "max<800ms",
                held_back_ms: 200,
                throttled_ms: 0,
                excuses: true,
            },
            Case {
                objective: "max<800ms",
                held_back_ms: 6,
                throttled_ms: 0,
                excuses: false,
            },
            Case {
                objective: "max<10ms",
                held_back_ms: 0,
                throttled_ms: 50,
                excuses: true,
            },
            Case {
                objective: "max<10ms",
                held_back_ms: 0,
                throttled_ms: 1,
                excuses: false,
            },
            Case {
                objective: "lost=1",
                held_back_ms: 200,
                throttled_ms: 50,
                excuses: false,
            },
        ];

        for case in cases {
            let mut step = nothing_measured();
            step.verdict.outcome = Outcome::Sustained;
            step.consumer.latency = latencies.summary();
            step.kafka_limits = crate::results::kafka_limits::KafkaLimits {
                held_back_ms: case.held_back_ms,
                throttled_ms: case.throttled_ms,
                throttled_total_ms: 20 * case.throttled_ms,
            };
            let info = &info_with_objective(&[case.objective]);

            let is_limited = judged(&step, &[case.objective])
                .assessment
                .is_kafka_limited();
            assert_eq!(is_limited, case.excuses, "{}", case.objective);

            let answer = Answer::from_steps(&[&step], info);
            let mark = if case.excuses { '?' } else { '✗' };
            assert_eq!(answer.mark(), mark, "{answer}");
            let limits = step.kafka_limits.in_words().unwrap();
            assert!(answer.to_string().contains(&limits), "{answer}");
        }
    }

    /// The results of a search that has ended at `rate`.
    fn searched(name: &str, rate: &str, at_least: Option<AtLeast>) -> Sweep {
        let rate = rate.parse().unwrap();
        let steps = [
            costing(1.0),
            StepReport {
                rate,
                ..costing(1.0)
            },
        ];
        let mut sweep = sweep_of(name, &steps, &info_with_objective(&[]));
        sweep.capacity = Some(Found {
            rate,
            is_confirmed: true,
            missed: None,
            at_least,
        });
        sweep
    }

    #[test]
    fn each_capacity_that_is_a_lower_bound_is_called_so() {
        let sweeps = vec![
            searched("MinIO", "2k", Some(AtLeast::Untried)),
            searched("Kafka", "2k", Some(AtLeast::Undecided)),
        ];

        let said = answer_of(Kind::Variants, as_transports(sweeps))
            .sentences()
            .caveats
            .concat();

        for name in ["MinIO", "Kafka"] {
            assert!(
                said.contains(&format!("For {name}, the capacity may be higher")),
                "{said}"
            );
        }
    }

    #[test]
    fn the_headline_calls_a_lower_bound_of_kafka_so() {
        for at_least in [None, Some(AtLeast::Untried)] {
            let sweeps = vec![
                searched("MinIO", "2k", None),
                searched("Kafka", "900k", at_least),
            ];

            let headline = answer_of(Kind::Variants, as_transports(sweeps)).headline;

            assert_eq!(
                headline.contains("at least 900,000"),
                at_least.is_some(),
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
        let text = compared(&steps[..1], &steps[1..], &info_with_objective(&[])).to_string();
        for figure in [
            "store: catching up: 2.5× (the producers' rate, after a pause of 12 s)",
            "Kafka: catching up: at least 40× (the producers' rate; \
             a pause of 12 s is too short to reach full speed)",
        ] {
            assert!(text.contains(figure), "{text}");
        }
    }
}
