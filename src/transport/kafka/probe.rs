//! Asks a cluster about its brokers, topics, offsets and groups. If the cluster doesn't answer, the
//! error explains why.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::join_all;
use rdkafka::consumer::{BaseConsumer, Consumer, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use rdkafka::{ClientContext, Offset, TopicPartitionList};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use super::client::{
    ATTEMPT_TIMEOUT, Client, RETRY_PAUSE, TIMEOUT, advice, blocking, cannot, code_of, is_refusal,
    lock,
};
use super::names::PREFIX;
use super::settings::Settings;
use crate::base::exit::Failure;

/// How long to wait for a stopped broker to disappear from the cluster's metadata. With Kafka's
/// defaults, that takes 9 s.
const DELISTING_TIMEOUT: Duration = Duration::from_secs(12);

/// An offset for each partition.
pub(super) type Offsets = BTreeMap<i32, i64>;

#[derive(Clone)]
struct ConnectionError {
    code: Code,
    reason: String,
}

/// Remembers the latest connection error, because the request that needed the connection reports
/// only a timeout. A permanent error, such as a failed login, is never overwritten.
#[derive(Default)]
struct LastError(Mutex<Option<ConnectionError>>);

impl ClientContext for LastError {
    fn error(&self, error: KafkaError, reason: &str) {
        let code = code_of(&error);
        let mut last = lock(&self.0);
        let was_refused = last.as_ref().is_some_and(|last| is_refusal(last.code));
        if code != Code::AllBrokersDown && !was_refused {
            *last = Some(ConnectionError {
                code,
                reason: reason.replace('\n', " "),
            });
        }
    }
}

impl ConsumerContext for LastError {}

/// A topic's partition leaders and replication factor.
pub(super) struct Layout {
    /// The broker that leads each partition.
    pub(super) leaders: Vec<i32>,
    pub(super) replicas: usize,
}

pub(super) struct ListedGroup {
    pub(super) name: String,
    pub(super) has_members: bool,
}

/// A broker, with the address that it advertises.
struct Broker {
    id: i32,
    host: String,
    port: u16,
}

impl Broker {
    /// Tries a TCP connection to the broker, and returns the broker's id if that succeeds.
    async fn reach(self) -> Result<i32, Failure> {
        let Self { id, host, port } = self;
        let connecting = TcpStream::connect((host.as_str(), port));
        let why = match timeout(2 * ATTEMPT_TIMEOUT, connecting).await {
            Ok(Ok(_)) => return Ok(id),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "no answer".to_owned(),
        };
        Err(cannot_reach(id, &format!("{host}:{port}"), &why))
    }
}

/// A read-only client for querying metadata and offsets.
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

    /// Retries the query `question` until it succeeds or fails permanently, for up to [`TIMEOUT`].
    /// `what` describes the query in errors.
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
            self.poll_errors().await;

            let is_late = Instant::now() >= deadline;
            let what = format!("{what} at {}", self.bootstrap);
            if is_refusal(code) {
                return Err(cannot(&what, code));
            }
            // Don't blame a connection error if the topic is unknown, because a broker did answer.
            let is_unanswered = is_late && code != Code::UnknownTopicOrPartition;
            if let Some(error) = self.last_error()
                && (is_refusal(error.code) || is_unanswered)
            {
                return Err(Failure::runtime(format!(
                    "cannot {what}: {}; {}",
                    error.reason,
                    advice(error.code)
                )));
            }
            if is_late {
                return Err(cannot(&what, code));
            }
        }
    }

    /// Polls the client, so that its error callback updates [`LastError`]. The poll's timeout also
    /// serves as the pause before a retry.
    async fn poll_errors(&self) {
        blocking(
            &self.client,
            |client| while client.poll(RETRY_PAUSE).is_some() {},
        )
        .await;
    }

    fn last_error(&self) -> Option<ConnectionError> {
        lock(&self.client.context().0).clone()
    }

    /// Returns the ids of the brokers. Fails unless every broker accepts connections at its
    /// advertised address.
    pub(super) async fn brokers(&self) -> Result<Vec<i32>, Failure> {
        let deadline = Instant::now() + DELISTING_TIMEOUT;
        loop {
            let reached = self.reach_brokers().await?;
            // If only some brokers are unreachable, they may just have stopped. Retry, because the
            // cluster keeps listing a stopped broker for a while.
            let may_be_down =
                reached.iter().any(Result::is_ok) && reached.iter().any(Result::is_err);
            if !may_be_down || Instant::now() >= deadline {
                return reached.into_iter().collect();
            }
            sleep(ATTEMPT_TIMEOUT).await;
        }
    }

    /// Lists the brokers, and returns the outcome of connecting to each.
    async fn reach_brokers(&self) -> Result<Vec<Result<i32, Failure>>, Failure> {
        let brokers = self
            .ask("reach Kafka", query_brokers)
            .await
            .map_err(|failure| self.unreachable_broker().unwrap_or(failure))?;
        Ok(join_all(brokers.into_iter().map(Broker::reach)).await)
    }

    /// Returns a more specific failure if the latest connection error was about a broker's
    /// advertised address.
    ///
    /// The client stops using the bootstrap address as soon as it knows the brokers, which may be
    /// before our first request. In that case, the advertised address appears only in the client's
    /// error text, `HOST:PORT/ID: why`.
    fn unreachable_broker(&self) -> Option<Failure> {
        let error = self.last_error()?;
        if is_refusal(error.code) {
            return None;
        }

        let (broker, why) = error.reason.split_once(": ")?;
        let without_scheme = broker.rsplit("://").next()?;
        let (address, id) = without_scheme.rsplit_once('/')?;
        let id = id.parse().ok()?;
        if self.bootstrap.contains(address) {
            return None;
        }
        Some(cannot_reach(id, address, why))
    }

    /// The layout of a topic. Waits if the topic is unknown, since a new topic takes a moment to
    /// reach every broker.
    pub(super) async fn layout(&self, topic: &str) -> Result<Layout, Failure> {
        let name = topic.to_owned();
        let what = format!("use the topic `{topic}`");
        self.ask(&what, move |client| query_layout(client, &name))
            .await
    }

    /// Fetches each partition's first or end offset; `which` is [`Offset::Beginning`] or
    /// [`Offset::End`]. Waits until every partition has a leader.
    pub(super) async fn offsets(&self, topic: &str, which: Offset) -> Result<Offsets, Failure> {
        let partition_count = self.layout(topic).await?.leaders.len() as i32;
        let name = topic.to_owned();
        let what = format!("use the topic `{topic}`");
        self.ask(&what, move |client| {
            query_offsets(client, &name, 0..partition_count, which)
        })
        .await
    }

    pub(super) async fn topics(&self) -> Result<Vec<String>, Failure> {
        self.ask("list the topics", query_topics).await
    }

    pub(super) async fn groups(&self) -> Result<Vec<ListedGroup>, Failure> {
        self.ask("list the groups", query_groups).await
    }
}

