//! The names of the files in `_delta_log`.

/// The file's name (Delta protocol, "Last Checkpoint File").
pub(crate) const LAST_CHECKPOINT: &str = "_last_checkpoint";

pub(super) fn entry_name(version: u64) -> String {
    format!("{version:020}.json")
}

/// Whether a file in `_delta_log` belongs to the log: entries, checkpoints, log compactions, `.crc`
/// files and `_last_checkpoint`.
pub(crate) fn is_log_file(name: &str) -> bool {
    name == LAST_CHECKPOINT
        || version_of_entry(name).is_some()
        || version_of_checkpoint(name).is_some()
        || versions_of_compaction(name).is_some()
        || name.strip_suffix(".crc").and_then(parse_version).is_some()
}

/// The version at the start of the name of a log file; `None` for `_last_checkpoint` and files that
/// aren't the log's.
pub(crate) fn version_of_log_file(name: &str) -> Option<u64> {
    if !is_log_file(name) {
        return None;
    }
    parse_version(name.get(..VERSION_DIGITS)?)
}

/// The name of a checkpoint in a single file, which appears whole or not at all.
pub(crate) fn checkpoint_name(version: u64) -> String {
    format!("{version:020}.checkpoint.parquet")
}

/// The version in the file name of a log entry; `None` for any other file.
pub(crate) fn version_of_entry(name: &str) -> Option<u64> {
    match name.split_at_checked(VERSION_DIGITS)? {
        (digits, ".json") => parse_version(digits),
        _ => None,
    }
}

/// The first and the last version in the name of a [log compaction
/// file](https://github.com/delta-io/delta/blob/master/PROTOCOL.md#log-compaction-files); `None`
/// for any other file.
pub(crate) fn versions_of_compaction(name: &str) -> Option<(u64, u64)> {
    let (first, last) = name.strip_suffix(".compacted.json")?.split_once('.')?;
    Some((parse_version(first)?, parse_version(last)?))
}

/// The version in the file name of a checkpoint (classic, multi-part or V2); `None` for any other
/// file.
pub(super) fn version_of_checkpoint(name: &str) -> Option<u64> {
    let (digits, rest) = name.split_at_checked(VERSION_DIGITS)?;
    if !rest.starts_with(".checkpoint.") {
        return None;
    }
    parse_version(digits)
}

const VERSION_DIGITS: usize = 20;

/// Parses the digits with which the name of a log file begins.
pub(super) fn parse_version(digits: &str) -> Option<u64> {
    let is_whole =
        digits.len() == VERSION_DIGITS && digits.bytes().all(|byte| byte.is_ascii_digit());
    if !is_whole {
        return None;
    }
    // Delta readers keep versions as signed 64-bit integers.
    let version: i64 = digits.parse().ok()?;
    version.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_entries_are_versions() {
        assert_eq!(version_of_entry(&entry_name(0)), Some(0));
        assert_eq!(version_of_entry("00000000000000012345.json"), Some(12_345));
        for name in [
            "00000000000000000010.checkpoint.parquet",
            "00000000000000000010.crc",
            "00000000000000000001.00000000000000000010.compacted.json",
            "_last_checkpoint",
            "_commit_3f.json.tmp",
            "1.json",
            "0000000000000000001x.json",
            "99999999999999999999.json",
            "18446744073709551615.json",
        ] {
            assert_eq!(version_of_entry(name), None, "{name}");
        }
    }

    #[test]
    fn compactions_are_known_by_their_versions() {
        let name = "00000000000000000001.00000000000000000010.compacted.json";
        assert_eq!(versions_of_compaction(name), Some((1, 10)));
        for name in [
            "1.10.compacted.json",
            "00000000000000000001.json",
            "00000000000000000001.compacted.json",
        ] {
            assert_eq!(versions_of_compaction(name), None, "{name}");
        }
    }

    #[test]
    fn checkpoints_of_all_kinds_are_known() {
        for name in [
            "00000000000000000010.checkpoint.parquet",
            "00000000000000000010.checkpoint.0000000001.0000000003.parquet",
            "00000000000000000010.checkpoint.80a083e8-7026-4e79-81be-64bd76c43a11.json",
        ] {
            assert_eq!(version_of_checkpoint(name), Some(10), "{name}");
        }
        for name in [
            "00000000000000000010.json",
            "10.checkpoint.parquet",
            "_last_checkpoint",
            "00000000000000000010.crc",
        ] {
            assert_eq!(version_of_checkpoint(name), None, "{name}");
        }
    }
}
