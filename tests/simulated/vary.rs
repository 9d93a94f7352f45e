//! `--vary`, in a bench and in a plan.

use std::fs;

use crate::support::benches::json_lines;
use crate::support::harness::{Finished, s3mq};

const BENCH: &str = "bench --duration 2 --rate 40 --quiet";

/// The variant of each line that `--json` has printed.
fn variants(command: &Finished) -> Vec<String> {
    let lines = json_lines(command.exits(0));
    lines
        .iter()
        .map(|line| line["variant"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
fn every_combination_runs_and_all_share_a_summary_and_a_picture() {
    let bench = s3mq(
        "bench --duration 10 --rate 40 --quiet --commit-interval 200ms \
         --vary message-size=100B,1KB --vary producers=1,4",
    )
    .run();

    let columns = [
        "vary_message_size",
        "message_bytes",
        "vary_producers",
        "producers",
    ];
    let rows = bench.exits(0).rows("summary.csv");
    let rows: Vec<_> = rows
        .iter()
        .map(|row| columns.map(|name| row[name].as_str()).join(" "))
        .collect();
    assert_eq!(
        rows,
        [
            "100B 100 1 1",
            "100B 100 4 4",
            "1KB 1000 1 1",
            "1KB 1000 4 4"
        ]
    );
    let result = bench.json("benchmark-results/message-size-1KB_producers-4/40.json");
    assert_eq!(result["result"]["producer"]["data_bytes"], 400_000);

    let picture = bench.read("benchmark-results/latency.svg");
    for words in [">message-size<", ">100B<", ">1KB<", "p50 (producers=4"] {
        bench.check(picture.contains(words), words);
    }
    snapshot!([bench.then("report").stdout]);
}

#[test]
fn each_workload_must_meet_an_slo_with_one_of_its_alternatives() {
    let bench = "bench --duration 15 --rate 40 --quiet --commit-interval 200ms,1s --subscription s";
    let headlines = [
        ("--vary work-time-us=0,10 --slo p50<350ms", 0),
        ("--vary work-time-us=0,10 --assert p50<350ms", 4),
        ("--vary work-time-us=0,50000 --slo p50<350ms", 4),
    ]
    .map(|(options, code)| {
        let bench = s3mq(&format!("{bench} {options}")).run();
        bench.exits(code).marked_headline().unwrap()
    });
    snapshot!(headlines);
}

#[test]
fn a_varied_value_overrides_files_and_variables_but_not_flags() {
    let plan = s3mq("plan --rate 40 --json --config a.toml");
    let file = "keys = 7\nkey-distribution = 'zipf'\nvary = ['keys=5,50', 'consumers=1,2']";
    fs::write(plan.path("a.toml"), file).unwrap();
    let plan = plan.run();
    assert_eq!(variants(&plan).len(), 4);
    let printed = plan.then("plan --rate 40 --json --config a.toml --print-config");
    fs::write(plan.path("b.toml"), &printed.stdout).unwrap();
    assert_eq!(plan.then("plan --config b.toml").stdout, plan.stdout);

    let fixed = plan.then("plan --config b.toml --keys 9");
    assert_eq!(variants(&fixed), ["consumers=1", "consumers=2"]);

    let bench = s3mq(BENCH)
        .arg("--vary=no-hedging=true,false")
        .env("S3MQ_NO_HEDGING", "true")
        .run();
    for is_off in [true, false] {
        let result = bench.json(&format!("benchmark-results/no-hedging-{is_off}/40.json"));
        assert_eq!(result["run"]["hedging"], !is_off);
    }
}

#[test]
fn varied_intervals_keep_their_directories() {
    let bench = s3mq(BENCH)
        .args(["--vary=commit-interval=1000ms,200ms", "--json"])
        .run();
    assert_eq!(
        variants(&bench),
        ["commit-interval=200ms", "commit-interval=1s"]
    );
    bench.read("benchmark-results/interval-1s/40.json");
}

#[test]
fn all_variants_get_the_messages_of_a_pipe() {
    let bench = s3mq(BENCH).args([
        "--vary=producers=1,2",
        "--payload-file=/dev/stdin",
        "--json",
    ]);
    assert_eq!(variants(&bench.stdin_of("one\ntwo\n").run()).len(), 2);
}

#[test]
fn a_resumed_bench_may_add_values_but_not_drop_them() {
    let first = s3mq(BENCH).arg("--vary=keys=1,2").run();
    let more = first.then(&format!("{BENCH} --vary keys=1,2,3 --resume --json"));
    assert_eq!(variants(&more), ["keys=3"]);
    assert_eq!(more.rows("summary.csv").len(), 3);
    let fewer = first.then(&format!("{BENCH} --vary keys=1,2 --resume"));
    fewer
        .exits(2)
        .complains(&["was made with --vary keys=1,2,3"]);
}

#[test]
fn mistakes_are_refused_before_anything_runs() {
    let cases = [
        "producers",
        "producer=1,2",
        "bucket=a,b",
        "rate=1,2",
        "producers=1,,2",
        "producers=1,many",
        "keys=10,000",
        "message-size=100B,1B",
        "subscription=a,A",
        "producers=1,100 --duration 9",
        "producers=1,2 --producers 3",
        "tables=1,2",
        "keys=1,2 --vary keys=3,4",
        "keys=1,2,3,4,5,6,7,8,9 --vary seed=1,2,3,4,5,6,7,8",
        "kafka-config=sasl.password=a,sasl.password=b",
    ];
    snapshot!(cases.map(|options| {
        s3mq(&format!("bench --rate 40 --vary {options}"))
            .run()
            .refusal()
    }));
}

#[test]
fn a_plan_covers_all_variants() {
    let plan = s3mq("plan --rate 1k --vary message-size=100B,10KB --vary retention=1d,7d").run();
    snapshot!([plan.exits(0).transcript()]);
}

#[test]
fn capacity_refuses_to_replace_a_varied_setting_with_its_default() {
    let axis = "message-size=1KB,10KB";
    let with_file = s3mq("capacity --max-rate 40 --config a.toml");
    fs::write(with_file.path("a.toml"), format!("vary = ['{axis}']")).unwrap();
    let with_variable = s3mq("capacity --max-rate 40").env("S3MQ_VARY", axis);

    for finished in [with_file.run(), with_variable.run()] {
        finished
            .exits(2)
            .complains(&["list of message-size", "--message-size"]);
    }
}

#[test]
fn a_command_that_drops_a_varied_switch_names_its_value() {
    let bench = s3mq("bench --dry-run --rate 40 --config a.toml --no-hedging");
    fs::write(bench.path("a.toml"), "vary = ['no-hedging=true,false']").unwrap();

    let finished = bench.run();

    let warning =
        "no-hedging in `vary` in a.toml is ignored, since this command uses the value true";
    finished.exits(0);
    finished.check(finished.stderr.contains(warning), warning);
}

#[test]
fn the_answer_names_a_difference_only_beyond_the_noise() {
    let bench = "bench --duration 30 --rate 100 --store-model s3-standard --commit-interval 100ms";

    let polls = s3mq(&format!(
        "{bench} --poll fixed --vary poll-interval-ms=10,2000"
    ))
    .run();
    let seeds = s3mq(&format!("{bench} --vary seed=1,2")).run();

    let words = "times as high with “poll-interval-ms=2000” as with “poll-interval-ms=10”";
    polls.check(polls.stdout.contains(words), words);
    polls.check(!polls.verdict().contains("times as"), "a short headline");
    seeds.check(!seeds.stdout.contains("times as"), "no difference");
}

#[test]
fn a_flag_that_replaces_the_values_of_a_variable_says_so() {
    let plan = |options: &str| {
        s3mq(&format!("plan --rate 40 {options}"))
            .env("S3MQ_VARY", "producers=1,2")
            .run()
    };

    let replaced = plan("--vary producers=3,4");

    replaced.check(
        replaced.stderr.contains("uses producers=3,4"),
        "the warning",
    );
    assert_eq!(plan("").exits(0).stderr, "");
}

#[test]
fn the_table_sorts_varied_values() {
    let bench = s3mq("bench --duration 2 --rate 20 --vary message-size=10kB,200B,1kB").run();

    let first_words = bench
        .stdout
        .lines()
        .filter_map(|line| line.split_whitespace().next());
    let sizes: Vec<_> = first_words.filter(|word| word.ends_with('B')).collect();
    assert_eq!(sizes, ["200B", "1kB", "10kB"]);
}

#[test]
fn a_headline_does_not_call_a_missed_assertion_met() {
    let bench = s3mq(&format!("{BENCH} --vary seed=1,2 --assert max<1ms")).run();

    let verdict = bench.exits(4).verdict();
    let missed = "max < 1 ms is missed for 2 of 2 workloads, first with seed=1 at 40/s";
    assert!(verdict.contains(missed), "{verdict}");
    assert!(!verdict.contains("every workload meets"), "{verdict}");
}

#[test]
fn a_headline_names_the_limit_that_a_single_rate_misses() {
    let bench = s3mq("bench --duration 60 --rates 20,40 --quiet --assert 40:max<1ms").run();

    let verdict = bench.exits(4).verdict();
    assert!(verdict.contains("but misses max < 1 ms at 40"), "{verdict}");
}

#[test]
fn no_check_fails_for_lack_of_the_result_of_an_alternative() {
    let bench = s3mq(&format!(
        "{BENCH} --commit-interval 50ms,500ms --slo mean<200ms"
    ))
    .run();
    fs::remove_dir_all(bench.exits(0).path("benchmark-results/interval-50ms")).unwrap();

    let verdict = bench.then("report").verdict();

    assert!(!verdict.contains("the check"), "{verdict}");
}

#[test]
fn the_common_summary_shows_the_loss_of_a_deleted_variant() {
    let bench = s3mq(&format!("{BENCH} --vary seed=1,2")).run();
    // A record of 0.1.8 notes no loss, so only the summaries have it.
    let summary = "benchmark-results/summary.csv";
    let lossy = bench
        .exits(0)
        .read(summary)
        .replacen(",sustained,", ",lossy,", 1);
    fs::write(bench.path(summary), lossy).unwrap();
    fs::remove_dir_all(bench.path("benchmark-results/seed-1")).unwrap();

    let verdict = bench.then("report").verdict();

    assert!(verdict.contains("messages were lost"), "{verdict}");
}

#[test]
fn a_plan_sorts_its_rows_by_the_varied_values() {
    let plan = s3mq("plan --rate 100 --vary retention=7d,1h,1d").run();

    let lines = plan.exits(0).stdout.lines();
    let mut values: Vec<_> = lines
        .filter_map(|line| line.split_whitespace().next())
        .collect();
    values.retain(|word| ["7d", "1h", "1d"].contains(word));
    assert_eq!(values[..3], ["1h", "1d", "7d"]);
}
