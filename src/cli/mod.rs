//! The command line: turns flags and environment variables into the validated configuration of the
//! layer below, and its result into lines and an exit code. The flags that several commands share
//! are in [`crate::config`].

mod bench;
mod capacity;
mod check;
mod checkpoint;
mod clean;
mod compare;
mod completions;
mod config_file;
mod consumer;
mod failure;
mod faults;
pub(crate) mod fuzz;
pub mod given_file;
mod help;
mod layers;
mod maintain;
mod merge;
mod mistakes;
mod preload;
mod producer;
mod profile;
mod propose;
mod receive;
mod report;
mod role;
mod schema;
mod send;
mod serve;
mod stats;
pub mod storage;
mod store_model;
mod stored_payload;
mod stored_results;
mod subscription;
mod transport;
mod tune;
mod worker;

use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::{LazyLock, Once};

use anstream::{AutoStream, ColorChoice};
use clap::builder::BoolishValueParser;
use clap::{Arg, ArgAction, CommandFactory, FromArgMatches, Parser, Subcommand};
use futures::future::BoxFuture;

use self::config_file::{conflict, name_in, option_named};
pub use crate::output::console::say;
pub use crate::system::signals;
pub use failure::Failure;
pub use role::interrupted;

use crate::compat::names::with_earlier_options;
use crate::exit::Exit;
use crate::model::units;
use crate::output::console;
use crate::system::first_process;
use crate::system::machine::reuse_memory;

/// s3mq's version and the commit it was built from. A build that isn't fully optimized says so, and
/// a debug build names no commit.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("S3MQ_BUILD"), ")");

/// Measures a Delta Lake table on S3 or MinIO as a message queue.
#[derive(Debug, Parser)]
#[command(name = "s3mq", version = VERSION, arg_required_else_help = true, after_long_help = help::GENERAL)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Profile(profile::Args),
    Bench(Box<bench::Args>),
    /// Estimate what a bench would send, store and cost, without contacting a store
    ///
    /// It takes the options of `s3mq bench`.
    #[command(override_usage = "s3mq plan [OPTIONS] --rate <PER_SECOND>")]
    Plan(Box<bench::Args>),
    Capacity(Box<capacity::Args>),
    Tune(Box<tune::Args>),
    Compare(compare::Args),
    Schema(propose::Args),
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
    Clean(clean::Args),
    // Producers start this command, people don't.
    #[command(hide = true)]
    Checkpoint(checkpoint::Args),
    Layers(layers::Args),
    Merge(merge::Args),
    Report(report::Args),
    Completions(completions::Args),
}

/// Adds `--config` and `--print-config` to the commands that take them.
fn with_config_file(command: clap::Command) -> clap::Command {
    if config_file::with_file(&command) {
        command.args(config_file::options())
    } else {
        command
    }
}

/// The options that Pathway's benchmark names differently, as pairs of the usual name and Pathway's
/// name.
const PATHWAY_NAMES: [(&str, &str); 2] = [
    ("commit-interval", "autocommit-duration-ms"),
    ("duration", "seconds-to-stream"),
];

/// The name that an option was first released with, which `--print-config` keeps.
fn first_name(option: &Arg) -> Option<&str> {
    let aliases = option.get_visible_aliases().unwrap_or_default();
    PATHWAY_NAMES
        .into_iter()
        .map(|(_, name)| name)
        .find(|name| aliases.contains(name))
        .or(option.get_long())
}

/// The environment variable for an option's name.
fn variable_of(name: &str) -> String {
    format!("S3MQ_{}", name.to_uppercase().replace('-', "_"))
}

/// Makes the usual name primary and Pathway's name an alias, and accepts underscores for hyphens.
fn with_aliases(option: Arg) -> Arg {
    let option = match PATHWAY_NAMES
        .into_iter()
        .find(|&(_, name)| option.get_long() == Some(name))
    {
        Some((usual, name)) => option.long(usual).visible_alias(name),
        None => option,
    };
    let names = option
        .get_long_and_visible_aliases()
        .into_iter()
        .flatten()
        .filter(|name| name.contains('-'));
    let underscored: Vec<&'static str> =
        names.map(|name| &*name.replace('-', "_").leak()).collect();
    option.aliases(underscored)
}

