//! Rows as JSON lines. What is written is read back as the same row.

mod read;
mod write;

pub use self::read::is_blank;
pub(crate) use self::read::{read, without_bom};
pub use self::write::{keys, write_json};
