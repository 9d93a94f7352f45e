//! Recognizes the patterns of the keys that s3mq writes.

use uuid::Uuid;

use crate::log::announcement::table_of_announced;
use crate::log::cleaned::CLEANED;
use crate::log::file_names::is_log_file;
use crate::log::subscription_keys::is_of_subscription;
use crate::storage::PREFLIGHT;

/// The object that marks a directory as made by s3mq (`marker`).
pub(crate) const MARKER: &str = "_s3mq/marker.json";
/// The original dates of a backup's log entries (`EntryDates`).
pub(crate) const ENTRY_DATES: &str = "_s3mq/dates.json";
/// The lease of the process that maintains the table or backs it up (`maintenance_lease`).
pub(crate) const MAINTAINER: &str = "_s3mq/maintainer.json";
/// The leases of transactional producers, each named by a number (`producer_lease`).
pub(super) const PRODUCER_LEASES: &str = "_s3mq/producers/";
pub(super) const BENCH_LOCK: &str = ".s3mq-bench.lock";

/// Who may own an object, judging by the form of its key.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Form<'a> {
    /// The key matches a pattern that s3mq writes in the given table directory. The object is ours
    /// if s3mq made that directory.
    Ours(&'a str),
    /// A preflight object or the lock of a bench. Nobody else uses such names.
    Temporary,
    Foreign,
}

/// The form of a key, which is relative to the surveyed prefix.
pub(super) fn form_of(key: &str) -> Form<'_> {
    let (directory, name) = split_last_segment(key);
    let (parent, directory_name) = split_last_segment(directory);
    let (_, parent_name) = split_last_segment(parent);

    let is_of_preflight = (directory_name == PREFLIGHT && is_uuid(name))
        || (parent_name == PREFLIGHT && is_uuid(directory_name));
    if name == BENCH_LOCK || is_of_preflight {
        return Form::Temporary;
    }
    if directory_name == "_delta_log" && is_log_file(name) {
        return Form::Ours(parent);
    }
    if let Some((table, state_name)) = split_at_state_directory(key) {
        return if is_state_object(state_name) {
            Form::Ours(table)
        } else {
            Form::Foreign
        };
    }
    if let Some(table) = table_of_announced(key) {
        return Form::Ours(table);
    }
    if id_of_part(name).is_some() {
        Form::Ours(directory)
    } else {
        Form::Foreign
    }
}

/// Whether a key has none of the forms that s3mq writes.
pub(crate) fn is_foreign(key: &str) -> bool {
    form_of(key) == Form::Foreign
}

/// Splits a path into its directory, which may be empty, and its last segment.
fn split_last_segment(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or(("", path))
}

/// Splits a key into the parts before and after the directory `_s3mq`.
fn split_at_state_directory(key: &str) -> Option<(&str, &str)> {
    match key.strip_prefix("_s3mq/") {
        Some(name) => Some(("", name)),
        None => key.split_once("/_s3mq/"),
    }
}

/// Whether s3mq writes an object of this name below `_s3mq/`.
fn is_state_object(name: &str) -> bool {
    let key = format!("_s3mq/{name}");
    [MARKER, MAINTAINER, CLEANED, ENTRY_DATES].contains(&key.as_str())
        || is_of_subscription(name)
        || is_producer_lease(&key)
}

