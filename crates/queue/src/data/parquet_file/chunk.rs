//! Decoded messages, as Arrow arrays.

use std::ops::Range;

use arrow_array::cast::AsArray;
use arrow_array::{
    Array, ArrayRef, BooleanArray, Int64Array, RecordBatch, StringArray, UInt32Array,
};
use arrow_schema::ArrowError;
use arrow_select::filter::filter;
use arrow_select::take::take;

use super::byte_messages::ByteMessages;
use crate::data::rows::Rows;

/// Some messages of a data file. They have sequence numbers and due times if the file has those
/// columns, and keys if the reader also asked for them.
#[derive(Clone, Debug)]
pub(crate) struct Chunk {
    pub data: Data,
    pub key: Option<StringArray>,
    pub seq: Option<Int64Array>,
    pub due_us: Option<Int64Array>,
    /// A struct of the columns [`DEAD_LETTER`](crate::data::columns::DEAD_LETTER).
    pub dead_letter: Option<ArrayRef>,
}

/// The contents of some messages.
#[derive(Clone, Debug)]
pub(crate) enum Data {
    Bytes(ByteMessages),
    Rows(Rows),
}

impl Chunk {
    pub(crate) fn new(data: Data, key: Option<StringArray>) -> Self {
        Self {
            data,
            key,
            seq: None,
            due_us: None,
            dead_letter: None,
        }
    }

    pub(crate) fn len(&self) -> usize {
        match &self.data {
            Data::Bytes(data) => data.values.len(),
            Data::Rows(rows) => rows.0.num_rows(),
        }
    }

    /// The messages, unless they are rows.
    pub(crate) fn bytes(&self) -> Option<&ByteMessages> {
        match &self.data {
            Data::Bytes(data) => Some(data),
            Data::Rows(_) => None,
        }
    }

    /// The size of some of the messages in bytes, without their keys.
    pub(crate) fn size(&self, messages: Range<usize>) -> usize {
        match &self.data {
            Data::Bytes(data) => data.size(messages),
            Data::Rows(rows) => s3mq_rows::bytes(&rows.0, messages),
        }
    }

    /// Keeps the messages for which `rows` is true.
    pub(crate) fn keep(self, rows: &BooleanArray) -> Result<Self, ArrowError> {
        if rows.false_count() == 0 {
            return Ok(self);
        }
        self.map_columns(|column| filter(column, rows))
    }

    /// Makes a deep copy of these rows, which doesn't keep the original buffers alive.
    pub(crate) fn copy(&self, rows: Range<usize>) -> Result<Self, ArrowError> {
        let rows = UInt32Array::from_iter_values(rows.start as u32..rows.end as u32);
        self.map_columns(|column| take(column, &rows, None))
    }

    /// Makes a chunk from the result of `select` for each column. `select` must keep the types.
    fn map_columns(
        &self,
        select: impl Fn(&dyn Array) -> Result<ArrayRef, ArrowError>,
    ) -> Result<Self, ArrowError> {
        let data = match &self.data {
            Data::Bytes(data) => Data::Bytes(ByteMessages {
                values: select(&data.values)?.as_binary().clone(),
                prefix_bytes: data.prefix_bytes,
            }),
            Data::Rows(Rows(rows)) => {
                let mut columns = Vec::with_capacity(rows.num_columns());
                for column in rows.columns() {
                    columns.push(select(column)?);
                }
                Data::Rows(Rows(RecordBatch::try_new(rows.schema(), columns)?))
            }
        };

        let mut chunk = Self::new(data, None);
        if let Some(key) = &self.key {
            chunk.key = Some(select(key)?.as_string().clone());
        }
        if let Some(dead_letter) = self.dead_letter.as_deref() {
            chunk.dead_letter = Some(select(dead_letter)?);
        }
        if let Some(seq) = &self.seq {
            chunk.seq = Some(select(seq)?.as_primitive().clone());
        }
        if let Some(due_us) = &self.due_us {
            chunk.due_us = Some(select(due_us)?.as_primitive().clone());
        }
        Ok(chunk)
    }
}
