//! A consumer of a subscription: reads the table, and dispatches messages to handlers as its
//! schedule says.

mod blocked;
mod handle;
mod open;
mod progress;
mod receivers;
mod run;
mod table_reader;

pub(crate) use handle::Deliveries;
pub use handle::SubscriptionHandle;
pub use progress::{Activity, WaitReason};
pub(crate) use progress::{Progress, TimedWait};
pub(crate) use receivers::{Dispatcher, Receiver};
pub(crate) use run::Subscription;
