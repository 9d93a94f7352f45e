//! What producers and rounds of retention leave in a table.

use serde_json::json;

use super::*;
use crate::log::entry::commit_of_metadata;
use crate::retention::{RetentionOptions, maintain};
use crate::table::checkpoint::last_checkpoint;
use crate::table::live_files::live_files;
use crate::table::open::open;

fn compacting(files_a_commit: usize) -> RetentionOptions {
    RetentionOptions {
        retention: 86_400 * SECOND,
        deleted_file_retention: RetentionOptions::DELETED_FILE_RETENTION,
        compact: true,
        files_a_commit,
        keep_unacknowledged: false,
        clear_append_only: false,
    }
}

/// The actions of this kind in a version.
async fn actions(lake: &Lake, version: u64, kind: &str) -> Vec<Value> {
    let entry = lake.read_entry(version).await.unwrap().unwrap();
    let lines = serde_json::Deserializer::from_slice(&entry).into_iter::<Value>();
    lines.filter_map(|line| line.unwrap().get(kind).cloned()).collect()
}

/// The lower bounds of each file that the latest version adds.
async fn latest_bounds(lake: &Lake) -> Vec<Value> {
    let adds = actions(lake, open(lake).await.unwrap().version, "add").await;
    adds.iter()
        .map(|add| add["stats"].as_str().unwrap().parse::<Value>().unwrap()["minValues"].take())
        .collect()
}

async fn choose_stats_columns(lake: &Lake, names: &str) {
    let (mut metadata, id) = (actions(lake, 0, "metaData").await.remove(0), crate::random::id());
    metadata["configuration"]["delta.dataSkippingStatsColumns"] = names.into();
    let entry = commit_of_metadata(id, lake.store().now_ms(), &metadata);
    lake.write_entry(open(lake).await.unwrap().version + 1, entry.into(), id).await.unwrap();
}

fn ids_and_mails() -> Schema {
    let fields = json!([{ "name": "id", "type": "long" }, { "name": "mail", "type": "string" }]);
    Schema::from_json(json!({ "type": "struct", "fields": fields }).to_string()).unwrap()
}

#[test]
fn running_producers_their_leader_and_compaction_obey_the_choice_of_statistics() {
    for count in [1, 2] {
        determinism::run(0, async {
            let (_connection, lake) = table(&Arc::default()).await;
            let mut producers = Vec::new();
            for _ in 0..count {
                let builder = Queue::from_checked(lake.clone()).producer().schema(ids_and_mails());
                producers.push(builder.group_commit(count > 1).open().await.unwrap());
            }
            let send = async |times| {
                for _ in 0..times {
                    let sent = producers.iter().map(async |producer| {
                        producer.send(r#"{"id":7,"mail":"ann"}"#).await.unwrap().await.unwrap()
                    });
                    futures::future::join_all(sent).await;
                }
                latest_bounds(&lake).await
            };
            assert_eq!(send(5).await, vec![json!({ "id": 7, "mail": "ann" }); count]);
            // The producers learn of this only after they have stored their next files.
            choose_stats_columns(&lake, "id").await;
            assert_eq!(send(1).await, vec![json!({ "id": 7 }); count]);
            maintain(&lake, &compacting(6 * count)).await.unwrap();
            assert_eq!(latest_bounds(&lake).await, [json!({ "id": 7 })]);
            choose_stats_columns(&lake, "mail").await;
            assert_eq!(send(5).await, vec![json!({ "mail": "ann" }); count]);
        });
    }
}

#[test]
fn a_producer_compacts_long_before_anything_expires() {
    determinism::run(0, async {
        let (_connection, lake) = table(&Arc::default()).await;
        let schema =
            Schema::from_json(r#"{"type":"struct","fields":[{"name":"id","type":"long"}]}"#).unwrap();
        let builder =
            Queue::from_checked(lake.clone()).producer().schema(schema).checkpoint_interval(0).compact(true);
        assert_eq!(builder.clone().open().await.unwrap_err().kind(), ErrorKind::Invalid);
        let producer = builder.retention(86_400 * SECOND).commit_interval(SECOND / 50).open().await.unwrap();
        for id in 0..=RetentionOptions::FILES_A_COMMIT {
            producer.send(format!(r#"{{"id":{id}}}"#)).await.unwrap().await.unwrap();
        }
        sleep(60 * SECOND).await;
        let files = live_files(&lake, open(&lake).await.unwrap().version).await.unwrap();
        assert_eq!(files.iter().map(|file| file.rows).collect::<Vec<_>>(), [Some(1_000), Some(1)]);
        let latest = open(&lake).await.unwrap().version;
        assert_eq!(last_checkpoint(&lake).await.unwrap(), Some(latest), "readers replay the merged files");

        // Two more are few among the thousand that the checkpoint names.
        producer.send(r#"{"id":0}"#).await.unwrap().await.unwrap();
        assert_eq!(maintain(&lake, &compacting(2)).await.unwrap().compacted_files, 2);
        assert_eq!(last_checkpoint(&lake).await.unwrap(), Some(latest + 1), "not that of the compaction");
    });
}
