//! Which runs `s3mq compare` accepts as comparable.

use std::fs;

use serde_json::Value;

use crate::support::excerpts::lines_with;
use crate::support::harness::s3mq;

const BENCH: &str = "bench --rate 100 --seconds-to-stream 1 --autocommit-duration-ms 250 --quiet";

#[test]
fn runs_that_were_made_differently_are_refused() {
    let first = s3mq(BENCH).run();
    first.exits(0);
    let second = s3mq(BENCH)
        .arg("--message-size=100")
        .arg("--output-dir=other")
        .in_directory_of(&first)
        .run();
    second.exits(0);
    let compare = |options: &str| {
        s3mq(&format!("compare benchmark-results other {options}"))
            .in_directory_of(&first)
            .run()
    };

    let mut texts = Vec::new();
    texts.push(compare("").failure(2));
    let forced = compare("--force");
    texts.push(lines_with(&forced.exits(0).stdout, "--message-size"));
    texts.push(
        s3mq("compare benchmark-results nothing")
            .in_directory_of(&first)
            .run()
            .failure(2),
    );

    snapshot!(texts);
}

#[test]
fn a_baseline_that_lacks_later_settings_is_compared_and_one_with_other_values_is_not() {
    let bench = s3mq(BENCH).run();
    let compare = |change: fn(&mut serde_json::Map<String, Value>)| {
        let mut result = bench.result(100);
        result["run"]["poll"] = "adaptive".into();
        result["run"]["begun"] = "2026-01-01T00:00:00Z".into();
        change(result["run"].as_object_mut().unwrap());
        fs::create_dir_all(bench.path("before")).unwrap();
        fs::write(bench.path("before/100.json"), result.to_string()).unwrap();
        s3mq("compare before benchmark-results")
            .in_directory_of(&bench)
            .run()
    };
    compare(|run| run.retain(|name, _| name != "notifications" && name != "hedging")).exits(0);
    snapshot!([compare(|run| run["hedging"] = false.into()).failure(2)]);
}
