//! `s3mq subscription`.

use clap::{Args as ClapArgs, ValueEnum};

use crate::base::exit::{Exit, Failure};
use crate::cli::interrupt::unless_interrupted;
use crate::cli::parsing::entry::OptionOrigin;
use crate::cli::parsing::given_options::GivenOptions;
use crate::cli::parsing::options::variable_of;
use crate::cli::parsing::values::parse_start;
use crate::cli::storage::StorageArgs;
use crate::console::process::signals;
use crate::console::terminal::{eprint_warning, print_verbatim};
use crate::spec::options::value_name;
use crate::transport::delta::connect_store;
use s3mq_queue::storage::LakePath;
use s3mq_queue::{Position, Queue, StartAt, SubscriptionName};

/// List, move or delete the subscriptions of a queue
#[derive(Debug, ClapArgs)]
pub(crate) struct Args {
    /// What to do
    #[arg(value_enum, value_name = "ACTION")]
    action: Action,

    /// The queue: s3://BUCKET/PATH, or a PATH within the configured bucket
    #[arg(long, value_name = "PATH")]
    lake_path: LakePath,

    /// The subscription that `seek` moves or `delete` deletes
    #[arg(
        long,
        value_name = "NAME",
        required_if_eq_any([("action", "delete"), ("action", "seek")])
    )]
    subscription: Option<SubscriptionName>,

    /// Where `seek` moves the cursor: `earliest`, `latest`, `snapshot`, a version, a time such as
    /// 2026-12-24T08:00:00Z, a date, an age such as 2h, or a message as VERSION/FILE/MESSAGE
    #[arg(
        long,
        value_name = "WHERE",
        value_parser = parse_target,
        required_if_eq("action", "seek")
    )]
    to: Option<Target>,

    #[command(flatten)]
    storage: StorageArgs,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Action {
    /// Print the names of the queue's subscriptions
    List,
    /// Delete a subscription that has no running consumer. The messages stay in the queue
    Delete,
    /// Move the cursor of a subscription that has no running consumer
    Seek,
}

impl Action {
    /// The options that only the other actions take.
    fn foreign_options(self) -> &'static [&'static str] {
        match self {
            Self::List => &["subscription", "to"],
            Self::Delete => &["to"],
            Self::Seek => &[],
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Target {
    Start(StartAt),
    Position(Position),
}

fn parse_target(text: &str) -> Result<Target, String> {
    if text.contains('/') {
        text.parse()
            .map(Target::Position)
            .map_err(|error| error.to_string())
    } else {
        parse_start(text)
            .map(Target::Start)
            .map_err(|error| format!("{error}; a position (17/0/3) works too"))
    }
}

pub(super) async fn run(args: Args, given: &GivenOptions) -> Result<Exit, Failure> {
    let command = format!("`s3mq subscription {}`", value_name(&args.action));
    for option in args.action.foreign_options() {
        let origin = given.origin(option);
        if origin == OptionOrigin::Flag {
            return Err(Failure::usage(format!(
                "{command} takes no --{option}; leave it out, or check the action"
            )));
        }
        if origin == OptionOrigin::Variable {
            eprint_warning(&format!("{command} ignores {}", variable_of(option)));
        }
    }
    let stop = signals::stop_token()?;
    unless_interrupted(&stop, run_action(args)).await
}

async fn run_action(args: Args) -> Result<Exit, Failure> {
    let store = connect_store(args.storage.resolve_lake(&args.lake_path)?).await?;
    let queue = Queue::at(&store, args.lake_path.prefix.clone())?;

    let name = args.subscription.map(|name| name.to_string());
    match (args.action, name, args.to) {
        (Action::Delete, Some(name), _) => {
            queue.delete_subscription(&name).await?;
            print_verbatim(&format!("deleted the subscription `{name}`"));
        }
        (Action::Seek, Some(name), Some(target)) => {
            let next = seek(&queue, &name, target).await?;
            print_verbatim(&format!("the subscription `{name}` goes on with {next}"));
        }
        // Only `list` is left, because clap requires the options of the other actions.
        _ => {
            for name in queue.subscriptions().await? {
                print_verbatim(&name);
            }
        }
    }
    Ok(Exit::Ok)
}

/// Moves the cursor of a subscription, and describes what the subscription reads next.
async fn seek(queue: &Queue, name: &str, target: Target) -> Result<String, Failure> {
    match target {
        Target::Start(StartAt::Snapshot) => {
            let position = queue.seek(name, StartAt::Snapshot).await?;
            Ok(format!("a snapshot of version {}", position.version))
        }
        Target::Start(start) => {
            let position = queue.seek(name, start).await?;
            Ok(format!("version {}", position.version))
        }
        Target::Position(wanted) => {
            let position = queue.seek_position(name, wanted).await?;
            Ok(format!(
                "message {} of file {} of version {}",
                position.message, position.file, position.version
            ))
        }
    }
}
