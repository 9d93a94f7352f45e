//! Follows the output table and writes its events to a file.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, BufWriter, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use csv::{ReaderBuilder, Writer, WriterBuilder};
use s3mq_queue::Queue;
use tokio_util::sync::CancellationToken;

use super::{AnyError, Args};
use crate::columns::{longs, strings};
use crate::stages::{Stage, commit_us, now_us};
use crate::tables::{self, START_ANEW, UTC, numeric_id};

const HEADER: &str = "timestamp,message,time,diff\n";

/// Runs until it is told to stop and has written all events that the table has.
pub(crate) async fn run(args: &Args, stop: CancellationToken) -> Result<(), AnyError> {
    let queue = tables::open(args, &[], UTC).await?;
    let (mut file, last_version) = reopen(&args.output)
        .map_err(|error| format!("{} can't be written: {error}", args.output.display()))?;
    let mut saved_table = last_version.and(saved_table(&args.output));
    let mut consumer = tables::resume(args, &queue, last_version, saved_table).await?;
    let mut writing = Stage::new("pipeline to file", args)?;
    let mut end_to_end = Stage::new("end to end", args)?;
    let mut is_stopping = false;
    loop {
        let received = tokio::select! {
            received = tables::next(&mut consumer) => received?,
            () = stop.cancelled(), if !is_stopping => {
                is_stopping = true;
                consumer.end_at_latest().await?;
                continue;
            }
        };
        let Some(batch) = received else {
            writing.print()?;
            return end_to_end.print();
        };
        if saved_table.is_none()
            && let Some(table) = consumer.table_id().map(numeric_id)
        {
            saved_table = Some(table);
            std::fs::write(table_id_path(&args.output), table.to_string())?;
        }

        let now_us = now_us();
        let version = batch.position().version;
        let timestamps = longs(&batch, "timestamp")?;
        let messages = strings(&batch, "message")?;
        for (timestamp, message) in timestamps.values().iter().zip(&messages) {
            // The column `time` has the version. `diff` is always 1, for an insertion.
            file.serialize((timestamp, message, version, 1))?;
            end_to_end.record(timestamp * 1_000, now_us);
            if let Some(commit_us) = commit_us(&batch) {
                writing.record(commit_us, now_us);
            }
        }
        file.flush()?;
    }
}

/// The file beside `output` with the table's id. The versions in `output` are valid only for that
/// table.
fn table_id_path(output: &Path) -> PathBuf {
    output.with_added_extension("table")
}

fn saved_table(output: &Path) -> Option<i64> {
    let text = std::fs::read_to_string(table_id_path(output)).ok()?;
    text.parse().ok()
}

/// Checks that the output file can be written, and empties it if its events came from another
/// table. The returned file holds a lock that keeps other runs from writing to it.
pub(crate) async fn prepare(queue: &Queue, path: &Path) -> Result<File, AnyError> {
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

    let has_events = file.metadata()?.len() > HEADER.len() as u64;
    let saved_table = saved_table(path);
    if has_events && saved_table.is_none() {
        return Err(cannot(&format!("its events are of an unknown table; {START_ANEW}")).into());
    }
    let table_id = queue.table_id().await?;
    if saved_table != table_id.as_deref().map(numeric_id) {
        file.set_len(0)?;
    }
    Ok(file)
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
/// they are truncated, and that version is returned to be read again.
fn reopen(path: &Path) -> io::Result<(Writer<BufWriter<File>>, Option<u64>)> {
    let mut file = open(path)?;
    let (length, version) = find_last_version(&file)?;
    file.set_len(length)?;
    file.seek(SeekFrom::End(0))?;
    let mut file = BufWriter::new(file);
    if length == 0 {
        file.write_all(HEADER.as_bytes())?;
        file.flush()?;
    }
    let rows = WriterBuilder::new().has_headers(false).from_writer(file);
    Ok((rows, version))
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
