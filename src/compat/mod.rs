//! What earlier releases wrote and offered, and how it maps to this one (`docs/compatibility.md`).
//! Only `lib.rs` and `cli` import it; the rest of the crate knows only the present names and types.

pub mod config;
pub mod consumer;
mod errors;
pub mod events;
pub(crate) mod formats;
pub(crate) mod names;
pub mod producer;
pub mod report;
