//! Private code that parses bytes and text from outside, for the fuzz targets. Not part of the
//! library's API.

pub use crate::base::measure::Percentiles;
pub use crate::base::units::{Rate, Seconds, parse_bytes, parse_ms, parse_seconds_or_none};
pub use crate::cli::fuzz::*;
pub use crate::spec::prices::Prices;
pub use crate::spec::workload::due_us;
pub use s3mq_queue::fuzz::*;
