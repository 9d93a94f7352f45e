//! The rates of one store, cluster, run or candidate, and what is found in them.

use super::findings::{Caveat, Findings};
use crate::analysis::blame::{Blame, blame};
use crate::analysis::doubt::{has_rough_cost, uneven_bills};
use crate::analysis::figure::latency;
use crate::analysis::notes::obstacles;
use crate::analysis::{Decision, RunContext, machine_limits, unmet};
use crate::model::result::{Outcome, StepReport};
use crate::model::store::StoreKind;
use crate::model::units::{Rate, grouped};

pub(crate) struct Side<'a> {
    /// The side's name; `None` if there are no other sides.
    pub(crate) name: Option<String>,
    /// The results, lowest rate first.
    pub(crate) steps: Vec<&'a StepReport>,
    pub(crate) context: &'a RunContext,
}

impl<'a> Side<'a> {
    pub(super) fn at(&self, rate: Rate) -> Option<&'a StepReport> {
        self.steps.iter().copied().find(|step| step.rate == rate)
    }

    /// The highest rate up to which all are sustained and meet the objective, and the first that
    /// doesn't.
    pub(super) fn met(&self) -> [Option<&'a StepReport>; 2] {
        let passed = self
            .steps
            .iter()
            .take_while(|step| self.context.is_met(step))
            .count();
        [
            self.steps[..passed].last().copied(),
            self.steps.get(passed).copied(),
        ]
    }

    /// The rate that this side's verdict is about.
    pub(super) fn deciding(&self) -> Option<&'a StepReport> {
        self.met().into_iter().flatten().next()
    }

    /// The decision on a rate, which also depends on the lower rates.
    pub(super) fn decision(&self, step: &StepReport) -> Decision {
        let mut lower = self.steps.iter().filter(|lower| lower.rate < step.rate);
        match self.context.decision(step) {
            Decision::Met
                if lower.any(|lower| self.context.decision(lower) == Decision::Undecided) =>
            {
                Decision::Undecided
            }
            _ if self.is_inconclusive(step) => Decision::Undecided,
            decision => decision,
        }
    }

    /// Whether a rate fell behind, and s3mq, its machine or a quota may be why.
    pub(super) fn is_inconclusive(&self, step: &StepReport) -> bool {
        matches!(
            step.verdict.outcome,
            Outcome::Degrading | Outcome::Collapsed
        ) && self.context.is_held_back(step)
    }

    /// Whether the bill that passes, or the one that is too high, lacks the requests of polling.
    pub(super) fn relies_on_a_bill_without_polls(&self) -> bool {
        let [passed, failed] = self.met();
        let too_expensive = failed.filter(|step| self.context.is_too_expensive(step));
        let mut relied_on = passed.into_iter().chain(too_expensive);
        relied_on.any(|step| self.context.bill_lacks_polls(step))
    }

    /// Whether every committed message came, once and in order.
    pub(super) fn is_whole(&self) -> bool {
        self.steps.iter().all(|step| {
            matches!(
                step.verdict.outcome,
                Outcome::Sustained | Outcome::Degrading
            ) && step.consumer.ended.has_all()
        })
    }

    /// Adds what is found at the rate that an answer shows, and at the one that `failed`, which may
    /// be the same.
    pub(super) fn find(
        &self,
        found: &mut Findings,
        shown: &StepReport,
        failed: Option<&StepReport>,
    ) {
        let context = self.context;
        let subject = |step: &StepReport| match (&self.name, step.rate == shown.rate) {
            (name, true) => name.clone(),
            (Some(name), false) => Some(format!("{name} at {}/s", step.rate.grouped())),
            (None, false) => Some(format!("At {}/s", step.rate.grouped())),
        };
        let failed_too = failed.filter(|failed| failed.rate != shown.rate);
        let is_deciding = |step: &StepReport| {
            step.rate == shown.rate || failed.is_some_and(|failed| failed.rate == step.rate)
        };
        // An undecided objective goes before a percentile that is only rough.
        let mut steps = self.steps.clone();
        steps.sort_by_key(|step| {
            (
                context.decision(step) != Decision::Undecided,
                step.rate != shown.rate,
            )
        });
        for step in steps {
            found.add_doubt(&subject(step), step, context, is_deciding(step));
        }
        for step in failed_too.into_iter().chain([shown]) {
            found.caveats.about(&subject(step), limits(step, context));
            found.delays.about(&subject(step), obstacles(step));
        }
        // The verdict names the limit that its own rate misses.
        if let Some(step) =
            failed.filter(|step| failed_too.is_some() || step.verdict.outcome != Outcome::Sustained)
        {
            found
                .reasons
                .about(&subject(step), [failure_reason(step, context)]);
        }
        let higher = self.steps.iter().find(|step| {
            failed.is_some_and(|failed| step.rate > failed.rate) && context.is_met(step)
        });
        found.hints.about(
            &self.name,
            higher.map(|step| format!("a higher rate, {}/s, passes", step.rate.grouped())),
        );
        found.conditions.about(&self.name, store(context));
        found
            .conditions
            .about(&self.name, early_commit(shown, context));
        found.explain_cost(&self.name, shown, context);
    }

    /// Adds where the latency of a rate comes from. The finding is left to the report if the
    /// objective is met, or if an overloaded machine may have caused the delay.
    pub(super) fn blame(
        &self,
        found: &mut Findings,
        step: &StepReport,
        failed: Option<&StepReport>,
    ) {
        let context = self.context;
        let is_met = context.is_met(step) && !context.limits(step).is_empty();
        // A shorter interval costs more, and adds to the load of a store that is behind already.
        // Once the objective is met, the only advice is to save money.
        let may_shorten = !is_met
            && std::iter::once(step).chain(failed).all(|step| {
                step.verdict.outcome == Outcome::Sustained && !context.is_too_expensive(step)
            });
        let is_overloaded = step
            .machine_load
            .is_some_and(|load| load.is_overloaded_by_others());
        if is_met {
            &mut found.details
        } else {
            &mut found.delays
        }
        .about(&self.name, distance(step));
        for blame in blame(
            step,
            context.interval_ms.unwrap_or(0) as f64 * 1e3,
            may_shorten,
        ) {
            // The commit interval takes its time on any machine.
            let is_minor = is_met || (is_overloaded && !matches!(blame, Blame::Interval(_)));
            let list = if is_minor {
                &mut found.details
            } else {
                &mut found.delays
            };
            list.about(&self.name, [blame.to_string()]);
        }
    }
}

