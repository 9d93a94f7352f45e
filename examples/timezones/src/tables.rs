//! The tables of the pipeline. Each has one writer, which saves its progress with every commit.

use std::time::Duration;

use s3mq_queue::arrow_schema::{self, Field};
use s3mq_queue::{
    Error, ErrorKind, MessageBatch, Queue, QueueConsumer, Schema, StartAt, TransactionalProducer,
    TransactionalProducerBuilder,
};

use super::{AnyError, Args};
use crate::columns::Columns;

/// Events of both sources, in UTC.
pub(crate) const UTC: &str = "utc";
/// Events that can't be converted.
pub(crate) const REJECTED: &str = "rejected";

/// The transaction identifiers of a source's table: the number of its events, and when the next one
/// is due.
pub(crate) const PRODUCER_TXNS: [&str; 2] = ["timezones/events", "timezones/next-due-ns"];

/// The advice in errors about tables that can't be resumed. It includes `--output`, because a run
/// on new tables would empty the old output file.
pub(crate) const START_ANEW: &str = "give a new --lake-path and --output";

/// The options of [`Queue::builder`] that name the store. They override the environment.
pub(crate) type StoreOptions<'a> = &'a [(&'a str, &'a str)];

/// Connects to the queue with this name.
pub(crate) async fn open(args: &Args, store: StoreOptions<'_>, name: &str) -> Result<Queue, Error> {
    let mut builder = Queue::builder(&format!("{}/{name}", args.lake_path));
    for &(option, value) in store {
        builder = builder.option(option, value);
    }
    builder.open().await
}

/// A producer of rows with these columns, which saves its progress under these `identifiers`.
pub(crate) fn writer<'a>(
    queue: &Queue,
    columns: Columns,
    identifiers: impl IntoIterator<Item = &'a str>,
) -> Result<TransactionalProducerBuilder, AnyError> {
    let fields: Vec<_> = columns
        .iter()
        .map(|(name, kind)| Field::new(*name, kind.clone(), true))
        .collect();
    let schema = Schema::from_arrow(&arrow_schema::Schema::new(fields))?;
    Ok(queue.transactional_producer(identifiers).schema(schema))
}

/// The committed values of these identifiers, with 0 for one that was never set.
pub(crate) fn saved<const N: usize>(
    producer: &TransactionalProducer,
    identifiers: [&str; N],
) -> Result<[i64; N], Error> {
    let mut values = [0; N];
    for (value, identifier) in values.iter_mut().zip(identifiers) {
        *value = producer.progress(identifier)?.unwrap_or(0);
    }
    Ok(values)
}

/// The first 15 hexadecimal digits of a table's id, as a number that a commit can save.
pub(crate) fn numeric_id(table_id: &str) -> i64 {
    let digits = table_id.chars().filter_map(|digit| digit.to_digit(16));
    digits
        .take(15)
        .fold(0, |number, digit| number * 16 + i64::from(digit))
}

/// Opens a consumer at a saved version, or at the beginning if there is none. `saved_table` is the
/// [`numeric_id`] that was saved with it. Fails if the queue isn't the one that was read so far.
pub(crate) async fn resume(
    args: &Args,
    queue: &Queue,
    version: Option<u64>,
    saved_table: Option<i64>,
) -> Result<QueueConsumer, AnyError> {
    let consumer = queue
        .consumer()
        .start(version.map_or(StartAt::Earliest, StartAt::Version))
        .commit_interval(Duration::from_millis(args.commit_interval_ms))
        .open()
        .await?;
    let next_version = consumer.latest_version().map_or(0, |latest| latest + 1);
    let is_beyond = version > Some(next_version);
    let is_replaced = saved_table.is_some() && saved_table != consumer.table_id().map(numeric_id);
    if is_beyond || is_replaced {
        let url = queue.url();
        return Err(format!("{url} isn't the table that was read so far; {START_ANEW}").into());
    }
    Ok(consumer)
}

/// Waits for the next messages. Returns `None` at the end that [`QueueConsumer::end_at_latest`] has
/// set.
pub(crate) async fn next(consumer: &mut QueueConsumer) -> Result<Option<MessageBatch>, AnyError> {
    match consumer.receive_batch(usize::MAX).await {
        // Positions are saved as versions, which can't point into a snapshot.
        Ok(batch) if batch.position().is_in_snapshot() => {
            Err(format!("the history of a table was vacuumed; {START_ANEW}").into())
        }
        Ok(batch) => Ok(Some(batch)),
        Err(error) if error.kind() == ErrorKind::Closed => Ok(None),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::columns::OF_UTC;
    use clap::Parser;
    use s3mq_server::{Config, Server};

    async fn serve() -> (Server, Args, Queue) {
        let server = Server::start(Config::in_memory("s3mq")).await.unwrap();
        let endpoint = server.endpoint();
        let keys = server.credentials();
        let store = [
            ("endpoint_url", endpoint.as_str()),
            ("bucket", "s3mq"),
            ("access_key_id", &keys.access_key),
            ("secret_access_key", &keys.secret_key),
        ];
        let args = Args::parse_from(["timezones"]);
        let queue = open(&args, &store, UTC).await.unwrap();
        (server, args, queue)
    }

    async fn create(queue: &Queue) -> i64 {
        let builder = writer(queue, OF_UTC, ["position"]).unwrap();
        builder.open().await.unwrap();
        numeric_id(&queue.table_id().await.unwrap().unwrap())
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn an_output_file_is_emptied_only_if_it_is_of_another_table() {
        let (_server, _, queue) = serve().await;
        let table = create(&queue).await;
        let directory = tempfile::tempdir().unwrap();
        let output = directory.path().join("results.csv");
        let table_file = directory.path().join("results.csv.table");
        let events = "timestamp,message,time,diff\n1,paris 0,1,1\n";
        std::fs::write(&output, events).unwrap();

        let unknown = crate::reader::prepare(&queue, &output).await;
        assert!(unknown.unwrap_err().to_string().ends_with(START_ANEW));

        std::fs::write(&table_file, table.to_string()).unwrap();
        crate::reader::prepare(&queue, &output).await.unwrap();
        assert_eq!(std::fs::read_to_string(&output).unwrap(), events);

        std::fs::write(&table_file, (table + 1).to_string()).unwrap();
        crate::reader::prepare(&queue, &output).await.unwrap();
        assert_eq!(std::fs::read_to_string(&output).unwrap(), "");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn positions_without_a_table_are_adopted_and_those_of_another_table_refused() {
        let (_server, args, queue) = serve().await;
        let table = create(&queue).await;
        let go_on = |version, saved_table| resume(&args, &queue, Some(version), saved_table);

        assert!(go_on(2, None).await.is_err(), "beyond the log");
        go_on(1, None).await.unwrap();
        go_on(1, Some(table)).await.unwrap();

        queue.delete().await.unwrap();
        create(&queue).await;
        let error = go_on(1, Some(table)).await.unwrap_err().to_string();
        assert!(error.contains("isn't the table that was read"), "{error}");
    }
}
