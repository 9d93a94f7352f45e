//! The declarations of all options. Their order has no effect.

use super::Heading::{
    Cost, Embedded, File, Fleet, Flow, General, Kafka, Measurement, Messages, Objective, Output,
    Polling, Process, Store, Subscription, Table, Timeouts, Workload,
};
use super::Transports::{self, Delta, DeltaAlone, DeltaOrFleet};
use super::ValueKind::{Address, Conditions, OutputPath, Properties, Variants};
use super::commands::{
    BACKUP, BENCH, CAPACITY, CHECK, CHECKPOINT, CLEAN, COMPARE, CONSUMER, Commands, MAINTAIN,
    PIPES, PLAN, PRELOAD, PRODUCER, PROFILE, RECEIVE, REPORT, ROLES, RUNS, SCHEMA, SEARCHES, SEND,
    SERVE, STATS, SUBSCRIPTION, SWEEPS, TOOLS, TUNE, UPKEEP, WORKER,
};
use super::values::{
    asserts_cost, compares_cost, includes_delta, is_auto, is_list, is_off, is_on, is_snapshot,
};
use super::{Declaration, lacks, option, reasons};
use crate::spec::setting::Setting;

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
    let several = |name, summary| {
        option(name, General, &[SWEEPS])
            .skipped_by(&[CAPACITY], reasons::SEARCHES_RATE)
            .skipped_by(&[TUNE], reasons::ONE_RATE)
            .summary(&[SWEEPS], summary)
    };
    let range = |name, summary| several(name, summary).replaces(&["rate", "rates"]);
    vec![
        option("rate", General, &[SWEEPS, TUNE, PRODUCER])
            .replaces(&["rates", "range-start", "range-end", "range-step"])
            .skipped_by(&[CAPACITY], reasons::SEARCHES_RATE)
            .own_to_tune()
            .summary(&[SWEEPS, TUNE], "Messages a second: 500, 20k, 2M")
            .summary(&[PRODUCER], "Messages a second: 500, 20k, or max"),
        several("rates", "Several rates: 10k,30k,70k").replaces(&[
            "rate",
            "range-start",
            "range-end",
            "range-step",
        ]),
        range("range-start", "First rate of a sweep"),
        range("range-end", "Last rate of a sweep"),
        range("range-step", "Step between rates"),
        option("repeat", General, &[SWEEPS])
            .unplanned(reasons::RUNS_NOTHING)
            .skipped_by(&[SEARCHES], reasons::ONLY_A_BENCH)
            .with_warning(),
        option("resume", General, &[SWEEPS])
            .unplanned(reasons::STORES_NOTHING)
            .skipped_by(&[SEARCHES], reasons::ONLY_A_BENCH),
        option("dry-run", General, &[SWEEPS, MAINTAIN])
            .only(Delta)
            .binds_every_transport()
            .skipped_if(is_off, &[SEARCHES], reasons::SWITCHED_OFF)
            .summary(&[BENCH], "Only estimate the time, requests and storage")
            .summary(&[MAINTAIN], "Only say what would expire"),
        option("max-rate", General, &[CAPACITY])
            .skipped_by(&[SWEEPS, TUNE], reasons::ONLY_A_SEARCH)
            .summary(&[CAPACITY], "Highest rate to try"),
        option("max-seconds", General, &[SEARCHES])
            .skipped_by(&[SWEEPS], reasons::ONLY_A_SEARCH)
            .summary(&[CAPACITY], "Time limit of the search")
            .summary(&[TUNE], "Time limit of each confirming run"),
        option("commit-intervals", General, &[TUNE])
            .skipped_by(&[SWEEPS, CAPACITY], reasons::ONLY_A_SEARCH)
            .summary(&[TUNE], "What to try"),
    ]
}

fn objective() -> Vec<Declaration> {
    vec![
        option("slo", Objective, &[RUNS])
            .own_client_if(asserts_cost, lacks::COST_LIMITS)
            .own_to_tune()
            .value(Conditions)
            .summary(&[BENCH, SEARCHES], "The objective: 'p99<1s', 'cost<50'"),
        option("assert", Objective, &[RUNS])
            .own_client_if(asserts_cost, lacks::COST_LIMITS)
            .own_to_tune()
            .value(Conditions)
            .summary(&[BENCH], "Exit with 4 unless this holds: 'p99<1s'"),
        option("baseline", Objective, &[SWEEPS])
            .unplanned(reasons::STORES_NOTHING)
            .skipped_by(&[SEARCHES], reasons::ONLY_A_BENCH)
            .with_warning(),
        // A plan compares nothing, and so must not ask for the --baseline that these limits need.
        option("fail-on", Objective, &[SWEEPS])
            .unplanned(reasons::STORES_NOTHING)
            .also(General, &[COMPARE])
            .own_client_if(compares_cost, lacks::COST_REGRESSIONS)
            .value(Conditions)
            .needs("baseline")
            .skipped_by(&[PLAN], reasons::STORES_NOTHING)
            .skipped_by(&[SEARCHES], reasons::ONLY_A_BENCH)
            .with_warning()
            .summary(&[COMPARE], "Exit with 4 if a figure got worse: 'p99>10%'"),
        option("force", General, &[COMPARE])
            .summary(&[COMPARE], "Also compare runs with different settings"),
    ]
}

