//! The file to which `send --rejected` appends a JSON object for each line that was not sent.

use std::fs::{File, Metadata};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use s3mq_system::Stream;
use serde::Serialize;
use tokio::task::spawn_blocking;

use crate::base::exit::Failure;

/// A rejected line. Its content is in `data` or `data_base64`, as in `receive --format json`.
#[derive(Serialize)]
pub(super) struct Rejection<'a> {
    line: u64,
    reason: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    data_base64: Option<String>,
}

impl<'a> Rejection<'a> {
    pub(super) fn new(line: u64, reason: &'a str, bytes: &'a [u8]) -> Self {
        let mut rejection = Self {
            line,
            reason,
            data: None,
            data_base64: None,
        };
        match str::from_utf8(bytes) {
            Ok(text) => rejection.data = Some(text),
            Err(_) => rejection.data_base64 = Some(BASE64_STANDARD.encode(bytes)),
        }
        rejection
    }
}

pub(super) struct RejectedFile {
    pub path: PathBuf,
    file: Arc<File>,
    /// How many lines this process has saved.
    pub lines: u64,
}

impl RejectedFile {
    pub(super) async fn open(path: &Path) -> Result<Self, Failure> {
        // Another thread opens the file, because opening a named pipe blocks until it has a reader.
        let owned_path = path.to_owned();
        match run_blocking(move || open_for_appending(&owned_path)).await {
            Ok(file) => Ok(Self {
                path: path.to_owned(),
                file: Arc::new(file),
                lines: 0,
            }),
            Err(error) => Err(Failure::usage(format!(
                "--rejected {}: {error}",
                path.display()
            ))),
        }
    }

    /// Appends the lines, and returns once they are on disk. All lines go into a single write, so
    /// that several senders can share the file.
    pub(super) async fn save(&mut self, rejections: &[Rejection<'_>]) -> io::Result<()> {
        let mut text = Vec::new();
        for rejection in rejections {
            serde_json::to_writer(&mut text, rejection)?;
            text.push(b'\n');
        }

        let mut file = self.file.clone();
        run_blocking(move || {
            file.write_all(&text)?;
            if file.metadata()?.is_file() {
                file.sync_data()?;
            }
            Ok(())
        })
        .await?;
        self.lines += rejections.len() as u64;
        Ok(())
    }
}

async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    spawn_blocking(work).await?
}

/// Opens or creates the file, and makes sure that the next write begins a line.
fn open_for_appending(path: &Path) -> io::Result<File> {
    let mut file = File::options().append(true).create(true).open(path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Ok(file);
    }
    if is_standard_input(&metadata) {
        return Err(io::Error::other(
            "it is also standard input; give another file",
        ));
    }

    if metadata.len() == 0 {
        // Sync the directory, so that a new file survives a crash. An error is ignored, because not
        // every file system can sync a directory.
        let _ = sync_parent_directory(path);
    } else if let Ok(last_byte) = read_byte_at(path, metadata.len() - 1)
        && last_byte != b'\n'
    {
        // End the incomplete line that a crash or a full disk has left.
        file.write_all(b"\n")?;
    }
    Ok(file)
}

/// Whether standard input is redirected from the file that has this metadata.
fn is_standard_input(file: &Metadata) -> bool {
    let Ok(stdin) = Stream::input() else {
        return false;
    };
    let Some(Ok(input)) = stdin.regular_file().map(File::metadata) else {
        return false;
    };
    input.dev() == file.dev() && input.ino() == file.ino()
}

fn read_byte_at(path: &Path, offset: u64) -> io::Result<u8> {
    let mut byte = [0];
    File::open(path)?.read_exact_at(&mut byte, offset)?;
    Ok(byte[0])
}

fn sync_parent_directory(path: &Path) -> io::Result<()> {
    if let Some(directory) = path.canonicalize()?.parent() {
        File::open(directory)?.sync_all()?;
    }
    Ok(())
}
