//! What a command records, and what later commands make of that record.

use std::fs;

use serde_json::{Value, json};

use crate::generated::endings::{losing_a_commit, refusing_uploads};
use crate::support::excerpts::lines_with;
use crate::support::harness::{Finished, s3mq};
use crate::support::releases::{self, copy_results, released};

const BENCH: &str = "bench --duration 2 --commit-interval 200ms --quiet";
const RECORD: &str = "benchmark-results/bench.record";

fn with_faults(command: &str, rules: &str) -> Finished {
    let command = s3mq(command);
    fs::write(command.path("faults.toml"), rules).unwrap();
    command.run()
}

fn states(bench: &Finished) -> Vec<String> {
    let record = bench.json(RECORD);
    let sweeps = record["sweeps"].as_array().unwrap().iter();
    let runs = sweeps.flat_map(|sweep| sweep["runs"].as_array().unwrap());
    runs.map(|run| run["state"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn a_lost_commit_is_a_loss_even_after_resuming() {
    let sweep = format!("{BENCH} --rates 20,40,60 --faults faults.toml --assert lost=0");
    let bench = with_faults(&sweep, &losing_a_commit(40));
    assert_eq!(states(bench.exits(3)), ["finished", "lost", "planned"]);
    let resumed = bench.then(&format!("{sweep} --resume"));
    assert_eq!(states(resumed.exits(3)), ["finished", "lost", "finished"]);
    let compared = bench.then("compare benchmark-results benchmark-results");
    snapshot!([
        bench.marked_headline().unwrap(),
        resumed.marked_headline().unwrap(),
        lines_with(&compared.stdout, "In the second")
    ]);
}

#[test]
fn a_loss_in_the_first_run_survives_a_resumed_bench_without_that_rate() {
    let bench = with_faults(
        &format!("{BENCH} --rate 20 --faults faults.toml"),
        &losing_a_commit(20),
    );
    bench
        .exits(3)
        .then("report")
        .complains(&["messages were lost"]);
    let resumed = bench.then(&format!("{BENCH} --rate 40 --resume"));
    assert_eq!(states(resumed.exits(3)), ["finished", "lost"]);
}

#[test]
fn a_failure_shows_in_a_part_of_the_results_and_in_a_group() {
    let sweep = format!("{BENCH} --rates 20,40 --faults faults.toml --repeat 2");
    let bench = with_faults(&sweep, &refusing_uploads(40));
    assert_eq!(
        states(bench.exits(1)),
        ["finished", "failed", "planned", "planned"]
    );
    for command in ["report benchmark-results/1", "report .", "compare . ."] {
        let reader = bench.then(command);
        reader.check(
            reader.stdout.contains("artial, since the command failed"),
            "the ending",
        );
    }
}

/// What `bench --baseline base --fail-on 'p50>10%'` of 0.3.0 recorded if the limit held.
fn passed_baseline() -> Value {
    let record = releases::json(&released("8fa37ef5", "baseline/bench.record"));
    let mut baseline = record["baseline"].clone();
    baseline["fail_on"] = json!(["p50>10%"]);
    baseline["comparison"]["verdict"] =
        "No significant difference between the baseline and this bench.".into();
    baseline["comparison"]["figures"][0]["interval"] = "-1.0 % to +5.7 %".into();
    baseline
}

/// What the same bench recorded if the limit failed.
fn failed_baseline() -> Value {
    let mut baseline = passed_baseline();
    baseline["comparison"]["verdict"] =
        "Compared with the baseline, this bench is worse in p50.".into();
    baseline["comparison"]["failures"] = json!(["rate 100: 'p50>10%' fails"]);
    baseline
}

fn record_baseline(command: &Finished, directory: &str, baseline: Value) {
    let file = format!("{directory}/bench.record");
    let mut record = command.json(&file);
    record["baseline"] = baseline;
    fs::write(command.path(&file), record.to_string()).unwrap();
}

#[test]
fn a_report_shows_the_gate_of_a_stored_baseline() {
    let first = s3mq("--version").run();
    copy_results("8fa37ef5", "baseline", &first.path("old"));

    record_baseline(&first, "old", passed_baseline());
    let passed = first.then("report old");
    record_baseline(&first, "old", failed_baseline());
    let failed = first.then("report old");

    for file in ["report.md", "report.html"] {
        let report = first.then(&format!("report old -o {file}"));
        let text = report.exits(0).read(file);
        for words in ["with the baseline “base”", "limit: --fail-on", "95% CI"] {
            report.check(text.contains(words), words);
        }
    }
    for (report, words) in [
        (&passed, "The limits of --fail-on hold."),
        (&failed, "--fail-on: rate 100: 'p50>10%' fails"),
    ] {
        let text = report.exits(0).stdout.replace("\n  ", " ");
        report.check(text.contains(words), words);
    }
    snapshot!([passed, failed].map(|report| report.marked_headline().unwrap()));
}

/// A fault rule that slows down the benches with `--prefix slow`.
const SLOW_PREFIX: &str =
    "[[rule]]\nmethod = 'GET'\nkey = 'slow/*.parquet'\naction = 'delay'\ndelay_ms = 300\n";

#[test]
fn only_the_second_sets_regression_marks_a_comparison() {
    let bench = format!("{BENCH} --rate 40 --repeat 5 --faults faults.toml");
    let good = with_faults(&format!("{bench} --output-dir good"), SLOW_PREFIX);
    good.then(&format!("{bench} --prefix slow --output-dir broken"))
        .exits(0);
    let gated = good.then("compare good broken --fail-on p50>10%");
    gated.exits(4).complains(&["rate 40: 'p50>10%' fails"]);
    record_baseline(&good, "broken", failed_baseline());

    let mended = good.then("report --markdown broken good");
    mended.check(mended.stdout.starts_with("**✓"), "the mark");
    let old_failure = "in broken failed its own --fail-on";
    mended.check(mended.stdout.contains(old_failure), old_failure);

    let unchanged = good.then("report --markdown broken broken");
    unchanged.check(unchanged.stdout.starts_with("**✗"), "the mark");
}

/// The folder to which a command says that it has moved the earlier results.
#[track_caller]
pub(crate) fn moved_to(command: &Finished) -> String {
    let said = command.stdout.split_once("moved the earlier results to");
    command.check(said.is_some(), "it has moved nothing");
    let mut words = said.unwrap().1.split_whitespace();
    words.next().unwrap().to_owned()
}

#[test]
fn a_command_moves_the_results_of_an_earlier_one_whole() {
    let commands = [
        "bench --rates 20,40",
        "capacity --max-rate 40",
        "bench --rate 40 --commit-interval 200ms,1s --repeat 2",
        "bench --rate 40 --repeat 2",
        "bench --rate 40",
    ];
    let options = "--duration 2 --quiet --output-dir out";
    let mut earlier = s3mq(&format!("bench --rate 60 {options}")).run();
    for command in commands {
        let headline = earlier.exits(0).marked_headline();
        let mut contents = Vec::new();
        for file in earlier.files() {
            if file.starts_with("out/") && !file.starts_with("out/earlier/") {
                contents.push((earlier.read(&file), file));
            }
        }

        let later = earlier.then(&format!("{command} {options}"));

        let folder = moved_to(&later);
        for (content, file) in contents {
            assert_eq!(later.read(&file.replacen("out", &folder, 1)), content);
        }
        let report = later.then(&format!("report {folder}"));
        assert_eq!(report.marked_headline(), headline, "before {command}");
        let report = later.then("report out");
        assert_eq!(report.marked_headline(), later.marked_headline());
        assert_eq!(report.complaints(), [""; 0]);
        earlier = later;
    }
}

#[test]
fn a_moved_folder_can_be_compared_but_is_never_a_repetition() {
    let command = format!("{BENCH} --rate 40 --output-dir out");
    let first = s3mq(&command).run();
    let folder = moved_to(&first.then(&command));

    first.then(&format!("compare {folder} out")).exits(0);

    first.then("report out/earlier").exits(2);
}

#[test]
fn the_figures_of_an_interrupted_bench_are_moved_too() {
    let command = "bench --rate 40 --duration 20 --commit-interval 200ms --quiet";
    let interrupted = s3mq(command).env("SIMULATION_SIGTERM_AT", "10").run();
    let headline = interrupted.exits(130).marked_headline();

    let folder = moved_to(&interrupted.then(command));

    let report = interrupted.then(&format!("report {folder}"));
    assert_eq!(report.exits(0).marked_headline(), headline);
}

#[test]
fn resuming_moves_nothing() {
    for kill_at in ["1", "3"] {
        let command = format!("{BENCH} --rates 20,40");
        let killed = s3mq(&command).env("SIMULATION_SIGKILL_AT", kill_at).run();

        let resumed = killed.then(&format!("{command} --resume"));

        assert!(!resumed.exits(0).path("benchmark-results/earlier").exists());
    }
}

#[test]
fn a_damaged_or_missing_record_costs_no_result() {
    let command = format!("{BENCH} --rate 40 --repeat 2 --vary producers=2,1");
    let bench = s3mq(&command).run();
    let whole = bench.exits(0).read(RECORD);
    let table = |command: &Finished| lines_with(&command.stdout, " sustained ");

    for damaged in [
        String::new(),
        whole[..whole.len() / 2].to_owned(),
        whole.replace("\"record_version\": 1", "\"record_version\": 2"),
        whole.replace("producers-1/2", "../2"),
    ] {
        fs::write(bench.path(RECORD), damaged).unwrap();
        let report = bench.then("report");
        assert_eq!(table(report.exits(0)), table(&bench));
        report.check(report.stderr.contains("bench.record"), "no warning");
        report.check(report.stdout.starts_with('?'), "the mark");
    }

    let resumed = bench.then(&format!("{command} --resume"));
    resumed.exits(0).check(
        resumed.stdout.contains("finished: 4, left: 0"),
        "it ran again",
    );

    fs::remove_file(bench.path(RECORD)).unwrap();
    assert_eq!(
        bench.then("report").marked_headline(),
        bench.marked_headline()
    );
    fs::remove_dir_all(bench.path("benchmark-results/producers-1/2")).unwrap();
    assert!(bench.then("report").verdict().starts_with("partial"));
}

#[test]
fn the_marker_of_an_earlier_release_still_makes_results_outdated() {
    let bench = s3mq(&format!("{BENCH} --rate 40")).run();
    fs::remove_file(bench.path(RECORD)).unwrap();
    let marker =
        "The latest bench of s3mq in this directory has finished no rate. The results are older.\n";
    fs::write(bench.path("benchmark-results/bench.partial"), marker).unwrap();
    assert!(bench.then("report").verdict().contains("outdated"));
}

#[test]
fn a_repeated_bench_is_resumed() {
    let command = format!("{BENCH} --rate 40 --repeat 3");
    let killed = s3mq(&command).env("SIMULATION_SIGKILL_AT", "3").run();
    assert_eq!(states(&killed), ["finished", "running", "planned"]);
    let resumed = killed.then(&format!("{command} --resume --json"));
    assert_eq!(resumed.exits(0).stdout.lines().count(), 2);
    assert_eq!(states(&resumed), ["finished"; 3]);
}

#[test]
fn a_limit_is_recorded_with_all_its_digits() {
    let bench = s3mq(&format!("{BENCH} --rate 40 --assert cost>0.004")).run();
    assert_eq!(bench.json(RECORD)["objective"][0], "cost > $0.004 a month");
}

#[test]
fn grouped_benches_may_have_variants() {
    let first = s3mq("--version").run();
    for directory in ["before/1", "before/2", "after/1", "after/2"] {
        first.then(&format!(
            "bench --rate 40 --duration 2 --commit-interval 200ms,1s --output-dir {directory}"
        ));
    }
    let compared = first.then("compare before after");
    assert_eq!(
        lines_with(&compared.exits(0).stdout, " p50 ")
            .lines()
            .count(),
        2
    );
    let report = first.then("report before");
    report.check(
        report.verdict().contains("with each interval"),
        "the answer",
    );
}

#[test]
fn resuming_with_other_options_never_erases_a_loss() {
    for (first, second) in [("", "--rate 40"), ("--repeat 2", "--rate 20")] {
        let sweep = format!("{BENCH} --rates 20,40 --faults faults.toml {first}");
        let bench = with_faults(sweep.trim(), &losing_a_commit(40));
        bench.then(&format!("{BENCH} {second} --resume")).exits(2);
        assert!(states(&bench).contains(&"lost".to_owned()));
    }
}

#[test]
fn a_loss_outlasts_the_results_beside_it() {
    let sweep = format!("{BENCH} --rates 20,40 --faults faults.toml");
    let bench = with_faults(&sweep, &losing_a_commit(40));
    fs::remove_file(bench.path("benchmark-results/20.json")).unwrap();
    bench.then(&format!("{BENCH} --rate 20 --resume")).exits(3);

    let anew = bench.then(&format!("{BENCH} --rate 20"));
    let moved = bench.then(&format!("report {}", moved_to(anew.exits(0))));
    assert!(moved.verdict().contains("messages were lost"));

    let varied = with_faults(
        &format!("{sweep} --vary producers=1,2"),
        &losing_a_commit(40),
    );
    varied.then(&format!(
        "{BENCH} --rate 20 --output-dir benchmark-results/producers-2"
    ));
    let report = varied.then("report");
    report.check(
        report.marked_headline().unwrap().starts_with('✗'),
        "the loss",
    );
    report.check(
        report.stdout.contains("“producers=2”"),
        "the replaced variant",
    );

    fs::write(varied.path(RECORD), "{").unwrap();
    let part = varied.then("report benchmark-results/producers-1");
    part.check(
        part.marked_headline().unwrap().starts_with('?'),
        "the damage",
    );
}

#[test]
fn the_flag_repeat_keeps_resume_in_a_file() {
    let command = format!("{BENCH} --rate 20 --repeat 2");
    let first = s3mq(&command).run();
    fs::write(first.path("job.toml"), "resume = true").unwrap();
    let second = first.then(&format!("{command} --config job.toml"));
    second.exits(0).check(
        second.stdout.contains("finished: 2, left: 0"),
        "no new runs",
    );
}

#[test]
fn a_comparison_matches_variants_by_value() {
    let bench = format!("{BENCH} --rate 20 --repeat 5 --vary message-size");
    let old = s3mq(&format!("{bench}=100B,1KB --output-dir old")).run();
    old.then(&format!("{bench}=1000B,100 --output-dir same"))
        .exits(0);
    old.then(&format!("{bench}=1KB,2KB --output-dir other"))
        .exits(0);

    old.then("compare old same --fail-on p50>10%").exits(0);
    let lacking = old.then("compare old other --fail-on p50>10%");
    lacking.exits(4).complains(&["message-size=100B"]);
}

/// Deletes the results of the rate 40 from all five repetitions in a directory.
fn prune(bench: &Finished, directory: &str) {
    for repetition in 1..=5 {
        fs::remove_file(bench.path(&format!("{directory}/{repetition}/40.json"))).unwrap();
    }
}

#[test]
fn a_rate_may_be_deleted_from_both_sides_of_a_comparison() {
    let sweep = format!("{BENCH} --rates 20,40 --repeat 5 --output-dir");
    let compare = "compare old new --fail-on p50>50%";
    let bench = s3mq(&format!("{sweep} old")).run();
    bench.then(&format!("{sweep} new")).exits(0);

    prune(&bench, "new");
    bench.then(compare).exits(4);

    prune(&bench, "old");
    let passed = bench.then(compare);
    let warning = "warning: 5 results were deleted, such as that of run 1, rate 40";
    passed.check(passed.exits(0).stderr.contains(warning), warning);
    assert!(
        !bench
            .then("report new")
            .verdict()
            .contains("nothing was lost")
    );
}

#[test]
fn deleting_a_lossy_result_does_not_hide_the_loss() {
    let sweep = format!("{BENCH} --rates 20,40 --repeat 5 --faults faults.toml");
    let rule = "[[rule]]\nmethod = 'GET'\nkey = '*40/*.parquet'\naction = 'status'\nstatus = 404";
    let bench = with_faults(&sweep, rule);
    assert_eq!(states(bench.exits(3)), ["finished"; 10]);

    prune(&bench, "benchmark-results");

    bench
        .then("compare benchmark-results benchmark-results --fail-on p50>50%")
        .exits(3);
    let verdict = bench.then("report").verdict();
    assert!(verdict.contains("messages were lost"), "{verdict}");

    // A record of 0.1.8 doesn't note the loss.
    let file = "benchmark-results/bench.record";
    let mut record = bench.json(file);
    for sweep in record["sweeps"].as_array_mut().unwrap() {
        sweep["runs"][1]
            .as_object_mut()
            .unwrap()
            .remove("loss")
            .unwrap();
    }
    fs::write(bench.path(file), record.to_string()).unwrap();
    bench
        .then("compare benchmark-results benchmark-results --fail-on p50>50%")
        .exits(3);

    bench.then(&sweep.replace("20,40", "20 --resume")).exits(3);
}

#[test]
fn a_variant_may_be_deleted_from_both_sides_of_a_comparison() {
    let sweep = format!("{BENCH} --rate 20 --vary seed=1,2,3 --repeat 5 --output-dir");
    let compare = "compare old new --fail-on p50>50%";
    let bench = s3mq(&format!("{sweep} old")).run();
    bench.then(&format!("{sweep} new")).exits(0);

    for (side, code) in [("new", 4), ("old", 0)] {
        let record = bench.json(&format!("{side}/bench.record"));
        for sweep in record["sweeps"].as_array().unwrap() {
            let directory = sweep["directory"].as_str().unwrap();
            if directory.contains("seed-3") {
                fs::remove_dir_all(bench.path(side).join(directory)).unwrap();
            }
        }
        bench.then(compare).exits(code);
    }
}

#[test]
fn a_group_of_benches_says_that_a_member_has_lost_its_results() {
    let bench = s3mq(&format!("{BENCH} --rate 20 --output-dir group/1")).run();
    bench
        .then(&format!("{BENCH} --rate 20 --output-dir group/2"))
        .exits(0);

    fs::remove_file(bench.path("group/2/20.json")).unwrap();

    let verdict = bench.then("report group").verdict();
    assert!(verdict.contains("was deleted"), "{verdict}");
    assert!(!verdict.contains("nothing was lost"), "{verdict}");
}

#[test]
fn a_copy_with_the_files_of_an_earlier_moment_reads_as_finished() {
    let bench = s3mq(&format!("{BENCH} --rate 20")).run();
    let mut running = bench.exits(0).json(RECORD);
    running["ending"].take();
    running["sweeps"][0]["runs"][0]["state"] = "running".into();
    fs::write(
        bench.path("benchmark-results/bench.partial"),
        running.to_string(),
    )
    .unwrap();
    fs::write(bench.path("benchmark-results/20.csv.partial"), "").unwrap();

    let report = bench.then("report");

    assert_eq!(report.marked_headline(), bench.marked_headline());
    assert_eq!(report.complaints(), [""; 0]);
}

#[test]
fn a_report_replaces_a_file_of_the_user_only_if_they_name_it() {
    let bench = s3mq(&format!("{BENCH} --rate 20")).run();
    fs::write(bench.path("report.html"), "the only copy").unwrap();

    let refused = bench.then("report");

    refused.exits(2).complains(&["report.html", "--output"]);
    assert_eq!(bench.read("report.html"), "the only copy");
    bench.then("report --output report.html").exits(0);
    bench.then("report").exits(0);
}

/// From the third second on, no data file is found, and the consumer gives up before the end.
const VANISHING_FILES: &str = "[[rule]]\nafter = 3\nmethod = 'GET'\nkey = '*.parquet'\naction = 'status'\nstatus = 404\n\
     code = 'NoSuchKey'";

#[test]
fn a_count_of_losses_that_may_be_too_low_says_so() {
    let command = "bench --rate 200 --duration 20 --commit-interval 100ms --quiet \
                   --drain-timeout-seconds 2 --faults faults.toml";

    let bench = with_faults(command, VANISHING_FILES);

    let summary = &bench.exits(3).rows("summary.csv")[0];
    assert_eq!(summary["lost_is_incomplete"], "true");
    let said = bench.stdout.to_lowercase().replace(',', "");
    let count = format!("at least {} committed messages", summary["lost"]);
    bench.check(said.contains(&count), count);
}

#[test]
fn a_consumer_reports_a_loss_before_it_ends() {
    let command = "bench --rate 200 --duration 60 --commit-interval 100ms --warmup-seconds 30 \
                   --quiet --faults faults.toml";
    let bench = s3mq(command).env("SIMULATION_SIGTERM_AT", "25");
    fs::write(bench.path("faults.toml"), VANISHING_FILES).unwrap();

    // In the warm-up, the bench waits for no final report.
    let bench = bench.run();

    let record = bench.exits(130).json("benchmark-results/bench.partial");
    assert_eq!(record["sweeps"][0]["runs"][0]["state"], "lost");
}
