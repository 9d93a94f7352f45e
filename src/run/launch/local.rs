//! Runs each role as a child process of this program. The child's entry point is in
//! `cli/bench_child.rs`.

use std::io;
use std::process::Stdio;

use async_trait::async_trait;
use tokio::sync::Mutex;

use super::{Launcher, Worker};
use crate::base::exit::Failure;
use crate::base::system::machine::LoadMeter;
use crate::console::process::child::{Child, ChildEvent};
use crate::console::terminal::print_verbatim;
use crate::results::hosts::{HostFacts, RateHosts, StoreAccess};
use crate::spec::role::{Instruction, Role};
use s3mq_clock::Anchor;

/// The environment variable in which a child gets its [`Role`], as JSON.
pub(crate) const ROLE_VARIABLE: &str = "S3MQ_BENCH_ROLE";

/// The flags and secrets that tell the children which store to use. `Debug` isn't derived, so that
/// no panic shows the secrets.
#[derive(Clone, Default)]
pub(crate) struct StoreFlags {
    pub(crate) flags: Vec<String>,
    /// Environment variables with the secrets, which must not be in an argument list.
    pub(crate) environment: Vec<(String, String)>,
}

/// The launcher for roles on this host.
pub(crate) struct Local {
    store: StoreFlags,
    access: StoreAccess,
    /// Whether to print each command.
    verbose: bool,
    /// Runs during a rate.
    meter: Mutex<Option<LoadMeter>>,
}

impl Local {
    pub(crate) fn new(store: StoreFlags, access: StoreAccess, verbose: bool) -> Self {
        Self {
            store,
            access,
            verbose,
            meter: Mutex::default(),
        }
    }
}

#[async_trait]
impl Launcher for Local {
    fn store_access(&self) -> Vec<&StoreAccess> {
        vec![&self.access]
    }

    async fn begin_rate(&self, _anchor: &Anchor) -> Result<(), Failure> {
        if !s3mq_seam::is_simulated() {
            *self.meter.lock().await = Some(LoadMeter::start());
        }
        Ok(())
    }

    async fn end_rate(&self) -> Result<RateHosts, Failure> {
        let meter = self.meter.lock().await.take();
        let host = HostFacts {
            worker: None,
            access: self.access.clone(),
            cpu: meter.and_then(LoadMeter::stop),
        };
        Ok(RateHosts {
            hosts: vec![host],
            fleet: None,
        })
    }

    fn start(&self, role: &Role) -> io::Result<Box<dyn Worker>> {
        let json = serde_json::to_string(role)?;

        // The first three arguments label the child in a list of processes.
        let mut arguments = vec![
            role.kind.to_string(),
            role.number.to_string(),
            format!("topic={}", role.topic),
        ];
        arguments.extend_from_slice(&self.store.flags);
        if self.verbose {
            print_command(&json, &arguments)?;
        }

        let mut environment = self.store.environment.clone();
        environment.push((ROLE_VARIABLE.to_owned(), json));
        let child = Child::start(role.name(), &arguments, &environment, Stdio::piped())?;
        Ok(Box::new(child))
    }
}

/// Prints a child's command, quoted for a shell.
fn print_command(role_json: &str, arguments: &[String]) -> io::Result<()> {
    let json = shlex::try_quote(role_json).map_err(io::Error::other)?;
    let line = shlex::try_join(arguments.iter().map(String::as_str)).map_err(io::Error::other)?;
    print_verbatim(&format!("{ROLE_VARIABLE}={json} s3mq {line}"));
    Ok(())
}

#[async_trait]
impl Worker for Child {
    async fn next(&mut self) -> io::Result<ChildEvent> {
        Child::next(self).await
    }

    async fn instruct(&mut self, instruction: Instruction) {
        let json = serde_json::json!(instruction);
        self.write_to_stdin(&format!("{json}\n")).await;
        if matches!(instruction, Instruction::Stop) {
            self.resume();
        }
    }

    async fn end(mut self: Box<Self>) {
        self.instruct(Instruction::Stop).await;
        self.wait_or_kill().await;
    }
}
