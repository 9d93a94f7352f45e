//! Deletes the objects that `ownership` attributes to s3mq. Deletion needs no free space, and can
//! be resumed after an interruption.

use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, future};
use object_store::ObjectMeta;
use object_store::path::Path;

use super::commit::TIP_MAY_BE_STALE;
use super::key_forms::MARKER;
use super::marker::mark_as_deleting;
use super::objects::{delete_all, delete_one, list};
use super::own_files::OwnFiles;
use super::ownership::{Directory, inspect_directory};
use super::provenance::is_made_by_s3mq;
use crate::error::{CoreError, Foreign};
use crate::log::lake::Lake;

/// The most times that objects are deleted again while other processes still write them. All passes
/// together take 75 s. Producers stop within three passes, but an idle consumer renews its lease
/// until it next checks the log, which it does once a minute.
const MAX_PASSES: u32 = 30;

/// How many objects are examined at the same time. A few of them need a request.
const CHECKS_AT_ONCE: usize = 16;

/// Deletes what s3mq made in the directory of `lake`. Nobody may be using the directory. Returns
/// the objects of others, which are left in place.
pub(crate) fn empty_directory(lake: &Lake) -> BoxFuture<'_, Result<Option<Foreign>, CoreError>> {
    Box::pin(async move {
        let Directory::Ours { foreign } = inspect_directory(lake).await? else {
            return Ok(None);
        };
        let files = OwnFiles::find(lake).await?;
        delete_all_but_the_marker(lake, &files).await?;
        delete_marker(lake).await?;
        Ok(foreign)
    })
}

/// Like [`empty_directory`] for tables that producers and consumers may still be using.
pub(crate) fn delete_tables(tables: &[Lake]) -> BoxFuture<'_, Result<(), CoreError>> {
    Box::pin(async move {
        let mut in_use = Vec::new();
        for lake in tables {
            // Try `is_made_by_s3mq` first, since `inspect_directory` lists the whole table.
            if is_made_by_s3mq(lake).await?
                || matches!(inspect_directory(lake).await?, Directory::Ours { .. })
            {
                let files = OwnFiles::find(lake).await?;
                delete_all_but_the_marker(lake, &files).await?;
                in_use.push((lake, files));
            }
        }
        for _ in 0..MAX_PASSES {
            if in_use.is_empty() {
                break;
            }
            // Give writers time to notice the deletion. A writer that has committed nothing for
            // this long checks its table before it commits again.
            tokio::time::sleep(TIP_MAY_BE_STALE * 5 / 4).await;
            for (lake, files) in std::mem::take(&mut in_use) {
                let is_made_anew = lake.read_entry(0).await?.is_some();
                if !is_made_anew && delete_new_objects(lake, &files).await? {
                    in_use.push((lake, files));
                } else {
                    delete_marker(lake).await?;
                }
            }
        }
        let advice = "some process keeps writing to it; stop that process, and delete it again";
        match in_use.first() {
            Some((lake, _)) => Err(lake.cannot("delete", advice.to_owned())),
            None => Ok(()),
        }
    })
}

/// Deletes our objects that were written since the last pass. Returns whether there were any.
async fn delete_new_objects(lake: &Lake, files: &OwnFiles) -> Result<bool, CoreError> {
    // List twice, since a listing may lack an object that is being written.
    for _ in 0..2 {
        if delete_where(lake, files, |_| true).await? > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Marks the directory as being deleted, and deletes all our other objects in it.
///
/// After an interruption, something must still prove that the directory is ours. Usually the marker
/// does. If the store has no room for a marker, the log is the proof, so it is deleted last.
async fn delete_all_but_the_marker(lake: &Lake, files: &OwnFiles) -> Result<(), CoreError> {
    let marked = lake.store().unless_full(mark_as_deleting(lake)).await;
    let is_store_full = marked.transpose()?.is_none();
    if is_store_full {
        delete_where(lake, files, |key| !key.starts_with("_delta_log/")).await?;
        let first = lake.relative(&lake.entry_key(0));
        delete_where(lake, files, move |key| key != first).await?;
    }
    delete_where(lake, files, |_| true).await?;
    // Delete version 0 by name: a listing may lack it, and it would then look like the start of a
    // new table.
    delete_one(lake, lake.entry_key(0)).await
}

/// Deletes our objects whose relative keys satisfy `should_delete`, except the marker. Returns how
/// many were deleted.
async fn delete_where(
    lake: &Lake,
    files: &OwnFiles,
    should_delete: impl Fn(&str) -> bool + Send + 'static,
) -> Result<u64, CoreError> {
    let owned_lake = lake.clone();
    let files = files.clone();
    let keys = list(lake, None)
        .try_filter(move |object| {
            let key = owned_lake.relative(&object.location);
            future::ready(key != MARKER && should_delete(&key))
        })
        .map_ok(move |object| key_if_ours(files.clone(), object))
        .try_buffered(CHECKS_AT_ONCE)
        .try_filter_map(future::ok);
    delete_all(lake, keys.boxed()).await
}

async fn key_if_ours(files: OwnFiles, object: ObjectMeta) -> object_store::Result<Option<Path>> {
    let is_ours = files.include(&object).await?;
    Ok(is_ours.then_some(object.location))
}

async fn delete_marker(lake: &Lake) -> Result<(), CoreError> {
    delete_one(lake, lake.prefix().join(MARKER)).await
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow_schema::{DataType, Field, Schema};
    use parquet::arrow::ArrowWriter;
    use parquet::file::properties::WriterProperties;

    use super::*;
    use crate::data::parquet_file::DataFormat;
    use crate::data::parquet_file::for_deltalake::writer_properties;
    use crate::table::access::{CLIENT, DELTALAKE};
    use crate::table::create::{NewTable, create};
    use s3mq_server::Server;

    const OURS: &str = "part-00000-3f0e9a52-8c1e-4a57-9d3c-0b7a3f0e9a52-c000.parquet";
    const THEIRS: &str = "part-00001-3f0e9a52-8c1e-4a57-9d3c-0b7a3f0e9a52-c000.parquet";

    async fn write_empty_file(lake: &Lake, name: &str, properties: WriterProperties) {
        let column = Field::new("data", DataType::Binary, true);
        let schema = Arc::new(Schema::new(vec![column]));
        let writer = ArrowWriter::try_new(Vec::new(), schema, Some(properties)).unwrap();
        let file = writer.into_inner().unwrap();
        lake.write_file(name, file.into()).await.unwrap();
    }

    #[s3mq_testkit::test]
    async fn a_resumed_deletion_takes_only_the_files_of_the_deltalake_client() {
        let server = Server::start(s3mq_server::Config::in_memory("s3mq"))
            .await
            .unwrap();
        let mut lake = Lake::on_server(&server, "queue").await;
        lake.more_properties = vec![(CLIENT, DELTALAKE.to_owned())];
        create(&lake, NewTable::Bytes(&[])).await.unwrap();
        write_empty_file(&lake, OURS, writer_properties(DataFormat::default())).await;
        // The deletion stops once the log is gone, and another program then writes a file.
        mark_as_deleting(&lake).await.unwrap();
        delete_one(&lake, lake.entry_key(0)).await.unwrap();
        write_empty_file(&lake, THEIRS, WriterProperties::default()).await;

        empty_directory(&lake).await.unwrap();

        let keys = list(&lake, None).map_ok(|object| lake.relative(&object.location));
        let left: Vec<_> = keys.try_collect().await.unwrap();
        assert_eq!(left, [THEIRS]);
    }
}