/// Whether a key, relative to a table's directory, is the lease of a transactional producer.
pub(super) fn is_producer_lease(key: &str) -> bool {
    key.strip_prefix(PRODUCER_LEASES).is_some_and(is_number)
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether a key, relative to a table's directory, is that of one of our data files.
pub(crate) fn is_data_file(key: &str) -> bool {
    id_of_part(key).is_some() || table_of_announced(key) == Some("")
}

/// The id in a name of the form `part-UUID.parquet`. Our data files have such names, unless they
/// are announced for a group commit.
pub(crate) fn id_of_part(name: &str) -> Option<Uuid> {
    parse_uuid(name.strip_prefix("part-")?.strip_suffix(".parquet")?)
}

/// The directory of a key whose name has the form in which delta-rs names its data files:
/// `part-00000-UUID-c000.parquet`, perhaps with a codec before `.parquet`. Every program on
/// delta-rs uses such names, so such a file is ours only if `own_files` can prove it.
pub(super) fn directory_of_deltalake_file(key: &str) -> Option<&str> {
    let (directory, name) = split_last_segment(key);
    let (number, rest) = name.strip_prefix("part-")?.split_once('-')?;
    let (id, ending) = rest.rsplit_once("-c000")?;
    let has_known_ending = matches!(ending, ".parquet" | ".lz4raw.parquet" | ".zstd.parquet");
    if is_number(number) && is_uuid(id) && has_known_ending {
        Some(directory)
    } else {
        None
    }
}

fn is_uuid(text: &str) -> bool {
    parse_uuid(text).is_some()
}

/// Parses a UUID in the only form that we write: lower case, with hyphens.
fn parse_uuid(text: &str) -> Option<Uuid> {
    let id = Uuid::try_parse(text).ok()?;
    let mut buffer = Uuid::encode_buffer();
    let written = id.hyphenated().encode_lower(&mut buffer);
    (written == text).then_some(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "3f0e9a52-8c1e-4a57-9d3c-0b7a3f0e9a52";

    #[test]
    fn only_the_names_that_the_deltalake_client_writes_are_recognized() {
        for (key, directory) in [
            ("part-00000-ID-c000.parquet", Some("")),
            ("a/b/part-00012-ID-c000.zstd.parquet", Some("a/b")),
            ("part-00000-ID-c000.lz4raw.parquet", Some("")),
            // The client never writes with this codec, which is the library's default.
            ("part-00000-ID-c000.snappy.parquet", None),
            ("part-00000-ID-c000.parquet.crc", None),
            ("part-00000-mine-c000.parquet", None),
            ("part-ID.parquet", None),
        ] {
            let key = key.replace("ID", ID);
            assert_eq!(directory_of_deltalake_file(&key), directory, "{key}");
            if directory.is_some() {
                assert!(!is_data_file(&key), "{key}");
            }
        }
    }

    #[test]
    fn keys_of_our_form_are_distinguished_from_others() {
        for (key, directory) in [
            ("part-ID.parquet", ""),
            ("a/b/part-ID.parquet", "a/b"),
            ("_delta_log/00000000000000000000.json", ""),
            ("a/_delta_log/00000000000000000010.checkpoint.parquet", "a"),
            ("_delta_log/_last_checkpoint", ""),
            ("_s3mq/marker.json", ""),
            (
                "a/batches/00000000000000000007_0000002a_3_ID_0_10_900_1_2_3.parquet",
                "a",
            ),
            ("a/_s3mq/maintainer.json", "a"),
            ("a/_s3mq/subscriptions/billing/cursor.json", "a"),
            ("a/b/_s3mq/marker.json", "a/b"),
        ] {
            assert_eq!(
                form_of(&key.replace("ID", ID)),
                Form::Ours(directory),
                "{key}"
            );
        }

        for key in [
            ".s3mq-bench.lock",
            ".s3mq-preflight/ID",
            "a/.s3mq-preflight/ID/put-3",
        ] {
            assert_eq!(form_of(&key.replace("ID", ID)), Form::Temporary, "{key}");
        }

        for key in [
            "",
            "report.txt",
            "part-1.parquet",
            "part-3f0e9a528c1e4a579d3c0b7a3f0e9a52.parquet",
            "_delta_log/00000000000000000000.json.bak",
            "part-00000-ID-c000.snappy.parquet",
            "part-ID.parquet.crc",
            "xpart-ID.parquet",
            "_delta_log",
            "_delta_log/notes.txt",
            "_delta_log/0.json",
            "_delta_log/a/00000000000000000000.json",
            "x_delta_log/00000000000000000000.json",
            "_s3mq",
            "_s3mq/notes.txt",
            "_s3mq/subscriptions/billing/notes.txt",
            "_s3mq/subscriptions/a/b/cursor.json",
            "batches/notes.parquet",
            "x_s3mq/marker.json",
            ".s3mq-preflight/mine",
        ] {
            assert_eq!(form_of(&key.replace("ID", ID)), Form::Foreign, "{key}");
        }
    }
}
