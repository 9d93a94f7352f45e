//! Reads the body of a GET into memory.

use std::sync::{Arc, OnceLock};

use bytes::{Bytes, BytesMut};
use futures::TryStreamExt;
use object_store::{GetResult, Result};
use parking_lot::Mutex;

use super::observed_reads::CachedObject;
use crate::storage::answers::outcome::OUTCOME;

/// One buffer for an object that is fetched in ranges of equal length. As an extension of those GETs,
/// it takes their bodies, and the answers' own bodies are empty.
#[derive(Clone, Debug)]
pub(crate) struct RangeBuffer {
    size: u64,
    range_bytes: u64,
    /// Adjacent parts of one allocation, which is made once the store has confirmed the size.
    parts: Arc<OnceLock<Vec<Mutex<BytesMut>>>>,
}

impl RangeBuffer {
    pub(crate) fn new(size: u64, range_bytes: u64) -> Self {
        Self {
            size,
            range_bytes,
            parts: Arc::default(),
        }
    }

    /// Joins the ranges, which copies nothing if they are all complete.
    pub(crate) fn take(&self) -> Bytes {
        let mut object = BytesMut::new();
        for part in self.parts.get().into_iter().flatten() {
            object.unsplit(std::mem::take(&mut *part.lock()));
        }
        object.freeze()
    }

    fn allocate(&self) -> Vec<Mutex<BytesMut>> {
        let mut room = BytesMut::with_capacity(self.size as usize);
        let mut parts = Vec::new();
        while room.capacity() > 0 {
            let rest = room.split_off(room.capacity().min(self.range_bytes as usize));
            parts.push(Mutex::new(room));
            room = rest;
        }
        parts
    }

    /// Reads a range into its part. Ignores an answer for an object of another size.
    async fn fill(&self, answer: GetResult) -> Result<()> {
        if answer.meta.size != self.size {
            return Ok(());
        }
        let parts = self.parts.get_or_init(|| self.allocate());
        let Some(part) = parts.get((answer.range.start / self.range_bytes) as usize) else {
            return Ok(());
        };
        // An earlier attempt may have broken off.
        part.lock().clear();
        let mut pieces = answer.into_stream();
        while let Some(piece) = pieces.try_next().await? {
            part.lock().extend_from_slice(&piece);
        }
        Ok(())
    }
}

/// Reads the body of a GET. If it breaks off, notes that in the attempt's outcome.
pub(super) async fn read_body(
    result: GetResult,
    buffer: Option<RangeBuffer>,
) -> Result<CachedObject> {
    let meta = result.meta.clone();
    let range = result.range.clone();
    let attributes = result.attributes.clone();
    let read = match buffer {
        Some(buffer) => buffer.fill(result).await.map(|()| Bytes::new()),
        None => result.bytes().await,
    };
    let body = read.inspect_err(|_| {
        let _ = OUTCOME.try_with(|noted| noted.borrow_mut().is_cut_off = true);
    })?;
    Ok(CachedObject {
        meta,
        range,
        attributes,
        body,
    })
}
