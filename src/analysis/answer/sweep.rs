//! The answers of one side: a sweep or a single rate, a search for the capacity, and a loss.

use super::findings::{Caveat, Findings};
use super::money::Costs;
use super::side::measured;
use super::{Answer, KeyFigure, Side};
use crate::analysis::notes::losses;
use crate::analysis::{Decision, Found, RunContext};
use crate::model::result::{Outcome, StepReport};

impl Answer {
    /// An answer with the figures of `step`. `failed` is the first rate that fails, which may be
    /// the same.
    pub(super) fn for_rate(
        side: &Side,
        step: &StepReport,
        failed: Option<&StepReport>,
        verdict: &str,
    ) -> Self {
        let context = side.context;
        let mut findings = Findings {
            costs: Costs::new(step, context, ("the broker", step, context)),
            saving: context.savings(step).first().copied(),
            ..Findings::default()
        };
        side.find(&mut findings, step, failed);
        side.blame(&mut findings, step, failed);
        findings.details.about(
            &None,
            context
                .kafka
                .iter()
                .map(|kafka| format!("durability: {}", kafka.durability)),
        );
        Self {
            findings,
            figures: KeyFigure::all(step, context, false),
            production: context.production(step),
            measured: measured(&[(step, context)]),
            ..Self::new(Some(side.decision(step)), verdict, step.rate)
        }
    }

    /// The highest rate up to which all are sustained and meet the objective, and why the next one
    /// fails.
    pub(in crate::analysis) fn from_sweep(side: &Side) -> Option<Self> {
        Some(Self::for_rate(
            side,
            side.deciding()?,
            side.met()[1],
            &side.verdict()?,
        ))
    }

    /// The answer if a rate was lossy, which outweighs all else.
    pub(in crate::analysis) fn from_loss(side: &Side) -> Option<Self> {
        let step = side
            .steps
            .iter()
            .find(|step| step.verdict.outcome == Outcome::Lossy)?;
        let place = side
            .name
            .as_ref()
            .map(|name| format!(" ({name})"))
            .unwrap_or_default();
        let verdict = format!(
            "at {} messages/s{place}, messages were lost, duplicated or reordered",
            step.rate.grouped()
        );
        let mut answer = Self::for_rate(side, step, None, &verdict);
        let lost = losses(step).chain(step.verdict.reasons.iter().cloned());
        answer.findings.caveats.about(&None, lost.map(Caveat::Loss));
        Some(answer)
    }

    /// The rate that a search `found`, and how certain it is.
    pub(in crate::analysis) fn from_capacity(side: &Side, found: Option<Found>) -> Option<Self> {
        let context = side.context;
        // An interrupted confirmation leaves no result of the rate that was found.
        let Some((found, step)) = found.and_then(|found| Some((found, side.at(found.rate)?)))
        else {
            return Self::from_sweep(side);
        };
        let missed = found.missed.and_then(|rate| side.at(rate));
        let open = match missed {
            // The search ended while it was stepping down.
            _ if !found.is_confirmed && found.at_least.is_none() => None,
            Some(step) if context.is_kafka_limited(step) => {
                Some("beyond it, a quota or s3mq's client may be the limit")
            }
            Some(step) if context.is_held_back(step) => {
                Some("beyond it, this machine may be the limit")
            }
            _ => found.at_least.map(Into::into),
        };
        let verdict = format!(
            "the capacity of {} is {}{} messages/s{}",
            context.name(step),
            if open.is_some() { "at least " } else { "" },
            found.rate.grouped(),
            context
                .objective_name(step)
                .map(|name| format!(" with {name}"))
                .unwrap_or_default()
        );
        // The lower rates were only steps of the search, so the findings leave them out.
        let steps = side
            .steps
            .iter()
            .copied()
            .filter(|other| other.rate >= step.rate)
            .collect();
        let mut answer = Self::for_rate(
            &Side {
                name: None,
                steps,
                context,
            },
            step,
            missed,
            &verdict,
        );
        let seconds = step.producer.sending_seconds;
        match found.is_confirmed {
            true => answer
                .findings
                .details
                .add(format!("a run of {seconds:.0} s has confirmed it")),
            false => answer.findings.caveats.add(Caveat::Unconfirmed),
        }
        answer
            .findings
            .reasons
            .about(&None, open.map(|why| format!("it may be higher: {why}")));
        Some(answer)
    }

    /// Adds how certain the capacity of one of several sides is.
    pub(in crate::analysis) fn add_capacity(&mut self, side: &Side, found: Found) {
        self.findings.caveats.about(
            &side.name,
            (!found.is_confirmed).then_some(Caveat::Unconfirmed),
        );
        self.findings
            .caveats
            .about(&side.name, found.at_least.map(Caveat::AtLeast));
    }

    #[cfg(test)]
    pub(crate) fn from_steps(steps: &[&StepReport], context: &RunContext) -> Self {
        let side = Side {
            name: None,
            steps: steps.to_vec(),
            context,
        };
        Self::from_loss(&side)
            .or_else(|| Self::from_sweep(&side))
            .unwrap()
            .completed(&[side], "", false)
    }
}

