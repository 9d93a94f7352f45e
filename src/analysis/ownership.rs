//! Which files are s3mq's, and which of them belong together. Readers and the bench's cleaning both
//! ask here.
//!
//! A file is s3mq's if it has both the name and the content of a result file. Each `{rate}.json`
//! records its [`Invocation`], and a directory stands for the results of the latest invocation that
//! wrote to it. Results of releases that record none go by the time at which they began.
//!
//! A command that ends before it has finished a rate leaves no result. It leaves the file
//! [`UNFINISHED`] instead, so that the earlier results don't pass for its own.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use serde::Deserialize;

use crate::model::result::{FORMAT_FIELD, Invocation, RunInfo};
use crate::model::units::Rate;

/// The endings of a rate's files, each with a text that every release has written near the file's
/// start.
const RATE_FILES: [(&str, &str); 5] = [
    (".json", "\"deltalake_version\""),
    (".intervals.csv", "time_from_start,"),
    (".raw.csv", "due_us,received_us"),
    (".csv", "time_from_start,p50,"),
    (".hlog", "#[latencies in microseconds, s3mq "),
];
/// The names of the files that cover several rates, each with a text near the file's start.
const OTHER_FILES: [(&str, &str); 5] = [
    (UNFINISHED, UNFINISHED_TEXT),
    ("summary.csv", "rate,verdict,harness_bound,"),
    ("search.csv", "rate,seconds,verdict,"),
    ("report.html", "<title>s3mq: "),
    ("report.partial.html", "<title>s3mq: "),
];
const HEAD_BYTES: u64 = 1_024;

/// The file that says that a directory's results are older than its latest command, and its text.
pub(crate) const UNFINISHED: &str = "bench.partial";
pub(crate) const UNFINISHED_TEXT: &str =
    "The latest bench of s3mq in this directory has finished no rate. The results are older.\n";

/// Whether a later command began in this directory than the one that made its results.
pub(crate) fn is_outdated(directory: &Path) -> bool {
    is_ours(&directory.join(UNFINISHED))
}

/// A file that has the name of one of a rate's files, whoever wrote it.
pub(crate) struct RateFile {
    pub(crate) path: PathBuf,
    pub(crate) rate: Rate,
    pub(crate) is_partial: bool,
    pub(crate) is_json: bool,
    signature: &'static str,
}

impl RateFile {
    fn new(path: PathBuf) -> Option<Self> {
        let name = name_of(&path);
        let (name, is_partial) = name
            .strip_suffix(".partial")
            .map_or((name, false), |name| (name, true));
        let &(ending, signature) = RATE_FILES
            .iter()
            .find(|(ending, _)| name.ends_with(ending))?;
        let (stem, is_json) = (name.strip_suffix(ending)?, ending == ".json");
        let text = match stem.split_once(".consumer-") {
            Some((rate, number)) if !is_json && number.parse::<u16>().is_ok() => rate,
            _ => stem,
        };
        // `10k` is a rate too, but s3mq never names a file so.
        let rate = text
            .parse()
            .ok()
            .filter(|rate: &Rate| rate.to_string() == text)?;
        Some(Self {
            path,
            rate,
            is_partial,
            is_json,
            signature,
        })
    }

    /// The rates' files in a directory, with the JSON files first.
    pub(crate) fn all_in(directory: &Path) -> Vec<Self> {
        let mut files = Vec::from_iter(entries(directory).filter_map(Self::new));
        files.sort_by_key(|file| (!file.is_json, file.rate));
        files
    }

    /// Whether readers treat this file as the result of a finished rate. Damaged results and later
    /// formats count too, so that they cause an error and aren't silently left out.
    pub(super) fn is_result(&self) -> bool {
        self.is_json
            && !self.is_partial
            && (self.path.with_extension("hlog").exists()
                || is_ours(&self.path)
                || contains(&self.path, FORMAT_FIELD, HEAD_BYTES))
    }
}

/// Whether s3mq wrote this file.
pub(crate) fn is_ours(file: &Path) -> bool {
    match RateFile::new(file.to_owned()) {
        // The fields of JSON may come in any order.
        Some(RateFile {
            signature,
            is_json: true,
            ..
        }) => contains(file, signature, u64::MAX),
        Some(RateFile { signature, .. }) => contains(file, signature, HEAD_BYTES),
        None => OTHER_FILES
            .iter()
            .any(|(name, text)| *name == name_of(file) && contains(file, text, HEAD_BYTES)),
    }
}

