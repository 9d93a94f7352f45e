//! `s3mq plan`, and `s3mq bench --dry-run`.

use std::path::{Path, PathBuf};

use serde::Serialize;

use super::Args;
use super::setup::Setup;
use crate::base::exit::{Exit, Failure};
use crate::cli::parsing::dropped::unplanned_options;
use crate::cli::parsing::given_options::GivenOptions;
use crate::console::terminal::{self, eprint_warning, print_styled, print_verbatim, print_wrapped};
use crate::cost::plan::{BreakEven, Plan, RatePlan};
use crate::cost::{Cheaper, Recommendation};
use crate::judge::fit::Fitter;
use crate::report::answer::{PlanAnswer, PlannedRate};
use crate::report::page::PlanChart;
use crate::report::{DryRun, plan_answer};
use crate::results::files::PartialFile;
use crate::run::bench::{Config, duration};
use crate::spec::assertion::Assertion;
use crate::spec::kafka::Property;
use crate::spec::store::StoreKind;
use s3mq_queue::DataCompression;

#[derive(Debug, clap::Args)]
pub(crate) struct PlanArgs {
    /// Draw the monthly cost of the store and of Kafka against the throughput
    #[arg(long, value_name = "FILE.svg")]
    pub(super) chart: Option<PathBuf>,

