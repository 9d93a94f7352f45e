use std::sync::Arc;
use std::time::Duration;

use deltalake::arrow::array::{BinaryArray, RecordBatch};
use deltalake::checkpoints::create_checkpoint;
use deltalake::kernel::{Action, DataType};
use deltalake::logstore::object_store::ObjectStoreExt;
use deltalake::parquet::arrow::arrow_reader::ParquetRecordBatchReader;
use deltalake::parquet::{basic::Compression, file::properties::WriterProperties};
use deltalake::protocol::SaveMode;
use deltalake::writer::{DeltaWriter, RecordBatchWriter};
use deltalake::{DeltaTable, DeltaTableBuilder, TableProperty, ensure_table_uri, logstore};

const TABLE: &str = "s3://BUCKET/orders";
const CHECKPOINT_INTERVAL: u64 = 100;
const POLL_INTERVAL: Duration = Duration::from_micros(100000);

fn compression() -> Compression {
    Compression::UNCOMPRESSED
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let url = ensure_table_uri(TABLE)?;
    // No commit writes a checkpoint, because a task does that beside the commits.
    let never = i32::MAX.to_string();
    let mut table: DeltaTable = DeltaTableBuilder::from_url(url)?
        .build()?
        .create()
        .with_column("data", DataType::BINARY, true, None)
        .with_configuration_property(TableProperty::CheckpointInterval, Some(never))
        .with_configuration_property(TableProperty::DataSkippingNumIndexedCols, Some("0"))
        .with_configuration_property(TableProperty::EnableExpiredLogCleanup, Some("false"))
        .with_save_mode(SaveMode::Ignore)
        .await?;
    let next_version = table.snapshot()?.version() + 1;

    // A producer keeps the table and the writer, and commits once in each commit interval.
    let files = WriterProperties::builder()
        .set_compression(compression())
        .set_dictionary_enabled(false)
        .build();
    let mut writer = RecordBatchWriter::for_table(&table)?
        .with_target_file_size(8 << 20)
        .with_writer_properties(files);
    let mut upkeep = None;
    let messages = Arc::new(BinaryArray::from_vec(vec![b"paid"]));
    writer
        .write(RecordBatch::try_new(writer.arrow_schema(), vec![messages])?)
        .await?;
    let version = writer.flush_and_commit(&mut table).await?;
    // Each commit makes an open table slower, so the task also loads the table anew.
    if (version + 1).is_multiple_of(CHECKPOINT_INTERVAL) {
        let committed = table.clone();
        upkeep = Some(tokio::spawn(async move {
            create_checkpoint(&committed, None).await?;
            let mut loaded = DeltaTable::new(committed.log_store());
            loaded.load().await.map(|()| loaded)
        }));
    }
    // A producer goes on committing, and takes the loaded table once the task has finished.
    if let Some(task) = upkeep {
        table = task.await??;
    }

    // A consumer polls for each log entry by its version, and reads the added files in order.
    let entry = loop {
        match table.log_store().read_commit_entry(next_version).await? {
            Some(entry) => break entry,
            None => tokio::time::sleep(POLL_INTERVAL).await,
        }
    };
    for action in logstore::get_actions(next_version, &entry)? {
        if let Action::Add(add) = action {
            let file = table.object_store().get(&add.path.into()).await?;
            for batch in ParquetRecordBatchReader::try_new(file.bytes().await?, 8192)? {
                println!("{:?}", batch?.column(0));
            }
        }
    }
    Ok(())
}
