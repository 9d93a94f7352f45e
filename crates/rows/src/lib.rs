//! Rows of a Delta Lake table, without I/O: the [`Schema`], rows from JSON lines, [`Value`]s and
//! Arrow batches ([`RowBuilder`]), rows as JSON lines ([`write_json`]), and the [`Stats`] of a data
//! file. A [`Sample`] proposes a schema.
//!
//! A row is refused unless each of its values fits its column exactly. The rules are the same for
//! every source of rows. Only the last digit of a `float` or `double` may be rounded. Arrow's JSON
//! reader and casts are not used, since they turn `1.9` into `1`, shift times and match the fields
//! of structs by position.
//!
//! Metadata lets a column accept more values: `s3mq.epoch` reads numbers as times since 1970 in
//! `seconds`, `milliseconds`, `microseconds` or `nanoseconds`, `s3mq.truncate` cuts times off at
//! the microsecond, and `s3mq.json` stores any value as JSON in a string.
//!
//! ```
//! use s3mq_rows::{RowBuilder, Schema, write_json};
//!
//! let schema = Schema::from_json(r#"{"type": "struct", "fields": [{"name": "price", "type": "decimal(10,2)"}]}"#)?;
//! let mut rows = RowBuilder::new(&schema);
//! rows.push_json(br#"{"price": 12.5}"#)?;
//! assert!(rows.push_json(br#"{"price": 1.239}"#).is_err());
//!
//! let mut line = Vec::new();
//! write_json(&rows.finish(), 0, &mut line);
//! assert_eq!(line, br#"{"price":12.50}"#);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod builder;
mod column;
mod conform;
mod error;
mod json;
mod number;
mod partition;
mod room;
mod sample;
mod schema;
mod stats;
mod time;
mod value;

pub use builder::{RowBuilder, bytes};
pub use error::{RowError, SchemaError};
#[doc(hidden)]
pub use json::key_in_json;
pub use json::{keys, write_json};
pub use sample::{Guess, Proposal, Sample};
pub use schema::{ColumnMapping, Declared, MAX_DEPTH, Schema};
pub use stats::Stats;
pub use value::Value;
