//! `s3mq check` and `s3mq clean` on Kafka.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use rdkafka::Offset;

use super::admin::{Admin, cannot_delete};
use super::names::{is_bench_group, is_bench_topic};
use super::probe::{Offsets, Probe};
use super::topics::TrialStream;
use super::{Cluster, Topics};
use crate::base::exit::{Failure, interrupted};
use crate::console::process::signals;
use crate::console::terminal::print_verbatim;
use crate::spec::kafka::KafkaInfo;
use crate::spec::settings::ConsumerSettings;
use crate::spec::{RunSpec, Target};
use s3mq_clock::Anchor;

/// How long `clean` watches a topic. If the topic grows in this time, a bench is still using it.
const IDLE_TIME: Duration = Duration::from_secs(2);

impl Cluster {
    /// Tries each operation that a bench needs once, and prints the results.
    pub(crate) async fn check(&self) -> Result<(), Failure> {
        let group_members = 0;
        let topics = Topics::open(self, group_members).await?;
        print_verbatim(&format!(
            "ok  {}: every broker is reachable ({})",
            self.describe(),
            topics.info.brokers
        ));

        topics.check_deletion("give --kafka-topic").await?;
        let spec = RunSpec::new(Default::default(), Target::Kafka(KafkaInfo::default()));
        let consumer = ConsumerSettings::new(spec, Anchor::now(), 0);
        let trial = signals::stop_token()?
            .run_until_cancelled(topics.write_and_read(&[consumer], TrialStream::Empty))
            .await
            .unwrap_or_else(|| Err(interrupted()));
        let deletion = topics.delete_unused().await;
        trial?;
        deletion?;

        print_verbatim(&format!(
            "ok  every partition can be written and read ({})",
            topics.info.partitions
        ));
        if self.args.kafka_topic.is_none() {
            print_verbatim("ok  a topic can be created and deleted");
        }
        print_verbatim(&format!("durability: {}", topics.info.durability));
        Ok(())
    }

    /// Deletes the topics and groups that benches have left behind. The callback `confirm` gets
    /// their names first, and can cancel the deletion.
    pub(crate) async fn clean(
        &self,
        confirm: impl FnOnce(&[String]) -> Result<bool, Failure> + Send,
    ) -> Result<(), Failure> {
        let probe = Probe::new(&self.settings)?;
        probe.brokers().await?;
        let Leftovers { topics, groups } = self.find_leftovers(&probe).await?;

        let earlier_ends = end_offsets(&probe, &topics).await;
        if !topics.is_empty() {
            tokio::time::sleep(IDLE_TIME).await;
        }
        let topics = idle_topics(&probe, topics, &earlier_ends).await;

        let mut listing: Vec<_> = topics.iter().map(|name| format!("topic {name}")).collect();
        listing.extend(groups.iter().map(|name| format!("group {name}")));
        listing.sort();
        if listing.is_empty() {
            print_verbatim(&format!("{} has nothing to delete", self.describe()));
            return Ok(());
        }
        if !confirm(&listing)? {
            return Ok(());
        }

        let admin = Admin::new(&self.settings)?;
        // Check the topics again, since the user may have taken long to confirm.
        for name in &idle_topics(&probe, topics, &earlier_ends).await {
            admin
                .delete_topic(name)
                .await
                .map_err(|code| cannot_delete(name, code))?;
            print_verbatim(&format!("deleted the topic {name}"));
        }
        for name in &groups {
            admin.delete_group(name).await?;
            print_verbatim(&format!("deleted the group {name}"));
        }
        Ok(())
    }

    async fn find_leftovers(&self, probe: &Probe) -> Result<Leftovers, Failure> {
        let mut topics = probe.topics().await?;
        topics.retain(|name| is_bench_topic(name) && self.args.kafka_topic.as_ref() != Some(name));

        let mut groups = Vec::new();
        for group in probe.groups().await? {
            if group.has_members {
                // Spare the topic that an active group reads. The name of a bench's group ends with
                // that topic's name.
                topics.retain(|topic| !group.name.ends_with(topic));
            } else if is_bench_group(&group.name) {
                groups.push(group.name);
            }
        }
        Ok(Leftovers { topics, groups })
    }
}

/// The topics and groups that benches have created, and that have no active group members.
struct Leftovers {
    topics: Vec<String>,
    groups: Vec<String>,
}

/// The end offsets of each topic. Leaves out topics that are gone meanwhile, or have no leader.
async fn end_offsets(probe: &Probe, topics: &[String]) -> BTreeMap<String, Offsets> {
    let answers = join_all(topics.iter().map(|topic| probe.offsets(topic, Offset::End))).await;
    let mut ends = BTreeMap::new();
    for (topic, answer) in topics.iter().zip(answers) {
        if let Ok(offsets) = answer {
            ends.insert(topic.clone(), offsets);
        }
    }
    ends
}

/// Returns the topics whose end offsets haven't changed since `earlier_ends`. Prints a notice for
/// each topic that has grown.
async fn idle_topics(
    probe: &Probe,
    topics: Vec<String>,
    earlier_ends: &BTreeMap<String, Offsets>,
) -> Vec<String> {
    let ends = end_offsets(probe, &topics).await;
    let mut idle = Vec::new();
    for topic in topics {
        if ends.get(&topic) == earlier_ends.get(&topic) {
            idle.push(topic);
        } else {
            print_verbatim(&format!("the topic {topic} is in use, and is left alone"));
        }
    }
    idle
}
