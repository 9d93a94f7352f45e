//! Splits a stream of bytes into records.

mod guesses;
mod rows;

use std::io;

use clap::ValueEnum;
use memchr::{memchr, memrchr, memrchr2};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::guesses::Guesses;
use self::rows::RowState;
use super::invalid;
use super::line_shapes::LineDoubt;

/// How records are delimited.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PayloadFormat {
    /// One record per line, without its LF or CRLF; blank lines are skipped
    #[default]
    Lines,
    /// One record per row of CSV, with commas, semicolons or tabs; a quoted field may have line
    /// breaks. `send` sends the header too, and a payload file leaves it out
    Csv,
    /// Binary records, each preceded by its length in four bytes, big-endian
    #[value(alias = "length_prefixed")]
    LengthPrefixed,
}

const LENGTH_BYTES: usize = size_of::<u32>();
const PREFIX_HINT: &str = "does each record begin with its length in four bytes, big-endian?";

/// Whether more input may follow a buffer.
#[derive(Clone, Copy, PartialEq)]
enum FollowedBy {
    MoreInput,
    Nothing,
}

/// Splits a stream that arrives in chunks of any size. It buffers at most one chunk and one record.
#[derive(Debug)]
pub(crate) struct Splitter {
    format: PayloadFormat,
    max_bytes: usize,
    /// The word for a record in error messages.
    noun: &'static str,
    /// The beginning of a record whose end hasn't come yet. After an error, it is all input from the
    /// refused record on.
    pending: Vec<u8>,
    /// The number of records that have been split off so far.
    records: u64,
    blank_lines: u64,
    /// The number of the line at which the next record begins. Binary records count as lines.
    next_number: u64,
    /// The number of each record of the latest chunk.
    recent_numbers: Vec<u64>,
    guesses: Guesses,
    rows: RowState,
}

impl Splitter {
    /// A splitter for records of at most `max_bytes`.
    pub(crate) fn new(format: PayloadFormat, max_bytes: usize) -> Self {
        Self {
            format,
            max_bytes,
            noun: match format {
                PayloadFormat::Lines | PayloadFormat::Csv => "line",
                PayloadFormat::LengthPrefixed => "record",
            },
            pending: Vec::new(),
            records: 0,
            blank_lines: 0,
            next_number: 1,
            recent_numbers: Vec::new(),
            guesses: Guesses::default(),
            rows: RowState::default(),
        }
    }

    /// Declares that lines begin with a key, so that the delimiter after the key isn't mistaken for
    /// a sign of CSV.
    pub(crate) fn expect_keys(&mut self) {
        self.guesses.has_keys = true;
    }

    /// How many blank lines were skipped.
    pub(crate) fn blank_lines(&self) -> u64 {
        self.blank_lines
    }

    /// How many records were split off.
    pub(crate) fn records(&self) -> u64 {
        self.records
    }

    /// Describes the position of the latest chunk's record with this index, such as "line 7".
    pub(crate) fn place(&self, index: usize) -> String {
        format!("{} {}", self.noun, self.number(index))
    }

    /// The line or record number that [`Self::place`] shows. It counts from 1, and includes blank
    /// lines.
    pub(crate) fn number(&self, index: usize) -> u64 {
        self.recent_numbers[index]
    }

    /// Declares that the lines were made from a file's records, so that errors don't call them
    /// lines.
    pub(crate) fn count_records_instead_of_lines(&mut self) {
        self.noun = "record";
    }

    /// Accepts a first line that looks like a truncated JSON object. By default, such input is
    /// refused as pretty-printed JSON.
    pub(crate) fn allow_cut_first_line(&mut self) {
        self.guesses.allows_cut_first_line = true;
    }

    /// Whether the stream so far ends within a record.
    pub(crate) fn is_within_a_record(&self) -> bool {
        !self.pending.is_empty()
    }

    /// The input that wasn't split off, followed by `more`, up to the end of its last whole record.
    /// `has_ended` says that no input follows. Nothing is checked, so this works after an error.
    pub(crate) fn into_rest(self, more: &[u8], has_ended: bool) -> Vec<u8> {
        let mut rest = self.pending;
        rest.extend_from_slice(more);
        let whole_bytes = match self.format {
            PayloadFormat::LengthPrefixed => whole_length_prefixed(&rest, self.max_bytes),
            _ if has_ended => rest.len(),
            PayloadFormat::Lines => memrchr(b'\n', &rest).map_or(0, |last| last + 1),
            // A row may go on after a line break. Its quotes can't be trusted here, and sending the
            // rest refuses a quote that stays open.
            PayloadFormat::Csv => memrchr2(b'\n', b'\r', &rest).map_or(0, |last| last + 1),
        };
        rest.truncate(whole_bytes);
        rest
    }

