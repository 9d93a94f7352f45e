//! How Kafka's client or a quota has slowed a run down.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cause::Cause;

/// What slowed a role down, other than the speed of Kafka.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct KafkaLimits {
    /// How long the client kept messages beyond `linger.ms`, in milliseconds: the usual p99 of its
    /// slowest connection. 0 if that is little beside the round trip.
    pub(crate) held_back_ms: u64,
    /// The longest pause that a quota of the cluster imposed, in milliseconds.
    pub(crate) throttled_ms: u64,
    /// The largest sum of such pauses that followed each other on one connection, in milliseconds.
    #[serde(default)]
    pub(crate) throttled_total_ms: u64,
}

impl KafkaLimits {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The limits of two clients together.
    pub(crate) fn merge(self, other: Self) -> Self {
        Self {
            held_back_ms: self.held_back_ms.max(other.held_back_ms),
            throttled_ms: self.throttled_ms.max(other.throttled_ms),
            throttled_total_ms: self.throttled_total_ms.max(other.throttled_total_ms),
        }
    }

    /// The most that these limits can have added to a latency. `held_back_ms` is doubled, because
    /// the client may hold a message longer than usual. A quota's pauses add up, so their total is
    /// used.
    pub(crate) fn max_added_us(&self) -> u64 {
        1_000 * (2 * self.held_back_ms + self.throttled_total_ms)
    }

    /// Whether these limits can explain why a run of `seconds` wasn't sustained.
    pub(crate) fn may_bound_the_rate(&self, seconds: f64) -> bool {
        let throttled_seconds = self.throttled_total_ms as f64 / 1e3;
        self.held_back_ms > 0 || throttled_seconds > seconds / 100.0
    }

    pub(crate) fn client_limit(&self) -> Option<Cause> {
        let held_back_ms = self.held_back_ms;
        (held_back_ms > 0).then_some(Cause::KafkaClient { held_back_ms })
    }

    /// Both limits, in words.
    pub(crate) fn in_words(&self) -> Option<String> {
        match (self.client_limit(), self.quota()) {
            (Some(client), Some(quota)) => Some(format!("{client}, and {quota}")),
            (Some(client), None) => Some(client.to_string()),
            (None, quota) => quota,
        }
    }

    /// The quota, in words.
    pub(crate) fn quota(&self) -> Option<String> {
        if self.throttled_ms == 0 {
            return None;
        }
        Some(format!(
            "a quota throttled s3mq for up to {} ms at a time; raise it to measure the cluster",
            self.throttled_ms
        ))
    }
}
