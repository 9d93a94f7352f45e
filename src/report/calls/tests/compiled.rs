//! The calls that the tests expect in Rust. The compiler holds them against the libraries.

use std::time::Duration;

use deltalake_core::datafile::writer::ArrowWriterOptions;
use deltalake_core::parquet::basic::{Compression, Encoding};
use deltalake_core::parquet::file::properties::{EnabledStatistics, WriterProperties};
use deltalake_core::writer::RecordBatchWriter;
use deltalake_core::{DeltaResult, DeltaTable};

use s3mq_queue::{DataCompression, DataEncoding, Error, Queue, Schema, SubscriptionType};

async fn defaults() -> Result<(), Error> {
    let queue = Queue::builder("orders").open().await?;
    let producer = queue
        .producer()
        .commit_interval(Duration::from_secs(1))
        .keys(false)
        .open()
        .await?;
    let mut consumer = queue
        .consumer()
        .commit_interval(Duration::from_secs(1))
        .open()
        .await?;
    Ok(())
}

async fn every_option() -> Result<(), Error> {
    let queue = Queue::builder("orders")
        .hedging(false)
        .notifications(false)
        .request_timeout(Duration::from_secs(31))
        .retry_timeout(Duration::from_secs(61))
        .stall_timeout(Duration::from_secs(121))
        .open()
        .await?;
    let producer = queue
        .producer()
        .commit_interval(Duration::from_millis(15))
        .group_commit(true)
        .keys(true)
        .compression(DataCompression::Zstd)
        .encoding(DataEncoding::Prefix)
        .checkpoint_interval(7)
        .retention(Duration::from_secs(600))
        .open()
        .await?;
    let mut consumer = queue
        .subscription("a")
        .subscription_type(SubscriptionType::KeyShared)
        .ack_interval(Duration::from_millis(200))
        .nack_delay(Duration::from_millis(50))
        .lease(Duration::from_secs(45))
        .ack_timeout(Duration::from_secs(50))
        .max_redeliveries(3)
        .poll_interval(Duration::from_micros(1500))
        .open()
        .await?;
    Ok(())
}

async fn rows_with_a_key(schema: Schema) -> Result<(), Error> {
    let queue = Queue::builder("orders").open().await?;
    let producer = queue
        .producer()
        .commit_interval(Duration::ZERO)
        .schema(schema)
        .key("id")
        .open()
        .await?;
    let mut consumer = queue
        .consumer()
        .commit_interval(Duration::from_millis(10))
        .open()
        .await?;
    Ok(())
}

async fn rows_with_drawn_keys(schema: Schema, key_column: &str) -> Result<(), Error> {
    let queue = Queue::builder("orders").open().await?;
    let producer = queue
        .producer()
        .commit_interval(Duration::from_secs(1))
        .group_commit(false)
        .schema(schema)
        .key(key_column)
        .open()
        .await?;
    let mut consumer = queue
        .consumer()
        .commit_interval(Duration::from_secs(1))
        .open()
        .await?;
    Ok(())
}

fn deltalake(table: DeltaTable) -> DeltaResult<()> {
    let properties = WriterProperties::builder()
        .set_compression(Compression::ZSTD(Default::default()))
        .set_column_encoding("data".into(), Encoding::DELTA_BYTE_ARRAY)
        .set_dictionary_enabled(false)
        .set_statistics_enabled(EnabledStatistics::None)
        .build();
    let writer = RecordBatchWriter::for_table(&table)?
        .with_target_file_size(4 << 20)
        .with_arrow_options(ArrowWriterOptions::new().with_enable_parallel_encoding(false))
        .with_writer_properties(properties);
    Ok(())
}
