//! The choice among the alternatives of one workload at one rate. [`Recommendation`] has the rule.
//! This file says which runs take part, and how sure the result is.

use std::collections::BTreeSet;

use crate::base::units::Rate;
use crate::cost::{Bills, Obstacle, Offer, Recommendation};
use crate::judge::assessment::Decision;
use crate::judge::doubt::DoubtKind;
use crate::judge::run::Run;
use crate::judge::sweep::Sweep;
use crate::results::result::Outcome;
use crate::spec::assertion::Assertion;
use crate::spec::variant::{Variant, distinct};

/// How the alternatives did at one rate. A sweep is given by its index among all sweeps.
#[derive(Clone, Debug)]
pub(crate) struct Contest {
    pub(crate) rate: Rate,
    pub(crate) workload: Variant,
    /// The number of alternatives. If the command ended early, some of them have no run.
    pub(crate) alternatives: usize,
    /// The sweeps that have run this rate; never empty.
    pub(crate) entrants: Vec<usize>,
    /// Which of the runs that are sustained and meet the objective to take. A run that was cut short
    /// counts only if no other one passes.
    pub(crate) recommendation: Option<Recommendation>,
    /// Why Kafka's price doesn't count.
    pub(crate) obstacle: Option<Obstacle>,
    /// A run that passes with a longer interval than the winner, but never reached a steady state.
    /// Its cost includes the run's start and end, so it may really be the cheaper one.
    pub(crate) rough_rival: Option<usize>,
    /// The undecided runs that would win by passing. They leave the contest undecided.
    pub(crate) undecided_rivals: Vec<usize>,
    pub(crate) decision: Decision,
    /// Why the contest is undecided; `None` if it is decided.
    pub(crate) undecided_reason: Option<DoubtKind>,
    /// Whether the answer's mark depends on this rate. A rate without a winner counts only if the
    /// objective requires sustained rates, as `--slo` does.
    pub(crate) counts_for_mark: bool,
}

/// The run of one alternative.
struct Entrant<'a> {
    run: &'a Run,
    /// Its id is the index of the run's sweep.
    offer: Offer,
}

impl Entrant<'_> {
    fn decision(&self) -> Decision {
        self.run.assessment.decision()
    }

    fn undecided_reason(&self) -> Option<DoubtKind> {
        self.run.assessment.undecided_reason()
    }

    /// Whether this is a run of the same client as `other`, with a longer commit interval.
    fn commits_less_than(&self, other: &Self) -> bool {
        let own = &self.run.info.spec;
        let others = &other.run.info.spec;
        own.client() == others.client() && own.commit_ms() > others.commit_ms()
    }

    /// Whether this undecided run would be among the picks if it passed.
    fn would_win(&self, offers: &[Offer], picks: &[&Self]) -> bool {
        // A run that fell behind has no steady cost, so its interval stands for that.
        let client = self.run.info.spec.client();
        if self.run.outcome() != Outcome::Sustained
            && let Some(pick) = picks
                .iter()
                .find(|pick| pick.run.info.spec.client() == client)
        {
            return self.commits_less_than(pick);
        }

        let mut all = offers.to_vec();
        all.push(Offer {
            p99_seconds: self.lowest_possible_p99(),
            ..self.offer.clone()
        });
        let found = Recommendation::new(&all, Bills::Likely);
        found.is_some_and(|found| found.ids().contains(&self.offer.id))
    }

    /// The p99 that an undecided run might have in a longer run, or on a faster machine.
    fn lowest_possible_p99(&self) -> f64 {
        let run = self.run;
        match run.measured.bounds(99.0) {
            Some(bounds) if !run.assessment.is_held_back() => bounds.low_us as f64 / 1e6,
            _ => run.info.commit_wait_seconds(run.rate()),
        }
    }

    /// Whether the run was interrupted before it had lasted as long as any finished one.
    fn is_cut_short(&self, all: &[Self]) -> bool {
        let own = &self.run.measured.producer;
        let producers = all.iter().map(|other| &other.run.measured.producer);
        let mut finished = producers.filter(|other| !other.interrupted);
        own.interrupted && finished.all(|other| own.sending_seconds < other.sending_seconds)
    }
}

/// Groups the sweeps that are alternatives to each other.
pub(super) fn by_workload(sweeps: &[Sweep]) -> Vec<Vec<usize>> {
    let workload = |index: &usize| sweeps[*index].variant.workload();
    let mut gated: Vec<_> = (0..sweeps.len()).collect();
    gated.retain(|&index| sweeps[index].is_alternative());

    let mut groups = Vec::new();
    for own in distinct(gated.iter().map(workload)) {
        groups.push(
            gated
                .iter()
                .copied()
                .filter(|index| workload(index) == own)
                .collect(),
        );
    }
    groups
}

