//! A sweep as gates and answers see it: the stored results of one command in one directory, with
//! their objective, their names, and what a search has found. A rate passes if it is sustained and
//! meets the objective.

use std::path::PathBuf;

use crate::base::units::Rate;
use crate::judge::assessment::Decision;
use crate::judge::doubt::DoubtKind;
use crate::judge::run::Run;
use crate::judge::search::{Found, Search};
use crate::results::experiment::Experiment;
use crate::results::record::Record;
use crate::results::result::Outcome;
use crate::results::run_result::RunResult;
use crate::results::sweep::StoredSweep;
use crate::spec::assertion::Assertion;
use crate::spec::info::RunInfo;
use crate::spec::variant::{Variant, distinct};

#[derive(Clone)]
pub(crate) struct Sweep {
    pub(crate) directory: PathBuf,
    /// The name that distinguishes this sweep from the others.
    pub(crate) name: String,
    /// Whether the name begins with the commit interval.
    pub(crate) is_named_by_interval: bool,
    /// What an answer's sentences and rows call this sweep; `None` if it needs no name there.
    pub(crate) label: Option<String>,
    /// The name that repeated runs share: that of the directory that the user gave, or of the
    /// setting in which they differ from other runs.
    pub(crate) set: String,
    /// The index of the family of sweeps that are alike, such as the runs of a set.
    pub(crate) family: usize,
    /// The results that an answer shows, lowest rate first; never empty. They include the figures
    /// so far of an interrupted run.
    pub(crate) rates: Vec<Run>,
    /// The finished runs alone, for gates.
    pub(crate) finished: Vec<Run>,
    pub(crate) variant: Variant,
    /// What a search for the capacity has found.
    pub(crate) capacity: Option<Found>,
    /// Whether each rate is the worst of several repeated runs.
    pub(crate) has_worst_runs: bool,
    /// Notes on the sweep's directory, such as on rates that were not finished.
    pub(crate) notes: Vec<String>,
}

impl Sweep {
    /// The sweeps of an experiment that have figures, still without names.
    pub(super) fn all_of(experiment: &Experiment) -> Vec<Self> {
        let sweeps = experiment.sweeps.iter();
        sweeps
            .map(|stored| Self::of(stored, &experiment.record))
            .collect()
    }

    /// A stored sweep of the command that has this `record`, still without names.
    pub(super) fn of(stored: &StoredSweep, record: &Record) -> Self {
        let goals = record.goals();
        let judge = |result: &RunResult| Run::new(result.clone(), &goals);
        let mut sweep = Self::new(stored.rates.iter().map(judge).collect());
        sweep.directory.clone_from(&stored.directory);
        if stored.has_interrupted_run {
            sweep.finished = stored.finished.iter().map(judge).collect();
        }
        sweep.notes.clone_from(&stored.notes);
        sweep.capacity = Search::replay(&stored.attempts);
        sweep
    }

    /// A sweep of these finished runs, still without names. There must be at least one.
    pub(crate) fn new(rates: Vec<Run>) -> Self {
        Self {
            directory: PathBuf::new(),
            name: String::new(),
            is_named_by_interval: false,
            label: None,
            set: String::new(),
            family: 0,
            variant: rates[0].info.origin.variant.clone(),
            finished: rates.clone(),
            rates,
            capacity: None,
            has_worst_runs: false,
            notes: Vec::new(),
        }
    }

    pub(crate) fn label(&self) -> Option<&str> {
        self.label.as_deref()
    }

    /// A copy whose findings don't name it.
    pub(crate) fn unlabelled(&self) -> Self {
        Self {
            label: None,
            ..self.clone()
        }
    }

    pub(crate) fn runs(&self) -> impl Iterator<Item = &Run> {
        self.rates.iter()
    }

    pub(crate) fn run_at(&self, rate: Rate) -> Option<&Run> {
        self.runs().find(|run| run.rate() == rate)
    }

    /// The settings of the lowest rate.
    pub(crate) fn info(&self) -> &RunInfo {
        &self.rates[0].info
    }

    /// A sweep that leaves out a part of the topic is shown only for reference.
    pub(crate) fn carries_topic(&self) -> bool {
        self.info().spec.left_out().is_empty()
    }

    /// Whether the exit code may go by this sweep. Kafka beside a store is only a reference too.
    pub(crate) fn is_alternative(&self) -> bool {
        self.variant.is_gated() && self.carries_topic()
    }

