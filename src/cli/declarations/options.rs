//! The declarations of all options. Their order has no effect.

use super::Heading::{
    Cost, Embedded, File, Fleet, Flow, General, Kafka, Measurement, Messages, Objective, Output,
    Polling, Process, Store, Subscription, Table, Timeouts, Workload,
};
use super::Transports::{self, Delta, DeltaAlone, DeltaOrFleet};
use super::ValueKind::{Address, Conditions, OutputPath, Properties, Variants};
use super::commands::{
    BACKUP, BENCH, CAPACITY, CHECK, CHECKPOINT, CLEAN, COMPARE, CONSUMER, Commands, MAINTAIN,
    MEASURES, PIPES, PLAN, PRELOAD, PRODUCER, PROFILE, RECEIVE, REPORT, ROLES, RUNS, SCHEMA, SEND,
    SERVE, STATS, SUBSCRIPTION, SWEEPS, TOOLS, UPKEEP, WORKER,
};
use super::values::{asserts_cost, is_auto, is_on, is_snapshot};
use super::{Declaration, lacks, option};
use crate::spec::setting::Setting;

const NO_FAULTS: &str = "assumes that no request is slow or fails";
const HANDLED_ONCE: &str = "assumes that every message is handled once";

pub(super) fn all() -> Vec<Declaration> {
    let topics = [
        rates(),
        objective(),
        workload(),
        messages(),
        table(),
        consuming(),
        subscription(),
        measurement(),
        output(),
        cost(),
        embedded_store(),
        store(),
        kafka(),
        fleet(),
        process(),
        send_and_receive(),
        upkeep(),
    ];
    topics.into_iter().flatten().collect()
}

fn rates() -> Vec<Declaration> {
    // The usage of a bench shows the range, and its `-h` has no room to spare.
    let range = |name, summary| {
        option(name, General, &[SWEEPS])
            .replaces(&["rate", "rates"])
            .summary(&[PLAN], summary)
    };
    vec![
        option("rate", General, &[SWEEPS, PRODUCER])
            .replaces(&["rates", "range-start", "range-end", "range-step"])
            .summary(&[SWEEPS], "Messages a second: 500, 20k, 2M")
            .summary(&[PRODUCER], "Messages a second: 500, 20k, or max"),
        option("rates", General, &[SWEEPS])
            .replaces(&["rate", "range-start", "range-end", "range-step"])
            .summary(&[SWEEPS], "Several rates: 10k,30k,70k"),
        range("range-start", "First rate of a sweep"),
        range("range-end", "Last rate of a sweep"),
        range("range-step", "Step between rates"),
        option("repeat", General, &[BENCH]),
        option("resume", General, &[BENCH]),
        option("dry-run", General, &[BENCH, MAINTAIN])
            .only(Delta)
            .binds_every_transport()
            .summary(&[BENCH], "Only estimate the time, requests and storage")
            .summary(&[MAINTAIN], "Only say what would expire"),
        option("max-rate", General, &[CAPACITY]).summary(&[CAPACITY], "Highest rate to try"),
        option("max-seconds", General, &[CAPACITY])
            .summary(&[CAPACITY], "Time limit of the search"),
    ]
}

fn objective() -> Vec<Declaration> {
    vec![
        option("slo", Objective, &[RUNS])
            .own_client_if(asserts_cost, lacks::COST_LIMITS)
            .value(Conditions)
            .summary(&[MEASURES], "The objective: 'p99<1s', 'cost<50'"),
        option("assert", Objective, &[RUNS])
            .own_client_if(asserts_cost, lacks::COST_LIMITS)
            .value(Conditions)
            .summary(&[BENCH], "Exit with 4 unless this holds: 'p99<1s'"),
        option("fail-on", General, &[COMPARE])
            .value(Conditions)
            .summary(&[COMPARE], "Exit with 4 if a figure got worse: 'p99>10%'"),
        option("force", General, &[COMPARE])
            .summary(&[COMPARE], "Also compare runs with different settings"),
    ]
}

