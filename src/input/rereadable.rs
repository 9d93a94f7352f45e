//! Makes input readable more than once. A pipe can be read only once, and `/dev/stdin` is another
//! file in each process.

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
    /// The file at `path`, or a temporary copy. A copy is cut off just beyond `max_bytes`, for its
    /// reader to refuse.
    pub(crate) fn new(path: &Path, max_bytes: u64) -> io::Result<Self> {
        if let Some(real) = path
            .canonicalize()
            .ok()
            .filter(|real| real.is_file() && !real.starts_with("/dev/fd"))
        {
            return Ok(Self::Original(real));
        }
        // Read first, so that Ctrl-C while the pipe is waited for leaves no file behind.
        let mut content = Vec::new();
        File::open(path)?
            .take(max_bytes + 1)
            .read_to_end(&mut content)?;
        Self::copy(&content)
    }

    /// A temporary file with this content.
    pub(crate) fn copy(content: &[u8]) -> io::Result<Self> {
        let copy = NamedTempFile::with_prefix("s3mq-")
            .and_then(|mut copy| copy.write_all(content).map(|()| copy));
        let copy = copy.map_err(|error| {
            io::Error::other(format!("cannot make a temporary copy: {error}; set TMPDIR"))
        })?;
        Ok(Self::Copy(copy.into_temp_path()))
    }

    pub(crate) fn path(&self) -> &Path {
        match self {
            Self::Original(path) => path,
            Self::Copy(path) => path,
        }
    }
}
