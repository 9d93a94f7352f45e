//! Whole benches that are drawn from a seed, on both sides of their store's limit.

mod draw;
mod evidence;
mod judge;

use s3mq_server::{Config, Faults, Model};
use s3mq_testkit::{run_seeded, seeds};

use self::draw::Bench;
use self::evidence::Evidence;
use crate::support::common::TestStore;

/// Runs a bench, and returns what is wrong with its results.
async fn objections(bench: &Bench) -> Vec<String> {
    let faults = bench.faults().map(|rules| Faults::parse(&rules).unwrap());
    let model = Some(Model::parse(&bench.model()).unwrap());
    let store = TestStore::of(Config {
        faults,
        model,
        ..Config::in_memory("s3mq")
    })
    .await;
    let results = tempfile::tempdir().unwrap();
    let directory = results.path().display();
    let command = format!(
        "bench {} --quiet --raw-output --keep-data --prefix t --output-dir {directory}",
        bench.options()
    );
    let finished = store.run(&command).await;
    if !finished.status.success() {
        return vec![format!(
            "no verdict: {}",
            finished.stderr.lines().last().unwrap_or_default()
        )];
    }
    judge::objections(
        bench,
        &Evidence::gather(bench, &store, results.path(), finished.stdout).await,
    )
}

#[test]
fn seeds_a_bench_says_what_happened() {
    let failed = Vec::from_iter(seeds(3..5).filter(|&seed| {
        let bench = Bench::draw(seed);
        // The command comes first, since the product may panic.
        println!("seed {seed}: {}", bench.command());
        let objections = run_seeded(seed, objections(&bench));
        objections
            .iter()
            .for_each(|objection| println!("  FAILS: {objection}"));
        !objections.is_empty()
    }));
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
}

#[test]
#[ignore = "slow"]
fn rare_benches_say_what_happened() {
    for bench in Bench::rare() {
        assert_eq!(
            run_seeded(0, objections(&bench)),
            [""; 0],
            "{}",
            bench.command()
        );
    }
}
