//! The rules that hold for every option and command. The tests walk clap's definition, so they
//! cover new options too.

use std::fs;

use clap::{Arg, CommandFactory};
use s3mq::cli::Cli;

use crate::support::harness::{Finished, s3mq};

/// An option of a command, with two values that it takes.
struct Sample {
    name: String,
    values: [String; 2],
    /// The flags without which the option is refused.
    required: Vec<String>,
}

impl Sample {
    fn all_of(command: &str) -> Vec<Self> {
        let definition = Cli::command();
        let options = definition.find_subcommand(command).unwrap().get_arguments();
        options.map(|option| Self::new(command, option)).collect()
    }

    fn new(command: &str, option: &Arg) -> Self {
        let name = option.get_long().unwrap();
        let values = two_values(option);
        let required = required_flags(command, &format!("--{name}={}", values[1]));
        Self {
            name: name.to_owned(),
            values,
            required,
        }
    }

    fn variable(&self) -> String {
        format!("S3MQ_{}", self.name.to_uppercase().replace('-', "_"))
    }

    /// The option with its first value, as a line of a `--config` file.
    fn entry(&self) -> String {
        format!("{} = '{}'", self.name, self.values[0])
    }
}

fn two_values(option: &Arg) -> [String; 2] {
    if let [first, second, ..] = option.get_possible_values().as_slice() {
        return [first, second].map(|value| value.get_name().to_owned());
    }
    let values = match option.get_long().unwrap() {
        _ if !option.get_action().takes_values() => ["true", "false"],
        "slo" | "assert" => ["p99<1s", "p99<2s"],
        "kafka-config" | "tag" => ["linger.ms=1", "linger.ms=2"],
        "nack-rate" => ["0.1", "0.2"],
        "retention" => ["7000", "8000"],
        "compression-ratio" => ["2", "3"],
        "vary" => ["seed=1,2", "seed=3,4"],
        _ => ["70", "80"],
    };
    values.map(str::to_owned)
}

/// Asks the command which other flag a `flag` needs.
fn required_flags(command: &str, flag: &str) -> Vec<String> {
    let line = format!("{command} {flag} --print-config");
    let stderr = s3mq(&line).run().stderr;
    let Some((_, rest)) = stderr.split_once(" needs ") else {
        return Vec::new();
    };
    let (needed, _advice) = rest.split_once(';').unwrap();
    vec![format!("{needed}=70")]
}

/// Prints the options of a command `line` whose `--config` file has this text.
fn with_file(line: &str, text: &str) -> Finished {
    let command = s3mq(&format!("{line} --config a.toml --print-config"));
    fs::write(command.path("a.toml"), text).unwrap();
    command.run()
}

fn with_variable(line: &str, name: &str, value: &str) -> Finished {
    s3mq(&format!("{line} --print-config"))
        .env(name, value)
        .run()
}

fn assert_warns(finished: &Finished, words: &str) {
    finished.exits(0);
    finished.check(finished.stderr.contains(words), words);
}

#[test]
#[ignore = "slow"]
fn varying_any_option_names_the_value_that_it_replaces() {
    let mut varied = 0;
    for sample in Sample::all_of("bench") {
        let Sample { name, values, .. } = &sample;
        let mut line = format!("bench --vary {name}={}", values[1]);
        if name.starts_with("kafka-") {
            line += " --transport delta,kafka";
        }
        for flag in &sample.required {
            line += &format!(" {flag}");
        }

        let from_file = with_file(&line, &sample.entry());
        if from_file.stderr.starts_with("error: --vary has ") {
            continue;
        }
        varied += 1;
        assert_warns(&from_file, &format!("`{name}` in a.toml is replaced"));

        let from_variable = with_variable(&line, &sample.variable(), &values[0]);
        // A bench ignores S3MQ_KEY, which is meant for `send`, so that replaces nothing.
        if name != "key" {
            assert_warns(&from_variable, &sample.variable());
        }
    }
    assert!(varied > 45, "{varied}");
}

