//! The baseline layer, which sends messages with plain PUTs and GETs, without Delta or Parquet.
//!
//! A data object holds the messages of a batch, one after the other. Index objects are numbered.
//! Each one lists the data objects that were stored since the previous one, one per line. Pipeline
//! stages and limits are those of the queue's producer and consumer.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::future::RemoteHandle;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use object_store::PutMode;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::clients::Client;
use super::feed::Feed;
use super::job::{IDLE_TIMEOUT, Job, Outcome, idle_failure, incomplete, spawn};
use super::reading::Reading;
use s3mq::cli::Failure;
use s3mq_clock::{Timer, monotonic_ns};

/// A data object that is stored, and that no index object lists yet.
struct StoredBatch {
    name: String,
    /// The batch counts as in flight until this permit is dropped.
    _permit: OwnedSemaphorePermit,
}

/// The task that uploads a data object.
type Upload = RemoteHandle<Result<StoredBatch, Failure>>;

/// Sends and receives the job's messages through plain objects below the prefix of `client`. The
/// prefix must have no objects of an earlier run.
pub(super) async fn run(client: Client, job: Job) -> Result<Outcome, Failure> {
    let reader = spawn(read(client.clone(), job.clone()));
    let writer = spawn(write(client, job));
    let (reading, ()) = tokio::try_join!(reader, writer)?;
    reading.outcome()
}

/// Uploads as many batches at once as the queue does. A batch counts as in flight until an index
/// object lists it.
async fn write(client: Client, job: Job) -> Result<(), Failure> {
    let in_flight = Arc::new(Semaphore::new(job.max_inflight()));
    let (upload_sender, upload_receiver) = mpsc::channel(job.max_inflight());
    let index_writer = spawn(write_index(client.clone(), upload_receiver));

    let mut feed = Feed::start(&job, job.args.commit_interval());
    let mut batch = Vec::with_capacity(job.batch_bytes());
    let mut number = 0u64;
    while feed
        .next(|payload, due_us| payload.write(due_us, &mut batch))
        .await
    {
        let full_batch = std::mem::replace(&mut batch, Vec::with_capacity(job.batch_bytes()));
        let body = Bytes::from(full_batch);
        let name = format!("data-{number}");
        let Ok(permit) = in_flight.clone().acquire_owned().await else {
            break;
        };
        let upload = spawn(put_data(client.clone(), name, body, permit));
        if upload_sender.send(upload).await.is_err() {
            // The index writer has failed, and its error is returned below.
            break;
        }
        number += 1;
    }

    drop(upload_sender);
    index_writer.await
}

/// Stores a batch as a data object.
async fn put_data(
    client: Client,
    name: String,
    body: Bytes,
    permit: OwnedSemaphorePermit,
) -> Result<StoredBatch, Failure> {
    client.put(&name, body, PutMode::Overwrite).await?;
    Ok(StoredBatch {
        name,
        _permit: permit,
    })
}

/// Writes the index objects sequentially. Each lists the data objects that have been uploaded since
/// the previous index object.
async fn write_index(client: Client, mut uploads: mpsc::Receiver<Upload>) -> Result<(), Failure> {
    let max_inflight = uploads.max_capacity();
    let uploads = stream::poll_fn(|context| uploads.poll_recv(context));
    let mut finished_uploads = uploads.buffered(max_inflight).ready_chunks(max_inflight);

    let mut number = 0;
    while let Some(results) = finished_uploads.next().await {
        let batches: Vec<StoredBatch> = results.into_iter().collect::<Result<_, _>>()?;
        let names: Vec<_> = batches.iter().map(|batch| batch.name.as_str()).collect();
        let body = Bytes::from(names.join("\n"));
        client
            .put(&index_name(number), body, PutMode::Create)
            .await?;
        number += 1;
    }
    Ok(())
}

/// Reads data objects until all messages of the job have arrived.
async fn read(client: Client, job: Job) -> Result<Reading, Failure> {
    let mut reading = Reading::new(&job);
    let mut objects = pin!(data_objects(client, &job));
    while !reading.is_complete() {
        let Ok(Some(data)) = tokio::time::timeout(IDLE_TIMEOUT, objects.next()).await else {
            return Err(idle_failure());
        };
        let data = data?;
        let messages = data.chunks_exact(job.message_bytes());
        if !messages.remainder().is_empty() {
            return Err(incomplete("a data object is cut off"));
        }
        reading.read(messages)?;
    }
    Ok(reading)
}

/// Streams the data objects in the order of the index, and prefetches up to `job.max_ahead()` of
/// them.
fn data_objects(client: Client, job: &Job) -> impl Stream<Item = Result<Bytes, Failure>> + use<> {
    let reader = IndexReader {
        client: client.clone(),
        next_number: 0,
        poll_interval_ns: job.args.poll_interval().as_nanos() as u64,
        timer: Timer::new(),
    };
    let index_objects = stream::try_unfold(reader, |mut reader| async move {
        let names = reader.next_names().await?;
        let names = stream::iter(names).map(Ok);
        Ok::<_, Failure>(Some((names, reader)))
    });
    index_objects
        .try_flatten()
        .map_ok(move |name| spawn(get_data(client.clone(), name)))
        .try_buffered(job.max_ahead())
}

/// Fetches a data object that the index lists, and that therefore must exist.
async fn get_data(client: Client, name: String) -> Result<Bytes, Failure> {
    let body = client.get(&name).await?;
    body.ok_or_else(|| Failure::runtime(format!("GET of {name} failed: it is gone")))
}

/// Reads the index objects in order.
struct IndexReader {
    client: Client,
    next_number: u64,
    poll_interval_ns: u64,
    timer: Timer,
}

impl IndexReader {
    /// Polls until the next index object exists, and returns the names of its data objects.
    async fn next_names(&mut self) -> Result<Vec<String>, Failure> {
        let name = index_name(self.next_number);
        loop {
            if let Some(body) = self.client.get(&name).await? {
                self.next_number += 1;
                let text = String::from_utf8_lossy(&body);
                return Ok(text.lines().map(str::to_owned).collect());
            }
            let next_poll_ns = monotonic_ns() + self.poll_interval_ns;
            self.timer.until_ns(next_poll_ns).await;
        }
    }
}

fn index_name(number: u64) -> String {
    format!("index/{number:020}")
}
