//! The caption of a chart that is exported as a standalone image. The answer explains only the
//! message rates that decide its verdict, but a chart shows all rates, so its caption covers all.

use crate::base::amounts::latency;
use crate::base::measure::is_supported;
use crate::base::system::machine::MachineLoad;
use crate::judge::{ResultSet, Run, RunVerdict, Sweep};
use crate::results::result::{Outcome, StepReport};

/// A note lists at most this many rates of a sweep, and otherwise gives their range.
const MAX_LISTED_RATES: usize = 4;

pub(super) struct Caption {
    /// The paragraphs that say what was measured.
    pub(super) setting: Vec<String>,
    /// The paragraphs that say which rates are in doubt, and where the results come from.
    pub(super) notes: Vec<String>,
}

/// A warning in a chart's caption, with a predicate that selects the runs it applies to.
struct Warning {
    words: &'static str,
    applies: fn(&Run) -> bool,
}

const WARNINGS: [Warning; 10] = [
    Warning {
        words: "Lossy, since messages were lost, duplicated or reordered",
        applies: |run| run.verdict == RunVerdict::Lossy,
    },
    Warning {
        words: "Not sustained",
        applies: |run| run.verdict == RunVerdict::NotSustained,
    },
    Warning {
        words: "Undecided",
        applies: |run| matches!(run.verdict, RunVerdict::Undecided(_)),
    },
    Warning {
        words: "A consumer never caught up, so the latency is unknown",
        applies: |run| run.outcome() == Outcome::Collapsed,
    },
    Warning {
        words: "Too few messages to show the run's p99",
        applies: |run| lacks_messages(&run.measured, 99.0) && !lacks_messages(&run.measured, 50.0),
    },
    Warning {
        words: "Too few messages to show the run's p50 or p99",
        applies: |run| lacks_messages(&run.measured, 50.0),
    },
    Warning {
        words: "Too short to show whether the backlog grows",
        applies: |run| run.measured.tentative,
    },
    Warning {
        words: "The measuring machine may be the limit",
        applies: |run| run.assessment.is_machine_limited(),
    },
    Warning {
        words: "Other programs overloaded the machine",
        applies: |run| {
            run.measured
                .has_host_with(MachineLoad::is_overloaded_by_others)
        },
    },
    Warning {
        words: "Kafka's client or a quota held messages back",
        applies: |run| !run.measured.kafka_limits.is_empty(),
    },
];

/// Whether the charts leave out a percentile because too few messages lie beyond it. A collapsed
/// rate has a warning of its own.
fn lacks_messages(run: &StepReport, percentile: f64) -> bool {
    let latency = run.consumer.latency.as_ref();
    let measured = latency.map_or(0, |latency| latency.count);
    run.verdict.outcome != Outcome::Collapsed && !is_supported(percentile, measured)
}

impl Caption {
    pub(super) fn new(results: &ResultSet) -> Self {
        let sweeps = &results.sweeps;
        let mut notes: Vec<_> = WARNINGS
            .iter()
            .filter_map(|warning| warning.note(sweeps))
            .collect();
        let margins = sweeps
            .iter()
            .flat_map(Sweep::runs)
            .filter_map(|run| run.measured.uncertainty_seconds());
        if let Some(seconds) = margins.reduce(f64::max) {
            notes.push(format!(
                "The hosts' clocks may shift a latency by ± {}.",
                latency(seconds)
            ));
        }
        notes.extend(results.origins());
        Self {
            setting: results.setting(),
            notes,
        }
    }
}

impl Warning {
    /// A sentence that names the rates to which the warning applies; `None` if there are none.
    fn note(&self, sweeps: &[Sweep]) -> Option<String> {
        let covers = |sweep: &Sweep| sweep.runs().all(|run| (self.applies)(run));
        if sweeps.iter().all(covers) {
            return Some(format!("{}.", self.words));
        }
        let mut places = Vec::new();
        for sweep in sweeps {
            let Some(rates) = self.rates_in_words(sweep) else {
                continue;
            };
            if sweeps.len() > 1 {
                places.push(format!("{rates} ({})", sweep.name));
            } else {
                places.push(rates);
            }
        }
        if places.is_empty() {
            return None;
        }
        Some(format!("{}: {}.", self.words, places.join("; ")))
    }

    fn rates_in_words(&self, sweep: &Sweep) -> Option<String> {
        let rates: Vec<_> = sweep
            .runs()
            .filter(|run| (self.applies)(run))
            .map(|run| format!("{}/s", run.rate().grouped()))
            .collect();
        match rates.as_slice() {
            [] => None,
            [first, .., last] if rates.len() > MAX_LISTED_RATES => {
                Some(format!("{} rates from {first} to {last}", rates.len()))
            }
            _ => Some(rates.join(", ")),
        }
    }
}
