//! Collects the findings about one sweep: what limits its figures, why a rate fails, and where the
//! latency comes from.

use s3mq_queue::WaitReason;

use super::client_limits::client_caveats;
use super::finding_list::Subject;
use super::findings::Findings;
use crate::base::amounts::latency;
use crate::base::system::machine::MachineLoad;
use crate::base::units::grouped;
use crate::cost::range_of_thirds;
use crate::judge::assessment::Decision;
use crate::judge::contest::Contest;
use crate::judge::doubt::{Doubt, DoubtKind, ShortRun};
use crate::judge::run::Run;
use crate::judge::sweep::Sweep;
use crate::report::answer::blame::{Blame, blame};
use crate::report::answer::notes::{blocked_deliveries, obstacles};
use crate::results::cause::Cause;
use crate::results::events::SubscriptionSummary;
use crate::results::result::{Outcome, StepReport};
use crate::spec::store::StoreKind;

/// A store may be far away if a round trip to it takes longer than this while it is idle. S3 takes
/// about 30 ms within its region.
const DISTANT_ROUND_TRIP_SECONDS: f64 = 0.07;

const MORE_HANDLERS: &str = "try more --receivers, with --subscription-type shared or key_shared";

/// The results that an answer discusses for one store or cluster: at most two message rates.
pub(super) struct Focus<'a> {
    pub(super) sweep: &'a Sweep,
    /// The rate whose figures the answer shows.
    pub(super) shown: &'a Run,
    /// The rate whose failure the answer explains. It may be the same as `shown`.
    pub(super) failed: Option<&'a Run>,
}

/// Whether the result at one message rate determines the answer's verdict.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Relevance {
    Deciding,
    Background,
}

impl<'a> Focus<'a> {
    /// Shows one rate of a sweep, and explains the sweep's first failure.
    pub(super) fn on(sweep: &'a Sweep, shown: &'a Run) -> Self {
        Self {
            sweep,
            shown,
            failed: sweep.first_failed(),
        }
    }

    /// Adds only the reasons to distrust the shown rate.
    pub(super) fn add_caveats(&self, findings: &mut Findings, relevance: Relevance) {
        let subject = self.subject(self.shown);
        findings.add_doubts(&subject, self.shown, relevance);
        self.add_limits(findings, self.shown);
    }

    /// Adds all findings about these rates, except those of [`Self::explain_latency`].
    pub(super) fn explain(&self, findings: &mut Findings) {
        self.explain_with(findings, Relevance::Background);
    }

    /// Like [`Self::explain`]. `other_rates` is the relevance of the sweep's rates that are neither
    /// shown nor failed.
    pub(super) fn explain_with(&self, findings: &mut Findings, other_rates: Relevance) {
        self.add_doubts(findings, other_rates);

        if let Some(failed) = self.failed {
            if failed.rate() != self.shown.rate() {
                self.add_limits(findings, failed);
            }
            self.explain_failure(findings, failed);
        }
        self.add_limits(findings, self.shown);

        self.add_conditions(findings);
        findings.explain_cost(self.sweep.label(), self.shown);
        self.add_costly_checkpoints(findings);
    }

    /// Names the checkpoints at the highest rate at which they are a large part of the bill.
    fn add_costly_checkpoints(&self, findings: &mut Findings) {
        for run in self.sweep.rates.iter().rev() {
            if run.outcome() != Outcome::Sustained || run.measured.bill.is_none() {
                continue;
            }
            let priced = run.priced_traffic();
            let Some(costly) = priced.and_then(|priced| priced.costly_checkpoints()) else {
                continue;
            };
            let subject = self.subject(run);
            if run.shows_dollars {
                findings.conditions.add_about(subject, costly.to_string());
            } else {
                findings
                    .details
                    .add_about(subject, format!("on S3, {costly}"));
            }
            return;
        }
    }

    /// The subject of a finding about `run`. It names the rate, unless that is the shown rate.
    fn subject(&self, run: &Run) -> Subject {
        let subject = Subject::from(self.sweep.label());
        if run.rate() == self.shown.rate() {
            subject
        } else {
            subject.at(run.rate())
        }
    }

