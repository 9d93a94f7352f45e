//! The file of `send --rejected`: a JSON object for each line that was not sent.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use s3mq_system::Stream;
use serde::Serialize;
use tokio::task::spawn_blocking;

use crate::exit::Failure;

/// A rejected line. The line has the same fields as a message of `receive --format json`.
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
        let data = str::from_utf8(bytes).ok();
        Self {
            line,
            reason,
            data,
            data_base64: data.is_none().then(|| BASE64_STANDARD.encode(bytes)),
        }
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
        // A named pipe waits for its reader.
        let owned = path.to_owned();
        match blocking(move || open(&owned)).await {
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

    /// Returns once the lines are on disk. They take one write, so that several senders can share
    /// the file.
    pub(super) async fn save(&mut self, rejections: &[Rejection<'_>]) -> io::Result<()> {
        let (mut file, mut text) = (self.file.clone(), Vec::new());
        for rejection in rejections {
            serde_json::to_writer(&mut text, rejection)?;
            text.push(b'\n');
        }
        blocking(move || {
            file.write_all(&text)?;
            if file.metadata()?.is_file() {
                file.sync_data()
            } else {
                Ok(())
            }
        })
        .await?;
        self.lines += rejections.len() as u64;
        Ok(())
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    spawn_blocking(work).await?
}

fn open(path: &Path) -> io::Result<File> {
    let mut file = File::options().append(true).create(true).open(path)?;
    let metadata = file.metadata()?;
    if !metadata.is_file() {
        return Ok(file);
    }
    let input = Stream::input()
        .ok()
        .and_then(|stdin| stdin.regular_file()?.metadata().ok());
    if input.is_some_and(|input| (input.dev(), input.ino()) == (metadata.dev(), metadata.ino())) {
        return Err(io::Error::other(
            "it is also standard input; give another file",
        ));
    }
    if let Some(last) = metadata.len().checked_sub(1) {
        // A crash or a full disk may have left half a line.
        let mut end = [0];
        if File::open(path)
            .and_then(|file| file.read_exact_at(&mut end, last))
            .is_ok()
            && end != *b"\n"
        {
            file.write_all(b"\n")?;
        }
    } else if let Ok(path) = path.canonicalize()
        && let Some(directory) = path.parent()
    {
        // The name of a new file has to reach the disk too. Not every file system can sync a
        // directory.
        let _ = File::open(directory).and_then(|directory| directory.sync_all());
    }
    Ok(file)
}
