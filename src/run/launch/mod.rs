//! Starts roles, on this host or on others. A sweep starts each role through a [`Launcher`], and
//! controls it through the [`Worker`] trait.

pub(crate) mod fleet;
pub(crate) mod local;

use std::io;
use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;

use crate::base::exit::Failure;
use crate::console::process::child::ChildEvent;
use crate::results::hosts::{RateHosts, StoreAccess};
use crate::results::record::Record;
use crate::spec::TransportKind;
use crate::spec::info::WorkerSettings;
use crate::spec::role::{Instruction, Role};
use s3mq_clock::Anchor;

/// Starts roles. The default methods suit roles on this host.
#[async_trait]
pub(crate) trait Launcher: Send + Sync {
    /// Starts a role, without waiting for it.
    fn start(&self, role: &Role) -> io::Result<Box<dyn Worker>>;

    /// Called before the first consumer starts for each rate. `anchor` is the clock that all roles
    /// use while that rate is measured.
    async fn begin_rate(&self, _anchor: &Anchor) -> Result<(), Failure> {
        Ok(())
    }

    /// How far in the future the start of the schedule must be set, so that all producers learn the
    /// start time before it has passed.
    fn start_lead(&self) -> Duration {
        Duration::from_millis(50)
    }

    /// The settings of the workers for a `transport`; `None` without a fleet.
    fn worker_settings(&self, _transport: TransportKind) -> Option<WorkerSettings> {
        None
    }

    /// How the hosts that may run producers reach the store.
    fn store_access(&self) -> Vec<&StoreAccess> {
        Vec::new()
    }

    /// Called after each rate, when its roles have ended. The consumers' files are on this host
    /// when the call returns.
    async fn end_rate(&self) -> Result<RateHosts, Failure> {
        Ok(RateHosts::default())
    }

    /// Copies `record` and its results from `output_dir` to storage that outlives this host.
    async fn publish(&self, _output_dir: &Path, _record: &Record) -> Result<(), Failure> {
        Ok(())
    }

    /// Dismisses the remote workers, if there are any.
    async fn end(self: Box<Self>) {}
}

/// A handle on a running role.
#[async_trait]
pub(crate) trait Worker: Send {
    /// Returns the role's next event, or its exit status after the last event. Cancel safe.
    async fn next(&mut self) -> io::Result<ChildEvent>;

    /// Sends an instruction to the role. A role that has ended causes no error here, since
    /// [`next`](Self::next) reports its end.
    async fn instruct(&mut self, instruction: Instruction);

    /// Ends the role within a few seconds.
    async fn end(self: Box<Self>);
}
