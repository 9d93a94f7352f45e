//! Decides which objects s3mq may delete. An object is deleted only if s3mq made the directory
//! ([`is_made_by_s3mq`]) and the key has a form that s3mq writes there ([`form_of`]); see
//! `docs/decisions/0008`.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures::StreamExt;
use futures::future::BoxFuture;
use object_store::ObjectMeta;
use serde_json::{Value, json};

use super::access::{Access, is_created_by_s3mq};
use super::identity::has_table;
use super::key_forms::{Form, MAINTAINER, MARKER, form_of};
use super::objects;
use super::open::{metadata_of_checkpoint, open};
use crate::error::{CoreError, Foreign};
use crate::log::announcement::table_of_announced;
use crate::log::cleaned::CLEANED;
use crate::log::entry::{ENGINE_INFO, Entry, Metadata, Protocol};
use crate::log::lake::Lake;
use crate::log::subscription_keys::is_of_subscription;
use crate::storage::one_line;

/// Foreign objects are counted up to this number. The message then says "at least".
const MAX_COUNTED: u64 = 10_000;
/// After this many foreign directories that have keys of our form, no more directories are checked.
const MAX_FOREIGN_DIRECTORIES: usize = 100;

/// More entries than a producer commits before it notices that its table is gone.
const MAX_STRAY_ENTRIES: usize = 10_000;

/// Marks the directory of `lake` as made by s3mq.
pub(crate) async fn mark_directory(lake: &Lake) -> Result<(), CoreError> {
    write_marker(lake, false).await
}

/// Fails while `clean` works on the directory: it would delete the data files of a new table.
pub(crate) async fn refuse_while_deleting(
    lake: &Lake,
    action: &'static str,
) -> Result<(), CoreError> {
    let advice =
        "a table there is being deleted; wait for that, or delete it again if that was interrupted";
    if read_marker(lake).await?["deleting"] == true {
        Err(lake.cannot(action, advice.to_owned()))
    } else {
        Ok(())
    }
}

/// Whether the directory has only the remains of a table that s3mq has deleted, or has begun to
/// delete.
pub(crate) async fn is_deleted(lake: &Lake) -> Result<bool, CoreError> {
    let marker = read_marker(lake).await?;
    Ok(marker["deleting"] == true || (!marker.is_null() && !has_table(lake).await?))
}

async fn read_marker(lake: &Lake) -> Result<Value, CoreError> {
    let marker = lake.read_file_twice(&lake.prefix().join(MARKER)).await?;
    Ok(marker
        .and_then(|marker| serde_json::from_slice(&marker).ok())
        .unwrap_or_default())
}

pub(crate) async fn write_marker(lake: &Lake, is_deleting: bool) -> Result<(), CoreError> {
    let marker = json!({ "createdBy": ENGINE_INFO, "deleting": is_deleting });
    lake.write_file(MARKER, Bytes::from(marker.to_string()))
        .await
}

/// Checks that everything below the prefix of `lake` was made by s3mq, and that the `directories`
/// in it, which will be emptied, have no tables of ours below or around them, except at the prefix
/// itself.
pub(crate) fn refuse_foreign<'a>(
    lake: &'a Lake,
    directories: &'a [String],
) -> BoxFuture<'a, Result<(), CoreError>> {
    Box::pin(async move {
        let Survey {
            mut foreign,
            by_directory,
            with_tables,
            folders,
        } = survey(lake).await?;

        for folder in folders {
            let is_used = |directory: &String| *directory == folder || is_below(directory, &folder);
            if !directories.iter().chain(by_directory.keys()).any(is_used) {
                add(
                    &mut foreign,
                    Foreign::one(format!("{}/", lake.key(&folder))),
                );
            }
        }
        let mut foreign_directories = 0;
        for (directory, objects) in by_directory {
            if foreign_directories == MAX_FOREIGN_DIRECTORIES {
                if let Some(foreign) = &mut foreign {
                    foreign.is_at_least = true;
                }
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
    })
}

/// Checks that we can commit to a table, and that we may: s3mq created it, or `append_to_existing`
/// is set.
pub(crate) fn check_writable<'a>(
    lake: &'a Lake,
    protocol: &'a Protocol,
    metadata: &'a Metadata,
    append_to_existing: bool,
) -> BoxFuture<'a, Result<(), CoreError>> {
    Box::pin(async move {
        Access::Maintain.check(lake, Some(protocol), Some(metadata))?;
        // The `metaData` may have been changed since the table was created. Its first version says
        // who created it.
        if append_to_existing || is_created_by_s3mq(metadata) || is_made_by_s3mq(lake).await? {
            return Ok(());
        }
        Err(CoreError::ForeignTable(lake.describe()))
    })
}

