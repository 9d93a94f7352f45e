use std::sync::Arc;
use std::time::Duration;

use deltalake_core::arrow::array::{BinaryArray, RecordBatch};
use deltalake_core::checkpoints::create_checkpoint;
use deltalake_core::datafile::writer::ArrowWriterOptions;
use deltalake_core::kernel::{Action, DataType};
use deltalake_core::logstore::object_store::prefix::PrefixStore;
use deltalake_core::logstore::object_store::{ObjectStoreExt, aws::AmazonS3Builder};
use deltalake_core::logstore::{StorageConfig, default_logstore, get_actions};
use deltalake_core::parquet::arrow::arrow_reader::ParquetRecordBatchReader;
use deltalake_core::parquet::{basic::Compression, file::properties::WriterProperties};
use deltalake_core::protocol::SaveMode;
use deltalake_core::writer::{DeltaWriter, RecordBatchWriter};
use deltalake_core::{DeltaTable, TableProperty};

const BUCKET: &str = "BUCKET";
const TABLE: &str = "orders";
const CHECKPOINT_INTERVAL: u64 = 100;
const POLL_INTERVAL: Duration = Duration::from_micros(100000);

fn compression() -> Compression {
    Compression::UNCOMPRESSED
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let url = format!("s3://{BUCKET}/{TABLE}/").parse()?;
    let bucket = AmazonS3Builder::from_env().with_bucket_name(BUCKET);
    let bucket = Arc::new(bucket.build()?);
    let folder = Arc::new(PrefixStore::new(bucket.clone(), TABLE));
    let log = default_logstore(folder, bucket, &url, &StorageConfig::default());

    // No commit writes a checkpoint, because a task does that beside the commits.
    let never = i32::MAX.to_string();
    let mut table = DeltaTable::new(log)
        .create()
        .with_column("data", DataType::BINARY, true, None)
        .with_configuration_property(TableProperty::CheckpointInterval, Some(never))
        .with_configuration_property(TableProperty::DataSkippingNumIndexedCols, Some("0"))
        .with_save_mode(SaveMode::Ignore)
        .await?;
    let next_version = table.state()?.version() + 1;

    // A producer keeps the table and the writer, and commits once in each commit interval.
    let files = WriterProperties::builder()
        .set_compression(compression())
        .set_dictionary_enabled(false)
        .build();
    let mut writer = RecordBatchWriter::for_table(&table)?
        .with_target_file_size(4 << 20)
        .with_arrow_options(ArrowWriterOptions::new().with_enable_parallel_encoding(false))
        .with_writer_properties(files);
    let messages = Arc::new(BinaryArray::from_vec(vec![b"paid"]));
    writer
        .write(RecordBatch::try_new(writer.arrow_schema(), vec![messages])?)
        .await?;
    let version = writer.flush_and_commit(&mut table).await?;
    if (version + 1).is_multiple_of(CHECKPOINT_INTERVAL) {
        let committed = table.clone();
        let checkpoint = tokio::spawn(async move { create_checkpoint(&committed).await });
        // A producer goes on committing meanwhile, and waits only before it ends.
        checkpoint.await??;
    }

    // A consumer polls for each log entry by its version, and reads the added files in order.
    let entry = loop {
        match table.log_store().read_commit_entry(next_version).await? {
            Some(entry) => break entry,
            None => tokio::time::sleep(POLL_INTERVAL).await,
        }
    };
    for action in get_actions(next_version, &entry)? {
        if let Action::Add(add) = action {
            let file = table.object_store().get(&add.path.into()).await?;
            for batch in ParquetRecordBatchReader::try_new(file.bytes().await?, 8192)? {
                println!("{:?}", batch?.column(0));
            }
        }
    }
    Ok(())
}
