//! The causes of a verdict. The verdict itself, with its reasons in words, is derived from them.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use strum::EnumDiscriminants;

use super::bandwidth::{BandwidthLimit, ClientLimit};
use super::lease::{LeaseLoss, LeaseLossCause};
use super::result::{Outcome, StepReport, Verdict};
use crate::base::units::grouped;
use crate::spec::client::Client;
use crate::spec::duration_flag;

/// A run of this many times its median latency can tell a steady latency from a growing backlog.
const TOO_SHORT_FACTOR: f64 = 10.0;

/// Why a rate isn't sustained, or why s3mq may have limited its figures. The variants are in the
/// order of their rank.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema, EnumDiscriminants)]
#[serde(tag = "cause", rename_all = "snake_case")]
#[strum_discriminants(name(Rank), derive(PartialOrd, Ord), vis(pub(crate)))]
pub(crate) enum Cause {
    /// Transfers took longer than the schedule of their messages.
    Bandwidth { limit: BandwidthLimit },
    /// A consumer lost its lease, and ended early.
    LostLease { process: String, loss: LeaseLoss },
    /// The paused consumer never caught up. The latencies leave out these `messages`.
    NeverCaughtUp { messages: u64 },
    /// Committed messages were lost, unreadable, duplicated or reordered.
    Loss {
        has_only_duplicates: bool,
        subscriptions: Vec<String>,
    },
    /// The producers sent fewer messages a second than they should.
    Shortfall { achieved: f64, target: f64 },
    /// The latency rises by `slope` ± `margin` seconds every second.
    GrowingBacklog { slope: f64, margin: Option<f64> },
    /// A consumer was far behind when the producers ended.
    Lag { seconds: f64, max_seconds: f64 },
    /// The median latency spans most of the run.
    TooShort { p50_seconds: f64, run_seconds: f64 },
    /// These consumers had not caught up by the drain deadline.
    Undrained { processes: Vec<String> },
    /// A role that ran the deltalake library used this `share` of a core.
    BusyLibrary { process: String, share: f64 },
    /// The measuring machine may have been the bottleneck.
    Machine(MachineSign),
    /// Kafka's client kept messages beyond `linger.ms`.
    KafkaClient { held_back_ms: u64 },
    /// s3mq reached a limit of its own.
    Client { limit: ClientLimit },
    /// A reason of an older result, which stored only words.
    #[serde(skip)]
    Recorded { reason: String },
}

/// A sign that the measuring machine was overloaded.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "sign", rename_all = "snake_case")]
pub(crate) enum MachineSign {
    /// A process used this `share` of a core.
    BusyCore { process: String, share: f64 },
    /// A producer sent late, although it didn't wait for the store.
    LatePacer { process: String, p99_us: u64 },
    /// A process was throttled in this `share` of the periods of its CPU quota.
    Throttled {
        process: String,
        share: f64,
        quota: f64,
    },
    /// The bench's own process stood still.
    BenchPaused { seconds: f64 },
    /// A producer or a consumer stood still.
    Paused { process: String, seconds: f64 },
}

impl Cause {
    /// The best outcome that a run with this cause can have.
    fn outcome(&self) -> Outcome {
        match self {
            Self::Loss { .. } => Outcome::Lossy,
            Self::Undrained { .. } => Outcome::Collapsed,
            Self::Bandwidth { .. }
            | Self::LostLease { .. }
            | Self::NeverCaughtUp { .. }
            | Self::Shortfall { .. }
            | Self::GrowingBacklog { .. }
            | Self::Lag { .. }
            | Self::TooShort { .. } => Outcome::Degrading,
            Self::BusyLibrary { .. }
            | Self::Machine(_)
            | Self::KafkaClient { .. }
            | Self::Client { .. }
            | Self::Recorded { .. } => Outcome::Sustained,
        }
    }

    /// Whether the cause lies in s3mq or its machine.
    fn is_in_harness(&self) -> bool {
        match self {
            Self::LostLease { loss, .. } => loss.cause == LeaseLossCause::NotScheduled,
            Self::Machine(_) | Self::KafkaClient { .. } | Self::Client { .. } => true,
            _ => false,
        }
    }
}

/// Reads a list of causes. If a later release has added one, the list is empty, and the result is
/// read by its reasons like an older one.
pub(super) fn known_causes<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<Cause>, D::Error> {
    let json = serde_json::Value::deserialize(deserializer)?;
    Ok(serde_json::from_value(json).unwrap_or_default())
}

impl Verdict {
    pub(crate) fn from_causes(causes: &[Cause]) -> Self {
        let worst = [Outcome::Lossy, Outcome::Collapsed, Outcome::Degrading]
            .into_iter()
            .find(|&outcome| causes.iter().any(|cause| cause.outcome() == outcome));
        Self {
            outcome: worst.unwrap_or(Outcome::Sustained),
            harness_bound: causes.iter().any(Cause::is_in_harness),
            reasons: causes.iter().map(Cause::to_string).collect(),
        }
    }
}

