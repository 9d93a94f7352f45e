//! The flags that several commands share. Their validated values are used for the run and written
//! to `{rate}.json`.

use s3mq_queue::command::ConsumerSettings;
use s3mq_queue::{ConsumerOptions, Lake, SubscriptionName, SubscriptionOptions};

pub use super::flags::{PercentileArgs, RunArgs};
pub use crate::model::config::*;

/// The settings for consuming a subscription.
#[derive(Clone, Debug)]
pub struct SubscriptionConfig {
    /// The subscription.
    pub name: SubscriptionName,
    /// How the subscription is consumed.
    pub options: SubscriptionOptions,
    /// How many handlers there are.
    pub receivers: usize,
    /// The capacity of each handler's queue, in messages.
    pub receiver_queue_size: usize,
    /// How long a handler works on a message.
    pub work_time: WorkTime,
    /// The fraction of messages that a handler nacks.
    pub nack_rate: f64,
}

impl SubscriptionConfig {
    /// Converts this public configuration to the private settings of a consumer of `lake`.
    pub(super) fn into_settings(self, lake: &Lake) -> Subscribed {
        let Self {
            name,
            options,
            receivers,
            receiver_queue_size,
            work_time,
            nack_rate,
        } = self;
        Subscribed {
            name,
            options: (options, lake).into(),
            receivers,
            receiver_queue_size,
            work_time,
            nack_rate,
        }
    }
}

impl SubscriptionArgs {
    /// The settings for a consumer of the subscription; `None` without a subscription.
    pub fn subscribed(&self, consumer: ConsumerOptions) -> Option<SubscriptionConfig> {
        let Subscribed {
            name,
            options,
            receivers,
            receiver_queue_size,
            work_time,
            nack_rate,
        } = self.settings(ConsumerSettings::default())?;
        let options = SubscriptionOptions {
            consumer,
            subscription_type: options.subscription_type,
            lease: options.lease,
            ack_interval: options.ack_interval,
            nack_delay: options.nack_delay,
            ack_timeout: options.ack_timeout,
            max_redeliveries: options.max_redeliveries,
            max_ack_holes: options.max_ack_holes,
            max_entries: options.max_entries,
            max_read_bytes: options.max_read_bytes,
        };
        Some(SubscriptionConfig {
            name,
            options,
            receivers,
            receiver_queue_size,
            work_time,
            nack_rate,
        })
    }
}
