//! Decides which objects s3mq may delete. An object is deleted only if s3mq made the directory
//! ([`is_made_by_s3mq`]) and the key has a form that s3mq writes there ([`form_of`]); see `docs/decisions/0008`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, future};
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStoreExt};
use serde_json::{Value, json};
use uuid::Uuid;

use super::access::{Access, is_created_by_s3mq};
use super::objects;
use super::open::{metadata_of_checkpoint, open};
use crate::error::{Foreign, Obstacle, QueueError};
use crate::lease::{Lease, LeaseError};
use crate::log::announcement::table_of_announced;
use crate::log::cleaned::CLEANED;
use crate::log::entry::{ENGINE_INFO, Entry, Metadata, Protocol};
use crate::log::file_names::is_log_file;
use crate::log::lake::Lake;
use crate::log::subscription_keys::is_of_subscription;
use crate::storage::{self, PREFLIGHT, StorageError, one_line};

pub(crate) const MARKER: &str = "_s3mq/marker.json";
/// The lease of the process that maintains the table (`retention`).
pub(crate) const MAINTAINER: &str = "_s3mq/maintainer.json";
/// The lease that keeps two benches from using the same prefix, and its duration without a renewal.
const BENCH_LOCK: &str = ".s3mq-bench.lock";
const BENCH_LEASE: Duration = Duration::from_secs(30);
/// Foreign objects are counted up to this number. The message then says "at least".
const MAX_COUNTED: u64 = 10_000;
/// After this many foreign directories that have keys of our form, no more directories are checked.
const MAX_FOREIGN_DIRECTORIES: usize = 100;

/// More entries than a producer commits before it notices that its table is gone.
const MAX_STRAY_ENTRIES: usize = 10_000;

/// Marks the directory of `lake` as made by s3mq. A directory without a table needs this before anything else is written
/// there. Fails if the store fails.
pub async fn mark_directory(lake: &Lake) -> Result<(), QueueError> {
    write_marker(lake, false).await
}

/// Fails while `clean` works on the directory: it would delete the data files of a new table.
pub(crate) async fn refuse_while_deleting(lake: &Lake, action: &'static str) -> Result<(), QueueError> {
    let advice = "a table there is being deleted; wait for that, or delete it again if that was interrupted";
    if read_marker(lake).await?["deleting"] == true {
        Err(lake.cannot(action, advice.to_owned()))
    } else {
        Ok(())
    }
}

async fn read_marker(lake: &Lake) -> Result<Value, QueueError> {
    let marker = lake.read_file_twice(&lake.prefix().join(MARKER)).await?;
    Ok(marker.and_then(|marker| serde_json::from_slice(&marker).ok()).unwrap_or_default())
}

pub(crate) async fn write_marker(lake: &Lake, is_deleting: bool) -> Result<(), QueueError> {
    let marker = json!({ "createdBy": ENGINE_INFO, "deleting": is_deleting });
    lake.write_file(MARKER, Bytes::from(marker.to_string())).await
}

/// Checks that everything below the prefix of `lake` was made by s3mq, and that the `directories` in it, which will be
/// emptied, have no tables of ours below or around them, except at the prefix itself. Fails with [`QueueError::Foreign`] otherwise.
pub async fn refuse_foreign(lake: &Lake, directories: &[String]) -> Result<(), QueueError> {
    let Survey { mut foreign, by_directory, with_tables, folders } = survey(lake).await?;
    let is_below =
        |place: &str, other: &str| place.strip_prefix(other).is_some_and(|rest| rest.starts_with('/'));
    for folder in folders {
        let is_used = |directory: &String| *directory == folder || is_below(directory, &folder);
        if !directories.iter().chain(by_directory.keys()).any(is_used) {
            add(&mut foreign, Foreign::one(format!("{}/", lake.key(&folder))));
        }
    }
    let mut foreign_directories = 0;
    for (directory, objects) in by_directory {
        if foreign_directories == MAX_FOREIGN_DIRECTORIES {
            foreign.iter_mut().for_each(|foreign| foreign.is_at_least = true);
            break;
        }
        let contains = |used: &String| is_below(&directory, used) || is_below(used, &directory);
        let is_nested = directories.iter().any(contains);
        if is_nested || !is_ours(lake, &directory, &with_tables).await? {
            add(&mut foreign, objects);
            foreign_directories += 1;
        }
    }
    refuse(lake, foreign)
}