/// Sets what the options of all commands have in common: the environment variable, the unit in the
/// help, and the parsing of values.
fn common(option: Arg) -> Arg {
    let option = with_aliases(option);
    let is_empty = |name: &String| std::env::var_os(name).is_some_and(|value| value.is_empty());
    // The released variable comes first, so that an environment with both keeps its meaning.
    let released = first_name(&option)
        .map(variable_of)
        .filter(|name| storage::variable(name).is_some());
    let variable = released.or_else(|| option.get_long().map(variable_of));
    let option = match variable.filter(|name| !is_empty(name)) {
        // clap needs a `'static` name. Leaking it is fine, since a process builds the definition
        // only once.
        Some(name) => option.env(&*name.leak()),
        None => option,
    };
    let unit = option
        .get_value_names()
        .and_then(|names| units::unit(names.first()?));
    let option = match option
        .get_help()
        .zip(unit)
        .map(|(help, unit)| format!("{help} [unit: {unit}]"))
    {
        Some(help) => option.help(help),
        None => option,
    };
    match option.get_action() {
        // Lets a variable also be 1 or 0, yes or no, on or off.
        ArgAction::SetTrue => option.value_parser(BoolishValueParser::new()),
        // This makes clap report `-1` as an invalid value, and not as an unknown option.
        ArgAction::Set => option.allow_negative_numbers(true).ignore_case(true),
        _ => option,
    }
}

/// People export `S3MQ_GROUP_COMMIT`, `S3MQ_METRICS_LISTEN` and `S3MQ_CONFIG` for measuring, so
/// other commands ignore them.
fn without_variables_of_benches(command: clap::Command) -> clap::Command {
    let ignored: &[&str] = match command.get_name() {
        "send" => &["group_commit", "metrics_listen"],
        "receive" => &["metrics_listen"],
        "check" => &["config", "print-config"],
        _ => &[],
    };
    command.mut_args(|option| match ignored.contains(&option.get_id().as_str()) {
        true => option.env(None::<&str>),
        false => option,
    })
}

/// Lets a flag override the variables of the options that it conflicts with, as a range does with
/// `S3MQ_RATE`.
fn without_overridden_variables(definition: clap::Command, typed: &[OsString]) -> clap::Command {
    let Some(command) = typed
        .get(1)
        .and_then(|name| definition.find_subcommand(name))
    else {
        return definition;
    };
    let flags = Vec::from_iter(
        typed
            .iter()
            .filter_map(|word| option_named(command, name_in(word.to_str()?)?)),
    );
    let is_overridden = |option: &&Arg| {
        option.get_env().and_then(std::env::var_os).is_some()
            && flags.iter().any(|flag| conflict(command, option, flag))
    };
    let overridden = Vec::from_iter(
        command
            .get_arguments()
            .filter(is_overridden)
            .map(Arg::get_id)
            .cloned(),
    );
    if overridden.is_empty() {
        return definition;
    }
    let name = command.get_name().to_owned();
    definition.mut_subcommand(name, |command| {
        command.mut_args(|option| {
            if overridden.contains(option.get_id()) {
                option.env(None::<&str>)
            } else {
                option
            }
        })
    })
}

/// Parses the command line of another program whose options work like ours. Exits if it is invalid.
pub fn parse<Args: Parser>() -> Args {
    let matches = Args::command().mut_args(common).get_matches();
    Args::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
}

/// Parses the command line and the environment variables, and runs the command.
pub fn main() -> ExitCode {
    s3mq_system::name_process("s3mq");
    // On macOS, the first call notes which build this is.
    let _ = s3mq_system::this_program();
    if first_process::is_pid_one() {
        return first_process::run().unwrap_or_else(|error| {
            exit_code(Err(Failure::runtime(format!(
                "cannot run as the first process: {error}"
            ))))
            .into()
        });
    }
    s3mq_system::raise_file_limit();
    reuse_memory();
    ExitCode::from(match parse_line(std::env::args_os().collect()) {
        Ok(Parsed::Command(command)) => run_to_end(command),
        Ok(Parsed::Done(exit)) => exit_code(Ok(exit)),
        Err(failure) => exit_code(Err(failure)),
    })
}

