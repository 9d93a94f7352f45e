//! `s3mq plan`.

use std::path::{Path, PathBuf};

use clap::Arg;
use serde::Serialize;

use super::SetupArgs;
use super::setup::Setup;
use super::sweep_args::SweepArgs;
use crate::base::exit::{Exit, Failure};
use crate::cli::declarations::declaration_of;
use crate::cli::parsing::given_options::GivenOptions;
use crate::console::terminal::{self, eprint_warning, print_styled, print_verbatim};
use crate::cost::plan::{BreakEven, RatePlan};
use crate::cost::{Cheaper, Recommendation};
use crate::report::answer::{PlanAnswer, PlannedRate};
use crate::report::page::PlanChart;
use crate::report::{plan_answer, plan_details};
use crate::results::files::{PartialFile, prepare_file};
use crate::spec::kafka::Property;
use s3mq_queue::DataCompression;

/// Estimate a topic's monthly cost on a store and on Kafka, without contacting either
///
/// It takes those options of `s3mq bench` that can change a plan, and skips the other entries of a
/// --config file. --vary also takes `prices`. To see what a bench itself would take, use
/// `s3mq bench --dry-run`.
#[derive(Debug, clap::Args)]
#[command(
    override_usage = "s3mq plan [OPTIONS] --rate <PER_SECOND>",
    args = options_of_setup(),
    mut_arg("verbose", |option| option.help(VERBOSE_HELP)),
    mut_arg("run", |option| option.help(RUN_HELP)),
    mut_arg("seconds_to_stream", |option| option.help(DURATION_HELP)),
    mut_arg("json", |option| option.help(JSON_HELP))
)]
pub(crate) struct PlanArgs {
    /// Draw the monthly cost of the store and of Kafka against the throughput
    #[arg(long, value_name = "FILE.svg")]
    chart: Option<PathBuf>,

    #[command(flatten)]
    sweep: SweepArgs,
}

const VERBOSE_HELP: &str = "Also print the bill's parts, the stored bytes and all assumptions";
const RUN_HELP: &str = "The path of a bench with workers. Its bucket stands in for --bucket";
const DURATION_HELP: &str =
    "The length of a bench's run, for the fields of --json that describe it";
const JSON_HELP: &str = "Write one line of JSON for each rate and variant to standard output; \
                         other output goes to standard error";

/// The options of a run's setup that the declarations give to a plan.
fn options_of_setup() -> Vec<Arg> {
    let definition = SetupArgs::definition();
    let options = definition.get_arguments();
    options
        .filter(|option| declaration_of(option).is_taken_by("plan"))
        .cloned()
        .collect()
}

/// What `--json` prints for each rate.
#[derive(Serialize)]
struct JsonLine<'a> {
    #[serde(flatten)]
    rate: &'a RatePlan,
    break_even: Option<BreakEven>,
    cheaper: Option<Cheaper>,
    choice: serde_json::Value,
}

/// Makes a plan for each variant, and prints one answer.
pub(crate) fn plan(args: &PlanArgs, given: &GivenOptions) -> Result<Exit, Failure> {
    let chart = &args.chart;
    if let Some(file) = chart {
        check_chart_name(file)?;
    }
    let setup = args.resolve(given)?;
    let objective = args.sweep.objective.all();
    let plans = setup.plans(&objective)?;
    let mut answer = PlanAnswer::new(&plans, &objective)
        .ok_or_else(|| Failure::usage("there is nothing to plan; give --rate"))?;
    answer.is_verbose = setup.args().verbose;
    answer.dropped_settings = &given.dropped;
    setup.warn_of_repeated_records();
    warn_of_kafkas_codec(&setup);
    if let Some(file) = chart {
        write_chart(file, &answer, &setup)?;
    }

    if setup.config().output.json {
        terminal::reserve_stdout_for_json();
        for planned in PlannedRate::all(&plans, &objective) {
            terminal::print_json(&JsonLine {
                rate: planned.rate,
                break_even: planned.plan.break_even,
                cheaper: planned.cheaper(),
                choice: Recommendation::to_json(planned.recommendation().as_ref()),
            });
        }
    }
    print_styled(&plan_answer(&answer));
    if answer.is_verbose {
        print_verbatim("");
        print_verbatim(plan_details(&plans).trim_end());
    }
    if let Some(file) = chart {
        print_verbatim(&format!("Chart: {}", file.display()));
    }
    Ok(Exit::Ok)
}

impl PlanArgs {
    /// Makes the settings of all variants, with the prices that a bench would use.
    fn resolve(&self, given: &GivenOptions) -> Result<Setup, Failure> {
        let mut setup = self.sweep.resolve(given, 1)?;
        for variant in &mut setup.variants {
            variant.price_without_requests()?;
            variant.calculate_fit(|_| {
                Err(Failure::usage(
                    "without measuring, --commit-interval fit needs the store's times; give \
                     --store-model s3-standard, or an interval",
                ))
            })?;
        }
        Ok(setup)
    }
}

/// Warns if only Kafka's client is told to compress, since it takes a run to count those bytes.
fn warn_of_kafkas_codec(setup: &Setup) {
    let mut properties = setup.args().transport.kafka.all_properties();
    let has_codec = properties.any(Property::sets_codec);
    if has_codec && setup.config().info.spec.topic.compression == DataCompression::None {
        eprint_warning(
            "a plan ignores Kafka's compression.type; give --data-compression, which counts for both sides",
        );
    }
}

fn check_chart_name(file: &Path) -> Result<(), Failure> {
    if file
        .extension()
        .is_some_and(|ending| ending.eq_ignore_ascii_case("svg"))
    {
        return Ok(());
    }
    Err(Failure::usage(
        "--chart writes SVG; give a name that ends in .svg",
    ))
}

fn write_chart(file: &Path, answer: &PlanAnswer, setup: &Setup) -> Result<(), Failure> {
    let mut chart = PlanChart::new(answer);
    for planned in chart.variants() {
        let mut variants = setup.on_delta();
        let records = match variants
            .find(|own| own.config.info.origin.variant == planned.plan.info.origin.variant)
        {
            Some(own) => own.records()?,
            None => None,
        };
        let costs = planned.plan.costs_at(records.as_ref(), &chart.rates);
        chart.add(planned, &costs.map_err(Failure::usage_from)?);
    }
    let failure = |error| Failure::runtime(format!("cannot write the chart: {error}"));
    prepare_file(file).map_err(failure)?;
    PartialFile::write_whole(file, chart.picture().as_bytes()).map_err(failure)
}

#[cfg(test)]
impl PlanArgs {
    /// All that the plan would print or write, for a test that looks for differences.
    pub(crate) fn outputs(&self, given: &GivenOptions) -> Result<String, Failure> {
        let setup = self.resolve(given)?;
        let objective = self.sweep.objective.all();
        let plans = setup.plans(&objective)?;
        let mut answer = PlanAnswer::new(&plans, &objective).ok_or(Failure::usage("no plan"))?;
        answer.is_verbose = true;

        let mut text = plan_answer(&answer).to_string();
        for rate in plans.iter().flat_map(|plan| &plan.rates) {
            text += &serde_json::json!(rate).to_string();
        }
        let kinds_of_output = [
            self.chart.is_some(),
            setup.args().verbose,
            setup.config().output.json,
        ];
        Ok(format!("{text}{kinds_of_output:?}"))
    }
}
