//! Calculates what a workload costs: its traffic, its bill, the same topic on Kafka, and possible
//! savings. The types that result files store are in `model/cost`. docs/cost.md has the method.

mod bill;
pub(super) mod commits;
mod counted;
pub(super) mod deployment;
mod footprint;
pub(super) mod kafka;
mod projection;
pub(super) mod saving;
pub(super) mod time;
mod traffic;

pub(crate) use counted::steady_cost;
pub(crate) use deployment::Deployment;
pub(crate) use footprint::{Footprint, Stored};
pub(crate) use saving::{Change, Saving};
pub(crate) use traffic::Traffic;
