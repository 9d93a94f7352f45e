//! What runs report and store: the events of roles, results, records and their files. Each has a
//! single type, which is used both to write and to read it.

pub(crate) mod attempt;
pub(crate) mod bandwidth;
pub(crate) mod cause;
pub(crate) mod cost;
pub(crate) mod events;
pub(crate) mod experiment;
pub(crate) mod files;
pub(crate) mod fleet;
pub(crate) mod groups;
pub(crate) mod hosts;
pub(crate) mod kafka_limits;
pub(crate) mod lease;
pub(crate) mod machine;
pub(crate) mod old_causes;
pub(crate) mod read_error;
pub(crate) mod record;
pub(crate) mod result;
pub(crate) mod run_result;
pub(crate) mod scope;
pub(crate) mod settings;
pub(crate) mod sweep;
pub(crate) mod timeline;
mod upgrade;

pub(crate) use attempt::Attempt;
pub(crate) use experiment::{Experiment, Figures, Finder, read_record};
pub(crate) use run_result::{Interval, RunResult};
