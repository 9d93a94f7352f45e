//! Helpers for all Kafka clients: creating and closing them, and wording their errors.

use std::fmt;
use std::ops::Deref;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::Duration;

use rdkafka::config::FromClientConfigAndContext;
use rdkafka::error::{KafkaError, RDKafkaErrorCode as Code};
use rdkafka::{ClientConfig, ClientContext};

use crate::base::exit::Failure;

/// How long to wait for the answer to any request, except for the delivery of a message.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);
/// How long one attempt at a request may take.
pub(super) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(50);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Wraps a client so that dropping it blocks for at most [`CLOSE_TIMEOUT`]. librdkafka itself may
/// wait a minute for a broker that hangs.
pub(super) struct Client<T: Send + 'static>(Option<T>);

impl<T: Send + 'static> Client<T> {
    pub(super) fn new<C: ClientContext>(
        config: &ClientConfig,
        context: C,
    ) -> Result<Arc<Self>, Failure>
    where
        T: FromClientConfigAndContext<C>,
    {
        let why = match config.create_with_context(context) {
            Ok(client) => return Ok(Arc::new(Self(Some(client)))),
            // Leave out the property's value, which may be secret.
            Err(KafkaError::ClientConfig(_, why, ..) | KafkaError::ClientCreation(why)) => why,
            Err(error) => error.to_string(),
        };
        Err(Failure::usage(format!(
            "{why}; correct --kafka-config or --kafka-properties"
        )))
    }
}

impl<T: Send + 'static> Deref for Client<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0
            .as_ref()
            .unwrap_or_else(|| unreachable!("only `drop` takes the client"))
    }
}

impl<T: Send + 'static> Drop for Client<T> {
    fn drop(&mut self) {
        let client = self.0.take();
        let (closed_sender, closed) = mpsc::channel::<()>();
        std::thread::spawn(move || {
            drop(client);
            // Dropping the sender ends the wait below.
            drop(closed_sender);
        });
        let _ = closed.recv_timeout(CLOSE_TIMEOUT);
    }
}

/// Closes the clients in parallel, since each takes a moment.
pub(super) fn close_all<C: Send>(clients: &mut Vec<C>) {
    std::thread::scope(|scope| {
        for client in clients.drain(..) {
            scope.spawn(move || drop(client));
        }
    });
}

/// Runs a client's blocking call on tokio's pool of blocking threads.
pub(super) async fn blocking<C: Send + Sync + 'static, T: Send + 'static>(
    client: &Arc<C>,
    call: impl FnOnce(&C) -> T + Send + 'static,
) -> T {
    let client = client.clone();
    let task = tokio::task::spawn_blocking(move || call(&client));
    task.await
        .unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(super) fn code_of(error: &KafkaError) -> Code {
    match error {
        KafkaError::AdminOp(code) => *code,
        error => error.rdkafka_error_code().unwrap_or(Code::Fail),
    }
}

/// Whether the error is permanent, so that a retry can't help.
pub(super) fn is_refusal(code: Code) -> bool {
    matches!(
        code,
        Code::Authentication
            | Code::SSL
            | Code::Fatal
            | Code::TopicAuthorizationFailed
            | Code::GroupAuthorizationFailed
            | Code::ClusterAuthorizationFailed
            | Code::InvalidSessionTimeout
            | Code::InconsistentGroupProtocol
    )
}

/// An error code, with the broker's error message if the broker sent one.
pub(super) struct Refusal {
    pub(super) code: Code,
    pub(super) message: String,
}

impl From<Code> for Refusal {
    fn from(code: Code) -> Self {
        Self {
            code,
            message: String::new(),
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { code, message } = self;
        // If the broker sent no message, librdkafka fills in the code's description. Don't print
        // that twice.
        if code.to_string().contains(message) {
            code.fmt(f)
        } else {
            write!(f, "{code}: \"{message}\"")
        }
    }
}

/// Builds the error "cannot {what}: ...", with advice for the user.
pub(super) fn cannot(what: &str, refusal: impl Into<Refusal>) -> Failure {
    let refusal = refusal.into();
    Failure::runtime(format!(
        "cannot {what}: {refusal}; {}",
        advice(refusal.code)
    ))
}

/// Returns advice on how to fix the error with this code.
pub(super) fn advice(code: Code) -> &'static str {
    match code {
        Code::Authentication => "check sasl.mechanism, sasl.username and sasl.password",
        Code::SSL => "check security.protocol, and give the broker's CA as ssl.ca.location",
        Code::TopicAuthorizationFailed | Code::ClusterAuthorizationFailed => {
            "ask for the permission, or name a topic that you may read and write with --kafka-topic"
        }
        Code::PolicyViolation => {
            "give the --kafka-partitions and --kafka-replication-factor that the cluster allows, \
             or a --kafka-topic"
        }
        Code::InvalidPartitions => "give fewer --kafka-partitions",
        Code::TopicDeletionDisabled => "the cluster has delete.topic.enable=false",
        Code::GroupAuthorizationFailed | Code::InconsistentGroupProtocol => {
            "give a --subscription that you may use, and that no other program uses"
        }
        Code::UnknownTopicOrPartition | Code::UnknownTopic => {
            "give an existing topic as --kafka-topic"
        }
        Code::MessageSizeTooLarge | Code::MessageBatchTooLarge => {
            "a message must fit the client's message.max.bytes and queue.buffering.max.kbytes \
             (--kafka-config), and a batch (batch.size) the topic's max.message.bytes"
        }
        Code::InvalidReplicationFactor | Code::NotEnoughReplicas => {
            "--kafka-replication-factor must be between min.insync.replicas and the number of \
             brokers"
        }
        Code::InvalidRecord | Code::InvalidDifferentRecord => {
            "use a topic that isn't compacted and has no schema"
        }
        Code::InvalidSessionTimeout => "give a session.timeout.ms that the broker allows",
        Code::MessageTimedOut => "check the brokers and min.insync.replicas",
        // Codes below `Unknown` (-1) come from librdkafka itself, and not from a broker.
        code if (code as i32) < Code::Unknown as i32 => {
            "check the brokers, --kafka-bootstrap and security.protocol"
        }
        _ => "the broker's log may say more",
    }
}
