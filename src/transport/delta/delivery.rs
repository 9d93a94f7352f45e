//! Adapts the queue's batches to the `Delivery` trait, through which a consumer counts messages.

use std::borrow::Cow;
use std::io::{self, Write};
use std::iter::repeat;

use crate::spec::workload::due_us;
use crate::transport::{Delivery, Head, Lost, StreamRange};
use s3mq_queue::measure::LostFile;
use s3mq_queue::{MessageBatch, Position};

/// Rows of one data file.
pub(crate) struct Rows {
    pub(super) batch: MessageBatch,
    /// Only a subscription's deliveries go into the journal.
    is_of_subscription: bool,
}

impl Rows {
    pub(super) fn of_table(batch: MessageBatch) -> Self {
        Self {
            batch,
            is_of_subscription: false,
        }
    }

    pub(super) fn of_subscription(batch: MessageBatch) -> Self {
        Self {
            batch,
            is_of_subscription: true,
        }
    }

    /// Whether these are messages of bytes, as opposed to typed rows.
    fn has_bytes(&self) -> bool {
        self.messages().next().is_some()
    }

    /// Infers the sequence numbers of typed rows, which have no sequence column. The log records
    /// the number of the file's first row, and the other rows follow consecutively.
    fn numbers_by_log(&self) -> Option<Vec<i64>> {
        let file = self.batch.part().batch;
        let first = file.origin?.first_seq;
        if self.has_bytes() {
            return None;
        }
        let rows = self.batch.positions();
        let rows = rows.map(|position| position.message - file.position.message);
        Some(rows.map(|row| first.saturating_add(row) as i64).collect())
    }
}

impl Delivery for Rows {
    const JOURNAL_COLUMNS: Option<&'static str> =
        Some(",version,file,message,redeliveries,generation");

    fn head(&self) -> Head<'_> {
        let part = self.batch.part();
        let batch = part.batch;
        Head {
            position: batch.version,
            indexes: part.messages,
            stream: batch.origin.map(|origin| origin.by),
            stamps: batch.stamps.as_ref(),
            is_redelivery: self.batch.redeliveries() > 0,
            retractions: batch.retractions,
            nulls: batch.nulls,
        }
    }

    fn messages(&self) -> impl Iterator<Item = &[u8]> {
        self.batch.part().messages()
    }

    fn due_us(&self) -> Option<impl Iterator<Item = Option<i64>>> {
        let part = self.batch.part();
        let column = part.due_us();
        if column.is_none() && self.has_bytes() {
            return None;
        }
        // If typed rows have no column of due times, yield `None` for each row.
        let due_times_us = column.into_iter().flatten().chain(repeat(None));
        Some(due_times_us.take(part.messages.len()))
    }

    fn numbers(&self) -> impl Iterator<Item = Cow<'_, [i64]>> {
        self.batch
            .part()
            .sequences()
            .map(Cow::from)
            .chain(self.numbers_by_log().map(Cow::from))
    }

    fn write_journal(
        &self,
        mut measured_us: impl Iterator<Item = i64>,
        received_us: i64,
        raw: &mut impl Write,
    ) -> io::Result<()> {
        if !self.is_of_subscription {
            return Ok(());
        }
        let redeliveries = self.batch.redeliveries();
        let generation = self.batch.generation();
        let mut due_column = self.due_us();
        let mut payloads = self.messages();

        for position in self.batch.positions() {
            let due_us = match &mut due_column {
                Some(column) => column.next().flatten(),
                None => payloads.next().and_then(due_us),
            };
            let received_us = match due_us {
                Some(_) => measured_us.next().unwrap_or(received_us),
                None => received_us,
            };
            let due_us = due_us.map_or_else(String::new, |us| us.to_string());
            let Position {
                version,
                file,
                message,
            } = position;
            writeln!(
                raw,
                "{due_us},{received_us},{version},{file},{message},{redeliveries},{generation}"
            )?;
        }
        raw.flush()
    }
}

/// Logs the loss of a file, and converts it to the form that the consumer's ledger takes.
pub(super) fn report_loss(file: &LostFile) -> Lost {
    tracing::error!("{file}");
    let numbers = file.origin.map(|origin| {
        let end = origin.first_seq.saturating_add(origin.rows);
        StreamRange {
            stream: origin.by,
            numbers: origin.first_seq..end,
        }
    });
    Lost {
        position: file.version,
        messages: file.rows.unwrap_or(0),
        numbers,
    }
}