fn contains(file: &Path, text: &str, within_bytes: u64) -> bool {
    let mut head = Vec::new();
    // Opening a pipe would block.
    file.is_file()
        && File::open(file)
            .and_then(|file| file.take(within_bytes).read_to_end(&mut head))
            .is_ok()
        && String::from_utf8_lossy(&head).contains(text)
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
}

fn name_of(path: &Path) -> &str {
    path.file_name()
        .and_then(|name| name.to_str())
        .unwrap_or_default()
}

/// The rates that a directory has results of.
pub(crate) fn rates_in(directory: &Path) -> Vec<Rate> {
    RateFile::all_in(directory)
        .into_iter()
        .filter(RateFile::is_result)
        .map(|file| file.rate)
        .collect()
}

/// What a result says about the command that made it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Origin {
    begun: String,
    invocation: Option<Invocation>,
}

impl Origin {
    pub(super) fn of(info: &RunInfo) -> Self {
        Self {
            begun: info.begun.clone(),
            invocation: info.invocation.clone(),
        }
    }

    fn read(file: &RateFile) -> Option<Self> {
        #[derive(Deserialize)]
        struct Stored {
            run: Origin,
        }
        let text = (file.is_json && file.path.is_file())
            .then(|| fs::read(&file.path))?
            .ok()?;
        serde_json::from_slice(&text).ok().map(|Stored { run }| run)
    }

    /// The origin of a directory's latest results; `None` if it has none that can be read.
    fn latest_in(directory: &Path) -> Option<Self> {
        RateFile::all_in(directory)
            .iter()
            .filter(|file| file.is_result())
            .filter_map(Self::read)
            .max_by_key(Self::key)
    }

    /// A key that is equal for the results of one invocation, and higher for a later invocation.
    pub(super) fn key(&self) -> (u64, String) {
        match &self.invocation {
            Some(invocation) => (invocation.order, invocation.id.clone()),
            None => (digits_of(&self.begun), String::new()),
        }
    }

    /// The result's invocation, if that invocation created `subdirectory`. A copy under another
    /// name belongs to the user, and so does a directory that was itself a bench's `--output-dir`.
    fn maker_of(&self, subdirectory: &Path) -> Option<&Invocation> {
        self.invocation
            .as_ref()
            .filter(|one| one.subdirectory.as_deref() == Some(name_of(subdirectory)))
    }
}

/// A time of RFC 3339 as the number YYYYMMDDhhmmss; 0 for an empty text.
fn digits_of(time: &str) -> u64 {
    String::from_iter(time.chars().filter(char::is_ascii_digit).take(14))
        .parse()
        .unwrap_or(0)
}

/// A new invocation, which comes after all that have written to `output_dir`, even if the clock was
/// set back.
pub(crate) fn next_invocation(output_dir: &Path, begun: &str) -> Invocation {
    let files = entries(output_dir)
        .chain([output_dir.to_owned()])
        .flat_map(|path| RateFile::all_in(&path));
    let after = files.filter_map(|file| Some(Origin::read(&file)?.key().0.saturating_add(1)));
    let order = after.fold(digits_of(begun), u64::max);
    Invocation {
        id: uuid::Uuid::new_v4().to_string(),
        order,
        subdirectory: None,
        repeat: None,
    }
}

/// The subdirectories that earlier commands of the same kind made beside `subdirectory`: the runs
/// of `--repeat`, the transports, or the candidates of `tune`. Links are left out.
pub(crate) fn made_beside(subdirectory: &Path) -> Vec<PathBuf> {
    let kind = |path: &Path| {
        (
            name_of(path).parse::<u16>().is_ok(),
            ["delta", "kafka"].contains(&name_of(path)),
        )
    };
    let is_made =
        |path: &Path| Origin::latest_in(path).is_some_and(|origin| origin.maker_of(path).is_some());
    let beside = subdirectory.parent().into_iter().flat_map(entries);
    beside
        .filter(|path| !path.is_symlink() && kind(path) == kind(subdirectory) && is_made(path))
        .collect()
}

