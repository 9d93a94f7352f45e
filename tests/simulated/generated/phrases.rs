//! The phrases that the judge forbids where they would be untrue.
//!
//! Such a check would always pass once s3mq words a phrase differently. So for each phrase, a test
//! here runs a bench that must use it.

use s3mq_testkit::run_seeded;

use super::evidence::Reported;
use super::rare::plain;
use super::scenario::{Commands, Scenario};
use super::store::{Change, ChangeKind, Limit};
use super::workload::HEAVY_BYTES_PER_SECOND;

pub(super) const TICK: &str = "✓";
pub(super) const BACKLOG_GROWS: &str = "backlog grows";
pub(super) const LATENCY_ROSE: &str = "latency rose by";
pub(super) const LATENCY_FELL: &str = "latency fell by";
pub(super) const UPLOAD_BANDWIDTH: &str = "uploads reached a bandwidth";
pub(super) const DOWNLOAD_BANDWIDTH: &str = "downloads reached a bandwidth";
pub(super) const CONNECTION_SPEED: &str = "a connection at the end";

/// The texts of a bench in which the judge looks for phrases.
struct Texts {
    answer: String,
    markdown: String,
    reasons: String,
}

fn bench(scenario: &Scenario) -> Texts {
    let directory = tempfile::tempdir().unwrap();
    let results = directory.path().display();
    let result_file = directory
        .path()
        .join(format!("{}.json", scenario.workload.rate));
    let options = Commands::one_bench().bench_options(scenario);
    run_seeded(0, async {
        let store = scenario.store.start(&scenario.workload).await;
        let bench = store
            .run(&format!("bench {options} --output-dir {results}"))
            .await;
        bench.exits(0);
        let report = store.run(&format!("report --markdown {results}")).await;
        Texts {
            answer: bench.stdout,
            markdown: report.stdout,
            reasons: Reported::read(&result_file).unwrap().reasons(),
        }
    })
}

#[track_caller]
fn assert_has(text: &str, phrase: &str) {
    assert!(text.contains(phrase), "no `{phrase}` in:\n{text}");
}

#[test]
fn a_sustained_rate_gets_a_tick() {
    assert_has(&bench(&plain()).answer, TICK);
}

#[test]
fn a_lasting_change_is_mentioned() {
    for (kind, phrase) in [
        (ChangeKind::Slower, LATENCY_ROSE),
        (ChangeKind::Faster, LATENCY_FELL),
    ] {
        let mut scenario = plain();
        scenario.workload.seconds = 30.0;
        scenario.workload.interval = 1.0;
        scenario.store.change = Some(Change { at: 14.0, kind });
        assert_has(&bench(&scenario).markdown, phrase);
    }
}

#[test]
fn a_full_line_is_named_with_its_backlog() {
    for (limit, phrase) in [
        (Limit::Uploads, UPLOAD_BANDWIDTH),
        (Limit::Downloads, DOWNLOAD_BANDWIDTH),
    ] {
        let mut scenario = plain();
        scenario.workload.seconds = 30.0;
        scenario.workload.message_bytes = 5_000;
        scenario.store.limit = limit;
        scenario.store.load = 1.5;
        let reasons = bench(&scenario).reasons;
        assert_has(&reasons, phrase);
        assert_has(&reasons, BACKLOG_GROWS);
    }
}

#[test]
#[ignore = "slow"]
fn slow_connections_are_named() {
    let mut scenario = plain();
    scenario.workload.message_bytes = (HEAVY_BYTES_PER_SECOND / scenario.workload.rate) as u32;
    scenario.store.limit = Limit::EachConnection;
    scenario.store.load = 1.5;
    assert_has(&bench(&scenario).reasons, CONNECTION_SPEED);
}
