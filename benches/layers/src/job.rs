//! The job that a layer carries out in a run, and the outcome.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::RemoteHandle;
use serde::{Deserialize, Serialize};

use super::args::Args;
use s3mq::cli::Failure;
use s3mq::layers::Exit;
use s3mq::layers::LatencySummary;
use s3mq_clock::Anchor;
use s3mq_queue::{ConsumerBuilder, Queue};

/// A reader that receives nothing for this long fails, since messages must have been lost.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The batches that each layer may have in flight to the store, as the queue's producer has at
/// first.
const MAX_INFLIGHT_BATCHES: usize = 4;
/// The bytes that each layer's reader may prefetch, as the queue's consumer may at first.
const MAX_INFLIGHT_BYTES: usize = 64 << 20;

/// What carries the messages, from the lowest layer up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "snake_case")]
#[value(rename_all = "snake_case")]
pub(super) enum Layer {
    /// A plain loop over the AWS SDK, which only `just layers` optimizes.
    RawSdk,
    /// The same loop over `object_store`, the client that the queue uses.
    Raw,
    /// The same loop over the queue's append and tail.
    Queue,
    /// The producer and the consumer role.
    Service,
    /// The queue's loop, with a reader that has an exclusive subscription and acknowledges every
    /// batch.
    Exclusive,
    /// Like `Exclusive`, but with a key-shared subscription. Each message has one of 64 keys.
    KeyShared,
    /// A `Queue` with an exclusive subscription, and one `send`, `receive` and `ack` for each
    /// message.
    SingleCalls,
}

impl Layer {
    pub(super) const COUNT: usize = 7;
    pub(super) const ALL: [Self; Self::COUNT] = [
        Self::RawSdk,
        Self::Raw,
        Self::Queue,
        Self::Service,
        Self::Exclusive,
        Self::KeyShared,
        Self::SingleCalls,
    ];

    /// Whether this build can measure the layer fairly. `RawSdk` needs an optimized AWS SDK, which
    /// only a build with `optimized.toml` has.
    pub(super) fn has_figures(self) -> bool {
        self != Self::RawSdk || option_env!("S3MQ_BUILD_OPTIMIZED_SDK").is_some()
    }

    /// The layer's name in results and prefixes.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::RawSdk => "raw_sdk",
            Self::Raw => "raw",
            Self::Queue => "queue",
            Self::Service => "service",
            Self::Exclusive => "exclusive",
            Self::KeyShared => "key_shared",
            Self::SingleCalls => "single_calls",
        }
    }
}

/// When the messages of a job are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Load {
    /// Messages are sent as fast as the layer takes them, to measure throughput.
    Flood,
    /// Messages are due at a fixed rate, to measure latency.
    Paced,
}

impl Load {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Flood => "flood",
            Self::Paced => "paced",
        }
    }
}

/// The workload of one run: how many messages a layer must send and receive, and at what pace.
#[derive(Clone, Debug)]
pub(super) struct Job {
    pub(super) args: Arc<Args>,
    pub(super) load: Load,
    /// The total number of messages.
    pub(super) messages: u64,
    pub(super) anchor: Anchor,
}

impl Job {
    pub(super) fn is_paced(&self) -> bool {
        self.load == Load::Paced
    }

    pub(super) fn message_bytes(&self) -> usize {
        self.args.message.bytes()
    }

    /// The number of messages in a full batch.
    pub(super) fn batch_messages(&self) -> u64 {
        match self.load {
            Load::Flood => self.args.batch_messages,
            Load::Paced => (self.args.messages_per_interval().round() as u64).max(1),
        }
    }

    /// The total size of the messages in a full batch.
    pub(super) fn batch_bytes(&self) -> usize {
        self.batch_messages() as usize * self.message_bytes()
    }

    /// The maximum number of batches in flight to the store, the same as in the queue.
    pub(super) fn max_inflight(&self) -> usize {
        MAX_INFLIGHT_BATCHES
    }

    /// The maximum number of batches that the raw reader prefetches, derived from the prefetch
    /// limits of the queue's consumer.
    pub(super) fn max_ahead(&self) -> usize {
        let by_messages =
            ConsumerBuilder::DEFAULT_MAX_INFLIGHT_MESSAGES / self.batch_messages() as usize;
        let by_bytes = MAX_INFLIGHT_BYTES / self.batch_bytes().max(1);
        by_messages.min(by_bytes).clamp(1, 256)
    }

    pub(super) fn consumer(&self, queue: &Queue) -> ConsumerBuilder {
        queue
            .consumer()
            .poll_interval(self.args.poll_interval())
            .max_inflight_bytes(MAX_INFLIGHT_BYTES)
            .stamps(self.anchor.clone())
    }
}

/// The figures of a layer's run, measured from the first delivery until the last message is read.
/// The first batch only starts the clock, and isn't counted.
#[derive(Debug)]
pub(super) struct Outcome {
    pub(super) seconds: f64,
    pub(super) messages_per_second: f64,
    pub(super) cpu_us_per_message: f64,
    /// The time from when a message is due until it is read. Only a paced job has a latency.
    pub(super) latency: Option<LatencySummary>,
}

/// The failure of a run that didn't deliver exactly what was sent, and so has no figures.
pub(super) fn incomplete(detail: impl Display) -> Failure {
    Failure {
        exit: Exit::Lossy,
        message: format!("it did not deliver what was sent: {detail}"),
    }
}

/// The failure of a reader that has received nothing for [`IDLE_TIMEOUT`].
pub(super) fn idle_failure() -> Failure {
    incomplete("nothing came any more")
}

/// Spawns a task that is cancelled when its handle is dropped.
pub(super) fn spawn<T: Send + 'static>(
    work: impl Future<Output = T> + Send + 'static,
) -> RemoteHandle<T> {
    let (task, handle) = work.remote_handle();
    tokio::spawn(task);
    handle
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A job for tests, with these arguments and this number of messages.
    pub(crate) fn job(load: Load, messages: u64, arguments: &str) -> Job {
        let arguments = ["s3mq-layers"]
            .into_iter()
            .chain(arguments.split_whitespace());
        let args = Arc::new(clap::Parser::parse_from(arguments));
        Job {
            args,
            load,
            messages,
            anchor: Anchor::now(),
        }
    }

    #[test]
    fn raw_readers_fetch_ahead_as_the_queues_bounds_let_it() {
        for (batch_messages, message_size, ahead) in [
            // By messages.
            (100_000, 17, 20),
            // By bytes.
            (1_000, 1 << 20, 1),
            (64, 1 << 10, 256),
            (1_024, 1 << 10, 64),
            // A batch above either bound is fetched alone.
            (3_000_000, 17, 1),
        ] {
            let arguments =
                format!("--batch-messages {batch_messages} --message-size {message_size}");
            assert_eq!(
                job(Load::Flood, 1, &arguments).max_ahead(),
                ahead,
                "{arguments}"
            );
        }
    }

    #[test]
    fn a_paced_batch_is_what_is_due_in_an_interval() {
        let paced = |rate| {
            job(
                Load::Paced,
                1,
                &format!("--autocommit-duration-ms 20 --rate {rate}"),
            )
            .batch_messages()
        };

        assert_eq!(paced("10000"), 200);
        assert_eq!(paced("0.1"), 1);
    }
}
