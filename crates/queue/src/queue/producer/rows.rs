//! Sending rows. They go into the open batch like bytes, and are checked on their way in.

use arrow_array::RecordBatch;
use s3mq_rows::{RowBuilder, RowError, Schema, Value};

use super::admission::{PARTS, Size};
use super::{Confirmation, Error, QueueProducer};
use crate::data::batch::Batch;
use crate::data::rows::count_within;
use crate::produce::cadence::Cadence;

impl QueueProducer {
    /// The columns of the table, as they were when the producer was opened; `None` if the messages
    /// are bytes.
    pub fn schema(&self) -> Option<&Schema> {
        self.shared.rules.schema.as_ref()
    }

    /// Like [`send`](Self::send) for a row: a [`Value::Struct`], or a [`Value::Map`] with the names
    /// of columns as keys. A row that doesn't fit the [schema](Self::schema) fails with
    /// [`ErrorKind::Invalid`](crate::ErrorKind::Invalid), and the producer goes on.
    ///
    /// ```no_run
    /// # async fn f(producer: s3mq_queue::QueueProducer) -> Result<(), s3mq_queue::Error> {
    /// use s3mq_queue::rows::Value;
    ///
    /// let row = Value::Struct(vec![
    ///     ("customer".into(), Value::Text("ann".into())),
    ///     ("cents".into(), Value::Integer(1250)),
    /// ]);
    /// producer.send_row(&row).await?;
    /// # Ok(()) }
    /// ```
    pub async fn send_row(&self, row: &Value<'_>) -> Result<Confirmation, Error> {
        if self.schema().is_none() {
            return Err(self.no_rows_error());
        }
        let size = Size {
            count: 1,
            ..Size::default()
        };
        let push = |rows: &mut RowBuilder| rows.push(row).map_err(Error::from);
        self.admit_rows(size, push).await
    }

    /// Like [`send_row`](Self::send_row) for a copy of these rows, which are committed together or
    /// not at all. Columns are matched by name, and converted if every value fits.
    ///
    /// ```no_run
    /// # async fn f(producer: s3mq_queue::QueueProducer)
    /// # -> Result<(), Box<dyn std::error::Error>> {
    /// use std::sync::Arc;
    /// use s3mq_queue::arrow_array::{ArrayRef, RecordBatch, StringArray};
    ///
    /// let customers: ArrayRef = Arc::new(StringArray::from(vec!["ann", "bob"]));
    /// let rows = RecordBatch::try_from_iter([("customer", customers)])?;
    /// producer.send_rows(&rows).await?;
    /// # Ok(()) }
    /// ```
    pub async fn send_rows(&self, rows: &RecordBatch) -> Result<Confirmation, Error> {
        let conformed = self
            .conform(|schema| schema.conform_frame_within(rows, Self::MAX_SEND_BYTES))
            .await?;
        self.send_conformed(&conformed).await
    }

    /// Like [`send_some`](Self::send_some) for rows: sends some rows from the front, and returns
    /// how many.
    pub async fn send_some_rows(&self, rows: &RecordBatch) -> Result<(usize, Confirmation), Error> {
        let max_bytes = self.shared.rules.max_batch_bytes / PARTS;
        let most = rows.num_rows().min(Cadence::MAX_BATCH_MESSAGES / PARTS);
        let rows = rows.slice(0, most);
        let first = self
            .conform(|schema| schema.conform_first_rows(&rows, max_bytes, Self::MAX_SEND_BYTES))
            .await?;
        let count = count_within(first.num_rows(), max_bytes, |count| {
            s3mq_rows::bytes(&first, 0..count)
        });
        let confirmation = self.send_conformed(&first.slice(0, count)).await?;
        Ok((count, confirmation))
    }

