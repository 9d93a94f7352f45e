//! Tables whose messages are rows: orders to send, a table of another writer, and ways to receive
//! from a queue.

use arrow_array::RecordBatch;
use parquet::arrow::ArrowWriter;
use parquet::file::properties::WriterProperties;
use s3mq_queue::rows::{RowBuilder, Schema};
use s3mq_queue::{
    Lake, Message, MessageBatch, ProducerBuilder, Queue, QueueBuilder, QueueConsumer,
    QueueSubscription,
};
use serde_json::{Value, json};

use super::TestStore;
use super::streams::{DEADLINE, entry, lake, prefix, put, put_bytes};

/// Delta's form of a struct with these nullable fields.
pub fn fields(fields: &[(&str, Value)]) -> Value {
    let field = |(name, kind): &(&str, Value)| json!({ "name": name, "type": kind, "nullable": true, "metadata": {} });
    json!({ "type": "struct", "fields": fields.iter().map(field).collect::<Vec<_>>() })
}

pub fn orders() -> Value {
    fields(&[("customer", json!("string")), ("cents", json!("long"))])
}

/// The order with this number, of one of seven customers.
pub fn order(number: usize) -> String {
    format!(r#"{{"customer":"c{}","cents":{number}}}"#, number % 7)
}

pub fn schema(json: &Value) -> Schema {
    Schema::from_json(json.to_string()).unwrap()
}

pub async fn queue(store: &TestStore, lake: &Lake) -> Queue {
    queue_builder(store, lake).open().await.unwrap()
}

pub fn queue_builder(store: &TestStore, lake: &Lake) -> QueueBuilder {
    let variable = |name| {
        store
            .environment()
            .into_iter()
            .find(|(is, _)| *is == name)
            .unwrap()
            .1
    };
    let options = [
        ("endpoint_url", variable("MINIO_S3_ENDPOINT")),
        ("AWS_ACCESS_KEY_ID", variable("MINIO_S3_ACCESS_KEY")),
        (
            "AWS_SECRET_ACCESS_KEY",
            variable("MINIO_S3_SECRET_ACCESS_KEY"),
        ),
    ];
    Queue::builder(&lake.describe()).options(options)
}

pub fn text(message: &Message) -> &str {
    str::from_utf8(message.data()).unwrap()
}

pub async fn next(subscription: &mut QueueSubscription) -> Message {
    subscription
        .receive_timeout(DEADLINE)
        .await
        .unwrap()
        .expect("a message")
}

pub async fn next_batch(consumer: &mut QueueConsumer) -> MessageBatch {
    tokio::time::timeout(DEADLINE, consumer.receive_batch(usize::MAX))
        .await
        .expect("messages")
        .unwrap()
}

pub fn lines(batch: &MessageBatch) -> Vec<&str> {
    batch
        .data()
        .map(|json| str::from_utf8(json).unwrap())
        .collect()
}

/// Acknowledges so many messages and returns them.
pub async fn take(subscription: &mut QueueSubscription, count: usize) -> Vec<String> {
    let mut taken = Vec::new();
    for _ in 0..count {
        let message = next(subscription).await;
        taken.push(text(&message).to_owned());
        message.ack();
    }
    taken
}

pub async fn refusal(builder: ProducerBuilder) -> String {
    builder.open().await.expect_err("a refusal").to_string()
}

/// A table that is written action by action.
pub struct Foreign<'a> {
    store: &'a TestStore,
    pub lake: Lake,
    next: u64,
}

impl<'a> Foreign<'a> {
    pub async fn new(store: &'a TestStore, metadata: Value) -> Self {
        Self::create(store, lake(store, "rows"), metadata).await
    }

    pub async fn create(store: &'a TestStore, lake: Lake, metadata: Value) -> Self {
        let mut table = Self {
            store,
            lake,
            next: 0,
        };
        let (reader, writer) =
            match metadata["metaData"]["configuration"].get("delta.columnMapping.mode") {
                Some(_) => (2, 5),
                None => (1, 2),
            };
        table
            .commit(&[
                json!({ "protocol": { "minReaderVersion": reader, "minWriterVersion": writer } }),
                metadata,
            ])
            .await;
        table
    }

    pub async fn commit(&mut self, actions: &[Value]) {
        let lines: Vec<_> = actions.iter().map(Value::to_string).collect();
        put(self.store, &entry(&self.lake, self.next), &lines.join("\n")).await;
        self.next += 1;
    }

    pub async fn add_file(&mut self, file: Vec<u8>, partition_values: Value) {
        let add = self.store_file(file, partition_values).await;
        self.commit(&[add]).await;
    }

    /// Stores the file of the next version, and returns the action that adds it.
    async fn store_file(&self, file: Vec<u8>, partition_values: Value) -> Value {
        let path = format!("{}.parquet", self.next);
        let add = json!({
            "path": path, "partitionValues": partition_values, "size": file.len(), "modificationTime": 1, "dataChange": true,
        });
        put_bytes(
            self.store,
            &format!("{}/{path}", prefix(&self.lake)).into(),
            file,
        )
        .await;
        json!({ "add": add })
    }

    pub async fn add(&mut self, schema: &Value, lines: impl IntoIterator<Item = impl AsRef<[u8]>>) {
        let add = self.store_rows(schema, lines).await;
        self.commit(&[add]).await;
    }

    pub async fn store_rows(
        &self,
        schema: &Value,
        lines: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Value {
        let mut rows = RowBuilder::new(&Schema::from_json(schema.to_string()).unwrap());
        lines
            .into_iter()
            .for_each(|line| rows.push_json(line.as_ref()).unwrap());
        self.store_file(file(&rows.finish(), WriterProperties::default()), json!({}))
            .await
    }
}

pub fn metadata(schema: &Value, partitions: &[&str], properties: Value) -> Value {
    json!({ "metaData": {
        "id": "x", "format": { "provider": "parquet", "options": {} }, "schemaString": schema.to_string(),
        "partitionColumns": partitions, "configuration": properties,
    }})
}

pub fn plain(schema: &Value) -> Value {
    metadata(schema, &[], json!({}))
}

/// A schema whose columns have these physical names, and the `metaData` that maps them.
pub fn mapped(columns: &[(&str, &str, &str)]) -> Value {
    let field = |(id, (name, physical, kind)): (usize, &(&str, &str, &str))| {
        let mapping =
            json!({ "delta.columnMapping.physicalName": physical, "delta.columnMapping.id": id });
        json!({ "name": name, "type": kind, "nullable": true, "metadata": mapping })
    };
    let schema =
        json!({ "type": "struct", "fields": (1..).zip(columns).map(field).collect::<Vec<_>>() });
    metadata(&schema, &[], json!({ "delta.columnMapping.mode": "name" }))
}

pub fn file(rows: &RecordBatch, properties: WriterProperties) -> Vec<u8> {
    let mut writer = ArrowWriter::try_new(Vec::new(), rows.schema(), Some(properties)).unwrap();
    writer.write(rows).unwrap();
    writer.into_inner().unwrap()
}

/// Version 1 has the orders 0 to 2, version 2 deletes order 1 by rewriting the file, and version 3
/// adds order 3.
pub async fn rewritten(store: &TestStore) -> Foreign<'_> {
    let mut table = Foreign::new(store, plain(&orders())).await;
    table.add(&orders(), (0..3).map(order)).await;
    let add = table.store_rows(&orders(), [0, 2].map(order)).await;
    table
        .commit(&[
            json!({ "remove": { "path": "1.parquet", "dataChange": true } }),
            add,
        ])
        .await;
    table.add(&orders(), [order(3)]).await;
    table
}