fn workload() -> Vec<Declaration> {
    vec![
        option("vary", Workload, &[SWEEPS])
            .summary(&[SWEEPS], "Try several values: producers=1,4,16"),
        option(Setting::Duration, Workload, &[RUNS, PRODUCER])
            .own_client_if(is_auto, lacks::AUTO_DURATION)
            .varies()
            .replaces(&["messages"])
            .summary(&[MEASURES, PRODUCER], "Length of a run"),
        option("messages", Workload, &[PRODUCER])
            .replaces(&[Setting::Duration])
            .summary(&[PRODUCER], "How many to send, instead of a duration"),
        option(Setting::Producers, Workload, &[RUNS, CONSUMER])
            .also(General, &[PRELOAD])
            .varies()
            .summary(&[RUNS], "Producer processes")
            .summary(&[CONSUMER], "Or after this many producers have ended")
            .summary(&[PRELOAD], "Imitate this many producers"),
        option(Setting::Consumers, Workload, &[RUNS])
            .varies()
            .summary(&[RUNS], "Consumer processes"),
        option(Setting::Arrival, Workload, &[RUNS, PRODUCER]).varies(),
        option(Setting::Seed, Workload, &[RUNS, PRODUCER]).varies(),
        option(Setting::ConsumerPause, Workload, &[MEASURES]).varies(),
        option("schedule-share", Workload, &[PRODUCER]),
        option("start-on-stdin", General, &[PRODUCER]),
        option("producer-id", General, &[PRODUCER]),
        option("grace-seconds", Timeouts, &[PRODUCER]),
    ]
}

fn messages() -> Vec<Declaration> {
    let message = |name| option(name, Messages, &[RUNS, PRODUCER]).varies();
    vec![
        message(Setting::MessageSize).summary(&[RUNS, PRODUCER], "Size of a message: 300B, 1KiB"),
        message(Setting::Payload).replaces(&[Setting::CompressionRatio]),
        message(Setting::PayloadFile)
            .replaces(&[
                Setting::MessageSize,
                Setting::Payload,
                Setting::CompressionRatio,
            ])
            .summary(&[RUNS, PRODUCER], "Send your own messages, one a line"),
        message(Setting::PayloadFormat).needs(Setting::PayloadFile),
        message(Setting::CompressionRatio)
            .replaces(&[Setting::Payload])
            .summary(&[PLAN], "How well your messages compress: 4"),
        message(Setting::Keys).summary(&[PRODUCER], "Give messages one of this many keys"),
        // A user of `send` may have exported the variable.
        message(Setting::Key)
            .needs(Setting::PayloadFile)
            .replaces(&[Setting::Keys, Setting::KeyDistribution])
            .also(General, &[PIPES])
            .without_variable_in(&[RUNS, PRODUCER])
            .summary(&[BENCH], "The field of your messages that is their key"),
        message(Setting::KeyDistribution).needs(Setting::Keys),
        message(Setting::PartitionBy),
        message(Setting::Schema)
            .needs(Setting::PayloadFile)
            .also(General, &[SEND])
            .own_client(lacks::ROWS)
            .summary(
                &[PLAN, CAPACITY, PRODUCER],
                "Send your messages as rows of this schema",
            )
            .summary(&[SEND], "Create a queue of rows with these columns"),
    ]
}

