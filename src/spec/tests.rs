//! Checks that a run's description survives serialization, and that the published schema matches
//! the types. The fixtures here also serve the tests of other modules.

use clap::Parser;

use super::config::{CompressibilityArgs, MessageArgs, PollArgs, defaults};
use super::cost::Prices;
use super::info::{Environment, MessageContent, Pricing, RequestSettings, RunInfo};
use super::record::Record;
use super::result::{Deadlines, ResultFile};
use super::run::RunSettings;
use super::units::Seconds;
use super::workload::{KeyColumn, RowTable, RowsInfo};
use crate::cli::RunFlags;
use crate::compat::config::RunArgs;
use crate::system::machine::Machine;

/// The description of a run with these options.
pub(crate) fn info_of(flags: &str) -> RunInfo {
    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        run: RunFlags,
        #[command(flatten)]
        message: MessageArgs,
        #[command(flatten)]
        compressibility: CompressibilityArgs,
        /// Declared only because other options conflict with it.
        #[arg(long)]
        #[allow(dead_code)]
        payload_file: Option<String>,
        #[command(flatten)]
        poll: PollArgs,
    }
    let Flags {
        run,
        message,
        compressibility,
        poll,
        ..
    } = Flags::parse_from(["s3mq"].into_iter().chain(flags.split_whitespace()));
    let run = run.resolve(Default::default()).unwrap();
    let polling = poll.resolve(run.commit_interval).unwrap();
    RunInfo {
        origin: Default::default(),
        tags: Default::default(),
        environment: Environment {
            build_profile: String::new(),
            store: String::new(),
            store_traits: Default::default(),
            kafka: None,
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
        settings: run,
        content: MessageContent {
            message,
            compression_ratio: compressibility.compression_ratio,
            payload_file: None,
            rows: None,
        },
        compression: Default::default(),
        requests: RequestSettings {
            poll_interval_ms: polling.interval().as_secs_f64() * 1e3,
            notifications: poll.uses_notifications(),
            poll: poll.policy(),
            hedging: true,
            unsigned_payload: true,
        },
        pricing: Pricing {
            prices: Prices::named("s3-standard").unwrap().unwrap(),
            average_rate: None,
            broker_usd_per_month: None,
        },
        price_basis: Default::default(),
        goals: Default::default(),
    }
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
        let polling = info_of(&format!("--poll fixed {flags}")).polling();
        assert_eq!(polling.interval().as_micros(), interval_us);
    }
}

#[test]
fn settings_are_stored_under_the_names_of_the_released_flags() {
    let flags: RunArgs = defaults();
    let mut stored = serde_json::to_value(&flags).unwrap();
    let settings: RunSettings = serde_json::from_value(stored.clone()).unwrap();

    // The flags have null for these two, because they weren't given.
    stored["group_commit"] = false.into();
    stored["warmup_seconds"] = 0.0.into();

    let written = serde_json::to_value(settings).unwrap();
    for (name, value) in stored.as_object().unwrap() {
        assert_eq!(written.get(name), Some(value), "{name}");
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
