//! Decides which objects s3mq may delete. An object is deleted only if s3mq made the directory
//! ([`is_made_by_s3mq`]) and the key has a form that s3mq writes there ([`form_of`]); see
//! `docs/decisions/0008`.

use std::collections::{BTreeMap, BTreeSet};

use futures::StreamExt;
use futures::future::BoxFuture;
use object_store::ObjectMeta;

use super::access::{Access, is_created_by_s3mq};
use super::identity::has_table;
use super::key_forms::{Form, MAINTAINER, directory_of_deltalake_file, form_of};
use super::marker::Marker;
use super::objects;
use super::own_files::OwnFiles;
use super::provenance::is_made_by_s3mq;
use crate::error::{CoreError, Foreign};
use crate::log::announcement::table_of_announced;
use crate::log::cleaned::CLEANED;
use crate::log::entry::{Metadata, Protocol};
use crate::log::lake::Lake;
use crate::log::subscription_keys::is_of_subscription;
use crate::storage::one_line;

/// The relative path of the surveyed directory itself.
const THIS_DIRECTORY: &str = "";
/// Foreign objects are counted up to this number. The message then says "at least".
const MAX_COUNTED: u64 = 10_000;
/// The check stops after finding this many directories whose keys look like ours but aren't.
const MAX_FOREIGN_DIRECTORIES: usize = 100;

/// Whether a writer accepts a table that s3mq didn't create, or a directory that has other
/// programs' files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IfForeign {
    Refuse,
    Append,
}

impl IfForeign {
    /// The choice that the user has made with the option `append_to_existing`.
    pub(crate) fn append_if(append_to_existing: bool) -> Self {
        if append_to_existing {
            Self::Append
        } else {
            Self::Refuse
        }
    }
}

/// Whether the directory has only the remains of a table that s3mq has deleted, or has begun to
/// delete.
pub(crate) async fn is_deleted(lake: &Lake) -> Result<bool, CoreError> {
    let marker = Marker::read(lake).await?;
    Ok(marker.is_deleting() || (marker.exists() && !has_table(lake).await?))
}

/// Checks that everything below the prefix of `lake` was made by s3mq.
///
/// The caller is going to empty the `directories`, which are relative to the prefix. So even an
/// s3mq table is refused if it is nested in one of those directories, or one of them is nested in
/// it. The table at the prefix itself is exempt.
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
            ..
        } = survey(lake).await?;

        for folder in folders {
            let is_used = directories
                .iter()
                .chain(by_directory.keys())
                .any(|directory| *directory == folder || is_below(directory, &folder));
            if !is_used {
                let key = format!("{}/", lake.key(&folder));
                add_foreign(&mut foreign, Foreign::one(key));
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
            let is_nested = directories
                .iter()
                .any(|emptied| is_below(&directory, emptied) || is_below(emptied, &directory));
            if is_nested || !is_ours(lake, &directory, &with_tables).await? {
                add_foreign(&mut foreign, objects);
                foreign_directories += 1;
            }
        }
        refuse(lake, foreign)
    })
}

/// Checks that s3mq supports committing to a table, and that the table is ours unless `if_foreign`
/// allows any table.
pub(crate) fn check_writable<'a>(
    lake: &'a Lake,
    protocol: &'a Protocol,
    metadata: &'a Metadata,
    if_foreign: IfForeign,
) -> BoxFuture<'a, Result<(), CoreError>> {
    Box::pin(async move {
        Access::Maintain.check(lake, Some(protocol), Some(metadata))?;
        // The current `metaData` may have lost the creator's property, so fall back to version 0.
        if if_foreign == IfForeign::Append
            || is_created_by_s3mq(metadata)
            || is_made_by_s3mq(lake).await?
        {
            return Ok(());
        }
        Err(CoreError::ForeignTable(lake.describe()))
    })
}

/// Checks that the directory for a new table has no foreign objects, since VACUUM would treat every
/// file below the table as a data file. Data files with s3mq's naming pattern are allowed: they are
/// left over from a table whose log is gone.
pub(crate) async fn refuse_foreign_files(lake: &Lake) -> Result<(), CoreError> {
    let mut found = survey(lake).await?;
    found.by_directory.remove(THIS_DIRECTORY);
    refuse(lake, found.into_foreign())
}

/// The objects below a prefix, by their owner.
pub(crate) struct Owned {
    /// Each directory with a table of ours or its remains, with the number of its objects.
    pub tables: Vec<(Lake, u64)>,
    /// All other objects.
    pub foreign: Option<Foreign>,
}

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
                add_foreign(&mut foreign, objects);
            }
        }
        Ok(Owned { tables, foreign })
    })
}

/// The result of [`inspect_directory`].
pub(super) enum Directory {
    Empty,
    /// The directory has objects of s3mq, and perhaps `foreign` objects beside or below them.
    Ours {
        foreign: Option<Foreign>,
    },
}

/// Finds out whether s3mq has anything in the directory of `lake`. Fails with
/// [`CoreError::Foreign`] if the directory has only objects of others.
pub(super) async fn inspect_directory(lake: &Lake) -> Result<Directory, CoreError> {
    let mut found = survey(lake).await?;
    if found.by_directory.contains_key(THIS_DIRECTORY)
        && is_ours(lake, THIS_DIRECTORY, &found.with_tables).await?
    {
        found.by_directory.remove(THIS_DIRECTORY);
        let foreign = found.into_foreign();
        return Ok(Directory::Ours { foreign });
    }
    refuse(lake, found.into_foreign())?;
    Ok(Directory::Empty)
}