    /// Calls `take` with each record that ends in `chunk`. An empty chunk marks the end of the
    /// stream. An error message from `take` must complete the sentence "line 7 ...". A line that is
    /// in doubt is an error too.
    pub(crate) fn feed(
        &mut self,
        chunk: &[u8],
        mut take: impl FnMut(&[u8]) -> Result<(), String>,
    ) -> io::Result<()> {
        self.feed_borrowed(chunk, &mut Vec::new(), |record, doubt| match doubt {
            Some(doubt) => Err(doubt.to_string()),
            None => take(record),
        })
    }

    /// Like [`Self::feed`], for a caller that keeps the records. They are parts of `chunk`, except
    /// that a record which began in an earlier chunk is put into `joined`. The caller also decides
    /// what becomes of a line that is in doubt.
    pub(crate) fn feed_borrowed<'a>(
        &mut self,
        chunk: &'a [u8],
        joined: &'a mut Vec<u8>,
        mut take: impl FnMut(&'a [u8], Option<LineDoubt>) -> Result<(), String>,
    ) -> io::Result<()> {
        self.recent_numbers.clear();
        let end = self.end_of_pending(chunk);
        let (head, mut rest) = chunk.split_at(end.unwrap_or(chunk.len()));
        let mut record = std::mem::take(&mut self.pending);
        record.extend_from_slice(head);

        if end.is_none() {
            // An endless record must not fill the memory.
            let checked = self.check_unfinished(&record);
            self.pending = record;
            return checked.map_err(|problem| self.error_in_next_record(&problem));
        }

        *joined = record;
        let mut joined = joined.as_slice();
        let mut result = self.take_records(&mut joined, FollowedBy::Nothing, &mut take);
        if result.is_ok() {
            result = self.take_records(&mut rest, FollowedBy::MoreInput, &mut take);
        }
        self.pending = [joined, rest].concat();
        result
    }

    /// How many bytes of `chunk` belong to the pending record; `None` if it goes on after the chunk.
    fn end_of_pending(&mut self, chunk: &[u8]) -> Option<usize> {
        if self.pending.is_empty() || chunk.is_empty() {
            return Some(0);
        }
        match self.format {
            PayloadFormat::Lines => Some(memchr(b'\n', chunk)? + 1),
            PayloadFormat::Csv => Some(self.rows.pending.find_end(chunk)? + 1),
            PayloadFormat::LengthPrefixed => {
                let record = self.pending.iter().chain(chunk);
                let prefix: Vec<u8> = record.copied().take(LENGTH_BYTES).collect();
                let length = u32::from_be_bytes(prefix.try_into().ok()?) as usize;
                let missing = LENGTH_BYTES + length - self.pending.len();
                (missing <= chunk.len()).then_some(missing)
            }
        }
    }

    /// Passes each complete record of `rest` to `take`, and removes it from `rest`. An error includes
    /// the number of the record that caused it.
    fn take_records<'a>(
        &mut self,
        rest: &mut &'a [u8],
        followed_by: FollowedBy,
        take: &mut impl FnMut(&'a [u8], Option<LineDoubt>) -> Result<(), String>,
    ) -> io::Result<()> {
        let result = match self.format {
            PayloadFormat::Lines => self.take_lines(rest, followed_by, take),
            PayloadFormat::Csv => self.take_rows(rest, followed_by, take),
            PayloadFormat::LengthPrefixed => self.take_length_prefixed(rest, followed_by, take),
        };
        result.map_err(|problem| self.error_in_next_record(&problem))
    }

    /// Completes `problem` to a sentence about the first record that hasn't been split off.
    fn error_in_next_record(&self, problem: &str) -> io::Error {
        let number = self.next_number;
        invalid(format!("{} {number} {problem}", self.noun))
    }

    /// Counts a record of one line that was split off.
    #[inline]
    fn count_record(&mut self) {
        self.recent_numbers.push(self.next_number);
        self.next_number += 1;
        self.records += 1;
    }

    fn count_blank_line(&mut self) {
        self.next_number += 1;
        self.blank_lines += 1;
    }

    /// Refuses the beginning of a record if it shows that the record is too long.
    fn check_unfinished(&mut self, beginning: &[u8]) -> Result<(), String> {
        match self.format {
            PayloadFormat::Lines => self.check_line_length(without_line_ending(beginning))?,
            PayloadFormat::Csv => {
                if beginning.len() > self.max_bytes {
                    return Err(self.refuse_long_row(beginning));
                }
            }
            PayloadFormat::LengthPrefixed => {
                if let Some(prefix) = beginning.first_chunk() {
                    self.checked_length(prefix)?;
                }
            }
        }
        Ok(())
    }