fn table() -> Vec<Declaration> {
    fn table(name: impl Into<&'static str>, commands: Commands) -> Declaration {
        option(name, Table, commands).only(Delta)
    }
    vec![
        option("lake-path", General, &[ROLES, PIPES, UPKEEP, CHECKPOINT])
            .without_variable_in(&[CLEAN])
            .only(Delta)
            .summary(
                &[ROLES, PIPES, UPKEEP],
                "The queue: s3://BUCKET/PATH, or PATH",
            ),
        table("prefix", &[MEASURES])
            .also(General, &[CHECK, CLEAN])
            .without_variable_in(&[CLEAN])
            .summary(&[BENCH], "Path in the bucket")
            .summary(&[CHECK], "Where to write test objects")
            .summary(&[CLEAN], "Delete all queues in this prefix, real ones too"),
        // A command that predicts has to read the option, or it would answer for another client.
        table(Setting::Client, &[RUNS, ROLES])
            .hidden_in(&[PLAN, CAPACITY])
            .varies()
            .summary(&[BENCH, ROLES], "s3mq, or the ordinary deltalake library"),
        table(Setting::CommitInterval, &[RUNS, ROLES, SEND])
            .varies()
            .value(Variants)
            .summary(&[SWEEPS, CAPACITY, PRODUCER, SEND], "Time between commits")
            .summary(&[CONSUMER], "The producers' time between commits"),
        table(Setting::GroupCommit, &[RUNS, PRODUCER, SEND])
            .also(General, &[PRELOAD])
            .own_client_if(is_on, lacks::GROUP_COMMIT)
            .varies()
            .without_variable_in(&[SEND])
            .summary(&[PLAN], "Let one producer commit for all")
            .summary(&[SEND], "Share commits with other senders"),
        table(Setting::CheckpointInterval, &[RUNS, PRODUCER])
            .also(General, &[PRELOAD])
            .varies(),
        table(Setting::Retention, &[RUNS, PRODUCER])
            .also(General, &[MAINTAIN])
            .own_client(lacks::RETENTION)
            .prices_kafka()
            .varies()
            .summary(&[RUNS, MAINTAIN], "How long messages are kept: 1h, 7d"),
        option("keep-unacknowledged", General, &[PRODUCER, MAINTAIN])
            .needs(Setting::Retention)
            .own_client(lacks::RETENTION)
            .summary(&[MAINTAIN], "Wait for subscriptions"),
        table(Setting::PreloadVersions, &[MEASURES]).varies(),
        table("append-to-existing", &[PRODUCER, SEND])
            .also(General, &[PRELOAD, CHECKPOINT])
            .own_client(lacks::OTHER_TABLES),
        table(Setting::DataEncoding, &[RUNS, PRODUCER]).varies(),
        table(Setting::DataCompression, &[RUNS, PRODUCER, SEND])
            .prices_kafka()
            .varies()
            .summary(&[SWEEPS, SEND], "none, lz4 or zstd"),
        option("keep-data", Table, &[MEASURES]),
    ]
}

fn consuming() -> Vec<Declaration> {
    let flow = |name| {
        option(name, Flow, &[CONSUMER])
            .only(Delta)
            .own_client(lacks::READING_OPTIONS)
    };
    let polling = |name| option(name, Polling, &[RUNS, CONSUMER]).only(Delta);
    vec![
        option("start", General, &[CONSUMER, RECEIVE])
            .own_client_if(is_snapshot, lacks::READING_OPTIONS)
            .summary(
                &[CONSUMER, RECEIVE],
                "earliest, latest, snapshot, version, time",
            ),
        option("expected-messages", General, &[CONSUMER])
            .summary(&[CONSUMER], "Stop after this many messages"),
        option("pause-seconds", General, &[CONSUMER]).needs("pause-after-seconds"),
        option("pause-after-seconds", General, &[CONSUMER]).needs("pause-seconds"),
        option("wait-timeout-seconds", Timeouts, &[CONSUMER]),
        option(
            Setting::DrainTimeoutSeconds,
            Timeouts,
            &[MEASURES, CONSUMER],
        )
        .varies(),
        polling(Setting::Poll).also(General, &[PRODUCER]).varies(),
        polling(Setting::PollIntervalMs).varies(),
        flow("max-inflight-messages"),
        flow("max-inflight-bytes"),
        flow("skip-change-commits").also(General, &[RECEIVE]),
        flow("ignore-removes").also(General, &[RECEIVE]),
    ]
}

