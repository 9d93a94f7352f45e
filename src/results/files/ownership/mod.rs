//! Decides which files are s3mq's. The code that reads results and the code that deletes them both
//! rely on this module.
//!
//! A file is s3mq's if it has both the name and the content of a result file. Each `{rate}.json`
//! records the invocation of s3mq that made it. Older results record no invocation, so they are
//! ordered by the time at which they began.

mod origin;

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use chrono::NaiveDate;

use crate::base::input::{self, PayloadFormat};
use crate::base::units::Rate;
use crate::results::record::Record;
use crate::results::result::FORMAT_FIELD;

pub(crate) use origin::{Origin, next_invocation};

/// The file that has a row for each finished run.
pub(crate) const SUMMARY: &str = "summary.csv";
/// The file that has a row for each run of a search.
pub(crate) const SEARCH: &str = "search.csv";
/// The usual name of a report.
pub(crate) const REPORT: &str = "report.html";
/// The report's file name if the bench finished no rate. The name differs from the usual name so
/// that an earlier report isn't overwritten.
pub(crate) const PARTIAL_REPORT: &str = "report.partial.html";
/// The name of the main chart's file, which stands beside the report.
pub(crate) const PICTURE: &str = "latency.svg";
/// The name of the main chart's file beside a [`PARTIAL_REPORT`].
pub(crate) const PARTIAL_PICTURE: &str = "latency.partial.svg";

/// The subdirectory to which the results of earlier commands are moved, each into its own folder.
pub(crate) const ARCHIVE: &str = "earlier";

/// The endings of a rate's files, each with its signature: a text that every release has written
/// near the file's start.
const RATE_FILES: [(&str, &str); 5] = [
    (".json", "\"deltalake_version\""),
    (".intervals.csv", "time_from_start,"),
    (".raw.csv", "due_us,received_us"),
    (".csv", "time_from_start,p50,"),
    (".hlog", "#[latencies in microseconds, s3mq "),
];
/// The names of the files that cover several rates, each with its signature.
const OTHER_FILES: [(&str, &str); 7] = [
    (Record::FILE, "\"record_version\""),
    (SUMMARY, "rate,verdict,harness_bound,"),
    (SEARCH, "rate,seconds,verdict,"),
    (REPORT, "<title>s3mq: "),
    (PARTIAL_REPORT, "<title>s3mq: "),
    (PICTURE, "<svg class=\"s3mq-chart\""),
    (PARTIAL_PICTURE, "<svg class=\"s3mq-chart\""),
];
/// How much of a file's start is searched for its signature.
const HEAD_BYTES: u64 = 1_024;

/// A file that is named like a result file of a rate. It may not have been written by s3mq.
pub(crate) struct RateFile {
    pub(crate) path: PathBuf,
    pub(crate) rate: Rate,
    pub(crate) is_partial: bool,
    pub(crate) is_json: bool,
    signature: &'static str,
}

impl RateFile {
    /// Returns `None` if s3mq never gives a rate's file this name.
    pub(crate) fn new(path: PathBuf) -> Option<Self> {
        let name = name_of(&path);
        let is_partial = name.ends_with(".partial");
        let name = name.trim_suffix(".partial");

        let &(ending, signature) = RATE_FILES
            .iter()
            .find(|(ending, _)| name.ends_with(ending))?;
        let is_json = ending == ".json";
        let stem = name.strip_suffix(ending)?;

        let rate_text = match stem.split_once(".consumer-") {
            Some((rate, number)) if !is_json && number.parse::<u16>().is_ok() => rate,
            _ => stem,
        };
        let rate: Rate = rate_text.parse().ok()?;
        // `10k` parses as a rate too, but s3mq always writes `10000` in a file's name.
        if rate.to_string() != rate_text {
            return None;
        }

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
        let mut files: Vec<_> = entries(directory).filter_map(Self::new).collect();
        files.sort_by_key(|file| (!file.is_json, file.rate));
        files
    }

