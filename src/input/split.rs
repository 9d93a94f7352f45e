//! Splits a stream of bytes into records.

use std::io;

use clap::ValueEnum;
use memchr::memchr;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{csv, invalid};

/// How records are delimited.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum PayloadFormat {
    /// One record per line, without its LF or CRLF; blank lines are skipped
    #[default]
    Lines,
    /// Binary records, each preceded by its length in four bytes, big-endian
    #[value(alias = "length_prefixed")]
    LengthPrefixed,
}

const LENGTH_BYTES: usize = size_of::<u32>();

/// Takes a stream in chunks of any size, and holds no more of it than a chunk and a record.
#[derive(Debug)]
pub(crate) struct Splitter {
    format: PayloadFormat,
    max_bytes: usize,
    /// The beginning of a record whose end hasn't come yet.
    pending: Vec<u8>,
    records: u64,
    blank_lines: u64,
    /// For each blank line of the last chunk, how many records came before it.
    recent_blanks: Vec<u64>,
    /// Whether a line has come that is no comment, and so shows what kind of input this is.
    is_recognized: bool,
    /// The delimiter, if the first line that isn't a comment was a CSV header.
    csv_delimiter: Option<u8>,
    may_be_csv: bool,
    allows_cut_first_line: bool,
    /// The number of the first line that seemed to begin a longer record.
    first_fragment: Option<u64>,
}

impl Splitter {
    /// A splitter for records of at most `max_bytes`.
    pub(crate) fn new(format: PayloadFormat, max_bytes: usize) -> Self {
        Self {
            format,
            max_bytes,
            pending: Vec::new(),
            records: 0,
            blank_lines: 0,
            recent_blanks: Vec::new(),
            is_recognized: false,
            csv_delimiter: None,
            may_be_csv: true,
            allows_cut_first_line: false,
            first_fragment: None,
        }
    }

    /// Sets whether lines begin with a key. If they do, the key's delimiter isn't taken as a sign
    /// of CSV.
    pub(crate) fn with_keys(self, has_keys: bool) -> Self {
        Self {
            may_be_csv: !has_keys,
            ..self
        }
    }

    /// How many blank lines were skipped.
    pub(crate) fn blank_lines(&self) -> u64 {
        self.blank_lines
    }

    /// The place of a record of the last chunk, such as "line 7". `later` records were taken after
    /// it.
    pub(crate) fn place(&self, later: usize) -> String {
        let unit = if self.format == PayloadFormat::Lines {
            "line"
        } else {
            "record"
        };
        format!("{unit} {}", self.number(later))
    }

    /// The number in [`Self::place`].
    pub(crate) fn number(&self, later: usize) -> u64 {
        let number = self.records - later as u64;
        let later_blanks = self.recent_blanks.len()
            - self
                .recent_blanks
                .partition_point(|before| *before < number);
        number + self.blank_lines - later_blanks as u64
    }

    /// Takes a first line that seems to be an object which was cut short, instead of refusing the
    /// input as pretty-printed.
    pub(crate) fn allow_cut_first_line(&mut self) {
        self.allows_cut_first_line = true;
    }

