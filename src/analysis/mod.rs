//! Evaluates results in three steps: `results` reads them, `judge` draws a conclusion, and `answer`
//! puts that conclusion into words. Nothing here depends on a running bench, so old results are
//! evaluated in the same way.

mod answer;
mod judge;
pub(crate) mod results;

pub(crate) use answer::aging::aging_clause;
pub(crate) use answer::example_programs::ExamplePrograms;
pub(crate) use answer::marks::{interval_in_words, marked_latency};
pub(crate) use answer::notes::notes;
pub(crate) use answer::{
    Answer, Content, Detail, PlanAnswer, PlannedRate, Table, Tone, cost_basis,
};
pub(crate) use judge::assertion::objective_in_words;
pub(crate) use judge::assessment::{Assessment, Decision, RunVerdict, failed_assertions, reasons};
pub(crate) use judge::catch_up::CatchUp;
pub(crate) use judge::compare::{Comparison, Limit, RunCount, RunSet, fail_on_message};
pub(crate) use judge::context::{RunContext, interval_name};
pub(crate) use judge::machine::machine_limits;
pub(crate) use judge::marks::latency_mark;
pub(crate) use judge::naming::MAX_NAME_CHARS;
pub(crate) use judge::result_set::{Kind, ResultSet};
pub(crate) use judge::search::{Found, Search};
pub(crate) use judge::sweep::Sweep;
pub(crate) use results::attempt::Attempt;
pub(crate) use results::experiment::{Experiment, Figures, Finder, read_record};
pub(crate) use results::read_error::ReadError;
pub(crate) use results::run_result::{Interval, RunResult};