/// Keeps other benches from using the prefix of `lake` until the lease is released; `holder` is shown to them. If another
/// bench holds the lease, waits until that bench renews it, which is an error, or the lease runs out.
pub async fn lock_prefix(lake: &Lake, holder: &str) -> Result<Lease, QueueError> {
    lock_at(lake, lake.prefix().join(BENCH_LOCK), holder).await
}

async fn lock_at(lake: &Lake, lock: Path, holder: &str) -> Result<Lease, QueueError> {
    let prefix = lock.as_ref().strip_suffix(BENCH_LOCK).unwrap_or_default().trim_end_matches('/').to_owned();
    let lease = Lease::acquire(lake.store(), lock, holder, BENCH_LEASE).await;
    let refused = lease.map_err(|error| match error {
        LeaseError::Held { holder, .. } => {
            format!("cannot lock {prefix} (held by {holder}): {}", Obstacle::LockHeld.with_remedy())
        }
        LeaseError::Foreign(_) => {
            format!("cannot lock {prefix}: {error}; {}", Obstacle::LockUnusable.with_remedy())
        }
        LeaseError::NoConditions(_) => {
            format!("cannot lock {prefix} again: {error}; {}", Obstacle::LockUnusable.with_remedy())
        }
        error => format!("cannot lock {prefix}: {error}"),
    });
    refused.map_err(|text| StorageError::Other(text).into())
}

/// Checks that we can write to a table, and that we may: s3mq created it, or `append_to_existing` is set.
pub(crate) async fn check_writable(
    lake: &Lake,
    protocol: &Protocol,
    metadata: &Metadata,
    append_to_existing: bool,
) -> Result<(), QueueError> {
    Access::Write.check(lake, Some(protocol), Some(metadata))?;
    // The `metaData` may have been changed since the table was created. Its first version says who created it.
    if append_to_existing || is_created_by_s3mq(metadata) || is_made_by_s3mq(lake).await? {
        return Ok(());
    }
    Err(QueueError::ForeignTable(lake.describe()))
}

/// Checks that a directory in which a table is about to be created has no objects of others: VACUUM would take every file
/// below the table for one of its data files. Data files with names of our form are allowed: they are left over from a
/// table whose log is gone.
pub(crate) async fn refuse_foreign_files(lake: &Lake) -> Result<(), QueueError> {
    refuse(lake, survey(lake).await?.foreign_to_this_directory(true))
}

/// What s3mq made below a prefix.
#[derive(Clone, Debug, Default)]
pub struct Owned {
    /// Each directory that has a table or the remains of one, and the number of objects in it.
    pub tables: Vec<(Lake, u64)>,
    /// All other objects.
    pub foreign: Option<Foreign>,
}

/// Finds what s3mq made in the directory of `lake` and, if `nested`, in the directories below it. Fails with
/// [`QueueError::Foreign`] if there are too many other objects to look through.
pub async fn find_owned(lake: &Lake, nested: bool) -> Result<Owned, QueueError> {
    let Survey { mut foreign, by_directory, with_tables, .. } = survey(lake).await?;
    if foreign.as_ref().is_some_and(|foreign| foreign.is_at_least) {
        refuse(lake, foreign.take())?;
    }
    let mut tables = Vec::new();
    for (directory, objects) in by_directory {
        let table = lake.below(&directory)?;
        if (nested || directory.is_empty()) && is_ours(lake, &directory, &with_tables).await? {
            tables.push((table, objects.count));
        } else {
            add(&mut foreign, objects);
        }
    }
    Ok(Owned { tables, foreign })
}

