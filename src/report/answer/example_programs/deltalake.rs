//! Generates the example program of the deltalake library. There is only one in Rust, because
//! Python's `write_deltalake` takes another path through the library.

use super::TABLE;
use crate::model::info::RunInfo;
use s3mq_queue::DataCompression;

/// The program for a run with the default settings. The tests compile it.
const TEMPLATE: &str = include_str!("deltalake_program.rs");

pub(super) fn introduction() -> String {
    format!(
        "With the settings of this run, the program appends a message to the table {TABLE} in your \
         BUCKET, and polls for it. It needs the crates deltalake (with its feature s3) and \
         tokio. Python's write_deltalake takes another path through the library, so these \
         figures don't describe it."
    )
}

pub(super) fn program(info: &RunInfo) -> String {
    // The table property can't be 0, so a run without checkpoints gets the largest interval.
    let checkpoint_interval = match info.settings.checkpoint_interval {
        0 => i32::MAX as u64,
        versions => versions,
    };
    let poll_us = info.polling().interval().as_micros();
    let compression = match info.content.message.data_compression {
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
    use crate::model::tests::info_of;

    #[test]
    fn the_program_has_the_settings_of_the_run() {
        let flags = "--client deltalake --checkpoint-interval 7 --data-compression lz4 \
                     --poll fixed --poll-interval-ms 3";

        let program = program(&info_of(flags));

        for setting in ["u64 = 7;", "from_micros(3000)", "::LZ4_RAW", TABLE] {
            assert!(program.contains(setting), "{setting}: {program}");
        }
    }
}