#[test]
fn varying_an_option_names_the_options_that_it_replaces() {
    for (axis, name, value) in [
        ("payload-file=a,b", "message-size", "100"),
        ("payload=text,random", "compression-ratio", "3"),
    ] {
        let line = format!("bench --vary {axis}");
        let variable = format!("S3MQ_{}", name.to_uppercase().replace('-', "_"));

        let from_file = with_file(&line, &format!("{name} = '{value}'"));
        let from_variable = with_variable(&line, &variable, value);

        assert_warns(&from_file, &format!("`{name}` in a.toml is replaced"));
        assert_warns(&from_variable, &format!("{variable} is replaced"));
    }
}

#[test]
fn a_value_that_is_among_the_varied_ones_gets_no_warning() {
    let bench = with_file("bench --vary message-size=1KB,2KB", "message-size = 1000");
    assert_eq!(bench.exits(0).stderr, "");
}

#[test]
fn a_varied_property_of_kafka_joins_that_of_the_variable() {
    let line = "bench --transport kafka --vary kafka-config=linger.ms=0,linger.ms=5";

    let bench = with_variable(line, "S3MQ_KAFKA_CONFIG", "compression.type=lz4");

    bench.exits(0);
    bench.check(bench.stdout.contains("compression.type=lz4"), "the codec");
}

#[test]
fn a_flag_or_a_variable_overrides_a_conflicting_option_that_the_file_varies() {
    let file = "vary = ['message-size=100,200']";
    let with_flag = with_file("bench --payload-file mine", file);
    let with_variable = s3mq("bench --config a.toml --print-config")
        .env("S3MQ_PAYLOAD_FILE", "mine")
        .in_directory_of(&with_flag)
        .run();

    for bench in [&with_flag, &with_variable] {
        assert_warns(bench, "this command uses --payload-file mine");
    }
}

#[test]
fn a_conflict_or_a_need_names_the_place_of_each_option() {
    let own = "payload-file = 'mine'\nkey = 'customer'\nschema = 'schema.json'";
    let mut texts = Vec::new();
    for (line, file) in [
        ("plan --compression-ratio 1.5", own),
        ("bench --message-size 1kB", own),
        ("bench --keys 50", own),
        ("bench --data-encoding prefix", own),
        ("bench --vary message-size=100,200", own),
        (
            "bench",
            "key = 'customer'\npayload-file = 'mine'\nvary = ['keys=5,50']",
        ),
        ("bench --message-size 1kB", "key = 'customer'"),
        ("bench --message-size 1kB --key 1000", ""),
    ] {
        texts.push(with_file(line, file).failure(2));
    }
    let line = "bench --message-size 1kB";
    texts.push(with_variable(line, "S3MQ_PAYLOAD_FILE", "mine").refusal());
    let line = "send --lake-path t --add-columns --key-delimiter :";
    texts.push(s3mq(line).run().refusal());
    snapshot!(texts);
}

#[test]
fn a_command_says_what_it_uses_instead_of_a_value_for_others() {
    for (line, file, warning) in [
        (
            "bench --prices r2",
            "vary = ['prices=r2,s3-express']",
            "uses --prices r2",
        ),
        (
            "bench --transport kafka",
            "vary = ['poll=auto,fixed']",
            "no such option",
        ),
        ("bench", "vary = ['prices=r2,s3-express']", "can't vary it"),
        ("capacity", "seconds_to_stream = 'auto'", "only for a bench"),
    ] {
        assert_warns(&with_file(line, file), warning);
    }
}

#[test]
fn capacity_refuses_a_dry_run_and_several_values() {
    snapshot!(
        [
            ("capacity", "commit-interval = ['100ms', '2s']"),
            (
                "capacity",
                "key-distribution = 'zipf'\nvary = ['keys=5,50']"
            ),
            ("capacity", "dry-run = true"),
            (
                "capacity --transport kafka --kafka-config acks=1",
                "vary = ['kafka-config=linger.ms=1,linger.ms=9']"
            ),
        ]
        .map(|(line, file)| with_file(line, file).failure(2))
    );
}

