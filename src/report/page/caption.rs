//! The caption of a chart that is exported as a standalone image. The answer explains only the
//! message rates that decide its verdict, but a chart shows all rates, so its caption covers all.

use crate::analysis::{ResultSet, RunVerdict, Sweep};
use crate::measure::is_supported;
use crate::model::amounts::latency;
use crate::model::result::{Outcome, StepReport};
use crate::system::machine::MachineLoad;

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
    applies: fn(&Sweep, &StepReport) -> bool,
}

const WARNINGS: [Warning; 10] = [
    Warning {
        words: "Lossy, since messages were lost, duplicated or reordered",
        applies: |_, step| RunVerdict::of(step) == RunVerdict::Lossy,
    },
    Warning {
        words: "Not sustained",
        applies: |_, step| RunVerdict::of(step) == RunVerdict::NotSustained,
    },
    Warning {
        words: "Undecided",
        applies: |_, step| matches!(RunVerdict::of(step), RunVerdict::Undecided(_)),
    },
    Warning {
        words: "A consumer never caught up, so the latency is unknown",
        applies: |_, step| step.verdict.outcome == Outcome::Collapsed,
    },
    Warning {
        words: "Too few messages to show the run's p99",
        applies: |_, step| lacks_messages(step, 99.0) && !lacks_messages(step, 50.0),
    },
    Warning {
        words: "Too few messages to show the run's p50 or p99",
        applies: |_, step| lacks_messages(step, 50.0),
    },
    Warning {
        words: "Too short to show whether the backlog grows",
        applies: |_, step| step.tentative,
    },
    Warning {
        words: "The measuring machine may be the limit",
        applies: |sweep, step| sweep.context.assess(step).is_machine_limited(),
    },
    Warning {
        words: "Other programs overloaded the machine",
        applies: |_, step| step.has_host_with(MachineLoad::is_overloaded_by_others),
    },
    Warning {
        words: "Kafka's client or a quota held messages back",
        applies: |_, step| !step.kafka_limits.is_empty(),
    },
];

/// Whether the charts leave out a percentile because too few messages lie beyond it. A collapsed
/// rate has a warning of its own.
fn lacks_messages(step: &StepReport, percentile: f64) -> bool {
    let latency = step.consumer.latency.as_ref();
    let measured = latency.map_or(0, |latency| latency.count);
    step.verdict.outcome != Outcome::Collapsed && !is_supported(percentile, measured)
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
            .flat_map(Sweep::steps)
            .filter_map(StepReport::uncertainty_seconds);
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
        let covers = |sweep: &Sweep| sweep.steps().all(|step| (self.applies)(sweep, step));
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
            .steps()
            .filter(|step| (self.applies)(sweep, step))
            .map(|step| format!("{}/s", step.rate.grouped()))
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