/// Keeps benches from using anything below the prefix of `lake`. Takes every lock that exists on a prefix above or below it
/// and, if `whole`, the lock of the prefix itself in any case. Waits until the locks of killed benches run out. Fails if a
/// running bench holds one.
pub async fn lock_out_benches(lake: &Lake, whole: bool, holder: &str) -> Result<Vec<Lease>, QueueError> {
    let mut locks = BTreeSet::new();
    let segments: Vec<_> = lake.prefix().path().parts().collect();
    for length in 1..=segments.len() {
        let above = Path::from_iter(segments[..length].iter().cloned()).join(BENCH_LOCK);
        if (whole && length == segments.len()) || is_visible(lake, &above).await? {
            locks.insert(above);
        }
    }
    // A listing may lack a lock, which is overwritten all the time. So it is also looked for above each table.
    let mut unlisted = BTreeSet::new();
    let mut listing = objects::list(lake, None);
    let failed = |error| lake.failed(format!("LIST of {}", lake.describe()), &error);
    while let Some(ObjectMeta { location: key, .. }) = listing.try_next().await.map_err(failed)? {
        if key.filename() == Some(BENCH_LOCK) {
            locks.insert(key);
        } else if let Form::Ours(table) = form_of(&lake.relative(&key)) {
            unlisted.extend(table.match_indices('/').map(|(end, _)| table[..end].to_owned()));
        }
    }
    for lock in unlisted.iter().map(|above| lake.prefix().join(&format!("{above}/{BENCH_LOCK}"))) {
        if !locks.contains(&lock) && is_visible(lake, &lock).await? {
            locks.insert(lock);
        }
    }
    let mut leases = Vec::new();
    for lock in locks {
        // No bench can work on a store that is too full for a lock.
        leases.extend(lake.store().unless_full(lock_at(lake, lock, holder)).await.transpose()?);
    }
    Ok(leases)
}

/// Whether an object exists and may be read. Credentials for one prefix can't see the locks above it.
async fn is_visible(lake: &Lake, key: &Path) -> Result<bool, QueueError> {
    // One 404 proves nothing.
    for _ in 0..2 {
        match lake.store().objects().get(key).await {
            Ok(_) => return Ok(true),
            Err(object_store::Error::NotFound { .. }) => {}
            Err(object_store::Error::PermissionDenied { .. }) => break,
            Err(error) => return Err(lake.failed(format!("GET of {}", lake.describe_key(key)), &error)),
        }
    }
    Ok(false)
}

/// Whether s3mq has anything in the directory of `lake`, and the other objects there. Fails with [`QueueError::Foreign`]
/// if there are only others.
pub(crate) async fn own_directory(lake: &Lake) -> Result<(bool, Option<Foreign>), QueueError> {
    let found = survey(lake).await?;
    let is_ours = found.by_directory.contains_key("") && is_ours(lake, "", &found.with_tables).await?;
    let foreign = found.foreign_to_this_directory(is_ours);
    if is_ours { Ok((true, foreign)) } else { refuse(lake, foreign).map(|()| (false, None)) }
}

/// Whether a relative key has a form that s3mq writes in a table's own directory.
pub(crate) fn is_of_this_directory(key: &str) -> bool {
    form_of(key) == Form::Ours("")
}

/// Whether the objects of our form in a directory below `lake` are ours. The names of leases and of announced files show
/// that without a table, which they may outlive.
async fn is_ours(lake: &Lake, directory: &str, with_tables: &BTreeSet<String>) -> Result<bool, QueueError> {
    Ok(!with_tables.contains(directory) || is_made_by_s3mq(&lake.below(directory)?).await?)
}

/// Returns a sentence that says how many objects are left in the directory of `lake`, without the number if the store
/// doesn't list them soon.
pub async fn what_is_left(lake: &Lake) -> String {
    storage::what_is_left(lake.store(), lake.prefix()).await
}

fn refuse(lake: &Lake, foreign: Option<Foreign>) -> Result<(), QueueError> {
    let place = lake.describe();
    foreign.map_or(Ok(()), |foreign| Err(QueueError::Foreign { place, foreign }))
}

/// Whether s3mq made the table in the directory of `lake` or, if there is no table, marked the directory or wrote all that is
/// left of a log.
pub(super) async fn is_made_by_s3mq(lake: &Lake) -> Result<bool, QueueError> {
    if let Some(entry) = lake.read_entry(0).await? {
        let metadata = Entry::parse(&entry).ok().and_then(|entry| entry.metadata);
        return Ok(metadata.is_some_and(|metadata| is_created_by_s3mq(&metadata)));
    }
    // If the log was cleaned, its last checkpoint has the `metaData`.
    match open(lake).await {
        Ok(opened) => return Ok(is_created_by_s3mq(&opened.metadata)),
        Err(error) if error.is_of_a_broken_table() => {}
        Err(error) => return Err(error),
    }
    // A stray entry may have put a gap after it.
    if metadata_of_checkpoint(lake).await?.is_some_and(|metadata| is_created_by_s3mq(&metadata)) {
        return Ok(true);
    }
    let marker = read_marker(lake).await?;
    Ok(marker["createdBy"].as_str().is_some_and(|creator| creator.starts_with("s3mq/"))
        || has_only_stray_entries(lake).await?)
}

