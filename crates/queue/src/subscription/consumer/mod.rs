//! A consumer of a subscription: reads the table, and delivers messages as its schedule says.
//!
//! A consumer delivers only while it holds its lease, and receiving is cancel safe. `open` takes
//! the lease, and `run` carries out the schedule's steps. Handlers acknowledge through `handle`.
//! `progress` and `blocked` say why nothing is delivered.
//!
//! The module `delivery` chooses the next messages, and `ownership` assigns slots to the consumer.

mod blocked;
mod handle;
mod open;
mod progress;
mod run;
mod table_reader;

pub(crate) use handle::{DeliveryStats, SubscriptionHandle};
pub use progress::{Activity, WaitReason};
pub(crate) use progress::{ConsumerProgress, TimedWait};
pub(crate) use run::Subscription;
