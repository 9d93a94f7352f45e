//! The messages of a table with typed columns. A caller that asks for bytes gets each row as JSON.

use std::ops::Range;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, OnceLock};

use arrow_array::{RecordBatch, UInt32Array};
use arrow_schema::DataType;
use arrow_select::take::take_record_batch;
use s3mq_rows::{Value, write_json};

/// The memory that an array takes beside its values: its struct, and the padding of its buffers.
const BYTES_PER_ARRAY: usize = 384;

/// Rows in the Arrow form of their table's schema.
#[derive(Clone, Debug)]
pub(crate) struct Rows(pub RecordBatch);

// A panic can't leave an array half changed, because arrays are immutable. The compiler doesn't see
// that through `dyn Array`.
impl UnwindSafe for Rows {}
impl RefUnwindSafe for Rows {}

impl Rows {
    /// Makes a deep copy of these rows, which doesn't keep the original buffers alive.
    pub(crate) fn copy(&self, rows: Range<usize>) -> Self {
        let indexes = UInt32Array::from_iter_values(rows.start as u32..rows.end as u32);
        // This can't fail, since a subset of the rows can't overflow an array.
        match take_record_batch(&self.0, &indexes) {
            Ok(copy) => Self(copy),
            Err(_) => Self(self.0.slice(rows.start, rows.len())),
        }
    }

    pub(crate) fn json(&self, rows: Range<usize>) -> JsonRows {
        let mut text = Vec::new();
        let mut offsets = Vec::with_capacity(rows.len() + 1);
        offsets.push(0);
        for row in rows {
            write_json(&self.0, row, &mut text);
            offsets.push(text.len());
        }
        JsonRows { text, offsets }
    }

    /// The fixed memory cost of a copy in bytes, however few rows it has.
    pub(crate) fn overhead_bytes(&self) -> usize {
        let columns = self.0.columns().iter();
        let arrays: usize = columns.map(|column| leaves(column.data_type())).sum();
        BYTES_PER_ARRAY * arrays
    }
}

/// The number of Parquet leaf columns that store a value of this type.
pub(crate) fn leaves(data_type: &DataType) -> usize {
    match data_type {
        DataType::Struct(fields) => fields.iter().map(|field| leaves(field.data_type())).sum(),
        DataType::List(element) | DataType::Map(element, _) => leaves(element.data_type()),
        _ => 1,
    }
}

/// How many leading messages, out of `count`, fit into `max_bytes`; at least one. `bytes(n)` is the
/// size of the first `n` messages.
pub(crate) fn count_within(
    count: usize,
    max_bytes: usize,
    bytes: impl Fn(usize) -> usize,
) -> usize {
    if count <= 1 || bytes(count) <= max_bytes {
        return count;
    }
    let mut fit = 1;
    let mut too_many = count;
    while fit + 1 < too_many {
        let middle = fit.midpoint(too_many);
        if bytes(middle) <= max_bytes {
            fit = middle;
        } else {
            too_many = middle;
        }
    }
    fit
}

/// The JSON of some rows, in one buffer.
#[derive(Debug)]
pub(crate) struct JsonRows {
    text: Vec<u8>,
    /// Where each row ends, after a leading 0.
    offsets: Vec<usize>,
}

impl JsonRows {
    pub(crate) fn iter(&self) -> impl Iterator<Item = &[u8]> {
        self.offsets
            .windows(2)
            .map(|ends| &self.text[ends[0]..ends[1]])
    }
}

/// One row of a shared chunk.
#[derive(Debug)]
pub(crate) struct Row {
    rows: Arc<Rows>,
    index: usize,
    json: OnceLock<Vec<u8>>,
}

impl Row {
    pub(crate) fn new(rows: Arc<Rows>, index: usize) -> Self {
        Self {
            rows,
            index,
            json: OnceLock::new(),
        }
    }

    pub(crate) fn value(&self) -> Value<'_> {
        Value::from_row(&self.rows.0, self.index)
    }

    pub(crate) fn json(&self) -> &[u8] {
        self.json.get_or_init(|| {
            let mut json = Vec::new();
            write_json(&self.rows.0, self.index, &mut json);
            json
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn as_many_messages_as_fit_are_counted_and_at_least_one() {
        let sizes = [30, 0, 10, 10, 50];
        let within = |max| count_within(sizes.len(), max, |count| sizes[..count].iter().sum());
        assert_eq!(
            [0, 30, 39, 40, 50, 99, 100].map(within),
            [1, 2, 2, 3, 4, 4, 5]
        );
        assert_eq!(count_within(0, 0, |_| 0), 0);
    }
}
