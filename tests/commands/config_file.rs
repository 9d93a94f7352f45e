//! How `--config` reads a file, and what `--print-config` prints.

use std::fs;

use crate::support::excerpts::grouped;
use crate::support::harness::s3mq;
use crate::support::store::Store;

const TOPIC: &str = "rate = 100\nduration = 1\nretention = '7d'\nsubscription = 'billing'\nprefix = 'teams/a'\n\
                     payload-file = 'absent'\nkafka-partitions = 12\nkafka-config = ['compression.type=lz4']\n";

#[test]
fn a_kafka_property_overrides_only_the_same_one_of_the_file() {
    let bench = |flags: &str| {
        let bench = s3mq(&format!("bench --config topic.toml --print-config {flags}"));
        fs::write(
            bench.path("topic.toml"),
            "kafka-config = ['compression.type=lz4', 'linger.ms=1']",
        )
        .unwrap();
        bench
    };

    for merged in [
        bench("--transport kafka --kafka-config linger.ms=100").run(),
        bench("--transport kafka")
            .env("S3MQ_KAFKA_CONFIG", "linger.ms=100")
            .run(),
    ] {
        let both = r#"kafka-config = ["compression.type=lz4", "linger.ms=100"]"#;
        merged.exits(0);
        merged.check(merged.stdout.contains(both), both);
    }

    let unused = s3mq("plan --rate 100 --config topic.toml --kafka-config linger.ms=100");
    fs::write(
        unused.path("topic.toml"),
        "kafka-config = ['compression.type=lz4']",
    )
    .unwrap();
    let unused = unused.run();
    let warning = "only linger.ms counts";
    unused
        .exits(0)
        .check(unused.stderr.contains(warning), warning);
}

#[test]
#[ignore = "slow"]
fn check_takes_the_store_from_the_file_of_a_bench() {
    let store = Store::start();
    let gateway = crate::support::gateway::Gateway::before(store.endpoint(), |_| None);
    let check = |more: String| {
        let check = store.s3mq("check --round-trips 1 --config topic.toml");
        fs::write(check.path("topic.toml"), TOPIC.to_owned() + &more).unwrap();
        check.run()
    };

    let checked = check(String::new());
    checked.exits(0).check(
        checked.stdout.contains("\nbest case: "),
        "the store was not checked",
    );

    check(format!("endpoint = '{}'", gateway.endpoint())).exits(0);
    let heads = gateway.heads();
    assert!(
        heads
            .iter()
            .any(|head| head.starts_with("PUT /s3mq/teams/a/")),
        "{heads:?}"
    );

    snapshot!([check("buckt = 'b'".to_owned()).failure(2)]);
}

#[test]
fn a_file_may_have_options_of_the_other_transport() {
    for (command, more, code) in [
        ("capacity", "", 0),
        ("plan", "transport = 'kafka'\nrepeat = 5", 0),
        ("bench --transport kafka", "data-compression = 'lz4'", 0),
        ("bench --kafka-topic orders", "", 2),
        ("bench --kafka-partitions 3", "", 0),
        ("bench --kafka-replication-factor 2", "", 0),
        ("bench --transport kafka", "store-model = 's3-express'", 2),
        ("bench --transport delta,kafka", "nack-rate = 0.1", 2),
        ("bench --transport delta,kafka", "max-redeliveries = 3", 0),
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
        fs::write(
            plan.path("topics/orders.toml"),
            "payload-file = 'mine'\nprices = 'ours.toml'",
        )
        .unwrap();
        fs::write(
            plan.path("topics/ours.toml"),
            include_str!("../../src/spec/prices/tables/r2.toml"),
        )
        .unwrap();
        fs::write(plan.path("topics/named.toml"), "prices = 'r2'").unwrap();
        fs::write(plan.path("topics/r2"), "no prices").unwrap();
        fs::write(plan.path("topics/mine"), "b".repeat(333)).unwrap();
        if has_one_here {
            fs::write(plan.path("mine"), "h".repeat(444)).unwrap();
        }
        plan.run().exits(0).stdout.clone()
    };

    assert_eq!(
        plan("--config topics/named.toml", false),
        plan("--prices r2", false)
    );

    for (has_one_here, found) in [(false, "topics/mine"), (true, "mine")] {
        let flags = format!("--prices topics/ours.toml --payload-file {found}");
        assert_eq!(
            plan("--config topics/orders.toml", has_one_here),
            plan(&flags, has_one_here),
            "{found}"
        );
    }
}

#[test]
fn an_invalid_config_file_is_refused() {
    let mut texts = Vec::new();
    for text in [
        "raet = 1000",
        "baseline = 'old'",
        "rate = [",
        "rate = { value = 1 }",
        "rate = -1",
        "# Ours\r\n\r\nproducers = 'three'",
        "arrival = 'often'",
        "quiet = 'maybe'",
        "rate = [1, 2]",
        "[bench]\nrate = 1",
        "rate = 1\nrange-end = 2",
        "duration = 1\nseconds_to_stream = 2",
    ] {
        let bench = s3mq("bench --config bench.toml");
        fs::write(bench.path("bench.toml"), text).unwrap();
        texts.push(format!("{text:?}\n{}", bench.run().exits(2).errors()));
    }
    texts.push(s3mq("bench --config nothing.toml").run().refusal());
    snapshot!(grouped(texts));
}

#[test]
fn a_flag_that_replaces_the_conditions_of_a_file_gets_a_warning() {
    snapshot!(["--assert=lost=0", "--slo=lost=0"].map(|flag| {
        let plan = s3mq("plan --config bench.toml").arg(flag);
        fs::write(plan.path("bench.toml"), "rate = '1k'\nassert = 'sustained'").unwrap();
        plan.run().exits(0).errors()
    }));
}

#[test]
fn a_printed_file_gives_the_same_options_again() {
    let flags = "--rate 200 --vary producers=1,2 --transport delta,kafka --assert lost=0";
    let first = s3mq(&format!("bench {flags} --print-config")).run();
    let second = s3mq("bench --config topic.toml --print-config");
    fs::write(second.path("topic.toml"), &first.exits(0).stdout).unwrap();

    assert_eq!(second.run().exits(0).stdout, first.stdout);
}
