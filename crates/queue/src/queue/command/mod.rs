//! What the `s3mq` command needs beyond the documented API: stamps and counts for the bench, and
//! the calls that administer tables and stores. Any release may change it.

mod consumers;
mod deltalake_client;
mod ended_streams;
mod errors;
mod monitor;
mod stores;
mod subscriptions;
mod tables;
mod test_tables;

pub use self::deltalake_client::{DELTALAKE_MAX_BATCH_BYTES, DeltalakeConsumer, DeltalakeProducer};
pub use self::errors::Problem;
pub use self::stores::{
    CheckedStore, check_before_cleanup, check_conditions, check_if_match, check_store, connect,
    ensure_bucket, measure_round_trips,
};
pub use super::preflight::SharedPreflight;
pub use super::producer::{PacedProducer, Unconfirmed};
pub use super::producer_builder::MakeCheckpoint;
pub use crate::backup::{BackupDestination, BackupProgress, CopiedTable};
pub use crate::consume::discovery::Poll;
pub use crate::consume::received::LostFile;
pub use crate::data::batch::Batch;
pub use crate::data::columns::OptionalColumn;
pub use crate::data::parquet_file::DataFormat;
pub use crate::data::stamps::{ProducerStamps, Stamps};
pub use crate::error::Foreign;
pub use crate::lease::Lease;
pub use crate::log::entry::{EndOfStream, ProducerEpoch};
pub use crate::log::lake::Discovery;
pub use crate::produce::batcher::Batcher;
pub use crate::produce::cadence::Cadence;
pub use crate::produce::group_commit::membership::GroupRule;
pub use crate::produce::notice::{CheckpointOutcome, Notice};
pub use crate::produce::preload::PreloadOptions;
pub use crate::produce::progress::Appended;
pub use crate::retention::RetentionOptions;
pub use crate::retention::preview::RoundEffects;
pub use crate::storage::allow_wide_windows;
pub use crate::subscription::{Activity, SubscriptionStats};
pub use crate::table::checkpoint::{CheckpointCost, CheckpointOptions};
pub use crate::table::summary::{CommitSummary, FileTotals, QueueSummary};
pub use deltalake_core::crate_version as deltalake_version;

/// What a consumer that measures receives.
pub type Received = crate::consume::received::Received<crate::MessageBatch>;

/// The page and the metrics with which the roles of a bench answer Prometheus.
pub mod prometheus {
    pub use crate::queue::prometheus::{Metric, Page, catalog};
}

/// How text from a user is read, and repeated in messages.
pub mod user_text {
    pub use crate::storage::user_text::{
        ends_with_secret_name, parse_switch, path_warning, printable, redact_address,
        redact_refused, redact_secrets, trim_file_marks,
    };
}
