//! Makes input readable more than once. A pipe can be read only once, and `/dev/stdin` refers to a
//! different file in each process.

use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use tempfile::{NamedTempFile, TempPath};

/// A file that any process of this host can read any number of times, as long as this value lives.
#[derive(Debug)]
pub(crate) enum Rereadable {
    Original(PathBuf),
    Copy(TempPath),
}

impl Rereadable {
    /// Uses the file at `path` if it is a regular file, and otherwise makes a temporary copy. The
    /// copy is truncated to `max_bytes` plus one byte, so that its reader can still detect input
    /// that is too large.
    pub(crate) fn new(path: &Path, max_bytes: u64) -> io::Result<Self> {
        if let Ok(real_path) = path.canonicalize()
            && real_path.is_file()
            && !real_path.starts_with("/dev/fd")
        {
            return Ok(Self::Original(real_path));
        }

        // Read everything before creating the temporary file, so that no file is left behind if the
        // user presses Ctrl-C while we wait for the pipe.
        let mut content = Vec::new();
        File::open(path)?
            .take(max_bytes + 1)
            .read_to_end(&mut content)?;
        Self::copy(&content)
    }

    /// A temporary file with this content.
    pub(crate) fn copy(content: &[u8]) -> io::Result<Self> {
        let path = write_temporary_file(content).map_err(|error| {
            io::Error::other(format!("cannot make a temporary copy: {error}; set TMPDIR"))
        })?;
        Ok(Self::Copy(path))
    }

    pub(crate) fn path(&self) -> &Path {
        match self {
            Self::Original(path) => path,
            Self::Copy(path) => path,
        }
    }
}

fn write_temporary_file(content: &[u8]) -> io::Result<TempPath> {
    let mut file = NamedTempFile::with_prefix("s3mq-")?;
    file.write_all(content)?;
    Ok(file.into_temp_path())
}
