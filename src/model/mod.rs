//! The data model: a run's configuration, the instructions and reports of its roles, and its
//! results. Each of these has a single type, which is used both to write and to read it.

pub(crate) mod amounts;
pub(crate) mod assertion;
pub(crate) mod bandwidth;
pub(crate) mod cause;
pub(crate) mod client;
pub(crate) mod config;
pub(crate) mod cost;
pub(crate) mod events;
pub(crate) mod figure;
pub(crate) mod fleet;
pub(crate) mod groups;
pub(crate) mod hosts;
pub(crate) mod info;
pub(crate) mod json;
pub(crate) mod kafka;
pub(crate) mod lease;
pub(crate) mod record;
pub(crate) mod result;
pub(crate) mod role;
pub(crate) mod run;
pub(crate) mod settings;
pub(crate) mod store;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod text;
pub mod units;
pub(crate) mod variant;
pub(crate) mod workload;
