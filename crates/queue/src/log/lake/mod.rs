//! A table's location on the store. This module builds the table's keys, remembers its identity,
//! and builds the errors that mention it.

use std::collections::HashSet;
use std::error::Error;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use deltalake_core::logstore::{LogStoreRef, StorageConfig, default_logstore};
use futures::future::try_join;
use object_store::ObjectStore;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use url::Url;

use super::cache::LogCache;
use super::entries::ReadEntry;
use super::entry::{Metadata, split_uri};
use super::file_names::{LAST_CHECKPOINT, checkpoint_name, entry_name};
use super::kernel_store::KernelStore;
use crate::data::stats_columns::StatsColumns;
use crate::error::{CoreError, Obstacle, shortened};
use crate::storage::{Cause, Prefix, RequestFailed, Store, one_line};

/// A table's location: a store and a prefix. The table need not exist yet. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Lake {
    store: Store,
    prefix: Prefix,
    log: LogStoreRef,
    discovery: Arc<Mutex<Discovery>>,
    /// The texts that were passed to [`Lake::warn_once`].
    warnings: Arc<Mutex<HashSet<String>>>,
    /// The table's identity; `None` unless this value is [bound](Lake::bound_to_one_table).
    identity: Option<Arc<OnceLock<Identity>>>,
    cache: Option<Arc<LogCache>>,
    /// Whether a newly created table is marked as holding test messages. A bench may empty a table
    /// with that marker.
    pub is_for_tests: bool,
    /// The names and values of further properties that a newly created table gets.
    pub more_properties: Vec<(&'static str, String)>,
}

/// The table that a [`Lake`] is bound to.
#[derive(Debug)]
pub(crate) struct Identity {
    pub id: String,
    pub creator: Creator,
    /// Other table ids that were found in the same log. Some Delta writers generate a new id when
    /// they change the schema.
    pub aliases: Mutex<HashSet<String>>,
    latest: Mutex<Option<Arc<KnownMetadata>>>,
}

/// Who has created a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Creator {
    S3mq,
    /// Another client has created the table, or its `metaData` wasn't examined.
    Unknown,
}

/// Why a file that the log names can't be requested. The text says where the file is.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum UnreachableFile {
    #[error("outside the bucket `{bucket}`")]
    OutsideBucket { bucket: String },
    #[error("on another kind of store ({scheme})")]
    OtherStore { scheme: String },
    #[error("at a key that can't be asked for (an empty segment, or a control character)")]
    InvalidKey,
}

/// A table's `metaData` at the latest version for which it was seen.
#[derive(Debug)]
pub(crate) struct KnownMetadata {
    pub version: u64,
    pub metadata: Metadata,
    stats_columns: Arc<StatsColumns>,
}

impl Identity {
    pub(crate) fn has(&self, id: &str) -> bool {
        self.id == id || self.aliases.lock().contains(id)
    }
}

/// How consumers found the versions that they read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Discovery {
    /// Versions that a notification of the store named before they were read.
    pub notified: u64,
    /// All other versions, including those that existed when the consumer began.
    pub polled: u64,
    /// Why notifications weren't listened for; `None` if they were.
    pub why_no_notifications: Option<String>,
}

impl Lake {
    /// The table at `prefix` in the store's bucket.
    pub(crate) fn new(store: &Store, prefix: Prefix) -> Result<Self, CoreError> {
        let location =
            location(&store.config().bucket, &prefix).map_err(|error| CoreError::Table {
                action: "open",
                place: prefix.to_string(),
                detail: error.to_string(),
            })?;
        Ok(Self::at(&location, store.clone(), prefix))
    }

    fn at(location: &Url, store: Store, prefix: Prefix) -> Self {
        let log = log_store(store.objects().clone(), None, location, &prefix);
        Self {
            store,
            prefix,
            log,
            discovery: Arc::default(),
            warnings: Arc::default(),
            identity: None,
            cache: None,
            is_for_tests: false,
            more_properties: Vec::new(),
        }
    }

    /// The same location on other connections. Only the warnings so far carry over.
    pub(crate) fn through(&self, store: &Store) -> Self {
        Self {
            warnings: self.warnings.clone(),
            ..Self::at(self.log.root_url(), store.clone(), self.prefix.clone())
        }
    }