/// The runs that a directory stands for.
#[derive(Debug, Default)]
pub(crate) struct RunDirectories {
    /// The directory itself, or subdirectories in the order of their numbers; at least one.
    pub(crate) directories: Vec<PathBuf>,
    /// The number of further runs that were planned or begun, and have no results.
    pub(super) unfinished: usize,
    /// Whether some run is outdated: a later bench began there, but finished no rate.
    pub(super) is_outdated: bool,
    /// Which subdirectories are left out, and which results are outdated.
    pub(super) notes: Vec<String>,
}

impl RunDirectories {
    /// Finds the results of the latest command that had `directory` as its `--output-dir`. If there
    /// was no such command, each subdirectory with results is a run.
    ///
    /// # Errors
    /// When there are no results, or another bench has replaced one of the runs, on one line.
    pub(crate) fn find(directory: &Path) -> Result<Self, String> {
        let mut runs = Self::with_results(directory)?;
        let own = runs.directories.iter().map(PathBuf::as_path);
        if let Some(outdated) = own.chain([directory]).find(|path| is_outdated(path)) {
            runs.is_outdated = true;
            runs.notes.push(format!(
                "a later bench in {} finished no rate, so these results are older than that bench",
                outdated.display()
            ));
        }
        Ok(runs)
    }

    fn with_results(directory: &Path) -> Result<Self, String> {
        if directory.is_file() {
            return Err(format!(
                "{} is a file; give the directory of the results",
                directory.display()
            ));
        }
        let (mut below, others): (Vec<_>, Vec<_>) =
            entries(directory).partition(|path| !rates_in(path).is_empty());
        below.sort_by_key(|path| {
            let digits = String::from_iter(name_of(path).chars().take_while(char::is_ascii_digit));
            (digits.parse::<u64>().unwrap_or(u64::MAX), path.clone())
        });
        let origins = Vec::from_iter(below.iter().map(|path| Origin::latest_in(path)));
        let makers = below
            .iter()
            .zip(&origins)
            .filter_map(|(path, origin)| origin.as_ref()?.maker_of(path));
        let latest = makers.max_by_key(|maker| maker.order);
        let is_superseded = || {
            latest
                .zip(Origin::latest_in(directory))
                .is_some_and(|(maker, own)| maker.order > own.key().0)
        };
        if !rates_in(directory).is_empty() && !is_superseded() {
            return Ok(Self {
                directories: vec![directory.to_owned()],
                ..Self::default()
            });
        }
        if below.is_empty() {
            return Err(no_results(directory));
        }
        let Some(latest) = latest else {
            let is_begun =
                |path: &&PathBuf| RateFile::all_in(path).iter().any(|file| file.is_partial);
            return Ok(Self {
                directories: below,
                unfinished: others.iter().filter(is_begun).count(),
                ..Self::default()
            });
        };
        let (mut runs, planned) = (Self::default(), usize::from(latest.repeat.unwrap_or(0)));
        for (path, origin) in below.into_iter().zip(&origins) {
            // A later run with the next number was meant to count, so a gate must not pass without
            // it.
            let is_later = planned > 0
                && origin
                    .as_ref()
                    .is_some_and(|origin| origin.key().0 >= latest.order);
            // A damaged run stays in the set, so that reading it fails.
            if origin.as_ref().is_none_or(|origin| {
                origin
                    .maker_of(&path)
                    .is_some_and(|maker| maker.id == latest.id)
            }) {
                runs.directories.push(path);
            } else if (1..=planned + usize::from(is_later))
                .any(|number| number.to_string() == name_of(&path))
            {
                return Err(format!(
                    "{} is of another bench than the runs beside it; name the directory of each run that you mean",
                    path.display()
                ));
            } else {
                runs.notes.push(format!(
                    "{} is left out, since the bench that made the other runs didn't write it",
                    path.display()
                ));
            }
        }
        Ok(Self {
            unfinished: planned.saturating_sub(runs.directories.len()),
            ..runs
        })
    }
}

/// Why a directory has no results, on one line.
pub(super) fn no_results(directory: &Path) -> String {
    if let Err(error) = fs::read_dir(directory) {
        return format!("cannot read {}: {error}", directory.display());
    }
    match RateFile::all_in(directory)
        .iter()
        .find(|file| file.is_json && !file.is_partial)
    {
        Some(file) => format!("{} is no result of `s3mq bench`", file.path.display()),
        None => format!("{} has no results of `s3mq bench`", directory.display()),
    }
}
