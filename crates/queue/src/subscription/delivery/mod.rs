//! Decides which messages are delivered next. [`DeliverySchedule`] is a state machine that sends no
//! requests and never waits. Its inputs are reads, acknowledgements, refusals and slot assignments.
//! Its output is the consumer's next [`DeliveryStep`].
//!
//! ```text
//!           parked for its key
//!                  ▲▼
//! read ▶ unsent ▶ chosen ▶ with a handler ▶ acknowledged, or a dead letter
//!                   ▲            ▼
//!                 waiting for redelivery
//! ```
//!
//! A message is *dispatched* when it leaves `unsent`, and *delivered* when a handler gets it. A
//! *run* is a series of consecutive messages of one slot.
//!
//! Redelivery, backoff and the order of keys affect each other, so only `schedule` moves messages
//! between these states. The other files have the queues in which messages wait, and the rules for
//! attempts. Reading the table, saving the cursors and adding dead letters are left to the
//! consumer.

mod ages;
mod attempts;
mod inherited;
mod key_order;
mod redelivery;
mod schedule;
mod slots;
mod stuck;
mod suspicion;
#[cfg(test)]
mod tests;
mod unsent;
mod window_files;

pub use attempts::CloseReason;
pub(super) use schedule::{DeliverySchedule, DeliveryStep, MAX_DEAD_LETTERS};
pub(crate) use unsent::Delivery;
