//! What earlier benches left in the output directory. Those files stay until this bench has
//! finished a rate. If this bench ends sooner, the user still has the earlier answer.
//!
//! A bench deletes files only here. [`crate::analysis::ownership`] says which files are s3mq's.

use std::io;
use std::path::{Path, PathBuf};

use super::{BenchError, Config, SUMMARY};
use crate::analysis::Attempt;
use crate::analysis::ownership::{
    RateFile, RunDirectories, UNFINISHED, UNFINISHED_TEXT, is_ours, is_outdated, made_beside,
};
use crate::exit::{Exit, Failure};
use crate::model::units::Rate;
use crate::output::{self, PartialFile, page};

const REPORTS: [&str; 2] = [page::FILE, page::PARTIAL_FILE];
const PICTURES: [&str; 2] = [page::PICTURE_FILE, page::PARTIAL_PICTURE_FILE];

/// The files of earlier benches that this bench replaces once it has finished a rate.
#[derive(Default)]
pub(crate) struct PreviousResults {
    /// The directories whose reports are replaced.
    reports: Vec<PathBuf>,
    /// The directories whose results are replaced, whatever their rates.
    results: Vec<PathBuf>,
}

impl PreviousResults {
    /// Selects only the earlier reports for replacement. Fails if one of the `sweeps` would write
    /// through a link, or over a file of the user.
    pub(super) fn reports(output_dir: &Path, sweeps: &[Config]) -> Result<Self, Failure> {
        refuse_foreign(REPORTS.map(|name| output_dir.join(name)))?;
        let mut reports = vec![output_dir.to_owned()];
        for sweep in sweeps {
            let directory = &sweep.output.output_dir;
            if directory != output_dir {
                refuse_links(output_dir, directory)?;
                reports.push(directory.clone());
            }
            check_sweep(sweep)?;
        }
        Ok(Self {
            reports,
            results: Vec::new(),
        })
    }

    /// Also selects the results in `output_dir`, in the directories of `sweeps`, and in further
    /// subdirectories that the same kind of command made.
    pub(super) fn all(output_dir: &Path, sweeps: &[Config]) -> Result<Self, Failure> {
        let mut directories = Self::reports(output_dir, sweeps)?.reports;
        if let [_output_dir, first_sweep, ..] = directories.as_slice()
            && let Some(subdirectory) = path_up_to(output_dir, first_sweep).pop()
        {
            let siblings = made_beside(subdirectory);
            directories.extend(siblings);
        }
        Ok(Self {
            results: directories.clone(),
            reports: directories,
        })
    }

    /// Whether the earlier results have not been replaced yet.
    pub(super) fn is_kept(&self) -> bool {
        !self.reports.is_empty()
    }

    /// Deletes the earlier files. Further calls do nothing.
    pub(super) fn discard(&mut self) -> io::Result<()> {
        let Self { reports, results } = std::mem::take(self);
        for directory in &reports {
            remove_ours(REPORTS.map(|name| directory.join(name)))?;
            remove_ours(PICTURES.map(|name| directory.join(name)))?;
            remove_ours([directory.join(UNFINISHED)])?;
        }
        for directory in results {
            let rates = rates_with_our_json(&directory, FileState::Finished);
            discard_finished(&directory, &rates)?;
            remove_ours([SUMMARY, Attempt::FILE].map(|name| directory.join(name)))?;
            // This fails if the directory has other files, which then stay.
            let _ = std::fs::remove_dir(&directory);
        }
        Ok(())
    }
}

/// A marker file, which shows that a directory's results are older than the latest command run
/// there. The marker is removed when that command finishes its first rate.
#[derive(Default)]
pub(crate) struct OutdatedMark {
    /// The mark's file, if this command has written it.
    written: Option<PathBuf>,
}

impl OutdatedMark {
    /// Marks the results in `output_dir`, if it has any.
    pub(crate) fn set(output_dir: &Path) -> Result<Self, Failure> {
        if RunDirectories::find(output_dir).is_err() || is_outdated(output_dir) {
            return Ok(Self::default());
        }
        let file = output_dir.join(UNFINISHED);
        refuse_foreign([file.clone()])?;
        PartialFile::write_whole(&file, UNFINISHED_TEXT.as_bytes()).map_err(BenchError::Results)?;
        Ok(Self {
            written: Some(file),
        })
    }

    /// Removes the mark if the command was refused. The user knows that such a command has
    /// measured nothing.
    pub(crate) fn take_back_if_refused(&mut self, failure: &Failure) {
        if failure.exit == Exit::Usage {
            // If this fails, the results only stay marked.
            let _ = remove_ours(self.written.take());
        }
    }
}

/// `directory`, and then the directories above it that are below `output_dir`.
fn path_up_to<'a>(output_dir: &Path, directory: &'a Path) -> Vec<&'a Path> {
    let ancestors = directory.ancestors();
    ancestors.take_while(|above| *above != output_dir).collect()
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
        if has_content(&file) && !is_ours(&file) {
            let problem = "is damaged or wasn't written by s3mq, and results would replace it";
            return Err(in_the_way(&file, problem));
        }
    }
    Ok(())
}

/// Whether `path` is a file that isn't empty.
fn has_content(path: &Path) -> bool {
    path.metadata()
        .is_ok_and(|metadata| metadata.is_file() && metadata.len() > 0)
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
        output::remove_if_exists(&file)?;
    }
    Ok(())
}

/// Removes the figures of the rates that an interruption cut short.
pub(super) fn discard_interrupted(directory: &Path) -> io::Result<()> {
    let rates = rates_with_our_json(directory, FileState::Partial);
    discard_partial(directory, &rates)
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

/// The rates whose JSON file is in this `state`, and was written by s3mq.
fn rates_with_our_json(directory: &Path, state: FileState) -> Vec<Rate> {
    RateFile::all_in(directory)
        .iter()
        .filter(|file| file.is_json && FileState::of(file) == state && is_removable(&file.path))
        .map(|file| file.rate)
        .collect()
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
            output::remove_if_exists(&file)?;
        }
    }
    Ok(())
}
