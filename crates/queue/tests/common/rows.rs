//! Tables whose messages are rows: orders to send, a table of another writer, and ways to receive
//! from a queue.

use std::collections::BTreeMap;

use arrow_array::RecordBatch;
use parquet::arrow::ArrowWriter;
use parquet::file::properties::WriterProperties;
use s3mq_queue::rows::{RowBuilder, Schema};
use s3mq_queue::{
    Message, MessageBatch, ProducerBuilder, Queue, QueueBuilder, QueueConsumer, QueueSubscription,
};
use serde_json::{Value, json};

use super::TestStore;
use super::objects::{DEADLINE, entry, key_in, put, put_bytes};
use super::streams::lake;

/// Delta's form of a struct with these nullable fields.
pub fn fields(fields: &[(&str, Value)]) -> Value {
    let mut declared = Vec::new();
    for (name, kind) in fields {
        declared.push(json!({ "name": name, "type": kind, "nullable": true, "metadata": {} }));
    }
    json!({ "type": "struct", "fields": declared })
}

/// The schema of a table of orders.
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

/// Opens the table's queue as a program does, with a connection of its own.
pub async fn queue(store: &TestStore, table: &Queue) -> Queue {
    queue_builder(store, table).open().await.unwrap()
}

pub fn queue_builder(store: &TestStore, table: &Queue) -> QueueBuilder {
    let variables: BTreeMap<_, _> = store.environment().into_iter().collect();
    Queue::builder(&table.url())
        .option("endpoint_url", &variables["MINIO_S3_ENDPOINT"])
        .option("AWS_ACCESS_KEY_ID", &variables["MINIO_S3_ACCESS_KEY"])
        .option(
            "AWS_SECRET_ACCESS_KEY",
            &variables["MINIO_S3_SECRET_ACCESS_KEY"],
        )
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

/// Receives and acknowledges `count` messages, and returns their texts.
pub async fn take(subscription: &mut QueueSubscription, count: usize) -> Vec<String> {
    let mut taken = Vec::new();
    for _ in 0..count {
        let message = next(subscription).await;
        taken.push(text(&message).to_owned());
        message.ack();
    }
    taken
}

/// The text of the error with which the producer fails to open.
pub async fn refusal(builder: ProducerBuilder) -> String {
    builder.open().await.expect_err("a refusal").to_string()
}

/// Another writer's table, which a test writes action by action.
pub struct Foreign<'a> {
    store: &'a TestStore,
    pub lake: Queue,
    next_version: u64,
}

impl<'a> Foreign<'a> {
    /// Creates a table at a new location.
    pub async fn new(store: &'a TestStore, metadata: Value) -> Self {
        Self::create(store, lake(store, "rows"), metadata).await
    }

    /// Creates a table at this location, with the lowest protocol that `metadata` needs.
    pub async fn create(store: &'a TestStore, lake: Queue, metadata: Value) -> Self {
        let properties = &metadata["metaData"]["configuration"];
        let protocol = if properties.get("delta.columnMapping.mode").is_some() {
            json!({ "minReaderVersion": 2, "minWriterVersion": 5 })
        } else {
            json!({ "minReaderVersion": 1, "minWriterVersion": 2 })
        };

        let mut table = Self {
            store,
            lake,
            next_version: 0,
        };
        table
            .commit(&[json!({ "protocol": protocol }), metadata])
            .await;
        table
    }

    /// Opens the table's queue, with a connection of its own.
    pub async fn queue(&self) -> Queue {
        queue(self.store, &self.lake).await
    }

    /// Writes these actions as the next version.
    pub async fn commit(&mut self, actions: &[Value]) {
        let lines: Vec<_> = actions.iter().map(Value::to_string).collect();
        let key = entry(&self.lake, self.next_version);
        put(self.store, &key, &lines.join("\n")).await;
        self.next_version += 1;
    }

    /// Stores a data file, and commits it.
    pub async fn add_file(&mut self, file: Vec<u8>, partition_values: Value) {
        let add = self.store_file(file, partition_values).await;
        self.commit(&[add]).await;
    }

    /// Stores the file of the next version, and returns the action that adds it.
    async fn store_file(&self, file: Vec<u8>, partition_values: Value) -> Value {
        let path = format!("{}.parquet", self.next_version);
        let add = json!({
            "path": path,
            "partitionValues": partition_values,
            "size": file.len(),
            "modificationTime": 1,
            "dataChange": true,
        });
        put_bytes(self.store, &key_in(&self.lake, &path), file).await;
        json!({ "add": add })
    }

    /// Commits a data file with these rows, each of which is a line of JSON.
    pub async fn add(&mut self, schema: &Value, lines: impl IntoIterator<Item = impl AsRef<[u8]>>) {
        let add = self.store_rows(schema, lines).await;
        self.commit(&[add]).await;
    }

    /// Stores the rows as the file of the next version, and returns the action that adds it.
    pub async fn store_rows(
        &self,
        schema: &Value,
        lines: impl IntoIterator<Item = impl AsRef<[u8]>>,
    ) -> Value {
        let mut rows = RowBuilder::new(&Schema::from_json(schema.to_string()).unwrap());
        for line in lines {
            rows.push_json(line.as_ref()).unwrap();
        }
        let bytes = file(&rows.finish(), WriterProperties::default());
        self.store_file(bytes, json!({})).await
    }
}

/// A `metaData` action.
pub fn metadata(schema: &Value, partitions: &[&str], properties: Value) -> Value {
    json!({ "metaData": {
        "id": "x",
        "format": { "provider": "parquet", "options": {} },
        "schemaString": schema.to_string(),
        "partitionColumns": partitions,
        "configuration": properties,
    }})
}

/// The `metaData` of a table without partitions and properties.
pub fn plain(schema: &Value) -> Value {
    metadata(schema, &[], json!({}))
}

/// The `metaData` of a table with column mapping. Each column is a name, a physical name and a
/// type.
pub fn mapped(columns: &[(&str, &str, &str)]) -> Value {
    let mut fields = Vec::new();
    for (id, (name, physical_name, kind)) in (1..).zip(columns) {
        let mapping = json!({
            "delta.columnMapping.physicalName": physical_name,
            "delta.columnMapping.id": id,
        });
        fields.push(json!({ "name": name, "type": kind, "nullable": true, "metadata": mapping }));
    }
    let schema = json!({ "type": "struct", "fields": fields });
    metadata(&schema, &[], json!({ "delta.columnMapping.mode": "name" }))
}

/// Encodes rows as a Parquet file.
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
    let remove = json!({ "remove": { "path": "1.parquet", "dataChange": true } });
    table.commit(&[remove, add]).await;
    table.add(&orders(), [order(3)]).await;
    table
}