    /// Refuses a line that is too long for a message.
    #[inline]
    fn check_line_length(&self, line: &[u8]) -> Result<(), String> {
        if line.len() > self.max_bytes {
            return Err(format!(
                "is longer than a message may be, {} bytes",
                self.max_bytes
            ));
        }
        Ok(())
    }

    /// The length that a record's prefix gives, unless it is too long for a message.
    #[inline]
    fn checked_length(&self, prefix: &[u8; LENGTH_BYTES]) -> Result<usize, String> {
        let length = u32::from_be_bytes(*prefix) as usize;
        if length > self.max_bytes {
            return Err(format!(
                "has {length} bytes, and a message may have {} at most; {PREFIX_HINT}",
                self.max_bytes
            ));
        }
        Ok(length)
    }

    /// [`Self::take_records`] for lines.
    fn take_lines<'a>(
        &mut self,
        rest: &mut &'a [u8],
        followed_by: FollowedBy,
        take: &mut impl FnMut(&'a [u8], Option<LineDoubt>) -> Result<(), String>,
    ) -> Result<(), String> {
        while !rest.is_empty() {
            let end = match memchr(b'\n', rest) {
                Some(line_feed) => line_feed + 1,
                None => rest.len(),
            };
            let (raw_line, after_line) = rest.split_at(end);
            let has_line_feed = raw_line.ends_with(b"\n");
            let line = without_line_ending(raw_line);
            self.check_line_length(line)?;
            if !has_line_feed && followed_by == FollowedBy::MoreInput {
                break;
            }

            if line.iter().all(u8::is_ascii_whitespace) {
                self.count_blank_line();
            } else {
                let doubt = self.guesses.doubt_about_line(line, has_line_feed)?;
                take(line, doubt)?;
                if doubt.is_none() {
                    self.guesses.warn_of_line(line, self.next_number);
                }
                self.count_record();
            }
            *rest = after_line;
        }
        Ok(())
    }

    /// [`Self::take_records`] for length-prefixed records.
    fn take_length_prefixed<'a>(
        &mut self,
        rest: &mut &'a [u8],
        followed_by: FollowedBy,
        take: &mut impl FnMut(&'a [u8], Option<LineDoubt>) -> Result<(), String>,
    ) -> Result<(), String> {
        while let Some((prefix, after_prefix)) = rest.split_first_chunk::<LENGTH_BYTES>() {
            let length = self.checked_length(prefix)?;
            let Some((record, after_record)) = after_prefix.split_at_checked(length) else {
                break;
            };
            take(record, None)?;
            self.count_record();
            *rest = after_record;
        }

        if followed_by == FollowedBy::Nothing && !rest.is_empty() {
            return Err(format!("is cut off; {PREFIX_HINT}"));
        }
        Ok(())
    }
}

/// How many bytes of `input` precede a length-prefixed record that is cut off. After a length that
/// can't be right, no record's end is known, so everything counts.
fn whole_length_prefixed(input: &[u8], max_bytes: usize) -> usize {
    let mut rest = input;
    while let Some((prefix, after_prefix)) = rest.split_first_chunk::<LENGTH_BYTES>() {
        let length = u32::from_be_bytes(*prefix) as usize;
        if length > max_bytes {
            return input.len();
        }
        let Some(after_record) = after_prefix.get(length..) else {
            break;
        };
        rest = after_record;
    }
    input.len() - rest.len()
}

/// A line without its LF or CRLF.
#[inline]
fn without_line_ending(raw_line: &[u8]) -> &[u8] {
    let line = raw_line.trim_suffix(b"\n");
    line.trim_suffix(b"\r")
}

#[cfg(test)]
mod tests {
    use super::*;
    use PayloadFormat::{Csv, LengthPrefixed, Lines};
    use proptest::prelude::*;

    fn split(
        stream: &[u8],
        format: PayloadFormat,
        chunk_bytes: usize,
    ) -> Result<Vec<Vec<u8>>, String> {
        split_with(Splitter::new(format, 5), stream, chunk_bytes)
    }

    fn split_with(
        mut splitter: Splitter,
        stream: &[u8],
        chunk_bytes: usize,
    ) -> Result<Vec<Vec<u8>>, String> {
        let mut records = Vec::new();
        let end_of_stream: &[u8] = &[];
        for chunk in stream.chunks(chunk_bytes).chain([end_of_stream]) {
            let result = splitter.feed(chunk, |record| {
                records.push(record.to_vec());
                Ok(())
            });
            result.map_err(|error| error.to_string())?;
        }
        Ok(records)
    }

