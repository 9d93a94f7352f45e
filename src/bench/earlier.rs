//! What earlier benches left in the output directory. It stays until this one has finished a rate, so that a bench that is
//! interrupted or fails before that takes no answer away.

use std::io;
use std::path::{Path, PathBuf};

use super::SUMMARY;
use super::files::Files;
use crate::analysis::{rates_in, result_directories};
use crate::output::{self, page};

#[derive(Default)]
pub(crate) struct PreviousResults {
    /// The directories whose reports are replaced.
    reports: Vec<PathBuf>,
    /// Those whose results are replaced, whatever their rates.
    results: Vec<PathBuf>,
}

impl PreviousResults {
    pub(super) fn add_report(&mut self, directory: &Path) {
        self.reports.push(directory.to_owned());
    }

    /// Adds the report and the results of one directory.
    pub(super) fn add_results(&mut self, directory: &Path) {
        self.add_report(directory);
        self.results.push(directory.to_owned());
    }

    /// Adds the report of `output_dir`, and the results in it or in its subdirectories.
    pub(super) fn add_all(&mut self, output_dir: &Path) {
        self.add_report(output_dir);
        result_directories(output_dir).unwrap_or_default().iter().for_each(|one| self.add_results(one));
    }

    /// Whether nothing has taken its place yet.
    pub(super) fn is_kept(&self) -> bool {
        !self.reports.is_empty()
    }

    pub(super) fn discard(&mut self) -> io::Result<()> {
        let Self { reports, results } = std::mem::take(self);
        for directory in reports {
            output::remove(&directory.join(page::FILE))?;
            output::remove(&directory.join(page::PARTIAL_FILE))?;
        }
        for directory in results {
            rates_in(&directory)
                .into_iter()
                .try_for_each(|rate| Files::new(&directory, rate, 1).discard_whole())?;
            output::remove(&directory.join(SUMMARY))?;
            // This fails if the directory has other files, which then stay.
            let _ = std::fs::remove_dir(&directory);
        }
        Ok(())
    }
}
