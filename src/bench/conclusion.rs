//! How every command that runs rates ends: with the report and the answer of what it has measured,
//! however far it got.

use std::fmt::Display;
use std::path::PathBuf;

use super::Session;
use crate::analysis::{Answer, Assertion, ResultSet};
use crate::output::console::{say, warn};
use crate::output::{PartialFile, page, short_answer};

impl Session {
    /// Reads what the command has measured; `None` if nothing. It `is_partial` if the command ended
    /// early.
    pub(super) fn study(
        &self,
        objective: &[Assertion],
        is_partial: bool,
    ) -> Result<Option<ResultSet>, String> {
        if self.directories.is_empty() {
            return Ok(None);
        }
        let mut study = ResultSet::from_command(
            &self.output_dir,
            &self.directories,
            self.upgrade,
            is_partial,
        )?;
        // Rates that were kept may have been run with another objective.
        study
            .sweeps
            .iter_mut()
            .for_each(|sweep| sweep.context.objective = objective.to_vec());
        Ok(Some(study))
    }

    /// Writes the report of a study, and prints its answer.
    pub(super) fn conclude(&self, study: &ResultSet) -> Result<(), String> {
        let answer = study.answer()?;
        let report = self.write_report(study, &answer);
        say(&format!("\n{}", short_answer(&answer, report.as_deref())));
        Ok(())
    }

    /// Calls `study` and `conclude`, and only warns if they fail.
    pub(super) fn conclude_or_warn(&self, objective: &[Assertion], is_partial: bool) {
        let study = self.study(objective, is_partial);
        let concluded = study.and_then(|study| study.map_or(Ok(()), |study| self.conclude(&study)));
        concluded.unwrap_or_else(|error| self.warn_of_report(is_partial, &error));
    }

    /// The results are whole without their report, so a failure is only a warning.
    fn write_report(&self, study: &ResultSet, answer: &Answer) -> Option<PathBuf> {
        let name = if study.is_partial && self.earlier.is_kept() {
            page::PARTIAL_FILE
        } else {
            page::FILE
        };
        let file = self.output_dir.join(name);
        let page = page::page(study, answer).map_err(std::io::Error::other);
        let written = page.and_then(|page| PartialFile::write_whole(&file, page.as_bytes()));
        written
            .inspect_err(|error| self.warn_of_report(study.is_partial, error))
            .is_ok()
            .then_some(file)
    }

    fn warn_of_report(&self, is_partial: bool, error: &dyn Display) {
        // The error of a command that has failed says more.
        if !is_partial || self.stop.is_cancelled() {
            warn(&format!("no report: {error}"));
        }
    }
}
