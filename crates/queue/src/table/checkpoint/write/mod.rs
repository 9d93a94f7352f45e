//! Making one checkpoint.

use std::error::Error;
use std::io;
use std::sync::Arc;

use arrow_array::RecordBatch;
use delta_kernel::checkpoint::LastCheckpointHintStats;
use delta_kernel::{Engine, SnapshotRef};
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use object_store::ObjectMeta;
use parquet::arrow::arrow_writer::{ArrowWriter, ArrowWriterOptions};
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;
use s3mq_seam::{block_on, spawn_blocking};
use serde_json::json;
use tokio::sync::{mpsc, oneshot};

use super::data_files::{Base, EntriesRead};
use super::deleted_files::{IsDeleted, leave_out};
use super::durations::respelled;
use super::{CheckpointAnswer, CheckpointOptions, last_checkpoint};
use crate::error::CoreError;
use crate::log::file_names::checkpoint_name;
use crate::log::kernel::engine;
use crate::log::lake::Lake;
use crate::storage::{ObservedReads, Requests};
use crate::table::objects::delete;
use crate::table::open::{LAST_CHECKPOINT, protocol_and_metadata, snapshot};
use crate::table::ownership::check_writable;

/// The nice value of a checkpoint's threads, lower in priority than those that commit: on a busy
/// machine a checkpoint waits, not a commit.
const NICE: i32 = 10;

/// Makes the checkpoint of an existing version, on a thread, a runtime and connections of its own,
/// which end with it.
pub(crate) fn make_checkpoint(
    lake: &Lake,
    version: u64,
    options: CheckpointOptions,
) -> BoxFuture<'_, CheckpointAnswer> {
    Box::pin(make_checkpoint_without(
        lake,
        version,
        options,
        Box::new(|_, _| false),
    ))
}

/// Makes a checkpoint that leaves out the removed files that are deleted. An existing checkpoint
/// stays as it is.
pub(crate) async fn make_checkpoint_without(
    lake: &Lake,
    version: u64,
    options: CheckpointOptions,
    is_deleted: IsDeleted,
) -> CheckpointAnswer {
    let (done, answer) = oneshot::channel();
    let is_beside_commits = options.requests_at_once <= 1;
    let work = Box::pin(connect_and_write(
        lake.clone(),
        version,
        options,
        is_deleted,
        done,
    ));
    if s3mq_seam::is_simulated() {
        tokio::spawn(work);
    } else if let Err(error) = on_own_runtime(work, is_beside_commits).await {
        return failed(error.to_string());
    }
    answer
        .await
        .unwrap_or_else(|_| failed("its thread ended".to_owned()))
}

fn failed(problem: String) -> CheckpointAnswer {
    (Requests::default(), Err(CoreError::Checkpoint(problem)))
}

/// Starts `work` on a new thread and runtime.
async fn on_own_runtime(work: BoxFuture<'static, ()>, is_beside_commits: bool) -> io::Result<()> {
    let (fail, failure) = oneshot::channel();
    std::thread::Builder::new()
        .name("checkpoint".to_owned())
        .spawn(move || {
            if is_beside_commits {
                // Where threads have no priority of their own, the checkpoint may delay commits,
                // but still works.
                let _ = s3mq_system::set_thread_nice(NICE);
            }
            // The kernel blocks the thread that calls it while the workers send its requests.
            let workers = if is_beside_commits { 1 } else { 2 };
            match tokio::runtime::Builder::new_multi_thread()
                .worker_threads(workers)
                .enable_all()
                .build()
            {
                Ok(runtime) => {
                    drop(fail);
                    runtime.block_on(work);
                    runtime.shutdown_background();
                }
                Err(error) => drop(fail.send(error)),
            }
        })?;
    match failure.await {
        Ok(error) => Err(error),
        // The thread drops the sender once it has a runtime.
        Err(_) => Ok(()),
    }
}

