//! Making one checkpoint.

use std::io;
use std::sync::Arc;

use arrow_array::RecordBatch;
use delta_kernel::{Engine, SnapshotRef};
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use object_store::ObjectMeta;
use parquet::arrow::arrow_writer::{ArrowWriter, ArrowWriterOptions};
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;
use s3mq_seam::{block_on, scaled, spawn_blocking};
use serde_json::json;
use tokio::sync::{mpsc, oneshot};

use super::data_files::{Base, EntriesRead};
use super::deleted_files::{IsDeleted, leave_out};
use super::durations::respelled;
use super::{CheckpointAnswer, CheckpointOptions};
use crate::error::CoreError;
use crate::log::LONG_LOG;
use crate::log::damage::{is_checkpoint_damaged, refuse_gap};
use crate::log::file_names::{LAST_CHECKPOINT, checkpoint_name};
use crate::log::kernel::engine;
use crate::log::lake::Lake;
use crate::storage::{ObservedReads, Requests};
use crate::table::last_checkpoint::{advance_hint, last_checkpoint, repair_hint};
use crate::table::last_round::LastRound;
use crate::table::objects::delete;
use crate::table::open::protocol_and_metadata;
use crate::table::ownership::{IfForeign, check_writable};
use crate::table::snapshot::{AnyError, with_snapshot};

/// The nice value of a checkpoint's threads. Their priority is lower than that of the threads that
/// commit, so that on a busy machine the checkpoint waits and the commits don't.
const NICE: i32 = 10;

/// The checkpoint that is to be made.
struct Job {
    version: u64,
    options: CheckpointOptions,
    is_deleted: IsDeleted,
}

/// Makes the checkpoint of an existing version. The work uses a dedicated thread, runtime and
/// connections, which are shut down afterwards.
pub(crate) fn make_checkpoint(
    lake: &Lake,
    version: u64,
    options: CheckpointOptions,
) -> BoxFuture<'_, CheckpointAnswer> {
    let nothing_is_deleted: IsDeleted = Box::new(|_, _| false);
    Box::pin(make_checkpoint_without(
        lake,
        version,
        options,
        nothing_is_deleted,
    ))
}

/// Makes a checkpoint that leaves out the `remove` actions of files that are already deleted. An
/// existing checkpoint stays as it is, unless it is damaged.
pub(crate) async fn make_checkpoint_without(
    lake: &Lake,
    version: u64,
    options: CheckpointOptions,
    is_deleted: IsDeleted,
) -> CheckpointAnswer {
    let (done, answer) = oneshot::channel();
    let is_beside_commits = options.requests_at_once <= 1;
    let job = Job {
        version,
        options,
        is_deleted,
    };
    let work = Box::pin(write_and_answer(lake.clone(), job, done));
    if s3mq_seam::is_simulated() {
        s3mq_seam::spawn(work);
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
                // Ignore a failure. On a system without per-thread priorities, the checkpoint may
                // delay commits, but still works.
                let _ = s3mq_system::set_thread_nice(NICE);
            }
            // The kernel blocks the thread that calls it while the workers send its requests.
            let workers = if is_beside_commits { 1 } else { 2 };
            let runtime = tokio::runtime::Builder::new_multi_thread()
                .worker_threads(workers)
                .enable_all()
                .build();
            match runtime {
                Ok(runtime) => {
                    drop(fail);
                    runtime.block_on(work);
                    runtime.shutdown_background();
                }
                Err(error) => {
                    let _ = fail.send(error);
                }
            }
        })?;
    match failure.await {
        Ok(error) => Err(error),
        // The thread drops the sender once it has a runtime.
        Err(_) => Ok(()),
    }
}

/// Makes the checkpoint, sends the result to `done`, and waits until the kernel has returned.
async fn write_and_answer(lake: Lake, job: Job, done: oneshot::Sender<CheckpointAnswer>) {
    // Nothing is sent on this channel. It closes when the call into the kernel has returned.
    let (kernel_guard, mut kernel_returned) = mpsc::channel::<()>(1);
    let answer = connect_and_write(lake, job, kernel_guard).await;
    let _ = done.send(answer);

    // Keep the runtime alive until the kernel returns. A call that we stopped waiting for is still
    // blocked on its request, and would panic without the runtime.
    kernel_returned.recv().await;
}

