//! The last stage of every command that measures rates, even if it ended early. The answer and the
//! exit code come from the record and the result files, as a later `s3mq report` reads them.

use std::io;
use std::path::{Path, PathBuf};

use super::earlier::refuse_foreign;
use super::resume::say_how_to_resume;
use super::{BenchError, Session};
use crate::base::exit::{Exit, Failure};
use crate::console::terminal::{
    eprint_warning, eprint_wrapped, print_json, print_styled, print_verbatim,
};
use crate::judge::ResultSet;
use crate::report::answer::Answer;
use crate::report::{page, short_answer};
use crate::results::Experiment;
use crate::results::files::PartialFile;
use crate::results::files::ownership::{PARTIAL_PICTURE, PARTIAL_REPORT, PICTURE, REPORT};
use crate::results::record::{CommandKind, Ending};

impl Session {
    /// Records the ending, writes the report, and prints the answer. Returns the failure of the
    /// runs, or else that of their results.
    pub(super) fn conclude(&mut self, ran: Result<(), Failure>) -> Result<(), Failure> {
        let recorded = self.recorder.end(ran.as_ref().err());
        if !self.recorder.is_saved() {
            return ran;
        }
        let experiment = match self.experiment() {
            Ok(experiment) => experiment,
            Err(unreadable) => return ran.and(Err(unreadable)),
        };

        let results = ResultSet::of(&experiment);
        for warning in &results.conclusion.misleading_passes {
            eprint_warning(warning);
        }
        for failure in &results.conclusion.failures {
            eprint_wrapped(failure);
        }
        say_how_to_resume(&experiment.record, self.config());
        if let Some(choice) = &results.conclusion.choice
            && self.config().output.json
            && experiment.record.command == CommandKind::Bench
        {
            print_json(&choice.to_json());
        }
        let has_answered = print_answer(&experiment, &results);

        if let Err(mut failure) = ran {
            if failure.exit == Exit::Interrupted && !has_answered {
                failure.message = match experiment.loss() {
                    Some(loss) => format!("interrupted after a loss: {loss}"),
                    None => "interrupted before the run had any figures, so there is no report"
                        .to_owned(),
                };
            }
            return Err(failure);
        }
        recorded.map_err(BenchError::Results)?;
        results.outcome(&experiment)
    }
}

/// Writes the report and prints the answer. Returns false if there are no figures to answer with.
fn print_answer(experiment: &Experiment, results: &ResultSet) -> bool {
    let Ok(answer) = results.answer() else {
        return false;
    };
    let report = write_report(experiment, results, &answer);
    let has_failed = matches!(experiment.record.ending, Some(Ending::Failed { .. }));
    if let Err(error) = &report
        && !has_failed
    {
        // This is only a warning, because the result files are complete without the report. The
        // error of a failed command says more.
        eprint_warning(&format!("no report: {error}"));
    }
    print_verbatim("");
    print_styled(&short_answer(&answer, results, report.ok().as_deref()));
    true
}

/// Writes the HTML report and its picture, and returns the report's path.
fn write_report(
    experiment: &Experiment,
    results: &ResultSet,
    answer: &Answer,
) -> io::Result<PathBuf> {
    let (name, picture_name) = if experiment.record.has_results() {
        (REPORT, PICTURE)
    } else {
        (PARTIAL_REPORT, PARTIAL_PICTURE)
    };
    let file = experiment.directory.join(name);
    let html = page::page(results, answer).map_err(io::Error::other)?;
    PartialFile::write_whole(&file, html.as_bytes())?;
    if let Err(failure) = write_picture(&experiment.directory.join(picture_name), results, answer) {
        eprint_warning(&format!("no picture: {}", failure.message));
    }
    Ok(file)
}

/// Writes the main chart, unless that would overwrite a file that s3mq didn't write. This isn't
/// checked when the bench starts, because scripts may keep their own charts beside the results.
fn write_picture(file: &Path, results: &ResultSet, answer: &Answer) -> Result<(), Failure> {
    refuse_foreign([file.to_owned()])?;
    let svg = page::picture(results, answer).map_err(Failure::runtime_from)?;
    PartialFile::write_whole(file, svg.as_bytes()).map_err(Failure::runtime_from)
}
