//! Builds a command line of `s3mq`, and starts it.

use std::ffi::OsStr;
use std::fs;
use std::io::{Seek, Write};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;

use tempfile::TempDir;

use super::{Finished, Running};

/// A command line that can be completed before it is run.
pub(crate) struct S3mq {
    command: Command,
    directory: Arc<TempDir>,
    /// Standard output is closed after this many lines.
    max_stdout_lines: usize,
    stdout_path: Option<&'static str>,
    stderr_path: Option<&'static str>,
    stdin_text: Option<String>,
}

/// `s3mq` with these arguments, separated by blanks, in a fresh directory and without any variable
/// that it knows.
pub(crate) fn s3mq(arguments: &str) -> S3mq {
    s3mq_via(&[crate::PROGRAM], arguments)
}

/// Like `s3mq`, but runs `program`, which is a wrapper or a copy of the binary.
pub(crate) fn s3mq_via(program: &[&str], arguments: &str) -> S3mq {
    let directory = Arc::new(tempfile::tempdir().unwrap());
    let mut command = Command::new(program[0]);
    command
        .args(&program[1..])
        .args(arguments.split_whitespace())
        .env_clear()
        .current_dir(directory.path());
    // The command must not find the AWS profile of whoever runs the tests, or their machine's role.
    command
        .env("HOME", directory.path())
        .env("AWS_EC2_METADATA_DISABLED", "true");
    S3mq {
        command,
        directory,
        max_stdout_lines: usize::MAX,
        stdout_path: None,
        stderr_path: None,
        stdin_text: None,
    }
}

impl S3mq {
    /// Adds an argument, which may be empty or contain blanks.
    pub(crate) fn arg(mut self, argument: impl AsRef<OsStr>) -> Self {
        self.command.arg(argument);
        self
    }

    /// Adds several arguments.
    pub(crate) fn args<const COUNT: usize>(mut self, arguments: [&str; COUNT]) -> Self {
        self.command.args(arguments);
        self
    }

    /// Sets an environment variable.
    pub(crate) fn env(mut self, name: &str, value: &str) -> Self {
        self.command.env(name, value);
        self
    }

    /// Makes the embedded store delay the requests that a fault rule matches. `rule` is TOML, and
    /// must set `delay_ms`.
    pub(crate) fn delaying(self, rule: &str) -> Self {
        let file = self.path("faults.toml");
        fs::write(&file, format!("[[rule]]\naction = 'delay'\n{rule}")).unwrap();
        self.arg("--faults").arg(file)
    }

    /// A file in the command's directory.
    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Removes an environment variable.
    pub(crate) fn env_remove(mut self, name: &str) -> Self {
        self.command.env_remove(name);
        self
    }

    /// Runs the command in the directory of another command.
    pub(crate) fn in_directory_of(mut self, other: &Finished) -> Self {
        self.directory = other.directory.clone();
        self.command.current_dir(self.directory.path());
        self
    }

    /// Makes the command the leader of a process group, which can then be signalled as a terminal
    /// does.
    pub(crate) fn leading_a_group(mut self) -> Self {
        self.command.process_group(0);
        self
    }

    /// Closes the command's standard output once one line of it was read, as `head -1` does.
    pub(crate) fn read_one_line_only(mut self) -> Self {
        self.max_stdout_lines = 1;
        self
    }

    /// Gives the command this text as its standard input, which is otherwise empty.
    pub(crate) fn stdin_of(self, text: impl Into<String>) -> Self {
        Self {
            stdin_text: Some(text.into()),
            ..self
        }
    }

    /// Redirects standard output to this file, instead of capturing it.
    pub(crate) fn stdout_to(self, path: &'static str) -> Self {
        Self {
            stdout_path: Some(path),
            ..self
        }
    }

    /// Redirects standard error to this file, instead of capturing it.
    pub(crate) fn stderr_to(self, path: &'static str) -> Self {
        Self {
            stderr_path: Some(path),
            ..self
        }
    }

    /// Starts the command.
    pub(crate) fn spawn(mut self) -> Running {
        self.command
            .stdin(input_from(self.stdin_text.as_deref()))
            .stdout(output_to(self.stdout_path))
            .stderr(output_to(self.stderr_path));
        Running::start(self.command, self.directory, self.max_stdout_lines)
    }

    /// Runs the command to its end.
    pub(crate) fn run(self) -> Finished {
        self.spawn().finish()
    }
}

/// A standard input that has this text, or else is empty.
fn input_from(text: Option<&str>) -> Stdio {
    let Some(text) = text else {
        return Stdio::null();
    };
    let mut file = tempfile::tempfile().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    file.rewind().unwrap();
    file.into()
}

/// An output stream that goes to this file, or else to a pipe.
fn output_to(path: Option<&str>) -> Stdio {
    match path {
        Some(path) => Stdio::from(fs::OpenOptions::new().write(true).open(path).unwrap()),
        None => Stdio::piped(),
    }
}