    fn relevance(&self, run: &Run, other_rates: Relevance) -> Relevance {
        let is_failed_rate = self
            .failed
            .is_some_and(|failed| failed.rate() == run.rate());
        if run.rate() == self.shown.rate() || is_failed_rate {
            Relevance::Deciding
        } else {
            other_rates
        }
    }

    /// Adds warnings about short or uneven runs, for every message rate that was measured.
    fn add_doubts(&self, findings: &mut Findings, other_rates: Relevance) {
        for run in self.sweep.runs() {
            let subject = self.subject(run);
            let relevance = self.relevance(run, other_rates);
            findings.add_doubts(&subject, run, relevance);
        }
    }

    /// Adds findings about bottlenecks that may have reduced the run's throughput or delayed it.
    fn add_limits(&self, findings: &mut Findings, run: &Run) {
        let subject = self.subject(run);

        for caveat in client_caveats(run) {
            findings.caveats.add_about(subject.clone(), caveat);
        }
        for obstacle in obstacles(&run.measured) {
            findings.delays.add_about(subject.clone(), obstacle);
        }
    }

    /// Adds why a rate fails, and whether a higher rate passes nevertheless.
    fn explain_failure(&self, findings: &mut Findings, failed: &Run) {
        // If the shown rate is sustained but misses a limit, the verdict already names that limit.
        let is_explained_by_verdict =
            failed.rate() == self.shown.rate() && failed.outcome() == Outcome::Sustained;
        if !is_explained_by_verdict {
            let subject = self.subject(failed);
            let mut reason = failure_reason(failed);
            if failed.assessment.has_slow_handlers() && !has_redeliveries(&failed.measured) {
                reason += &format!("; {MORE_HANDLERS}");
            }
            findings.reasons.add_about(subject, reason);
        }
        if failed.outcome() != Outcome::Sustained {
            for note in blocked_deliveries(&failed.measured) {
                findings.delays.add_about(self.subject(failed), note);
            }
        }

        let higher_pass = self
            .sweep
            .runs()
            .find(|run| run.rate() > failed.rate() && run.assessment.passes());
        if let Some(run) = higher_pass {
            let hint = format!("a higher rate, {}/s, passes", run.rate().grouped());
            findings.hints.add_about(self.sweep.label(), hint);
        }
    }

    /// Adds the ways in which the run differs from production.
    fn add_conditions(&self, findings: &mut Findings) {
        for condition in unlike_production(self.sweep) {
            findings.conditions.add_about(self.sweep.label(), condition);
        }
    }

    /// Adds the causes of the shown rate's latency. A cause appears only in the report, and not in
    /// the short answer, if the objective is met or if an overloaded machine may explain the delay.
    pub(super) fn explain_latency(&self, findings: &mut Findings) {
        let run = self.shown;
        let mut subject = Subject::from(self.sweep.label());
        if self.sweep.rates.len() > 1 {
            subject = subject.at(run.rate());
        }
        let meets_objective = run.assessment.passes() && !run.limits().is_empty();

        if let Some(note) = distant_store_note(&run.measured) {
            if meets_objective {
                findings.details.add_about(subject.clone(), note);
            } else {
                findings.delays.add_about(subject.clone(), note);
            }
        }

        // A shorter commit interval isn't suggested if the objective is met, because the only
        // advice in that case is how to save money. It wouldn't help if files are full earlier,
        // or if producers race for the same versions, since they would then race more often.
        let may_shorten = !meets_objective
            && !run.has_races()
            && run.info.origin.fit.is_none()
            && self.sweep.info().full_file_ms(run.rate()).is_none()
            && !has_redeliveries(&run.measured)
            && can_afford_shorter_interval(run)
            && self.failed.is_none_or(can_afford_shorter_interval);
        let interval_us = run.info.spec.commit_ms().unwrap_or(0) as f64 * 1e3;
        let is_overloaded = run
            .measured
            .has_host_with(MachineLoad::is_overloaded_by_others);
        for cause in blame(&run.measured, interval_us, may_shorten) {
            // Overload can't explain the wait for the commit interval, which is the same on any
            // machine.
            let may_be_overload = is_overloaded && !matches!(cause, Blame::Interval(_));
            if meets_objective || may_be_overload {
                findings
                    .details
                    .add_about(subject.clone(), cause.to_string());
            } else {
                findings
                    .delays
                    .add_about(subject.clone(), cause.to_string());
            }
        }
    }
}

