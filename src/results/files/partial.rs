//! Result files that are either whole or marked as partial. Each error names its file.
//!
//! A target that isn't a regular file (a device, a pipe) is written in place: renaming a file to
//! `/dev/null` would replace the device for the whole machine.

use std::ffi::OsString;
use std::fs::{self, File, TryLockError};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

const BUFFER_BYTES: usize = 256 * 1024;

/// A file that is written as `NAME.partial` and renamed to `NAME` when it is finished. If it is
/// dropped before that, the partial file stays, with everything written so far.
#[derive(Debug)]
pub(crate) struct PartialFile {
    writer: BufWriter<File>,
    target: PathBuf,
    is_in_place: bool,
}

impl PartialFile {
    /// Creates the partial file, and replaces an older one.
    ///
    /// # Errors
    /// When the file can't be created, another writer has it open, or `target` is a directory.
    pub(crate) fn create(target: &Path) -> io::Result<Self> {
        if target.is_dir() {
            return Err(with_path(target, &io::ErrorKind::IsADirectory.into()));
        }
        let is_in_place = is_written_in_place(target);
        let file = if is_in_place {
            File::create(target).map_err(|error| with_path(target, &error))?
        } else {
            let partial = partial_name(target);
            create_locked(&partial).map_err(|error| with_path(&partial, &error))?
        };
        Ok(Self {
            writer: BufWriter::with_capacity(BUFFER_BYTES, file),
            target: target.to_owned(),
            is_in_place,
        })
    }

    /// Renames the file to its final name.
    ///
    /// # Errors
    /// When the file can't be written or renamed.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.flush()?;
        if self.is_in_place {
            return Ok(());
        }
        fs::rename(partial_name(&self.target), &self.target)
            .map_err(|error| with_path(&self.target, &error))
    }

    /// Writes a whole file at once, under its partial name first.
    ///
    /// # Errors
    /// When the file can't be written or renamed.
    pub(crate) fn write_whole(target: &Path, bytes: &[u8]) -> io::Result<()> {
        let mut file = Self::create(target)?;
        file.write_all(bytes)?;
        file.finish()
    }
}

impl Write for PartialFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.writer
            .write(bytes)
            .map_err(|error| with_path(&self.target, &error))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.writer
            .flush()
            .map_err(|error| with_path(&self.target, &error))
    }
}

/// Creates or empties a file, and keeps other writers out of it until it is closed.
fn create_locked(path: &Path) -> io::Result<File> {
    // A link is removed, because writing through it would overwrite another file.
    if path.is_symlink() {
        fs::remove_file(path)?;
    }
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;

    // Some file systems have no locks. The file is then written without one.
    let is_locked_by_another = matches!(file.try_lock(), Err(TryLockError::WouldBlock));
    // Between the opening and the locking, another writer may have finished this file and renamed
    // it.
    let inode = file.metadata()?.ino();
    let is_still_at_path = fs::metadata(path).is_ok_and(|metadata| metadata.ino() == inode);
    if is_locked_by_another || !is_still_at_path {
        let message = "it is being written already; give each output a path of its own";
        return Err(io::Error::new(io::ErrorKind::ResourceBusy, message));
    }

    file.set_len(0)?;
    Ok(file)
}

/// Creates a directory for results and proves that files can be written there.
pub(crate) fn prepare_directory(directory: &Path) -> io::Result<()> {
    fs::create_dir_all(directory).map_err(|error| with_path(directory, &error))?;
    // The test file is unnamed or has a unique name, because several processes may test the same
    // directory at once.
    tempfile::tempfile_in(directory).map_err(|error| {
        let message = format!("no file can be written to {}: {error}", directory.display());
        io::Error::new(error.kind(), message)
    })?;
    Ok(())
}

/// Creates the directory of a file for results and proves that files can be written there.
///
/// # Errors
/// When the directory can't be created or written to.
pub(crate) fn prepare_file(file: &Path) -> io::Result<()> {
    if is_written_in_place(file) {
        return Ok(());
    }
    match file.parent() {
        Some(directory) if !directory.as_os_str().is_empty() => prepare_directory(directory),
        _ => prepare_directory(Path::new(".")),
    }
}

/// Locks a results directory against other benches until the returned file is closed. The lock is
/// on the directory itself, so that no lock file is left behind.
pub(crate) fn lock_directory(directory: &Path) -> io::Result<File> {
    let lock = File::open(directory).map_err(|error| with_path(directory, &error))?;
    match lock.try_lock() {
        Err(TryLockError::WouldBlock) => {
            let message = "another bench writes its results there; choose another, or wait";
            let error = io::Error::new(io::ErrorKind::WouldBlock, message);
            Err(with_path(directory, &error))
        }
        // Some file systems have no locks. The bench then runs without one.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(lock),
    }
}