    /// Whether readers treat this file as the result of a finished rate. Damaged results and later
    /// formats count too, so that they cause an error and aren't silently left out.
    pub(crate) fn is_result(&self) -> bool {
        if !self.is_json || self.is_partial {
            return false;
        }
        self.path.with_extension("hlog").exists()
            || is_ours(&self.path)
            || file_contains(&self.path, FORMAT_FIELD, HEAD_BYTES)
    }
}

/// Whether s3mq wrote this file.
pub(crate) fn is_ours(file: &Path) -> bool {
    if let Some(rate_file) = RateFile::new(file.to_owned()) {
        // A JSON file is searched to its end, because its fields may come in any order.
        let within_bytes = if rate_file.is_json {
            u64::MAX
        } else {
            HEAD_BYTES
        };
        return file_contains(file, rate_file.signature, within_bytes);
    }
    OTHER_FILES.iter().any(|(name, signature)| {
        *name == name_of(file) && file_contains(file, signature, HEAD_BYTES)
    })
}

/// Whether `file` has content that s3mq didn't write.
pub(crate) fn is_foreign(file: &Path) -> bool {
    let metadata = file.metadata();
    let has_content = metadata.is_ok_and(|metadata| metadata.is_file() && metadata.len() > 0);
    has_content && !is_ours(file)
}

/// Whether `path` is a readable file that has `text` in its first `within_bytes`.
fn file_contains(path: &Path, text: &str, within_bytes: u64) -> bool {
    // Only regular files are opened, because opening a pipe would block.
    if !path.is_file() {
        return false;
    }
    let Ok(file) = File::open(path) else {
        return false;
    };
    let Ok(content) = input::decoded(file, PayloadFormat::Lines) else {
        return false;
    };
    let mut head = Vec::new();
    if content.take(within_bytes).read_to_end(&mut head).is_err() {
        return false;
    }
    String::from_utf8_lossy(&head).contains(text)
}

/// The paths in a directory. Whatever can't be listed is skipped.
pub(crate) fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let listing = fs::read_dir(directory).into_iter().flatten();
    listing.filter_map(Result::ok).map(|entry| entry.path())
}

/// The last component of a path; empty if there is none, or if it isn't UTF-8.
pub(crate) fn name_of(path: &Path) -> &str {
    path.file_name()
        .and_then(|name| name.to_str())
        .unwrap_or_default()
}

/// The directories in which a command with this `output_dir` may have written a sweep, relative to
/// it: the directory itself, its subdirectories, and the numbered directories within those.
pub(crate) fn places_of_sweeps(output_dir: &Path) -> Vec<String> {
    let mut places = vec![String::new()];
    for subdirectory in entries(output_dir).filter(|path| path.is_dir()) {
        let name = name_of(&subdirectory);
        places.push(name.to_owned());
        for entry in entries(&subdirectory) {
            if let Ok(number) = name_of(&entry).parse::<u16>() {
                places.push(format!("{name}/{number}"));
            }
        }
    }
    places.sort();
    places.dedup();
    places
}

/// The name of a command's folder in [`ARCHIVE`], such as `2027-01-05T130439Z`. The `order` of a
/// command is its start, with the digits YYYYMMDDhhmmss.
pub(crate) fn archived_name(order: u64) -> String {
    let digits = format!("{order:014}");
    let date = [&digits[..4], &digits[4..6], &digits[6..8]].join("-");
    format!("{date}T{}Z", &digits[8..])
}

/// Whether `directory` has the results of a command that a later one has moved away.
pub(crate) fn is_archived(directory: &Path) -> bool {
    let is_in_archive = directory.parent().map(name_of) == Some(ARCHIVE);
    is_in_archive && NaiveDate::parse_and_remainder(name_of(directory), "%Y-%m-%dT").is_ok()
}

/// The rates that a directory has results of.
pub(crate) fn rates_in(directory: &Path) -> Vec<Rate> {
    RateFile::all_in(directory)
        .into_iter()
        .filter(RateFile::is_result)
        .map(|file| file.rate)
        .collect()
}
