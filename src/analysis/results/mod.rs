//! Reads the records and the results of commands, and arranges them as the sweeps of a report.

pub(super) mod context;
pub(super) mod experiment;
pub(super) mod naming;
pub(crate) mod ownership;
pub(super) mod rate_result;
pub(super) mod read_error;
pub(super) mod result_set;
pub(super) mod settings;
pub(super) mod sweep;
pub(crate) mod timeline;
pub(super) mod workload;
