//! `--config`, `--print-config`, `--resume`, `--tag`, and `--json`.

use std::fs;

use serde_json::Value;

use crate::support::harness::{EARLY, s3mq};
use crate::support::store::Store;

const FILE: &str = "rate = '1k'\nseconds-to-stream = 1\nautocommit-duration-ms = 50\nmessage-size = 100\nquiet = true\n\
                    tag = ['network=10G', 'who=me']\nassert = 'sustained'\n";

#[test]
fn options_come_from_a_file_and_a_flag_goes_before_it() {
    let bench = s3mq("bench --config bench.toml --message-size 200 --json")
        .arg(EARLY)
        .env("S3MQ_SECONDS_TO_STREAM", "2");
    fs::write(bench.path("bench.toml"), FILE).unwrap();
    let finished = bench.run();
    finished.exits(0).check(finished.stdout.lines().count() == 1, "a line for each rate");
    let line: Value = serde_json::from_str(&finished.stdout).unwrap();
    finished.check(line["message_bytes"] == 200 && line["planned"] == 2000, &line);
    finished.check(line["p50"].is_number() && line["verdict"] == "sustained", &line);
    let result = finished.result(1000);
    finished.check(result["run"]["tags"]["network"] == "10G", "tags");

    // A range on the command line excludes the rate of the file.
    let range = "bench --config bench.toml --range-start 100 --range-end 100 --range-step 1 --print-config";
    let ranged = s3mq(range).in_directory_of(&finished).run();
    ranged.exits(0).check(!ranged.stdout.contains("\nrate ="), "the rate of the file");

    // The printed file gives the same configuration.
    let print =
        |options: &str| s3mq(&format!("bench {options} --print-config")).in_directory_of(&finished).run();
    let printed = print("--config bench.toml --message-size 200");
    printed.exits(0).check(printed.stdout.contains("\nmessage-size = 200\n"), "a flag");
    printed.check(printed.stdout.contains("\n# payload = \"text\"\n"), "a default is a comment");
    fs::write(finished.path("printed.toml"), &printed.stdout).unwrap();
    let again = print("--config printed.toml");
    again.exits(0).check(again.stdout == printed.stdout, format_args!("it was\n{}", printed.stdout));
}

const TOPIC: &str = "rate = 100\nduration = 1\nretention = '7d'\nsubscription = 'billing'\nprefix = 'teams/a'\n\
                     payload-file = 'absent'\nkafka-partitions = 12\nkafka-config = ['compression.type=lz4']\n";

#[test]
fn a_kafka_property_overrides_only_the_same_one_of_the_file() {
    let bench = |flags: &str| {
        let bench = s3mq(&format!("bench --config topic.toml --print-config {flags}"));
        fs::write(bench.path("topic.toml"), "kafka-config = ['compression.type=lz4', 'linger.ms=1']")
            .unwrap();
        bench
    };
    for merged in [
        bench("--transport kafka --kafka-config linger.ms=100").run(),
        bench("--transport kafka").env("S3MQ_KAFKA_CONFIG", "linger.ms=100").run(),
    ] {
        let both = r#"kafka-config = ["compression.type=lz4", "linger.ms=100"]"#;
        merged.exits(0).check(merged.stdout.contains(both), both);
    }
    let unused = s3mq("plan --rate 100 --config topic.toml --kafka-config linger.ms=100");
    fs::write(unused.path("topic.toml"), "kafka-config = ['compression.type=lz4']").unwrap();
    unused.run().exits(2).complains(&["--kafka-config goes with --transport kafka"]);
}

#[test]
fn check_takes_the_store_from_the_file_of_a_bench() {
    let store = Store::start();
    let gateway = crate::support::gateway::Gateway::before(store.endpoint(), |_| None);
    let check = |more: String| {
        let check = store.s3mq("check --round-trips 1 --config topic.toml");
        fs::write(check.path("topic.toml"), TOPIC.to_owned() + &more).unwrap();
        check.run()
    };
    let checked = check(String::new());
    checked.exits(0).check(checked.stdout.contains("\nfloor: "), "the store was not checked");
    check(format!("endpoint = '{}'", gateway.endpoint())).exits(0);
    assert!(gateway.heads().iter().any(|head| head.starts_with("PUT /s3mq/teams/a/")));
    store.s3mq("check --round-trips 1").env("S3MQ_CONFIG", "of-a-bench.toml").run().exits(0);
    check("buckt = 'b'".to_owned()).exits(2).complains(&["line 9", "`buckt`"]);
}

