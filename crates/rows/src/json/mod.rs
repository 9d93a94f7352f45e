//! Rows as JSON lines. What is written is read back as the same row.

mod read;
mod write;

pub(crate) use self::read::untyped::{is_valid, number, read_untyped};
pub(crate) use self::read::{read, without_bom};
pub use self::write::{keys, write_json};
