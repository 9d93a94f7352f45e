//! Reads the records and the results of commands.

pub(super) mod attempt;
pub(crate) mod experiment;
pub(super) mod read_error;
pub(super) mod run_result;
pub(super) mod scope;
pub(super) mod settings;
pub(super) mod sweep;
pub(crate) mod timeline;
mod upgrade;
