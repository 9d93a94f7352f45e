//! `s3mq plan`, and `s3mq bench --dry-run`.

use clap::ArgMatches;

use super::{Args, RunLength};
use crate::analysis::plan::{Place, Plan};
use crate::analysis::{Answer, Assertion};
use crate::bench::duration;
use crate::exit::{Exit, Failure};
use crate::output::console::{self, print_verbatim, print_wrapped};
use crate::output::{PlanDetails, short_answer};

/// Makes a plan for each commit interval, and prints the plans with one answer.
pub(in crate::cli) fn plan(args: Args, matches: &ArgMatches) -> Result<Exit, Failure> {
    let length = RunLength::chosen_in(matches);
    let rates = args.rates.resolve()?;
    let intervals = args.intervals(matches)?;
    let limit = args.max_auto_duration(&rates);
    let mut setup = args.setup.resolve_for(length, limit)?;
    setup.price_without_requests()?;
    let objective = args.objective.all();
    setup.config.info.objective = objective.iter().map(Assertion::to_text).collect();
    duration::check_rates(&rates, &setup.config.info.run)?;

    let records = setup.records()?;
    let output = &setup.config.output;
    let place = if setup.args.is_embedded() {
        Place::EmbeddedStore
    } else {
        Place::Bucket
    };
    let mut plans = Vec::new();
    for interval in intervals {
        let info = setup.info_with(interval)?;
        let plan = Plan::new(&info, records.as_ref(), &rates, args.repeat, output, place);
        plans.push(plan.map_err(Failure::usage_from)?);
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