impl Side<'_> {
    /// Up to which rate this side passes, as a clause.
    pub(super) fn verdict(&self) -> Option<String> {
        let (context, [met, failed]) = (self.context, self.met());
        let step = met.or(failed)?;
        let beyond = match met.and(failed) {
            Some(next) if self.decision(next) == Decision::Undecided => {
                format!(", while {} is undecided", next.rate.grouped())
            }
            Some(next) if context.limits(step).is_empty() => {
                format!(", but not {}", next.rate.grouped())
            }
            Some(next) => format!(", but not at {}", next.rate.grouped()),
            None if met.is_some() && self.steps.len() > 1 => ", the highest rate tried".to_owned(),
            None => String::new(),
        };
        Some(self.claim(step) + &beyond)
    }

    /// How a rate did, as a clause. It never contradicts the rate's verdict.
    pub(super) fn claim(&self, step: &StepReport) -> String {
        let (context, rate) = (self.context, step.rate.grouped());
        if self.is_inconclusive(step) {
            return format!(
                "this run doesn't show whether {} sustains {rate} messages/s",
                context.name(step)
            );
        }
        let so_far = if self.decision(step) == Decision::Undecided {
            " so far"
        } else {
            ""
        };
        let missed = context
            .objective
            .iter()
            .find_map(|limit| Some((limit, limit.failure(step)?)));
        let did = match missed {
            _ if step.verdict.outcome != Outcome::Sustained => {
                format!("doesn't sustain {rate} messages/s")
            }
            Some((limit, _)) if limit.lacks_messages(step) => {
                format!("has had too few messages for {limit:#} at {rate} messages/s")
            }
            Some((limit, why)) if step.verdict.harness_bound && limit.max_usd().is_none() => {
                format!("misses {limit:#} at {rate} messages/s with a slow client ({why})")
            }
            Some((limit, why)) => format!("misses {limit:#} at {rate} messages/s ({why})"),
            None => goal(step, context),
        };
        format!("{}{so_far} {did}", context.name(step))
    }
}

