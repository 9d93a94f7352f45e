//! What a bench needs beyond the documented API: stamps, paced batches, and the rules from which it
//! predicts a bill. Its producers and consumers are opened with the public builders, which have a
//! few hidden methods for that. Any release may change all of this.

mod consumers;
mod ended_streams;
mod subscriptions;

pub use super::producer::PacedProducer;
pub use super::prometheus::{Metric, Page, catalog};
pub use crate::consume::discovery::Poll;
pub use crate::consume::received::LostFile;
pub use crate::data::batch::Batch;
pub use crate::data::columns::OptionalColumn;
pub use crate::data::parquet_file::DataFormat;
pub use crate::data::stamps::{ProducerStamps, Stamps};
pub use crate::log::entry::{EndOfStream, ProducerEpoch};
pub use crate::log::lake::Discovery;
pub use crate::produce::batcher::Batcher;
pub use crate::produce::cadence::Cadence;
pub use crate::produce::group_commit::membership::GroupRule;
pub use crate::produce::notice::{CheckpointOutcome, Notice};
pub use crate::produce::preload::PreloadOptions;
pub use crate::produce::progress::Appended;
pub use crate::subscription::Activity;
pub use crate::table::checkpoint::CheckpointCost;

/// What a consumer that measures receives.
pub type Received = crate::consume::received::Received<super::MessageBatch>;
