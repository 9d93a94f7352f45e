//! Questions to a cluster, and changes of its topics and groups.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::join_all;
use rdkafka::admin::{AdminClient, AdminOptions, ResourceSpecifier, TopicResult};
use rdkafka::client::DefaultClientContext;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::{ClientContext, Offset, TopicPartitionList};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::client::{
    Client, RETRY_PAUSE, Refusal, TIMEOUT, advice, blocking, cannot, code_of, is_refusal, lock,
};
use super::names::PREFIX;
use super::native::create_topic;
use super::settings::Settings;
use crate::exit::Failure;
use crate::model::kafka::KafkaInfo;

/// How long one attempt at a question may take.
pub(super) const ATTEMPT: Duration = Duration::from_secs(2);

/// By default, a cluster lists a broker for 9 s after its end.
const LISTED_WHEN_DOWN: Duration = Duration::from_secs(12);

/// An offset for each partition.
pub(super) type Offsets = BTreeMap<i32, i64>;

/// Keeps why a connection failed. The request that needed it only times out.
#[derive(Default)]
struct LastError(Mutex<Option<(Code, String)>>);

impl ClientContext for LastError {
    fn error(&self, error: KafkaError, reason: &str) {
        let (code, mut last) = (code_of(&error), lock(&self.0));
        if code != Code::AllBrokersDown && !last.as_ref().is_some_and(|(code, _)| is_refusal(*code))
        {
            *last = Some((code, reason.replace('\n', " ")));
        }
    }
}

impl ConsumerContext for LastError {}

/// The shape of a topic.
pub(super) struct Layout {
    /// The broker that leads each partition.
    pub(super) leaders: Vec<i32>,
    pub(super) replicas: usize,
}

/// Asks a cluster, and says why if it gets no answer.
pub(super) struct Probe {
    client: Arc<Client<BaseConsumer<LastError>>>,
    bootstrap: String,
}

impl Probe {
    pub(super) fn new(settings: &Settings) -> Result<Self, Failure> {
        let client = Client::new(&settings.config(), LastError::default())?;
        Ok(Self {
            client,
            bootstrap: settings.bootstrap().to_owned(),
        })
    }

    /// Repeats a question until it is answered or refused, for up to [`TIMEOUT`].
    async fn ask<T: Send + 'static>(
        &self,
        what: &str,
        question: impl Fn(&BaseConsumer<LastError>) -> KafkaResult<T> + Clone + Send + 'static,
    ) -> Result<T, Failure> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let question = question.clone();
            let code = match blocking(&self.client, move |client| question(client)).await {
                Ok(answer) => return Ok(answer),
                Err(error) => code_of(&error),
            };
            blocking(
                &self.client,
                |client| while client.poll(RETRY_PAUSE).is_some() {},
            )
            .await;
            let is_late = Instant::now() >= deadline;
            let what = format!("{what} at {}", self.bootstrap);
            match &*lock(&self.client.context().0) {
                _ if is_refusal(code) => return Err(cannot(&what, code)),
                Some((cause, why))
                    if is_refusal(*cause) || (is_late && code != Code::UnknownTopicOrPartition) =>
                {
                    return Err(Failure::runtime(format!(
                        "cannot {what}: {why}; {}",
                        advice(*cause)
                    )));
                }
                _ if is_late => return Err(cannot(&what, code)),
                _ => {}
            }
        }
    }

    /// The ids of the brokers. Fails unless each takes connections at the address that it
    /// advertises.
    pub(super) async fn brokers(&self) -> Result<Vec<i32>, Failure> {
        let deadline = Instant::now() + LISTED_WHEN_DOWN;
        loop {
            let reached = self.reach_brokers().await?;
            // The cluster still lists a broker for a while after that broker has stopped.
            let may_be_down =
                reached.iter().any(Result::is_ok) && reached.iter().any(Result::is_err);
            if !may_be_down || Instant::now() >= deadline {
                return reached.into_iter().collect();
            }
            sleep(ATTEMPT).await;
        }
    }

    async fn reach_brokers(&self) -> Result<Vec<Result<i32, Failure>>, Failure> {
        let brokers = self.ask("reach Kafka", |client| {
            // Without a name, the answer would list every topic.
            let metadata = client.fetch_metadata(Some(PREFIX), ATTEMPT)?;
            let brokers = metadata.brokers().iter();
            Ok(brokers
                .map(|one| (one.id(), one.host().to_owned(), one.port() as u16))
                .collect::<Vec<_>>())
        });
        let brokers = brokers
            .await
            .map_err(|failure| self.unreachable_broker().unwrap_or(failure))?;
        Ok(
            join_all(brokers.into_iter().map(|(id, host, port)| async move {
                let why =
                    match timeout(2 * ATTEMPT, TcpStream::connect((host.as_str(), port))).await {
                        Ok(Ok(_)) => return Ok(id),
                        Ok(Err(error)) => error.to_string(),
                        Err(_) => "no answer".to_owned(),
                    };
                Err(unreachable(id, &format!("{host}:{port}"), &why))
            }))
            .await,
        )
    }

    /// The client leaves the bootstrap address as soon as it knows the brokers, which may be before
    /// our first question. Then only its error, `HOST:PORT/ID: why`, has the address that a broker
    /// advertises.
    fn unreachable_broker(&self) -> Option<Failure> {
        let (_, error) = lock(&self.client.context().0)
            .clone()
            .filter(|(code, _)| !is_refusal(*code))?;
        let (broker, why) = error.split_once(": ")?;
        let (address, id) = broker.rsplit("://").next()?.rsplit_once('/')?;
        let id = id
            .parse()
            .ok()
            .filter(|_| !self.bootstrap.contains(address))?;
        Some(unreachable(id, address, why))
    }

    /// The layout of a topic. Waits if the topic is unknown, since a new topic takes a moment to
    /// reach every broker.
    pub(super) async fn layout(&self, topic: &str) -> Result<Layout, Failure> {
        let name = topic.to_owned();
        self.ask(&format!("use the topic `{topic}`"), move |client| {
            let metadata = client.fetch_metadata(Some(&name), ATTEMPT)?;
            let topic = metadata.topics().first();
            if let Some(error) = topic.and_then(|topic| topic.error()) {
                return Err(KafkaError::MetadataFetch(error.into()));
            }
            let partitions = topic.map(|topic| topic.partitions()).unwrap_or_default();
            let replicas = partitions
                .iter()
                .map(|partition| partition.replicas().len())
                .min();
            let replicas =
                replicas.ok_or(KafkaError::MetadataFetch(Code::UnknownTopicOrPartition))?;
            let leaders: BTreeMap<_, _> = partitions
                .iter()
                .map(|one| (one.id(), one.leader()))
                .collect();
            Ok(Layout {
                leaders: leaders.into_values().collect(),
                replicas,
            })
        })
        .await
    }

    /// Where each partition has its [`Offset::Beginning`] or [`Offset::End`]. Waits until each has
    /// a leader.
    pub(super) async fn offsets(&self, topic: &str, which: Offset) -> Result<Offsets, Failure> {
        let (name, partitions) = (
            topic.to_owned(),
            0..self.layout(topic).await?.leaders.len() as i32,
        );
        let question =
            move |client: &BaseConsumer<_>| offsets(client, &name, partitions.clone(), which);
        self.ask(&format!("use the topic `{topic}`"), question)
            .await
    }

    pub(super) async fn topics(&self) -> Result<Vec<String>, Failure> {
        self.ask("list the topics", |client| {
            Ok(client
                .fetch_metadata(None, TIMEOUT)?
                .topics()
                .iter()
                .map(|one| one.name().to_owned())
                .collect())
        })
        .await
    }

    /// Each group, and whether it has members.
    pub(super) async fn groups(&self) -> Result<Vec<(String, bool)>, Failure> {
        self.ask("list the groups", |client| {
            let list = client.fetch_group_list(None, TIMEOUT)?;
            Ok(list
                .groups()
                .iter()
                .map(|group| (group.name().to_owned(), group.state() != "Empty"))
                .collect())
        })
        .await
    }
}