/// The words for a rate that passes: `meets p99 < 1 s at 500 messages/s`.
pub(super) fn goal(step: &StepReport, context: &RunContext) -> String {
    let did = context
        .objective_name(step)
        .map_or("sustains".to_owned(), |name| format!("meets {name} at"));
    format!("{did} {} messages/s", step.rate.grouped())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::fixtures::nothing_measured;
    use crate::model::result::RunInfo;
    use crate::model::store::{StoreKind, StoreTraits};
    use crate::model::tests::info_of;

    fn step(rate: &str, outcome: Outcome) -> StepReport {
        let mut step = nothing_measured();
        step.rate = rate.parse().unwrap();
        step.verdict.outcome = outcome;
        step.verdict.reasons = vec!["the backlog grows".to_owned()];
        step
    }

    #[track_caller]
    fn said(context: &RunContext, steps: &[&StepReport], words: &[&str]) -> String {
        let text = Answer::from_steps(steps, context).to_string();
        assert!(
            words.iter().all(|word| text.contains(word)),
            "{words:?}: {text}"
        );
        text
    }

    #[test]
    fn names_the_highest_sustained_rate_and_why_the_next_fails() {
        let plain = &RunContext::default();
        let [low, high, top] = &["1k", "20k", "40k"].map(|rate| step(rate, Outcome::Sustained));
        let [fails, fails_low] = &["30k", "100"].map(|rate| step(rate, Outcome::Degrading));
        said(
            plain,
            &[low, high],
            &["The store sustains 20,000 messages/s, the highest rate tried."],
        );
        let next = "At 30,000/s: the backlog grows.";
        said(
            plain,
            &[low, high, fails],
            &["sustains 20,000 messages/s, but not 30,000.", next],
        );
        let failed = said(
            plain,
            &[fails],
            &["doesn't sustain 30,000 messages/s.", "The backlog grows"],
        );
        assert!(!failed.contains('$'), "{failed}");
        // A higher rate that went well says nothing of the ones that didn't.
        said(
            plain,
            &[fails_low, high],
            &["doesn't sustain 100 messages/s.", "20,000/s, passes"],
        );
        assert!(
            said(plain, &[low, fails, top], &[next])
                .starts_with("The store sustains 1,000 messages/s,")
        );
        let lossy = said(
            plain,
            &[low, fails, &step("50k", Outcome::Lossy)],
            &["At 50,000 messages/s, messages were lost"],
        );
        assert!(!lossy.contains("Nothing was lost"), "{lossy}");
        assert!(
            Answer::from_sweep(&Side {
                name: None,
                steps: Vec::new(),
                context: plain
            })
            .is_none()
        );
    }

    #[test]
    fn a_sustained_rate_that_misses_the_objective_is_not_called_unsustained() {
        let objective = ["cost<5", "2000:p99<1s"]
            .map(|text| text.parse().unwrap())
            .into();
        let context = &RunContext {
            objective,
            broker_usd: Some(400.0),
            ..RunContext::default()
        };
        let [low, mut high] = ["1k", "20k"].map(|rate| step(rate, Outcome::Sustained));
        (high.cost.requests_usd_per_month, high.verdict.harness_bound) = (10.0, true);
        let missed = ["it is $10 a month", "costs $400"];
        let both = said(context, &[&low, &high], &missed);
        assert!(
            both.starts_with(
                "The store meets cost < $5 a month at 1,000 messages/s, but not at 20,000."
            ),
            "{both}"
        );
        assert!(
            said(context, &[&high], &missed)
                .starts_with("The store misses cost < $5 a month at 20,000")
        );
    }

    #[test]
    fn a_miss_with_a_slow_client_is_not_blamed_on_the_store() {
        let (plain, low) = (&RunContext::default(), step("1k", Outcome::Sustained));
        for outcome in [Outcome::Degrading, Outcome::Collapsed] {
            let mut slow = step("30k", outcome);
            slow.verdict.harness_bound = true;
            said(
                plain,
                &[&slow],
                &["Undecided: this run doesn't show whether the store sustains 30,000"],
            );
            said(
                plain,
                &[&low, &slow],
                &["sustains 1,000 messages/s, while 30,000 is undecided."],
            );
        }
        let mut late = crate::analysis::fixtures::with_p99(200, 250, Some(300));
        (late.verdict.harness_bound, late.bench_pause_seconds) = (true, 2.0);
        late.verdict.reasons.push("another reason".to_owned());
        let context = RunContext {
            objective: vec!["p99<100ms".parse().unwrap()],
            ..RunContext::default()
        };
        said(
            &context,
            &[&late],
            &[
                "misses p99 < 100 ms",
                "with a slow client (",
                "limit: the bench itself stood still",
            ],
        );
    }

    #[test]
    fn the_headline_says_if_the_objective_is_undecided() {
        let step = crate::analysis::fixtures::with_p99(200, 250, Some(300));
        for (limit, mark) in [
            ("p99<400ms", '✓'),
            ("p99<280ms", '?'),
            ("p99<220ms", '?'),
            ("p99<190ms", '✗'),
        ] {
            let context = RunContext {
                objective: vec![limit.parse().unwrap()],
                ..RunContext::default()
            };
            let answer = Answer::from_steps(&[&step], &context);
            assert_eq!(answer.mark(), mark, "{limit}");
            assert_eq!(
                answer.headline.starts_with("Undecided: "),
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
        let mut step = crate::analysis::fixtures::with_p99(200, 250, Some(300));
        step.consumer
            .percentiles
            .iter_mut()
            .for_each(|one| one.supported = false);
        let context = RunContext {
            objective: vec!["p99<1s".parse().unwrap()],
            ..RunContext::default()
        };
        said(
            &context,
            &[&step],
            &["Undecided: the store so far has had too few messages for p99 < 1 s"],
        );
    }

    #[test]
    fn a_limit_of_the_client_is_always_said() {
        let mut held = step("1k", Outcome::Sustained);
        held.kafka_limits.held_back_ms = 200;
        let caveats = Answer::from_steps(&[&held], &RunContext::default())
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
        for (kind, region, priced_store, is_billed, name) in [
            (
                Aws,
                Some("us-east-1"),
                Some(Aws),
                true,
                "on S3 in us-east-1, in a run of",
            ),
            (
                Aws,
                Some("eu-west-1"),
                Some(Aws),
                false,
                "eu-west-1 has prices of its own",
            ),
            (Aws, Some("eu-west-1"), None, true, "on S3 in eu-west-1"),
            (Aws, None, Some(R2), false, "on S3,"),
            (
                Express,
                Some("us-east-1"),
                Some(Aws),
                false,
                "on S3 Express in",
            ),
            (
                Express,
                Some("us-east-1"),
                Some(Express),
                true,
                "on S3 Express in",
            ),
            (Other, None, Some(Aws), false, "on the store,"),
            (Other, None, None, true, "parity or replicas come on top"),
            (Embedded, None, Some(Aws), false, "on the embedded store,"),
        ] {
            // The description decides nothing.
            let store = "embedded, bucket `modelled: faults injected` on AWS S3".to_owned();
            let store_traits = StoreTraits {
                kind,
                ..Default::default()
            };
            let info = RunInfo {
                store,
                store_traits,
                region: region.map(str::to_owned),
                priced_store,
                ..info_of("")
            };
            let words = ["requests a second", "objects", name, &info.prices.name];
            let text = said(
                &RunContext::new(&info),
                &[&step("1k", Outcome::Sustained)],
                &words,
            );
            assert_eq!(text.contains("would cost"), !is_billed, "{kind:?}: {text}");
            assert_eq!(text.contains("embedded store"), kind == Embedded, "{text}");
        }
    }
}