#[test]
fn a_file_may_have_options_of_the_other_transport() {
    for (command, more, code) in [
        ("tune", "", 0),
        ("bench --transport kafka", "data-compression = 'lz4'", 0),
        ("bench --kafka-partitions 3", "", 2),
        ("bench --kafka-replication-factor 2", "", 0),
        ("bench --transport kafka", "store-model = 's3-express'", 2),
        ("bench --transport delta,kafka", "nack-rate = 0.1", 2),
    ] {
        let printing = s3mq(&format!("{command} --config topic.toml --print-config"));
        fs::write(printing.path("topic.toml"), TOPIC.to_owned() + more).unwrap();
        printing.run().exits(code);
    }
}

#[test]
fn files_that_are_not_in_the_working_directory_are_sought_beside_the_config() {
    let plan = |options: &str, has_one_here: bool| {
        let plan = s3mq(&format!("plan --rate 100 {options}"));
        fs::create_dir(plan.path("topics")).unwrap();
        fs::write(plan.path("topics/orders.toml"), "payload-file = 'mine'\nprices = 'ours.toml'").unwrap();
        fs::write(plan.path("topics/ours.toml"), include_str!("../../src/model/prices/r2.toml")).unwrap();
        fs::write(plan.path("topics/named.toml"), "prices = 'r2'").unwrap();
        fs::write(plan.path("topics/r2"), "no prices").unwrap();
        fs::write(plan.path("topics/mine"), "b".repeat(333)).unwrap();
        if has_one_here {
            fs::write(plan.path("mine"), "h".repeat(444)).unwrap();
        }
        plan.run().exits(0).stdout.clone()
    };
    assert_eq!(plan("--config topics/named.toml", false), plan("--prices r2", false));
    for (has_one_here, found) in [(false, "topics/mine"), (true, "mine")] {
        let flags = format!("--prices topics/ours.toml --payload-file {found}");
        assert_eq!(plan("--config topics/orders.toml", has_one_here), plan(&flags, has_one_here));
    }
}

#[test]
fn an_invalid_config_file_is_refused() {
    for (text, words) in [
        ("rates = 1000", "`rates` is no option"),
        ("rate = [", "bench.toml"),
        ("rate = { value = 1 }", "`rate` must be"),
        ("rate = -1", "`rate` is invalid: must be a number above 0"),
        ("# Ours\r\n\r\nproducers = 'three'", "bench.toml: line 3: `producers` is invalid"),
        ("arrival = 'often'", "line 1: `arrival` is invalid: must be one of uniform, poisson, burst"),
        ("quiet = 'yes'", "line 1: `quiet` must be true or false"),
        ("rate = [1, 2]", "line 1: `rate` takes one value"),
        ("[bench]\nrate = 1", "line 1: `bench` is a section"),
        ("rate = 1\nrange-end = 2", "line 2: `range-end` conflicts with `rate`"),
        ("duration = 1\nseconds_to_stream = 2", "line 2: `seconds_to_stream` conflicts with `duration`"),
    ] {
        let bench = s3mq("bench --config bench.toml");
        fs::write(bench.path("bench.toml"), text).unwrap();
        let refused = bench.run();
        refused.exits(2).check(refused.stderr.contains(words), format_args!("{text}: {words}"));
    }
    s3mq("bench --config nothing.toml").run().refuses(&["--config nothing.toml"]);
}

#[test]
fn a_bench_goes_on_where_it_was_interrupted() {
    let sweep = format!(
        "bench --range-start 100 --range-step 100 --seconds-to-stream 1 --autocommit-duration-ms 50 --quiet {EARLY}"
    );
    let first = s3mq(&format!("{sweep} --range-end 200")).run();
    first.exits(0);
    let before = first.read("benchmark-results/200.json");
    let resumed = s3mq(&format!("{sweep} --range-end 400 --resume")).in_directory_of(&first).run();
    resumed.exits(0).check(resumed.stdout.contains("2 rates are finished, 2 are left"), "what is kept");
    resumed.check(resumed.read("benchmark-results/200.json") == before, "a finished rate ran again");
    let rates = resumed.read("benchmark-results/summary.csv").lines().count();
    resumed.check(rates == 5, "the summary has all rates");
    let report = s3mq("report benchmark-results").in_directory_of(&first).run();
    report.exits(0).check(report.stdout.contains("sustains 400 messages/s"), "they are one sweep");

    let other =
        s3mq(&format!("{sweep} --range-end 200 --resume --message-size 50")).in_directory_of(&first).run();
    other.exits(2).complains(&["--resume", "another `message_bytes`"]);
}

#[test]
fn a_flag_that_replaces_the_conditions_of_a_file_gets_a_warning() {
    for (flag, is_replaced) in [("--assert=lost=0", true), ("--slo=lost=0", false)] {
        let plan = s3mq("plan --config bench.toml").arg(flag);
        fs::write(plan.path("bench.toml"), FILE).unwrap();
        let plan = plan.run();
        plan.exits(0).check(plan.stderr.contains("replaces the whole list `assert`") == is_replaced, flag);
    }
}
