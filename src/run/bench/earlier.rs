//! Keeps a command from writing over the user's files, and deletes the files of a run that the same
//! command repeats. [`super::archive`] moves those of other commands away.
//!
//! Results are deleted only here. [`crate::results::files::ownership`] says which files are s3mq's.

use std::io;
use std::path::{Path, PathBuf};

use super::Config;
use crate::base::exit::Failure;
use crate::base::units::Rate;
use crate::console::terminal::eprint_warning;
use crate::results::files::ownership::{
    PARTIAL_PICTURE, PARTIAL_REPORT, PICTURE, REPORT, RateFile, SUMMARY, is_foreign, is_ours,
};
use crate::results::files::remove_if_exists;
use crate::results::record::Record;

/// Fails if one of the `sweeps` would write through a link, or over a file of the user.
pub(super) fn check(output_dir: &Path, sweeps: &[Config]) -> Result<(), Failure> {
    refuse_foreign([REPORT, PARTIAL_REPORT].map(|name| output_dir.join(name)))?;
    for sweep in sweeps {
        refuse_links(output_dir, &sweep.output.output_dir)?;
        check_sweep(sweep)?;
    }
    Ok(())
}

/// Warns if the summary of all variants can't be written. A script may keep a summary of its own
/// there, so that is no error.
pub(super) fn warn_of_foreign_summary(output_dir: &Path, record: &Record) {
    let summary = output_dir.join(SUMMARY);
    if record.has_variants() && is_foreign(&summary) {
        eprint_warning(&format!(
            "{} wasn't written by s3mq, so there will be no summary of all variants",
            summary.display()
        ));
    }
}

/// Deletes the report of the part that a resumed bench had made.
pub(super) fn discard_report(output_dir: &Path) -> io::Result<()> {
    let names = [REPORT, PARTIAL_REPORT, PICTURE, PARTIAL_PICTURE];
    remove_ours(names.map(|name| output_dir.join(name)))
}

/// `path`, and then the directories above it that are below `output_dir`.
pub(super) fn path_up_to<'a>(output_dir: &Path, path: &'a Path) -> impl Iterator<Item = &'a Path> {
    path.ancestors()
        .take_while(move |above| *above != output_dir)
}

/// Fails if the way from `output_dir` to its `directory` leads through a link.
fn refuse_links(output_dir: &Path, directory: &Path) -> Result<(), Failure> {
    for path in path_up_to(output_dir, directory) {
        if path.is_symlink() {
            let problem = "is a link, and results would replace what is behind it";
            return Err(in_the_way(path, problem));
        }
    }
    Ok(())
}

/// Fails if a sweep would write over a file of the user.
pub(super) fn check_sweep(sweep: &Config) -> Result<(), Failure> {
    let directory = &sweep.output.output_dir;
    refuse_foreign(files_of(directory, &sweep.rates, FileState::Finished))?;
    refuse_foreign([directory.join(SUMMARY)])
}

/// Fails if one of these files has content that s3mq didn't write.
pub(super) fn refuse_foreign(files: impl IntoIterator<Item = PathBuf>) -> Result<(), Failure> {
    for file in files {
        if is_foreign(&file) {
            let problem = "is damaged or wasn't written by s3mq, and results would replace it";
            return Err(in_the_way(&file, problem));
        }
    }
    Ok(())
}

/// The error for a `path` that results must not replace.
fn in_the_way(path: &Path, problem: &str) -> Failure {
    Failure::usage(format!(
        "{} {problem}; move it, or give another --output-dir",
        path.display()
    ))
}

/// Removes the files of an earlier run that finished these rates.
pub(super) fn discard_finished(directory: &Path, rates: &[Rate]) -> io::Result<()> {
    remove_ours(files_of(directory, rates, FileState::Finished))
}

/// Removes the partial files of these rates. They are recognised by name alone, because their
/// content may be truncated at any point.
pub(super) fn discard_partial(directory: &Path, rates: &[Rate]) -> io::Result<()> {
    for file in files_of(directory, rates, FileState::Partial) {
        remove_if_exists(&file)?;
    }
    Ok(())
}

/// Whether a rate's file has its final name yet.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FileState {
    Partial,
    Finished,
}

impl FileState {
    fn of(file: &RateFile) -> Self {
        if file.is_partial {
            Self::Partial
        } else {
            Self::Finished
        }
    }
}

/// The files of these `rates` that are in this `state`, whoever wrote them.
fn files_of(directory: &Path, rates: &[Rate], state: FileState) -> impl Iterator<Item = PathBuf> {
    RateFile::all_in(directory)
        .into_iter()
        .filter(move |file| FileState::of(file) == state && rates.contains(&file.rate))
        .map(|file| file.path)
}

fn is_removable(file: &Path) -> bool {
    !file.is_symlink() && is_ours(file)
}

/// Removes each of the `files` that s3mq wrote, unless it is a link.
fn remove_ours(files: impl IntoIterator<Item = PathBuf>) -> io::Result<()> {
    for file in files {
        if is_removable(&file) {
            remove_if_exists(&file)?;
        }
    }
    Ok(())
}
