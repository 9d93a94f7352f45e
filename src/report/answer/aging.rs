//! Says how much the commits of a client that ages have slowed during its runs. The sentences give
//! what was measured, and predict nothing.

use super::findings::Findings;
use super::wording::sentence;
use crate::base::amounts::latency;
use crate::base::measure::Aging;
use crate::base::units::grouped;
use crate::judge::sweep::Sweep;
use crate::results::result::StepReport;
use crate::spec::client::Client;

const ADVICE: &str = "A longer log may be slower; measure one with --preload-versions.";
const ON_COST: &str = "The cost of deltalake is that of this run's pace.";

/// A run of a client that ages.
struct AgingRun<'a> {
    sweep: &'a Sweep,
    step: &'a StepReport,
}

impl<'a> AgingRun<'a> {
    fn all_in(sweeps: &'a [Sweep]) -> Vec<Self> {
        let mut runs = Vec::new();
        for sweep in sweeps {
            for run in sweep.runs().filter(|run| run.measured.ages()) {
                runs.push(Self {
                    sweep,
                    step: &run.measured,
                });
            }
        }
        runs
    }

    /// A key that is highest for the run that slowed most. A run that can't tell comes last.
    fn rank(&self) -> impl Ord + use<> {
        let aging = self.step.aging.as_ref();
        let aging = aging.filter(|aging| !aging.has_slowed_with_store());
        aging.map(|aging| (aging.has_slowed(), (aging.slowdown() * 1e3) as u64))
    }

    /// The rate, with the sweep's name if the client alone doesn't identify the sweep.
    fn name(&self, sweeps: &[Sweep]) -> String {
        let aging_sweeps = sweeps.iter().filter(|sweep| sweep.first().measured.ages());
        if aging_sweeps.count() == 1 {
            return format!("{}/s", self.step.rate.grouped());
        }
        self.sweep.name_of_run(sweeps, self.step.rate)
    }
}

impl Findings {
    /// Gives the short answer the run that slowed most, and the report all runs.
    pub(super) fn add_aging(&mut self, sweeps: &[Sweep]) {
        let runs = AgingRun::all_in(sweeps);
        let Some(first) = runs.first() else {
            return;
        };

        self.aging = aging_paragraph(sweeps);
        if first.sweep.first().shows_dollars
            && let Some(paragraph) = &mut self.aging
        {
            *paragraph += &format!(" {ON_COST}");
        }

        // The choice doesn't depend on a client that is shown only for reference.
        if runs.iter().all(|run| !run.sweep.carries_topic())
            && let Some(paragraph) = self.aging.take()
        {
            self.details.add(paragraph.trim_end_matches('.'));
        }

        if runs.len() > 1 {
            for run in &runs {
                let clause = aging_clause(run.step);
                self.details
                    .add(format!("at {}, {clause}", run.name(sweeps)));
            }
        }
        self.details.add(
            "the producer writes checkpoints in the background; a program that leaves them to its \
             commits has a higher p99",
        );
        self.details.add(format!(
            "the latencies of {} and their confidence intervals hold only for a log of this \
             length, and its cost leaves out the storage of checkpoints",
            Client::Deltalake
        ));
    }
}

/// The sentences on the run that slowed most; `None` if no run has a client that ages.
pub(super) fn aging_paragraph(sweeps: &[Sweep]) -> Option<String> {
    let runs = AgingRun::all_in(sweeps);
    let worst = runs.iter().max_by_key(|run| run.rank())?;
    let mut clause = aging_clause(worst.step);
    if runs.len() > 1 {
        clause = format!("at {}, {clause}", worst.name(sweeps));
    }
    let aging = worst.step.aging.as_ref();
    if aging.is_some_and(Aging::has_slowed_with_store) {
        return Some(sentence(&clause));
    }
    Some(format!("{} {ADVICE}", sentence(&clause)))
}

/// Says how the commits of one run changed, and at which length of the log.
pub(crate) fn aging_clause(step: &StepReport) -> String {
    let client = Client::Deltalake;
    let Some(aging) = &step.aging else {
        let mut clause = format!(
            "the run was too short to tell whether {client}'s commits slow, which takes two \
             checkpoint intervals"
        );
        if let Some(version) = step.consumer.last_version {
            clause += &format!("; its log reached version {}", grouped(version));
        }
        return clause;
    };

    let early = latency(aging.early.commit_time.p50_us as f64 / 1e6);
    let late = latency(aging.late.commit_time.p50_us as f64 / 1e6);
    if aging.has_slowed_with_store() {
        return format!(
            "the median commit of {client} slowed from {early} to {late} during the run, but the \
             store's answers to PUTs slowed too, so the run doesn't show why"
        );
    }

    let change = if aging.has_slowed() {
        format!("became {:.1} times as slow", aging.slowdown())
    } else {
        "didn't clearly slow".to_owned()
    };
    format!(
        "the commits of {client} {change} during the run: the median took {early} with a log of \
         about {} versions, and {late} with about {}",
        grouped(aging.early.versions),
        grouped(aging.late.versions),
    )
}
