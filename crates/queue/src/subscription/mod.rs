//! Subscriptions: a consumer acknowledges the messages that it has processed, and the next consumer
//! goes on from there.
//!
//! The state of a subscription is beside the table, in `_s3mq/subscriptions/{name}/`, which Delta
//! readers ignore. `cursor.json` says who consumes and what is acknowledged. It is only written by
//! conditional PUTs, once in an interval, however many messages are acknowledged.
//!
//! **At least once.** A message is delivered until its acknowledgement is saved. After a crash,
//! acknowledgements since the last save are lost, and their messages are delivered again.
//!
//! **One consumer at a time.** The cursor is also a lease, which a consumer checks before each
//! delivery. A consumer that takes over writes the same object, so all later conditional writes of
//! the previous consumer fail. The previous consumer finishes the messages that its handlers have,
//! gets an error and delivers nothing more.
//!
//! **Several consumers** (`shared`, `key_shared`) have an object each and divide the subscription
//! into slots.
//!
//! **What counts as a message.** Cursors and backlogs count bytes and rows alike. They never see
//! rows that a deletion vector marks. A version that `skip_change_commits` passes over counts as
//! acknowledged.
//!
//! `docs/decisions/0013-subscriptions-as-leases.md` has the reasons for this design.
//!
//! Each part imports only from those below it, which a test checks:
//!
//! ```text
//! manage, stats, marks     moving, deleting and watching a subscription from outside
//! consumer                 reads the table, and does what the schedule says
//! dead_letters             adds messages to the dead-letter table, each once
//! ownership                who owns which messages: leases and members
//! binding, directory       finds the subscription's objects, and checks them against the table
//! backlog                  counts the unacknowledged messages
//! delivery                 what is delivered next: one state machine that sends no requests
//! state, messages          what the objects hold; what handlers get
//! cursor, slot             what is acknowledged; how messages are divided
//! ```

mod backlog;
mod binding;
mod consumer;
mod cursor;
mod dead_letters;
mod delivery;
mod directory;
mod export;
mod known_commit;
mod log_fit;
mod manage;
mod marks;
mod messages;
mod ownership;
mod slot;
mod state;
mod stats;

use std::time::Duration;

use crate::consume::options::ConsumerOptions;
pub(crate) use crate::subscription_spec::SubscriptionType;
pub(super) use backlog::count_messages;
pub(crate) use binding::StoredSubscription;
pub use consumer::{Activity, WaitReason};
pub(crate) use consumer::{
    ConsumerProgress, DeliveryStats, Subscription, SubscriptionHandle, TimedWait,
};
pub(crate) use cursor::FailureKind;
pub use delivery::CloseReason;
pub(crate) use delivery::Delivery;
pub(crate) use directory::list_subscriptions;
pub(crate) use export::{StoredObject, export_subscriptions};
pub(crate) use manage::{delete_subscription, seek_position, seek_snapshot, seek_subscription};
pub(super) use marks::{SubscriptionProgress, confirmed_subscriptions, listed_subscriptions};
pub(crate) use messages::Messages;
pub use stats::SubscriptionStats;
pub(crate) use stats::{SubscriptionMonitor, subscription_stats};

/// The options of a subscription.
#[derive(Clone, Debug)]
pub(crate) struct SubscriptionOptions {
    /// The type of the subscription. It can't be changed later.
    pub subscription_type: SubscriptionType,
    /// How the table is read; `start` is where a new subscription begins.
    pub consumer: ConsumerOptions,
    /// How long the messages of a crashed or frozen consumer stay reserved for it.
    pub lease: Duration,
    /// The lease grows up to this length while no message comes.
    pub longest_lease: Duration,
    /// The longest time between two saves of acknowledgements; never more than a third of `lease`.
    pub ack_interval: Duration,
    /// The delay before refused messages are redelivered.
    pub nack_delay: Duration,
    /// If set, `nack_delay` doubles with each delivery up to this limit.
    pub max_backoff: Option<Duration>,
    /// How long a handler may keep a message before it is redelivered; `None` for no limit.
    pub ack_timeout: Option<Duration>,
    /// How often a message is redelivered before it becomes a dead letter; `None` for no limit.
    pub max_redeliveries: Option<u32>,
    /// The limit on gaps between acknowledged messages. Above it, no new messages are delivered.
    pub max_ack_holes: usize,
    /// The most messages in one delivery.
    pub max_entries: usize,
    /// The most bytes in one delivery. A larger message is delivered alone.
    pub max_read_bytes: usize,
}

impl Default for SubscriptionOptions {
    fn default() -> Self {
        Self {
            subscription_type: SubscriptionType::default(),
            consumer: ConsumerOptions::default(),
            lease: Duration::from_secs(3),
            longest_lease: Duration::from_secs(45),
            ack_interval: Duration::from_secs(1),
            nack_delay: Duration::from_secs(1),
            max_backoff: None,
            ack_timeout: None,
            max_redeliveries: None,
            max_ack_holes: 50_000,
            max_entries: 1_000,
            max_read_bytes: 5 << 20,
        }
    }
}
