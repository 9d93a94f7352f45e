//! The queue's batches as a consumer counts them.

use std::borrow::Cow;
use std::io::{self, Write};
use std::iter::repeat;

use crate::model::workload::due_us;
use crate::transport::{Delivery, Head, Lost};
use s3mq_queue::{BatchPart, LostFile, Messages, Position, ReceivedBatch};

/// Rows of one data file.
pub(crate) enum Rows {
    OfTable(ReceivedBatch),
    OfSubscription(Messages),
}

impl Rows {
    fn part(&self) -> BatchPart<'_> {
        match self {
            Self::OfTable(batch) => batch.part(0..batch.len()),
            Self::OfSubscription(messages) => messages.part(),
        }
    }

    fn has_bytes(&self) -> bool {
        self.messages().next().is_some()
    }

    /// The sequence numbers of typed rows, which have no column for them. The log has the number of
    /// a file's first row.
    fn numbers_by_log(&self) -> Option<Vec<i64>> {
        let BatchPart { batch, messages } = self.part();
        let first = batch.origin.filter(|_| !self.has_bytes())?.first_seq;
        let number = |row: u64| first.saturating_add(row) as i64;
        Some(match self {
            Self::OfTable(_) => messages.map(|row| number(row as u64)).collect(),
            Self::OfSubscription(messages) => messages
                .positions()
                .map(|place| number(place.message - batch.position.message))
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
            is_redelivery: matches!(self, Self::OfSubscription(messages) if messages.redeliveries > 0),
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
        (column.is_some() || !self.has_bytes()).then(|| {
            column
                .into_iter()
                .flatten()
                .chain(repeat(None))
                .take(part.messages.len())
        })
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
        let (mut beside, mut texts) = (self.due_us(), self.messages());
        for place in messages.positions() {
            let due_us = match &mut beside {
                Some(due_us) => due_us.next().flatten(),
                None => texts.next().and_then(due_us),
            };
            let received_us = due_us
                .and_then(|_| measured_us.next())
                .unwrap_or(received_us);
            let due_us = due_us.map_or_else(String::new, |us| us.to_string());
            let Position {
                version,
                file,
                message,
            } = place;
            let (redeliveries, generation) = (messages.redeliveries, messages.generation);
            writeln!(
                raw,
                "{due_us},{received_us},{version},{file},{message},{redeliveries},{generation}"
            )?;
        }
        raw.flush()
    }
}

/// Logs the loss of a file, and returns it for the ledger.
pub(super) fn lose(file: &LostFile) -> Lost {
    tracing::error!("{file}");
    let numbers = file.origin.map(|origin| {
        (
            origin.by,
            origin.first_seq..origin.first_seq.saturating_add(origin.rows),
        )
    });
    Lost {
        position: file.version,
        messages: file.rows.unwrap_or(0),
        numbers,
    }
}