    /// Logs a warning, unless this value or one of its clones has logged it before. One command may
    /// open a table several times, and meets the same damage each time.
    pub(crate) fn warn_once(&self, warning: &str) {
        let is_new = self.warnings.lock().insert(warning.to_owned());
        if is_new {
            tracing::warn!("{warning}");
        }
    }

    /// The same table, with a cache for reading its current state: log files that the kernel has
    /// read aren't fetched again.
    pub(crate) fn with_log_cache(&self) -> Self {
        let cache = Arc::new(LogCache::new(self.store.objects().clone()));
        Self {
            log: log_store(
                self.store.objects().clone(),
                Some(cache.clone()),
                self.log.root_url(),
                &self.prefix,
            ),
            cache: Some(cache),
            ..self.clone()
        }
    }

    /// The table's log for delta-rs, on `objects` in place of the store's own client.
    pub(crate) fn log_through(&self, objects: Arc<dyn ObjectStore>) -> LogStoreRef {
        log_store(objects, None, self.log.root_url(), &self.prefix)
    }

    /// The same table, with all objects of these names treated as missing.
    pub(crate) fn hiding(&self, names: Vec<String>) -> Self {
        self.through(&self.store.hiding(names))
    }

    /// Returns a handle that remembers the id of the first table that is opened through it or its
    /// clones. The id lets it detect a table that is later recreated at the same location.
    #[must_use]
    pub(crate) fn bound_to_one_table(&self) -> Self {
        Self {
            identity: Some(self.identity.clone().unwrap_or_default()),
            ..self.clone()
        }
    }

    /// The id of the table that this value is [bound](Lake::bound_to_one_table) to, once a table was opened.
    pub(crate) fn table_id(&self) -> Option<&str> {
        self.identity().map(|table| table.id.as_str())
    }

    pub(crate) fn identity(&self) -> Option<&Identity> {
        self.identity.as_ref()?.get()
    }

    /// Records that the table has this id at `version`. Fails if the handle is already bound to a
    /// table with another id.
    pub(crate) fn found_table(
        &self,
        id: &str,
        creator: Creator,
        version: u64,
    ) -> Result<(), CoreError> {
        let Some(identity) = &self.identity else {
            return Ok(());
        };
        let identity = identity.get_or_init(|| Identity {
            id: id.to_owned(),
            creator,
            aliases: Mutex::default(),
            latest: Mutex::default(),
        });
        if !identity.has(id) {
            return Err(self.made_anew(version));
        }
        Ok(())
    }

    /// Notes the `metaData` that the bound table has at `version`.
    pub(crate) fn found_metadata(&self, version: u64, metadata: &Metadata) {
        let Some(table) = self.identity() else { return };
        let schema = metadata.schema_string.as_deref().unwrap_or_default();
        let stats_columns = Arc::new(StatsColumns::new(schema, &metadata.configuration));
        let mut known = table.latest.lock();
        if known.as_ref().is_none_or(|known| version >= known.version) {
            *known = Some(Arc::new(KnownMetadata {
                version,
                metadata: metadata.clone(),
                stats_columns,
            }));
        }
    }

    /// The latest `metaData` that was read from the bound table's log.
    pub(crate) fn known_metadata(&self) -> Option<Arc<KnownMetadata>> {
        self.identity()?.latest.lock().clone()
    }

    /// The columns that get statistics, according to the latest `metaData` that was read.
    pub(crate) fn stats_columns(&self) -> Arc<StatsColumns> {
        self.known_metadata()
            .map(|known| known.stats_columns.clone())
            .unwrap_or_default()
    }

    /// The error for a table that was deleted and then created again at the same place.
    pub(crate) fn made_anew(&self, known: u64) -> CoreError {
        CoreError::MadeAnew {
            place: self.describe(),
            known,
        }
    }

    /// The same table with hedging turned off, so that uploads leave no duplicate files.
    pub(crate) fn without_hedging(&self) -> Self {
        Self {
            store: self.store.clone().with_hedging(false),
            ..self.clone()
        }
    }

    /// The same table, for consumers and producers that poll even if the store has notifications.
    #[must_use]
    pub(crate) fn without_notifications(&self) -> Self {
        Self {
            store: self.store.without_notifications(),
            ..self.clone()
        }
    }