fn cannot_reach(broker: i32, address: &str, why: &str) -> Failure {
    Failure::runtime(format!(
        "broker {broker} advertises {address}, which can't be reached from here: {why}; if it is \
         running, make that address reachable or correct its advertised.listeners"
    ))
}

/// One blocking attempt to list the brokers.
fn query_brokers(client: &BaseConsumer<LastError>) -> KafkaResult<Vec<Broker>> {
    // The request names a topic, because the answer would otherwise list every topic.
    let metadata = client.fetch_metadata(Some(PREFIX), ATTEMPT_TIMEOUT)?;
    let brokers = metadata.brokers().iter().map(|broker| Broker {
        id: broker.id(),
        host: broker.host().to_owned(),
        port: broker.port() as u16,
    });
    Ok(brokers.collect())
}

/// One blocking attempt at [`Probe::layout`].
fn query_layout(client: &BaseConsumer<LastError>, name: &str) -> KafkaResult<Layout> {
    let unknown_topic = || KafkaError::MetadataFetch(Code::UnknownTopicOrPartition);
    let metadata = client.fetch_metadata(Some(name), ATTEMPT_TIMEOUT)?;
    let topic = metadata.topics().first().ok_or_else(unknown_topic)?;
    if let Some(error) = topic.error() {
        return Err(KafkaError::MetadataFetch(error.into()));
    }

    let partitions = topic.partitions();
    let replicas = partitions
        .iter()
        .map(|partition| partition.replicas().len())
        .min()
        .ok_or_else(unknown_topic)?;
    let leaders: BTreeMap<_, _> = partitions
        .iter()
        .map(|partition| (partition.id(), partition.leader()))
        .collect();
    Ok(Layout {
        leaders: leaders.into_values().collect(),
        replicas,
    })
}

/// One blocking attempt at [`Probe::topics`].
fn query_topics(client: &BaseConsumer<LastError>) -> KafkaResult<Vec<String>> {
    let metadata = client.fetch_metadata(None, TIMEOUT)?;
    let topics = metadata.topics();
    Ok(topics.iter().map(|topic| topic.name().to_owned()).collect())
}

/// One blocking attempt at [`Probe::groups`].
fn query_groups(client: &BaseConsumer<LastError>) -> KafkaResult<Vec<ListedGroup>> {
    let list = client.fetch_group_list(None, TIMEOUT)?;
    let groups = list.groups().iter().map(|group| ListedGroup {
        name: group.name().to_owned(),
        has_members: group.state() != "Empty",
    });
    Ok(groups.collect())
}

/// One blocking attempt at [`Probe::offsets`].
pub(super) fn query_offsets<C: ConsumerContext>(
    client: &impl Consumer<C>,
    topic: &str,
    partitions: impl IntoIterator<Item = i32>,
    which: Offset,
) -> KafkaResult<Offsets> {
    let mut request = TopicPartitionList::new();
    for partition in partitions {
        request.add_partition_offset(topic, partition, which)?;
    }
    let answer = client.offsets_for_times(request, ATTEMPT_TIMEOUT)?;

    let mut offsets = Offsets::new();
    for element in answer.elements() {
        element.error()?;
        let Offset::Offset(offset) = element.offset() else {
            return Err(KafkaError::MetadataFetch(Code::LeaderNotAvailable));
        };
        offsets.insert(element.partition(), offset);
    }
    Ok(offsets)
}