/// Checks that a directory in which a table is about to be created has no objects of others: VACUUM
/// would take every file below the table for one of its data files. Data files with names of our
/// form are allowed: they are left over from a table whose log is gone.
pub(crate) async fn refuse_foreign_files(lake: &Lake) -> Result<(), CoreError> {
    refuse(lake, survey(lake).await?.foreign_to_this_directory(true))
}

/// Each directory with a table or its remains, with the number of its objects; and all other
/// objects.
type Owned = (Vec<(Lake, u64)>, Option<Foreign>);

/// Finds what s3mq made in the directory of `lake` and, if `nested`, in the directories below it.
pub(crate) fn find_owned(lake: &Lake, nested: bool) -> BoxFuture<'_, Result<Owned, CoreError>> {
    Box::pin(async move {
        let Survey {
            mut foreign,
            by_directory,
            with_tables,
            ..
        } = survey(lake).await?;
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
        Ok((tables, foreign))
    })
}

/// Whether s3mq has anything in the directory of `lake`, and the other objects there. Fails with
/// [`CoreError::Foreign`] if there are only others.
pub(crate) async fn own_directory(lake: &Lake) -> Result<(bool, Option<Foreign>), CoreError> {
    let found = survey(lake).await?;
    let is_ours =
        found.by_directory.contains_key("") && is_ours(lake, "", &found.with_tables).await?;
    let foreign = found.foreign_to_this_directory(is_ours);
    if is_ours {
        Ok((true, foreign))
    } else {
        refuse(lake, foreign)?;
        Ok((false, None))
    }
}

/// Whether the objects of our form in a directory below `lake` are ours. The names of leases and of
/// announced files show that without a table, which they may outlive.
async fn is_ours(
    lake: &Lake,
    directory: &str,
    with_tables: &BTreeSet<String>,
) -> Result<bool, CoreError> {
    Ok(!with_tables.contains(directory) || is_made_by_s3mq(&lake.below(directory)?).await?)
}

fn refuse(lake: &Lake, foreign: Option<Foreign>) -> Result<(), CoreError> {
    let place = lake.describe();
    match foreign {
        Some(foreign) => Err(CoreError::Foreign { place, foreign }),
        None => Ok(()),
    }
}

/// Whether s3mq made the table in the directory of `lake` or, if there is no table, marked the
/// directory or wrote all that is left of a log.
pub(super) async fn is_made_by_s3mq(lake: &Lake) -> Result<bool, CoreError> {
    if let Some(entry) = lake.read_entry(0).await? {
        let metadata = Entry::parse(&entry).ok().and_then(|entry| entry.metadata);
        return Ok(metadata.is_some_and(|metadata| is_created_by_s3mq(&metadata)));
    }
    // If the log was cleaned, its last checkpoint has the `metaData`.
    match open(lake).await {
        Ok(opened) => return Ok(is_created_by_s3mq(&opened.metadata)),
        Err(error) if error.is_broken_table() => {}
        Err(error) => return Err(error),
    }
    // A stray entry may have put a gap after the checkpoint.
    if metadata_of_checkpoint(lake)
        .await?
        .is_some_and(|metadata| is_created_by_s3mq(&metadata))
    {
        return Ok(true);
    }
    let marker = read_marker(lake).await?;
    let creator = marker["createdBy"].as_str().unwrap_or_default();
    Ok(creator.starts_with("s3mq/") || has_only_stray_entries(lake).await?)
}

