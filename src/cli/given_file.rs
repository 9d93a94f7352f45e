//! Files that the user names in a flag.

use std::fmt::Display;
use std::path::Path;

use super::failure::Failure;
use crate::input;

/// Reads the file that `flag` names, and parses it with `read`. A failure names the flag and the
/// file.
pub fn read<T, E: Display>(
    flag: &str,
    path: &Path,
    read: impl FnOnce(&str) -> Result<T, E>,
) -> Result<T, Failure> {
    let text = input::read_text(path).map_err(|error| cannot_use(flag, path, &error))?;
    read(&text).map_err(|error| cannot_use(flag, path, &error))
}

/// The failure for a file that `flag` names and that can't be used.
pub fn cannot_use(flag: &str, path: &Path, error: &dyn Display) -> Failure {
    Failure::usage(format!("{flag} {}: {error}", path.display()))
}
