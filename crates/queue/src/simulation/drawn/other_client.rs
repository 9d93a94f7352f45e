//! Another Delta client appends, deletes, restores and cleans the log, while a subscription reads
//! in several lives.

use object_store::ObjectStoreExt;
use rand::seq::SliceRandom;
use serde_json::{Value, json};

use super::*;
use crate::table::open::open;

/// The table, and the `add` action of each message. A data file has one message.
struct Client {
    lake: Lake,
    files: Vec<(String, Value)>,
}

impl Client {
    async fn latest(&self) -> u64 {
        open(&self.lake).await.unwrap().version
    }

    async fn commit(&self, operation: &str, actions: Vec<Value>) {
        let info = json!({ "commitInfo": { "operation": operation, "timestamp": self.lake.store().now_ms() } });
        let lines = Vec::from_iter([info].iter().chain(&actions).map(Value::to_string));
        let name = format!("_delta_log/{:020}.json", self.latest().await + 1);
        self.lake
            .write_file(&name, lines.join("\n").into())
            .await
            .unwrap();
    }

    /// Has a producer of s3mq commit messages to a table, which may be another.
    async fn produce(&mut self, lake: &Lake, count: usize) {
        let producer = Queue::from_checked(lake.clone())
            .producer()
            .open()
            .await
            .unwrap();
        for _ in 0..count {
            let text = format!("m{}", self.files.len());
            producer.send_keyed("key", &text).await.unwrap();
            producer.flush().await.unwrap();
            let entry = lake
                .read_entry(open(lake).await.unwrap().version)
                .await
                .unwrap()
                .unwrap();
            self.files.push((
                text,
                serde_json::Deserializer::from_slice(&entry)
                    .into_iter()
                    .last()
                    .unwrap()
                    .unwrap(),
            ));
        }
        producer.close().await.unwrap();
    }

    async fn append(&mut self) {
        let (_, elsewhere) = table(&Arc::default()).await;
        self.produce(&elsewhere, 1).await;
        let (text, action) = self.files.last_mut().unwrap();
        let file = elsewhere
            .read_file(
                &elsewhere
                    .prefix()
                    .join(action["add"]["path"].as_str().unwrap()),
            )
            .await;
        let name = format!("{text}.parquet");
        self.lake
            .write_file(&name, file.unwrap().unwrap())
            .await
            .unwrap();
        (action["add"]["path"], action["add"]["tags"]) = (name.into(), Value::Null);
        let action = action.clone();
        self.commit("WRITE", vec![action]).await;
    }

    async fn delete_and_restore(&self, random: &mut SmallRng) {
        let mut adds = Vec::from_iter(self.files.iter().map(|(_, add)| add.clone()));
        let remove =
            |add: &Value| json!({ "remove": { "path": add["add"]["path"], "dataChange": true } });
        self.commit("DELETE", adds.iter().map(remove).collect())
            .await;
        adds.shuffle(random);
        self.commit("RESTORE", adds).await;
    }

    async fn clean_log(&self) {
        self.commit("VACUUM END", Vec::new()).await;
        let latest = self.latest().await;
        make_checkpoint(&self.lake, latest, CheckpointOptions::default())
            .await
            .1
            .unwrap();
        for version in 0..latest {
            self.lake
                .store()
                .objects()
                .delete(&self.lake.entry_key(version))
                .await
                .unwrap();
        }
    }
}

#[test]
fn seeds_another_client_changes_neither_the_order_nor_what_is_called_lost() {
    for_seeds(20, async |random, bucket| {
        let (queue, (_, lake)) = (queue(bucket).await, table(bucket).await);
        let mut client = Client {
            lake: lake.clone(),
            files: Vec::new(),
        };
        client.produce(&lake, 3).await;
        let (start, skips) = (
            pick(random, &[StartAt::Version(0), StartAt::Snapshot]),
            random.random_bool(0.5),
        );
        let mut may_repeat = false;
        for _ in 0..3 {
            match random.random_range(0..3) {
                0 => client.produce(&lake, 2).await,
                1 => client.append().await,
                _ => {
                    client.delete_and_restore(random).await;
                    may_repeat = !skips && start != StartAt::Snapshot;
                }
            }
        }
        let is_damaged = !may_repeat && random.random_bool(0.2);
        if is_damaged {
            let (_, action) = client
                .files
                .remove(random.random_range(0..client.files.len()));
            bucket
                .lock()
                .objects
                .remove(&format!("t/{}", action["add"]["path"].as_str().unwrap()));
        }
        let mut cleans = start == StartAt::Snapshot && !is_damaged && random.random_bool(0.3);
        let kind = if is_damaged {
            Exclusive
        } else {
            pick(random, &[Exclusive, KeyShared])
        };
        let builder = queue
            .subscription("s")
            .subscription_type(kind)
            .start(start)
            .ignore_removes(true)
            .skip_change_commits(skips);
        let (mut received, mut lost) = (Vec::new(), Vec::new());
        for most in [1, 1, 100] {
            let life = async {
                let mut handler = builder.clone().open().await?;
                for _ in 0..most {
                    let Ok(next) = timeout(20 * SECOND, handler.receive_batch(1)).await else {
                        break;
                    };
                    match next {
                        Ok(batch) => {
                            received.extend(texts(&batch));
                            batch.ack();
                        }
                        Err(error) => lost.push(error.loss().ok_or(error)?),
                    }
                }
                handler.close().await
            };
            // A subscription whose snapshot is gone stops, and the operator does what the error
            // advises.
            if let Err(error) = life.await {
                require(error.to_string().contains("snapshot"), error.to_string())?;
                sleep(5 * SECOND).await;
                queue.seek("s", StartAt::Snapshot).await.unwrap();
                received.clear();
            }
            if std::mem::take(&mut cleans) {
                client.clean_log().await;
            }
        }
        let mut seen = std::collections::HashSet::new();
        received.retain(|text| seen.insert(text.clone()) || !may_repeat);
        require(
            matches!(
                (is_damaged, &lost[..]),
                (false, [])
                    | (
                        true,
                        [Loss::File {
                            messages: Some(1),
                            ..
                        }]
                    )
            ),
            format!("{start:?}: losses of {lost:?} are reported"),
        )?;
        require(
            received
                .iter()
                .eq(client.files.iter().map(|(text, _)| text)),
            format!("{start:?} delivers {received:?}"),
        )
    });
}