#[test]
fn a_printed_file_lacks_a_list_that_a_flag_has_replaced() {
    let file = "vary = ['message-size=100,200', 'seed=1,2']";

    let plan = with_file("plan --message-size 300", file);

    let has_rest = plan.exits(0).stdout.contains(r#"vary = ["seed=1,2"]"#);
    plan.check(has_rest, "only the seeds");
}

#[test]
fn each_varied_option_names_only_the_value_that_it_replaces() {
    let line = "plan --vary consumers=1,2 --vary message-size=100,200";
    assert_eq!(with_file(line, "consumers = 2").exits(0).stderr, "");
}

#[test]
fn a_plan_refuses_the_flags_of_a_bench_and_names_the_entries_that_change_a_real_bill() {
    s3mq("plan --rate 70 --output-dir c")
        .run()
        .refuses(&["unexpected argument '--output-dir'", "only a bench"]);

    let file = "subscription = 'a'\noutput-dir = 'c'\nmax-redeliveries = 3\nnack-rate = 0.1";
    snapshot!([with_file("plan", file).exits(0).errors()]);
}

#[test]
fn a_plan_takes_the_linger_from_kafkas_properties() {
    let plan = |flags: &str| {
        let plan = s3mq(&format!("plan --json --rate 2k --keys 500 {flags}"));
        let text = "acks=all\r\nlinger.ms = 200\r\n";
        fs::write(plan.path("client.properties"), text).unwrap();
        plan.run().exits(0).stdout.clone()
    };

    let from_file = plan("--kafka-properties client.properties");

    assert_eq!(from_file, plan("--kafka-config linger.ms=200"));
    assert_ne!(from_file, plan(""));
    let overridden = plan("--kafka-properties client.properties --kafka-config linger.ms=5");
    assert_eq!(overridden, plan(""));
}

#[test]
fn a_value_without_an_effect_gets_a_warning() {
    for (idle, with_effect) in [
        ("--compression-ratio 4", "--data-compression zstd"),
        ("--compression-ratio 4", "--vary data-compression=none,lz4"),
        ("--ack-interval-ms 5000", "--lease-seconds 15"),
        ("--average-rate 100", "--rates 50,100"),
    ] {
        let plan = |flags: &str| {
            let plan = s3mq(&format!("plan --message-size 1kB --subscription a {flags}"));
            plan.env("S3MQ_RATE", "50").run()
        };
        let (name, _) = idle.split_once(' ').unwrap();

        assert_warns(&plan(idle), name);
        assert_eq!(plan(&format!("{idle} {with_effect}")).exits(0).stderr, "");
    }
}

#[test]
fn a_dry_run_reads_every_file_of_its_bench() {
    for flags in [
        "--transport delta,kafka --kafka-properties absent",
        "--bucket a-bucket --ca-cert absent",
        "--faults absent",
        "--payload-file absent",
    ] {
        let dry_run = s3mq(&format!("bench --dry-run --rate 5 {flags}")).run();
        dry_run.refuses(&["absent: "]);
    }
}

#[test]
fn a_plan_says_if_the_handlers_are_too_slow_for_the_rate() {
    let line = "plan --rate 150 --subscription a --work-time-us 10000 --slo p99<5s";

    let alone = s3mq(line).run();
    let shared = s3mq(&format!("{line} --subscription-type shared --receivers 2")).run();

    alone.check(alone.stdout.starts_with('✗'), "a miss");
    alone.check(alone.stdout.contains("at most 100 messages"), "the limit");
    shared.check(!shared.exits(0).stdout.contains("handlers"), "no limit");
}

#[test]
fn a_file_that_varies_the_transport_may_vary_the_options_of_both() {
    let file = "vary = ['kafka-partitions=1,2', 'poll=auto,fixed', 'transport=delta,kafka']";
    assert_eq!(with_file("bench", file).exits(0).stderr, "");
}

#[test]
fn the_lists_of_a_file_and_of_a_flag_add_up() {
    let bench = with_file("bench --vary consumers=1,2", "vary = ['seed=1,2']");

    let both = r#"vary = ["seed=1,2", "consumers=1,2"]"#;
    bench.check(bench.exits(0).stdout.contains(both), both);
}

/// The flags that the client `deltalake` refuses, each with a command that has it.
const OWN_CLIENT: [(&str, &str); 16] = [
    ("bench", "--subscription s"),
    ("bench", "--group-commit=true"),
    ("bench", "--retention 1h"),
    ("bench", "--schema s.json --payload-file p"),
    ("bench", "--duration auto"),
    ("bench", "--slo cost<50 --slo p99<1s"),
    ("bench", "--assert 70:cost>=1"),
    ("producer", "--append-to-existing"),
    ("producer", "--retention 1h --keep-unacknowledged"),
    ("producer", "--group-commit"),
    ("consumer", "--subscription s --nack-rate 0.1"),
    ("consumer", "--start snapshot"),
    ("consumer", "--max-inflight-messages 5"),
    ("consumer", "--max-inflight-bytes 5MB"),
    ("consumer", "--skip-change-commits"),
    ("consumer", "--ignore-removes"),
];

#[test]
fn the_deltalake_client_refuses_what_needs_our_queue() {
    snapshot!(OWN_CLIENT.map(|(command, flags)| {
        let required = match command {
            "bench" => "--rate 70",
            "producer" => "--rate 70 --messages 1 --lake-path t",
            _ => "--lake-path t",
        };
        let line = format!("{command} {required} --client deltalake {flags}");
        s3mq(&line).run().refusal()
    }));
}

/// The list shows whether a new option of the bench was considered for that client.
#[test]
#[ignore = "slow"]
fn the_deltalake_client_takes_the_other_options_of_a_bench() {
    let mut taken = Vec::new();
    for sample in Sample::all_of("bench") {
        let line = format!("bench --client deltalake {}", sample.required.join(" "));
        let bench = with_file(line.trim_end(), &sample.entry());
        if !bench.stderr.contains(" go with --client deltalake") {
            bench.exits(0);
            taken.push(sample.name);
        }
    }
    taken.sort();
    snapshot!([taken.join("\n")]);
}

#[test]
fn the_deltalake_client_refuses_an_option_from_any_source_in_any_variant() {
    let alone = "bench --client deltalake";
    let topic = "retention = '7d'\nsubscription = ['a', 'b']\naverage-rate = 5";
    let refusals = [
        with_file(alone, "retention = '7d'"),
        with_variable(alone, "S3MQ_RETENTION", "7d"),
        with_file(&format!("{alone} --group-commit"), topic),
        with_file("bench --subscription s", "client = 'deltalake'"),
        with_file(
            "bench --client deltalake",
            "vary = ['group-commit=false,true']",
        ),
        with_file("bench --client deltalake --transport kafka", ""),
    ];
    snapshot!(refusals.map(|bench| bench.exits(2).errors()));
}

#[test]
fn the_deltalake_client_takes_the_other_values() {
    for flags in [
        "--group-commit=false",
        "--poll fixed --poll-interval-ms 5",
        "--commit-interval auto",
        "--slo p99<1s",
        "--transport delta,kafka --dry-run",
    ] {
        with_file(&format!("bench --client deltalake {flags}"), "").exits(0);
    }
    let only_kafka = "bench --transport kafka --subscription s";
    with_file(only_kafka, "client = 'deltalake'").exits(0);
    with_file("check", "client = 'deltalake'").exits(0);
}

#[test]
fn kafka_runs_once_beside_both_clients() {
    // These are 63 variants. With a run on Kafka for each client they would be too many.
    let seeds: Vec<_> = (1..=21).map(|seed| seed.to_string()).collect();
    let line = format!(
        "bench --rate 70 --dry-run --transport delta,kafka --vary client=s3mq,deltalake \
         --vary seed={}",
        seeds.join(",")
    );
    s3mq(&line).run().exits(0);
}

#[test]
fn a_command_that_predicts_refuses_the_deltalake_client_from_any_source() {
    let axis = "client=s3mq,deltalake";
    for command in ["plan", "capacity"] {
        let varying = format!("vary = ['{axis}']");
        for finished in [
            with_file(&format!("{command} --client deltalake"), ""),
            with_file(command, "client = 'deltalake'"),
            with_variable(command, "S3MQ_CLIENT", "deltalake"),
        ] {
            finished.exits(2).complains(&["log grows", "`s3mq bench`"]);
        }

        with_file(command, &varying).exits(2);
        with_variable(command, "S3MQ_VARY", axis).exits(2);
        with_file(command, "client = 's3mq'").exits(0);
        with_file(&format!("{command} --client s3mq"), &varying).exits(0);
        let help = s3mq(&format!("{command} --help")).run();
        help.check(!help.stdout.contains("--client"), "no --client");
    }
}
