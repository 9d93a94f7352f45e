//! A producer keeps its table small by itself.

use super::*;
use crate::retention::{RetentionOptions, maintain};
use crate::table::checkpoint::last_checkpoint;
use crate::table::live_files::live_files;
use crate::table::open::open;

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
        let options = RetentionOptions {
            retention: 86_400 * SECOND,
            deleted_file_retention: RetentionOptions::DELETED_FILE_RETENTION,
            compact: true,
            files_a_commit: 2,
            keep_unacknowledged: false,
            clear_append_only: false,
        };
        assert_eq!(maintain(&lake, &options).await.unwrap().compacted_files, 2);
        assert_eq!(last_checkpoint(&lake).await.unwrap(), Some(latest + 1), "not that of the compaction");
    });
}
