//! What the `s3mq` command needs beyond the documented API: stamps and counts for the bench, and
//! the calls that administer tables and stores. Any release may change it.

mod deltalake_client;
mod errors;
mod roles;
mod stores;
mod subscriptions;
mod tables;
mod test_tables;

pub use self::deltalake_client::{
    DELTALAKE_CHECKPOINT_INTERVAL, DELTALAKE_MAX_BATCH_BYTES, DeltalakeConsumer, DeltalakeProducer,
};
pub use self::errors::Problem;
pub use self::roles::MakeCheckpoint;
pub(crate) use self::stores::check_reporting;
pub use self::stores::{
    CheckedStore, check_before_cleanup, check_conditions, check_if_match, check_store, connect,
    ensure_bucket, measure_round_trips,
};
pub use self::subscriptions::{Dispatch, Inbox, Monitor, OpenSubscription};
pub use super::preflight::SharedPreflight;
pub use super::producer::PacedProducer;
pub use crate::backup::{BackupDestination, BackupProgress, CopiedTable};
pub use crate::consume::options::ConsumerOptions as ConsumerSettings;
pub use crate::log::ranges::{RANGE_BYTES, ranges_of};
pub use crate::produce::batcher::Batcher;
pub use crate::produce::options::ProducerOptions as ProducerSettings;
pub use crate::retention::preview::{RoundEffects, RoundPreview};
pub use crate::storage::allow_wide_windows;
pub use crate::subscription::SubscriptionOptions as SubscriptionSettings;
pub use crate::table::checkpoint::CheckpointCost;
pub use crate::table::summary::{CommitSummary, FileTotals, QueueSummary, RoundSummary};

/// The page and the metrics with which the roles of a bench answer Prometheus.
pub mod prometheus {
    pub use crate::queue::prometheus::{Kind, Metric, Page, catalog, with_label};
}

/// How text from a user is read, and repeated in messages.
pub mod user_text {
    pub use crate::storage::user_text::{
        ends_with_secret_name, parse_switch, path_warning, printable, redact_address,
        redact_refused, redact_secrets, trim_file_marks,
    };
}