    pub(crate) fn objective(&self) -> &[Assertion] {
        &self.first().objective
    }

    /// The name that this sweep shares with its repetitions: that of its set, followed by its
    /// variant if the set has several.
    pub(crate) fn series(&self, sweeps: &[Self]) -> String {
        let own_set = sweeps.iter().filter(|sweep| sweep.set == self.set);
        if span_variants(own_set.map(Self::info)) {
            format!("{}, {}", self.set, self.info().origin.variant)
        } else {
            self.set.clone()
        }
    }

    /// The result of the lowest rate.
    pub(crate) fn first(&self) -> &Run {
        &self.rates[0]
    }

    /// The name of this sweep's run at `rate`, among the runs of all `sweeps`.
    pub(crate) fn name_of_run(&self, sweeps: &[Self], rate: Rate) -> String {
        let rate = rate.grouped();
        if sweeps.len() == 1 {
            return format!("{rate}/s");
        }
        format!("{rate}/s, {}", self.full_name())
    }

    /// The name for places where a bare "100 ms" would look like a latency.
    pub(crate) fn full_name(&self) -> String {
        if self.is_named_by_interval {
            return format!("commit interval {}", self.name);
        }
        self.name.clone()
    }

    /// `name`, with the name of this sweep before it if there are several sweeps.
    pub(crate) fn name_of(&self, sweeps: &[Self], name: &str) -> String {
        if sweeps.len() > 1 {
            format!("{}: {name}", self.name)
        } else {
            name.to_owned()
        }
    }

    pub(crate) fn passes_at(&self, rate: Rate) -> bool {
        self.run_at(rate).is_some_and(|run| run.assessment.passes())
    }

    /// Whether the run of this rate meets the given conditions, but isn't sustained.
    pub(crate) fn fails_despite_objective(&self, rate: Rate) -> bool {
        self.run_at(rate)
            .is_some_and(|run| run.assessment.fails_despite_objective())
    }

    /// The highest rate up to which all rates pass. A pass above a failure doesn't count.
    pub(crate) fn highest_passed(&self) -> Option<&Run> {
        let runs = self.runs();
        runs.take_while(|run| run.assessment.passes()).last()
    }

    /// The lowest rate that doesn't pass.
    pub(crate) fn first_failed(&self) -> Option<&Run> {
        self.runs().find(|run| !run.assessment.passes())
    }

    /// The rate that this sweep's verdict is about.
    pub(crate) fn deciding_run(&self) -> &Run {
        self.highest_passed().unwrap_or(self.first())
    }

    /// Whether this sweep meets the objective up to the rate of `run`. That is undecided if any
    /// lower rate is.
    pub(crate) fn decision_up_to(&self, run: &Run) -> Decision {
        let decision = run.assessment.decision();
        if decision == Decision::Met && self.undecided_reason_up_to(run.rate()).is_some() {
            return Decision::Undecided;
        }
        decision
    }

    /// Why the highest undecided run up to this rate is undecided; `None` if there is no such run.
    pub(crate) fn undecided_reason_up_to(&self, rate: Rate) -> Option<DoubtKind> {
        let runs = self.runs().filter(|run| run.rate() <= rate);
        runs.filter_map(|run| run.assessment.undecided_reason())
            .last()
    }

    /// Whether the verdict depends on a bill that omits the requests of polling. Two bills matter:
    /// the bill of the highest passing rate, and the bill of the next rate if that rate is too
    /// expensive.
    pub(crate) fn relies_on_a_bill_without_polls(&self) -> bool {
        if let Some(run) = self.highest_passed()
            && run.tariff.bill_lacks_polls(&run.measured)
        {
            return true;
        }
        self.first_failed().is_some_and(|run| {
            run.assessment.is_too_expensive() && run.tariff.bill_lacks_polls(&run.measured)
        })
    }

    /// Whether every committed message arrived, once and in order.
    pub(crate) fn has_delivered_everything(&self) -> bool {
        self.runs().all(|run| {
            let outcome = run.outcome();
            let is_intact = matches!(outcome, Outcome::Sustained | Outcome::Degrading);
            is_intact && !run.measured.consumer.lost_is_incomplete()
        })
    }
}

/// Whether these runs cover more than one variant of a bench.
pub(crate) fn span_variants<'a>(runs: impl IntoIterator<Item = &'a RunInfo>) -> bool {
    let variants = runs.into_iter().map(|info| &info.origin.variant);
    distinct(variants.filter(|variant| !variant.is_empty())).len() > 1
}