impl StepReport {
    /// Adds a cause at its rank, and derives the verdict again.
    pub(crate) fn add_cause(&mut self, cause: Cause) {
        self.causes.push(cause);
        self.causes.sort_by_key(|cause| Rank::from(cause));
        self.verdict = Verdict::from_causes(&self.causes);
    }

    /// Why the rate isn't sustained, in the form that `search.csv` stores; `None` if it is.
    pub(crate) fn stored_failure(&self) -> Option<String> {
        if self.verdict.outcome == Outcome::Sustained {
            return None;
        }
        let mut remarks = Vec::new();
        if self.producer.interrupted {
            remarks.push(format!("partial, {:.0} s", self.producer.sending_seconds));
        } else if self.tentative {
            remarks.push("tentative".to_owned());
        }
        if self.verdict.harness_bound {
            let remark = match self.client {
                Some(Client::S3mq) | None => "slow client",
                Some(Client::Deltalake) => "slow machine",
            };
            remarks.push(remark.to_owned());
        }

        let mut text = format!("it is {}", <&str>::from(self.verdict.outcome));
        if !remarks.is_empty() {
            text += &format!(" ({})", remarks.join(", "));
        }
        if let Some(reason) = self.verdict.reasons.first() {
            text += &format!(": {reason}");
        }
        Some(text)
    }
}

/// Formats the cause as a clause.
impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bandwidth { limit } => write!(f, "{limit}"),
            Self::LostLease { process, loss } => write!(f, "the {process} {loss}"),
            Self::NeverCaughtUp { messages } => write!(
                f,
                "the paused consumer never caught up, so the latencies leave out its last {} messages",
                grouped(*messages)
            ),
            Self::Loss {
                has_only_duplicates,
                subscriptions,
            } => {
                let fault = if *has_only_duplicates {
                    "came more than once"
                } else {
                    "did not come through whole"
                };
                write!(f, "committed messages {fault}")?;
                match subscriptions.as_slice() {
                    [] => Ok(()),
                    [name] => write!(f, " to the subscription `{name}`"),
                    names => write!(f, " to the subscriptions `{}`", names.join("`, `")),
                }
            }
            Self::Shortfall { achieved, target } => {
                let percent = 100.0 * achieved / target;
                write!(
                    f,
                    "achieved {achieved:.1} a second, {percent:.1} % of the target"
                )
            }
            Self::GrowingBacklog { slope, margin } => {
                write!(
                    f,
                    "the backlog grows: the latency rises by {:.0}",
                    1e3 * slope
                )?;
                if let Some(margin) = margin {
                    write!(f, " ± {:.0}", 1e3 * margin)?;
                }
                let percent = 100.0 / (1.0 + slope);
                write!(
                    f,
                    " ms a second, so messages arrive at {percent:.0} % of the rate"
                )
            }
            Self::Lag {
                seconds,
                max_seconds,
            } => write!(
                f,
                "at the end of sending the consumer was {seconds:.2} s behind, more than \
                 {max_seconds:.2} s"
            ),
            Self::TooShort {
                p50_seconds,
                run_seconds,
            } => write!(
                f,
                "with a p50 of {p50_seconds:.1} s, a run of {run_seconds:.1} s doesn't show that \
                 the rate is sustained; try {}",
                duration_flag(TOO_SHORT_FACTOR * p50_seconds)
            ),
            Self::Undrained { processes } => write!(
                f,
                "the {} had not caught up within --drain-timeout-seconds",
                processes.join(", the ")
            ),
            Self::BusyLibrary { process, share } => write!(
                f,
                "with deltalake, the {process} used {:.0} % of a core",
                100.0 * share
            ),
            Self::Machine(sign) => write!(f, "{sign}"),
            Self::KafkaClient { held_back_ms } => write!(
                f,
                "s3mq's client, librdkafka, held messages back for {held_back_ms} ms \
                 (docs/kafka.md#limits)"
            ),
            Self::Client { limit } => write!(f, "{limit}"),
            Self::Recorded { reason } => f.write_str(reason),
        }
    }
}

impl MachineSign {
    /// The role that showed the sign; `None` for the bench itself.
    pub(crate) fn process(&self) -> Option<&str> {
        match self {
            Self::BusyCore { process, .. }
            | Self::LatePacer { process, .. }
            | Self::Throttled { process, .. }
            | Self::Paused { process, .. } => Some(process),
            Self::BenchPaused { .. } => None,
        }
    }
}

impl fmt::Display for MachineSign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BusyCore { process, share } => {
                write!(f, "the {process} used {:.0} % of a core", 100.0 * share)
            }
            Self::LatePacer { process, p99_us } => write!(
                f,
                "the {process} sent {:.1} ms late (p99), without waiting for the store",
                *p99_us as f64 / 1e3
            ),
            Self::Throttled {
                process,
                share,
                quota,
            } => write!(
                f,
                "the {process} was throttled in {:.0} % of the periods of its quota of {quota:.2} \
                 processors",
                100.0 * share
            ),
            Self::BenchPaused { seconds } => write!(
                f,
                "the bench itself stood still for {seconds:.1} s, and an embedded store with it"
            ),
            Self::Paused { process, seconds } => {
                write!(f, "the {process} stood still for {seconds:.1} s")
            }
        }
    }
}
