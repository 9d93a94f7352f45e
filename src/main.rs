//! The `s3mq` binary. A process is either a command or a role that a bench has started.

use std::process::ExitCode;

fn main() -> ExitCode {
    s3mq::cli::main()
}
