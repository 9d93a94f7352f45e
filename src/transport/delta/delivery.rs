//! Adapts the queue's batches to the `Delivery` trait, through which a consumer counts messages.

use std::borrow::Cow;
use std::io::{self, Write};
use std::iter::repeat;

use crate::spec::workload::due_us;
use crate::transport::{Delivery, Head, Lost, StreamRange};
use s3mq_queue::Position;
use s3mq_queue::command::{BatchPart, LostFile, Messages, ReceivedBatch};

/// Rows of one data file.
pub(crate) enum Rows {
    OfTable(Box<ReceivedBatch>),
    OfSubscription(Messages),
}

impl Rows {
    fn part(&self) -> BatchPart<'_> {
        match self {
            Self::OfTable(batch) => batch.part(0..batch.len()),
            Self::OfSubscription(messages) => messages.part(),
        }
    }

    fn is_redelivery(&self) -> bool {
        match self {
            Self::OfTable(_) => false,
            Self::OfSubscription(messages) => messages.redeliveries > 0,
        }
    }

    /// Whether these are messages of bytes, as opposed to typed rows.
    fn has_bytes(&self) -> bool {
        self.messages().next().is_some()
    }

    /// Infers the sequence numbers of typed rows, which have no sequence column. The log records
    /// the number of the file's first row, and the other rows follow consecutively.
    fn numbers_by_log(&self) -> Option<Vec<i64>> {
        let BatchPart { batch, messages } = self.part();
        let first = batch.origin?.first_seq;
        if self.has_bytes() {
            return None;
        }
        let number = |row: u64| first.saturating_add(row) as i64;
        Some(match self {
            Self::OfTable(_) => messages.map(|row| number(row as u64)).collect(),
            Self::OfSubscription(messages) => messages
                .positions()
                .map(|position| number(position.message - batch.position.message))
                .collect(),
        })
    }
}

impl Delivery for Rows {
    const JOURNAL_COLUMNS: Option<&'static str> =
        Some(",version,file,message,redeliveries,generation");

    fn head(&self) -> Head<'_> {
        let BatchPart { batch, messages } = self.part();
        Head {
            position: batch.version,
            indexes: messages,
            stream: batch.origin.map(|origin| origin.by),
            stamps: batch.stamps.as_ref(),
            is_redelivery: self.is_redelivery(),
            retractions: batch.retractions,
            nulls: batch.nulls,
        }
    }

    fn messages(&self) -> impl Iterator<Item = &[u8]> {
        self.part().messages()
    }

    fn due_us(&self) -> Option<impl Iterator<Item = Option<i64>>> {
        let part = self.part();
        let column = part.due_us();
        if column.is_none() && self.has_bytes() {
            return None;
        }
        // If typed rows have no column of due times, yield `None` for each row.
        let due_times_us = column.into_iter().flatten().chain(repeat(None));
        Some(due_times_us.take(part.messages.len()))
    }

    fn numbers(&self) -> impl Iterator<Item = Cow<'_, [i64]>> {
        self.part()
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
        let Self::OfSubscription(messages) = self else {
            return Ok(());
        };
        let redeliveries = messages.redeliveries;
        let generation = messages.generation;
        let mut due_column = self.due_us();
        let mut payloads = self.messages();

        for position in messages.positions() {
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
