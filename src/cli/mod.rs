//! The command line: turns flags and environment variables into the validated configuration of the
//! layer below, and its result into lines and an exit code. `declarations` says where each option
//! applies, `parsing` reads the options, `commands` has a module for each command, and `flags` has
//! the flags that several commands share.

mod bench_child;
mod commands;
mod declarations;
mod failure;
mod flags;
pub(crate) mod fuzz;
pub mod given_file;
mod interrupt;
mod log_filter;
mod parsing;
pub mod storage;
mod store_access;

use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::Once;

use clap::Parser;
use futures::future::BoxFuture;

pub use crate::console::process::signals;
pub use crate::console::terminal::print_verbatim as say;
#[cfg(test)]
pub(crate) use commands::bench::SetupArgs;
pub use failure::Failure;
#[doc(hidden)]
pub use parsing::file_marks::corrected_variables;

use self::bench_child::BenchChild;
use self::commands::Command;
use self::parsing::given_options::GivenOptions;
use self::parsing::{file_marks, help, parse_command, secrets, sources};
use crate::base::exit::Exit;
use crate::base::system::machine::reuse_memory;
use crate::console::process::first_process;
use crate::console::terminal;
use crate::run::launch::local::ROLE_VARIABLE;

/// s3mq's version and the commit it was built from. A build says so if its sources differ from that
/// commit, or if it isn't fully optimized. A debug build names no commit.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("S3MQ_BUILD"), ")");

/// `send` returns buffers of this size to the system. Otherwise the buffers of very large messages
/// would leave about 200 MiB of holes in the heap.
const SEND_MMAP_BYTES: i32 = 12 << 20;

/// Measures a Delta Lake table on S3 or MinIO as a message queue.
#[derive(Debug, Parser)]
#[command(
    name = "s3mq",
    version = VERSION,
    arg_required_else_help = true,
    after_long_help = help::GENERAL
)]
pub struct Cli {
    #[command(subcommand)]
    command: Command,
}

/// Runs this process, which is either a command or a role that a bench has started.
pub fn main() -> ExitCode {
    s3mq_system::name_process("s3mq");
    // On macOS, the first call records which build is running, so it is made at startup.
    let _ = s3mq_system::this_program();
    if first_process::is_pid_one() {
        return run_as_pid_one();
    }
    s3mq_system::raise_file_limit();
    reuse_memory();

    let arguments = std::env::args_os().collect();
    let code = match Job::of_this_process(arguments) {
        Ok(Job::BenchRole(child)) => {
            prepare_for_heavy_topics();
            run_to_end(child.run())
        }
        Ok(Job::Command(command, given)) => {
            if command.passes_buffers_between_threads() {
                prepare_for_heavy_topics();
            }
            if matches!(*command, Command::Send(_)) {
                s3mq_system::reuse_memory_below(SEND_MMAP_BYTES);
            }
            run_to_end(command.run(*given))
        }
        Ok(Job::Done(exit)) => exit_code(Ok(exit)),
        Err(failure) => exit_code(Err(failure)),
    };
    ExitCode::from(code)
}

/// Makes all threads share one heap, and gives the memory that this saves to the windows.
fn prepare_for_heavy_topics() {
    s3mq_system::share_one_heap();
    s3mq_queue::admin::s3::allow_wide_windows();
}

/// The `main` of a simulated process, which runs on the simulation's runtime.
#[doc(hidden)]
pub fn simulated_main(arguments: Vec<String>) -> BoxFuture<'static, u8> {
    static LOGGING: Once = Once::new();
    LOGGING.call_once(start_logging);

    let mut line = vec![OsString::from("s3mq")];
    line.extend(arguments.into_iter().map(OsString::from));
    Box::pin(async {
        let outcome = match Job::of_this_process(line) {
            Ok(Job::BenchRole(child)) => child.run().await,
            Ok(Job::Command(command, given)) => command.run(*given).await,
            Ok(Job::Done(exit)) => Ok(exit),
            Err(failure) => Err(failure),
        };
        exit_code(outcome)
    })
}

type Work = BoxFuture<'static, Result<Exit, Failure>>;

/// What a process was started for.
enum Job {
    /// A producer, a consumer or a preload that a bench has started.
    BenchRole(BenchChild),
    /// A command, and the options that it was parsed from.
    Command(Box<Command>, Box<GivenOptions>),
    /// Nothing is left to run. The help, the configuration or a usage error has been printed.
    Done(Exit),
}

impl Job {
    fn of_this_process(arguments: Vec<OsString>) -> Result<Self, Failure> {
        match storage::variable(ROLE_VARIABLE) {
            Some(role_json) => Ok(Self::BenchRole(BenchChild {
                role_json,
                arguments,
            })),
            None => {
                let typed = file_marks::corrected_line(&arguments);
                parse_command(&typed, &sources::variables_of_process())
            }
        }
    }
}

fn run_as_pid_one() -> ExitCode {
    first_process::run().unwrap_or_else(|error| {
        let failure = Failure::runtime(format!("cannot run as the first process: {error}"));
        ExitCode::from(exit_code(Err(failure)))
    })
}

/// Prints a failure and returns the exit code. A command that succeeded fails if standard output
/// could not be written. A command that already failed keeps its own, more informative message.
fn exit_code(mut outcome: Result<Exit, Failure>) -> u8 {
    if outcome == Ok(Exit::Ok)
        && let Err(error) = terminal::check_stdout()
    {
        outcome = Err(Failure::runtime(error.to_string()));
    }
    match outcome {
        Ok(exit) => exit.code(),
        Err(failure) => {
            terminal::eprint_error(&secrets::redact_message(&failure.message));
            failure.exit.code()
        }
    }
}

/// Runs a command with logging, and returns its exit code.
fn run_to_end(command: Work) -> u8 {
    start_logging();
    exit_code(run_on_new_runtime(command))
}

/// Runs a command, and then waits until its leases are released.
fn run_on_new_runtime(command: Work) -> Result<Exit, Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::runtime(format!("cannot start the runtime: {error}")))?;

    // The command runs on a worker thread, because the main thread would have to be woken for
    // every answer.
    let outcome = match runtime.block_on(runtime.spawn(command)) {
        Ok(outcome) => outcome,
        Err(error) => Err(Failure::runtime(format!("a defect of s3mq: {error}"))),
    };
    runtime.block_on(s3mq_queue::admin::Lease::all_released());

    // The runtime is never shut down. A shutdown would wait for threads that are blocked by the
    // disk or the network. It would also drop tasks that threads of delta-rs's kernel wait for, and
    // those threads would panic.
    std::mem::forget(runtime);
    outcome
}

/// Logs go to standard error. `RUST_LOG` chooses what is logged, by default the warnings of s3mq.
fn start_logging() {
    let filter = log_filter::from_environment();
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .fmt_fields(terminal::EscapedFields)
        .with_writer(|| terminal::WrappedStderr)
        .with_ansi(terminal::has_colours(&std::io::stderr()))
        .with_target(false)
        // If standard error can't be written, the subscriber would report that on standard error,
        // and panic.
        .log_internal_errors(false)
        .init();
}
