//! Decides which objects are ours in a directory that s3mq has made.
//!
//! Most keys show that by their form. The deltalake client's files don't, since every program on
//! delta-rs uses the same names. So each such file needs a proof of its own: our tags in the log,
//! or else our name in its footer. The log alone isn't enough, because it lacks the last files of a
//! killed producer.

use std::collections::HashSet;
use std::sync::Arc;

use object_store::ObjectMeta;

use super::access::is_for_deltalake;
use super::identity::metadata_of_broken_log;
use super::key_forms::{Form, directory_of_deltalake_file, form_of};
use super::live_files::{TimedFile, fold_live_files};
use super::open::open;
use crate::data::parquet_file::for_deltalake::{MAX_FOOTER_BYTES, has_our_footer};
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::storage::Cause;

#[derive(Clone)]
pub(super) struct OwnFiles {
    lake: Lake,
    /// The paths that the log shows with our tags; `None` unless the table may be one of the
    /// deltalake client.
    tagged: Option<Arc<HashSet<String>>>,
}

impl OwnFiles {
    /// Reads what the log in the directory of `lake` says, if there is one.
    pub(super) async fn find(lake: &Lake) -> Result<Self, CoreError> {
        let tagged = match metadata_of_broken_log(lake).await? {
            Some(table) if is_for_deltalake(&table) => Some(tagged_files(lake).await?),
            Some(_) => None,
            // An interrupted deletion has removed the log.
            None => Some(HashSet::new()),
        };
        Ok(Self {
            lake: lake.clone(),
            tagged: tagged.map(Arc::new),
        })
    }

    /// Whether a listed object is ours, and belongs to this directory.
    pub(super) async fn include(&self, object: &ObjectMeta) -> object_store::Result<bool> {
        let key = self.lake.relative(&object.location);
        if let Some(tagged) = &self.tagged
            && directory_of_deltalake_file(&key) == Some("")
        {
            return Ok(tagged.contains(&key) || self.has_our_footer(object).await?);
        }
        Ok(form_of(&key) == Form::Ours(""))
    }

    async fn has_our_footer(&self, file: &ObjectMeta) -> object_store::Result<bool> {
        // A store refuses a range of an empty object.
        if file.size == 0 {
            return Ok(false);
        }
        let key = &file.location;
        let read = self.lake.read_end_of_file(key, file.size, MAX_FOOTER_BYTES);
        match read.await {
            Ok(end) => Ok(end.is_some_and(|end| has_our_footer(&end, file.size))),
            // The store may refuse another program's file for good, such as an archived one.
            Err(error) if matches!(Cause::new(&error), Cause::Credentials | Cause::Other) => {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }
}

/// The paths of the table's files that have the tags of our producers. A broken log shows none.
async fn tagged_files(lake: &Lake) -> Result<HashSet<String>, CoreError> {
    let note = |paths: &mut HashSet<String>, file: TimedFile| {
        if file.add.origin.is_some() {
            paths.insert(file.add.path);
        }
    };
    let tagged = match open(lake).await {
        Ok(opened) => fold_live_files(lake, opened.version, note).await,
        Err(error) => Err(error),
    };
    match tagged {
        Err(error) if error.is_broken_table() => Ok(HashSet::new()),
        tagged => tagged,
    }
}
