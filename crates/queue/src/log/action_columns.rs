//! Reads actions from Arrow batches, as checkpoints and delta-rs's kernel provide them.
//!
//! A batch has one struct column for each kind of action, such as `add`. Each row is one action, so
//! its other columns are null. The lookups return `None` for a column that is missing or has
//! another type.

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, Int64Array, RecordBatch, StringArray, StructArray};
use bytes::Bytes;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowReaderOptions, ParquetRecordBatchReader, ParquetRecordBatchReaderBuilder,
};

use super::entry::STORED_BY_TAG;

/// The times in a `remove` action, in Unix milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Removal {
    /// When the file left the table.
    pub removed_ms: i64,
    /// The latest time at which the file may have been stored, if the action has that tag.
    pub stored_by_ms: Option<i64>,
}

/// Reads only these columns of a checkpoint file. They are named like `add.path`.
pub(crate) fn read_checkpoint(
    file: Bytes,
    columns: &[&str],
) -> parquet::errors::Result<ParquetRecordBatchReader> {
    // The Arrow types that the writer noted are ignored, so that text is read as plain strings.
    let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
    let builder = ParquetRecordBatchReaderBuilder::try_new_with_options(file, options)?;
    let projection = ProjectionMask::columns(builder.parquet_schema(), columns.iter().copied());
    builder.with_projection(projection).build()
}

/// The column of one kind of action.
#[derive(Clone, Copy)]
pub(crate) struct ActionColumn<'a>(&'a StructArray);

impl<'a> ActionColumn<'a> {
    pub(crate) fn find(batch: &'a RecordBatch, action: &str) -> Option<Self> {
        batch.column_by_name(action)?.as_struct_opt().map(Self)
    }

    /// The indexes of the rows that hold an action of this kind.
    pub(crate) fn rows(self) -> impl Iterator<Item = usize> {
        (0..self.0.len()).filter(move |&row| self.0.is_valid(row))
    }

    /// Whether no row holds an action of this kind.
    pub(crate) fn is_empty(self) -> bool {
        self.0.null_count() == self.0.len()
    }

    pub(crate) fn field(self, name: &str) -> Option<&'a ArrayRef> {
        self.0.column_by_name(name)
    }

    pub(crate) fn strings(self, name: &str) -> Option<&'a StringArray> {
        self.field(name)?.as_string_opt()
    }

    pub(crate) fn longs(self, name: &str) -> Option<&'a Int64Array> {
        self.field(name)?.as_primitive_opt()
    }

    /// The time in an action's [`STORED_BY_TAG`].
    pub(crate) fn stored_by_ms(self, row: usize) -> Option<i64> {
        let column = self.field("tags")?.as_map_opt()?;
        if column.is_null(row) {
            return None;
        }
        let names = column.keys().as_string_opt::<i32>()?;
        let values = column.values().as_string_opt::<i32>()?;
        let offsets = column.value_offsets();
        let mut tags = offsets[row] as usize..offsets[row + 1] as usize;
        let index = tags.find(|&index| names.value(index) == STORED_BY_TAG)?;
        values.value(index).parse().ok()
    }
}

/// The row and the path of each action of this kind that has a path.
pub(crate) fn paths<'a>(batch: &'a RecordBatch, action: &str) -> Vec<(usize, &'a str)> {
    let Some(actions) = ActionColumn::find(batch, action) else {
        return Vec::new();
    };
    let Some(paths) = actions.strings("path") else {
        return Vec::new();
    };
    actions
        .rows()
        .filter(|&row| paths.is_valid(row))
        .map(|row| (row, paths.value(row)))
        .collect()
}