/// Whether the log has a few commits of ours and nothing else, as a producer leaves it that ended before it noticed that its
/// table was deleted.
async fn has_only_stray_entries(lake: &Lake) -> Result<bool, QueueError> {
    let versions = lake.list_versions(None, MAX_STRAY_ENTRIES + 1).await?;
    if !(1..=MAX_STRAY_ENTRIES).contains(&versions.len()) || !lake.list_checkpoints(None).await?.is_empty() {
        return Ok(false);
    }
    for version in versions {
        let entry = lake.read_entry(version).await?.and_then(|entry| Entry::parse(&entry).ok());
        if entry.is_none_or(|entry| entry.table_id.is_none()) {
            return Ok(false);
        }
    }
    Ok(true)
}

fn add(found: &mut Option<Foreign>, more: Foreign) {
    *found = found.take().into_iter().chain([more]).reduce(Foreign::and);
}

#[derive(Default)]
struct Survey {
    /// Objects whose keys have no form that s3mq writes.
    foreign: Option<Foreign>,
    /// All other objects, by the directory that s3mq must have made for them to be ours. The surveyed directory itself is
    /// the empty string.
    by_directory: BTreeMap<String, Foreign>,
    /// Those of these directories that have more than leases and announced files.
    with_tables: BTreeSet<String>,
    /// Paths of empty objects that an S3 console or another client created as folders, without the trailing slash of their
    /// keys.
    folders: Vec<String>,
}

impl Survey {
    /// All objects that aren't ours. `is_ours` says whether the surveyed directory is; the directories below it never count
    /// as ours.
    fn foreign_to_this_directory(mut self, is_ours: bool) -> Option<Foreign> {
        if is_ours {
            self.by_directory.remove("");
        }
        self.foreign.into_iter().chain(self.by_directory.into_values()).reduce(Foreign::and)
    }
}

async fn survey(lake: &Lake) -> Result<Survey, QueueError> {
    lake.store().again_if_unsorted(|| survey_once(lake)).await
}

async fn survey_once(lake: &Lake) -> Result<Survey, QueueError> {
    let mut survey = Survey::default();
    let mut listing = objects::list(lake, None);
    while let Some(object) = listing.next().await {
        let ObjectMeta { location: key, size, .. } = match object {
            Ok(object) => object,
            Err(object_store::Error::InvalidPath { source }) => {
                // If a page has a key that isn't a valid path, the client returns nothing of that page.
                add(&mut survey.foreign, Foreign { is_at_least: true, ..Foreign::one(one_line(&source)) });
                break;
            }
            Err(error) => return Err(lake.failed(format!("LIST of {}", lake.describe()), &error)),
        };
        let (relative, object) = (lake.relative(&key), Foreign::one(key.to_string()));
        match form_of(&relative) {
            Form::Ours(directory) => {
                let own = relative[directory.len()..].trim_start_matches('/');
                if ![MAINTAINER, CLEANED].contains(&own)
                    && table_of_announced(own).is_none()
                    && !own.strip_prefix("_s3mq/").is_some_and(is_of_subscription)
                {
                    survey.with_tables.insert(directory.to_owned());
                }
                let mut objects = survey.by_directory.remove(directory);
                add(&mut objects, object);
                survey.by_directory.extend(objects.map(|objects| (directory.to_owned(), objects)));
            }
            Form::Temporary => {}
            Form::Foreign if size == 0 && !key.as_ref().contains('.') => survey.folders.push(relative),
            Form::Foreign => add(&mut survey.foreign, object),
        }
        if let Some(foreign) = survey.foreign.as_mut().filter(|foreign| foreign.count >= MAX_COUNTED) {
            foreign.is_at_least = true;
            break;
        }
    }
    survey.folders.retain(|folder| !folder.is_empty());
    Ok(survey)
}