async fn connect_and_write(
    lake: Lake,
    version: u64,
    options: CheckpointOptions,
    is_deleted: IsDeleted,
    done: oneshot::Sender<CheckpointAnswer>,
) {
    let entries = Arc::new(EntriesRead::default());
    let reads = ObservedReads::new(options.requests_at_once.max(1), entries.clone());
    // Closed when the last call into the kernel has returned.
    let (call, mut calls) = mpsc::channel::<()>(1);
    let made = async move {
        let store = lake.store().connect_observed(reads.clone()).await;
        let store = store.map_err(|error| failed(error.to_string()))?;
        let made = match Lake::new(&store, lake.prefix().clone()) {
            Ok(own) => store
                .unless_full(write(
                    own, reads, entries, version, options, is_deleted, call,
                ))
                .await
                .unwrap_or_else(|| {
                    lake.store().note_full();
                    Err(CoreError::Checkpoint(
                        "the store has no room for it".to_owned(),
                    ))
                }),
            Err(error) => Err(error),
        };
        Ok((store.requests(), made))
    };
    let _ = done.send(made.await.unwrap_or_else(|failure| failure));
    // A kernel call that was given up still waits for its request, and would panic if the runtime
    // were gone.
    calls.recv().await;
}

/// Lets the kernel write the checkpoint. Gives up if the store answers nothing for the stall
/// timeout.
async fn write(
    lake: Lake,
    reads: ObservedReads,
    entries: Arc<EntriesRead>,
    version: u64,
    options: CheckpointOptions,
    is_deleted: IsDeleted,
    call: mpsc::Sender<()>,
) -> Result<(), CoreError> {
    // The table may have been replaced since these entries were noted. Then the first of them
    // differs from the store's, and none is used.
    if let Some((&first, entry)) = options.entries.first_key_value()
        && lake.read_entry(first).await?.as_ref() == Some(entry)
    {
        reads.prefill(
            options
                .entries
                .iter()
                .map(|(version, entry)| (lake.entry_key(*version), entry.clone())),
        );
    }
    let entry = lake.head(&lake.entry_key(version)).await?;
    let what = || format!("the checkpoint of version {version} of {}", lake.describe());
    let place = lake.clone();
    let written = spawn_blocking(move || {
        let written = write_with_kernel(&place, &entries, version, options, is_deleted);
        drop(call);
        written
    });
    let written = lake.store().unless_stalled(what, written).await;
    let written = written.map_err(|outage| lake.stalled(what(), outage))?;
    let Err(error) = written? else {
        return take_back_if_stray(&lake, version, entry).await;
    };
    match error.downcast::<CoreError>() {
        Ok(error) => Err(*error),
        Err(error) => match lake.failed(what(), &*error) {
            CoreError::Request { detail, .. } => Err(CoreError::Checkpoint(
                why_absent(&lake, version).await.unwrap_or(detail),
            )),
            error => Err(error),
        },
    }
}

/// Deletes the checkpoint if its version is no longer `entry`. While this process was suspended,
/// another table may have taken the place of the original, and readers of the new table would take
/// the checkpoint for its state.
async fn take_back_if_stray(
    lake: &Lake,
    version: u64,
    entry: Option<ObjectMeta>,
) -> Result<(), CoreError> {
    let Some(entry) = entry else { return Ok(()) };
    let current = lake.head(&lake.entry_key(version)).await?;
    if current.is_some_and(|now| now.e_tag == entry.e_tag) {
        return Ok(());
    }
    let log = lake.prefix().child("_delta_log");
    let keys = [LAST_CHECKPOINT, &checkpoint_name(version)].map(|name| Ok(log.join(name)));
    delete(lake, stream::iter(keys).boxed()).await?;
    Err(CoreError::Checkpoint(format!(
        "version {version} was deleted meanwhile"
    )))
}

/// An error of the queue, or of the kernel, which may report a failed request as an error of its
/// own.
type AnyError = Box<dyn Error + Send + Sync>;

