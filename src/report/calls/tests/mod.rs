//! The calls must stand word for word in code that is tried: in `compiled.rs`, and in
//! `python/tests/test_calls.py`, which runs them.

#[expect(unused, reason = "the calls are only compiled")]
mod compiled;

use super::*;
use crate::fixtures::{costing, sweep_of, with_p99};
use crate::judge::Kind;
use crate::results::result::{Outcome, StepReport};
use crate::spec::info::RunInfo;
use crate::spec::options::CommitInterval;
use crate::spec::tests::{info_of, rows_of};
use crate::spec::variant::VariedOption;
use crate::spec::workload::KeyColumn;

const TRIED_PYTHON: &str = include_str!("../../../../python/tests/test_calls.py");
const TRIED_RUST: &str = include_str!("compiled.rs");

fn calls_of(info: &RunInfo) -> Calls {
    let sweeps = [sweep_of("", [&costing(1.0)], info)];
    let pass = Pass {
        sweep: &sweeps[0],
        run: sweeps[0].first(),
    };
    Calls::new(pass, &sweeps).unwrap()
}

/// The code without the whitespace and the trailing commas that a formatter chooses.
fn unformatted(code: &str) -> String {
    let words: String = code.split_whitespace().collect();
    words.replace(",)", ")")
}

#[track_caller]
fn assert_tried(calls: &Calls) {
    assert!(!calls.listings.is_empty());
    for Listing { language, code } in &calls.listings {
        let tried = match *language {
            "Python" => TRIED_PYTHON,
            _ => TRIED_RUST,
        };
        let is_tried = unformatted(tried).contains(&unformatted(code));
        assert!(is_tried, "no test has these calls:\n{code}");
    }
}

#[track_caller]
fn assert_notes(calls: &Calls, phrases: &[&str]) {
    let notes = calls.notes.join("\n");
    for phrase in phrases {
        assert!(notes.contains(phrase), "`{phrase}` is not in {notes}");
    }
}

#[test]
fn the_commit_interval_is_always_named() {
    let calls = calls_of(&info_of(""));

    assert_tried(&calls);
    let roles = "1 producer and 1 consumer, with 1 handler in each";
    assert_notes(&calls, &[roles]);
}

#[test]
fn group_commit_is_named_only_if_it_makes_a_difference() {
    for flags in ["--producers 6", "--group-commit=false"] {
        let calls = calls_of(&info_of(flags));

        assert!(!calls.listings[0].code.contains("group_commit"), "{flags}");
    }
}

#[test]
fn every_option_of_a_run_is_named() {
    let mut info = info_of(
        "--autocommit-duration-ms 15 --group-commit --keys 5 --data-compression zstd \
         --data-encoding prefix --checkpoint-interval 7 --retention 10m --poll fixed \
         --subscription a --subscription b --subscription-type key_shared --consumers 2 \
         --receivers 8 --receiver-queue-size 50 --max-entries 9 --ack-interval-ms 200 \
         --nack-delay-ms 50 --lease-seconds 45 --ack-timeout-seconds 50 --max-redeliveries 3",
    );
    info.spec.queue_mut().unwrap().hedging = false;
    let requests = &mut info.deadlines.requests;
    requests.request_timeout_seconds = "31".parse().unwrap();
    requests.retry_timeout_seconds = "61".parse().unwrap();
    requests.stall_timeout_seconds = "121".parse().unwrap();

    let calls = calls_of(&info);

    assert_tried(&calls);
    let roles = "2 consumers in each of the subscriptions `a` and `b`, with 8 handlers";
    assert_notes(&calls, &[roles, "up to 50 messages", "--max-entries"]);
}

#[test]
fn rows_have_the_key_column_of_the_user() {
    let mut given = info_of("--autocommit-duration-ms auto");
    given.spec.topic.features.rows = Some(rows_of("id", KeyColumn::Given("id")));
    let mut drawn = info_of("--keys 5 --producers 2 --group-commit=false");
    drawn.spec.topic.features.rows = Some(rows_of("id", KeyColumn::Added));

    let given = calls_of(&given);
    let drawn = calls_of(&drawn);

    assert_tried(&given);
    assert_notes(&given, &["the schema of your rows."]);
    assert_tried(&drawn);
    assert_notes(&drawn, &["`key_column`"]);
}

#[test]
fn the_deltalake_library_has_the_settings_of_its_run() {
    let calls = calls_of(&info_of(
        "--client deltalake --autocommit-duration-ms 250 --checkpoint-interval 7 \
         --data-compression zstd --data-encoding prefix --poll fixed --poll-interval-ms 3",
    ));

    assert_tried(&calls);
    assert_notes(&calls, &["every 250 ms", "7 versions", "every 3 ms"]);
}

