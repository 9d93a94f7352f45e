//! The flag that chooses the client of a Delta table.

use clap::Args;

use crate::spec::client::Client;

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct ClientFlags {
    /// The code that writes and reads the table
    #[arg(long, value_enum, ignore_case = true, default_value_t)]
    pub(crate) client: Client,
}
