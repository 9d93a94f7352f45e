//! Names of places in a bucket: the lake path of a command line and the prefix it stands for.

use std::fmt;
use std::str::FromStr;

use object_store::path::Path;

use super::user_text::{printable, redact_url};

/// Names of a table's own directories: Delta's log, and what s3mq keeps beside it.
const RESERVED: [&str; 2] = ["_delta_log", "_s3mq"];

/// A key prefix without slashes at its ends: never empty, no empty or dot segments. Listings and
/// deletions below it must add the closing slash ([`Prefix::directory`]): `queue/1000` must not
/// match `queue/10000/part.parquet`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Prefix(Path);

impl Prefix {
    /// The prefix with its closing slash, as a listing or a deletion needs it.
    pub fn directory(&self) -> String {
        format!("{}/", self.0)
    }

    /// The prefix as an object path.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// A key or prefix below this one. `name` may have several segments.
    pub fn join(&self, name: &str) -> Path {
        let mut path = self.0.clone();
        for segment in name.split('/') {
            path = path.join(segment);
        }
        path
    }

    /// The prefix with `segments` appended; the prefix itself if there are none.
    pub(crate) fn below(&self, segments: &str) -> Result<Self, String> {
        let below = if segments.is_empty() {
            self.to_string()
        } else {
            format!("{self}/{segments}")
        };
        Path::parse(below)
            .map(Self)
            .map_err(|error| error.to_string())
    }

    /// The prefix with one segment appended.
    pub fn child(&self, segment: &str) -> Self {
        Self(self.0.clone().join(segment))
    }
}

impl FromStr for Prefix {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let shown = printable(text);
        let trimmed = text.trim_suffix('/');
        let trimmed = trimmed.trim_prefix('/');
        if trimmed.is_empty() {
            return Err("is empty; it must name a place below the bucket".to_owned());
        }
        // Some libraries percent-decode a table's path once, some twice, some not at all: each
        // would use another key.
        if trimmed.contains('%') {
            return Err(format!(
                "`{shown}` has a `%`, which Delta clients decode in different ways; use another \
                 path"
            ));
        }
        if let Some(reserved) = trimmed
            .split('/')
            .find(|segment| RESERVED.contains(segment))
        {
            return Err(format!(
                "`{shown}` is within a `{reserved}`, which is reserved; use another path"
            ));
        }
        match Path::parse(trimmed) {
            // `Path::parse` drops another slash at either end, and would take a path of nothing but
            // slashes for the whole bucket.
            Ok(path) if path.as_ref() == trimmed => Ok(Self(path)),
            _ => Err(format!(
                "`{shown}` has an empty, `.` or `..` segment, or a character that S3 keys \
                 should not have"
            )),
        }
    }
}

impl fmt::Display for Prefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A table's location: `s3://BUCKET/PATH`, or a plain `PATH` within the configured bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LakePath {
    /// The bucket, if the path names one.
    pub bucket: Option<String>,
    /// Where the table is within the bucket.
    pub prefix: Prefix,
}

impl FromStr for LakePath {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let Some((scheme, rest)) = text.split_once("://") else {
            return Ok(Self {
                bucket: None,
                prefix: text.parse()?,
            });
        };
        let (bucket, path) = rest.split_once('/').unwrap_or((rest, ""));

        let shown = printable(text);
        let refusal = |problem| format!("`{shown}` {problem}; give s3://BUCKET/PATH");
        if !matches!(scheme, "s3" | "s3a") {
            return Err(refusal("is not an S3 location"));
        }
        if redact_url(text) != text {
            return Err(refusal(
                "carries credentials, which belong in the access-key variables",
            ));
        }
        if bucket.is_empty() {
            return Err(refusal("has no bucket"));
        }
        if path.is_empty() {
            return Err(refusal("has no path below the bucket"));
        }
        Ok(Self {
            bucket: Some(bucket.to_owned()),
            prefix: path.parse()?,
        })
    }
}

impl fmt::Display for LakePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.bucket {
            Some(bucket) => write!(f, "s3://{bucket}/{}", self.prefix),
            None => self.prefix.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lake_paths_name_a_bucket_or_not() {
        let path: LakePath = "s3://bucket/a/b/".parse().unwrap();
        assert_eq!(path.bucket.as_deref(), Some("bucket"));
        assert_eq!(path.prefix.to_string().as_str(), "a/b");

        let path: LakePath = "a/b".parse().unwrap();
        assert_eq!(path.bucket, None);
        assert_eq!(path.prefix.directory().as_str(), "a/b/");
    }

    #[test]
    fn paths_that_would_reach_elsewhere_are_refused() {
        for text in [
            "",
            "/",
            "//",
            "///",
            "////",
            "//a",
            "a//",
            "s3://bucket////",
            "a//b",
            "a/../b",
            "./a",
            "s3://",
            "s3://bucket",
            "s3://bucket/",
            "s3:///path",
            "gs://b/p",
            "s3://b/../p",
            "a/%41",
            "_delta_log",
            "a/_s3mq/b",
        ] {
            assert!(text.parse::<LakePath>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_prefix_does_not_match_its_longer_sibling() {
        let prefix: Prefix = "queue/1000".parse().unwrap();
        assert!(!"queue/10000/x".starts_with(&prefix.directory()));
        assert_eq!(prefix.child("5").to_string(), "queue/1000/5");
        assert_eq!(
            prefix.join("_delta_log/0.json").as_ref(),
            "queue/1000/_delta_log/0.json"
        );
    }
}
