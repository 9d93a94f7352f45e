//! The tables of the pipeline. Each has one writer, which saves its progress with every commit.

use std::time::Duration;

use s3mq_queue::arrow_schema::{self, Field};
use s3mq_queue::storage::{Backend, Config, Overrides, Prefix, Store};
use s3mq_queue::{
    Batch, Consumer, ConsumerOptions, Lake, Poll, ProducerOptions, QueueError, Schema, Start,
    Transaction, TransactionalProducer,
};

use super::{AnyError, Args};
use crate::columns::Columns;
use crate::event::Source;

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

/// Variables that name the store. They override those of the environment.
pub(crate) type Variables = Vec<(&'static str, String)>;

/// Where the tables are.
#[derive(Clone, Debug)]
pub(crate) struct Tables {
    pub(crate) store: Store,
    path: Prefix,
}

impl Tables {
    /// Connects to the store that the variables name.
    pub(crate) async fn connect(args: &Args, variables: &Variables) -> Result<Self, AnyError> {
        let variable = |name: &str| {
            let given = variables.iter().find(|(given, _)| *given == name);
            given
                .map(|(_, value)| value.clone())
                .or_else(|| std::env::var(name).ok())
        };
        let backend = match (variable("MINIO_S3_ENDPOINT"), variable("AWS_S3_BUCKET")) {
            (Some(_), _) => Backend::Minio,
            (None, Some(_)) => Backend::S3,
            (None, None) => {
                return Err(
                    "a part alone needs a store: set MINIO_S3_ENDPOINT or AWS_S3_BUCKET".into(),
                );
            }
        };
        let store =
            Store::connect(Config::resolve(backend, &Overrides::default(), variable)?).await?;
        Ok(Self {
            store,
            path: args.lake_path.clone(),
        })
    }

    pub(crate) fn table(&self, name: &str) -> Result<Lake, QueueError> {
        Ok(Lake::new(&self.store, self.path.child(name))?
            .with_rows()
            .bound())
    }

    pub(crate) fn of_source(&self, source: Source) -> Result<Lake, QueueError> {
        self.table(source.name())
    }
}

/// How to follow a table that gets a commit in each interval.
fn consumer_options(args: &Args, start: Start) -> ConsumerOptions {
    let poll = Poll::Adaptive {
        expected: Duration::from_millis(args.commit_interval_ms),
    };
    ConsumerOptions {
        start,
        poll,
        ..ConsumerOptions::default()
    }
}

/// The first 15 hexadecimal digits of a table's id, as a number that fits the version of a
/// transaction identifier; `None` before the table was opened.
pub(crate) fn numeric_table_id(table: &Lake) -> Option<i64> {
    let digits = table
        .table_id()?
        .chars()
        .filter_map(|digit| digit.to_digit(16));
    Some(
        digits
            .take(15)
            .fold(0, |number, digit| number * 16 + i64::from(digit)),
    )
}

/// Opens a consumer at the saved position `start`. `saved` is the [`numeric_table_id`] that was
/// saved with the position. Fails if that id is another table's, or if the position is beyond the
/// end of the log.
pub(crate) async fn resume(
    args: &Args,
    table: &Lake,
    start: Start,
    saved: Option<i64>,
) -> Result<Consumer, AnyError> {
    let consumer = Consumer::open(table, consumer_options(args, start)).await?;
    if consumer.snapshot().is_some() {
        // Positions are saved as versions, which can't point into a snapshot.
        return Err(format!(
            "the history of {} was vacuumed; give a new --lake-path",
            table.describe()
        )
        .into());
    }
    let is_beyond = consumer.first_version() > consumer.latest().map_or(0, |latest| latest + 1);
    if is_beyond || (saved.is_some() && saved != numeric_table_id(table)) {
        let place = table.describe();
        return Err(format!("{place} isn't the table that was read so far; {START_ANEW}").into());
    }
    Ok(consumer)
}

/// The transaction identifiers that store the [`numeric_table_id`] of each source table, so that a
/// replaced table is detected.
const SOURCE_TABLES: [&str; 2] = ["timezones/first-table", "timezones/second-table"];

/// A table whose writer saves `N` numbers atomically with each commit, as the versions of Delta
/// transaction identifiers.
#[derive(Debug)]
pub(crate) struct TransactionalTable<const N: usize> {
    producer: TransactionalProducer,
    schema: Schema,
    names: [&'static str; N],
    /// The current versions of the identifiers; `None` before the first commit.
    pub(crate) txns: Option<[i64; N]>,
    /// The input tables, if any, whose ids are saved with each commit.
    sources: Vec<Lake>,
}

impl<const N: usize> TransactionalTable<N> {
    pub(crate) async fn open(
        table: &Lake,
        columns: Columns,
        names: [&'static str; N],
    ) -> Result<Self, AnyError> {
        let fields: Vec<_> = columns
            .iter()
            .map(|(name, kind)| Field::new(*name, kind.clone(), true))
            .collect();
        let schema = Schema::from_arrow(&arrow_schema::Schema::new(fields))?;
        let opening = TransactionalProducer::open_with_schema(
            table,
            ProducerOptions::default(),
            &schema,
            None,
        );
        let mut producer = match opening.await {
            Err(error @ QueueError::Unsupported { .. }) => {
                return Err(format!("{error}; {START_ANEW}").into());
            }
            opened => opened?,
        };
        let last = producer.last_txns(names).await?;
        // Each commit sets all identifiers, so either all are present or none is.
        let txns = last
            .iter()
            .all(Option::is_some)
            .then(|| last.map(Option::unwrap_or_default));
        Ok(Self {
            producer,
            schema,
            names,
            txns,
            sources: Vec::new(),
        })
    }

    /// An empty batch for the table's rows.
    pub(crate) fn batch(&self) -> Batch {
        Batch::with_schema(&self.schema)
    }

    /// Registers the input tables, so that each later commit saves their ids. Returns the ids that
    /// the last commit saved.
    pub(crate) async fn track_sources(
        &mut self,
        sources: &[Lake; 2],
    ) -> Result<[Option<i64>; 2], QueueError> {
        self.sources = sources.to_vec();
        self.producer.last_txns(SOURCE_TABLES).await
    }

    /// Commits rows, and atomically sets the transaction identifiers to `txns`. Fails if another
    /// process has changed the identifiers in the meantime.
    pub(crate) async fn append(&mut self, batch: Batch, txns: [i64; N]) -> Result<(), QueueError> {
        let transactions = std::array::from_fn::<_, N, _>(|number| Transaction {
            app_id: self.names[number],
            expected: self.txns.map(|last| last[number]),
            next: txns[number],
        });
        let mut transactions = Vec::from(transactions);
        for (app_id, source) in SOURCE_TABLES.into_iter().zip(&self.sources) {
            let [expected] = self.producer.last_txns([app_id]).await?;
            if let Some(next) = numeric_table_id(source) {
                transactions.push(Transaction {
                    app_id,
                    expected,
                    next,
                });
            }
        }
        self.producer.append(batch, &transactions).await?;
        self.txns = Some(txns);
        Ok(())
    }

    /// Tells readers that no more messages come for now.
    pub(crate) async fn finish(self) -> Result<(), QueueError> {
        self.producer.finish().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::columns::OF_UTC;
    use clap::Parser;

    async fn serve() -> (s3mq_server::Server, Args, Tables) {
        let server = s3mq_server::Server::start(s3mq_server::Config::in_memory("s3mq"))
            .await
            .unwrap();
        let keys = server.credentials();
        let config = Config::of_server(
            &server.endpoint(),
            "s3mq",
            &keys.access_key,
            &keys.secret_key,
        )
        .unwrap();
        let args = Args::parse_from(["timezones"]);
        let tables = Tables {
            store: Store::connect(config).await.unwrap(),
            path: args.lake_path.clone(),
        };
        (server, args, tables)
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_table_of_bytes_is_refused_with_what_to_do_and_its_output_stays() {
        let (_server, _, tables) = serve().await;
        let table = tables.table(UTC).unwrap();
        let mut producer = s3mq_queue::Producer::open(&table, ProducerOptions::default())
            .await
            .unwrap();
        let mut batch = Batch::default();
        batch.push(br#"{"timestamp":1,"message":"paris 0"}"#);
        producer.append(batch).await.unwrap();
        producer.finish().await.unwrap();

        let output = tempfile::NamedTempFile::new().unwrap();
        let events = "timestamp,message,time,diff\n1,paris 0,1,1\n";
        std::fs::write(&output, events).unwrap();

        let read = crate::reader::prepare(&table, output.path())
            .await
            .unwrap_err();
        let written = TransactionalTable::open(&table, OF_UTC, ["position"])
            .await
            .unwrap_err();

        for error in [read, written].map(|error| error.to_string()) {
            assert!(error.contains("bytes"), "{error}");
            assert!(error.ends_with(START_ANEW), "{error}");
        }
        assert_eq!(std::fs::read_to_string(&output).unwrap(), events);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn positions_without_a_table_are_adopted_and_those_of_another_table_refused() {
        let (_server, args, tables) = serve().await;
        let open = async |name| {
            TransactionalTable::open(&tables.table(name).unwrap(), OF_UTC, ["position"])
                .await
                .unwrap()
        };
        let go_on = async |version| {
            let mut output = open(UTC).await;
            let sources = ["a", "b"].map(|name| tables.table(name).unwrap());
            let [saved, _] = output.track_sources(&sources).await?;
            resume(&args, &sources[0], Start::Version(version), saved).await?;
            Ok::<_, AnyError>(output.append(Batch::default(), [1]).await?)
        };

        open("a").await;
        open(UTC).await.append(Batch::default(), [1]).await.unwrap();
        assert!(go_on(2).await.is_err(), "beyond the log");
        go_on(1).await.unwrap();
        go_on(1).await.unwrap();

        s3mq_queue::empty_directory(&tables.table("a").unwrap())
            .await
            .unwrap();
        open("a").await;
        let error = go_on(1).await.unwrap_err().to_string();
        assert!(error.contains("isn't the table that was read"), "{error}");
    }
}
