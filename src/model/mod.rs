//! What a run is, what a role is told, what it reports, and the results. Each is written and read
//! by the same type.

pub(crate) mod bandwidth;
pub(crate) mod config;
pub(crate) mod cost;
pub(crate) mod events;
pub(crate) mod fleet;
pub(crate) mod groups;
pub(crate) mod json;
pub(crate) mod kafka;
pub(crate) mod lease;
pub(crate) mod result;
pub(crate) mod role;
pub(crate) mod settings;
pub(crate) mod store;
#[cfg(test)]
pub(crate) mod tests;
mod text;
pub mod units;
pub(crate) mod workload;
