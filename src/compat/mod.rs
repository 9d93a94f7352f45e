//! Maps the options and the library API of earlier releases to the current release
//! (`docs/compatibility.md`). Only `lib.rs` and `cli` import this module. The rest of the crate
//! uses only the current names and types.

pub mod config;
pub mod consumer;
mod errors;
pub mod events;
mod flags;
pub(crate) mod names;
pub mod producer;
pub mod report;
