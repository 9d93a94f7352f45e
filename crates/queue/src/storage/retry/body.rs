//! Reads the body of a GET into memory.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures::TryStreamExt;
use object_store::{GetResult, Result};
use parking_lot::Mutex;

use super::observed_reads::CachedObject;
use crate::storage::answers::outcome::OUTCOME;

/// An extension of a GET whose body goes into the caller's buffer. The answer's own body is empty.
#[derive(Clone, Debug)]
pub(crate) struct BodyBuffer(Arc<Mutex<BytesMut>>);

impl BodyBuffer {
    pub(crate) fn new(buffer: BytesMut) -> Self {
        Self(Arc::new(Mutex::new(buffer)))
    }

    pub(crate) fn take(self) -> BytesMut {
        std::mem::take(&mut *self.0.lock())
    }

    async fn fill(&self, answer: GetResult) -> Result<()> {
        // An earlier attempt may have broken off.
        self.0.lock().clear();
        let mut pieces = answer.into_stream();
        while let Some(piece) = pieces.try_next().await? {
            self.0.lock().extend_from_slice(&piece);
        }
        Ok(())
    }
}

/// Reads the body of a GET. If it breaks off, notes that in the attempt's outcome.
pub(super) async fn read_body(
    result: GetResult,
    buffer: Option<BodyBuffer>,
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
