//! Evaluates results: the answer that a sweep gives, assertions, comparisons, the search for the
//! capacity, and reading results back from the files of a bench. Nothing here depends on a running
//! bench, so old results are evaluated in the same way.

mod answer;
mod assertion;
mod assessment;
mod blame;
mod catch_up;
mod compare;
mod context;
mod costs;
mod example_programs;
mod experiment;
mod figure;
#[cfg(test)]
pub(crate) mod fixtures;
mod floor;
mod machine;
mod marks;
mod naming;
mod notes;
mod objective;
pub(crate) mod ownership;
mod rate_result;
mod read_error;
mod result_set;
mod search;
mod settings;
pub(crate) mod timeline;
mod variants;
mod welch;
mod workload;

pub(crate) use answer::{
    Answer, CostBars, PlanAnswer, PlannedRate, Sentences, Table, cheapest, cost_basis,
};
pub(crate) use assertion::{Assertion, misleading_pass, objective_in_words, parse_objective};
pub(crate) use assessment::{Assessment, Check, Decision, failed_assertions};
pub(crate) use catch_up::CatchUp;
pub(crate) use compare::{Comparison, Limit, RunCount, RunSet, fail_on_message};
pub(crate) use context::{RunContext, interval_name};
pub(crate) use example_programs::ExamplePrograms;
pub(crate) use experiment::{
    Completion, Experiment, Figures, Finder, StoredSweep, Unfinished, read_record,
};
pub(crate) use figure::latency;
pub(crate) use machine::machine_limits;
pub(crate) use marks::{interval_in_words, latency_mark, marked_latency, marked_requests};
pub(crate) use naming::MAX_NAME_CHARS;
pub(crate) use notes::notes;
pub(crate) use ownership::rates_in;
pub(crate) use rate_result::{Interval, RateResult, Upgrade};
pub(crate) use read_error::ReadError;
pub(crate) use result_set::{Kind, ResultSet, Sweep};
pub(crate) use search::{Attempt, Found, Search};
pub(crate) use settings::{MissingFields, Settings, option_of_setting};
