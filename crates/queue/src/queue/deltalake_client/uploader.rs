//! Turns batches into data files with the library's `RecordBatchWriter`, and tags the files for a
//! consumer's ledger.

use deltalake_core::datafile::writer::ArrowWriterOptions;
use deltalake_core::kernel::Add;
use deltalake_core::writer::{DeltaWriter, RecordBatchWriter};
use deltalake_core::{DeltaResult, DeltaTable};
use s3mq_clock::Anchor;

use super::failed_call;
use super::store::FailedUpload;
use crate::data::batch::Batch;
use crate::data::parquet_file::for_deltalake::{record_batch, writer_properties};
use crate::data::stamps::ProducerStamps;
use crate::error::CoreError;
use crate::log::entry::{Origin, ProducerEpoch, tags_of_origin};
use crate::log::lake::Lake;
use crate::produce::options::ProducerOptions;

/// The size at which the library begins a new file. The files of a batch are uploaded at the same
/// time.
const FILE_BYTES: u64 = 4 << 20;

/// The library checks a file's size only after thousands of rows, or between two writes. So a batch
/// is written in slices of about this size.
const SLICE_BYTES: usize = 1 << 20;

pub(super) struct Uploader {
    lake: Lake,
    anchor: Anchor,
    writer: RecordBatchWriter,
    failed_upload: FailedUpload,
}

/// The data files of a batch, in the order of their messages.
pub(super) struct Uploaded {
    pub adds: Vec<Add>,
    /// The stamps of each file, as text.
    pub stamps: Vec<String>,
    /// When the last file was stored.
    pub stored_us: i64,
}

/// The files of a batch, and the stamps of the whole batch.
struct Flushed {
    adds: Vec<Add>,
    stamps: ProducerStamps,
}

impl Uploader {
    /// `failed_upload` is the one that the store of `table` fills.
    pub(super) fn new(
        lake: &Lake,
        options: &ProducerOptions,
        table: &DeltaTable,
        failed_upload: FailedUpload,
    ) -> DeltaResult<Self> {
        // With parallel encoding, the library learns a file's size late, and its files get larger.
        let serial = ArrowWriterOptions::new().with_enable_parallel_encoding(false);
        let writer = RecordBatchWriter::for_table(table)?
            .with_writer_properties(writer_properties(options.data_format))
            .with_arrow_options(serial)
            .with_target_file_size(FILE_BYTES);
        Ok(Self {
            lake: lake.clone(),
            anchor: options.anchor.clone(),
            writer,
            failed_upload,
        })
    }

    /// Uploads a batch of the stream `by`, whose first message has the number `first_seq`.
    pub(super) async fn upload(
        &mut self,
        batch: Batch,
        by: ProducerEpoch,
        first_seq: u64,
    ) -> Result<Uploaded, CoreError> {
        let flushed = self.flush(batch, by.producer, first_seq).await;
        if let Some(error) = self.failed_upload.take() {
            return Err(failed_call(&self.lake, "writing", &error));
        }
        let Flushed { adds, stamps } =
            flushed.map_err(|error| failed_call(&self.lake, "writing", &error))?;

        let mut uploaded = Uploaded {
            adds: Vec::new(),
            stamps: Vec::new(),
            stored_us: stamps.stored_us,
        };
        let mut first_row = 0;
        for mut add in adds {
            let rows = rows_of(&add)?;
            let origin = Origin {
                by,
                first_seq: first_seq + first_row,
                rows,
            };
            let tags = tags_of_origin(origin).map(|(name, value)| (name.to_owned(), Some(value)));
            add.tags = Some(tags.into());
            uploaded.adds.push(add);

            let mut stamps = stamps.clone().skip(first_row);
            stamps.handed_over.retain(|&(row, _)| row < rows);
            uploaded.stamps.push(stamps.to_text());
            first_row += rows;
        }
        Ok(uploaded)
    }

    /// Encodes and uploads a batch.
    async fn flush(
        &mut self,
        mut batch: Batch,
        producer: i32,
        first_seq: u64,
    ) -> DeltaResult<Flushed> {
        let queued_us = self.anchor.now_us();
        let sealed_us = batch.sealed_us.unwrap_or(queued_us);
        let handed_over = std::mem::take(&mut batch.handed_over);

        let rows = batch.len();
        let slice_rows = (rows * SLICE_BYTES / batch.bytes().max(1)).max(1);
        let records = record_batch(batch, producer, first_seq, self.writer.arrow_schema())?;
        for first in (0..rows).step_by(slice_rows) {
            let slice = records.slice(first, slice_rows.min(rows - first));
            self.writer.write(slice).await?;
        }
        let encoded_us = self.anchor.now_us();

        let adds = self.writer.flush().await?;
        let stamps = ProducerStamps {
            handed_over,
            sealed_us,
            queued_us,
            encoded_us,
            stored_us: self.anchor.now_us(),
        };
        Ok(Flushed { adds, stamps })
    }
}

/// The number of rows in a file that the library has written.
fn rows_of(add: &Add) -> Result<u64, CoreError> {
    match add.get_stats() {
        Ok(Some(stats)) => Ok(stats.num_records as u64),
        _ => Err(CoreError::Batch(format!(
            "was written to {} without a count of its rows",
            add.path
        ))),
    }
}
