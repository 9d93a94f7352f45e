//! The calls that open a writer of the deltalake library. They are only in Rust, because Python's
//! `write_deltalake` takes another path through the library.

use super::Listing;
use crate::base::amounts::{counted, listed};
use crate::spec::options::CommitInterval;
use crate::spec::{RunSpec, TableSpec};
use s3mq_queue::measure::Poll;
use s3mq_queue::{DataCompression, DataEncoding};

pub(super) fn listing(spec: &RunSpec, table: &TableSpec) -> Listing {
    let compression = match spec.topic.compression {
        DataCompression::Lz4 => "LZ4_RAW",
        DataCompression::Zstd => "ZSTD(Default::default())",
        DataCompression::None => "UNCOMPRESSED",
    };
    let encoding = match table.data_encoding {
        DataEncoding::Plain => "PLAIN",
        DataEncoding::Prefix => "DELTA_BYTE_ARRAY",
    };
    let code = format!(
        r#"let properties = WriterProperties::builder()
    .set_compression(Compression::{compression})
    .set_column_encoding("data".into(), Encoding::{encoding})
    .set_dictionary_enabled(false)
    .set_statistics_enabled(EnabledStatistics::None)
    .build();
let writer = RecordBatchWriter::for_table(&table)?
    .with_target_file_size(4 << 20)
    .with_arrow_options(ArrowWriterOptions::new().with_enable_parallel_encoding(false))
    .with_writer_properties(properties);"#
    );
    Listing {
        language: "Rust",
        code,
    }
}

/// The library has no producer and no consumer, so the other settings are steps of a program.
pub(super) fn notes(spec: &RunSpec, table: &TableSpec) -> Vec<String> {
    let commits = match table.commit_interval {
        CommitInterval::Ms(ms) => format!("every {ms} ms"),
        CommitInterval::Auto => "as soon as the previous call has returned".to_owned(),
    };
    let checkpoints = match table.checkpoint_interval() {
        0 => "The run wrote no checkpoints.".to_owned(),
        versions => format!(
            "Call `create_checkpoint` in a task beside the commits, once in {}.",
            counted(versions, "version")
        ),
    };
    let polls = match table.polling() {
        Poll::Fixed { interval } => format!("every {} ms", interval.as_micros() as f64 / 1e3),
        Poll::Adaptive { .. } => "when a commit is due".to_owned(),
    };

    let mut notes = vec![
        format!("Keep the table and the writer open, and call `flush_and_commit` {commits}."),
        format!(
            "Set the table's `delta.checkpointInterval` so high that no commit writes a \
             checkpoint. {checkpoints}"
        ),
        format!(
            "The library has no consumer. Poll for the next version with `read_commit_entry` \
             {polls}, and read the files that it adds."
        ),
    ];
    let left_out: Vec<_> = spec.left_out().iter().map(ToString::to_string).collect();
    if !left_out.is_empty() {
        let parts = listed(&left_out);
        notes.push(format!("The library ran without the topic's {parts}."));
    }
    notes.push(
        "In s3mq's source, `docs/decisions/0020-the-deltalake-client.md` explains these settings. \
         `examples/deltalake_writer.py` is a whole program, but its `write_deltalake` takes \
         another path through the library, so these figures don't describe it."
            .to_owned(),
    );
    notes
}
