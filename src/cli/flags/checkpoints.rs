//! The flag for a producer's checkpoints.

use clap::Args;

use crate::base::units::count;
use crate::spec::client::Client;
use crate::spec::setting::{Setting, SettingArg};

#[derive(Clone, Debug, Args)]
pub(crate) struct CheckpointArgs {
    /// Write a checkpoint after this many versions, or after 5 % of the table's versions if that is
    /// more. 0 disables checkpoints. They are written in the background. The client deltalake
    /// writes one at exactly this interval
    #[arg(
        long,
        setting = Setting::CheckpointInterval,
        value_name = "VERSIONS",
        value_parser = count::<u64>(0..)
    )]
    pub(crate) checkpoint_interval: Option<u64>,
}

impl CheckpointArgs {
    pub(crate) fn interval_or_default(&self, client: Client) -> u64 {
        self.checkpoint_interval
            .unwrap_or(client.default_checkpoint_interval())
    }
}