    /// Counts of the versions found by notification and by polling, for all consumers that were
    /// opened through this handle or its clones.
    pub(crate) fn discovery(&self) -> Discovery {
        Discovery {
            why_no_notifications: self.store.why_no_notifications(),
            ..self.discovery.lock().clone()
        }
    }

    pub(crate) fn count_discovery(&self, was_notified: bool) {
        let mut discovery = self.discovery.lock();
        if was_notified {
            discovery.notified += 1;
        } else {
            discovery.polled += 1;
        }
    }

    /// The store the table is on.
    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    /// The table's URL, for logs and errors.
    pub(crate) fn describe(&self) -> String {
        format!("s3://{}/{}", self.store.config().bucket, self.prefix)
    }

    /// An object's URL, for logs and errors.
    pub(crate) fn describe_key(&self, key: &Path) -> String {
        format!("s3://{}/{key}", self.store.config().bucket)
    }

    pub(crate) fn prefix(&self) -> &Prefix {
        &self.prefix
    }

    /// A handle for the subdirectory `directory`, or for the same location if `directory` is empty.
    pub(crate) fn below(&self, directory: &str) -> Result<Self, CoreError> {
        match self.prefix.below(directory) {
            Ok(prefix) => Self::new(&self.store, prefix),
            Err(detail) => Err(CoreError::Table {
                action: "open",
                place: self.key(directory),
                detail,
            }),
        }
    }

    pub(crate) fn dead_letter_prefix(&self) -> Result<Prefix, String> {
        format!("{}-dead-letter", self.prefix).parse()
    }

    /// A handle for this queue's dead-letter table.
    pub(crate) fn dead_letters(&self) -> Result<Self, CoreError> {
        let prefix = self
            .dead_letter_prefix()
            .map_err(|problem| self.cannot("open", problem))?;
        Ok(Self {
            is_for_tests: self.is_for_tests,
            ..Self::new(&self.store, prefix)?
        })
    }

    /// The key in the bucket for a path that is relative to the table.
    pub(crate) fn key(&self, relative: &str) -> String {
        format!("{}{relative}", self.prefix.directory())
    }

    /// The path of a key relative to the table; empty if the key lies outside the table.
    pub(crate) fn relative(&self, key: &Path) -> String {
        key.as_ref()
            .strip_prefix(&self.prefix.directory())
            .unwrap_or_default()
            .to_owned()
    }

    pub(crate) fn log(&self) -> &LogStoreRef {
        &self.log
    }

    /// Returns the entry of `version` from the cache of [`Self::with_log_cache`], if it is there.
    pub(super) fn cached_entry(&self, version: u64) -> Option<ReadEntry> {
        self.cache.as_ref()?.entry(version)
    }

    /// Like [`Self::oldest_version`], for a caller that opens the table next. It also fetches
    /// `_last_checkpoint` into the cache of [`Self::with_log_cache`].
    pub(crate) async fn oldest_version_for_opening(&self) -> Result<Option<u64>, CoreError> {
        let prefetch = async {
            if let Some(cache) = &self.cache {
                let key = self.prefix.child("_delta_log").join(LAST_CHECKPOINT);
                cache.prefetch_hint(&key).await;
            }
            Ok(())
        };
        let (oldest, ()) = try_join(self.oldest_version(), prefetch).await?;
        Ok(oldest)
    }

    /// The key of a version's entry in the bucket.
    pub(crate) fn entry_key(&self, version: u64) -> Path {
        self.prefix.child("_delta_log").join(&entry_name(version))
    }

    /// The key of a version's checkpoint, if that is a single file.
    pub(crate) fn checkpoint_key(&self, version: u64) -> Path {
        self.prefix
            .child("_delta_log")
            .join(&checkpoint_name(version))
    }

    /// The key of a data file, given its path in the log. The path is relative to the table, or a
    /// URI in the same bucket.
    pub(crate) fn data_key(&self, path: &str) -> Result<Path, UnreachableFile> {
        let key = match split_uri(path) {
            None => self.key(path),
            Some(("s3" | "s3a", rest)) => self.key_in_bucket(rest)?,
            Some((scheme, _)) => {
                let scheme = shortened(scheme);
                return Err(UnreachableFile::OtherStore { scheme });
            }
        };
        let key = resolve_dot_segments(&key);

        // `Path::parse` drops a leading or trailing slash, which would address another object. So
        // refuse any key that it changes.
        match Path::parse(&key) {
            Ok(parsed) if !parsed.is_root() && parsed.as_ref() == key => Ok(parsed),
            _ => Err(UnreachableFile::InvalidKey),
        }
    }

