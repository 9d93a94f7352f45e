//! The last stage of every command that measures rates: writes the HTML report and prints the
//! conclusion, even if the command ended early.

use std::fmt::Display;
use std::io;
use std::path::{Path, PathBuf};

use super::Session;
use super::earlier::refuse_foreign;
use crate::analysis::{Answer, Assertion, Completion, ResultSet};
use crate::exit::Failure;
use crate::output::console::{eprint_warning, print_verbatim};
use crate::output::{PartialFile, page, short_answer};

impl Session {
    /// Loads the result files that the command has written; `None` if it has measured nothing.
    pub(super) fn read_results(
        &self,
        objective: &[Assertion],
        completion: Completion,
    ) -> Result<Option<ResultSet>, Failure> {
        if self.directories.is_empty() {
            return Ok(None);
        }
        let mut results = ResultSet::from_command(
            &self.output_dir,
            &self.directories,
            self.upgrade,
            completion,
        )
        .map_err(Failure::runtime_from)?;

        // Rates that `--resume` has kept may have been run with another objective.
        for sweep in &mut results.sweeps {
            sweep
                .context
                .adopt_objective(objective, &self.config().info);
        }
        Ok(Some(results))
    }

    /// Writes the report of the results, and prints their answer.
    pub(super) fn conclude(&self, results: &ResultSet) -> Result<(), Failure> {
        let answer = results.answer().map_err(Failure::runtime_from)?;
        let report = match self.write_report(results, &answer) {
            Ok(file) => Some(file),
            Err(error) => {
                // This is only a warning, because the result files are complete without the report.
                self.warn_of_report(results.is_partial, &error);
                None
            }
        };
        print_verbatim(&format!("\n{}", short_answer(&answer, report.as_deref())));
        Ok(())
    }

    /// Calls `read_results` and `conclude`, and only warns if they fail.
    pub(super) fn conclude_or_warn(&self, objective: &[Assertion], completion: Completion) {
        let concluded = match self.read_results(objective, completion) {
            Ok(Some(results)) => self.conclude(&results),
            Ok(None) => Ok(()),
            Err(failure) => Err(failure),
        };
        if let Err(failure) = concluded {
            let is_partial = completion == Completion::EndedEarly;
            self.warn_of_report(is_partial, &failure.message);
        }
    }

    /// Writes the HTML report and its picture, and returns the report's path.
    fn write_report(&self, results: &ResultSet, answer: &Answer) -> io::Result<PathBuf> {
        let (name, picture_name) = if results.is_partial && self.earlier.is_kept() {
            (page::PARTIAL_FILE, page::PARTIAL_PICTURE_FILE)
        } else {
            (page::FILE, page::PICTURE_FILE)
        };
        let file = self.output_dir.join(name);
        let html = page::page(results, answer).map_err(io::Error::other)?;
        PartialFile::write_whole(&file, html.as_bytes())?;
        if let Err(failure) = write_picture(&self.output_dir.join(picture_name), results, answer) {
            eprint_warning(&format!("no picture: {}", failure.message));
        }
        Ok(file)
    }

    fn warn_of_report(&self, is_partial: bool, error: &dyn Display) {
        // A failed command omits this warning, because its own error is more informative.
        if !is_partial || self.stop.is_cancelled() {
            eprint_warning(&format!("no report: {error}"));
        }
    }
}

/// Writes the main chart, unless that would overwrite a file that s3mq didn't write. This isn't
/// checked when the bench starts, because scripts may keep their own charts beside the results.
fn write_picture(file: &Path, results: &ResultSet, answer: &Answer) -> Result<(), Failure> {
    refuse_foreign([file.to_owned()])?;
    let svg = page::picture(results, answer).map_err(Failure::runtime_from)?;
    PartialFile::write_whole(file, svg.as_bytes()).map_err(Failure::runtime_from)
}
