//! `s3mq bench --dry-run`: what the bench itself would take.

use super::setup::Setup;
use super::{Args, SetupArgs};
use crate::base::exit::{Exit, Failure};
use crate::console::terminal::{
    eprint_warning, print_json, print_wrapped, reserve_stdout_for_json,
};
use crate::report::DryRun;
use crate::spec::store::StoreKind;

pub(super) fn run(args: &Args, mut setup: Setup) -> Result<Exit, Failure> {
    setup.args().storage.check_files()?;
    for variant in &mut setup.variants {
        variant.price_without_requests()?;
        // The bench measures the store, so its dry run can do without a model.
        variant.calculate_fit(|fitter| Ok(fitter.with_instant_store()))?;
    }
    let objective = &args.sweep.objective;
    let plans = setup.plans(&objective.all())?;
    let checks = [
        setup.check_objective(objective),
        check_connections(setup.args()),
    ];
    for refusal in checks.into_iter().filter_map(Result::err) {
        eprint_warning(&format!("the bench would not start: {}", refusal.message));
    }
    setup.warn_of_repeated_records();

    let dry_run = DryRun {
        plans: &plans,
        repeat: args.repeat,
        is_embedded: setup.args().is_embedded(),
        keeps_data: setup.config().output.keep_data,
        shows_dollars: shows_dollars(&setup),
        has_kafka: setup.args().transport.has_kafka(),
    };
    if setup.config().output.json {
        reserve_stdout_for_json();
        for line in dry_run.json_lines() {
            print_json(&line);
        }
    }
    for paragraph in dry_run.paragraphs() {
        print_wrapped(&paragraph);
    }
    Ok(Exit::Ok)
}

/// Checks the settings of the store and of Kafka, without contacting either.
fn check_connections(args: &SetupArgs) -> Result<(), Failure> {
    args.transport.cluster()?;
    args.remote_store()?;
    Ok(())
}

/// Whether the answer of this bench would give its costs in dollars.
fn shows_dollars(setup: &Setup) -> bool {
    let mut info = setup.config().info.clone();
    // A calculation that names no store assumes Amazon's, but the bench would use the embedded one.
    if setup.args().is_embedded() {
        info.environment.store_traits.kind = StoreKind::Embedded;
    }
    setup.args().shows_dollars(&info)
}