    /// The key in `//BUCKET/KEY`, which is the part of a URI after its scheme.
    fn key_in_bucket(&self, after_scheme: &str) -> Result<String, UnreachableFile> {
        let bucket = &self.store.config().bucket;
        if let Some(location) = after_scheme.strip_prefix("//")
            && let Some((host, key)) = location.split_once('/')
            && host == bucket
        {
            return Ok(key.to_owned());
        }
        Err(UnreachableFile::OutsideBucket {
            bucket: bucket.clone(),
        })
    }

    /// The error for a failed LIST of the table's directory.
    pub(crate) fn failed_list(&self, error: &object_store::Error) -> CoreError {
        self.failed(format!("LIST of {}", self.describe()), error)
    }

    /// The error for a failed LIST of the table's log.
    pub(crate) fn failed_log_list(&self, error: &object_store::Error) -> CoreError {
        self.failed(format!("LIST of the log of {}", self.describe()), error)
    }

    /// The error for the failed request `what`: a known refusal, an outage or any other failure.
    pub(crate) fn failed(&self, what: String, error: &(dyn Error + 'static)) -> CoreError {
        if let Some(refused) = self.store.diagnosis(error) {
            return refused.into();
        }
        match RequestFailed::among_causes(error) {
            Some(RequestFailed {
                outage: Some(outage),
                ..
            }) => self.stalled(what, *outage),
            _ => CoreError::Request {
                what,
                detail: one_line(error),
                cause: Cause::new(error),
            },
        }
    }

    /// The error for a store that hasn't answered any request for this long.
    pub(crate) fn stalled(&self, what: String, outage: Duration) -> CoreError {
        let text = self.store.availability().describe_outage();
        let place = self.store.config().describe();
        let seconds = outage.as_secs_f64();
        CoreError::Stalled {
            place,
            answer: text.symptom,
            seconds,
            detail: what + &text.detail,
        }
    }

    /// The error for a failed `action` on the table, such as "open" or "create".
    pub(crate) fn cannot(&self, action: &'static str, detail: String) -> CoreError {
        CoreError::Table {
            action,
            place: self.describe(),
            detail,
        }
    }

    /// The error for an obstacle that the user can remove, with the advice on how to do so.
    pub(crate) fn obstructed(&self, obstacle: Obstacle) -> CoreError {
        let action = if obstacle == Obstacle::AppendOnly {
            "remove messages from"
        } else {
            "write to"
        };
        let reason = obstacle.with_remedy(|remedy| self.store.words(remedy));
        CoreError::Obstructed {
            obstacle,
            action,
            place: self.describe(),
            reason,
        }
    }
}

/// Resolves the segments `.` and `..` of a key, as a file system would.
fn resolve_dot_segments(key: &str) -> String {
    let mut segments = Vec::new();
    for segment in key.split('/') {
        match segment {
            "." => {}
            ".." => {
                segments.pop();
            }
            segment => segments.push(segment),
        }
    }
    segments.join("/")
}

fn log_store(
    inner: Arc<dyn ObjectStore>,
    cache: Option<Arc<LogCache>>,
    location: &Url,
    prefix: &Prefix,
) -> LogStoreRef {
    let root: Arc<dyn ObjectStore> = Arc::new(KernelStore { inner, cache });
    let prefixed = Arc::new(PrefixStore::new(root.clone(), prefix.path().clone()));
    // delta-rs's factory for `s3://` URLs builds the same log store, but parses every `AWS_*`
    // variable first.
    default_logstore(prefixed, root, location, &StorageConfig::default())
}

/// The URL of a prefix. Its segments are percent-encoded, so that `?`, `#` and `%` remain part of
/// the key.
fn location(bucket: &str, prefix: &Prefix) -> Result<Url, url::ParseError> {
    let mut url = Url::parse(&format!("s3://{bucket}/"))?;
    if let Ok(mut segments) = url.path_segments_mut() {
        // The last segment is empty, which makes the URL that of a directory.
        segments
            .pop_if_empty()
            .extend(prefix.directory().split('/'));
    }
    Ok(url)
}

#[cfg(test)]
mod tests;
