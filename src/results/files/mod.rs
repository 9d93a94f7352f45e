//! A run's own files, which the measuring writes and the reporting reads. A file without `.partial`
//! is always whole ([`PartialFile`]).

mod hlog;
pub(crate) mod ownership;
mod partial;
mod rate_csv;
mod rate_json;

pub(crate) use hlog::{Hlog, HlogRun, HlogSum, SumError, latencies_of_log, read_run_comment};
pub(crate) use partial::{PartialFile, prepare_file};
pub(crate) use partial::{
    finish_partial, lock_directory, partial_name, prepare_directory, remove_if_exists,
    remove_with_partial,
};
pub(crate) use rate_csv::RateCsv;
pub(crate) use rate_json::rate_json;