#[test]
fn the_files_that_the_notes_name_exist() {
    let root = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    for flags in ["", "--client deltalake"] {
        let notes = calls_of(&info_of(flags)).notes.concat();
        let mut paths: Vec<_> = notes.split('`').skip(1).step_by(2).collect();
        paths.retain(|code| code.contains('/'));

        assert!(!paths.is_empty());
        for path in paths {
            assert!(root.join(path).is_file(), "{path}");
        }
    }
}

/// A run that meets `p99<1s`.
fn passing(rate: &str, usd: f64) -> StepReport {
    StepReport {
        rate: rate.parse().unwrap(),
        ..costing(usd)
    }
}

fn too_slow(rate: &str) -> StepReport {
    StepReport {
        consumer: with_p99(2_000, 2_100, Some(2_200)).consumer,
        confidence_intervals: with_p99(2_000, 2_100, Some(2_200)).confidence_intervals,
        ..passing(rate, 1.0)
    }
}

fn variant(client: Client, interval_ms: u64, steps: &[StepReport]) -> Sweep {
    let flags = format!("--client {client} --autocommit-duration-ms {interval_ms}");
    let mut info = info_of(&flags);
    info.goals.objective = vec!["p99<1s".to_owned()];
    info.origin.variant.options = vec![
        VariedOption::client(client),
        VariedOption::interval(CommitInterval::Ms(interval_ms)),
    ];
    sweep_of(&format!("{client} {interval_ms}"), steps, &info)
}

fn results_of(sweeps: Vec<Sweep>) -> ResultSet {
    ResultSet::concluded(Kind::Variants, sweeps, &[])
}

fn shown_runs(results: &ResultSet) -> Vec<String> {
    let all = Calls::of_each_client(results);
    all.into_iter().map(|calls| calls.run_name).collect()
}

#[test]
fn each_client_shows_its_cheapest_pass_at_the_rate_of_the_answer() {
    let both_rates = |usd| [passing("100", usd / 2.0), passing("200", usd)];
    let results = results_of(vec![
        variant(Client::S3mq, 100, &both_rates(90.0)),
        variant(Client::S3mq, 200, &both_rates(50.0)),
        variant(Client::S3mq, 300, &[passing("100", 1.0), too_slow("200")]),
        variant(Client::Deltalake, 100, &both_rates(400.0)),
        variant(Client::Deltalake, 200, &both_rates(300.0)),
    ]);

    let expected = ["200/s, s3mq 200", "200/s, deltalake 200"];
    assert_eq!(shown_runs(&results), expected);
}

#[test]
fn the_run_that_the_answer_takes_is_shown_although_another_is_cheaper() {
    let mut results = results_of(vec![
        variant(Client::S3mq, 100, &[passing("100", 50.0)]),
        variant(Client::S3mq, 200, &[passing("100", 90.0)]),
    ]);
    assert_eq!(results.conclusion.lead.map(|lead| lead.sweep), Some(0));

    results.sweeps[1].rates[0].cost.low_usd = 1.0;

    assert_eq!(shown_runs(&results), ["100/s, s3mq 100"]);
}

#[test]
fn a_client_is_shown_at_a_lower_rate_or_not_at_all() {
    let ours = [passing("100", 1.0), passing("200", 2.0)];
    let ours = variant(Client::S3mq, 100, &ours);
    let slower = [passing("100", 9.0), too_slow("200")];
    let slower = variant(Client::Deltalake, 100, &slower);
    let failing = variant(Client::Deltalake, 100, &[too_slow("100")]);

    let beside_slower = shown_runs(&results_of(vec![ours.clone(), slower]));
    let beside_failing = shown_runs(&results_of(vec![ours, failing]));

    assert_eq!(beside_slower, ["200/s, s3mq 100", "100/s, deltalake 100"]);
    assert_eq!(beside_failing, ["200/s, s3mq 100"]);
}

#[test]
fn a_choice_that_recommends_nothing_hides_no_calls() {
    let mut results = results_of(vec![
        variant(Client::S3mq, 100, &[passing("100", 1.0)]),
        variant(Client::Deltalake, 100, &[too_slow("100")]),
    ]);

    results.conclusion.choice.as_mut().unwrap().recommendation = None;

    assert_eq!(shown_runs(&results), ["100/s, s3mq 100"]);
}

#[test]
fn a_loss_hides_all_calls() {
    let mut lossy = passing("100", 9.0);
    lossy.verdict.outcome = Outcome::Lossy;
    let results = results_of(vec![
        variant(Client::S3mq, 100, &[passing("100", 1.0)]),
        variant(Client::S3mq, 200, &[lossy]),
    ]);

    assert!(shown_runs(&results).is_empty());
}
