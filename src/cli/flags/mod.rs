//! The groups of flags that several commands share, and the code that reads what they name.

pub(super) mod checkpoints;
pub(super) mod client;
pub(super) mod faults;
pub(super) mod role;
pub(super) mod schema;
pub(super) mod store_model;
pub(super) mod stored_payload;
pub(super) mod stored_results;
pub(super) mod transport;
