//! Faults whose effect depends on how many requests a command makes, or on how long it retries.

use std::time::Duration;

use s3mq_testkit::{S3, elapsed, run_seeded};
use tokio::time::sleep;

use crate::support::benches::toml_file;
use crate::support::excerpts::lines_with;
use crate::support::harness::s3mq;
use crate::world;

const BENCH: &str = "bench --range-start 500 --range-end 500 --range-step 1 --seconds-to-stream 2 \
                     --autocommit-duration-ms 50 --quiet";

#[test]
fn a_bench_keeps_its_lock_when_responses_are_lost() {
    // The lock's PUT is applied but reported as failed, when the lock is taken and at its first
    // heartbeat. Each retry finds its own write.
    let (_directory, path) = toml_file(
        "[[rule]]\nmethod = 'PUT'\nkey = '*/.s3mq-bench.lock'\nnth = [1, 3]\naction = 'apply-then-status'\nstatus = 500",
    );
    let bench =
        "bench --range-start 50 --range-end 50 --range-step 1 --seconds-to-stream 7 --quiet";
    let finished = s3mq(bench).arg("--faults").arg(&path).run();
    finished.exits(0);
    finished.check(
        !finished.stderr.contains("another bench"),
        "it takes itself for another",
    );
    let result = finished.read("benchmark-results/50.json");
    finished.check(result.contains("\"received\": 350,"), "not all came");
}

#[test]
fn a_bench_over_faults_loses_nothing_and_says_what_fired() {
    let (_directory, path) = toml_file(
        "[[rule]]
         name = 'lost'
         method = 'PUT'
         key = '*/_delta_log/*.json'
         every = 3
         action = 'apply-then-reset'

         [[rule]]
         method = 'PUT'
         key = '*.parquet'
         nth = 2
         action = 'status'
         status = 503

         [[rule]]
         key = 'nothing'
         action = 'stall'",
    );

    let finished = s3mq(BENCH).arg("--faults").arg(&path).run();

    finished.exits(0);
    let result = &finished.result(500)["result"];
    finished.check(
        result["consumer"]["received"] == 1000,
        format_args!("not all came: {result}"),
    );
    let faults = &result["faults"];
    finished.check(faults.as_array().unwrap().len() == 3, faults);

    let reset = &faults[0];
    let matched = reset["matched"].as_u64().unwrap();
    let fired = reset["fired"].as_u64().unwrap();
    finished.check(reset["rule"] == "lost", reset);
    finished.check(reset["action"] == "apply-then-reset", reset);
    finished.check(fired > 0, reset);
    finished.check(fired == matched / 3, reset);
    // A rule is identified by its position and by what it matches.
    let matcher = r#"method = "PUT", key = "*/_delta_log/*.json", every = 3"#;
    finished.check(reset["position"] == 1, reset);
    finished.check(reset["matcher"] == matcher, reset);

    let status = &faults[1];
    finished.check(status["rule"] == "rule 2", status);
    finished.check(status["action"] == "status", status);
    finished.check(status["fired"] == 1, status);

    let stall = &faults[2];
    finished.check(stall["rule"] == "rule 3", stall);
    finished.check(stall["action"] == "stall", stall);
    finished.check(stall["matched"] == 0, stall);

    // A printed count is masked only if it agrees with the result file.
    let reset_counts = format!(" {fired} of {matched} ");
    let status_count = format!(" of {} ", status["matched"]);
    let printed = lines_with(&finished.stdout, "fault rule")
        .replacen(&reset_counts, " [FIRED] of [MATCHED] ", 1)
        .replace(&status_count, " of [MATCHED] ");
    snapshot!([printed]);
}

#[test]
fn a_rate_that_failed_says_what_fired() {
    let mut texts = Vec::new();
    let (_directory, path) =
        toml_file("[[rule]]\nmethod = 'PUT'\nkey = '*.parquet'\naction = 'status'\nstatus = 403");
    // One message, so one file.
    let finished = s3mq("bench --rate 1 --seconds-to-stream 1 --no-hedging --quiet --faults")
        .arg(&path)
        .run();
    finished.exits(1);
    texts.push(lines_with(&finished.stdout, "fault rule"));

    let (_directory, path) =
        toml_file("[[rule]]\nmethod = 'LIST'\naction = 'status'\nstatus = 403");
    let finished = s3mq(BENCH).arg("--faults").arg(&path).run();
    finished.exits(1);
    texts.push(lines_with(&finished.stdout, "fault rule"));
    snapshot!(texts);
}

#[s3mq_testkit::test]
async fn a_check_survives_what_is_retryable() {
    // The answer to its PUT is lost, then the connection of the one that must be refused; a body is
    // cut off, and so on.
    let store = S3::default()
        .rule("method = 'PUT'\nnth = 1\naction = 'apply-then-reset'")
        .rule("method = 'PUT'\nkey = '*/object-0'\nnth = 3\naction = 'reset'")
        .rule("method = 'GET'\nkey = '*/object-0'\nnth = 1\naction = 'truncate'\nbytes = 2")
        .rule("method = 'LIST'\nnth = [1, 2, 3, 4, 5]\naction = 'status'\nstatus = 502")
        .rule("method = ['DELETE', 'POST']\nnth = 1\naction = 'reset'");
    let store = world::start(store).await;
    store.run("check").await.exits(0);
    let rules = store.server.as_ref().unwrap().fault_counts();
    assert_eq!(
        Vec::from_iter(rules.iter().map(|rule| rule.fired)),
        [1, 1, 1, 5, 1]
    );
}

/// A command's first request goes through the AWS SDK, which draws its own pauses.
#[test]
fn a_seed_repeats_a_command_whose_first_request_is_throttled() {
    let [first, again, other] = [1, 1, 2].map(|seed| {
        run_seeded(seed, async {
            let throttled =
                "method = 'LIST'\nafter = 1\nuntil = 4\naction = 'status'\nstatus = 503";
            let store = world::start(S3::default().rule(throttled)).await;
            sleep(Duration::from_secs(1)).await;
            let producer = store.run("producer --lake-path t --rate 1 --duration 1s");
            producer.await.exits(0);
            elapsed()
        })
    });
    assert_eq!(first, again);
    assert_ne!(first, other);
}
