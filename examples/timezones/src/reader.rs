//! Follows the output table and writes its events to a file.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, BufWriter, Read, Seek, SeekFrom, Write};
use std::path::Path;

use csv::{ReaderBuilder, Writer, WriterBuilder};
use s3mq_queue::{Consumer, ConsumerOptions, Lake, Received, Start};
use tokio_util::sync::CancellationToken;

use super::{AnyError, Args};
use crate::columns::{longs, strings};
use crate::event::Event;
use crate::stages::{Stage, now_us};
use crate::tables::{Tables, UTC, Variables, numeric_table_id, resume};

const HEADER: &str = "timestamp,message,time,diff\n";

/// Runs until it is told to stop and has written all events that the table has.
pub(crate) async fn run(args: &Args, stop: CancellationToken) -> Result<(), AnyError> {
    let table = Tables::connect(args, &Variables::new()).await?.table(UTC)?;
    let (mut file, start) = reopen(&args.output)
        .map_err(|error| format!("{} can't be written: {error}", args.output.display()))?;
    // A sidecar file stores the table's id, since the versions in the output file are valid only
    // for that table.
    let table_id_path = args.output.with_added_extension("table");
    let mut saved = std::fs::read_to_string(&table_id_path)
        .ok()
        .and_then(|number| number.parse().ok());
    if start == Start::Earliest {
        saved = None;
    }
    let mut consumer = resume(args, &table, start, saved).await?;
    let mut writing = Stage::new("pipeline to file", args)?;
    let mut end_to_end = Stage::new("end to end", args)?;
    let mut is_stopping = false;
    loop {
        let received = tokio::select! {
            received = consumer.next_or_nothing() => received?,
            () = stop.cancelled(), if !is_stopping => {
                is_stopping = true;
                consumer.ask();
                continue;
            }
        };
        match received {
            Some(Received::Batch(batch)) => {
                if let (None, Some(number)) = (saved, numeric_table_id(&table)) {
                    saved = Some(number);
                    std::fs::write(&table_id_path, number.to_string())?;
                }
                let now_us = now_us();
                let timestamps = longs(&batch, "timestamp")?;
                let messages = strings(&batch, "message")?;
                for (timestamp, message) in timestamps.values().iter().zip(&messages) {
                    // The column `time` has the version. `diff` is always 1, for an insertion.
                    file.serialize((timestamp, message, batch.version, 1))?;
                    end_to_end.record(timestamp * 1_000, now_us);
                    if let Some(stamps) = &batch.stamps {
                        writing.record(stamps.producer.sealed_us, now_us);
                    }
                }
                file.flush()?;
            }
            Some(Received::Lost(lost)) => return Err(format!("events are lost: {lost}").into()),
            Some(Received::End(_)) => {}
            None if is_stopping => break,
            None => {}
        }
    }
    writing.print()?;
    end_to_end.print()
}

/// Checks that the output file can be written, and empties it if its events came from another
/// table. The returned file holds a lock that keeps other runs from writing to it.
pub(crate) async fn prepare(table: &Lake, path: &Path) -> Result<File, AnyError> {
    let cannot = |problem: &str| format!("{} can't be written: {problem}", path.display());
    let file = open(path).map_err(|error| cannot(&error.to_string()))?;
    let is_file = file.metadata()?.is_file();
    let mut head = Vec::new();
    if is_file {
        (&file).take(HEADER.len() as u64).read_to_end(&mut head)?;
    }
    if !is_file || !HEADER.as_bytes().starts_with(&head) {
        return Err(cannot("something else is there, which would be lost").into());
    }
    file.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => cannot("another run writes to it"),
        TryLockError::Error(error) => cannot(&error.to_string()),
    })?;
    let mut rows = ReaderBuilder::new().has_headers(false).from_reader(&file);
    let first = rows
        .deserialize::<(i64, String, u64, i64)>()
        .next()
        .and_then(Result::ok);
    let mut consumer = Consumer::open(table, ConsumerOptions::default()).await?;
    if consumer.missing_history().is_some() {
        // The table's first event may have been cleaned from the log, so it can't be compared. Keep
        // the file as it is.
        return Ok(file);
    }
    let in_table = first_event(&mut consumer).await?;
    let first = first.map(|(timestamp, message, ..)| Event { timestamp, message });
    if first.is_none() || first != in_table {
        file.set_len(0)?;
    }
    Ok(file)
}

