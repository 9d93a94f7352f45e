//! What earlier benches left in the output directory. It stays until this bench has finished a
//! rate, so that a bench that is interrupted or fails before that takes no answer away.
//!
//! A bench deletes files only here. [`crate::analysis::ownership`] says which files are s3mq's.

use std::io;
use std::path::{Path, PathBuf};

use super::{BenchError, Config, SUMMARY};
use crate::analysis::Attempt;
use crate::analysis::ownership::{
    RateFile, RunDirectories, UNFINISHED, UNFINISHED_TEXT, is_ours, is_outdated, made_beside,
};
use crate::exit::Failure;
use crate::model::units::Rate;
use crate::output::{self, PartialFile, page};

const REPORTS: [&str; 2] = [page::FILE, page::PARTIAL_FILE];

#[derive(Default)]
pub(crate) struct PreviousResults {
    /// The directories whose reports are replaced.
    reports: Vec<PathBuf>,
    /// The directories whose results are replaced, whatever their rates.
    results: Vec<PathBuf>,
}

impl PreviousResults {
    /// Replaces only reports. Fails if one of the `sweeps` would write through a link, or over a
    /// file of the user.
    pub(super) fn reports(output_dir: &Path, sweeps: &[Config]) -> Result<Self, Failure> {
        refuse_foreign(REPORTS.map(|name| output_dir.join(name)))?;
        let mut reports = vec![output_dir.to_owned()];
        for sweep in sweeps {
            let directory = &sweep.output.output_dir;
            if directory != output_dir {
                if directory.is_symlink() {
                    return Err(in_the_way(
                        directory,
                        "is a link, and results would replace what is behind it",
                    ));
                }
                reports.push(directory.clone());
            }
            check_sweep(sweep)?;
        }
        Ok(Self {
            reports,
            results: Vec::new(),
        })
    }

    /// Also replaces the results in `output_dir`, in the directories of `sweeps`, and in further
    /// subdirectories that the same kind of command made.
    pub(super) fn all(output_dir: &Path, sweeps: &[Config]) -> Result<Self, Failure> {
        let mut reports = Self::reports(output_dir, sweeps)?.reports;
        reports.extend(
            reports
                .get(1)
                .map(|subdirectory| made_beside(subdirectory))
                .unwrap_or_default(),
        );
        Ok(Self {
            results: reports.clone(),
            reports,
        })
    }

    /// Whether the earlier results have not been replaced yet.
    pub(super) fn is_kept(&self) -> bool {
        !self.reports.is_empty()
    }

    pub(super) fn discard(&mut self) -> io::Result<()> {
        let Self { reports, results } = std::mem::take(self);
        for directory in &reports {
            remove_ours(REPORTS.map(|name| directory.join(name)))?;
            remove_ours([directory.join(UNFINISHED)])?;
        }
        for directory in results {
            let files = RateFile::all_in(&directory);
            let finished = files
                .iter()
                .filter(|file| file.is_json && !file.is_partial && is_removable(&file.path));
            discard_whole(&directory, &Vec::from_iter(finished.map(|file| file.rate)))?;
            remove_ours([SUMMARY, Attempt::FILE].map(|name| directory.join(name)))?;
            // This fails if the directory has other files, which then stay.
            let _ = std::fs::remove_dir(&directory);
        }
        Ok(())
    }
}

/// The mark which says that a directory's results are older than its latest command. The first rate
/// that the command finishes removes it.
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

    /// Takes the mark back. A command that was refused has measured nothing, and its user knows that.
    pub(super) fn take_back(self) {
        // If this fails, the results only stay marked.
        let _ = remove_ours(self.written);
    }
}

/// Fails if a sweep would write over a file of the user.
pub(super) fn check_sweep(sweep: &Config) -> Result<(), Failure> {
    let directory = &sweep.output.output_dir;
    refuse_foreign(files_of(directory, &sweep.rates, false).chain([directory.join(SUMMARY)]))
}

/// Fails if one of these files has content that s3mq didn't write.
pub(super) fn refuse_foreign(files: impl IntoIterator<Item = PathBuf>) -> Result<(), Failure> {
    let has_content = |file: &Path| {
        file.metadata()
            .is_ok_and(|file| file.is_file() && file.len() > 0)
    };
    let foreign = files
        .into_iter()
        .find(|file| has_content(file) && !is_ours(file));
    foreign.map_or(Ok(()), |file| {
        Err(in_the_way(
            &file,
            "is damaged or wasn't written by s3mq, and results would replace it",
        ))
    })
}

fn in_the_way(path: &Path, problem: &str) -> Failure {
    Failure::usage(format!(
        "{} {problem}; move it, or give another --output-dir",
        path.display()
    ))
}

/// Removes the files of an earlier run that finished these rates.
pub(super) fn discard_whole(directory: &Path, rates: &[Rate]) -> io::Result<()> {
    remove_ours(files_of(directory, rates, false))
}

/// Removes the partial files of these rates. A partial file may end anywhere, so its name alone
/// decides.
pub(super) fn discard_partial(directory: &Path, rates: &[Rate]) -> io::Result<()> {
    files_of(directory, rates, true).try_for_each(|file| output::remove(&file))
}

/// Removes the figures of the rates that an interruption cut short.
pub(super) fn discard_interrupted(directory: &Path) -> io::Result<()> {
    let files = RateFile::all_in(directory);
    let cut = files
        .iter()
        .filter(|file| file.is_json && file.is_partial && is_removable(&file.path));
    discard_partial(directory, &Vec::from_iter(cut.map(|file| file.rate)))
}

fn files_of(directory: &Path, rates: &[Rate], are_partial: bool) -> impl Iterator<Item = PathBuf> {
    let files = RateFile::all_in(directory).into_iter();
    files
        .filter(move |file| file.is_partial == are_partial && rates.contains(&file.rate))
        .map(|file| file.path)
}

fn is_removable(file: &Path) -> bool {
    !file.is_symlink() && is_ours(file)
}

fn remove_ours(files: impl IntoIterator<Item = PathBuf>) -> io::Result<()> {
    files
        .into_iter()
        .filter(|file| is_removable(file))
        .try_for_each(|file| output::remove(&file))
}