/// Makes the checkpoint on new connections, whose reads are observed to count the data files.
async fn connect_and_write(
    lake: Lake,
    job: Job,
    kernel_guard: mpsc::Sender<()>,
) -> CheckpointAnswer {
    let entries = Arc::new(EntriesRead::default());
    let reads = ObservedReads::new(job.options.requests_at_once.max(1), entries.clone());
    let store = match lake.store().connect_observed(reads.clone()).await {
        Ok(store) => store,
        Err(error) => return failed(error.to_string()),
    };
    let observed_lake = lake.through(&store);

    let written = store
        .unless_full(write(observed_lake, reads, entries, job, kernel_guard))
        .await;
    let Some(result) = written else {
        lake.store().note_full();
        let error = CoreError::Checkpoint("the store has no room for it".to_owned());
        return (store.requests(), Err(error));
    };
    (store.requests(), result)
}

/// Lets the kernel write the checkpoint. Gives up if the store answers nothing for the stall
/// timeout.
async fn write(
    lake: Lake,
    reads: ObservedReads,
    entries: Arc<EntriesRead>,
    job: Job,
    kernel_guard: mpsc::Sender<()>,
) -> Result<(), CoreError> {
    let version = job.version;
    let first_cached = job.options.entries.keys().next().copied();
    prefill_known_entries(&lake, &reads, &job.options).await?;
    let entry_before = lake.head(&lake.entry_key(version)).await?;

    let task_lake = lake.clone();
    let task = spawn_blocking(move || {
        let written = with_snapshot(&task_lake, Some(version), &|table| {
            write_with_kernel(&task_lake, table.kernel, &entries, &job)
        });
        drop(kernel_guard);
        written
    });
    let what = || format!("the checkpoint of version {version} of {}", lake.describe());
    let joined = lake
        .store()
        .unless_stalled(task)
        .await
        .map_err(|outage| lake.stalled(what(), outage))?;

    reads.clear();
    if let Err(error) = joined? {
        return Err(explain_failure(&lake, version, what(), error).await);
    }
    take_back_if_stray(&lake, version, entry_before).await?;

    // The cache would hide a gap in a long log, which isn't listed. If the table has rounds, the
    // next one looks for gaps, and the store is spared a listing for each checkpoint.
    if let Some(first) = first_cached
        && version >= scaled(LONG_LOG)
        && LastRound::if_recent(&lake).await.is_none()
        && let Err(gap @ CoreError::Gap { .. }) = refuse_gap(&lake, first..=version - 1).await
    {
        return Err(CoreError::Checkpoint(format!("it was written, but {gap}")));
    }
    Ok(())
}

/// Hands the entries that the producer already knows to `reads`, so that they aren't fetched.
async fn prefill_known_entries(
    lake: &Lake,
    reads: &ObservedReads,
    options: &CheckpointOptions,
) -> Result<(), CoreError> {
    let Some((&first_version, first_entry)) = options.entries.first_key_value() else {
        return Ok(());
    };
    // The table may have been replaced since the entries were cached. So use them only if the first
    // entry still matches the store's copy.
    if lake.read_entry(first_version).await?.as_ref() != Some(first_entry) {
        return Ok(());
    }

    let objects = options
        .entries
        .iter()
        .map(|(version, entry)| (lake.entry_key(*version), entry.clone()));
    reads.prefill(objects);
    Ok(())
}

/// Converts an error of [`write_with_kernel`] to an error of the queue.
async fn explain_failure(lake: &Lake, version: u64, what: String, error: AnyError) -> CoreError {
    let kernel_error = match error.downcast::<CoreError>() {
        Ok(error) => return *error,
        Err(kernel_error) => kernel_error,
    };
    match lake.failed(what, &*kernel_error) {
        CoreError::Request { detail, .. } => {
            let reason = why_absent(lake, version).await.unwrap_or(detail);
            CoreError::Checkpoint(reason)
        }
        error => error,
    }
}

/// Deletes the checkpoint if the log entry of its version is no longer the object `entry`. While
/// this process was suspended, another table may have replaced the original. Readers of the new
/// table would mistake the checkpoint for that table's state.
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

