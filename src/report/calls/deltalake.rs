//! Generates the example program of the deltalake library. There is only one in Rust, because
//! Python's `write_deltalake` takes another path through the library.

use super::TABLE;
use crate::spec::{TableSpec, Topic};
use s3mq_queue::DataCompression;
use s3mq_queue::deltalake_client::deltalake_version;
use s3mq_queue::measure::Poll;

/// The program for a run with the default settings. The tests compile it.
const TEMPLATE: &str = include_str!("deltalake_program.rs");

pub(super) fn introduction() -> String {
    let version = deltalake_version();
    format!(
        "With the settings of this run, the program appends a message to the table {TABLE} in your \
         BUCKET, and polls for it at fixed times, whereas a bench by default polls when a commit \
         is due. It needs the crates deltalake-core {version} and tokio, and finds the store in the \
         AWS_* variables. Python's write_deltalake takes another path through the library, so \
         these figures don't describe it."
    )
}

pub(super) fn program(topic: &Topic, table: &TableSpec) -> String {
    let checkpoint_interval = table.checkpoint_interval();
    let poll_interval = match table.polling() {
        Poll::Fixed { interval } => interval,
        Poll::Adaptive { expected } => expected / 10,
    };
    let poll_us = poll_interval.as_micros();
    let compression = match topic.compression {
        DataCompression::Lz4 => "LZ4_RAW",
        DataCompression::Zstd => "ZSTD(Default::default())",
        DataCompression::None => "UNCOMPRESSED",
    };
    TEMPLATE
        .trim_end()
        .replace("u64 = 100;", &format!("u64 = {checkpoint_interval};"))
        .replace("from_micros(100000)", &format!("from_micros({poll_us})"))
        .replace("UNCOMPRESSED", compression)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::tests::info_of;

    #[test]
    fn the_program_has_the_settings_of_the_run() {
        let flags = "--client deltalake --checkpoint-interval 7 --data-compression lz4 \
                     --poll fixed --poll-interval-ms 3";

        let spec = info_of(flags).spec;

        let program = program(&spec.topic, spec.table().unwrap());

        for setting in ["u64 = 7;", "from_micros(3000)", "::LZ4_RAW", TABLE] {
            assert!(program.contains(setting), "{setting}: {program}");
        }
    }
}