/// The first event that a consumer gets; `None` if its table has none.
async fn first_event(consumer: &mut Consumer) -> Result<Option<Event>, AnyError> {
    consumer.ask();
    while let Some(received) = consumer.next_or_nothing().await? {
        if let Received::Batch(batch) = received {
            let timestamps = longs(&batch, "timestamp")?;
            let messages = strings(&batch, "message")?;
            return Ok(Some(Event {
                timestamp: timestamps.value(0),
                message: messages.value(0).to_owned(),
            }));
        }
    }
    Ok(None)
}

fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)
}

/// Opens the output file for appending. The rows of its last table version may be incomplete, so
/// they are truncated, and the returned [`Start`] reads that version again.
fn reopen(path: &Path) -> io::Result<(Writer<BufWriter<File>>, Start)> {
    let mut file = open(path)?;
    let (length, version) = find_last_version(&file)?;
    file.set_len(length)?;
    file.seek(SeekFrom::End(0))?;
    let mut file = BufWriter::new(file);
    if length == 0 {
        file.write_all(HEADER.as_bytes())?;
        file.flush()?;
    }
    let start = version.map_or(Start::Earliest, Start::Version);
    Ok((
        WriterBuilder::new().has_headers(false).from_writer(file),
        start,
    ))
}

/// Where a row begins in the file, and its version. The header has no version.
#[derive(Clone, Copy, Default)]
struct RowStart {
    begins_at: u64,
    version: Option<u64>,
}

/// Returns the byte offset at which the rows of the file's last table version begin, and that
/// version.
fn find_last_version(file: impl Read) -> io::Result<(u64, Option<u64>)> {
    let mut rows = ReaderBuilder::new()
        .has_headers(false)
        .flexible(true)
        .from_reader(file);
    let mut row = csv::StringRecord::new();
    let mut last_version = RowStart::default();
    // A crash may have cut off the last row anywhere. A row is complete if another one follows.
    let mut previous_row: Option<RowStart> = None;
    loop {
        let begins_at = rows.position().byte();
        if !matches!(rows.read_record(&mut row), Ok(true)) {
            return Ok((last_version.begins_at, last_version.version));
        }
        if let Some(complete_row) = previous_row
            && complete_row.version != last_version.version
        {
            last_version = complete_row;
        }
        let version = row.get(2).and_then(|time| time.parse().ok());
        previous_row = Some(RowStart { begins_at, version });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kept(rows: &str) -> (String, Option<u64>) {
        let whole = format!("{HEADER}{rows}");
        let (length, version) = find_last_version(whole.as_bytes()).unwrap();
        (
            whole[..length as usize]
                .trim_start_matches(HEADER)
                .to_owned(),
            version,
        )
    }

    #[test]
    fn the_last_version_is_written_again() {
        assert_eq!(
            kept("1,a,4,1\n2,b,4,1\n3,c,7,1\n4,d,7,1\n"),
            ("1,a,4,1\n2,b,4,1\n".to_owned(), Some(7))
        );
    }

    #[test]
    fn a_row_that_was_cut_off_says_nothing() {
        // The version was 71.
        assert_eq!(
            kept("1,a,4,1\n2,b,12,1\n3,c,7"),
            ("1,a,4,1\n".to_owned(), Some(12))
        );
        assert_eq!(
            kept("1,a,4,1\n2,b,12,1\n3,\"c\n"),
            ("1,a,4,1\n".to_owned(), Some(12))
        );
        assert_eq!(find_last_version("timest".as_bytes()).unwrap(), (0, None));
        assert_eq!(find_last_version("".as_bytes()).unwrap(), (0, None));
    }
}
