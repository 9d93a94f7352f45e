//! The properties that must hold for any input that s3mq reads. Each fuzz target has a `check`,
//! which panics if a property is violated. s3mq's `tests/commands/corpus.rs` includes this file and
//! feeds the corpus to the same checks.

pub mod arguments;
pub mod entry;
pub mod faults;
pub mod memory;
pub mod message;
pub mod models;
pub mod parquet;
pub mod prices;
pub mod values;

/// Panics if an input violates a property.
pub type Check = fn(&[u8]);

/// Every target and its check.
pub const TARGETS: [(&str, Check); 8] = [
    ("arguments", arguments::check),
    ("entry", entry::check),
    ("faults", faults::check),
    ("message", message::check),
    ("models", models::check),
    ("parquet", parquet::check),
    ("prices", prices::check),
    ("values", values::check),
];

/// Whether an error message is a single line.
fn is_one_line(error: &str) -> bool {
    !error.is_empty() && !error.contains('\n')
}
