//! Exporters: the results of a run as files and tables. A file without `.partial` is always whole
//! ([`PartialFile`]).

mod answer;
mod cells;
mod colour;
mod cost_table;
mod dry_run;
pub(crate) mod findings;
mod hlog;
mod intervals_csv;
mod log_age_table;
pub(crate) mod markdown;
pub(crate) mod page;
mod partial;
mod process_table;
pub(crate) mod queue_text;
mod rate_csv;
mod rate_json;
mod rate_table;
mod runs_table;
mod summary_csv;
mod table;
#[cfg(test)]
mod tests;

pub(crate) use answer::{plan_answer, short_answer};
pub(crate) use colour::with_colour;
pub(crate) use dry_run::DryRun;
pub(crate) use hlog::{Hlog, HlogRun, HlogSum, read_run_comment};
pub(crate) use intervals_csv::intervals_csv;
pub use partial::{PartialFile, prepare_file};
pub(crate) use partial::{
    finish_partial, lock_directory, partial_name, prepare_directory, remove_if_exists,
    remove_with_partial,
};
pub(crate) use rate_csv::RateCsv;
pub(crate) use rate_json::{rate_json, rate_json_of};
pub(crate) use summary_csv::{SummedSweep, summary_csv, summary_json, summary_of_variants};
pub(crate) use table::{text_table, text_table_pointing_to};
