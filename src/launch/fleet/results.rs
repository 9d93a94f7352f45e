//! The copy of a results directory that is stored with a run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

use futures::{StreamExt, TryStreamExt, stream};

use super::run::{RESULTS, Run, part_name, unwritable};
use crate::exit::Failure;
use crate::model::units::Rate;
use crate::output::prepare_file;
use s3mq_queue::storage::{Prefix, Store};

/// Files in transit at a time, each with one part in memory.
pub(super) const TRANSFERS: usize = 8;

const SUMMARY: &str = "summary.csv";

/// The length of a file, and when it was modified.
type Version = (u64, SystemTime);

#[derive(Default)]
pub(super) struct Published {
    /// Where this run has measured rates.
    pub(super) directories: BTreeSet<PathBuf>,
    /// The files that were stored, each with the number of its parts.
    files: BTreeMap<String, (Version, u32)>,
}

impl Published {
    pub(super) fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// Makes the stored results equal to those below `directory`.
    pub(super) async fn update(&mut self, run: &Run, directory: &Path) -> Result<(), Failure> {
        let mut files = results_in(directory, &self.directories).map_err(|error| {
            Failure::runtime(format!("cannot read {}: {error}", directory.display()))
        })?;
        let mut gone = Vec::new();
        for (name, (_, parts)) in self
            .files
            .extract_if(.., |name, _| !files.contains_key(name))
        {
            gone.extend((0..parts).map(|part| run.key(&part_name(&stored(&name), part))));
        }
        files.retain(|name, version| {
            self.files
                .get(name)
                .is_none_or(|(known, _)| known != version)
        });
        // Readers take a rate for finished once its JSON file is there.
        let (last, first): (Vec<_>, _) = files
            .into_iter()
            .partition(|(name, _)| name.ends_with(".json") || name.ends_with(SUMMARY));
        for files in [first, last] {
            let uploads = stream::iter(files).map(|(name, version)| async move {
                run.upload(&directory.join(&name), &stored(&name))
                    .await
                    .map(|parts| (name, (version, parts)))
            });
            for (name, (version, parts)) in uploads
                .buffer_unordered(TRANSFERS)
                .try_collect::<Vec<_>>()
                .await?
            {
                if let Some((_, earlier_parts)) = self.files.insert(name.clone(), (version, parts))
                {
                    gone.extend(
                        (parts..earlier_parts)
                            .map(|part| run.key(&part_name(&stored(&name), part))),
                    );
                }
            }
        }
        run.bucket.delete(gone).await
    }
}

fn stored(name: &str) -> String {
    format!("{RESULTS}/{name}")
}

/// The rate that a file of this name belongs to.
fn rate_of(name: &str) -> Option<Rate> {
    let endings = [".intervals.csv", ".raw.csv", ".csv", ".hlog", ".json"];
    endings
        .iter()
        .find_map(|ending| name.strip_suffix(ending))?
        .split(".consumer-")
        .next()?
        .parse()
        .ok()
}

/// The results that the summaries of `directories` list, by their names below `root`. Files of the
/// user and of earlier benches stay on this host.
fn results_in(
    root: &Path,
    directories: &BTreeSet<PathBuf>,
) -> io::Result<BTreeMap<String, Version>> {
    let mut paths = Vec::new();
    for directory in directories
        .iter()
        .filter(|directory| directory.join(SUMMARY).exists())
    {
        let summary = fs::read_to_string(directory.join(SUMMARY))?;
        let rates: Vec<Rate> = summary
            .lines()
            .filter_map(|row| row.split(',').next()?.parse().ok())
            .collect();
        for entry in fs::read_dir(directory)? {
            let name = entry?.file_name();
            if name
                .to_str()
                .and_then(rate_of)
                .is_some_and(|rate| rates.contains(&rate))
            {
                paths.push(directory.join(name));
            }
        }
        paths.extend([SUMMARY, "search.csv"].map(|name| directory.join(name)));
        paths.extend(directory.ancestors().map(|above| above.join("report.html")));
    }
    let mut files = BTreeMap::new();
    for path in paths {
        if let Ok(name) = path.strip_prefix(root)
            && let Ok(metadata) = path.metadata()
        {
            files.insert(
                name.to_string_lossy().into_owned(),
                (metadata.len(), metadata.modified()?),
            );
        }
    }
    Ok(files)
}

/// Copies the results of a run into a directory, without the raw latencies, which no report needs.
pub(crate) async fn download(store: &Store, prefix: &Prefix, into: &Path) -> Result<(), Failure> {
    fetch(&Run::new(store.clone(), prefix), into).await
}

pub(super) async fn fetch(run: &Run, into: &Path) -> Result<(), Failure> {
    let mut files = run.list(RESULTS).await?;
    files.retain(|name| !name.contains(".part-") && !name.ends_with(".raw.csv"));
    if files.is_empty() {
        return Err(Failure::usage(format!(
            "{run} has no results; give the --run of a bench that has finished a rate"
        )));
    }
    let downloads = stream::iter(files).map(|name| async move {
        // A key has no segment `..`, so this is within the directory.
        let path = into.join(&name);
        prepare_file(&path).map_err(unwritable)?;
        run.download(&stored(&name), &path).await
    });
    downloads.buffer_unordered(TRANSFERS).try_collect().await
}