    #[test]
    fn the_rest_ends_with_its_last_whole_record() {
        for (format, input, whole) in [
            (PayloadFormat::Lines, "a\nb\rc", "a\n"),
            (PayloadFormat::Csv, "a\rb\rc", "a\rb\r"),
            (
                PayloadFormat::LengthPrefixed,
                "\0\0\0\x01a\0\0\0\x02b",
                "\0\0\0\x01a",
            ),
        ] {
            let rest = Splitter::new(format, 100).into_rest(input.as_bytes(), false);
            assert_eq!(rest, whole.as_bytes());
        }
    }

    #[test]
    fn line_endings_and_blank_lines_are_no_part_of_a_record() {
        let records = split(b"\na\r\n \t\r\n \xff\rb \r\nd", Lines, 3).unwrap();
        assert_eq!(records, [b"a".as_slice(), b" \xff\rb ", b"d"]);
    }

    #[test]
    fn lines_that_only_begin_like_json_are_records() {
        for line in ["[1] a", "[I] a", "{a},", "[1,2]", "{\"a"] {
            assert_eq!(split(line.as_bytes(), Lines, 3).unwrap(), [line.as_bytes()]);
        }
    }

    #[test]
    fn records_with_a_length_are_kept_as_they_are() {
        let stream = b"\0\0\0\x02a\n\0\0\0\0\0\0\0\x01b";
        assert_eq!(
            split(stream, LengthPrefixed, 3).unwrap(),
            [b"a\n".as_slice(), b"", b"b"]
        );
        for end in [1, 3, 5, 8, 11, 14] {
            assert!(
                split(&stream[..end], LengthPrefixed, 3)
                    .unwrap_err()
                    .contains("is cut off"),
                "{end}"
            );
        }
    }

    #[test]
    fn a_record_that_is_too_long_is_refused_before_it_ends() {
        for (format, words) in [
            (Lines, "line 1 is longer than a message may be, 5 bytes"),
            (Csv, "line 1 begins a row that is longer"),
            (LengthPrefixed, "a message may have 5 at most"),
        ] {
            let mut splitter = Splitter::new(format, 5);
            splitter.feed(b"123", |_| Ok(())).unwrap();

            let error = splitter.feed(b"456", |_| Ok(())).unwrap_err();

            assert!(error.to_string().contains(words), "{error}");
        }
    }

    #[test]
    fn a_refusal_names_the_line_and_the_cause() {
        for (stream, format, words) in [
            ("a\n\n123456\n", Lines, "line 3 is longer"),
            ("\n[\n1\n]", Lines, "line 2 begins a JSON array"),
            ("// a\n{\n}", Lines, "line 2 begins pretty-printed JSON"),
            ("[{},\n{}]", Lines, "line 1 begins a JSON array"),
            (" [ {\n}]", Lines, "line 1 begins a JSON array"),
            ("{\"a\":\n1}", Lines, "line 1 begins pretty-printed JSON"),
            (
                "a,b\n1,\"x\ny\"",
                Lines,
                "line 2 ends within a quoted CSV field",
            ),
            ("a\r\n\r\n\"b\nc", Csv, "line 3 has a quote that never"),
            ("\"\n\",\"", Csv, "line 2 has a quote that never"),
            ("\"\n\"\"a", Csv, "line 1 has a quote that never"),
            (
                "\"\r\n\"\n\"b\nc\nd\n",
                Csv,
                "line 3 has a quote that doesn't",
            ),
            ("a\n123456\n", Csv, "line 2 begins a row that is longer"),
            ("{\n}", Csv, "line 1 begins pretty-printed JSON"),
            ("ab\0cd\n", Lines, "not text"),
            ("```\na", Lines, "Markdown"),
            ("a\rb\r", Lines, "CR alone"),
            ("a\0b\0\n\0", Lines, "UTF-16"),
            ("\0\0\0\x01a", Lines, "length-prefixed"),
            ("\0\0\0\0\0\0\0\x06", LengthPrefixed, "record 2 has 6 bytes"),
        ] {
            assert!(
                split(stream.as_bytes(), format, 3)
                    .unwrap_err()
                    .contains(words),
                "{words}"
            );
        }
    }