/// Whether the log has a few commits of ours and nothing else. A producer leaves such a log if it
/// ends before it notices that its table was deleted.
async fn has_only_stray_entries(lake: &Lake) -> Result<bool, CoreError> {
    let versions = lake.list_versions(None, MAX_STRAY_ENTRIES + 1).await?;
    if !(1..=MAX_STRAY_ENTRIES).contains(&versions.len())
        || !lake.list_checkpoints(None).await?.is_empty()
    {
        return Ok(false);
    }
    for version in versions {
        let entry = lake
            .read_entry(version)
            .await?
            .and_then(|entry| Entry::parse(&entry).ok());
        if entry.is_none_or(|entry| entry.table_id.is_none()) {
            return Ok(false);
        }
    }
    Ok(true)
}

fn add(found: &mut Option<Foreign>, more: Foreign) {
    *found = match found.take() {
        Some(earlier) => Some(earlier.and(more)),
        None => Some(more),
    };
}

#[derive(Default)]
struct Survey {
    /// Objects whose keys have no form that s3mq writes.
    foreign: Option<Foreign>,
    /// All other objects, by the directory that s3mq must have made for them to be ours. The
    /// surveyed directory itself is the empty string.
    by_directory: BTreeMap<String, Foreign>,
    /// The directories in `by_directory` that have more than leases and announced files.
    with_tables: BTreeSet<String>,
    /// Paths of empty objects that an S3 console or another client created as folders, without the
    /// trailing slash of their keys.
    folders: Vec<String>,
}

impl Survey {
    /// All objects that aren't ours. `is_ours` says whether the surveyed directory is; the
    /// directories below it never count as ours.
    fn foreign_to_this_directory(mut self, is_ours: bool) -> Option<Foreign> {
        if is_ours {
            self.by_directory.remove("");
        }
        self.foreign
            .into_iter()
            .chain(self.by_directory.into_values())
            .reduce(Foreign::and)
    }
}

async fn survey(lake: &Lake) -> Result<Survey, CoreError> {
    lake.store().again_if_unsorted(|| survey_once(lake)).await
}

async fn survey_once(lake: &Lake) -> Result<Survey, CoreError> {
    let mut survey = Survey::default();
    let mut listing = objects::list(lake, None);
    while let Some(object) = listing.next().await {
        let ObjectMeta {
            location: key,
            size,
            ..
        } = match object {
            Ok(object) => object,
            Err(object_store::Error::InvalidPath { source }) => {
                // If a page has a key that isn't a valid path, the client returns nothing of that
                // page.
                add(
                    &mut survey.foreign,
                    Foreign {
                        is_at_least: true,
                        ..Foreign::one(one_line(&source))
                    },
                );
                break;
            }
            Err(error) => return Err(lake.failed(format!("LIST of {}", lake.describe()), &error)),
        };
        let relative = lake.relative(&key);
        let object = Foreign::one(key.to_string());
        match form_of(&relative) {
            Form::Ours(directory) => {
                let own = relative[directory.len()..].trim_start_matches('/');
                if !may_outlive_table(own) {
                    survey.with_tables.insert(directory.to_owned());
                }
                let objects = match survey.by_directory.remove(directory) {
                    Some(earlier) => earlier.and(object),
                    None => object,
                };
                survey.by_directory.insert(directory.to_owned(), objects);
            }
            Form::Temporary => {}
            Form::Foreign if size == 0 && !key.as_ref().contains('.') => {
                survey.folders.push(relative)
            }
            Form::Foreign => add(&mut survey.foreign, object),
        }
        if let Some(foreign) = &mut survey.foreign
            && foreign.count >= MAX_COUNTED
        {
            foreign.is_at_least = true;
            break;
        }
    }
    survey.folders.retain(|folder| !folder.is_empty());
    Ok(survey)
}

/// Whether a key, relative to its table, has a name that shows it to be ours without the table.
fn may_outlive_table(key: &str) -> bool {
    [MAINTAINER, CLEANED].contains(&key)
        || table_of_announced(key).is_some()
        || key.strip_prefix("_s3mq/").is_some_and(is_of_subscription)
}

/// Whether `path` lies inside `directory`.
fn is_below(path: &str, directory: &str) -> bool {
    path.strip_prefix(directory)
        .is_some_and(|rest| rest.starts_with('/'))
}
