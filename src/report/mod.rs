//! Shows results to people and to other programs: as tables, summaries, Markdown and an HTML page.

pub(crate) mod answer;
mod calls;
mod cells;
mod colour;
mod cost_table;
mod dry_run;
pub(crate) mod findings;
mod intervals_csv;
mod log_age_table;
pub(crate) mod markdown;
pub(crate) mod page;
mod plan_details;
pub(crate) mod queue_text;
mod short_answer;
mod summary_csv;
mod sweep_notes;
mod table;
#[cfg(test)]
mod tests;

pub(crate) use colour::with_colour;
pub(crate) use dry_run::DryRun;
pub(crate) use intervals_csv::intervals_csv;
pub(crate) use plan_details::plan_details;
pub(crate) use short_answer::{plan_answer, short_answer};
pub(crate) use summary_csv::{SummedSweep, summary_csv, summary_json, summary_of_variants};
pub(crate) use table::{text_table, text_table_pointing_to};
