//! A value for each option that differs from its default, and the files that those values name.

use clap::Arg;
use tempfile::TempDir;

use crate::cli::Cli;
use crate::cli::declarations::commands::RUNS;
use crate::cli::parsing::options::{is_switch, variable_of};

/// Each line has an option, its value, and the flags that the option needs to have a meaning.
const VALUES: &str = "
rate 700
rates 300,900
range-start 100 --range-end=400 --range-step=100 --range-start=200
range-end 500 --range-start=100 --range-step=100 --range-end=400
range-step 300 --range-start=100 --range-end=400 --range-step=100
repeat 5
max-rate 5k
max-seconds 5m
slo p50<3s
assert max<9s
vary seed=1,2
duration 50
producers 3
consumers 2
arrival poisson
seed 7 --keys=50000 --data-compression=zstd
consumer-pause 2
message-size 300B
payload text --message-size=1KB --data-compression=zstd
compression-ratio 3 --message-size=1KB --data-compression=zstd
payload-file DIR/orders.jsonl
payload-format csv --payload-file=DIR/orders.csv
schema DIR/schema.json --payload-file=DIR/orders.jsonl
keys 50
key customer --payload-file=DIR/orders.jsonl
key-distribution zipf --keys=50000
partition-by key --keys=2 --producers=3
prefix other/place
client deltalake
commit-interval 200ms
group-commit true --producers=2
checkpoint-interval 10
retention 1d
preload-versions 5000
data-encoding prefix
data-compression zstd
drain-timeout-seconds 5
poll fixed
poll-interval-ms 20 --poll=fixed
subscription billing
subscription-type shared --subscription=a
ack-interval-ms 2000 --subscription=a --lease-seconds=45
lease-seconds 45 --subscription=a --subscription-type=shared
receiver-queue-size 10 --subscription=a
max-entries 10 --subscription=a
max-read-bytes 1KiB --subscription=a
max-ack-holes 10 --subscription=a
receivers 8 --subscription=a --subscription-type=shared --work-time-us=10000
work-time-us 10000 --subscription=a
ack-timeout-seconds 5 --subscription=a
nack-rate 0.1 --subscription=a
nack-delay-ms 10 --subscription=a
max-redeliveries 3 --subscription=a
interval-seconds 2
percentiles 50,99.9
warmup-seconds 7
output-dir DIR/elsewhere
chart DIR/chart.svg
tag network=10G
average-rate 10
prices s3-express
broker-cost-per-month 500
data-dir DIR/objects
store-model s3-express
faults DIR/faults.toml
s3-backend minio
endpoint http://127.0.0.1:9 --bucket=a-bucket
bucket a--use1-az4--x-s3
region eu-central-1 --bucket=a-bucket
addressing path --bucket=a-bucket
ca-cert DIR/ca.pem
request-timeout-seconds 5
retry-timeout-seconds 5
stall-timeout-seconds 5
transport delta,kafka
kafka-bootstrap 127.0.0.1:9 --transport=delta,kafka
kafka-topic orders --transport=delta,kafka
kafka-properties DIR/kafka.properties --transport=delta,kafka --keys=5000
kafka-config linger.ms=100 --transport=delta,kafka
kafka-partitions 60 --keys=5000 --rate=20k
kafka-replication-factor 2 --transport=delta,kafka
run s3://a--use1-az4--x-s3/run --workers=2 --run=s3://a-bucket/run
workers 3 --run=s3://a-bucket/run --workers=2
join-timeout-seconds 5
round-trips 5
";

const SCHEMA: &str = r#"{"type": "struct", "fields": [
    {"name": "customer", "type": "string"}, {"name": "cents", "type": "long"}]}"#;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Sample {
    pub(super) name: String,
    /// `None` for a switch.
    pub(super) value: Option<String>,
    pub(super) context: Vec<String>,
}

impl Sample {
    pub(super) fn flag(&self) -> String {
        match &self.value {
            Some(value) => format!("--{}={value}", self.name),
            None => format!("--{}", self.name),
        }
    }

    pub(super) fn text(&self) -> &str {
        self.value.as_deref().unwrap_or("true")
    }

    pub(super) fn variable(&self) -> String {
        variable_of(&self.name)
    }

    pub(super) fn entry(&self) -> String {
        format!("{} = '{}'\n", self.name, self.text())
    }
}

pub(super) struct Samples {
    pub(super) directory: TempDir,
    /// The options of all commands that run or plan rates, and of `check`, which shares their file.
    pub(super) all: Vec<Sample>,
}

impl Samples {
    pub(super) fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut orders = String::new();
        for number in 0..300 {
            orders += &format!("{{\"customer\":\"c{}\",\"cents\":{number}}}\n", number % 50);
        }
        for (name, content) in [
            ("orders.jsonl", orders.as_str()),
            ("orders.csv", "a_long_header,cents\nc1,5\nc2,7\n"),
            ("schema.json", SCHEMA),
            (
                "faults.toml",
                "[[rule]]\naction = \"status\"\nstatus = 503\n",
            ),
            ("kafka.properties", "linger.ms=100\n"),
        ] {
            std::fs::write(directory.path().join(name), content).unwrap();
        }

        let values = VALUES.replace("DIR", directory.path().to_str().unwrap());
        let mut all = Vec::new();
        for command in Cli::definition().get_subcommands() {
            if !RUNS.contains(&command.get_name()) && command.get_name() != "check" {
                continue;
            }
            for option in command.get_arguments() {
                if let Some(sample) = sample_of(option, &values)
                    && !all.contains(&sample)
                {
                    all.push(sample);
                }
            }
        }
        Self { directory, all }
    }
}

/// `None` for the options that are about the file itself.
fn sample_of(option: &Arg, values: &str) -> Option<Sample> {
    let name = option.get_long()?;
    if matches!(name, "config" | "print-config") {
        return None;
    }
    let mut sample = Sample {
        name: name.to_owned(),
        value: None,
        context: Vec::new(),
    };
    if is_switch(option) {
        return Some(sample);
    }
    for line in values.lines() {
        let mut words = line.split(' ').map(str::to_owned);
        if words.next().as_deref() == Some(name) {
            sample.value = words.next();
            sample.context = words.collect();
            return Some(sample);
        }
    }
    panic!("add a value for --{name}");
}