fn subscription() -> Vec<Declaration> {
    let common = |name, commands| {
        option(name, Subscription, commands)
            .own_client(lacks::SUBSCRIPTIONS)
            .varies()
    };
    let delivery = |name, commands| {
        common(name, commands)
            .needs(Setting::Subscription)
            .only(Delta)
    };
    let planned = |name| delivery(name, &[RUNS, CONSUMER]);
    let measured = |name| delivery(name, &[MEASURES, CONSUMER]);
    vec![
        common(Setting::Subscription, &[RUNS, CONSUMER])
            .also(General, &[RECEIVE, STATS, SUBSCRIPTION])
            .summary(&[RUNS], "A consumer group; may be repeated")
            .summary(
                &[CONSUMER],
                "Acknowledge and discard this subscription's messages",
            )
            .summary(&[RECEIVE], "Read and acknowledge as this subscription")
            .summary(&[STATS], "Show only this subscription")
            .summary(&[SUBSCRIPTION], "The subscription to move or delete"),
        planned(Setting::SubscriptionType)
            .also(General, &[RECEIVE])
            .summary(&[BENCH], "How its consumers share messages"),
        planned(Setting::AckIntervalMs).also(General, &[RECEIVE]),
        planned(Setting::LeaseSeconds).also(General, &[RECEIVE]),
        planned(Setting::Receivers),
        planned(Setting::WorkTimeUs)
            .only(DeltaAlone)
            .binds_every_transport(),
        measured(Setting::ReceiverQueueSize),
        measured(Setting::MaxEntries),
        measured(Setting::MaxReadBytes),
        measured(Setting::MaxAckHoles),
        measured(Setting::AckTimeoutSeconds).unplanned(HANDLED_ONCE),
        measured(Setting::NackRate)
            .only(DeltaAlone)
            .binds_every_transport()
            .unplanned(HANDLED_ONCE),
        measured(Setting::NackDelayMs),
        measured(Setting::MaxRedeliveries),
    ]
}

fn measurement() -> Vec<Declaration> {
    vec![
        option(Setting::IntervalSeconds, Measurement, &[MEASURES, ROLES]),
        option("percentiles", Measurement, &[MEASURES, CONSUMER]),
        option(Setting::WarmupSeconds, Measurement, &[MEASURES, CONSUMER]),
        option("log-frequency", Measurement, &[CONSUMER]),
        option("round-trips", General, &[CHECK]).only(Delta),
    ]
}

fn output() -> Vec<Declaration> {
    let path = |name, heading, commands| option(name, heading, commands).value(OutputPath);
    vec![
        path("output-dir", Output, &[MEASURES]).summary(&[MEASURES], "Where results go"),
        path("output-path", Output, &[CONSUMER])
            .summary(&[CONSUMER], "Write latency percentiles to this CSV file"),
        path("raw-output-path", Output, &[CONSUMER]),
        path("hlog-output-path", Output, &[CONSUMER]),
        path("output", General, &[REPORT])
            .summary(&[REPORT], "The file to write: .html, .svg or .md"),
        path("chart", General, &[PLAN]).summary(&[PLAN], "Draw the cost against the throughput"),
        path("save-payloads", General, &[PROFILE]),
        option("raw-output", Output, &[MEASURES]),
        option("tag", Output, &[MEASURES]),
        option("json", Output, &[RUNS])
            .also(General, &[STATS])
            .summary(&[STATS], "Print a line of JSON for each subscription"),
        option("markdown", General, &[REPORT, COMPARE])
            .summary(&[REPORT, COMPARE], "Print Markdown for a pull request"),
        option("verbose", Output, &[RUNS]).also(General, &[WORKER]),
        option("quiet", Output, &[MEASURES, ROLES, SEND]).also(Process, &[PRELOAD]),
        option("progress", Output, &[ROLES])
            .summary(&[ROLES], "Show progress and a summary instead of JSON"),
    ]
}

