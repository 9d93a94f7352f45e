//! A closed batch that a producer's pipeline shares with its owner, who may need the messages back
//! after a failure. Encoding replaces the batch with its data file, which stays in memory until its
//! commit anyway. So keeping the messages costs no copy.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use object_store::PutPayload;
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use parquet::errors::ParquetError;
use s3mq_rows::write_json;

use crate::data::batch::Batch;
use crate::data::columns::{Layout, RowLayout};
use crate::data::parquet_file::{self, Chunk, Data, DataFormat, Encoded, FileError};
use crate::data::stats_columns::StatsColumns;
use crate::error::CoreError;

/// How many bytes of messages are decoded at a time.
const PART_BYTES: usize = 4 << 20;

#[derive(Clone, Debug)]
pub(crate) struct SharedBatch(Arc<Mutex<Contents>>);

#[derive(Debug)]
struct Contents {
    /// Empty once it is encoded.
    batch: Batch,
    file: Option<DataFile>,
}

#[derive(Clone, Debug)]
struct DataFile {
    body: PutPayload,
    layout: Layout,
}

impl From<Batch> for SharedBatch {
    fn from(batch: Batch) -> Self {
        Self(Arc::new(Mutex::new(Contents { batch, file: None })))
    }
}

impl SharedBatch {
    /// The batch, which is empty once it is encoded.
    pub(crate) fn lock(&self) -> MappedMutexGuard<'_, Batch> {
        MutexGuard::map(self.0.lock(), |contents| &mut contents.batch)
    }

    /// Replaces the batch with the data file that `encode` makes of it.
    pub(super) fn encode(
        &self,
        encode: impl FnOnce(Batch) -> Result<Encoded, ParquetError>,
    ) -> Result<Encoded, CoreError> {
        let mut contents = self.0.lock();
        let layout = layout_of(&contents.batch);
        let encoded = encode(std::mem::take(&mut contents.batch)).map_err(not_encoded)?;
        let body = encoded.body.clone();
        contents.file = Some(DataFile { body, layout });
        Ok(encoded)
    }

    /// Calls `take` with the key and the data of each message. A row is given as JSON.
    pub(crate) fn for_each_message(
        &self,
        mut take: impl FnMut(Option<&str>, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let DataFile { body, layout } = self.0.lock().to_file()?;
        let failed = |error: FileError| io::Error::other(error.to_string());
        let opened = parquet_file::open(Bytes::from(body), None, &layout).map_err(failed)?;
        let mut decoder = opened.decoder(0, PART_BYTES);
        loop {
            let part = decoder.next_part().map_err(failed)?;
            for chunk in &part.chunks {
                for_each_in_chunk(chunk, &mut take)?;
            }
            if part.is_last {
                return Ok(());
            }
        }
    }
}

impl Contents {
    fn to_file(&self) -> io::Result<DataFile> {
        if let Some(file) = &self.file {
            return Ok(file.clone());
        }
        // A copy is encoded, since the pipeline may still take the batch.
        let copy = self.batch.clone();
        let columns = StatsColumns::default();
        let encoded = parquet_file::encode(copy, 0, 0, DataFormat::default(), &columns);
        Ok(DataFile {
            body: encoded.map_err(io::Error::other)?.body,
            layout: layout_of(&self.batch),
        })
    }
}

fn layout_of(batch: &Batch) -> Layout {
    match batch.schema().cloned() {
        Some(schema) => RowLayout { schema, key: None }.into(),
        None => Layout::OURS,
    }
}

fn not_encoded(error: ParquetError) -> CoreError {
    CoreError::Batch(format!("could not be encoded as Parquet: {error}"))
}

fn for_each_in_chunk(
    chunk: &Chunk,
    take: &mut impl FnMut(Option<&str>, &[u8]) -> io::Result<()>,
) -> io::Result<()> {
    let mut keys = chunk.key.iter().flatten();
    let mut json = Vec::new();
    for index in 0..chunk.len() {
        match &chunk.data {
            Data::Bytes(messages) => take(keys.next().flatten(), messages.get(index))?,
            Data::Rows(rows) => {
                json.clear();
                write_json(&rows.0, index, &mut json);
                take(None, &json)?;
            }
        }
    }
    Ok(())
}
