//! What an attempt is for, found out from its method and from the keys of a Delta table.

use serde::{Deserialize, Serialize};

use crate::storage::flow::hedge::is_hedge;

/// What an attempt on the wire is for.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    strum::IntoStaticStr,
    schemars::JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Purpose {
    /// PUT of anything outside `_delta_log`: a data file, or a probe.
    DataPut,
    /// PUT of a log entry.
    CommitPut,
    /// GET of a log entry that was there.
    CommitGetHit,
    /// GET of a log entry that was not (yet) there.
    CommitGetMiss,
    /// GET of anything outside `_delta_log`.
    DataGet,
    /// A listing.
    List,
    /// Reading or writing checkpoints and `_last_checkpoint`.
    Checkpoint,
    /// DELETE, or the POST of a DeleteObjects request.
    Delete,
    /// Everything else: HEAD, bucket operations, CreateSession, multipart uploads.
    Other,
    /// A second GET beside one that is slow.
    HedgedGet,
    /// A second PUT of a data file beside one that is slow.
    HedgedPut,
    /// A request for the store's stream of notifications.
    Listen,
}

impl Purpose {
    pub(in crate::storage) fn of(
        method: &str,
        path: &str,
        query: Option<&str>,
        status: Option<u16>,
    ) -> Self {
        let query = query.unwrap_or_default();
        let in_log = path.contains("/_delta_log/");
        let is_entry = in_log && path.ends_with(".json") && !path.ends_with(".compacted.json");
        match method {
            "GET" if query == "session" => Self::Other,
            // A hedge may send a listing too, to confirm a 404.
            "GET" if query.contains("list-type=2") => Self::List,
            "GET" if is_hedge() => Self::HedgedGet,
            "PUT" if is_hedge() => Self::HedgedPut,
            "GET" if is_entry && status == Some(404) => Self::CommitGetMiss,
            "GET" if is_entry => Self::CommitGetHit,
            "PUT" if is_entry => Self::CommitPut,
            "GET" | "PUT" if in_log => Self::Checkpoint,
            // Each opening asks for this note, which must not look like one more data file.
            "GET" if path.ends_with("/_s3mq/cleaned.json") => Self::Other,
            // Checkpoints ask for this lease, to learn whether the table has rounds.
            "GET" if path.ends_with("/_s3mq/maintainer.json") => Self::Checkpoint,
            "GET" => Self::DataGet,
            "PUT" if query.is_empty() || query.starts_with("x-id=") => Self::DataPut,
            "DELETE" => Self::Delete,
            "POST" if query.starts_with("delete") => Self::Delete,
            _ => Self::Other,
        }
    }
}

/// The kind of object that an attempt concerns. A [`Purpose`] doesn't tell a lease from a data
/// file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::storage) enum Target {
    DataFile,
    Subscription,
    Other,
}

impl Target {
    pub(in crate::storage) fn new(path: &str, query: Option<&str>) -> Self {
        let lists_subscriptions =
            query.is_some_and(|query| query.contains("%2F_s3mq%2Fsubscriptions"));
        if lists_subscriptions || path.contains("/_s3mq/subscriptions/") {
            Self::Subscription
        } else if path.ends_with(".parquet") && !path.contains("/_delta_log/") {
            Self::DataFile
        } else {
            Self::Other
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_no_data_file() {
        for (path, query, target) in [
            ("/bucket/q/batches/7/a.parquet", None, Target::DataFile),
            (
                "/bucket/q/_delta_log/00000000000000000007.checkpoint.parquet",
                None,
                Target::Other,
            ),
            (
                "/bucket/q/_s3mq/subscriptions/a/cursor.json",
                None,
                Target::Subscription,
            ),
            (
                "/bucket",
                Some("list-type=2&prefix=q%2F_s3mq%2Fsubscriptions%2Fa%2F"),
                Target::Subscription,
            ),
            (
                "/bucket",
                Some("list-type=2&prefix=q%2F_delta_log%2F"),
                Target::Other,
            ),
        ] {
            assert_eq!(Target::new(path, query), target, "{path} {query:?}");
        }
    }

    #[test]
    fn attempts_are_sorted_by_what_they_are_for() {
        let entry = "/bucket/q/_delta_log/00000000000000000007.json";
        let data = "/bucket/q/part-1.parquet";
        let checkpoint = "/bucket/q/_delta_log/00000000000000000007.checkpoint.parquet";
        let last_checkpoint = "/bucket/q/_delta_log/_last_checkpoint";
        let list = Some("list-type=2&prefix=q");
        let upload_part = Some("partNumber=1&uploadId=x");

        for (method, path, query, status, purpose) in [
            ("PUT", data, None, 200, Purpose::DataPut),
            ("PUT", entry, None, 412, Purpose::CommitPut),
            ("GET", entry, None, 200, Purpose::CommitGetHit),
            ("GET", entry, None, 404, Purpose::CommitGetMiss),
            ("GET", data, None, 200, Purpose::DataGet),
            ("GET", "/bucket", list, 200, Purpose::List),
            ("GET", last_checkpoint, None, 404, Purpose::Checkpoint),
            ("PUT", checkpoint, None, 200, Purpose::Checkpoint),
            ("POST", "/bucket", Some("delete"), 200, Purpose::Delete),
            ("HEAD", "/bucket", None, 200, Purpose::Other),
            ("PUT", "/bucket/q/part", upload_part, 200, Purpose::Other),
        ] {
            let found = Purpose::of(method, path, query, Some(status));
            assert_eq!(found, purpose, "{method} {path}");
        }
    }
}
