//! `s3mq layers`.

use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::process::CommandExt;
use std::process::Command;

use clap::Args as ClapArgs;

use crate::exit::Failure;

const PROGRAM: &str = "s3mq-layers";

/// Run s3mq-layers, which measures what the queue costs over plain requests
#[derive(Debug, ClapArgs)]
#[command(hide = true, disable_help_flag = true)]
pub(crate) struct Args {
    /// The arguments of s3mq-layers
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

/// Replaces this process with `PROGRAM`, and returns only if the `exec` fails.
pub(super) fn run(args: &Args) -> Failure {
    let error = Command::new(PROGRAM).args(&args.arguments).exec();
    match error.kind() {
        ErrorKind::NotFound => Failure::usage(format!(
            "{PROGRAM} is not on the PATH; in s3mq's source, run `cargo install --locked --path \
             benches/layers`"
        )),
        _ => Failure::runtime(format!("cannot run {PROGRAM}: {error}")),
    }
}