    #[test]
    fn a_row_of_csv_is_one_record() {
        for rows in [
            ["id,note", "1,\"a\r\n\n\"\"b\"\"\"", "2,5\" nail"],
            ["id\tnote", "\t", "1\t\"a\nb\""],
            ["\"a\nb\";c", "1,5;\"a\nb\"", " "],
            ["Sales 2024", "id;note", "1;\"a\nb\""],
            ["id;note", "subtotal 1,50", "2,50;\"a\nb\""],
            ["id;price, net", "1;\"a\nb\"", "2;5\" nail"],
            ["note", "\"a\nb\"", "a,b"],
            ["id,note", "1,say \"hi\"", "(5)\",\"a\nb\""],
            ["id,size (net)", "1,pipe 5 \"", "2,(5)\""],
            // A quote after another delimiter than the table's is text.
            ["id,note", "1,a;\"b", "2,c"],
        ] {
            for ending in ["\n", "\r\n", "\r", "\r\r\n"] {
                for chunk_bytes in [1, 4, 100] {
                    let stream = rows.join(ending);
                    let splitter = Splitter::new(Csv, 100);
                    let records = split_with(splitter, stream.as_bytes(), chunk_bytes);
                    assert_eq!(records.unwrap(), rows.map(str::as_bytes), "{stream:?}");
                }
            }
        }
    }

    #[test]
    fn the_line_that_tells_excel_the_delimiter_is_no_row() {
        let rows = split(b"sep=;\r\na;b\r\nsep=;", Csv, 3).unwrap();
        assert_eq!(rows, [b"a;b".as_slice(), b"sep=;"]);
    }

    #[test]
    fn a_row_whose_end_is_in_doubt_is_refused() {
        for (stream, line) in [
            ("id:note\n1:\"a\nb\"", 2),
            ("id, note\n1, \"a\nb\"", 2),
            ("id,note\n1, \"a\nb\"", 2),
            ("id|price, net|note\n1|1,50|\"a\nb\"", 2),
            ("id;price, net;note\n1;1,50;red,\"big\n2;2,50;5\"", 2),
            ("Sales, 2024\nid;note\n1,5;\"a\nb\"", 3),
            ("id,note\n1,\"say \\\"hi\\\" and\nmore\"", 2),
            ("id,note\n1,\"open\n2,\"closed\"", 2),
        ] {
            let splitter = Splitter::new(Csv, 100);
            let error = split_with(splitter, stream.as_bytes(), 4).unwrap_err();
            assert!(
                error.starts_with(&format!("line {line} ")),
                "{stream:?}: {error}"
            );
        }
    }

    /// A row as the `csv` crate writes it, without its end.
    fn written_row(fields: &[String], delimiter: u8) -> Vec<u8> {
        let mut builder = ::csv::WriterBuilder::new();
        let mut writer = builder.delimiter(delimiter).from_writer(Vec::new());
        writer.write_record(fields).unwrap();
        let mut row = writer.into_inner().unwrap();
        row.pop();
        row
    }

    proptest! {
        #[test]
        fn valid_csv_is_always_read(
            fields in prop::collection::vec("[a,;\t|\"\r\n ]{0,5}", 12),
            columns in 1usize..=4,
            delimiter in prop::sample::select(b",;\t".as_slice()),
        ) {
            let rows: Vec<_> = fields.chunks(columns).map(|row| written_row(row, delimiter)).collect();
            let stream = rows.join(&b'\n');
            prop_assert_eq!(split_with(Splitter::new(Csv, 100), &stream, 7), Ok(rows));
        }

        #[test]
        fn the_size_of_chunks_changes_no_row(stream in "[a,;\"\r\n]{0,16}", size in 1usize..8) {
            prop_assert_eq!(split(stream.as_bytes(), Csv, size), split(stream.as_bytes(), Csv, 100));
        }

        #[test]
        fn the_size_of_chunks_changes_nothing(stream in "(a|\r|\n| |\\x00{3}[\\x00-\\x02]){0,12}", size in 1usize..8) {
            for format in [Lines, LengthPrefixed] {
                prop_assert_eq!(split(stream.as_bytes(), format, size), split(stream.as_bytes(), format, 100));
            }
        }
    }

    #[test]
    fn the_first_record_of_several_lines_is_noticed() {
        for (input, line) in [
            ("<a>\n<b/>\n</a>\n", Some(1)),
            ("{}\n\n{\n}\n{\n", Some(3)),
            ("<a>1</a>\n<b/>\n{},\n[x] y,\n", None),
        ] {
            let mut splitter = Splitter::new(PayloadFormat::Lines, 100);
            splitter.feed(input.as_bytes(), |_| Ok(())).unwrap();
            assert_eq!(splitter.guesses.first_fragment, line, "{input}");
        }
    }
}
