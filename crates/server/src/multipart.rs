//! Multipart uploads. Parts stay in memory until their upload is completed or aborted, or until the
//! server ends. All parts of an upload together may be at most as large as one object.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;
use s3s::dto::*;
use s3s::{S3Result, s3_error};

use super::blob::Attributes;
use super::budget::{Chunk, Reservation};

/// The highest number a part may have, as in S3.
pub(super) const MAX_PARTS: i32 = 10_000;

/// The minimum size of every part but the last, as in S3.
const MIN_PART_BYTES: usize = 5 << 20;

#[derive(Default)]
pub(super) struct Uploads(Mutex<HashMap<String, Upload>>);

pub(super) struct Upload {
    pub(super) bucket: String,
    pub(super) key: String,
    pub(super) attributes: Attributes,
    pub(super) parts: BTreeMap<i32, Arc<UploadedPart>>,
    /// The memory reservation for the upload's key and metadata. Each uploaded part has a separate
    /// reservation.
    pub(super) _held: Reservation,
}

pub(super) struct UploadedPart {
    pub(super) etag: String,
    pub(super) modified: SystemTime,
    pub(super) piece: Chunk,
}

impl Uploads {
    pub(super) fn insert(&self, id: String, upload: Upload) {
        self.0.lock().insert(id, upload);
    }

    pub(super) fn remove(&self, id: &str) {
        self.0.lock().remove(id);
    }

    /// Calls `work` with the upload that has this id, which must be for this bucket and key.
    pub(super) fn with<T>(
        &self,
        id: &str,
        bucket: &str,
        key: &str,
        work: impl FnOnce(&mut Upload) -> T,
    ) -> S3Result<T> {
        match self.0.lock().get_mut(id) {
            Some(upload) if upload.bucket == bucket && upload.key == key => Ok(work(upload)),
            _ => Err(s3_error!(
                NoSuchUpload,
                "The upload does not exist; it may have been completed or aborted."
            )),
        }
    }
}

impl Upload {
    /// The bytes of all parts except the part with this number.
    pub(super) fn bytes_without(&self, number: i32) -> u64 {
        let others = self.parts.iter().filter(|(other, _)| **other != number);
        others.map(|(_, part)| part.size()).sum()
    }
}

impl UploadedPart {
    pub(super) fn size(&self) -> u64 {
        self.piece.bytes.len() as u64
    }

    pub(super) fn describe(&self, number: i32) -> Part {
        Part {
            part_number: Some(number),
            e_tag: Some(ETag::Strong(self.etag.clone())),
            size: Some(self.size() as i64),
            last_modified: Some(Timestamp::from(self.modified)),
            ..Part::default()
        }
    }
}

/// Checks the parts that a client lists to complete its upload, and returns their bytes.
pub(super) fn select_parts(
    uploaded: &BTreeMap<i32, Arc<UploadedPart>>,
    asked: &[CompletedPart],
) -> S3Result<Vec<Chunk>> {
    if asked.is_empty() {
        return Err(s3_error!(
            MalformedXML,
            "An object needs at least one part."
        ));
    }
    if !asked.is_sorted_by(|one, next| one.part_number < next.part_number) {
        return Err(s3_error!(InvalidPartOrder));
    }
    let mut pieces: Vec<Chunk> = Vec::with_capacity(asked.len());
    for part in asked {
        let found = part.part_number.and_then(|number| uploaded.get(&number));
        let Some(found) = found else {
            return Err(s3_error!(InvalidPart));
        };
        if let Some(etag) = &part.e_tag
            && etag.value() != found.etag
        {
            return Err(s3_error!(InvalidPart));
        }
        pieces.push(found.piece.clone());
    }
    let but_last = &pieces[..pieces.len() - 1];
    if but_last
        .iter()
        .any(|piece| piece.bytes.len() < MIN_PART_BYTES)
    {
        return Err(s3_error!(
            EntityTooSmall,
            "Every part but the last has at least {MIN_PART_BYTES} bytes."
        ));
    }
    Ok(pieces)
}
