//! Reads and writes rows as JSON lines. Every row survives a round trip.
//!
//! The reader knows only the syntax of JSON. It hands each value to its column, which decides
//! whether the value fits. Splitting the input into lines is left to the caller.

mod read;
mod write;

pub(crate) use self::read::untyped::{is_valid, number, read_untyped};
pub(crate) use self::read::{read, without_bom};
pub use self::write::{key_in_json, keys, write_json};
