//! The types that a9120da added, as programs use them: their variants, fields, traits and signatures. This only has to
//! compile. If it doesn't, programs of users don't either.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use s3mq_queue::arrow_array::{RecordBatch, StringArray};
use s3mq_queue::rows::{ColumnMapping, RowBuilder, RowError, SchemaError, Stats, Value};
use s3mq_queue::storage::Requests;
use s3mq_queue::*;

fn is_cloned<T: Clone + Send + Sync + Debug + 'static>() {}
fn is_compared<T: Clone + Eq + Send + Sync + Debug + 'static>() {}
fn is_value<T: Copy + Eq + Debug + Send + Sync>() {}
fn is_error<T: std::error::Error + Clone + Send + Sync + 'static>() {}

fn traits() {
    let _ = [
        is_cloned::<ConsumerControl>,
        is_cloned::<Confirmation>,
        is_cloned::<RowBuilder>,
        is_cloned::<Stats>,
        is_cloned::<Value<'static>>,
    ];
    let _ = [
        is_compared::<ProducerMetrics>,
        is_compared::<ConsumerMetrics>,
        is_compared::<StoreMetrics>,
        is_compared::<DeadLetter>,
    ];
    let _ = [
        is_compared::<Schema>,
        is_compared::<RowError>,
        is_compared::<SchemaError>,
        is_value::<CloseReason>,
        is_value::<ColumnMapping>,
    ];
    let _ = [is_error::<RowError>, is_error::<SchemaError>, is_error::<ParsePositionError>];
}

fn variants(mapping: ColumnMapping) -> [Value<'static>; 15] {
    use Value::*;
    let (ColumnMapping::None | ColumnMapping::Name | ColumnMapping::Id) = mapping;
    let _ = [CloseReason::default(), CloseReason::Finished, CloseReason::Interrupted, CloseReason::Failed];
    [
        Null,
        Boolean(true),
        Integer(1i128),
        Float(1f32),
        Double(1f64),
        Number("1".into()),
        Text("a".into()),
        Bytes(vec![1u8].into()),
        Date { days: 1i32 },
        Timestamp { nanos: 1i128 },
        TimestampNtz { nanos: 1i128 },
        List(vec![Null]),
        Struct(vec![("a".into(), Null)]),
        Map(vec![(Null, Null)]),
        Unsupported("a set".into()),
    ]
}

fn schemas(arrow: &arrow_schema::Schema) -> Result<[Schema; 2], SchemaError> {
    let schema: Schema = Schema::from_json("{}")?;
    let _: (String, &arrow_schema::SchemaRef, bool, Vec<usize>) =
        (schema.to_json(), schema.arrow(), schema.has_timestamp_ntz(), schema.columns_in(arrow));
    let _: ((), usize, usize) = (schema.check_new_table()?, schema.check_key("key")?, rows::MAX_DEPTH);
    Ok([Schema::from_arrow(arrow)?, Schema::for_reading("{}", ColumnMapping::Id, &[String::new()])?])
}

fn building(
    schema: &Schema,
    batch: &RecordBatch,
    error: RowError,
    out: &mut Vec<u8>,
) -> Result<[RecordBatch; 3], RowError> {
    let (mut builder, mut stats, mut low) =
        (RowBuilder::new(schema), Stats::new(schema), Batch::with_schema(schema));
    let _: [(); 4] = [
        builder.push_json(b"{}")?,
        builder.push(&Value::from_row(batch, 0usize))?,
        builder.append(batch)?,
        low.try_push(b"{}")?,
    ];
    let _: [(); 4] = [
        builder.truncate(1usize),
        stats.add(batch),
        rows::write_json(batch, 0usize, out),
        Value::from_array(batch.column(0), 0usize).write_json(out),
    ];
    let _: (&Schema, Option<&Schema>, usize, usize, bool) =
        (builder.schema(), low.schema(), builder.len(), builder.bytes(), builder.is_empty());
    let _: (String, usize, StringArray) =
        (stats.to_json(), rows::bytes(batch, 0..1usize), rows::keys(batch.column(0)));
    let _: (Option<usize>, &str, Option<usize>) =
        (error.row(), error.field(), Error::from(error.clone().after_rows(1usize)).row());
    Ok([
        builder.finish(),
        schema.conform_frame(batch)?,
        schema.conform_file(batch, &[(String::new(), Some(String::new()))])?,
    ])
}

async fn producers(
    queue: Queue,
    schema: Schema,
    batch: &RecordBatch,
) -> Result<(u64, Option<Schema>, String), Error> {
    let producer =
        queue.producer().continue_after_outage(true).compact(true).schema(schema).key("key").open().await?;
    let _: (Option<&Schema>, (usize, Confirmation)) =
        (producer.schema(), producer.send_some_rows(batch).await?);
    let both: Confirmation = producer.send_row(&Value::Null).await?.and(producer.send_rows(batch).await?);
    let ProducerMetrics {
        sent,
        pending,
        failed,
        store: StoreMetrics { is_answering, unanswered, requests, .. },
        ..
    } = producer.metrics();
    let _: ([u64; 3], bool, Duration, Requests) =
        ([sent, pending, failed], is_answering, unanswered, requests);
    Ok((both.version().await?, queue.schema().await?, prometheus_text([&queue])))
}

async fn consumers(queue: Queue, time: Duration, position: Position) -> Result<Position, Error> {
    let consumer = queue.consumer().key("key").open().await?;
    let subscription = queue.subscription("name").max_backoff(time).key("key").open().await?;
    let control: ConsumerControl = consumer.control();
    let [metrics, ..] =
        [consumer.metrics(), control.metrics(), subscription.metrics(), subscription.control().metrics()];
    let ConsumerMetrics {
        delivered,
        redelivered,
        acknowledged,
        refused,
        buried,
        unacknowledged,
        awaiting_redelivery,
        oldest_unacknowledged,
        lag,
        permits,
        waiting_for,
        waited,
        has_table,
        store,
        ..
    } = metrics;
    let _: [u64; 7] =
        [delivered, redelivered, acknowledged, refused, buried, unacknowledged, awaiting_redelivery];
    let _: (Option<Duration>, Duration, usize, bool, StoreMetrics) =
        (oldest_unacknowledged, lag, permits, has_table, store);
    let _: (Option<WaitReason>, BTreeMap<WaitReason, Duration>) = (waiting_for, waited);
    let () = subscription.close_with(CloseReason::Failed).await?;
    let _: Result<Position, ParsePositionError> = "17/0/3".parse();
    queue.seek_position("name", position).await
}

fn messages(one: Message, batch: MessageBatch, receipt: Receipt, time: Duration) -> Result<[(); 4], Error> {
    let _: (Option<Value<'_>>, Option<RecordBatch>) = (one.row(), batch.rows());
    let _: Option<(&String, &Position, &u32, &String)> =
        one.dead_letter().map(|DeadLetter { subscription, position, deliveries, reason, .. }| {
            (subscription, position, deliveries, reason)
        });
    let _: [(); 6] = [
        one.nack_after(time),
        one.bury("why"),
        batch.nack_after(time),
        batch.bury("why"),
        receipt.nack_after(time),
        receipt.bury("why"),
    ];
    Ok([
        batch.nack_rows([1usize])?,
        batch.bury_rows([1usize], "why")?,
        receipt.nack_rows([1usize])?,
        receipt.bury_rows([1usize], "why")?,
    ])
}
