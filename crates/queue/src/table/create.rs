//! Creating the table: version 0, by one conditional PUT like any other commit
//! (`docs/decisions/0001`).

use bytes::Bytes;
use s3mq_rows::{Schema, SchemaError};
use s3mq_seam::random;
use serde_json::{Value, json};
use uuid::Uuid;

use super::access::{APPEND_ONLY, CREATED_BY, FIRST_ID, TEST_MESSAGES};
use super::commit::{FIRST_PAUSE, TIP_MAY_BE_STALE, take_back_if_late};
use super::marker::refuse_while_deleting;
use super::nesting::refuse_inside_table;
use super::ownership::{IfForeign, refuse_foreign_files};
use super::schema::{HAS_ROWS, KEY_COLUMN};
use crate::data::columns::{DATA, PRODUCER, SEQ};
use crate::data::stats_columns::{self, SafeChoice};
use crate::error::CoreError;
use crate::log::entry::ENGINE_INFO;
use crate::log::lake::Lake;
use crate::log::requests::Written;
use crate::storage::{Backoff, MAX_BACKOFF};
use s3mq_clock::wall_us;

/// A column's name and its type (Delta protocol, "Primitive Types").
pub(crate) type Column = (&'static str, &'static str);

/// What a table is created with.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NewTable<'a> {
    /// A table of bytes, with these columns in addition to those that every message has.
    Bytes(&'a [Column]),
    /// Like `Bytes`, for the dead letters of a queue. Its place follows from that of the queue.
    DeadLetters(&'a [Column]),
    /// A table of rows, with exactly these columns. Earlier releases refuse the table, since it has
    /// no bytes in a column `data`.
    Rows {
        schema: &'a Schema,
        key: Option<&'a str>,
    },
}

impl<'a> NewTable<'a> {
    pub(crate) fn rows(schema: &'a Schema, key: Option<&'a str>) -> Result<Self, SchemaError> {
        schema.check_new_table()?;
        if let Some(key) = key {
            schema.check_key(key)?;
        }
        Ok(Self::Rows { schema, key })
    }

    fn schema_string(self) -> String {
        let columns = match self {
            Self::Bytes(columns) | Self::DeadLetters(columns) => columns,
            Self::Rows { schema, .. } => return schema.to_json(),
        };
        let of_every_message = [(DATA, "binary"), (PRODUCER, "integer"), (SEQ, "long")];
        let mut fields = Vec::new();
        for (name, kind) in of_every_message.iter().chain(columns) {
            fields.push(json!({ "name": name, "type": kind, "nullable": true, "metadata": {} }));
        }
        json!({ "type": "struct", "fields": fields }).to_string()
    }

    /// The oldest protocol that has the table's types, so that as many clients as possible can read
    /// it.
    fn protocol(self) -> Value {
        match self {
            Self::Rows { schema, .. } if schema.has_timestamp_ntz() => json!({
                "minReaderVersion": 3,
                "minWriterVersion": 7,
                "readerFeatures": ["timestampNtz"],
                "writerFeatures": ["appendOnly", "invariants", "timestampNtz"],
            }),
            _ => json!({ "minReaderVersion": 1, "minWriterVersion": 2 }),
        }
    }
}

/// Creates the table if it doesn't exist. Fails if files that s3mq didn't make are in its place,
/// unless `if_foreign` allows that, or if that place lies inside another table.
pub(crate) async fn create_if_absent(
    lake: &Lake,
    table: NewTable<'_>,
    if_foreign: IfForeign,
) -> Result<(), CoreError> {
    let requested_at = s3mq_clock::BootInstant::now();
    if lake.has_entries().await? {
        return Ok(());
    }
    if lake.table_id().is_some() {
        return Err(lake.made_anew(0));
    }
    let check_files = async {
        match if_foreign {
            IfForeign::Refuse => refuse_foreign_files(lake).await,
            IfForeign::Append => Ok(()),
        }
    };
    let check_place = async {
        match table {
            NewTable::DeadLetters(_) => Ok(()),
            _ => refuse_inside_table(lake).await,
        }
    };
    let check_marker = refuse_while_deleting(lake, "create");
    let (marker_checked, place_checked, files_checked, readable) = tokio::join!(
        check_marker,
        check_place,
        check_files,
        wait_until_readable(lake)
    );
    marker_checked?;
    place_checked?;
    files_checked?;
    readable?;
    create(lake, table).await?;
    if let NewTable::Rows { schema, .. } = table {
        for warning in schema.warnings() {
            tracing::warn!("in the new table {}, {warning}", lake.describe());
        }
    }
    // Meanwhile, another producer may have created the table, and retention have deleted its first
    // entry.
    if requested_at.elapsed() > TIP_MAY_BE_STALE {
        take_back_if_late(lake, 0).await?;
    }
    Ok(())
}

/// Waits until the store can tell whether version 0 exists, if it might otherwise overwrite it.
async fn wait_until_readable(lake: &Lake) -> Result<(), CoreError> {
    if lake.store().may_ignore_conditions() {
        lake.poll_entry(0).await?;
    }
    Ok(())
}

/// Commits version 0. Also succeeds if another writer does so first.
pub(crate) async fn create(lake: &Lake, table: NewTable<'_>) -> Result<(), CoreError> {
    let commit_id = random::id();
    let entry = Bytes::from(first_entry(lake, commit_id, table));
    let store = lake.store().clone();
    let timer = store.available_time();
    let mut backoff = Backoff(FIRST_PAUSE);
    loop {
        let (written, _) = lake.write_entry(0, entry.clone()).await?;
        let refusal = match written {
            Written::Yes => return Ok(()),
            Written::Exists => None,
            Written::Refused(problem) => Some(problem),
        };
        // The table may exist now, created by us or by another; the caller opens and checks it
        // next. This is also checked after a refusal, since a proxy may refuse a PUT that the store
        // applied.
        match (lake.read_entry(0).await, refusal) {
            (Ok(Some(_)), _) => return Ok(()),
            (_, Some(problem)) => return Err(lake.cannot("create", problem)),
            (Err(error), None) => return Err(error),
            (Ok(None), None) if timer.elapsed() > store.config().retry_timeout => {
                let detail = "the store says that version 0 exists, but it can't be read";
                return Err(lake.cannot("create", detail.to_owned()));
            }
            (Ok(None), None) => backoff.pause(MAX_BACKOFF).await,
        }
    }
}

fn first_entry(lake: &Lake, commit_id: Uuid, table: NewTable<'_>) -> String {
    let now_ms = wall_us().div_euclid(1_000);
    let table_id = random::id();
    let info = json!({ "commitInfo": {
        "timestamp": now_ms,
        "operation": "CREATE TABLE",
        "operationParameters": {},
        "engineInfo": ENGINE_INFO,
        "s3mq.commitId": commit_id,
        "s3mq.tableId": table_id,
    }});
    let protocol = json!({ "protocol": table.protocol() });
    let metadata = json!({ "metaData": {
        "id": table_id,
        "format": { "provider": "parquet", "options": {} },
        "schemaString": table.schema_string(),
        "partitionColumns": [],
        "createdTime": now_ms,
        "configuration": table_properties(lake, table_id, table),
    }});
    format!("{info}\n{protocol}\n{metadata}")
}

fn table_properties(lake: &Lake, table_id: Uuid, table: NewTable<'_>) -> Value {
    let mut properties = json!({
        CREATED_BY: ENGINE_INFO,
        FIRST_ID: table_id,
        // Retention has to be able to remove messages.
        APPEND_ONLY: "false",
        // Consumers follow the log, so writers must not clean it up automatically. That is up to
        // the operator.
        "delta.enableExpiredLogCleanup": "false",
        // These are Delta's defaults. Other tools use them if the operator runs such tools.
        "delta.logRetentionDuration": "interval 30 days",
        "delta.deletedFileRetentionDuration": "interval 7 days",
    });
    if lake.is_for_tests {
        properties[TEST_MESSAGES] = json!("true");
    }
    for (name, value) in &lake.more_properties {
        properties[name] = json!(value);
    }
    if properties.get(stats_columns::COUNT).is_none() {
        let choice = SafeChoice::new(&table.schema_string());
        properties[choice.name] = json!(choice.value);
    }
    if let NewTable::Rows { key, .. } = table {
        properties[HAS_ROWS] = json!("true");
        if let Some(key) = key {
            properties[KEY_COLUMN] = json!(key);
        }
    }
    properties
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::entry::Entry;
    use crate::table::access::Access;
    use s3mq_server::Server;

    #[s3mq_testkit::test]
    async fn what_is_created_may_be_written_to_and_is_created_once() {
        let server = Server::start(s3mq_server::Config::in_memory("s3mq"))
            .await
            .unwrap();
        let lake = Lake::on_server(&server, "queue").await;

        let created = futures::future::join_all(
            (0..8).map(|_| create_if_absent(&lake, NewTable::Bytes(&[]), IfForeign::Refuse)),
        )
        .await;

        assert!(created.iter().all(Result::is_ok), "{created:?}");
        assert_eq!(lake.list_versions(None, usize::MAX).await.unwrap(), [0]);

        let entry = Entry::parse(&lake.read_entry(0).await.unwrap().unwrap()).unwrap();
        assert!(entry.protocol.is_some());
        assert!(entry.metadata.is_some());
        Access::Write
            .check(&lake, entry.protocol.as_ref(), entry.metadata.as_ref())
            .unwrap();

        let opened = crate::table::open::open(&lake).await.unwrap();
        assert_eq!(opened.version, 0);
        assert_eq!(Some(opened.metadata), entry.metadata);
    }
}
