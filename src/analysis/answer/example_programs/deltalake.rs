//! Generates the example program of the deltalake library. There is only one in Rust, because
//! Python's `write_deltalake` takes another path through the library.

use super::TABLE;
use crate::model::result::RunInfo;
use s3mq_queue::DataCompression;

/// The program, with a name in braces for each value that depends on the run.
const TEMPLATE: &str = include_str!("deltalake.rs.in");

pub(super) fn introduction() -> String {
    format!(
        "With the calls of this run, the program appends a message to the table {TABLE} in your \
         BUCKET, and polls for it. It needs the crates deltalake (with its feature s3), futures \
         and tokio. Python's write_deltalake takes another path through the library, so these \
         figures don't describe it."
    )
}

pub(super) fn program(info: &RunInfo) -> String {
    let has_checkpoints = info.run.checkpoint_interval > 0;
    // The library refuses an interval of 0, even if it makes no checkpoints.
    let versions = if has_checkpoints {
        info.run.checkpoint_interval
    } else {
        i32::MAX as u64
    };
    let commit_ms = info.run.commit_interval.as_duration().as_millis();
    let poll_us = info.polling().interval().as_micros();
    let compression = match info.message.data_compression {
        DataCompression::Lz4 => "LZ4_RAW",
        DataCompression::Zstd => "ZSTD(Default::default())",
        DataCompression::None => "UNCOMPRESSED",
    };
    TEMPLATE
        .trim_end()
        .replace("{compression}", compression)
        .replace("{table}", TABLE)
        .replace("{commit_ms}", &commit_ms.to_string())
        .replace("{poll_us}", &poll_us.to_string())
        .replace("{checkpoints}", &has_checkpoints.to_string())
        .replace("{versions}", &versions.to_string())
}
