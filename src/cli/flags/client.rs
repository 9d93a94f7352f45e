//! The flag that chooses the client of a Delta table.

use clap::Args;

use crate::spec::client::Client;
use crate::spec::setting::{Setting, SettingArg};

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct ClientFlags {
    /// The code that writes and reads the table
    #[arg(long, setting = Setting::Client, value_enum, ignore_case = true)]
    pub(crate) client: Client,
}