/// Writes the checkpoint with delta-rs's kernel. Blocks the thread. Unlike delta-rs's
/// `create_checkpoint`, it checks whether the table may be written to, counts the data files, and
/// doesn't load the table to find out its version.
fn write_with_kernel(
    lake: &Lake,
    entries: &Arc<EntriesRead>,
    version: u64,
    options: CheckpointOptions,
    is_deleted: IsDeleted,
) -> Result<(), AnyError> {
    let snapshot = snapshot(lake, Some(version))?;
    let (protocol, metadata) = protocol_and_metadata(&snapshot)?;
    let writable = check_writable(lake, &protocol, &metadata, options.append_to_existing);
    block_on(writable)?;
    if snapshot.log_segment().checkpoint_version == Some(version) {
        return Ok(());
    }
    write_counted(lake, &engine(lake), snapshot, entries, is_deleted)
}

/// Writes the checkpoint of a snapshot, unless it would have more or fewer data files than the
/// table.
fn write_counted(
    lake: &Lake,
    engine: &dyn Engine,
    snapshot: SnapshotRef,
    entries: &Arc<EntriesRead>,
    is_deleted: IsDeleted,
) -> Result<(), AnyError> {
    let version = snapshot.version();
    let base = block_on(Base::read(entries, lake, snapshot.log_segment()))?;
    let writer = respelled(snapshot)?.create_checkpoint_writer(engine)?;
    let data = writer.checkpoint_data(engine)?;
    let counted = data.state();
    let mut file = None;
    let mut actions = 0;
    for batch in data {
        let batch = leave_out(batch?.apply_selection_vector()?, &is_deleted)?;
        actions += batch.num_rows() as i64;
        let parquet = match &mut file {
            Some(file) => file,
            None => file.insert(new_file(&batch)?),
        };
        parquet.write(&batch)?;
    }

    let refused =
        |detail: String| lake.cannot("checkpoint", format!("{detail}; nothing was written"));
    let expected = entries
        .data_files(&base, version)
        .map_err(|detail| refused(format!("its data files can't be counted: {detail}")))?;
    let files = counted.add_actions_count();
    if files != expected as i64 {
        return Err(refused(format!(
            "it would have {files} of the table's {expected} data files"
        ))
        .into());
    }

    let body = file.ok_or("the table has no actions")?.into_inner()?;
    let size_bytes = body.len() as u64;
    block_on(lake.write_file(
        &format!("_delta_log/{}", checkpoint_name(version)),
        body.into(),
    ))?;
    let counted = Arc::into_inner(counted)
        .ok_or_else(|| delta_kernel::Error::generic("the checkpoint's data is still being read"))?;

    if actions == counted.actions_count() {
        let stats = LastCheckpointHintStats::from_reconciliation_state(counted, size_bytes, 0)?;
        return Ok(writer.finalize(engine, &stats)?);
    }
    // The kernel's `_last_checkpoint` would count the actions that were left out.
    let hint = json!({
        "version": version,
        "size": actions,
        "sizeInBytes": size_bytes,
        "numOfAddFiles": files,
    });
    block_on(async {
        if last_checkpoint(lake).await? <= Some(version) {
            lake.write_file(
                &format!("_delta_log/{LAST_CHECKPOINT}"),
                hint.to_string().into(),
            )
            .await?;
        }
        Ok(())
    })
}

/// A compressed file for actions like these. The kernel's own writer can't compress.
fn new_file(actions: &RecordBatch) -> parquet::errors::Result<ArrowWriter<Vec<u8>>> {
    let properties = WriterProperties::builder()
        .set_compression(Compression::ZSTD(Default::default()))
        .build();
    let options = ArrowWriterOptions::new()
        .with_properties(properties)
        .with_skip_arrow_metadata(true);
    ArrowWriter::try_new_with_options(Vec::new(), actions.schema(), options)
}

/// Why the checkpoint failed, if `version` doesn't exist. The kernel's own error doesn't make that
/// clear.
async fn why_absent(lake: &Lake, version: u64) -> Option<String> {
    match lake.list_versions(None, usize::MAX).await.ok()?.last() {
        None => Some("there is no table".to_owned()),
        Some(&latest) if latest < version => {
            Some(format!("the table's latest version is {latest}"))
        }
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests;
