//! Files that the user names in a flag.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};

use super::failure::Failure;
use crate::base::input;

/// Plain descriptions that replace the names of Rust types in serde's error messages.
const TYPES_IN_WORDS: [(&str, &str); 10] = [
    ("f64", "a number"),
    ("u16", "a whole number from 0 to 65,535"),
    ("u32", "a whole number from 0 to 4,294,967,295"),
    ("u64", "a whole number, 0 or more"),
    ("usize", "a whole number, 0 or more"),
    ("a nonzero u16", "a whole number from 1 to 65,535"),
    ("a nonzero u32", "a whole number from 1 to 4,294,967,295"),
    ("a nonzero u64", "a whole number, 1 or more"),
    ("a boolean", "true or false"),
    ("a sequence", "a list"),
];

/// Reads the file that `flag` names, and parses it with `read`. A failure names the flag and the
/// file.
pub fn read<T, E: Display>(
    flag: &str,
    path: &Path,
    read: impl FnOnce(&str) -> Result<T, E>,
) -> Result<T, Failure> {
    TextFiles::default().read(flag, path, read)
}

/// Keeps the text of the files that were read. Several variants of a bench may need the same file,
/// and a pipe can't be read again.
#[derive(Default)]
pub(crate) struct TextFiles {
    texts: BTreeMap<PathBuf, String>,
}

impl TextFiles {
    /// Like [`read`], but reads each file only once.
    pub(crate) fn read<T, E: Display>(
        &mut self,
        flag: &str,
        path: &Path,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<T, Failure> {
        if !self.texts.contains_key(path) {
            let text = input::read_text(path).map_err(|error| cannot_use(flag, path, &error))?;
            self.texts.insert(path.to_owned(), text);
        }
        parse(&self.texts[path]).map_err(|error| cannot_use(flag, path, &error))
    }
}

/// The failure for a file that `flag` names and that can't be used.
pub fn cannot_use(flag: &str, path: &Path, error: &dyn Display) -> Failure {
    let mut problem = error.to_string();
    for (rust_type, words) in TYPES_IN_WORDS {
        problem = problem.replace(
            &format!(", expected {rust_type}"),
            &format!(", expected {words}"),
        );
    }
    Failure::usage(format!("{flag} {}: {problem}", path.display()))
}
