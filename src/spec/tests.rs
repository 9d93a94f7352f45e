//! Checks that a run's description survives serialization, and that the published schema matches
//! the types. The fixtures here also serve the tests of other modules.

use clap::Parser;

use super::Target;
use super::info::{Deadlines, Environment, Pricing, RunInfo};
use super::kafka::KafkaInfo;
use super::options::defaults;
use super::prices::Prices;
use super::workload::{KeyColumn, RowTable, RowsInfo};
use crate::base::system::machine::Machine;
use crate::base::units::Seconds;
use crate::cli::SetupArgs;
use crate::results::record::Record;
use crate::results::result::ResultFile;

/// The description of a run with these options.
pub(crate) fn info_of(flags: &str) -> RunInfo {
    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        setup: SetupArgs,
    }
    let Flags { setup } = Flags::parse_from(["s3mq"].into_iter().chain(flags.split_whitespace()));
    RunInfo {
        origin: Default::default(),
        key_stats: None,
        tags: Default::default(),
        environment: Environment {
            build_profile: String::new(),
            store: String::new(),
            store_traits: Default::default(),
            unsigned_payload: true,
            workers: None,
            store_model: None,
            faults: None,
            delays: String::new(),
            machine: Machine::this(),
            worker_settings: None,
        },
        deadlines: Deadlines {
            requests: defaults(),
            drain_timeout_seconds: Seconds::whole(60),
        },
        spec: setup.spec(Default::default()).unwrap(),
        compression: Default::default(),
        pricing: Pricing {
            prices: Prices::named("s3-standard").unwrap().unwrap(),
            broker_usd_per_month: None,
        },
        price_basis: Default::default(),
        goals: Default::default(),
    }
}

/// Makes `info` describe a run on this Kafka cluster.
pub(crate) fn put_on_kafka(info: &mut RunInfo, cluster: KafkaInfo) {
    info.spec.target = Target::Kafka(cluster);
}

/// Rows with one column of the type `long`, which has this name.
pub(crate) fn rows_of(column: &str, key_column: KeyColumn) -> RowsInfo {
    let schema =
        serde_json::json!({ "type": "struct", "fields": [{ "name": column, "type": "long" }] });
    let table = RowTable::new(&schema.to_string(), key_column).unwrap();
    RowsInfo {
        table,
        mean_bytes: 16.0,
        footer_bytes: 1_000,
        statistics_bytes: 500,
    }
}

#[test]
fn a_run_is_read_back_as_it_was_given() {
    for flags in [
        "--autocommit-duration-ms auto --seed 18446744073709551615 --consumer-pause 3",
        "--poll fixed --poll-interval-ms 7 --keys 9 --partition-by key --retention 1h \
         --data-compression zstd",
        "--poll fixed --autocommit-duration-ms 15 --percentiles 50,99.9 --producers 4",
        "--poll adaptive --subscription a --subscription-type key_shared --work-time-us \
         exponential:5",
    ] {
        let given = info_of(&format!("--message-size 100 {flags}"));
        let read: RunInfo = serde_json::from_str(&serde_json::to_string(&given).unwrap()).unwrap();
        assert_eq!(format!("{read:#?}"), format!("{given:#?}"));
    }
}

#[test]
fn consumers_poll_at_the_given_interval_or_a_tenth_of_the_commit_interval() {
    for (flags, interval_us) in [
        ("--poll-interval-ms 7", 7_000),
        ("--autocommit-duration-ms 15", 1_500),
    ] {
        let spec = info_of(&format!("--poll fixed {flags}")).spec;
        let polling = spec.table().unwrap().polling();
        assert_eq!(polling.interval().as_micros(), interval_us);
    }
}

#[test]
fn the_published_schemas_are_those_of_the_types() {
    assert_published::<ResultFile>("schemas/result.schema.json");
    assert_published::<Record>("schemas/record.schema.json");
}

fn assert_published<T: schemars::JsonSchema>(file: &str) {
    let generator = schemars::generate::SchemaSettings::draft2020_12()
        .for_serialize()
        .into_generator();
    let schema =
        serde_json::to_string_pretty(&generator.into_root_schema_for::<T>()).unwrap() + "\n";
    if std::env::var_os("UPDATE_SCHEMA").is_some() {
        std::fs::write(file, &schema).unwrap();
    }
    assert!(
        std::fs::read_to_string(file).unwrap() == schema,
        "run this test with UPDATE_SCHEMA=1"
    );
}