/// Whether s3mq owns the objects in `directory` whose keys match its patterns. Leases and announced
/// files may outlive their table, so if the directory has nothing else, their names are proof
/// enough.
async fn is_ours(
    lake: &Lake,
    directory: &str,
    with_tables: &BTreeSet<String>,
) -> Result<bool, CoreError> {
    Ok(!with_tables.contains(directory) || is_made_by_s3mq(&lake.below(directory)?).await?)
}

/// Fails if there are any `foreign` objects.
fn refuse(lake: &Lake, foreign: Option<Foreign>) -> Result<(), CoreError> {
    let place = lake.describe();
    match foreign {
        Some(foreign) => Err(CoreError::Foreign { place, foreign }),
        None => Ok(()),
    }
}

fn add_foreign(found: &mut Option<Foreign>, more: Foreign) {
    *found = match found.take() {
        Some(earlier) => Some(earlier.and(more)),
        None => Some(more),
    };
}

/// The objects below a prefix, grouped by the patterns of their keys.
#[derive(Default)]
struct Survey {
    /// Objects whose keys match none of s3mq's patterns.
    foreign: Option<Foreign>,
    /// Objects whose keys match s3mq's patterns, grouped by their table's directory. They are ours
    /// only if s3mq made that directory, which the survey doesn't check.
    by_directory: BTreeMap<String, Foreign>,
    /// The directories in `by_directory` that hold parts of a table, such as log entries. The other
    /// directories hold only objects that may outlive a table: leases and announced files.
    with_tables: BTreeSet<String>,
    /// Paths of empty objects that an S3 console or another client created as folders, without the
    /// trailing slash of their keys.
    folders: Vec<String>,
    /// The directories that have data files of delta-rs, and that s3mq has made.
    own_directories: BTreeMap<String, OwnFiles>,
    /// The other directories with such files.
    other_directories: BTreeSet<String>,
}

impl Survey {
    /// Counts all objects that are left in the survey as foreign.
    fn into_foreign(self) -> Option<Foreign> {
        let mut foreign = self.foreign;
        for objects in self.by_directory.into_values() {
            add_foreign(&mut foreign, objects);
        }
        foreign
    }

    /// Whether a data file of delta-rs in `directory` is ours. Finding that out takes requests, so
    /// the answer is no once many directories have turned out to be those of other programs.
    async fn is_own_deltalake_file(
        &mut self,
        lake: &Lake,
        directory: &str,
        file: &ObjectMeta,
    ) -> Result<bool, CoreError> {
        let is_new = !self.own_directories.contains_key(directory)
            && !self.other_directories.contains(directory);
        if is_new && self.other_directories.len() < MAX_FOREIGN_DIRECTORIES {
            // A directory that can't be examined isn't known to be ours.
            if let Ok(table) = lake.below(directory)
                && is_made_by_s3mq(&table).await?
            {
                let files = OwnFiles::find(&table).await?;
                self.own_directories.insert(directory.to_owned(), files);
            } else {
                self.other_directories.insert(directory.to_owned());
            }
        }
        let Some(files) = self.own_directories.get(directory) else {
            return Ok(false);
        };
        let is_ours = files.include(file).await;
        is_ours.map_err(|error| lake.failed_file(&file.location, &error))
    }

    /// Classifies a listed object by its key, and counts it.
    async fn note(&mut self, lake: &Lake, listed: &ObjectMeta) -> Result<(), CoreError> {
        let key = &listed.location;
        let relative = lake.relative(key);
        let object = Foreign::one(key.to_string());
        let may_be_folder = listed.size == 0 && !key.as_ref().contains('.');
        let mut form = form_of(&relative);
        if let Some(directory) = directory_of_deltalake_file(&relative)
            && self.is_own_deltalake_file(lake, directory, listed).await?
        {
            form = Form::Ours(directory);
        }
        match form {
            Form::Ours(directory) => {
                let key_in_table = relative[directory.len()..].trim_start_matches('/');
                if !may_outlive_table(key_in_table) {
                    self.with_tables.insert(directory.to_owned());
                }
                let objects = match self.by_directory.remove(directory) {
                    Some(earlier) => earlier.and(object),
                    None => object,
                };
                self.by_directory.insert(directory.to_owned(), objects);
            }
            Form::Temporary => {}
            Form::Foreign if may_be_folder => self.folders.push(relative),
            Form::Foreign => add_foreign(&mut self.foreign, object),
        }
        Ok(())
    }
}

async fn survey(lake: &Lake) -> Result<Survey, CoreError> {
    lake.store().again_if_unsorted(|| survey_once(lake)).await
}

async fn survey_once(lake: &Lake) -> Result<Survey, CoreError> {
    let mut survey = Survey::default();
    let mut listing = objects::list(lake, None);
    while let Some(object) = listing.next().await {
        match object {
            Ok(object) => survey.note(lake, &object).await?,
            Err(object_store::Error::InvalidPath { source }) => {
                // If a page has a key that isn't a valid path, the client returns nothing of that
                // page, so the number of objects is unknown.
                let mut invalid = Foreign::one(one_line(&source));
                invalid.is_at_least = true;
                add_foreign(&mut survey.foreign, invalid);
                break;
            }
            Err(error) => return Err(lake.failed_list(&error)),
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

/// Whether a key, relative to its table, is distinctive enough to prove that s3mq wrote it, even
/// after the table is gone.
fn may_outlive_table(key: &str) -> bool {
    [MAINTAINER, CLEANED].contains(&key)
        || super::key_forms::is_producer_lease(key)
        || table_of_announced(key).is_some()
        || key.strip_prefix("_s3mq/").is_some_and(is_of_subscription)
}

/// Whether `path` lies inside `directory`.
fn is_below(path: &str, directory: &str) -> bool {
    path.strip_prefix(directory)
        .is_some_and(|rest| rest.starts_with('/'))
}
