//! What users do with s3mq, drawn from a seed: benches and roles, on stores that have a limit and
//! that change meanwhile.
//!
//! A [`Scenario`] says what is done. `commands` and `roles` play it, `evidence` reads what really
//! happened, and `judge` holds s3mq's results against that. `endings` draws the ways in which
//! a command can end instead. `agreement`, `decisions` and `disturbances` draw objectives, and
//! `costs` draws topics to price. `kinds` crosses the kinds of commands and of reports. `blame`
//! removes the causes that answers name.

mod agreement;
mod backlog;
mod blame;
mod chance;
mod commands;
mod costs;
mod decisions;
mod disturbances;
pub(crate) mod endings;
mod evidence;
mod judge;
mod kinds;
mod phrases;
mod rare;
mod roles;
mod scenario;
mod store;
mod undisturbed;
mod workload;

use std::ops::Range;

use s3mq_testkit::run_seeded;

use self::scenario::{Scenario, Usage};

const SEEDS: Range<u64> = 3..6;

/// The seeds of a test. Each is printed before it runs, since a command that hangs or panics in a
/// process of its own doesn't know the seed.
fn seeds(default: Range<u64>) -> impl Iterator<Item = u64> {
    s3mq_testkit::seeds(default).inspect(|seed| println!("seed {seed}"))
}

/// Plays a scenario, and returns what is wrong with its results.
async fn objections(scenario: &Scenario) -> Vec<String> {
    match &scenario.usage {
        Usage::Commands(commands) => commands::play(scenario, commands).await,
        Usage::Roles(roles) => roles::play(scenario, roles).await,
    }
}

#[test]
fn seeds_a_bench_says_what_happened() {
    let mut failed = Vec::new();
    let mut wrong_trends = Vec::new();
    for seed in seeds(SEEDS) {
        let scenario = Scenario::draw(seed);
        // The scenario is printed first, since the product may panic.
        println!("{scenario}");
        let objections = run_seeded(seed, objections(&scenario));
        for objection in &objections {
            println!("  seed {seed} FAILS: {objection}");
        }
        if objections
            .iter()
            .any(|objection| !objection.contains(chance::WRONG_TREND))
        {
            failed.push(seed);
        } else if !objections.is_empty() {
            wrong_trends.push(seed);
        }
    }
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
    chance::assert_rare(&wrong_trends, s3mq_testkit::seeds(SEEDS).count());
}
