//! `s3mq plan`, and `s3mq bench --dry-run`.

use serde::Serialize;

use super::Args;
use super::setup::Setup;
use crate::analysis::plan::{BreakEven, Place, Plan, RatePlan};
use crate::analysis::{Answer, RunContext};
use crate::bench::{Config, duration};
use crate::cli::parsing::given_options::GivenOptions;
use crate::exit::{Exit, Failure};
use crate::model::store::StoreKind;
use crate::output::console::{self, eprint_warning, print_verbatim, print_wrapped};
use crate::output::{PlanDetails, short_answer};

/// What `--json` prints for each rate.
#[derive(Serialize)]
struct JsonLine<'a> {
    #[serde(flatten)]
    rate: &'a RatePlan,
    break_even: Option<BreakEven>,
}

/// Makes a plan for each variant, and prints the plans with one answer.
///
/// `s3mq plan` asks what a workload would cost. `--dry-run` asks what a bench would do, so it
/// warns of an objective that the bench refuses, and shows dollars only if the bench does.
pub(crate) fn plan(args: Args, given: &GivenOptions) -> Result<Exit, Failure> {
    let mut setup = args.resolve(given)?;
    for variant in &mut setup.variants {
        variant.price_without_requests()?;
    }
    let objective = args.objective.all();
    if args.dry_run
        && let Err(refusal) = args.check_objective(&setup)
    {
        eprint_warning(&format!("the bench would not start: {}", refusal.message));
    }
    let Config { rates, output, .. } = setup.config();
    setup.check_each(|variant| duration::check_rates(rates, &variant.config.info.run))?;
    if !setup.args().transport.has_delta() {
        return Err(Failure::usage(
            "a plan is about Delta tables; give --transport delta",
        ));
    }

    let place = if setup.args().is_embedded() {
        Place::EmbeddedStore
    } else {
        Place::Bucket
    };
    let shows_dollars = !args.dry_run || bench_shows_dollars(&setup);
    let mut plans = Vec::new();
    for variant in setup.on_delta() {
        let records = variant.records()?;
        let mut plan = Plan::new(
            &variant.config.info,
            records.as_ref(),
            rates,
            args.repeat,
            output,
            place,
        )
        .map_err(Failure::usage_from)?;
        plan.shows_dollars = shows_dollars;
        if !args.dry_run && plan.broker_usd.is_none() {
            let break_even = BreakEven::find(&variant.config.info, records.as_ref());
            plan.break_even = Some(break_even.map_err(Failure::usage_from)?);
        }
        plans.push(plan);
    }
    setup.warn_of_repeated_rows();

    if output.json {
        console::reserve_stdout_for_json();
        for plan in &plans {
            for rate in &plan.rates {
                console::print_json(&JsonLine {
                    rate,
                    break_even: plan.break_even,
                });
            }
        }
    } else {
        print_verbatim(PlanDetails(&plans).to_string().trim_end());
    }
    if setup
        .on_delta()
        .any(|variant| variant.config.info.until_decided)
    {
        print_wrapped(
            "the bench may take less: with --duration auto, a rate ends once it is decided",
        );
    }
    if setup.args().transport.has_kafka() {
        print_wrapped("this plan covers only the Delta side; the runs on Kafka take as long again");
    }
    if let Some(answer) = Answer::from_plans(&plans, &objective) {
        for sentence in &answer.sentences().report_only {
            print_wrapped(sentence);
        }
        print_verbatim(&format!("\n{}", short_answer(&answer, None)));
    }
    Ok(Exit::Ok)
}

/// Whether the answer of this bench would give its costs in dollars.
fn bench_shows_dollars(setup: &Setup) -> bool {
    let mut info = setup.config().info.clone();
    // A plan that names no store assumes Amazon's, but the bench would use the embedded store.
    if setup.args().is_embedded() {
        info.store_traits.kind = StoreKind::Embedded;
    }
    setup.args().transport.has_kafka() || RunContext::new(&info).shows_dollars()
}
