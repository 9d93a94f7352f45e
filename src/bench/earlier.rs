//! What earlier commands left in the output directory. A command replaces only the files whose
//! names it needs, and only once it has finished a run. It says so at its start. At its end,
//! it warns if results with other settings have stayed.
//!
//! Results are deleted only here. [`crate::files::ownership`] says which files are s3mq's.

use std::io;
use std::path::{Path, PathBuf};

use super::Config;
use crate::analysis::{Experiment, RunResult, read_record};
use crate::exit::Failure;
use crate::files::ownership::{
    Origin, PARTIAL_PICTURE, PARTIAL_REPORT, PICTURE, REPORT, RateFile, SEARCH, SUMMARY, is_ours,
    places_of_sweeps, rates_in,
};
use crate::files::remove_if_exists;
use crate::model::record::{CommandKind, Record, RunState};
use crate::model::units::Rate;
use crate::terminal::console::{eprint_warning, print_wrapped};

const REPORTS: [&str; 2] = [REPORT, PARTIAL_REPORT];
const PICTURES: [&str; 2] = [PICTURE, PARTIAL_PICTURE];
/// A message names at most this many files, and counts the others.
const MAX_ANNOUNCED: usize = 8;

/// Fails if one of the `sweeps` would write through a link, or over a file of the user.
pub(super) fn check(output_dir: &Path, sweeps: &[Config]) -> Result<(), Failure> {
    refuse_foreign(REPORTS.map(|name| output_dir.join(name)))?;
    for sweep in sweeps {
        refuse_links(output_dir, &sweep.output.output_dir)?;
        check_sweep(sweep)?;
    }
    Ok(())
}

/// Says which results of earlier commands the planned runs of `record` will replace.
pub(super) fn announce(output_dir: &Path, record: &Record) {
    // A script may keep a summary of its own above the variants, so that is no error.
    let summary = output_dir.join(SUMMARY);
    if record.has_variants() && is_foreign(&summary) {
        eprint_warning(&format!(
            "{} wasn't written by s3mq, so there will be no summary of all variants",
            summary.display()
        ));
    }

    warn_of_replaced_record(output_dir, record);

    let files = replaced_files(output_dir, record);
    if files.is_empty() {
        return;
    }
    let verb = if record.command == CommandKind::Capacity {
        "may"
    } else {
        "will"
    };
    print_wrapped(&format!(
        "this command {verb} replace earlier results in {}: {}",
        output_dir.display(),
        short_list(&files)
    ));
}

/// Warns if results with other settings lie beside those of `experiment`. s3mq's readers leave them
/// out, but a script that reads all CSV files would mix them in.
pub(super) fn warn_of_leftovers(experiment: &Experiment) {
    let files = leftovers(experiment);
    if files.is_empty() {
        return;
    }
    eprint_warning(&format!(
        "results of an earlier bench with other settings stay in {}: {}; move them, or give each \
         bench its own --output-dir",
        experiment.directory.display(),
        short_list(&files)
    ));
}

/// The rates of earlier commands whose settings differ from those of every run of `experiment`, as
/// patterns like those of [`replaced_files`].
fn leftovers(experiment: &Experiment) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let sweeps = experiment.sweeps.iter();
    let own: Vec<_> = sweeps.flat_map(|sweep| &sweep.finished).collect();
    if own.is_empty() {
        return files;
    }

    let output_dir = &experiment.directory;
    for place in places_of_sweeps(output_dir) {
        for file in RateFile::all_in(&output_dir.join(&place)) {
            if !file.is_result() || own.iter().any(|result| result.file == file.path) {
                continue;
            }
            let Ok(earlier) = RunResult::read(&file) else {
                continue;
            };
            // A subdirectory that the user has named is no part of this one's results.
            let origin = Origin::of(&earlier.info);
            let belongs_here = place.is_empty() || origin.creator_of(output_dir, &place).is_some();
            let differs = |result: &&RunResult| earlier.differs_from(&result.info).is_some();
            if belongs_here && own.iter().all(differs) {
                files.push(Path::new(&place).join(format!("{}.*", file.rate)));
            }
        }
    }
    files
}

/// Names the first `files`, and counts the others.
fn short_list(files: &[PathBuf]) -> String {
    let mut names: Vec<_> = files
        .iter()
        .map(|name| name.display().to_string())
        .collect();
    if names.len() > MAX_ANNOUNCED {
        let others = names.split_off(MAX_ANNOUNCED - 1);
        names.push(format!("and {} more", others.len()));
    }
    names.join(", ")
}

/// Warns if the record that `record` will replace is more than a list of results.
fn warn_of_replaced_record(output_dir: &Path, record: &Record) {
    for name in [Record::FILE, Record::PARTIAL_FILE] {
        let file = output_dir.join(name);
        let what = match read_record(&file) {
            Ok(Some(earlier))
                if earlier.has_loss_without_result() && earlier.invocation != record.invocation =>
            {
                "says that an earlier command lost messages"
            }
            Ok(_) => continue,
            Err(_) => "is damaged or wasn't written by s3mq",
        };
        eprint_warning(&format!("{} {what}, and will be replaced", file.display()));
    }
}

/// The earlier files whose names `record` needs, relative to `output_dir`. A pattern such as
/// `500.*` stands for all files of a rate.
fn replaced_files(output_dir: &Path, record: &Record) -> Vec<PathBuf> {
    // A search may try any rate.
    let is_search = record.command == CommandKind::Capacity;
    let mut files = Vec::new();
    let mut summaries = Vec::new();
    for sweep in &record.sweeps {
        let directory = Path::new(&sweep.directory);
        for rate in rates_in(&output_dir.join(directory)) {
            if is_search || sweep.has_run(rate, RunState::Planned) {
                files.push(directory.join(format!("{rate}.*")));
            }
        }
        summaries.push(directory.join(SUMMARY));
    }
    if record.has_variants() {
        summaries.push(SUMMARY.into());
    }
    summaries.extend([REPORT, PICTURE, Record::FILE].map(PathBuf::from));

    // A resumed bench already has results, so the summaries and the report are its own.
    if !record.has_results() {
        summaries.retain(|name| is_ours(&output_dir.join(name)));
        files.extend(summaries);
    }
    files
}

/// Deletes the files that describe an earlier command as a whole, wherever `record` has sweeps.
pub(super) fn discard_reports(output_dir: &Path, record: &Record) -> io::Result<()> {
    let names = [REPORTS, PICTURES].concat();
    remove_ours(names.iter().map(|name| output_dir.join(name)))?;
    for sweep in &record.sweeps {
        let directory = output_dir.join(&sweep.directory);
        remove_ours(names.iter().map(|name| directory.join(name)))?;
        if record.command == CommandKind::Capacity {
            remove_ours([directory.join(SEARCH)])?;
        }
    }
    Ok(())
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
        if is_foreign(&file) {
            let problem = "is damaged or wasn't written by s3mq, and results would replace it";
            return Err(in_the_way(&file, problem));
        }
    }
    Ok(())
}

pub(super) fn is_foreign(file: &Path) -> bool {
    has_content(file) && !is_ours(file)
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
