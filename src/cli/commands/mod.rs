//! The commands. Each module has the flags of one command, and the function that runs it.

mod backup;
pub(super) mod bench;
mod capacity;
mod check;
mod checkpoint;
mod clean;
mod compare;
mod completions;
mod consumer;
#[cfg(test)]
mod every_option;
mod maintain;
mod merge;
mod preload;
mod producer;
mod profile;
mod receive;
mod report;
mod schema;
mod send;
mod serve;
mod stats;
mod subscription;
mod worker;

use clap::Subcommand;

use super::Work;
use super::parsing::given_options::GivenOptions;
use crate::console::advice;

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    Profile(profile::Args),
    Bench(Box<bench::Args>),
    Plan(Box<bench::PlanArgs>),
    Capacity(Box<capacity::Args>),
    Compare(compare::Args),
    Schema(schema::Args),
    Send(send::Args),
    Receive(receive::Args),
    Producer(producer::Args),
    Consumer(consumer::Args),
    Worker(worker::Args),
    Serve(serve::Args),
    Check(check::Args),
    Preload(preload::Args),
    Maintain(maintain::Args),
    Subscription(subscription::Args),
    Stats(stats::Args),
    Backup(backup::Args),
    Clean(clean::Args),
    // Producers start this command, people don't.
    #[command(hide = true)]
    Checkpoint(checkpoint::Args),
    Merge(merge::Args),
    Report(report::Args),
    Completions(completions::Args),
}

impl Command {
    pub(super) fn run(self, given: GivenOptions) -> Work {
        advice::remember_options(given.flags_by_option());
        Box::pin(async move {
            match self {
                Self::Profile(args) => profile::run(args).await,
                Self::Bench(args) => bench::run(*args, &given).await,
                Self::Plan(args) => bench::plan(&args, &given),
                Self::Capacity(args) => capacity::run(*args, &given).await,
                Self::Compare(args) => compare::run(args).await,
                Self::Schema(args) => schema::run(&args),
                Self::Send(args) => send::run(args).await,
                Self::Receive(args) => receive::run(args).await,
                Self::Producer(args) => producer::run(args).await,
                Self::Consumer(args) => consumer::run(args).await,
                Self::Worker(args) => worker::run(args, &given).await,
                Self::Serve(args) => serve::run(args).await,
                Self::Check(args) => check::run(args, &given).await,
                Self::Checkpoint(args) => checkpoint::run(args).await,
                Self::Preload(args) => preload::run(args).await,
                Self::Maintain(args) => maintain::run(args).await,
                Self::Subscription(args) => subscription::run(args, &given).await,
                Self::Stats(args) => stats::run(args).await,
                Self::Backup(args) => backup::run(args).await,
                Self::Clean(args) => clean::run(args, &given).await,
                Self::Merge(args) => merge::run(args),
                Self::Report(args) => report::run(args).await,
                Self::Completions(args) => Ok(completions::run(&args)),
            }
        })
    }

    /// Whether the command passes a few large buffers from thread to thread, as the roles of a
    /// bench do too.
    pub(super) fn passes_buffers_between_threads(&self) -> bool {
        matches!(
            self,
            Self::Send(_) | Self::Receive(_) | Self::Producer(_) | Self::Consumer(_)
        )
    }
}