/// Renames a partial file that another process left behind to its final name. Does nothing if there
/// is none.
pub(crate) fn finish_partial(target: &Path) -> io::Result<()> {
    ignore_not_found(target, fs::rename(partial_name(target), target))
}

/// Removes a file of an earlier run, whole or partial. Does nothing if there is none.
pub(crate) fn remove_with_partial(target: &Path) -> io::Result<()> {
    remove_if_exists(&partial_name(target))?;
    remove_if_exists(target)
}

/// Removes `file`, and leaves its partial file alone. Does nothing if `file` doesn't exist.
pub(crate) fn remove_if_exists(file: &Path) -> io::Result<()> {
    ignore_not_found(file, fs::remove_file(file))
}

/// Whether `target` is a device, a pipe or the like, which a rename must not replace.
fn is_written_in_place(target: &Path) -> bool {
    // A link in `/dev` is not followed, because `/dev/stdout` leads to a regular file if standard
    // output is redirected to a file.
    if target.starts_with("/dev") && target.is_symlink() {
        return true;
    }
    fs::metadata(target).is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir())
}

/// Treats a "not found" error as success, and adds the file's name to any other error.
fn ignore_not_found(path: &Path, result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(with_path(path, &error)),
        _ => Ok(()),
    }
}

pub(crate) fn partial_name(target: &Path) -> PathBuf {
    let mut name = OsString::from(target.as_os_str());
    name.push(".partial");
    PathBuf::from(name)
}

/// Puts `path` before the text of an error.
fn with_path(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_gets_its_name_only_when_finished() {
        let directory = tempfile::tempdir().unwrap();
        let target = directory.path().join("1000.csv");
        let mut file = PartialFile::create(&target).unwrap();
        file.write_all(b"rows").unwrap();
        assert!(!target.exists());
        file.finish().unwrap();
        assert_eq!(fs::read(&target).unwrap(), b"rows");
        assert!(!directory.path().join("1000.csv.partial").exists());
    }

    #[test]
    fn an_unfinished_file_stays_partial_with_what_it_has() {
        let directory = tempfile::tempdir().unwrap();
        let target = directory.path().join("1000.csv");
        let mut file = PartialFile::create(&target).unwrap();
        file.write_all(b"rows").unwrap();
        drop(file);
        assert!(!target.exists());
        assert_eq!(
            fs::read(directory.path().join("1000.csv.partial")).unwrap(),
            b"rows"
        );
        finish_partial(&target).unwrap();
        assert_eq!(fs::read(&target).unwrap(), b"rows");
        finish_partial(&target).unwrap();
    }

    #[test]
    fn special_files_are_written_in_place() {
        let directory = tempfile::tempdir().unwrap();
        let [file, link, socket, new] =
            ["file", "link", "socket", "new"].map(|name| directory.path().join(name));
        fs::write(&file, b"").unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        let _bound = std::os::unix::net::UnixListener::bind(&socket).unwrap();
        for (path, in_place) in [
            (Path::new("/dev/null"), true),
            (Path::new("/dev/stdout"), true),
            (&socket, true),
            (&file, false),
            (&link, false),
            (&new, false),
        ] {
            assert_eq!(is_written_in_place(path), in_place, "{path:?}");
        }
    }

    #[test]
    fn a_directory_is_locked_until_its_lock_is_dropped() {
        let directory = tempfile::tempdir().unwrap();
        let lock = lock_directory(directory.path()).unwrap();
        assert!(lock_directory(directory.path()).is_err());
        drop(lock);
        assert!(lock_directory(directory.path()).is_ok());
    }

    #[test]
    fn an_uncreatable_directory_is_named() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("file");
        fs::write(&file, b"").unwrap();
        let error = prepare_directory(&file.join("results")).unwrap_err();
        assert!(error.to_string().contains("file"), "{error}");
    }

    #[test]
    fn a_second_writer_is_refused_and_changes_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let target = directory.path().join("result.csv");
        fs::write(partial_name(&target), b"left by a killed process").unwrap();
        let mut first = PartialFile::create(&target).unwrap();
        first
            .write_all(b"rows")
            .and_then(|()| first.flush())
            .unwrap();
        assert_eq!(
            PartialFile::create(&target).unwrap_err().kind(),
            io::ErrorKind::ResourceBusy
        );
        first.finish().unwrap();
        assert_eq!(fs::read(&target).unwrap(), b"rows");
    }

    #[test]
    fn a_partial_file_is_not_written_through_a_link() {
        let directory = tempfile::tempdir().unwrap();
        let [target, other] = ["result.csv", "other"].map(|name| directory.path().join(name));
        fs::write(&other, b"mine").unwrap();
        std::os::unix::fs::symlink(&other, partial_name(&target)).unwrap();
        PartialFile::write_whole(&target, b"rows").unwrap();
        assert_eq!(
            [target, other].map(|file| fs::read(file).unwrap()),
            [b"rows", b"mine"]
        );
    }
}