/// Writes the checkpoint with delta-rs's kernel. Blocks the thread. Unlike delta-rs's
/// `create_checkpoint`, it checks whether the table may be written to, counts the data files, and
/// doesn't load the table to find out its version.
fn write_with_kernel(
    lake: &Lake,
    snapshot: SnapshotRef,
    entries: &Arc<EntriesRead>,
    job: &Job,
) -> Result<(), AnyError> {
    let (protocol, metadata) = protocol_and_metadata(&snapshot)?;
    let if_foreign = IfForeign::append_if(job.options.append_to_existing);
    block_on(check_writable(lake, &protocol, &metadata, if_foreign))?;
    if snapshot.log_segment().checkpoint_version == Some(job.version) {
        if block_on(is_checkpoint_damaged(lake, job.version))? {
            return Err("the existing checkpoint is damaged".into());
        }
        return Ok(block_on(repair_hint(lake, job.version))?);
    }
    write_counted(lake, &engine(lake), snapshot, entries, &job.is_deleted)
}

/// Writes the checkpoint of a snapshot, unless it would have more or fewer data files than the
/// table.
fn write_counted(
    lake: &Lake,
    engine: &dyn Engine,
    snapshot: SnapshotRef,
    entries: &Arc<EntriesRead>,
    is_deleted: &IsDeleted,
) -> Result<(), AnyError> {
    let version = snapshot.version();
    let base = block_on(Base::read(entries, lake, snapshot.log_segment()))?;
    let writer = respelled(snapshot)?.create_checkpoint_writer(engine)?;
    let data = writer.checkpoint_data(engine)?;
    let counted = data.state();
    let mut file = None;
    let mut actions = 0;
    for batch in data {
        let batch = leave_out(batch?.apply_selection_vector()?, is_deleted)?;
        actions += batch.num_rows() as i64;
        let parquet = match &mut file {
            Some(file) => file,
            None => file.insert(new_file(&batch)?),
        };
        parquet.write(&batch)?;
    }

    let files = counted.add_actions_count();
    check_file_count(lake, entries, &base, version, files)?;

    let body = file.ok_or("the table has no actions")?.into_inner()?;
    let size_bytes = body.len() as u64;
    let name = format!("_delta_log/{}", checkpoint_name(version));
    block_on(lake.write_file(&name, body.into()))?;

    // The kernel's `_last_checkpoint` would count the actions that were left out. After a repair, it
    // could also replace the name of a newer checkpoint.
    let hint = json!({
        "version": version,
        "size": actions,
        "sizeInBytes": size_bytes,
        "numOfAddFiles": files,
    });
    Ok(block_on(advance_hint(lake, version, hint))?)
}

/// Fails unless the table has exactly `files` data files at `version`, by our own count.
fn check_file_count(
    lake: &Lake,
    entries: &EntriesRead,
    base: &Base,
    version: u64,
    files: i64,
) -> Result<(), CoreError> {
    let problem = match entries.data_files(base, version) {
        Ok(expected) if files == expected as i64 => return Ok(()),
        Ok(expected) => format!("it would have {files} of the table's {expected} data files"),
        Err(error) => format!("its data files can't be counted: {error}"),
    };
    Err(lake.cannot("checkpoint", format!("{problem}; nothing was written")))
}

/// Creates a compressing Parquet writer for the schema of `actions`. The kernel's writer can't use
/// zstd.
fn new_file(actions: &RecordBatch) -> parquet::errors::Result<ArrowWriter<Vec<u8>>> {
    let properties = WriterProperties::builder()
        .set_compression(Compression::ZSTD(Default::default()))
        .build();
    let options = ArrowWriterOptions::new()
        .with_properties(properties)
        .with_skip_arrow_metadata(true);
    ArrowWriter::try_new_with_options(Vec::new(), actions.schema(), options)
}

/// Returns a clear explanation if the table, `version` or an entry before it doesn't exist. The
/// kernel's own error doesn't make that clear.
async fn why_absent(lake: &Lake, version: u64) -> Option<String> {
    match lake.list_versions(None, usize::MAX).await.ok()?.last() {
        None => Some("there is no table".to_owned()),
        Some(&latest) if latest < version => {
            Some(format!("the table's latest version is {latest}"))
        }
        Some(_) => {
            let checkpoint = last_checkpoint(lake).await.ok()?.unwrap_or(0);
            match refuse_gap(lake, checkpoint..=version).await {
                Err(gap @ CoreError::Gap { .. }) => Some(gap.to_string()),
                _ => None,
            }
        }
    }
}

#[cfg(test)]
mod tests;
