//! Creates and deletes topics and groups, and reads the configuration of topics and brokers.

use std::collections::BTreeMap;
use std::sync::Arc;

use rdkafka::admin::{AdminClient, AdminOptions, ResourceSpecifier, TopicResult};
use rdkafka::client::DefaultClientContext;
use rdkafka::error::{KafkaResult, RDKafkaErrorCode as Code};
use tokio::time::{Instant, sleep};

use super::client::{
    ATTEMPT_TIMEOUT, Client, RETRY_PAUSE, Refusal, TIMEOUT, blocking, cannot, code_of, is_refusal,
};
use super::native::{CreateMode, create_topic};
use super::settings::Settings;
use crate::base::exit::Failure;
use crate::spec::kafka::KafkaInfo;

pub(super) struct Admin {
    client: Arc<Client<AdminClient<DefaultClientContext>>>,
}

impl Admin {
    pub(super) fn new(settings: &Settings) -> Result<Self, Failure> {
        let client = Client::new(&settings.config(), DefaultClientContext)?;
        Ok(Self { client })
    }

    /// Creates a topic with the partitions and replicas of `info`, or only validates the request,
    /// depending on `mode`.
    pub(super) async fn create_topic(
        &self,
        name: &str,
        info: &KafkaInfo,
        mode: CreateMode,
    ) -> Result<(), Refusal> {
        let name = name.to_owned();
        let partitions = info.partitions;
        let replicas = info.replication_factor;
        blocking(&self.client, move |admin| {
            create_topic(admin, &name, partitions, replicas, mode)
        })
        .await
    }

    pub(super) async fn delete_topic(&self, name: &str) -> Result<(), Code> {
        match single_result(self.client.delete_topics(&[name], &options()).await) {
            Err(Code::UnknownTopicOrPartition) => Ok(()),
            // A broker with topic deletion disabled answers `InvalidRequest`, because the protocol
            // version that librdkafka uses has no specific code for that.
            Err(Code::InvalidRequest) => Err(Code::TopicDeletionDisabled),
            deleted => deleted,
        }
    }

    /// Deletes a consumer group. Retries briefly, because members may still be leaving.
    pub(super) async fn delete_group(&self, name: &str) -> Result<(), Failure> {
        let deadline = Instant::now() + ATTEMPT_TIMEOUT;
        loop {
            match single_result(self.client.delete_groups(&[name], &options()).await) {
                Ok(()) | Err(Code::GroupIdNotFound) => return Ok(()),
                Err(code) if is_refusal(code) || Instant::now() >= deadline => {
                    return Err(Failure::runtime(format!(
                        "cannot delete the group `{name}`: {code}"
                    )));
                }
                Err(_) => sleep(RETRY_PAUSE).await,
            }
        }
    }

    /// The configuration of a topic or broker; empty if the user may not read it.
    pub(super) async fn configuration(
        &self,
        resource: ResourceSpecifier<'_>,
    ) -> BTreeMap<String, String> {
        let Ok(results) = self.client.describe_configs([&resource], &options()).await else {
            return BTreeMap::new();
        };
        let mut configuration = BTreeMap::new();
        for described in results.into_iter().flatten() {
            for entry in described.entries {
                if let Some(value) = entry.value {
                    configuration.insert(entry.name, value);
                }
            }
        }
        configuration
    }
}

pub(super) fn cannot_delete(topic: &str, code: Code) -> Failure {
    cannot(&format!("delete the topic `{topic}`"), code)
}

fn options() -> AdminOptions {
    AdminOptions::new()
        .request_timeout(Some(TIMEOUT))
        .operation_timeout(Some(TIMEOUT))
}

/// The outcome of a request about one topic or group.
fn single_result(results: KafkaResult<Vec<TopicResult>>) -> Result<(), Code> {
    let results = results.map_err(|error| code_of(&error))?;
    for result in results {
        if let Err((_name, code)) = result {
            return Err(code);
        }
    }
    Ok(())
}