impl Findings {
    /// Adds what a run is too short or too uneven for. That is left to the report if a better run
    /// wouldn't change the answer.
    pub(super) fn add_doubt(
        &mut self,
        subject: &Option<String>,
        step: &StepReport,
        context: &RunContext,
        is_deciding: bool,
    ) {
        let mut doubts = Vec::new();
        doubts.extend(context.doubt(step).map(Caveat::Doubt));
        doubts.extend(uneven_bills(step).map(Caveat::UnevenCost));
        let is_relied_on = step.tentative || context.is_met(step) || has_rough_cost(step);
        if context.decision(step) == Decision::Undecided || (is_deciding && is_relied_on) {
            self.caveats.about(subject, doubts);
        } else {
            self.details
                .about(subject, doubts.iter().map(Caveat::to_string));
        }
    }
}

/// Why the figures don't describe a real, healthy store.
pub(super) fn store(context: &RunContext) -> impl Iterator<Item = &'static str> {
    let store = context.store;
    let server = match store.is_modelled {
        true => Some("this is a simulation with modelled times"),
        false => {
            (store.kind == StoreKind::Embedded).then_some("this is a test server, not S3 or MinIO")
        }
    };
    server
        .into_iter()
        .chain(store.has_faults.then_some("faults were injected"))
}