    /// Whether the stream so far ends within a record.
    pub(crate) fn is_within_a_record(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Calls `take` with each record that ends in `chunk`. Like a read, an empty chunk is the end
    /// of the stream. An error of `take` completes the sentence "line 7 ...".
    pub(crate) fn feed(
        &mut self,
        chunk: &[u8],
        mut take: impl FnMut(&[u8]) -> Result<(), String>,
    ) -> io::Result<()> {
        self.recent_blanks.clear();
        // Only the first and the last line of a chunk are copied.
        let (head, rest) = match (self.format, memchr(b'\n', chunk)) {
            (PayloadFormat::Lines, Some(at)) => chunk.split_at(at + 1),
            _ => (chunk, &[][..]),
        };
        let mut buffer = std::mem::take(&mut self.pending);
        let searched = buffer.len();
        buffer.extend_from_slice(head);
        buffer.drain(..self.whole_records(&buffer, searched, chunk.is_empty(), &mut take)?);
        buffer.extend_from_slice(&rest[self.whole_records(rest, 0, false, &mut take)?..]);
        self.pending = buffer;
        Ok(())
    }

    /// Takes the whole records of `buffer`, and returns their length.
    fn whole_records(
        &mut self,
        buffer: &[u8],
        searched: usize,
        is_last: bool,
        take: &mut impl FnMut(&[u8]) -> Result<(), String>,
    ) -> io::Result<usize> {
        let (unit, used) = match self.format {
            PayloadFormat::Lines => ("line", self.lines(buffer, searched, is_last, take)),
            PayloadFormat::LengthPrefixed => ("record", self.prefixed(buffer, is_last, take)),
        };
        used.map_err(|problem| {
            invalid(format!(
                "{unit} {} {problem}",
                self.records + self.blank_lines + 1
            ))
        })
    }

    /// Takes the whole lines of `buffer`, and returns their length. There is no line feed before
    /// `end`.
    fn lines(
        &mut self,
        buffer: &[u8],
        mut end: usize,
        is_last: bool,
        take: &mut impl FnMut(&[u8]) -> Result<(), String>,
    ) -> Result<usize, String> {
        let mut start = 0;
        while start < buffer.len() {
            end = memchr(b'\n', &buffer[end..]).map_or(buffer.len(), |at| end + at + 1);
            let ended = buffer[start..end].strip_suffix(b"\n");
            let line = ended.unwrap_or(&buffer[start..end]);
            let line = line.strip_suffix(b"\r").unwrap_or(line);
            if line.len() > self.max_bytes {
                return Err(format!(
                    "is longer than a message may be, {} bytes",
                    self.max_bytes
                ));
            }
            if ended.is_none() && !is_last {
                break;
            }
            if line.iter().all(u8::is_ascii_whitespace) {
                self.blank_lines += 1;
                self.recent_blanks.push(self.records);
            } else {
                self.is_recognized |= self.allows_cut_first_line && may_be_cut_object(line);
                if !self.is_recognized {
                    check_first_line(line, ended.is_some())?;
                    self.is_recognized = !line.starts_with(b"//");
                    self.csv_delimiter = csv::delimiter_of_header(line).filter(|_| self.may_be_csv);
                }
                if self
                    .csv_delimiter
                    .is_some_and(|delimiter| csv::ends_within_quotes(line, delimiter))
                {
                    return Err(
                        "ends within a quoted CSV field; write one record a line, as JSON for example"
                            .to_owned(),
                    );
                }
                take(line)?;
                self.records += 1;
                if self.first_fragment.is_none() && begins_longer_record(line) {
                    let number = self.first_fragment.insert(self.records + self.blank_lines);
                    tracing::warn!(
                        "line {number} seems to begin a record of several lines, but each line is a message; write one record a line"
                    );
                }
            }
            start = end;
        }
        Ok(start)
    }

    /// Takes the whole records of `buffer`, and returns their length.
    fn prefixed(
        &mut self,
        buffer: &[u8],
        is_last: bool,
        take: &mut impl FnMut(&[u8]) -> Result<(), String>,
    ) -> Result<usize, String> {
        const HINT: &str = "does each record begin with its length in four bytes, big-endian?";
        let mut rest = buffer;
        while let Some((length, after)) = rest.split_first_chunk::<LENGTH_BYTES>() {
            let length = u32::from_be_bytes(*length) as usize;
            if length > self.max_bytes {
                return Err(format!(
                    "has {length} bytes, and a message may have {} at most; {HINT}",
                    self.max_bytes
                ));
            }
            let Some((record, after)) = after.split_at_checked(length) else {
                break;
            };
            take(record)?;
            self.records += 1;
            rest = after;
        }
        if is_last && !rest.is_empty() {
            Err(format!("is cut off; {HINT}"))
        } else {
            Ok(buffer.len() - rest.len())
        }
    }
}

/// Refuses input whose lines evidently aren't its records.
fn check_first_line(line: &[u8], has_line_feed: bool) -> Result<(), &'static str> {
    match line.trim_ascii() {
        start @ [b'[', ..] if is_unfinished_json(start) => {
            Err("begins a JSON array; write one record a line, as `jq -c '.[]'` does")
        }
        start @ [b'{', ..] if is_unfinished_json(start) => {
            Err("begins pretty-printed JSON; write one record a line, as `jq -c .` does")
        }
        start if start.starts_with(b"<?xml") && start.ends_with(b"?>") => Err(
            "begins an XML document; write one record a line, or use the format `length-prefixed`",
        ),
        [b' '..=b'~', 0, b' '..=b'~', 0, ..] | [0, b' '..=b'~', 0, b' '..=b'~', ..] => {
            Err("looks like UTF-16 without a byte order mark; save it as UTF-8")
        }
        [b'`', b'`', b'`', ..] => Err("is a Markdown code fence; remove it"),
        line if line.contains(&0) => {
            Err("is not text; binary records need the format `length-prefixed`")
        }
        line if !has_line_feed && line.contains(&b'\r') => {
            Err("ends with CR alone; save it with LF or CRLF line endings")
        }
        _ => Ok(()),
    }
}

/// Whether a line opens JSON or an XML element, and ends where a formatter would break it.
#[inline]
fn begins_longer_record(line: &[u8]) -> bool {
    match line.trim_ascii() {
        [b'{' | b'['] => true,
        line @ [b'{' | b'[', .., b'{' | b'[' | b','] => is_unfinished_json(line),
        [b'<', tag @ .., b'>'] => {
            tag.first().is_some_and(u8::is_ascii_alphabetic)
                && !tag.contains(&b'>')
                && !tag.ends_with(b"/")
        }
        _ => false,
    }
}

/// Whether a line begins an object, and doesn't end where a formatter would break it.
fn may_be_cut_object(line: &[u8]) -> bool {
    matches!(line.trim_ascii(), [b'{', b'"' | b' ', .., last] if !b"{[,".contains(last))
}

/// Whether a line is JSON that goes on in the next one.
fn is_unfinished_json(line: &[u8]) -> bool {
    // A line that ends within a string is a record that was cut short.
    let with_end = [line, b"\n"].concat();
    serde_json::from_slice::<serde::de::IgnoredAny>(&with_end).is_err_and(|error| error.is_eof())
}

#[cfg(test)]
mod tests {
    use super::*;
    use PayloadFormat::{LengthPrefixed, Lines};
    use proptest::prelude::*;

    fn split(
        stream: &[u8],
        format: PayloadFormat,
        chunk_bytes: usize,
    ) -> Result<Vec<Vec<u8>>, String> {
        let (mut splitter, mut records) = (Splitter::new(format, 5), Vec::new());
        for chunk in stream.chunks(chunk_bytes).chain([&[][..]]) {
            let take = |record: &[u8]| {
                records.push(record.to_vec());
                Ok(())
            };
            splitter
                .feed(chunk, take)
                .map_err(|error| error.to_string())?;
        }
        Ok(records)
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

    proptest! {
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
            assert_eq!(splitter.first_fragment, line, "{input}");
        }
    }
}
