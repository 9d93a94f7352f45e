//! A store for the tests: `s3mq serve`, reached through the variables that it prints.

use std::fs;
use std::path::{Path, PathBuf};

use rustix::process::{Pid, Signal, WaitOptions, waitpid};
use serde_json::Value;

use crate::support::harness::{Finished, Running, S3mq, entries_of, s3mq};

pub(crate) const ACCESS_KEY: &str = "test-access-key";
pub(crate) const SECRET_KEY: &str = "test-secret-key-that-nobody-may-see";

/// The four variables of the backend `minio`.
pub(crate) const VARIABLES: [&str; 4] = [
    "MINIO_S3_ENDPOINT",
    "MINIO_S3_BUCKET",
    "MINIO_S3_ACCESS_KEY",
    "MINIO_S3_SECRET_ACCESS_KEY",
];

/// A running server with an empty bucket, on disk. It ends when it is dropped.
pub(crate) struct Store {
    server: Running,
    /// The values of [`VARIABLES`], in the same order.
    values: [String; 4],
}

impl Store {
    pub(crate) fn start() -> Self {
        Self::with("")
    }

    /// A server with these options.
    pub(crate) fn with(options: &str) -> Self {
        Self::from_server(
            s3mq(&format!("serve --data-dir data {options}"))
                .env("S3MQ_SERVE_ACCESS_KEY", ACCESS_KEY)
                .env("S3MQ_SERVE_SECRET_KEY", SECRET_KEY)
                .spawn(),
        )
    }

    /// Waits until a server that was started has printed its variables.
    pub(crate) fn from_server(mut server: Running) -> Self {
        let values =
            VARIABLES.map(|name| server.wait_for_line(name, |line| exported_value(line, name)));
        Self { server, values }
    }

    /// `s3mq` with these arguments and the exported variables.
    pub(crate) fn s3mq(&self, arguments: &str) -> S3mq {
        self.reached_by(s3mq(arguments))
    }

    /// A command with the exported variables.
    pub(crate) fn reached_by(&self, mut command: S3mq) -> S3mq {
        for (name, value) in self.variables() {
            command = command.env(name, value);
        }
        command
    }

    /// The exported variables.
    pub(crate) fn variables(&self) -> impl Iterator<Item = (&str, &str)> {
        let values = self.values.iter().map(String::as_str);
        VARIABLES.into_iter().zip(values)
    }

    /// The server's URL.
    pub(crate) fn endpoint(&self) -> &str {
        let [endpoint, ..] = &self.values;
        endpoint
    }

    /// The keys of all objects, sorted.
    pub(crate) fn keys(&self) -> Vec<String> {
        keys_below(&self.server.path("data"))
    }

    /// How many bytes the object of this key has.
    pub(crate) fn size(&self, key: &str) -> usize {
        let file = self.files_where(|other| other == key).next().unwrap();
        let bytes = fs::read(file).unwrap();
        let header_bytes = bytes.iter().position(|&byte| byte == b'\n').unwrap() + 1;
        bytes.len() - header_bytes
    }

    /// The contents of the object whose key ends like this, after a line with its metadata.
    pub(crate) fn read(&self, ending: &str) -> String {
        let file = self.files_where(|key| key.ends_with(ending)).next();
        fs::read_to_string(file.unwrap()).unwrap()
    }

    /// Removes the objects whose key matches `is_gone`, and returns their number.
    pub(crate) fn remove(&self, is_gone: impl Fn(&str) -> bool) -> usize {
        let mut removed = 0;
        for file in self.files_where(is_gone) {
            fs::remove_file(file).unwrap();
            removed += 1;
        }
        removed
    }

    /// Zeroes the last eight bytes of the objects whose key ends like this, and returns their
    /// number.
    pub(crate) fn spoil(&self, ending: &str) -> usize {
        let mut spoiled = 0;
        for file in self.files_where(|key| key.ends_with(ending)) {
            let mut bytes = fs::read(&file).unwrap();
            let tail_start = bytes.len() - 8;
            bytes[tail_start..].fill(0);
            fs::write(&file, bytes).unwrap();
            spoiled += 1;
        }
        spoiled
    }

    /// The files of the objects whose key `is_wanted` accepts.
    fn files_where(&self, is_wanted: impl Fn(&str) -> bool) -> impl Iterator<Item = PathBuf> {
        let entries = fs::read_dir(self.server.path("data/buckets/s3mq")).unwrap();
        entries
            .flatten()
            .map(|entry| entry.path())
            .filter(move |file| key_of(file).is_some_and(|key| is_wanted(&key)))
    }

    /// Sends the server a signal. After `SIGSTOP`, waits until the server has stopped.
    pub(crate) fn signal(&self, signal: Signal) {
        self.server.signal(signal);
        if signal == Signal::STOP {
            // The server's threads go on answering until one of them has taken the signal.
            waitpid(
                Pid::from_raw(self.server.pid() as i32),
                WaitOptions::UNTRACED,
            )
            .unwrap();
        }
    }

    /// Waits for the server to end.
    pub(crate) fn finish(self) -> Finished {
        self.server.finish()
    }
}

/// The value in a line `export NAME=value`, if the line sets the variable of this name.
fn exported_value(line: &str, name: &str) -> Option<String> {
    let assignment = line.strip_prefix("export ")?;
    let (variable, value) = assignment.split_once('=')?;
    (variable == name).then(|| value.to_owned())
}

/// The sorted keys of all objects in an embedded store's directory, without the locks of prefixes,
/// which always stay. Empty if the directory doesn't exist yet.
pub(crate) fn keys_below(data_dir: &Path) -> Vec<String> {
    let mut keys: Vec<_> = entries_of(&data_dir.join("buckets/s3mq"))
        .iter()
        .filter_map(|file| key_of(file))
        .filter(|key| !key.ends_with("/.s3mq-bench.lock"))
        .collect();
    keys.sort();
    keys
}

/// The key of the object in this file. The file begins with a line of JSON that has the key, and
/// the object's bytes follow. Returns `None` for an object that is just being deleted.
fn key_of(file: &Path) -> Option<String> {
    let bytes = fs::read(file).ok()?;
    let header = bytes.split(|&byte| byte == b'\n').next()?;
    let metadata: Value = serde_json::from_slice(header).ok()?;
    metadata["key"].as_str().map(str::to_owned)
}

impl Store {
    /// Opens the queue at `path` with the library.
    pub(crate) async fn queue(&self, path: &str) -> s3mq_queue::Queue {
        s3mq_queue::Queue::builder(&format!("s3://s3mq/{path}"))
            .option("endpoint_url", self.endpoint())
            .option("access_key_id", ACCESS_KEY)
            .option("secret_access_key", SECRET_KEY)
            .open()
            .await
            .unwrap()
    }
}