/// A producer commits when it ends, so no message of a run shorter than the interval waits for all
/// of it.
fn early_commit(step: &StepReport, context: &RunContext) -> Option<&'static str> {
    let is_shorter = step.producer.sending_seconds < context.interval_ms? as f64 / 1e3;
    (is_shorter && step.has_store() && step.producer.files > 0)
        .then_some("a run shorter than its commit interval understates latency")
}

/// Says so if the idle store answered far slower than S3 does within its region, which is about
/// 30 ms.
fn distance(step: &StepReport) -> Option<String> {
    const FAR_SECONDS: f64 = 0.07;
    let seconds = step.round_trips_us? as f64 / 4e6;
    (seconds > FAR_SECONDS).then(|| {
        format!(
            "a round trip to the idle store takes {}; if the store is far away, run the bench in its region",
            latency(seconds)
        )
    })
}

/// What may have limited a rate, other than the store or the cluster.
fn limits(step: &StepReport, context: &RunContext) -> impl Iterator<Item = Caveat> {
    // A busy machine can't be the reason for a high bill.
    let is_too_expensive = context.is_too_expensive(step);
    let load = step
        .machine_load
        .filter(|load| load.is_overloaded_by_others() && !is_too_expensive);
    let has_server = !step.has_store() || context.store.is_on_loopback;
    let busy = load.map(|load| Caveat::BusyMachine {
        percent: 100.0 * load.others_share,
        has_server,
    });
    let sign = machine_limits(
        &step.producers,
        &step.consumers,
        step.bench_pause_seconds,
        step.verdict.outcome,
    )
    .pop()
    .or(step.client_limit.map(|limit| limit.to_string()));
    // A slow Kafka client also sets `harness_bound`, but gets a caveat of its own.
    let is_bound =
        step.verdict.harness_bound && (sign.is_some() || step.kafka_limits.held_back_ms == 0);
    let may_decide = context.is_kafka_limited(step);
    let kafka = step
        .kafka_limits
        .in_words()
        .map(|limits| Caveat::Kafka { limits, may_decide });
    [busy, is_bound.then_some(Caveat::Machine(sign)), kafka]
        .into_iter()
        .flatten()
}

/// Why a rate fails.
fn failure_reason(step: &StepReport, context: &RunContext) -> String {
    match step.verdict.outcome {
        Outcome::Sustained => unmet(&context.objective, step).unwrap_or_default(),
        Outcome::Collapsed if step.bandwidth_limit.is_none() && step.lost_leases.is_empty() => {
            let missing = step.to_receive().saturating_sub(step.consumer.received);
            format!(
                "{} messages did not arrive within --drain-timeout-seconds",
                grouped(missing)
            )
        }
        _ => step
            .verdict
            .reasons
            .first()
            .cloned()
            .unwrap_or_else(|| "no reason is known".to_owned()),
    }
}

/// Where these rates ran, and for how long.
pub(super) fn measured(runs: &[(&StepReport, &RunContext)]) -> String {
    let mut places = Vec::new();
    for place in runs.iter().map(|(step, context)| context.place(step)) {
        if !places.contains(&place) {
            places.push(place);
        }
    }
    let seconds = || runs.iter().map(|(step, _)| step.producer.sending_seconds);
    let [shortest, longest] =
        [seconds().reduce(f64::min), seconds().reduce(f64::max)].map(|seconds| {
            match seconds.unwrap_or(0.0) {
                seconds @ ..0.95 => format!("{seconds:.1}"),
                seconds => grouped(seconds.round() as u64),
            }
        });
    let length = if shortest == longest {
        longest
    } else {
        format!("{shortest} to {longest}")
    };
    let runs = if runs.len() == 1 { "a run" } else { "runs" };
    format!(
        "Measured on {}, in {runs} of {length} s.",
        places.join(" and on ")
    )
}
