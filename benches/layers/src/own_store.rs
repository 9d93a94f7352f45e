//! Runs the embedded store in a child process (`s3mq serve`), so that its processor time isn't
//! attributed to the clients.

use std::collections::HashMap;
use std::fmt::Display;
use std::process::Stdio;
use std::time::Duration;

use s3mq::cli::Failure;
use s3mq::layers::DeadlineArgs;
use s3mq_queue::storage::{Backend, Config, Overrides};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, ChildStdout, Command};
use tokio::time::timeout;

/// The first argument of the store's process.
pub(super) const SERVE: &str = "serve";
/// The timeout for the store to print its endpoint and credentials.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The store prints one variable each for its endpoint, its bucket and its two keys.
const VARIABLE_COUNT: usize = 4;

/// Starts the store and waits until it listens. It ends when its standard input closes, at the
/// latest when this process ends.
pub(super) async fn start(deadlines: &DeadlineArgs) -> Result<(Child, Config), Failure> {
    let program = std::env::current_exe().map_err(start_failure)?;
    let mut process = Command::new(program)
        .args([SERVE, "--exit-on-stdin-eof"])
        // Options in the environment are meant for this process and not for the store.
        .env_clear()
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .map_err(start_failure)?;

    let stdout = process
        .stdout
        .take()
        .ok_or_else(|| start_failure("it has no standard output"))?;
    let variables = timeout(START_TIMEOUT, read_variables(stdout))
        .await
        .map_err(start_failure)?;

    let overrides = Overrides {
        request_timeout: Some(deadlines.request_timeout_seconds.as_duration()),
        retry_timeout: Some(deadlines.retry_timeout_seconds.as_duration()),
        stall_timeout: Some(deadlines.stall_timeout_seconds.as_duration()),
        ..Overrides::default()
    };
    let config = Config::resolve(Backend::Minio, &overrides, |name| {
        variables.get(name).cloned()
    });
    Ok((process, config.map_err(start_failure)?))
}

fn start_failure(error: impl Display) -> Failure {
    Failure::runtime(format!("the embedded store did not start: {error}"))
}

/// Reads the environment variables that the store prints as shell commands.
async fn read_variables(stdout: ChildStdout) -> HashMap<String, String> {
    let mut lines = BufReader::new(stdout).lines();
    let mut variables = HashMap::new();
    while variables.len() < VARIABLE_COUNT
        && let Ok(Some(line)) = lines.next_line().await
    {
        if let Some(assignment) = line.strip_prefix("export ")
            && let Some((name, value)) = assignment.split_once('=')
        {
            variables.insert(name.to_owned(), value.to_owned());
        }
    }
    variables
}