fn cost() -> Vec<Declaration> {
    vec![
        option(Setting::AverageRate, Cost, &[RUNS])
            .summary(&[RUNS], "Average rate, for storage and cost"),
        // A bench runs on one store, but a plan needs none.
        option(Setting::Prices, Cost, &[RUNS])
            .only(Delta)
            .prices_kafka()
            .varies_in(&[PLAN])
            .summary(&[RUNS], "The store's prices"),
        option(Setting::BrokerCostPerMonth, Cost, &[RUNS])
            .summary(&[RUNS], "What a broker would cost instead"),
    ]
}

fn embedded_store() -> Vec<Declaration> {
    let embedded = |name, commands| {
        option(name, Embedded, commands)
            .also(General, &[SERVE])
            .only(Delta)
    };
    vec![
        embedded("data-dir", &[MEASURES]).value(OutputPath),
        embedded("store-model", &[RUNS])
            .binds_every_transport()
            .summary(&[MEASURES], "Imitate s3-standard, s3-express or minio-lan"),
        embedded("faults", &[MEASURES])
            .binds_every_transport()
            .unplanned(NO_FAULTS),
        option("listen", General, &[SERVE]),
        option("max-object-mib", General, &[SERVE]),
        option("max-memory-mib", General, &[SERVE]),
        option("proxy", General, &[SERVE]).value(Address),
    ]
}

fn store() -> Vec<Declaration> {
    const SHOWING: Commands = &[MEASURES, ROLES, PIPES, UPKEEP, CHECK, WORKER];
    fn requests(name: impl Into<&'static str>) -> Declaration {
        option(name, Store, &[MEASURES, ROLES, PIPES, UPKEEP, TOOLS]).only(DeltaOrFleet)
    }
    // A plan takes its prices from the kind of store, and may download its payload file from there.
    let store = |name| requests(name).also(Store, &[PLAN]);
    let timeout = |name| {
        option(name, Timeouts, &[MEASURES, ROLES, PIPES])
            .also(Store, &[UPKEEP, TOOLS])
            .only(DeltaOrFleet)
            .varies()
    };
    vec![
        store("s3-backend"),
        store("endpoint")
            .value(Address)
            .summary(SHOWING, "URL of MinIO or another S3-compatible server"),
        store("bucket")
            .also(General, &[SERVE])
            .value(Address)
            .summary(SHOWING, "Your bucket"),
        store("region").unplanned("takes its prices from --prices, in whichever region"),
        store("addressing"),
        store("ca-cert").replaces(&["insecure"]),
        store("insecure").replaces(&["ca-cert"]),
        requests("create-bucket").summary(&[CHECK], "Create the bucket if it doesn't exist"),
        requests(Setting::NoHedging)
            .unplanned(NO_FAULTS)
            .only(Delta)
            .varies(),
        timeout(Setting::RequestTimeoutSeconds),
        timeout(Setting::RetryTimeoutSeconds),
        timeout(Setting::StallTimeoutSeconds),
    ]
}

fn kafka() -> Vec<Declaration> {
    const SHOWING: Commands = &[MEASURES, CHECK];
    fn kafka(name: impl Into<&'static str>) -> Declaration {
        option(name, Kafka, &[MEASURES, ROLES, CHECK, CLEAN, WORKER]).only(Transports::Kafka)
    }
    fn profiled(name: impl Into<&'static str>) -> Declaration {
        kafka(name).also(General, &[PROFILE])
    }
    let priced = |option: Declaration| option.also(Kafka, &[PLAN]).prices_kafka();
    vec![
        option(Setting::Transport, Kafka, &[MEASURES, ROLES, CHECK, CLEAN])
            .without_variable_in(&[CLEAN])
            .varies()
            .value(Variants)
            .summary(SHOWING, "delta, kafka, or both: delta,kafka"),
        profiled("kafka-bootstrap")
            .value(Address)
            .summary(SHOWING, "Kafka's brokers"),
        profiled("kafka-topic"),
        priced(profiled("kafka-properties")),
        priced(profiled(Setting::KafkaConfig))
            .value(Properties)
            .varies(),
        priced(kafka(Setting::KafkaPartitions)).varies(),
        priced(kafka(Setting::KafkaReplicationFactor)).varies(),
    ]
}