impl Findings {
    /// Adds a finding for each alternative that might win a contest in a better run.
    pub(super) fn add_rivals(&mut self, subject: &Subject, contest: &Contest, sweeps: &[Sweep]) {
        let name = |index: usize| sweeps[index].label().unwrap_or_default();
        if let Some(index) = contest.rough_rival
            && let Some(run) = sweeps[index].run_at(contest.rate)
        {
            let reason = format!(
                "{} may be cheaper, but its run was too short for a steady cost; {}",
                name(index),
                run.advice_for_steady_bill()
            );
            self.reasons.add_about(subject.clone(), reason);
        }
        for &index in &contest.undecided_rivals {
            let rival = &sweeps[index];
            let advantage = if rival.first().measured.ages() {
                "longer"
            } else {
                "cheaper"
            };
            let mut reason = format!("{} is {advantage}, and may meet the objective", name(index));
            let run = rival.run_at(contest.rate);
            reason += match run.and_then(|run| run.assessment.undecided_reason()) {
                Some(DoubtKind::TooShort) => " in a longer run",
                Some(DoubtKind::Machine) => " on a faster machine",
                _ => "",
            };
            self.reasons.add_about(subject.clone(), reason);
        }
    }

    /// Adds the doubts that come from a short or uneven run. If a better run wouldn't change the
    /// answer, the doubts appear only in the report, and without advice.
    pub(super) fn add_doubts(&mut self, subject: &Subject, run: &Run, relevance: Relevance) {
        let assessment = &run.assessment;
        let is_undecided = assessment.decision() == Decision::Undecided;
        let is_relied_on = run.measured.tentative || assessment.passes() || run.cost.is_in_doubt();
        let mut may_change_answer =
            is_undecided || (relevance == Relevance::Deciding && is_relied_on);
        if assessment.is_left_open_by_clocks()
            && let Some(seconds) = run.measured.uncertainty_seconds()
        {
            self.caveats
                .add_about(subject.clone(), Doubt::Clocks { seconds });
            may_change_answer = false;
        }

        let mut caveats = Vec::from_iter(ShortRun::new(run).map(Doubt::TooShort));
        caveats.extend(doubts_on_bill(run));
        for caveat in caveats {
            // A figure that is too low misleads wherever the table shows it.
            let is_too_low = matches!(
                caveat,
                Doubt::FewerCommits(_)
                    | Doubt::StretchedInterval
                    | Doubt::ShorterOnPricedStore { .. }
            );
            if may_change_answer || is_too_low {
                self.caveats.add_about(subject.clone(), caveat);
            } else {
                self.details.add_about(subject.clone(), caveat.statement());
            }
        }
    }
}

/// The doubts about the bill of a run, other than that the run is too short.
fn doubts_on_bill(run: &Run) -> Vec<Doubt> {
    let flaws = run.cost.flaws;
    let mut doubts = Vec::new();
    if let Some(fewer) = flaws.fewer_commits {
        doubts.push(match fewer.priced_fit {
            Some(fit) => Doubt::ShorterOnPricedStore {
                store: run.price_list().to_owned(),
                fit,
            },
            None if run.shows_dollars => Doubt::FewerCommits(Some(fewer)),
            None => Doubt::StretchedInterval,
        });
    }
    if !flaws.is_uneven {
        return doubts;
    }

    // Missing commits explain an uneven cost.
    let was_slowed = flaws
        .fewer_commits
        .is_some_and(|fewer| fewer.priced_fit.is_none());
    if !run.shows_dollars {
        doubts.push(Doubt::UnevenRequests);
    } else if !was_slowed {
        doubts.push(Doubt::UnevenCost(range_of_thirds(&run.measured)));
    }
    doubts
}