/// Deletes the objects with these keys, a thousand per request, in the order of `keys` (within a request, the store
/// decides). Objects that don't exist are ignored. Returns how many keys there were.
pub(crate) async fn delete(
    lake: &Lake,
    keys: BoxStream<'static, object_store::Result<Path>>,
) -> Result<u64, QueueError> {
    let deleted = lake.store().objects().delete_stream(keys);
    let deleted = deleted.try_fold(0, |count, _| future::ready(Ok(count + 1))).await;
    deleted.map_err(|error| lake.failed(format!("DELETE of objects in {}", lake.describe()), &error))
}

/// Whose an object may be, judging by the form of its key.
#[derive(Debug, PartialEq, Eq)]
enum Form<'a> {
    /// It is s3mq's if this directory is.
    Ours(&'a str),
    /// A preflight object or the lock of a bench. Nobody else uses such names.
    Temporary,
    Foreign,
}

/// The form of a key, which is relative to the surveyed prefix.
fn form_of(key: &str) -> Form<'_> {
    let (directory, name) = key.rsplit_once('/').unwrap_or(("", key));
    let (parent, last) = directory.rsplit_once('/').unwrap_or(("", directory));
    if name == BENCH_LOCK
        || (last == PREFLIGHT && is_uuid(name))
        || (parent.rsplit('/').next() == Some(PREFLIGHT) && is_uuid(last))
    {
        return Form::Temporary;
    }
    if last == "_delta_log" && is_log_file(name) {
        return Form::Ours(parent);
    }
    let beside = key.strip_prefix("_s3mq/").map(|name| ("", name)).or_else(|| key.split_once("/_s3mq/"));
    if let Some((directory, name)) = beside {
        let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        // The marker, the objects of retention and of subscriptions, and what the plain loops of `benches/layers` write.
        let is_ours = [MARKER, MAINTAINER, CLEANED].contains(&format!("_s3mq/{name}").as_str())
            || is_of_subscription(name)
            || name.strip_prefix("index/").is_some_and(is_number)
            || name.strip_prefix("data-").is_some_and(is_number);
        return if is_ours { Form::Ours(directory) } else { Form::Foreign };
    }
    if let Some(table) = table_of_announced(key) {
        return Form::Ours(table);
    }
    if has_id(name) { Form::Ours(directory) } else { Form::Foreign }
}

/// Whether a key, relative to a table's directory, is that of one of our data files.
pub(crate) fn is_data_file(key: &str) -> bool {
    has_id(key) || table_of_announced(key) == Some("")
}

/// Whether a name has the form `part-UUID.parquet`, that of data files that aren't announced for a group commit.
fn has_id(name: &str) -> bool {
    name.strip_prefix("part-").and_then(|name| name.strip_suffix(".parquet")).is_some_and(is_uuid)
}

/// Whether the text is a UUID in the only form that we write: lower case, with hyphens.
fn is_uuid(text: &str) -> bool {
    Uuid::try_parse(text).is_ok_and(|id| id.hyphenated().to_string() == text)
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "3f0e9a52-8c1e-4a57-9d3c-0b7a3f0e9a52";

    #[test]
    fn keys_of_our_form_are_distinguished_from_others() {
        for (key, directory) in [
            ("part-ID.parquet", ""),
            ("a/b/part-ID.parquet", "a/b"),
            ("_delta_log/00000000000000000000.json", ""),
            ("a/_delta_log/00000000000000000010.checkpoint.parquet", "a"),
            ("_delta_log/_last_checkpoint", ""),
            ("_s3mq/marker.json", ""),
            ("a/batches/00000000000000000007_0000002a_3_ID_0_10_900_1_2_3.parquet", "a"),
            ("a/_s3mq/maintainer.json", "a"),
            ("a/_s3mq/subscriptions/billing/cursor.json", "a"),
            ("a/b/_s3mq/index/00000000000000000000", "a/b"),
        ] {
            assert_eq!(form_of(&key.replace("ID", ID)), Form::Ours(directory), "{key}");
        }
        for key in [".s3mq-bench.lock", ".s3mq-preflight/ID", "a/.s3mq-preflight/ID/put-3"] {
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
            "_s3mq/index/a",
            "x_s3mq/marker.json",
            ".s3mq-preflight/mine",
        ] {
            assert_eq!(form_of(&key.replace("ID", ID)), Form::Foreign, "{key}");
        }
    }
}
