//! Reads deletion vectors, which mark rows of a data file as deleted (Delta protocol, "Deletion
//! Vectors").
//!
//! The kernel locates and decodes a vector, but s3mq fetches it. The kernel would download a whole
//! file of vectors for each vector in it, and would follow a URL in the log to any host.
//!
//! The marked rows are dropped before anything counts them, so positions, cursors and backlogs see
//! only the rows that are left.

use std::error::Error;
use std::sync::Arc;

use bytes::Bytes;
use delta_kernel::Engine;
use delta_kernel::actions::deletion_vector::{DeletionVectorDescriptor, DeletionVectorStorageType};
use object_store::ObjectStoreExt;
use object_store::memory::InMemory;
use object_store::path::Path;
use s3mq_seam::spawn_blocking;
use url::Url;

use super::access::Access;
use crate::data::parquet_file::IsDeleted;
use crate::error::{CoreError, shortened};
use crate::log::entry::{Add, DeletionVector, decode_path};
use crate::log::kernel::engine_in_memory;
use crate::log::lake::Lake;
use crate::log::requests::{LISTED_PAUSE, LISTED_TRIES};

/// The first byte of a file of vectors.
const FORMAT_VERSION: u8 = 1;
/// The bytes that frame a vector in a file: its size before it, and its checksum after it.
const FRAME_BYTES: u64 = 8;
/// The table's location as given to the kernel.
const ROOT: &str = "memory:///";

type Problem = Box<dyn Error + Send + Sync>;

/// Which rows of a data file are deleted; `None` if the file has no vector.
///
/// An unreadable vector is an error. If it were reported as a lost file, a subscription would skip
/// the file's intact rows permanently.
pub(crate) async fn deleted_rows(lake: &Lake, add: &Add) -> Result<Option<IsDeleted>, CoreError> {
    let Some(vector) = &add.deletion_vector else {
        return Ok(None);
    };
    // Box the future, so that it doesn't enlarge the future of every fetch.
    Box::pin(read(lake, add, vector)).await.map(Some)
}

/// Fetches and decodes the deletion vector of a data file.
async fn read(lake: &Lake, add: &Add, vector: &DeletionVector) -> Result<IsDeleted, CoreError> {
    let refused = |problem| unreadable(lake, add, problem);
    let (descriptor, key) = locate(lake, vector).map_err(refused)?;
    let Some(key) = key else {
        return decode(descriptor, None, add.rows).await.map_err(refused);
    };
    let bytes = vector.size_in_bytes as u64 + FRAME_BYTES;
    let end = vector.offset.unwrap_or(1) as u64 + bytes;
    // Retry a missing or damaged vector, since a store or a proxy may give wrong answers for a
    // while.
    let mut tries = 1;
    loop {
        let stored = match lake.read_end_of_file(&key, end, bytes).await {
            Ok(stored) => stored,
            Err(error) => {
                let what = format!("GET of deletion vector {}", lake.describe_key(&key));
                return Err(lake.failed(what, &error));
            }
        };
        let decoded = match stored {
            None => Err(format!("{} is not there", lake.relative(&key)).into()),
            stored => decode(descriptor.clone(), stored, add.rows).await,
        };
        if decoded.is_ok() || tries == LISTED_TRIES {
            return decoded.map_err(refused);
        }
        tries += 1;
        tokio::time::sleep(LISTED_PAUSE).await;
    }
}

/// The error for a data file whose deletion vector can't be read.
fn unreadable(lake: &Lake, add: &Add, problem: Problem) -> CoreError {
    let reason = format!(
        "the deletion vector of the data file {} can't be read ({}); \
         restore it, or start from a snapshot of a version that no longer needs it",
        shortened(&add.path),
        shortened(&problem.to_string())
    );
    Access::Read.refused(lake, reason)
}

/// The key of the file that holds a vector; `None` if the vector is inline. An error says why the
/// table's folder has no such file.
pub(crate) fn key_of_vector(lake: &Lake, vector: &DeletionVector) -> Result<Option<Path>, Problem> {
    let (_, key) = locate(lake, vector)?;
    Ok(key)
}

/// Validates a vector's descriptor from the log. Also returns the key of the vector's file, unless
/// the vector is inline.
fn locate(
    lake: &Lake,
    vector: &DeletionVector,
) -> Result<(DeletionVectorDescriptor, Option<Path>), Problem> {
    let storage_type = vector.storage_type.parse()?;
    let text = &vector.path_or_inline_dv;
    let is_inline = storage_type == DeletionVectorStorageType::Inline;
    let offset = if is_inline { None } else { vector.offset };
    let descriptor = DeletionVectorDescriptor::try_new(
        storage_type,
        text,
        offset,
        vector.size_in_bytes,
        vector.cardinality,
    )?;
    let Some(url) = descriptor.absolute_path(&Url::parse(ROOT)?)? else {
        return Ok((descriptor, None));
    };
    let path = decode_path(url.as_str().trim_prefix(ROOT))?;
    let key = lake
        .data_key(&path)
        .map_err(|place| format!("it is {place}"))?;
    Ok((descriptor, Some(key)))
}

/// Has the kernel decode a vector, and checks the result against the log.
///
/// `stored` is the vector's part of its file, or `None` if the vector is inline. `rows` is the
/// number of rows in the data file, if the log has it.
async fn decode(
    mut descriptor: DeletionVectorDescriptor,
    stored: Option<Bytes>,
    rows: Option<u64>,
) -> Result<IsDeleted, Problem> {
    let memory = InMemory::new();
    if let Some(stored) = stored {
        // The kernel reads a vector only from a store, so it gets a file with this vector alone.
        let file = [&[FORMAT_VERSION], &stored[..]].concat();
        memory.put(&Path::from("vector"), file.into()).await?;
        descriptor.storage_type = DeletionVectorStorageType::PersistedAbsolute;
        descriptor.path_or_inline_dv = format!("{ROOT}vector");
        descriptor.offset = None;
    }
    let root = Url::parse(ROOT)?;
    let cardinality = descriptor.cardinality as u64;
    let deleted =
        spawn_blocking(move || descriptor.read(engine_in_memory(memory).storage_handler(), &root))
            .await??;

    // The number of deleted rows must match the log, because backlogs are counted from the log
    // alone, and because an inline vector has no checksum.
    if deleted.len() != cardinality {
        return Err(format!("it marks {} rows instead of {cardinality}", deleted.len()).into());
    }
    if rows.is_some() && deleted.max() >= rows {
        return Err("it marks a row beyond the end of the file".into());
    }
    Ok(Arc::new(move |row| deleted.contains(row)))
}
