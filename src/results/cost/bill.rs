//! The monthly bill and the requests that it is calculated from, both broken down by purpose.

use std::iter::Sum;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Load;

/// Billable requests by what they are for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Loads {
    /// The producers' requests for data files.
    pub(crate) uploads: Load,
    /// The producers' other requests: log entries, lost races, reading each other's entries, and
    /// the LISTs of group commit.
    pub(crate) commits: Load,
    /// The consumers' requests for data files.
    pub(crate) downloads: Load,
    /// The consumers' requests for the log: entries, polls and checks for gaps.
    pub(crate) finding_commits: Load,
    /// The consumers' requests for leases, cursors and members.
    pub(crate) subscriptions: Load,
}

impl Loads {
    pub(crate) fn producers(&self) -> Load {
        self.uploads + self.commits
    }

    pub(crate) fn consumers(&self) -> Load {
        self.downloads + self.finding_commits + self.subscriptions
    }

    /// The requests of all roles for data files.
    pub(crate) fn data(&self) -> Load {
        self.uploads + self.downloads
    }

    /// The requests of all roles for the log.
    pub(crate) fn log(&self) -> Load {
        self.commits + self.finding_commits
    }

    pub(crate) fn total(&self) -> Load {
        self.producers() + self.consumers()
    }

    /// Applies `convert` to each field.
    pub(crate) fn map(self, convert: impl Fn(Load) -> Load) -> Self {
        self.combine(self, |load, _| convert(load))
    }

    /// Combines each field with the same field of `other`.
    pub(crate) fn combine(self, other: Self, by: impl Fn(Load, Load) -> Load) -> Self {
        Self {
            uploads: by(self.uploads, other.uploads),
            commits: by(self.commits, other.commits),
            downloads: by(self.downloads, other.downloads),
            finding_commits: by(self.finding_commits, other.finding_commits),
            subscriptions: by(self.subscriptions, other.subscriptions),
        }
    }
}

impl Sum for Loads {
    fn sum<I: Iterator<Item = Self>>(loads: I) -> Self {
        loads.fold(Self::default(), |sum, one| sum.combine(one, |a, b| a + b))
    }
}

/// The billable requests of one producer or consumer.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct RoleLoads {
    /// Requests a second in the steady state; `None` if the run had too few batches to reach a
    /// steady state.
    pub(crate) steady: Option<Loads>,
    /// Requests a second in each third of the run; `None` without a steady state.
    pub(crate) thirds: Option<[Loads; 3]>,
    /// The cumulative requests since the process became ready. These are totals, not rates.
    pub(crate) running: Loads,
}

impl RoleLoads {
    /// Requests a second in the steady state. Falls back to the mean over a run of `seconds` if
    /// there was no steady state.
    pub(crate) fn per_second(&self, seconds: f64) -> Loads {
        match self.steady {
            Some(steady) => steady,
            None => self.running.map(|total| total * seconds.max(1e-9).recip()),
        }
    }

    /// Like `per_second`, for one third of the run.
    pub(crate) fn per_second_in(&self, third: usize, seconds: f64) -> Loads {
        match self.thirds {
            Some(thirds) => thirds[third],
            None => self.per_second(seconds),
        }
    }
}

/// US dollars a month, by what they pay for. Calls to KMS count with their requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Charges {
    /// Writing and reading data files.
    pub(crate) data: f64,
    /// Writing log entries and checkpoints, with all that producers send to do so.
    pub(crate) commits: f64,
    /// The consumers' requests for the log.
    pub(crate) finding_commits: f64,
    /// Leases, cursors and members.
    pub(crate) subscriptions: f64,
    /// The rounds of retention on a table as old as the retention; calculated.
    pub(crate) retention: f64,
    /// Data files, log entries and checkpoints.
    pub(crate) storage: f64,
    /// The store's machines, if they are the user's own.
    pub(crate) machines: f64,
}

impl Charges {
    /// Each charge with its display name.
    pub(crate) fn named(&self) -> [(&'static str, f64); 7] {
        [
            ("data", self.data),
            ("commits", self.commits),
            ("finding commits", self.finding_commits),
            ("subscriptions", self.subscriptions),
            ("retention", self.retention),
            ("storage", self.storage),
            ("machines", self.machines),
        ]
    }

    pub(crate) fn total(&self) -> f64 {
        self.named().iter().map(|(_, usd)| usd).sum()
    }
}

/// What a month costs on a store, in US dollars.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Bill {
    /// The sum of `parts`.
    pub(crate) usd_per_month: f64,
    /// What the bill pays for.
    pub(crate) parts: Charges,
    /// The minimum cost at this commit interval: a PUT of each data file, one commit an interval,
    /// the consumers' GETs of both, and the storage of the data files.
    pub(crate) floor: Charges,
    /// The requests of all consumers in a month without messages; calculated.
    pub(crate) idle_usd_per_month: f64,
}

impl Bill {
    /// The part of the bill that is for requests of any kind.
    pub(crate) fn requests_usd(&self) -> f64 {
        (self.usd_per_month - self.parts.storage - self.parts.machines).max(0.0)
    }
}
