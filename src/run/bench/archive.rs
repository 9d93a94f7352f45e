//! Moves the results of an earlier command out of a new command's way, into a folder that is named
//! by the earlier command's start. The files keep their places relative to each other, so readers
//! take that folder like any `--output-dir`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::earlier::path_up_to;
use crate::console::terminal::print_wrapped;
use crate::results::files::ownership::{
    ARCHIVE, Origin, RateFile, archived_name, entries, is_ours, name_of, places_of_sweeps,
};
use crate::results::read_record;
use crate::results::record::Record;

const RECORDS: [&str; 2] = [Record::PARTIAL_FILE, Record::FILE];

/// The files that earlier commands have left in an output directory.
pub(super) struct EarlierFiles {
    output_dir: PathBuf,
    files: Vec<PathBuf>,
    /// The order of the latest of those commands, which is the time of its start.
    order: u64,
}

impl EarlierFiles {
    /// Finds the files of other commands that had this `output_dir`, and those in the way of the
    /// command that has the `own` record.
    pub(super) fn find(output_dir: &Path, own: &Record) -> Self {
        let mut records = Vec::new();
        let mut own_files = Vec::new();
        for file in RECORDS.map(|name| output_dir.join(name)) {
            match read_record(&file) {
                Ok(Some(record)) if record.invocation == own.invocation => own_files.push(file),
                Ok(Some(record)) => records.push(record),
                _ => {}
            }
        }

        let mut files = Vec::new();
        for place in places(output_dir, own, &records) {
            let directory = output_dir.join(place);
            if !path_up_to(output_dir, &directory).any(Path::is_symlink) {
                files.extend(files_in(&directory));
            }
        }
        files.retain(|file| !own_files.contains(file));

        let rate_files = files.iter().cloned().filter_map(RateFile::new);
        let origins = rate_files.filter_map(|file| Origin::read(&file));
        let of_records = records.iter().map(|record| record.invocation.order);
        let orders = origins.map(|origin| origin.key().order).chain(of_records);
        Self {
            output_dir: output_dir.to_owned(),
            order: orders.max().unwrap_or(0),
            files,
        }
    }

    pub(super) fn has_finished_run(&self) -> bool {
        let mut rate_files = self.files.iter().cloned().filter_map(RateFile::new);
        rate_files.any(|file| !file.is_partial)
    }

    /// Whether there is more than the traces of a command that measured nothing.
    pub(super) fn has_findings(&self) -> bool {
        self.files.iter().any(|file| {
            if let Some(rate_file) = RateFile::new(file.clone()) {
                return !rate_file.is_partial || rate_file.is_json;
            }
            match read_record(file) {
                Ok(Some(record)) => record.has_results() || record.has_any_loss(),
                _ => true,
            }
        })
    }

    /// Moves the files, and says where they went. The records go last, so that a command after a
    /// crash moves the rest to the same folder.
    pub(super) fn move_away(mut self) -> io::Result<Moved> {
        let folder = self.free_folder();
        self.files.sort_by_key(|file| is_record(file));
        for file in &self.files {
            move_file(file, &self.place_in(&folder, file), &self.output_dir)?;
        }
        print_wrapped(&format!(
            "moved the earlier results to {}",
            folder.display()
        ));
        Ok(Moved {
            earlier: self,
            folder,
        })
    }

    fn place_in(&self, folder: &Path, file: &Path) -> PathBuf {
        folder.join(file.trim_prefix(&self.output_dir))
    }

    /// The folder for the files. It gets a number if another command began in the same second.
    fn free_folder(&self) -> PathBuf {
        let name = archived_name(self.order);
        let mut folder = self.output_dir.join(ARCHIVE).join(&name);
        for number in 2.. {
            let has_record = RECORDS.iter().any(|name| folder.join(name).exists());
            let mut targets = self.files.iter().map(|file| self.place_in(&folder, file));
            if !has_record && !targets.any(|target| target.exists()) {
                break;
            }
            folder.set_file_name(format!("{name}-{number}"));
        }
        folder
    }
}

/// Earlier files that are now in `folder`.
pub(super) struct Moved {
    earlier: EarlierFiles,
    folder: PathBuf,
}

impl Moved {
    pub(super) fn put_back(self) -> io::Result<()> {
        let Self { earlier, folder } = self;
        for file in &earlier.files {
            move_file(&earlier.place_in(&folder, file), file, &earlier.output_dir)?;
        }
        print_wrapped("moved the earlier results back");
        Ok(())
    }
}

/// The directories whose results are moved, relative to `output_dir`. A subdirectory that the user
/// has named or copied stays, unless `planned` needs it.
fn places(output_dir: &Path, planned: &Record, recorded: &[Record]) -> BTreeSet<String> {
    let mut places = BTreeSet::from([String::new()]);
    places.extend(planned.sweeps.iter().map(|sweep| sweep.directory.clone()));

    for place in places_of_sweeps(output_dir) {
        let directory = output_dir.join(&place);
        let belongs_here = match Origin::latest_in(&directory) {
            Some(origin) if origin.creator_of(output_dir, &place).is_some() => true,
            _ if RECORDS.iter().any(|name| directory.join(name).exists()) => false,
            _ => {
                let mut sweeps = recorded.iter().flat_map(|record| &record.sweeps);
                sweeps.any(|sweep| sweep.directory == place)
            }
        };
        if belongs_here {
            places.insert(place);
        }
    }
    places
}

fn is_record(file: &Path) -> bool {
    RECORDS.contains(&name_of(file))
}

/// The files of s3mq in a directory. Records, partial files and damaged results are recognised by
/// their names.
fn files_in(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for file in entries(directory) {
        let rate_file = RateFile::new(file.clone());
        let is_of_rate = rate_file.is_some_and(|file| file.is_partial || file.is_result());
        let is_plain = file.is_file() && !file.is_symlink();
        if is_plain && (is_of_rate || is_record(&file) || is_ours(&file)) {
            files.push(file);
        }
    }
    files
}

/// Moves a file, and removes the directories below `output_dir` that this leaves empty.
fn move_file(file: &Path, target: &Path, output_dir: &Path) -> io::Result<()> {
    let created = fs::create_dir_all(target.parent().unwrap_or(target));
    if let Err(error) = created.and_then(|()| fs::rename(file, target)) {
        let what = format!("moving {} to {}", file.display(), target.display());
        return Err(io::Error::new(error.kind(), format!("{what}: {error}")));
    }
    for directory in path_up_to(output_dir, file).skip(1) {
        // This fails for a directory that isn't empty.
        let _ = fs::remove_dir(directory);
    }
    Ok(())
}
