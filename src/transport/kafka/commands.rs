//! `s3mq check` and `s3mq clean` on Kafka.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use rdkafka::Offset;

use super::admin::{Admin, Offsets, Probe, cannot_delete};
use super::names::{is_bench_group, is_bench_topic};
use super::{Cluster, Topics};
use crate::exit::{Failure, interrupted};
use crate::model::config::defaults;
use crate::output::console::say;
use crate::system::signals;

/// A topic that grows within this time belongs to a running bench.
const WATCH: Duration = Duration::from_secs(2);

impl Cluster {
    /// Does once what a bench does, and prints what it finds.
    pub(crate) async fn check(&self) -> Result<(), Failure> {
        let topics = Topics::open(self, 0).await?;
        say(&format!(
            "ok  {}: every broker is reachable ({})",
            self.describe(),
            topics.info.brokers
        ));
        topics.check_deletion("give --kafka-topic").await?;
        let tried = signals::watch(false)?
            .run_until_cancelled(topics.write_and_read(&[defaults()], None))
            .await;
        tried
            .unwrap_or_else(|| Err(interrupted()))
            .and(topics.delete_unused().await)?;
        say(&format!(
            "ok  every partition can be written and read ({})",
            topics.info.partitions
        ));
        if self.args.kafka_topic.is_none() {
            say("ok  a topic can be created and deleted");
        }
        say(&format!("durability: {}", topics.info.durability));
        Ok(())
    }

    /// Deletes the topics and groups that benches have left, if `confirm` agrees to their list.
    pub(crate) async fn clean(
        &self,
        confirm: impl FnOnce(&[String]) -> Result<bool, Failure> + Send,
    ) -> Result<(), Failure> {
        let probe = Probe::new(&self.settings)?;
        probe.brokers().await?;
        let (mut topics, groups) = (probe.topics().await?, probe.groups().await?);
        let (active, empty): (Vec<_>, Vec<_>) = groups
            .into_iter()
            .partition(|(_, has_members)| *has_members);
        let groups: Vec<_> = empty
            .into_iter()
            .map(|(name, _)| name)
            .filter(|name| is_bench_group(name))
            .collect();
        topics.retain(|name| is_bench_topic(name) && self.args.kafka_topic.as_ref() != Some(name));
        topics.retain(|name| !active.iter().any(|(group, _)| group.ends_with(name)));
        let before = ends(&probe, &topics).await;
        if !topics.is_empty() {
            tokio::time::sleep(WATCH).await;
        }
        let topics = idle(&probe, topics, &before).await;
        let mut found: Vec<_> = topics.iter().map(|name| format!("topic {name}")).collect();
        found.extend(groups.iter().map(|name| format!("group {name}")));
        found.sort();
        if found.is_empty() {
            say(&format!("{} has nothing to delete", self.describe()));
        } else if confirm(&found)? {
            let admin = Admin::new(&self.settings)?;
            // Check again, since the user may have taken long to confirm.
            for name in &idle(&probe, topics, &before).await {
                admin
                    .delete_topic(name)
                    .await
                    .map_err(|code| cannot_delete(name, code))?;
                say(&format!("deleted the topic {name}"));
            }
            for name in &groups {
                admin.delete_group(name).await?;
                say(&format!("deleted the group {name}"));
            }
        }
        Ok(())
    }
}

/// The end offsets of each topic. Leaves out topics that are gone meanwhile, or have no leader.
async fn ends(probe: &Probe, topics: &[String]) -> BTreeMap<String, Offsets> {
    let ends = join_all(topics.iter().map(|topic| probe.offsets(topic, Offset::End))).await;
    topics
        .iter()
        .zip(ends)
        .filter_map(|(topic, ends)| Some((topic.clone(), ends.ok()?)))
        .collect()
}

/// The topics that still end where they did `before`.
async fn idle(
    probe: &Probe,
    topics: Vec<String>,
    before: &BTreeMap<String, Offsets>,
) -> Vec<String> {
    let now = ends(probe, &topics).await;
    let (idle, used): (Vec<_>, Vec<_>) = topics
        .into_iter()
        .partition(|topic| now.get(topic) == before.get(topic));
    used.iter()
        .for_each(|topic| say(&format!("the topic {topic} is in use, and is left alone")));
    idle
}