/// The `main` of a simulated process, which runs on the runtime of its world.
#[doc(hidden)]
pub fn simulated_main(arguments: Vec<String>) -> BoxFuture<'static, u8> {
    static LOGGING: Once = Once::new();
    LOGGING.call_once(start_logging);
    let typed = ["s3mq".to_owned()]
        .into_iter()
        .chain(arguments)
        .map(OsString::from);
    Box::pin(async {
        exit_code(match parse_line(typed.collect()) {
            Ok(Parsed::Command(command)) => command.await,
            Ok(Parsed::Done(exit)) => Ok(exit),
            Err(failure) => Err(failure),
        })
    })
}

type Work = BoxFuture<'static, Result<Exit, Failure>>;

/// What a command line asks for.
enum Parsed {
    Command(Work),
    /// Nothing is left to run. The help, the configuration or a usage error has been printed.
    Done(Exit),
}

fn parse_line(typed: Vec<OsString>) -> Result<Parsed, Failure> {
    if let Some(role) = storage::variable(crate::launch::local::ROLE_VARIABLE) {
        if !s3mq_seam::is_simulated() {
            s3mq_system::share_one_heap();
        }
        return Ok(Parsed::Command(Box::pin(role::run_child(role, typed))));
    }
    let definition = without_overridden_variables(Cli::definition(), &typed);
    let line = config_file::expanded(typed.clone(), &definition)?;
    let wants_summary = line.iter().any(|word| word == "-h");
    let parser = if wants_summary {
        help::shortened(definition.clone())
    } else {
        definition.clone()
    };
    let matches = parser.try_get_matches_from(line);
    if let Ok(matches) = &matches {
        mistakes::warn_of_misreadings(&typed, &definition);
        config_file::remember(matches);
        transport::refuse_unused(matches, &definition)?;
    }
    if let Some(file) = matches
        .as_ref()
        .ok()
        .and_then(|matches| config_file::printed(matches, &definition))
    {
        say(file.trim_end());
        return Ok(Parsed::Done(Exit::Ok));
    }
    match matches.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => Ok(Parsed::Command(cli.into_work())),
        // The help, the version, or a usage error.
        Err(error) => {
            let error = mistakes::with_suggestion(error, &typed, &definition);
            console::show(&error);
            Ok(Parsed::Done(if error.use_stderr() {
                Exit::Usage
            } else {
                Exit::Ok
            }))
        }
    }
}

/// Prints a failure and returns the exit code. A command that succeeded fails if standard output
/// could not be written. A command that already failed keeps its own message, which says more.
fn exit_code(outcome: Result<Exit, Failure>) -> u8 {
    let outcome = match outcome {
        Ok(Exit::Ok) => console::check_stdout()
            .map_err(Failure::runtime)
            .map(|()| Exit::Ok),
        outcome => outcome,
    };
    let exit = outcome.unwrap_or_else(|failure| {
        console::complain(&failure.message);
        failure.exit
    });
    exit.code()
}

impl Cli {
    /// The definition of all commands and their arguments.
    fn definition() -> clap::Command {
        static DEFINITION: LazyLock<clap::Command> = LazyLock::new(|| {
            help::with_grouped_commands(Cli::command())
                .mut_subcommands(|command| {
                    with_earlier_options(with_config_file(command).mut_args(common))
                })
                .mut_subcommands(without_variables_of_benches)
                .mut_subcommands(help::arranged)
        });
        DEFINITION.clone()
    }

