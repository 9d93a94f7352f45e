//! The answer of a sweep or a single rate. Most other answers build on it.

use super::explain::Focus;
use super::findings::Findings;
use super::money::CostFinding;
use super::wording::place_and_duration;
use super::{Body, KeyFigure};

impl Body {
    /// The figures and findings of the rate that `focus` shows.
    pub(super) fn of_rate(focus: &Focus, verdict: String) -> Self {
        let run = focus.shown;
        let mut findings = Findings {
            costs: CostFinding::of_run(run, focus.sweep),
            saving: run.savings().first().copied(),
            ..Findings::default()
        };
        focus.explain(&mut findings);
        focus.explain_latency(&mut findings);
        if let Some(kafka) = run.info.spec.kafka() {
            findings
                .details
                .add(format!("durability: {}", kafka.durability));
        }

        Self {
            findings,
            verdict,
            figures: KeyFigure::of_rate(run),
            measured: place_and_duration(&[run]),
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::fixtures::{answer_of, info_with_objective, nothing_measured, sweep_of};
    use crate::judge::kind::Kind;
    use crate::report::answer::Answer;
    use crate::results::result::{Outcome, StepReport};
    use crate::spec::info::RunInfo;
    use crate::spec::store::{StoreKind, StoreTraits};
    use crate::spec::tests::info_of;

    impl Answer {
        /// The complete answer of a sweep with these results.
        pub(crate) fn from_steps(steps: &[&StepReport], info: &RunInfo) -> Self {
            answer_of(Kind::Sweep, vec![sweep_of("", steps.iter().copied(), info)])
        }
    }

    fn step(rate: &str, outcome: Outcome) -> StepReport {
        let mut step = nothing_measured();
        step.producer.file_bytes = 1;
        step.rate = rate.parse().unwrap();
        step.verdict.outcome = outcome;
        step.verdict.reasons = vec!["the backlog grows".to_owned()];
        step
    }

    /// Asserts that the answer of these results contains all `words`, and returns its text.
    #[track_caller]
    fn assert_says(info: &RunInfo, steps: &[&StepReport], words: &[&str]) -> String {
        let text = Answer::from_steps(steps, info).to_string();
        assert!(
            words.iter().all(|word| text.contains(word)),
            "{words:?}: {text}"
        );
        text
    }

    #[test]
    fn names_the_highest_sustained_rate_and_why_the_next_fails() {
        let plain = &info_with_objective(&[]);
        let [low, high, top] = &["1k", "20k", "40k"].map(|rate| step(rate, Outcome::Sustained));
        let [fails, fails_low] = &["30k", "100"].map(|rate| step(rate, Outcome::Degrading));

        assert_says(
            plain,
            &[low, high],
            &["The store sustains 20,000 messages/s, the highest rate tried."],
        );

        let next = "At 30,000/s, the backlog grows.";
        assert_says(
            plain,
            &[low, high, fails],
            &["sustains 20,000 messages/s, but not 30,000.", next],
        );

        let failed = assert_says(
            plain,
            &[fails],
            &["doesn't sustain 30,000 messages/s.", "The backlog grows"],
        );
        assert!(!failed.contains('$'), "{failed}");

        // A higher rate that went well says nothing of the ones that didn't.
        assert_says(
            plain,
            &[fails_low, high],
            &["doesn't sustain 100 messages/s.", "20,000/s, passes"],
        );
        let with_gap = assert_says(plain, &[low, fails, top], &[next]);
        assert!(
            with_gap.starts_with("The store sustains 1,000 messages/s,"),
            "{with_gap}"
        );

        let lossy = assert_says(
            plain,
            &[low, fails, &step("50k", Outcome::Lossy)],
            &["At 50,000 messages/s, messages were lost"],
        );
        assert!(!lossy.contains("Nothing was lost"), "{lossy}");
    }

    #[test]
    fn names_duplicates_unless_another_rate_has_lost_messages() {
        let info = &info_with_objective(&[]);
        let mut doubled = step("1k", Outcome::Lossy);
        doubled.consumer.integrity = serde_json::from_value(serde_json::json!({ "streams": [{
            "stream": { "producer": 0, "epoch": uuid::Uuid::nil() }, "received": 15, "lost": 0,
            "first_lost": [], "duplicated": 5, "out_of_order": 0, "beyond_end": 0,
        }] }))
        .unwrap();
        let mut dropped = step("2k", Outcome::Lossy);
        dropped.consumer.lost_untracked = 5;

        assert_eq!(
            Answer::from_steps(&[&doubled], info).headline(),
            "At 1,000 messages/s, messages were duplicated."
        );
        assert_eq!(
            Answer::from_steps(&[&doubled, &dropped], info).headline(),
            "At 2,000 messages/s, messages were lost, duplicated or reordered."
        );
    }

    #[test]
    fn a_sustained_rate_that_misses_the_objective_is_not_called_unsustained() {
        let mut info = info_with_objective(&["cost<5", "2000:p99<1s"]);
        info.pricing.broker_usd_per_month = Some(400.0);
        let info = &info;
        let [low, mut high] = ["1k", "20k"].map(|rate| step(rate, Outcome::Sustained));
        high.cost.requests_usd_per_month = 10.0;
        high.verdict.harness_bound = true;
        let missed = ["it is $10 a month", "costs $400"];

        let both = assert_says(info, &[&low, &high], &missed);
        assert!(
            both.starts_with(
                "The store meets cost < $5 a month at 1,000 messages/s, but not at 20,000."
            ),
            "{both}"
        );

        let alone = assert_says(info, &[&high], &missed);
        assert!(
            alone.starts_with("The store misses cost < $5 a month at 20,000"),
            "{alone}"
        );
    }

    #[test]
    fn a_miss_with_a_slow_client_is_not_blamed_on_the_store() {
        let plain = &info_with_objective(&[]);
        let low = step("1k", Outcome::Sustained);
        for outcome in [Outcome::Degrading, Outcome::Collapsed] {
            let mut slow = step("30k", outcome);
            slow.verdict.harness_bound = true;

            assert_says(
                plain,
                &[&slow],
                &[
                    "Undecided, since a slow machine may be the limit: the store may not sustain 30,000",
                ],
            );
            assert_says(
                plain,
                &[&low, &slow],
                &["sustains 1,000 messages/s, while 30,000 is undecided."],
            );
        }

        let mut late = crate::fixtures::with_p99(200, 250, Some(300));
        late.verdict.harness_bound = true;
        late.bench_pause_seconds = 2.0;
        late.verdict.reasons.push("another reason".to_owned());
        let info = info_with_objective(&["p99<100ms"]);

        assert_says(
            &info,
            &[&late],
            &[
                "may miss p99 < 100 ms",
                "limit: the bench itself stood still",
            ],
        );
    }

    #[test]
    fn the_headline_says_if_the_objective_is_undecided() {
        let step = crate::fixtures::with_p99(200, 250, Some(300));
        for (limit, mark) in [
            ("p99<400ms", '✓'),
            ("p99<280ms", '?'),
            ("p99<220ms", '?'),
            ("p99<190ms", '✗'),
        ] {
            let info = info_with_objective(&[limit]);
            let answer = Answer::from_steps(&[&step], &info);
            assert_eq!(answer.mark(), mark, "{limit}");
            assert_eq!(
                answer
                    .headline
                    .starts_with("Undecided, since the run is too short: "),
                mark == '?',
                "{limit}"
            );
            assert_eq!(
                answer.sentences().caveats.concat().contains("200-300 ms"),
                mark == '?',
                "{answer}"
            );
        }
    }

    #[test]
    fn a_percentile_of_too_few_messages_is_not_missed() {
        let mut step = crate::fixtures::with_p99(200, 250, Some(300));
        for one in &mut step.consumer.percentiles {
            one.supported = false;
        }
        let info = info_with_objective(&["p99<1s"]);
        assert_says(
            &info,
            &[&step],
            &[
                "Undecided, since the run is too short: the store may miss p99 < 1 s",
                "fewer than ten messages",
            ],
        );
    }

    #[test]
    fn a_limit_of_the_client_is_always_assert_says() {
        let mut held = step("1k", Outcome::Sustained);
        held.kafka_limits.held_back_ms = 200;
        let caveats = Answer::from_steps(&[&held], &info_with_objective(&[]))
            .sentences()
            .caveats;
        assert!(
            caveats.concat().contains("held messages back for 200 ms"),
            "{caveats:?}"
        );
    }

    #[test]
    fn says_would_cost_unless_the_prices_are_the_stores() {
        use StoreKind::*;

        struct Case {
            kind: StoreKind,
            region: Option<&'static str>,
            priced_store: Option<StoreKind>,
            is_billed: bool,
            words: &'static str,
        }
        let cases = [
            Case {
                kind: Aws,
                region: Some("us-east-1"),
                priced_store: Some(Aws),
                is_billed: true,
                words: "on S3 in us-east-1, in a run of",
            },
            Case {
                kind: Aws,
                region: Some("eu-west-1"),
                priced_store: Some(Aws),
                is_billed: false,
                words: "eu-west-1 has prices of its own",
            },
            Case {
                kind: Aws,
                region: Some("eu-west-1"),
                priced_store: None,
                is_billed: true,
                words: "on S3 in eu-west-1",
            },
            Case {
                kind: Aws,
                region: None,
                priced_store: Some(R2),
                is_billed: false,
                words: "on S3,",
            },
            Case {
                kind: Express,
                region: Some("us-east-1"),
                priced_store: Some(Aws),
                is_billed: false,
                words: "on S3 Express in",
            },
            Case {
                kind: Express,
                region: Some("us-east-1"),
                priced_store: Some(Express),
                is_billed: true,
                words: "on S3 Express in",
            },
            Case {
                kind: Other,
                region: None,
                priced_store: Some(Aws),
                is_billed: false,
                words: "on the store,",
            },
            Case {
                kind: Other,
                region: None,
                priced_store: None,
                is_billed: true,
                words: "parity or replicas come on top",
            },
            Case {
                kind: Embedded,
                region: None,
                priced_store: Some(Aws),
                is_billed: false,
                words: "on the embedded store,",
            },
        ];

        for case in cases {
            let kind = case.kind;
            // The description decides nothing.
            let store = "embedded, bucket `modelled: faults injected` on AWS S3".to_owned();
            let store_traits = StoreTraits {
                kind,
                ..Default::default()
            };
            let mut info = info_of("");
            info.environment.store = store;
            info.environment.store_traits = store_traits;
            info.price_basis.region = case.region.map(str::to_owned);
            info.price_basis.priced_store = case.priced_store;
            info.price_basis.prices_given = true;

            let words = [
                "requests a second",
                "objects",
                case.words,
                &info.pricing.prices.name,
            ];
            let text = assert_says(&info, &[&step("1k", Outcome::Sustained)], &words);

            assert_eq!(
                text.contains("would cost"),
                !case.is_billed,
                "{kind:?}: {text}"
            );
            assert_eq!(text.contains("embedded store"), kind == Embedded, "{text}");
        }
    }
}