impl Contest {
    /// A contest for each rate of each workload, lowest rate first. Each variant has one sweep.
    pub(super) fn of_variants(sweeps: &[Sweep]) -> Vec<Self> {
        let workloads = by_workload(sweeps);
        let rates: BTreeSet<_> = sweeps
            .iter()
            .flat_map(Sweep::runs)
            .map(|run| run.rate())
            .collect();

        let mut contests = Vec::new();
        for rate in rates {
            for alternatives in &workloads {
                contests.extend(Self::new(sweeps, alternatives, rate));
            }
        }
        contests
    }

    /// Returns `None` if no alternative has run this rate.
    pub(super) fn new(sweeps: &[Sweep], alternatives: &[usize], rate: Rate) -> Option<Self> {
        let mut runs = Vec::new();
        for &index in alternatives {
            runs.extend(sweeps[index].run_at(rate).map(|run| (index, run)));
        }
        let first = &sweeps[runs.first()?.0];
        let obstacle = runs.iter().find_map(|(_, run)| run.obstacle_of_prices());
        let mut entrants = Vec::new();
        for (index, run) in runs {
            let offer = run.offer(index, obstacle);
            entrants.push(Entrant { run, offer });
        }

        let mut contest = Self {
            rate,
            workload: first.variant.workload(),
            alternatives: alternatives.len(),
            entrants: entrants.iter().map(|entrant| entrant.offer.id).collect(),
            recommendation: None,
            obstacle,
            rough_rival: None,
            undecided_rivals: Vec::new(),
            decision: entrants.iter().map(Entrant::decision).max()?,
            undecided_reason: entrants.iter().find_map(Entrant::undecided_reason),
            counts_for_mark: first.objective().contains(&Assertion::SUSTAINED),
        };
        let offers = passing_offers(&entrants);
        if let Some(recommendation) = Recommendation::new(&offers, Bills::Likely) {
            contest.award(recommendation, &offers, &entrants);
        } else if entrants.len() < alternatives.len() {
            contest.decision = Decision::Undecided;
            contest.undecided_reason = Some(DoubtKind::FewRuns);
        }
        Some(contest)
    }

    pub(crate) fn winner(&self) -> Option<usize> {
        Some(self.recommendation.as_ref()?.take.id)
    }

    /// The winner, or else the entrant that comes closest.
    pub(super) fn best(&self, sweeps: &[Sweep]) -> usize {
        let closest = self.entrants.iter().copied().find(|&index| {
            let run = sweeps[index].run_at(self.rate);
            run.is_some_and(|run| run.assessment.decision() == self.decision)
        });
        self.winner().or(closest).unwrap_or(self.entrants[0])
    }

    /// Records what to take, and the entrants that might win in a better run.
    fn award(&mut self, recommendation: Recommendation, offers: &[Offer], entrants: &[Entrant]) {
        let ids = recommendation.ids();
        let mut picks: Vec<_> = entrants.iter().collect();
        picks.retain(|entrant| ids.contains(&entrant.offer.id));
        self.recommendation = Some(recommendation);
        self.counts_for_mark = true;
        self.decision = Decision::Met;
        self.undecided_reason = None;
        for pick in &picks {
            if pick.decision() == Decision::Undecided {
                self.leave_open(pick.undecided_reason());
            }
        }

        for rival in entrants {
            let id = rival.offer.id;
            let is_rough = rival.run.assessment.passes() && !rival.run.measured.has_steady_state();
            if is_rough && picks.iter().any(|pick| rival.commits_less_than(pick)) {
                self.rough_rival.get_or_insert(id);
                self.leave_open(Some(DoubtKind::TooShort));
            }
            if rival.decision() == Decision::Undecided
                && offers.iter().all(|offer| offer.id != id)
                && rival.would_win(offers, &picks)
            {
                self.undecided_rivals.push(id);
                self.leave_open(rival.undecided_reason());
            }
        }
        if Recommendation::new(offers, Bills::Possible).is_some_and(|other| other.ids() != ids) {
            self.leave_open(Some(DoubtKind::CloseCosts));
        }
    }

    /// The first reason counts.
    fn leave_open(&mut self, reason: Option<DoubtKind>) {
        self.decision = Decision::Undecided;
        self.undecided_reason = self.undecided_reason.or(reason);
    }
}

fn passing_offers(entrants: &[Entrant]) -> Vec<Offer> {
    let mut passing: Vec<_> = entrants.iter().collect();
    passing.retain(|entrant| entrant.run.assessment.passes());
    if !passing.iter().all(|entrant| entrant.is_cut_short(entrants)) {
        passing.retain(|entrant| !entrant.is_cut_short(entrants));
    }
    // Of equals, the first is taken, and our client has the only steady cost on a store.
    passing.sort_by_key(|entrant| entrant.run.info.spec.queue().is_none());
    passing
        .iter()
        .map(|entrant| entrant.offer.clone())
        .collect()
}
