//! Reads from a checkpoint which data files the table has, and which left it recently.

use std::collections::HashMap;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{Array, MapArray, RecordBatch};
use bytes::Bytes;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{ArrowReaderOptions, ParquetRecordBatchReaderBuilder};
use s3mq_seam::spawn_blocking;

use crate::error::CoreError;
use crate::log::entry::{LiveFile, origin_of_tags};
use crate::log::file_names::checkpoint_name;
use crate::log::lake::Lake;

/// The data files in a checkpoint.
#[derive(Debug, Default)]
pub(super) struct TableFiles {
    /// The data files that the table has, the oldest first.
    pub live: Vec<LiveFile>,
    /// The paths of data files that left the table, and when, in Unix milliseconds. Checkpoints
    /// drop them after the table's `delta.deletedFileRetentionDuration`, or once we have deleted
    /// the file.
    pub removed: Vec<(String, i64)>,
}

impl TableFiles {
    /// Reads the data files from the checkpoint of this version.
    pub(super) async fn read(lake: &Lake, version: u64) -> Result<Self, CoreError> {
        let failed = |detail: String| {
            lake.cannot(
                "maintain",
                format!("the checkpoint of version {version} can't be read: {detail}"),
            )
        };
        let checkpoint = lake
            .prefix()
            .child("_delta_log")
            .join(&checkpoint_name(version));
        let Some(checkpoint) = lake.read_file(&checkpoint).await? else {
            return Err(failed(
                "it is missing, or split into several files".to_owned(),
            ));
        };
        spawn_blocking(move || Self::parse(checkpoint))
            .await?
            .map_err(failed)
    }

    fn parse(checkpoint: Bytes) -> Result<Self, String> {
        let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
        let builder = ParquetRecordBatchReaderBuilder::try_new_with_options(checkpoint, options)
            .map_err(|error| error.to_string())?;
        let columns = [
            "add.path",
            "add.size",
            "add.modificationTime",
            "add.tags",
            "add.deletionVector",
            "remove.path",
            "remove.deletionTimestamp",
            "sidecar.path",
        ];
        let columns = ProjectionMask::columns(builder.parquet_schema(), columns);
        let reader = builder
            .with_projection(columns)
            .build()
            .map_err(|error| error.to_string())?;
        let mut files = Self::default();
        for rows in reader {
            let rows = rows.map_err(|error| error.to_string())?;
            if rows
                .column_by_name("sidecar")
                .is_some_and(|sidecars| sidecars.null_count() < rows.num_rows())
            {
                return Err("it has sidecars".to_owned());
            }
            // A table that declares the feature was refused already. Merging such a file would
            // bring its deleted rows back.
            let vectors = rows
                .column_by_name("add")
                .and_then(|adds| adds.as_struct_opt()?.column_by_name("deletionVector"));
            if vectors.is_some_and(|vectors| vectors.logical_null_count() < rows.num_rows()) {
                return Err(
                    "a data file has a deletion vector; have its writer rewrite the file"
                        .to_owned(),
                );
            }
            files
                .add_rows(&rows)
                .ok_or("it has no `add.path`, or another column is missing or of another type")?;
        }
        files.live.sort_by_key(|file| file.committed_ms);
        Ok(files)
    }

    /// Adds the files in these rows of a checkpoint; `None` if a column is missing or mistyped.
    fn add_rows(&mut self, rows: &RecordBatch) -> Option<()> {
        let adds = rows.column_by_name("add")?.as_struct_opt()?;
        let paths = adds.column_by_name("path")?.as_string_opt::<i32>()?;
        let sizes = adds
            .column_by_name("size")?
            .as_primitive_opt::<Int64Type>()?;
        let times = adds
            .column_by_name("modificationTime")?
            .as_primitive_opt::<Int64Type>()?;
        let tags = adds
            .column_by_name("tags")
            .and_then(|tags| tags.as_map_opt());
        for row in (0..rows.num_rows()).filter(|&row| adds.is_valid(row)) {
            self.live.push(LiveFile {
                path: paths.value(row).to_owned(),
                size: sizes.value(row) as u64,
                committed_ms: times.value(row),
                origin: tags.and_then(|tags| origin_of_tags(&tags_of(tags, row)?)),
            });
        }

        // A table from which nothing was ever removed may have no such column.
        let Some(removes) = rows.column_by_name("remove") else {
            return Some(());
        };
        let removes = removes.as_struct_opt()?;
        let paths = removes.column_by_name("path")?.as_string_opt::<i32>()?;
        let times = removes
            .column_by_name("deletionTimestamp")?
            .as_primitive_opt::<Int64Type>()?;
        let removed = (0..rows.num_rows()).filter(|&row| removes.is_valid(row));
        self.removed
            .extend(removed.map(|row| (paths.value(row).to_owned(), times.value(row))));
        Some(())
    }
}

fn tags_of(tags: &MapArray, row: usize) -> Option<HashMap<String, Option<String>>> {
    if tags.is_null(row) {
        return None;
    }
    let tags = tags.value(row);
    let names = tags.column(0).as_string_opt::<i32>()?;
    let values = tags.column(1).as_string_opt::<i32>()?;
    Some(
        names
            .iter()
            .flatten()
            .map(str::to_owned)
            .zip(values.iter().map(|value| value.map(str::to_owned)))
            .collect(),
    )
}
