//! The calls with which the `s3mq` command administers tables and stores. Any release may change
//! them.

mod errors;
mod monitor;
pub mod s3;
mod tables;
mod test_tables;

pub use self::errors::Problem;
pub use self::monitor::Monitor;
pub use super::error::Loss;
pub use super::producer::Unconfirmed;
pub use super::producer_builder::MakeCheckpoint;
pub use crate::backup::{BackupDestination, BackupProgress, CopiedTable};
pub use crate::error::Foreign;
pub use crate::lease::Lease;
pub use crate::retention::RetentionOptions;
pub use crate::retention::preview::RoundEffects;
pub use crate::subscription::SubscriptionStats;
pub use crate::table::checkpoint::CheckpointOptions;
pub use crate::table::summary::{CommitSummary, FileTotals, QueueSummary};
