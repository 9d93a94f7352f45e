//! Lists our data files in the store. A queue may have tens of millions, so each takes few bytes.

use std::ops::Range;

use futures::StreamExt;
use uuid::Uuid;

use crate::blocking::offload;
use crate::error::CoreError;
use crate::log::data_files::name;
use crate::log::lake::Lake;
use crate::table::key_forms::{id_of_part, is_data_file};
use crate::table::objects::list;

/// Our data files in the store, sorted by path. Times are Unix milliseconds of the store's clock.
#[derive(Clone, Debug)]
pub(super) struct Listing(Vec<ListedFile>);

#[derive(Clone, Debug)]
struct ListedFile {
    path: ShortPath,
    stored_ms: i64,
}

/// The path of a data file within its table.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ShortPath {
    Whole(Box<str>),
    /// The id in a name of the form `part-UUID.parquet`.
    Part(Uuid),
}

impl ShortPath {
    fn of(path: &str) -> Self {
        match id_of_part(path) {
            Some(id) => Self::Part(id),
            None => Self::Whole(path.into()),
        }
    }

    fn expanded(&self) -> String {
        match self {
            Self::Whole(path) => path.to_string(),
            Self::Part(id) => name(*id),
        }
    }
}

impl Listing {
    pub(super) async fn read(lake: &Lake) -> Result<Self, CoreError> {
        // This offset skips the log, whose keys come before those of data files. The name of the
        // data files' own directory wouldn't do: SeaweedFS leaves out a directory that the offset
        // names.
        let first = lake.prefix().join("_delta_log~");
        let mut objects = list(lake, Some(&first));
        let mut files = Vec::new();
        while let Some(object) = objects.next().await {
            let object = object.map_err(|error| lake.failed_list(&error))?;
            let path = lake.relative(&object.location);
            if is_data_file(&path) {
                files.push(ListedFile {
                    path: ShortPath::of(&path),
                    stored_ms: object.last_modified.timestamp_millis(),
                });
            }
        }

        let bytes = size_of_val(files.as_slice());
        let sort = move || {
            files.sort_unstable_by(|a, b| a.path.cmp(&b.path));
            Self(files)
        };
        Ok(offload(bytes, sort).await?)
    }

    /// The memory that the listing takes, apart from long paths.
    pub(super) fn bytes(&self) -> usize {
        size_of_val(self.0.as_slice())
    }

    /// When the file at this path was stored; `None` if it isn't listed.
    pub(super) fn stored_ms(&self, path: &str) -> Option<i64> {
        let path = ShortPath::of(path);
        let index = self.0.binary_search_by(|file| file.path.cmp(&path)).ok()?;
        Some(self.0[index].stored_ms)
    }

    pub(super) fn has_file_stored_in(&self, times_ms: &Range<i64>) -> bool {
        self.0.iter().any(|file| times_ms.contains(&file.stored_ms))
    }

    pub(super) fn paths_stored_before(&self, before_ms: i64) -> impl Iterator<Item = String> {
        let older = self.0.iter().filter(move |file| file.stored_ms < before_ms);
        older.map(|file| file.path.expanded())
    }
}