    #[command(flatten)]
    pub(super) bench: Args,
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
///
/// `s3mq plan` asks what a workload would cost. `--dry-run` asks what a bench would do, so it
/// warns of an objective that the bench refuses, and shows dollars only if the bench does.
pub(crate) fn plan(args: PlanArgs, given: &GivenOptions) -> Result<Exit, Failure> {
    let PlanArgs { chart, bench: args } = args;
    if let Some(file) = &chart {
        check_chart_name(file)?;
    }
    let setup = resolve(&args, given)?;
    let objective = args.objective.all();
    let mut plans = plan_each(&setup, &objective)?;
    let aging_plans: Vec<_> = plans.extract_if(.., |plan| plan.info.spec.ages()).collect();
    if setup.config().output.json {
        terminal::reserve_stdout_for_json();
        print_times_and_bytes(&aging_plans);
    }
    if args.dry_run && plans.is_empty() && !aging_plans.is_empty() {
        print_dry_run(&args, &setup, &plans, &aging_plans);
        return Ok(Exit::Ok);
    }
    let Some(mut answer) = PlanAnswer::new(&plans, &objective) else {
        return Err(Failure::usage(
            "a plan is about Delta tables; give --transport delta",
        ));
    };
    answer.is_verbose = setup.args().verbose;
    answer.dropped_settings = &given.dropped;
    setup.warn_of_repeated_records();
    warn_of_kafkas_codec(&setup);
    if !args.dry_run {
        for clause in unplanned_options(given) {
            eprint_warning(&clause);
        }
    }
    if let Some(file) = &chart {
        write_chart(file, &answer, &setup)?;
    }

    if setup.config().output.json {
        for planned in PlannedRate::all(&plans, &objective) {
            terminal::print_json(&JsonLine {
                rate: planned.rate,
                break_even: planned.plan.break_even,
                cheaper: planned.cheaper(),
                choice: Recommendation::to_json(planned.recommendation().as_ref()),
            });
        }
    }
    if args.dry_run {
        answer.shows_dollars = bench_shows_dollars(&setup);
        print_dry_run(&args, &setup, &plans, &aging_plans);
        print_verbatim("");
    }
    print_styled(&plan_answer(&answer));
    if let Some(file) = &chart {
        print_verbatim(&format!("Chart: {}", file.display()));
    }
    Ok(Exit::Ok)
}

/// Makes the settings of all variants, with the prices that a bench would use.
fn resolve(args: &Args, given: &GivenOptions) -> Result<Setup, Failure> {
    let mut setup = args.resolve(given)?;
    for variant in &mut setup.variants {
        variant.price_without_requests()?;
        fit_to_model(&mut variant.config, args.dry_run)?;
    }
    if args.dry_run
        && let Err(refusal) = args.check_objective(&setup)
    {
        eprint_warning(&format!("the bench would not start: {}", refusal.message));
    }
    let rates = &setup.config().rates;
    setup.check_each(|variant| duration::check_rates(rates, &variant.config.info.spec))?;
    Ok(setup)
}

/// Calculates the commit interval if it is to be fitted, since a plan can't measure the store. A
/// bench can, so its dry run needs no model.
fn fit_to_model(config: &mut Config, is_dry_run: bool) -> Result<(), Failure> {
    let (Some(options), Some(fitter)) = (config.fit, Fitter::new(&config.info, &config.rates))
    else {
        return Ok(());
    };
    let model = config.info.environment.store_model.as_ref();
    let mut fit = model.and_then(|model| fitter.on_model(model, &config.info));
    if is_dry_run {
        fit = fit.or(Some(fitter.with_instant_store()));
    }
    let Some(fit) = fit else {
        return Err(Failure::usage(
            "without measuring, --commit-interval fit needs the store's times; give \
             --store-model s3-standard, or an interval",
        ));
    };
    *config = options.apply(config, fit)?;
    Ok(())
}

fn plan_each(setup: &Setup, objective: &[Assertion]) -> Result<Vec<Plan>, Failure> {
    let limits: Vec<_> = objective
        .iter()
        .filter_map(Assertion::latency_limit)
        .collect();
    let mut plans = Vec::new();
    for variant in &setup.variants {
        let config = &variant.config;
        let Some(table) = config.info.spec.table() else {
            continue;
        };
        let records = variant.records()?;
        let plan = Plan::new(
            &config.info,
            table,
            records.as_ref(),
            &config.rates,
            &limits,
        );
        plans.push(plan.map_err(Failure::usage_from)?);
    }
    Ok(plans)
}

/// Warns if only Kafka's client is told to compress, since it takes a run to count those bytes.
fn warn_of_kafkas_codec(setup: &Setup) {
    let properties = &setup.args().transport.kafka.kafka_config;
    let has_codec = properties
        .iter()
        .filter_map(Property::split)
        .any(|(name, value)| {
            matches!(name, "compression.type" | "compression.codec") && value != "none"
        });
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
    PartialFile::write_whole(file, chart.picture().as_bytes())
        .map_err(|error| Failure::runtime(format!("cannot write the chart: {error}")))
}

/// Prints a JSON line for each rate of a client that ages, with the only fields that hold for it.
fn print_times_and_bytes(plans: &[Plan]) {
    for plan in plans {
        for rate in &plan.rates {
            terminal::print_json(&serde_json::json!({
                "rate": rate.rate,
                "messages": rate.messages,
                "seconds": rate.seconds,
                "file_bytes": rate.file_bytes,
                "client": plan.info.spec.client(),
                "variant": plan.info.origin.variant.to_text(),
            }));
        }
    }
}

fn print_dry_run(args: &Args, setup: &Setup, plans: &[Plan], aging_plans: &[Plan]) {
    let details = DryRun {
        plans,
        aging_plans,
        repeat: args.repeat,
        is_embedded: setup.args().is_embedded(),
        keeps_data: setup.config().output.keep_data,
        shows_dollars: bench_shows_dollars(setup),
    };
    let has_details = !setup.config().output.json;
    if has_details {
        print_verbatim(&details.about_the_bench());
    }
    if plans.iter().any(|plan| plan.info.spec.timing.until_decided) {
        print_wrapped("The bench may take less, since a rate ends once its objective is decided.");
    }
    if plans.iter().any(|plan| plan.info.origin.fit.is_some()) {
        print_wrapped(
            "These figures leave out the fit. It adds up to two minutes of trials for each variant, \
             may choose a shorter commit interval, and may repeat a run.",
        );
    }
    if setup.args().transport.has_kafka() {
        print_wrapped(
            "This plan covers only the Delta side; the runs on Kafka take as long again.",
        );
    }
    if has_details && !plans.is_empty() {
        print_verbatim("");
        print_verbatim(details.to_string().trim_end());
    }
}

/// Whether the answer of this bench would give its costs in dollars.
fn bench_shows_dollars(setup: &Setup) -> bool {
    let mut info = setup.config().info.clone();
    // A plan that names no store assumes Amazon's, but the bench would use the embedded store.
    if setup.args().is_embedded() {
        info.environment.store_traits.kind = StoreKind::Embedded;
    }
    setup.args().shows_dollars(&info)
}

#[cfg(test)]
impl PlanArgs {
    /// All that the plan would print or write, for a test that looks for differences.
    pub(crate) fn outputs(&self, given: &GivenOptions) -> Result<String, Failure> {
        let setup = resolve(&self.bench, given)?;
        let objective = self.bench.objective.all();
        let plans = plan_each(&setup, &objective)?;
        let mut answer = PlanAnswer::new(&plans, &objective).ok_or(Failure::usage("no plan"))?;
        answer.is_verbose = true;

        let mut text = plan_answer(&answer).to_string();
        for rate in plans.iter().flat_map(|plan| &plan.rates) {
            text += &serde_json::json!(rate).to_string();
        }
        let kinds_of_output = [
            self.chart.is_some(),
            self.bench.dry_run,
            setup.args().verbose,
            setup.config().output.json,
        ];
        Ok(format!("{text}{kinds_of_output:?}"))
    }
}
