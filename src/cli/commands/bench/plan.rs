//! `s3mq plan`, and `s3mq bench --dry-run`.

use clap::ArgMatches;

use super::setup::Setup;
use super::{Args, RunLength};
use crate::analysis::plan::{Place, Plan};
use crate::analysis::{Answer, Assertion, RunContext};
use crate::bench::duration;
use crate::exit::{Exit, Failure};
use crate::model::store::StoreKind;
use crate::output::console::{self, eprint_warning, print_verbatim, print_wrapped};
use crate::output::{PlanDetails, short_answer};

/// Makes a plan for each commit interval, and prints the plans with one answer.
///
/// `s3mq plan` asks what a workload would cost. `--dry-run` asks what a bench would do, so it
/// warns of an objective that the bench refuses, and shows dollars only if the bench does.
pub(crate) fn plan(args: Args, matches: &ArgMatches) -> Result<Exit, Failure> {
    let length = RunLength::chosen_in(matches);
    let rates = args.rates.resolve()?;
    let intervals = args.intervals(matches)?;
    let limit = args.max_auto_duration(&rates);
    let mut setup = args.setup.resolve_for(length, limit)?;
    setup.price_without_requests()?;
    let objective = args.objective.all();
    setup.config.info.objective = objective.iter().map(Assertion::to_text).collect();
    if args.dry_run {
        // The longest interval comes first, as in a bench, because it needs the longest run.
        for &interval in intervals.iter().rev() {
            let info = setup.info_with(interval)?;
            if let Err(refusal) = args.objective.check(&info.run, &rates) {
                eprint_warning(&format!("the bench would not start: {}", refusal.message));
                break;
            }
        }
    }
    duration::check_rates(&rates, &setup.config.info.run)?;

    let records = setup.records()?;
    let output = &setup.config.output;
    let place = if setup.args.is_embedded() {
        Place::EmbeddedStore
    } else {
        Place::Bucket
    };
    let shows_dollars = !args.dry_run || bench_shows_dollars(&setup);
    let mut plans = Vec::new();
    for interval in intervals {
        let info = setup.info_with(interval)?;
        let mut plan = Plan::new(&info, records.as_ref(), &rates, args.repeat, output, place)
            .map_err(Failure::usage_from)?;
        plan.shows_dollars = shows_dollars;
        plans.push(plan);
    }
    setup.warn_of_repeated_rows(&rates);

    if output.json {
        console::reserve_stdout_for_json();
        for rate in plans.iter().flat_map(|plan| &plan.rates) {
            console::print_json(rate);
        }
    } else {
        print_verbatim(PlanDetails(&plans).to_string().trim_end());
    }
    if length == RunLength::Auto {
        print_wrapped(
            "the bench may take less: with --duration auto, a rate ends once it is decided",
        );
    }
    if setup.args.transport.has_kafka() {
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
    let mut info = setup.config.info.clone();
    // A plan that names no store assumes Amazon's, but the bench would use the embedded store.
    if setup.args.is_embedded() {
        info.store_traits.kind = StoreKind::Embedded;
    }
    setup.args.transport.has_kafka() || RunContext::new(&info).shows_dollars()
}