fn workload() -> Vec<Declaration> {
    vec![
        option("vary", Workload, &[SWEEPS])
            .skipped_by(&[SEARCHES], reasons::EACH_AXIS)
            .summary(&[SWEEPS], "Try several values: producers=1,4,16"),
        option(Setting::Duration, Workload, &[RUNS, PRODUCER])
            .own_client_if(is_auto, lacks::AUTO_DURATION)
            .own_to_tune()
            .varies()
            .replaces(&["messages"])
            .skipped_if(is_auto, &[CAPACITY], reasons::CHOOSES_DURATION)
            .with_warning()
            .summary(&[RUNS, PRODUCER], "Length of a run"),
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
        option(Setting::Tables, Workload, &[RUNS]).varies(),
        option(Setting::Arrival, Workload, &[RUNS, PRODUCER]).varies(),
        option(Setting::Seed, Workload, &[RUNS, PRODUCER]).varies(),
        option(Setting::ConsumerPause, Workload, &[RUNS])
            .unplanned(reasons::RUNS_NOTHING)
            .varies(),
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
            .without_variable_in(&[RUNS, PRODUCER]),
        message(Setting::KeyDistribution).needs(Setting::Keys),
        message(Setting::PartitionBy),
        message(Setting::Schema)
            .needs(Setting::PayloadFile)
            .also(General, &[SEND])
            .own_client(lacks::ROWS)
            .summary(
                &[PLAN, SEARCHES, PRODUCER],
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
        table("prefix", &[RUNS])
            .unplanned(reasons::SENDS_NOTHING)
            .also(General, &[CHECK, CLEAN])
            .without_variable_in(&[CLEAN])
            .summary(&[BENCH], "Path in the bucket")
            .summary(&[CHECK], "Where to write test objects")
            .summary(&[CLEAN], "Delete all queues in this prefix, real ones too"),
        // A command that predicts has to read the option, or it would answer for another client.
        table(Setting::Client, &[RUNS, ROLES])
            .hidden_in(&[PLAN, SEARCHES])
            .varies()
            .summary(&[BENCH, ROLES], "s3mq, or the ordinary deltalake library"),
        table(Setting::CommitInterval, &[RUNS, ROLES, SEND])
            .varies()
            .value(Variants)
            .skipped_by(&[TUNE], reasons::SEARCHES_INTERVAL)
            .summary(&[SWEEPS, CAPACITY, PRODUCER, SEND], "Time between commits")
            .summary(&[CONSUMER], "The producers' time between commits"),
        table(Setting::GroupCommit, &[RUNS, PRODUCER, SEND])
            .also(General, &[PRELOAD])
            .own_client_if(is_on, lacks::GROUP_COMMIT)
            .skipped_if(is_list, &[TUNE], reasons::SEARCHES_GROUP_COMMIT)
            .own_to_tune()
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
        table(Setting::PreloadVersions, &[RUNS])
            .unplanned(reasons::RUNS_NOTHING)
            .varies(),
        table("append-to-existing", &[PRODUCER, SEND])
            .also(General, &[PRELOAD, CHECKPOINT])
            .own_client(lacks::OTHER_TABLES),
        table(Setting::DataEncoding, &[RUNS, PRODUCER]).varies(),
        table(Setting::DataCompression, &[RUNS, PRODUCER, SEND])
            .prices_kafka()
            .varies()
            .summary(&[PLAN, SEND], "none, lz4 or zstd"),
        option("keep-data", Table, &[RUNS]).unplanned(reasons::RUNS_NOTHING),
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
        option(Setting::DrainTimeoutSeconds, Timeouts, &[RUNS, CONSUMER])
            .unplanned(reasons::RUNS_NOTHING)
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
    let common = |name| {
        option(name, Subscription, &[RUNS, CONSUMER])
            .own_client(lacks::SUBSCRIPTIONS)
            .varies()
    };
    let delivery = |name| common(name).needs(Setting::Subscription).only(Delta);
    let handler = |name| delivery(name).only(DeltaAlone).binds_every_transport();
    vec![
        common(Setting::Subscription)
            .also(General, &[RECEIVE, STATS, SUBSCRIPTION])
            .summary(&[RUNS], "A consumer group; may be repeated")
            .summary(
                &[CONSUMER],
                "Acknowledge and discard this subscription's messages",
            )
            .summary(&[RECEIVE], "Read and acknowledge as this subscription")
            .summary(&[STATS], "Show only this subscription")
            .summary(&[SUBSCRIPTION], "The subscription to move or delete"),
        delivery(Setting::SubscriptionType).also(General, &[RECEIVE]),
        delivery(Setting::AckIntervalMs).also(General, &[RECEIVE]),
        delivery(Setting::LeaseSeconds).also(General, &[RECEIVE]),
        delivery(Setting::ReceiverQueueSize).unplanned(reasons::WITHIN_CONSUMER),
        delivery(Setting::MaxEntries).unplanned(reasons::WITHIN_CONSUMER),
        delivery(Setting::MaxReadBytes).unplanned(reasons::WITHIN_CONSUMER),
        delivery(Setting::MaxAckHoles).unplanned(reasons::WITHIN_CONSUMER),
        handler(Setting::Receivers),
        handler(Setting::WorkTimeUs),
        handler(Setting::AckTimeoutSeconds).unplanned(reasons::HANDLED_ONCE),
        handler(Setting::NackRate).unplanned(reasons::HANDLED_ONCE),
        handler(Setting::NackDelayMs).unplanned(reasons::HANDLED_ONCE),
        handler(Setting::MaxRedeliveries).unplanned(reasons::HANDLED_ONCE),
    ]
}

fn measurement() -> Vec<Declaration> {
    vec![
        option(Setting::IntervalSeconds, Measurement, &[RUNS, ROLES])
            .unplanned(reasons::STORES_NOTHING),
        option("percentiles", Measurement, &[RUNS, CONSUMER]).unplanned(reasons::STORES_NOTHING),
        option(Setting::WarmupSeconds, Measurement, &[RUNS, CONSUMER])
            .unplanned(reasons::RUNS_NOTHING),
        option("log-frequency", Measurement, &[CONSUMER]),
        option("round-trips", General, &[CHECK])
            .only(Delta)
            .skipped_by(&[RUNS], reasons::ONLY_OUTPUT),
    ]
}

fn output() -> Vec<Declaration> {
    let path = |name, heading, commands| option(name, heading, commands).value(OutputPath);
    vec![
        path("output-dir", Output, &[RUNS])
            .unplanned(reasons::STORES_NOTHING)
            .own_to_tune()
            .summary(&[BENCH, SEARCHES], "Where results go"),
        path("output-path", Output, &[CONSUMER])
            .summary(&[CONSUMER], "Write latency percentiles to this CSV file"),
        path("raw-output-path", Output, &[CONSUMER]),
        path("hlog-output-path", Output, &[CONSUMER]),
        path("output", General, &[REPORT])
            .summary(&[REPORT], "The file to write: .html, .svg or .md"),
        path("chart", General, &[PLAN])
            .skipped_by(&[BENCH, SEARCHES], reasons::ONLY_OUTPUT)
            .summary(&[PLAN], "Draw the cost against the throughput"),
        path("save-payloads", General, &[PROFILE]),
        option("raw-output", Output, &[RUNS]).unplanned(reasons::STORES_NOTHING),
        option("tag", Output, &[RUNS]).unplanned(reasons::STORES_NOTHING),
        option("json", Output, &[RUNS])
            .also(General, &[STATS])
            .own_to_tune()
            .summary(&[STATS], "Print a line of JSON for each subscription"),
        option("markdown", General, &[REPORT, COMPARE])
            .summary(&[REPORT, COMPARE], "Print Markdown for a pull request"),
        option("verbose", Output, &[RUNS]).also(General, &[WORKER]),
        option("quiet", Output, &[RUNS, ROLES, SEND])
            .unplanned(reasons::RUNS_NOTHING)
            .also(Process, &[PRELOAD])
            .own_to_tune(),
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
    let embedded = |name| {
        option(name, Embedded, &[RUNS])
            .also(General, &[SERVE])
            .only(Delta)
    };
    vec![
        embedded("data-dir")
            .unplanned(reasons::SENDS_NOTHING)
            .value(OutputPath),
        embedded("store-model").binds_every_transport().summary(
            &[BENCH, SEARCHES],
            "Imitate s3-standard, s3-express or minio-lan",
        ),
        embedded("faults")
            .unplanned(reasons::NO_FAULTS)
            .binds_every_transport(),
        option("listen", General, &[SERVE]),
        option("max-object-mib", General, &[SERVE]),
        option("max-memory-mib", General, &[SERVE]),
        option("proxy", General, &[SERVE]).value(Address),
    ]
}

fn store() -> Vec<Declaration> {
    const SHOWING: Commands = &[BENCH, SEARCHES, ROLES, PIPES, UPKEEP, CHECK, WORKER];
    fn store(name: impl Into<&'static str>) -> Declaration {
        option(name, Store, &[RUNS, ROLES, PIPES, UPKEEP, TOOLS]).only(DeltaOrFleet)
    }
    let timeout = |name| {
        option(name, Timeouts, &[RUNS, ROLES, PIPES])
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
        store("region").unplanned(reasons::OWN_PRICES),
        store("addressing").unplanned(reasons::SENDS_NOTHING),
        store("ca-cert")
            .unplanned(reasons::SENDS_NOTHING)
            .replaces(&["insecure"]),
        store("insecure")
            .unplanned(reasons::SENDS_NOTHING)
            .replaces(&["ca-cert"]),
        store("create-bucket")
            .unplanned(reasons::SENDS_NOTHING)
            .summary(&[CHECK], "Create the bucket if it doesn't exist"),
        store(Setting::NoHedging)
            .unplanned(reasons::NO_FAULTS)
            .only(Delta)
            .varies(),
        timeout(Setting::RequestTimeoutSeconds).unplanned(reasons::NO_FAULTS),
        timeout(Setting::RetryTimeoutSeconds).unplanned(reasons::NO_FAULTS),
        timeout(Setting::StallTimeoutSeconds).unplanned(reasons::NO_FAULTS),
    ]
}

fn kafka() -> Vec<Declaration> {
    const SHOWING: Commands = &[BENCH, CAPACITY, CHECK];
    fn kafka(name: impl Into<&'static str>) -> Declaration {
        option(name, Kafka, &[RUNS, ROLES, CHECK, CLEAN, WORKER]).only(Transports::Kafka)
    }
    fn profiled(name: impl Into<&'static str>) -> Declaration {
        kafka(name).also(General, &[PROFILE])
    }
    vec![
        option(Setting::Transport, Kafka, &[RUNS, ROLES, CHECK, CLEAN])
            .without_variable_in(&[CLEAN])
            .varies()
            .value(Variants)
            .skipped_if(includes_delta, &[TUNE], reasons::ONLY_DELTA)
            .summary(SHOWING, "delta, kafka, or both: delta,kafka"),
        profiled("kafka-bootstrap")
            .unplanned(reasons::SENDS_NOTHING)
            .value(Address)
            .summary(SHOWING, "Kafka's brokers"),
        profiled("kafka-topic").unplanned(reasons::SENDS_NOTHING),
        profiled("kafka-properties").unplanned(reasons::ONLY_GIVEN_LINGER),
        profiled(Setting::KafkaConfig)
            .value(Properties)
            .prices_kafka()
            .varies(),
        kafka(Setting::KafkaPartitions).prices_kafka().varies(),
        kafka(Setting::KafkaReplicationFactor)
            .prices_kafka()
            .varies(),
    ]
}

fn fleet() -> Vec<Declaration> {
    vec![
        option("run", Fleet, &[RUNS])
            .needs("workers")
            .also(General, &[WORKER, CLEAN])
            .without_variable_in(&[CLEAN])
            .own_to_tune()
            .summary(&[WORKER], "The path that the bench was given")
            .summary(&[CLEAN], "Delete what a bench with workers has left"),
        option("workers", Fleet, &[RUNS])
            .unplanned(reasons::RUNS_NOTHING)
            .needs("run"),
        option("join-timeout-seconds", Fleet, &[RUNS])
            .unplanned(reasons::RUNS_NOTHING)
            .also(General, &[WORKER]),
        option("role", General, &[WORKER])
            .summary(&[WORKER], "Take only this role: producer or consumer"),
        option("name", General, &[WORKER]).summary(&[WORKER], "Name of this worker in results"),
    ]
}

fn process() -> Vec<Declaration> {
    let process = |name| option(name, Process, &[ROLES, PRELOAD]);
    let file = |name| option(name, File, &[RUNS, CHECK]).without_variable_in(&[CHECK]);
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
