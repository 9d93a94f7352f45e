//! The name and the type of a subscription.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// The name of a subscription: up to 100 letters, digits, `-`, `_` and `.`.
#[derive(
    Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(try_from = "String")]
pub struct SubscriptionName(String);

impl FromStr for SubscriptionName {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        let is_valid =
            (1..=100).contains(&name.len()) && name.chars().all(is_plain) && !name.starts_with('.');
        if !is_valid {
            return Err(
                "must be up to 100 letters, digits, `-`, `_` and `.`, and not begin with a dot"
                    .to_owned(),
            );
        }
        Ok(Self(name.to_owned()))
    }
}

impl TryFrom<String> for SubscriptionName {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        name.parse()
    }
}

impl fmt::Display for SubscriptionName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Who gets the messages of a subscription.
///
/// ```no_run
/// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
/// use s3mq_queue::SubscriptionType;
///
/// // Each worker that opens this subscription gets a share of the messages.
/// let billing = queue.subscription("billing").subscription_type(SubscriptionType::Shared);
/// let worker = billing.open().await?;
/// # Ok(()) }
/// ```
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    Serialize,
    Deserialize,
    strum::Display,
    schemars::JsonSchema,
)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
#[cfg_attr(feature = "clap", value(rename_all = "snake_case"))]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
#[schemars(description = "Who gets the messages of a subscription.")]
pub enum SubscriptionType {
    /// One consumer, in order; a second one is refused
    #[default]
    Exclusive,
    /// One consumer, in order; others wait to take over
    Failover,
    /// All consumers, each some of the data files
    Shared,
    /// All consumers, each some of the keys, in order for each key
    #[cfg_attr(feature = "clap", value(alias = "key-shared"))]
    KeyShared,
}

impl SubscriptionType {
    /// Whether several consumers get messages at the same time.
    pub fn has_members(self) -> bool {
        matches!(self, Self::Shared | Self::KeyShared)
    }
}
