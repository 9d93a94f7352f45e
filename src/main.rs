//! The `s3mq` binary. A process is either a command or a role that a bench has started.

use std::process::ExitCode;

fn main() -> ExitCode {
    for (name, value) in s3mq::cli::corrected_variables() {
        // SAFETY: no other thread has been started, so nothing else reads the environment.
        #[allow(unsafe_code, reason = "the AWS SDK reads the environment")]
        unsafe {
            std::env::set_var(name, value);
        }
    }
    s3mq::cli::main()
}
