//! Reads the records and the results of commands.

pub(super) mod attempt;
pub(super) mod context;
pub(crate) mod experiment;
pub(super) mod naming;
pub(super) mod rate_result;
pub(super) mod read_error;
pub(super) mod settings;
pub(super) mod sweep;
pub(crate) mod timeline;
mod upgrade;
pub(super) mod workload;
