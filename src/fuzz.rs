//! Private code that parses bytes and text from outside, for the fuzz targets. Not part of the
//! library's API.

pub use crate::cli::fuzz::*;
pub use crate::model::workload::due_us;
pub use s3mq_queue::fuzz::*;