/// The ways in which the runs of a sweep differ from production.
pub(super) fn unlike_production(sweep: &Sweep) -> Vec<&'static str> {
    let store = sweep.info().environment.store_traits;
    let mut conditions = Vec::new();
    if store.is_modelled {
        conditions.push("this is a simulation with modelled times");
    } else if store.kind == StoreKind::Embedded {
        conditions.push("this is a test server, not S3 or MinIO");
    }
    if store.has_faults {
        conditions.push("faults were injected");
    }
    if sweep.runs().any(ended_within_first_interval) {
        conditions.push("a run shorter than its commit interval understates latency");
    }
    if sweep.runs().any(Run::was_measured_before_joining) {
        conditions.push("the warm-up was too short for the producers to join group commit, which raises the cost");
    }
    conditions
}

/// Whether a run on a store was shorter than its commit interval. A producer commits when it ends,
/// so no message of such a run waits for a whole interval.
fn ended_within_first_interval(run: &Run) -> bool {
    let Some(interval_ms) = run.info.spec.commit_ms() else {
        return false;
    };
    let is_shorter = run.measured.producer.sending_seconds < interval_ms as f64 / 1e3;
    is_shorter && run.measured.has_store() && run.measured.producer.files > 0
}

/// Whether a shorter commit interval is safe to recommend after this run. A shorter interval costs
/// more, and adds to the load of a store that may be behind already.
fn can_afford_shorter_interval(run: &Run) -> bool {
    run.outcome() == Outcome::Sustained && !run.assessment.is_too_expensive()
}

/// Whether messages were delivered again. Such a run gets no advice on its latency, because a
/// rejected message can hold up the others, and other settings may make that worse.
fn has_redeliveries(step: &StepReport) -> bool {
    let subscription = step.consumer.subscription.as_ref();
    subscription.is_some_and(|subscription| subscription.activity.redelivered > 0)
}

/// Whether the consumers waited mostly for messages to be handled and acknowledged.
fn has_waited_for_handling(step: &StepReport) -> bool {
    let subscription = step.consumer.subscription.as_ref();
    matches!(
        subscription.and_then(SubscriptionSummary::longest_wait),
        Some(WaitReason::Permits | WaitReason::Keys | WaitReason::Acknowledgements)
    )
}

/// A note if the idle store answered the farthest host so slowly that it may be in another region.
fn distant_store_note(step: &StepReport) -> Option<String> {
    let farthest = step
        .workers
        .iter()
        .max_by_key(|worker| worker.round_trips_us);
    let round_trips_us = farthest.map_or(step.round_trips_us, |worker| worker.round_trips_us)?;
    // `round_trips_us` is the sum of four round trips.
    let seconds = round_trips_us as f64 / 4e6;
    if seconds <= DISTANT_ROUND_TRIP_SECONDS {
        return None;
    }
    let from = farthest.map_or(String::new(), |worker| {
        format!(" from worker {}", worker.name)
    });
    let mut note = format!(
        "a round trip{from} to the idle store takes {}",
        latency(seconds)
    );
    // Like the commit interval, the distance is blamed only if it makes up most of the latency.
    if let Some(measured) = &step.consumer.latency
        && round_trips_us as f64 > measured.mean_us / 2.0
    {
        note += "; if the store is far away, run the bench in its region";
    }
    Some(note)
}

/// Why a rate fails, as a clause.
fn failure_reason(run: &Run) -> String {
    let outcome = run.outcome();
    if outcome == Outcome::Sustained {
        return run.assessment.why_unmet().unwrap_or_default();
    }

    let has_known_cause =
        run.measured.bandwidth_limit.is_some() || !run.measured.lost_leases.is_empty();
    if outcome == Outcome::Collapsed && !has_known_cause {
        let missing = grouped(
            run.measured
                .to_receive()
                .saturating_sub(run.measured.consumer.received),
        );
        return format!("{missing} messages did not arrive within --drain-timeout-seconds");
    }

    // A busy machine makes transfers slow too, so their speed then explains nothing. Nor may a
    // faster line help consumers that have enough messages already.
    let assessment = &run.assessment;
    let mut causes = assessment.causes.clone();
    let has_other_limit = assessment.is_machine_limited() || has_waited_for_handling(&run.measured);
    if has_other_limit && causes.len() > 1 {
        causes.retain(|cause| !matches!(cause, Cause::Bandwidth { .. }));
    }
    match causes.first() {
        Some(cause) => cause.for_people(),
        None => "no reason is known".to_owned(),
    }
}
