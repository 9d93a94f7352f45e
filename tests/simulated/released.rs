//! Benches that build on the results of releases (CHANGELOG.md).

use std::fs;

use serde_json::{Value, json};

use crate::support::excerpts::lines_with;
use crate::support::harness::{Finished, s3mq};
use crate::support::releases::{RELEASES, copy_released, copy_results, with_results};

#[test]
fn released_results_are_compared_and_merged_with_new_ones() {
    let bench = with_results("bench --rate 100 --seconds-to-stream 3 --quiet").run();
    let compare_all = format!("compare {} benchmark-results", RELEASES.join(","));
    bench.exits(0).then(&compare_all).exits(0);
    for release in &RELEASES[1..] {
        let merge = s3mq(&format!(
            "merge {release}/100.hlog benchmark-results/100.hlog"
        ));
        merge.in_directory_of(&bench).run().exits(0);
        s3mq(&format!("compare {release} benchmark-results"))
            .in_directory_of(&bench)
            .run()
            .exits(0);
    }
}

#[test]
#[ignore = "slow"]
fn a_released_sweep_is_resumed() {
    let mut texts = Vec::new();
    for release in RELEASES {
        let sweep = "bench --range-start 100 --range-end 200 --range-step 100 --seconds-to-stream 3 --quiet";
        let resume = || with_results(sweep).args(["--resume", "--output-dir", release]);
        texts.push(resume().arg("--consumers=2").run().failure(2));
        let resumed = resume().run();
        texts.push(lines_with(&resumed.exits(0).stdout, "finished"));
        let report = s3mq("report --markdown")
            .arg(release)
            .in_directory_of(&resumed)
            .run();
        texts.push(report.exits(0).errors());
        report.check(
            ["\n| 100 |", "\n| 200 |"]
                .iter()
                .all(|row| report.stdout.contains(row)),
            "one sweep",
        );
    }
    snapshot!(texts);
}

#[test]
fn results_of_a_model_before_its_refit_open_but_are_not_mixed_with_new_ones() {
    let bench = "bench --rate 100 --seconds-to-stream 3 --quiet --store-model s3-standard";
    let command = s3mq(bench);
    copy_results("dba122c7", "results-modelled", &command.path("old"));
    let new = command.run();
    new.exits(0);
    let run = |arguments: &str| s3mq(arguments).in_directory_of(&new).run();
    run("report old").exits(0);
    run("compare old benchmark-results --force").exits(0);
    snapshot!([
        run("compare old benchmark-results").failure(2),
        run(&format!("{bench} --resume --output-dir old")).failure(2),
    ]);
}

/// A command whose directory has a copy of the tuning of 0.3.0, in `tuning`.
fn with_tuning() -> Finished {
    let command = s3mq("--version").run();
    copy_released("8fa37ef5", "tuning", &command.path("tuning"));
    command
}

fn set_field(command: &Finished, file: &str, pointer: &str, value: Value) {
    let mut document = command.json(file);
    *document.pointer_mut(pointer).unwrap() = value;
    fs::write(command.path(file), document.to_string()).unwrap();
}

#[test]
fn a_stored_tuning_that_missed_its_objective_is_marked_so() {
    let copy = with_tuning();
    let objective = json!(["sustained", "cost < $1 a month"]);
    set_field(&copy, "tuning/bench.record", "/objective", objective);

    let report = copy.then("report tuning");

    let headline = report.exits(0).marked_headline().unwrap();
    assert!(headline.starts_with('✗'), "{headline}");
}

#[test]
fn a_stored_tuning_tells_an_interval_with_group_commit_from_one_without() {
    let copy = with_tuning();
    let file = "tuning/100ms/1000.json";
    set_field(&copy, file, "/run/group_commit", true.into());
    set_field(&copy, file, "/run/chooses_group_commit", false.into());

    let report = copy.then("report --markdown tuning");

    report.exits(0);
    for row in ["\n| 100 ms | true |", "\n| 300 ms | false |"] {
        report.check(report.stdout.contains(row), row);
    }
}