fn unreachable(broker: i32, address: &str, why: &str) -> Failure {
    Failure::runtime(format!(
        "broker {broker} advertises {address}, which can't be reached from here: {why}; if it is running, make that address \
         reachable or correct its advertised.listeners"
    ))
}

/// One blocking attempt at [`Probe::offsets`].
pub(super) fn offsets<C: ConsumerContext>(
    client: &impl Consumer<C>,
    topic: &str,
    partitions: impl IntoIterator<Item = i32>,
    which: Offset,
) -> KafkaResult<Offsets> {
    let mut list = TopicPartitionList::new();
    partitions
        .into_iter()
        .try_for_each(|partition| list.add_partition_offset(topic, partition, which))?;
    let list = client.offsets_for_times(list, ATTEMPT)?;
    let offsets =
        list.elements()
            .into_iter()
            .map(|one| match one.error().map(|()| one.offset())? {
                Offset::Offset(offset) => Ok((one.partition(), offset)),
                _ => Err(KafkaError::MetadataFetch(Code::LeaderNotAvailable)),
            });
    offsets.collect()
}

pub(super) struct Admin(Arc<Client<AdminClient<DefaultClientContext>>>);

impl Admin {
    pub(super) fn new(settings: &Settings) -> Result<Self, Failure> {
        Client::new(&settings.config(), DefaultClientContext).map(Self)
    }

    /// Creates a topic. With `is_trial`, only asks whether the topic could be created.
    pub(super) async fn create_topic(
        &self,
        name: &str,
        info: &KafkaInfo,
        is_trial: bool,
    ) -> Result<(), Refusal> {
        let (name, shape) = (name.to_owned(), (info.partitions, info.replication_factor));
        blocking(&self.0, move |admin| {
            create_topic(admin, &name, shape, is_trial)
        })
        .await
    }

    pub(super) async fn delete_topic(&self, name: &str) -> Result<(), Code> {
        match single_result(self.0.delete_topics(&[name], &options()).await) {
            Err(Code::UnknownTopicOrPartition) => Ok(()),
            // The version of the request that librdkafka sends has no error code for disabled
            // deletion.
            Err(Code::InvalidRequest) => Err(Code::TopicDeletionDisabled),
            deleted => deleted,
        }
    }

    /// Deletes a group. Waits a moment for members that are still leaving.
    pub(super) async fn delete_group(&self, name: &str) -> Result<(), Failure> {
        let deadline = Instant::now() + ATTEMPT;
        loop {
            match single_result(self.0.delete_groups(&[name], &options()).await) {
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
        of: ResourceSpecifier<'_>,
    ) -> BTreeMap<String, String> {
        let described = self.0.describe_configs([&of], &options()).await;
        let entries = described
            .into_iter()
            .flatten()
            .flatten()
            .flat_map(|resource| resource.entries);
        entries
            .filter_map(|entry| Some((entry.name, entry.value?)))
            .collect()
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
    results
        .into_iter()
        .try_for_each(|result| result.map(drop).map_err(|(_, code)| code))
}