fn fleet() -> Vec<Declaration> {
    vec![
        option("run", Fleet, &[RUNS])
            .needs("workers")
            .also(General, &[WORKER, CLEAN])
            .without_variable_in(&[CLEAN])
            .summary(&[WORKER], "The path that the bench was given")
            .summary(&[CLEAN], "Delete what a bench with workers has left"),
        option("workers", Fleet, &[MEASURES]).needs("run"),
        option("join-timeout-seconds", Fleet, &[MEASURES]).also(General, &[WORKER]),
        option("role", General, &[WORKER])
            .summary(&[WORKER], "Take only this role: producer or consumer"),
        option("name", General, &[WORKER]).summary(&[WORKER], "Name of this worker in results"),
    ]
}

fn process() -> Vec<Declaration> {
    let process = |name| option(name, Process, &[ROLES, PRELOAD]);
    let file = |name| option(name, File, &[RUNS, CHECK]);
    vec![
        process("no-preflight").only(Delta),
        process("metrics-listen")
            .also(General, &[PIPES, STATS])
            .without_variable_in(&[PIPES, STATS]),
        option("exit-on-stdin-eof", General, &[CHECKPOINT, MAINTAIN, SERVE]),
        file("config").summary(&[RUNS, CHECK], "Read options from a TOML file"),
        file("print-config"),
    ]
}

fn send_and_receive() -> Vec<Declaration> {
    vec![
        option("format", General, &[PIPES, SCHEMA])
            .summary(&[SEND], "lines, csv or length-prefixed")
            .summary(&[RECEIVE], "lines, length-prefixed or json"),
        option("key-delimiter", General, &[PIPES])
            .summary(&[SEND], "Split each message into key and data here")
            .summary(&[RECEIVE], "Print keys too, followed by this delimiter"),
        option("add-columns", General, &[SEND])
            .needs(Setting::Schema)
            .summary(&[SEND], "Add the columns that the queue lacks"),
        option("rejected", General, &[SEND])
            .value(OutputPath)
            .summary(&[SEND], "Save lines that don't fit here, and go on"),
        option("count", General, &[RECEIVE]).summary(&[RECEIVE], "Stop after this many messages"),
        option("follow", General, &[RECEIVE]).summary(&[RECEIVE], "Wait for new messages"),
        option("rows", General, &[RECEIVE]),
    ]
}

fn upkeep() -> Vec<Declaration> {
    vec![
        option("watch", General, &[STATS]).summary(&[STATS], "Print the figures every second"),
        option("to", General, &[SUBSCRIPTION, BACKUP])
            .without_variable_in(&[BACKUP])
            .summary(&[BACKUP], "An empty directory, or s3://BUCKET/PATH")
            .summary(&[SUBSCRIPTION], "earliest, latest, snapshot, version, time"),
        option("compact", General, &[MAINTAIN])
            .summary(&[MAINTAIN], "Merge small data files, for faster queries"),
        option("every", General, &[MAINTAIN])
            .summary(&[MAINTAIN], "Keep running, with this pause between rounds"),
        option("deleted-file-retention", General, &[MAINTAIN]),
        option("clear-append-only", General, &[MAINTAIN]),
        option("yes", General, &[CLEAN]).summary(&[CLEAN], "Don't prompt for confirmation"),
        option("results", General, &[CLEAN])
            .needs("run")
            .without_variable_in(&[CLEAN]),
        option("versions", General, &[PRELOAD]).summary(&[PRELOAD], "How many versions to add"),
        option("columns", General, &[PRELOAD]),
        option("at-version", General, &[CHECKPOINT]),
        option("requests-at-once", General, &[CHECKPOINT]),
    ]
}