    fn into_work(self) -> Work {
        // These commands pass a few large buffers from thread to thread.
        if !s3mq_seam::is_simulated()
            && matches!(
                self.command,
                Command::Send(_)
                    | Command::Receive(_)
                    | Command::Producer(_)
                    | Command::Consumer(_)
            )
        {
            s3mq_system::share_one_heap();
        }
        Box::pin(async {
            match self.command {
                Command::Profile(args) => profile::run(args).await,
                Command::Bench(args) => bench::run(*args).await,
                Command::Plan(args) => bench::plan(*args),
                Command::Capacity(args) => capacity::run(*args).await,
                Command::Tune(args) => tune::run(*args).await,
                Command::Compare(args) => compare::run(args).await,
                Command::Schema(args) => propose::run(&args),
                Command::Send(args) => send::run(args).await,
                Command::Receive(args) => receive::run(args).await,
                Command::Producer(args) => producer::run(args).await,
                Command::Consumer(args) => consumer::run(args).await,
                Command::Worker(args) => worker::run(args).await,
                Command::Serve(args) => serve::run(args).await,
                Command::Check(args) => check::run(args).await,
                Command::Checkpoint(args) => checkpoint::run(args).await,
                Command::Preload(args) => preload::run(args).await,
                Command::Maintain(args) => maintain::run(args).await,
                Command::Subscription(args) => subscription::run(args).await,
                Command::Stats(args) => stats::run(args).await,
                Command::Clean(args) => clean::run(args).await,
                Command::Layers(args) => Err(layers::run(&args)),
                Command::Merge(args) => merge::run(args),
                Command::Report(args) => report::run(args).await,
                Command::Completions(args) => Ok(completions::run(&args)),
            }
        })
    }
}

/// Runs a command and prints its failure, if it has one.
pub fn execute(command: impl Future<Output = Result<Exit, Failure>> + Send + 'static) -> ExitCode {
    run_to_end(Box::pin(command)).into()
}

fn run_to_end(command: Work) -> u8 {
    start_logging();
    let exit = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::runtime(format!("cannot start the runtime: {error}")))
        .and_then(|runtime| {
            // Run the command on a worker thread: the main thread would have to be woken for every
            // answer.
            let exit = runtime
                .block_on(runtime.spawn(command))
                .unwrap_or_else(|error| {
                    Err(Failure::runtime(format!("a defect of s3mq: {error}")))
                });
            runtime.block_on(s3mq_queue::leases_released());
            // Don't shut the runtime down. That would wait for threads that are blocked by the disk
            // or the network. It would also drop tasks that threads of delta-rs's kernel wait for,
            // and these would panic.
            std::mem::forget(runtime);
            exit
        });
    exit_code(exit)
}

/// Logs go to standard error. `RUST_LOG` chooses what is logged, by default the warnings of s3mq.
fn start_logging() {
    let filter = tracing_subscriber::EnvFilter::try_from_default_env()
        .unwrap_or_else(|_| tracing_subscriber::EnvFilter::new("s3mq=warn"));
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(|| console::Log)
        // Colours are used if standard error is a terminal that shows them and the user wants them
        // (NO_COLOR, TERM=dumb, CLICOLOR).
        .with_ansi(
            !s3mq_seam::is_simulated()
                && AutoStream::choice(&std::io::stderr()) != ColorChoice::Never,
        )
        .with_target(false)
        // If standard error can't be written, the subscriber would report that on standard error,
        // and panic.
        .log_internal_errors(false)
        .init();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_arguments_are_well_defined() {
        Cli::definition().debug_assert();
    }

    /// The manual lists every timeout option with its actual default.
    #[test]
    fn every_deadline_is_in_the_table_of_its_page() {
        let page = include_str!("../../docs/operating.md");
        let mut deadlines = 0;
        for command in Cli::command().get_subcommands() {
            for argument in command.get_arguments() {
                let long = argument.get_long().unwrap_or_default();
                if !long.ends_with("-timeout-seconds") && long != "grace-seconds" {
                    continue;
                }
                deadlines += 1;
                let default = argument.get_default_values()[0].to_string_lossy();
                let row = format!("\n| `--{long}` | {default} | ");
                let table = page.split("## Every deadline").nth(1).unwrap();
                assert!(table.contains(&row), "{}: no row {row}", command.get_name());
            }
        }
        assert!(deadlines > 10);
    }
}