    /// Sends the first JSON rows, until they fill `1 / PARTS` of a batch, and returns how many were
    /// sent. The size is measured after parsing, since a row with many nulls is far larger than its
    /// JSON.
    pub(super) async fn send_some_json<'a>(
        &self,
        messages: impl Iterator<Item = (Option<&'a str>, &'a [u8])> + Clone,
    ) -> Result<(usize, Confirmation), Error> {
        let count = messages.clone().count();
        let bytes = messages
            .clone()
            .map(|(_, json)| json.len() + self.shared.row_bytes)
            .sum();
        let part_bytes = self.shared.rules.max_batch_bytes / PARTS;

        let mut sent = 0;
        let pushed = &mut sent;
        let push = move |rows: &mut RowBuilder| {
            for (index, (_, json)) in messages.clone().enumerate() {
                rows.push_json(json)
                    .map_err(|error| Error::from(error).at_row(index, count))?;
                *pushed = index + 1;
                let pushed_bytes = Self::MAX_SEND_BYTES - rows.room();
                if pushed_bytes > part_bytes {
                    break;
                }
            }
            Ok(())
        };
        let size = Size {
            count,
            bytes,
            key_bytes: 0,
        };
        let confirmation = self.admit_rows(size, push).await?;
        Ok((sent, confirmation))
    }

    async fn send_conformed(&self, conformed: &RecordBatch) -> Result<Confirmation, Error> {
        let count = conformed.num_rows();
        let size = Size {
            count,
            bytes: s3mq_rows::bytes(conformed, 0..count),
            key_bytes: 0,
        };
        let push = |rows: &mut RowBuilder| rows.append(conformed).map_err(Error::from);
        self.admit_rows(size, push).await
    }

    /// Calls `convert` with the current schema. If the rows don't fit, retries with the table's
    /// newer schema, if there is one.
    async fn conform(
        &self,
        convert: impl Fn(&Schema) -> Result<RecordBatch, RowError>,
    ) -> Result<RecordBatch, Error> {
        let mut schema = self.current_schema().ok_or_else(|| self.no_rows_error())?;
        loop {
            match convert(&schema) {
                Ok(conformed) => return Ok(conformed),
                Err(refusal) => {
                    schema = self.newer_schema(&schema, &refusal).await.ok_or(refusal)?
                }
            }
        }
    }

    /// Waits for room, and calls `push` to add up to `MAX_SEND_BYTES` of rows to the open batch. If
    /// `push` fails, its rows are removed again. It is then retried if the table has a newer
    /// schema.
    pub(super) async fn admit_rows(
        &self,
        size: Size,
        mut push: impl FnMut(&mut RowBuilder) -> Result<(), Error>,
    ) -> Result<Confirmation, Error> {
        loop {
            let mut refused_by = None;
            let push_whole = |batch: &mut Batch| {
                let rows = batch.rows_mut().ok_or_else(|| self.no_rows_error())?;
                let count = rows.len();
                rows.set_room(Self::MAX_SEND_BYTES);
                let pushed = push(rows);
                if pushed.is_err() {
                    rows.truncate(count);
                    refused_by = Some(rows.schema().clone());
                }
                pushed
            };
            let error = match self.admit(size, push_whole).await {
                Ok(confirmation) => return Ok(confirmation),
                Err(error) => error,
            };

            let refusal = std::error::Error::source(&error)
                .and_then(|source| source.downcast_ref::<RowError>());
            let (Some(used), Some(refusal)) = (&refused_by, refusal) else {
                return Err(error);
            };
            if self.newer_schema(used, refusal).await.is_none() {
                return Err(error);
            }
        }
    }

    fn no_rows_error(&self) -> Error {
        let place = self.shared.rules.lake.describe();
        Error::invalid(format!(
            "the messages of {place} are bytes; rows need a table that was created with a schema"
        ))
    }
}

/// Adds `count` rows from their JSON.
pub(super) fn push_json<'a>(
    rows: &mut RowBuilder,
    count: usize,
    lines: impl Iterator<Item = &'a [u8]>,
) -> Result<(), Error> {
    for (index, line) in lines.enumerate() {
        rows.push_json(line)
            .map_err(|error| Error::from(error).at_row(index, count))?;
    }
    Ok(())
}
