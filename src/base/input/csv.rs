//! Finds where the rows of CSV end.
//!
//! A quote opens a field only after the delimiter, so a row's end may depend on the delimiter. The
//! delimiter is *certain* if the header has only one of [`DELIMITERS`], and all rows have had as many
//! fields as the header. A row is read if its end is the same with every delimiter that the file may
//! have, or if it is valid RFC 4180. Any other row is an error. While the delimiter is certain, the
//! punctuation of [ordinary names](IN_COLUMN_NAMES) isn't taken for a possible delimiter.
//!
//! A CSV parser isn't used, because it needs the delimiter in advance, and reports no unclosed quote.

/// The delimiters that are read.
pub(super) const DELIMITERS: [u8; 3] = *b",;\t";

/// The punctuation of ordinary column names, which is no sign of another delimiter.
const IN_COLUMN_NAMES: &[u8] = b" _-./()";

/// Whether a byte is a delimiter in some dialect, or a part of one.
fn may_be_delimiter(byte: u8) -> bool {
    !byte.is_ascii_alphanumeric() && byte != b'"'
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Within {
    FieldStart,
    /// The spaces that an unquoted field begins with.
    Indent,
    UnquotedField,
    Quotes,
    /// The last byte was a closing quote, or the first half of an escaped one.
    ClosingQuote,
}

/// Follows the quotes of one row, which may arrive in pieces.
#[derive(Debug)]
pub(super) struct RowScan {
    /// `None` takes every byte for one that [`may_be_delimiter`].
    delimiter: Option<u8>,
    within: Within,
    previous_byte: u8,
    fields: usize,
    /// The bytes that precede the quotes in unquoted fields. After an indent, that is the delimiter.
    before_stray_quotes: Vec<u8>,
    has_text_after_quote: bool,
    /// How many line breaks the row has within its quotes.
    pub(super) line_breaks: u64,
    /// How many of those line breaks come before the latest quoted field, or before the first one
    /// that text follows.
    pub(super) line_breaks_before_quote: u64,
}

impl RowScan {
    pub(super) fn new(delimiter: Option<u8>) -> Self {
        Self {
            delimiter,
            within: Within::FieldStart,
            previous_byte: 0,
            fields: 1,
            before_stray_quotes: Vec::new(),
            has_text_after_quote: false,
            line_breaks: 0,
            line_breaks_before_quote: 0,
        }
    }

    /// Reads `row`. Returns `None` if with this delimiter, the row would end earlier or later.
    fn of_whole_row(row: &[u8], delimiter: Option<u8>) -> Option<Self> {
        let mut scan = Self::new(delimiter);
        let ends_earlier = scan.find_end(row).is_some();
        (!ends_earlier && !scan.is_quoted()).then_some(scan)
    }

    pub(super) fn is_quoted(&self) -> bool {
        self.within == Within::Quotes
    }

    /// Reads the next piece of the row. Returns the offset of the CR or LF that ends the row, if
    /// the piece has it.
    pub(super) fn find_end(&mut self, piece: &[u8]) -> Option<usize> {
        for (offset, &byte) in piece.iter().enumerate() {
            if !self.is_quoted() && matches!(byte, b'\r' | b'\n') {
                return Some(offset);
            }
            self.within = self.advance(byte);
            self.previous_byte = byte;
        }
        None
    }

    /// Notes the next byte, and returns where the byte after it is.
    #[inline]
    fn advance(&mut self, byte: u8) -> Within {
        let is_delimiter = match self.delimiter {
            Some(delimiter) => byte == delimiter,
            None => may_be_delimiter(byte),
        };
        match (self.within, byte) {
            (Within::Quotes, b'"') => Within::ClosingQuote,
            (Within::Quotes, _) => {
                if byte == b'\r' || (byte == b'\n' && self.previous_byte != b'\r') {
                    self.line_breaks += 1;
                }
                Within::Quotes
            }
            (Within::ClosingQuote, b'"') => Within::Quotes,
            (Within::FieldStart, b'"') => {
                if !self.has_text_after_quote {
                    self.line_breaks_before_quote = self.line_breaks;
                }
                Within::Quotes
            }
            (Within::Indent, b'"') => {
                self.before_stray_quotes.extend(self.delimiter);
                Within::UnquotedField
            }
            (Within::UnquotedField, b'"') => {
                self.before_stray_quotes.push(self.previous_byte);
                Within::UnquotedField
            }
            _ if is_delimiter => {
                self.fields += 1;
                Within::FieldStart
            }
            (Within::ClosingQuote, _) => {
                self.has_text_after_quote = true;
                Within::UnquotedField
            }
            (Within::FieldStart | Within::Indent, b' ') => Within::Indent,
            _ => Within::UnquotedField,
        }
    }
}

/// Why a row isn't read.
#[derive(Clone, Copy, Debug)]
pub(super) enum BadRow {
    /// Either a quote within the field isn't doubled, or the field's closing quote is missing.
    TextAfterQuote,
    DoubtfulEnd,
}

/// What the rows so far say about the delimiter.
#[derive(Debug, Default)]
pub(super) struct Dialect {
    /// The first row that has a delimiter; empty until there is one.
    header: Vec<u8>,
    /// The delimiters that the header has.
    candidates: Vec<Candidate>,
    /// Whether a row has had another number of fields than the header.
    is_ragged: bool,
}

#[derive(Clone, Copy, Debug)]
struct Candidate {
    delimiter: u8,
    /// The header's number of fields; `None` before the header.
    fields: Option<usize>,
}

impl Dialect {
    /// The scan that finds the end of the next row. Without a single candidate, it finds the end
    /// that the row has if it is valid.
    pub(super) fn new_scan(&self) -> RowScan {
        match self.candidates[..] {
            [only] => RowScan::new(Some(only.delimiter)),
            _ => RowScan::new(None),
        }
    }

    /// Checks a row whose end `scan` has found, and learns from it.
    pub(super) fn read(&mut self, row: &[u8], scan: &RowScan) -> Result<(), BadRow> {
        match self.candidates[..] {
            [only] => {
                self.is_ragged |= only.fields != Some(scan.fields);
                self.check_with_one_candidate(row, scan)
            }
            [] => {
                let all = DELIMITERS.map(|delimiter| Candidate {
                    delimiter,
                    fields: None,
                });
                check_with_several(row, &all)?;
                self.learn_header(row);
                Ok(())
            }
            _ => check_with_several(row, &self.candidates),
        }
    }

    fn check_with_one_candidate(&self, row: &[u8], scan: &RowScan) -> Result<(), BadRow> {
        if scan.has_text_after_quote {
            return Err(BadRow::TextAfterQuote);
        }
        // A stray quote would open a field if the byte before it were the real delimiter.
        let mut before_quotes = scan.before_stray_quotes.iter();
        let may_be_other_dialect = before_quotes.any(|&byte| self.may_be_real_delimiter(byte));
        if may_be_other_dialect && RowScan::of_whole_row(row, None).is_none() {
            return Err(BadRow::DoubtfulEnd);
        }
        Ok(())
    }

    fn may_be_real_delimiter(&self, byte: u8) -> bool {
        let may_split_header = self.header.contains(&byte) && !IN_COLUMN_NAMES.contains(&byte);
        may_be_delimiter(byte) && (self.is_ragged || may_split_header)
    }

    fn learn_header(&mut self, row: &[u8]) {
        for delimiter in DELIMITERS {
            if let Some(scan) = RowScan::of_whole_row(row, Some(delimiter))
                && scan.fields > 1
                && !scan.has_text_after_quote
            {
                let fields = Some(scan.fields);
                self.candidates.push(Candidate { delimiter, fields });
            }
        }
        if self.candidates.is_empty() {
            self.is_ragged = true;
        } else {
            self.header = row.to_vec();
        }
    }
}

fn check_with_several(row: &[u8], candidates: &[Candidate]) -> Result<(), BadRow> {
    if !row.contains(&b'"') {
        return Ok(());
    }
    let mut all_agree = true;
    let mut is_readable = false;
    for candidate in candidates {
        let Some(scan) = RowScan::of_whole_row(row, Some(candidate.delimiter)) else {
            all_agree = false;
            continue;
        };
        if scan.has_text_after_quote {
            continue;
        }
        is_readable = true;
        let fits_header = candidate.fields.is_none_or(|fields| fields == scan.fields);
        if fits_header && scan.before_stray_quotes.is_empty() {
            return Ok(());
        }
    }

    if !all_agree {
        Err(BadRow::DoubtfulEnd)
    } else if is_readable {
        Ok(())
    } else {
        Err(BadRow::TextAfterQuote)
    }
}

/// The text of the quoted field that `row` begins with, and the bytes after its closing quote.
/// `None` if the row doesn't begin with such a field.
pub(crate) fn split_quoted_field(row: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    let mut rest = row.strip_prefix(b"\"")?;
    let mut text = Vec::new();
    loop {
        let quote = memchr::memchr(b'"', rest)?;
        text.extend_from_slice(&rest[..quote]);
        rest = &rest[quote + 1..];
        let Some(after_escape) = rest.strip_prefix(b"\"") else {
            return Some((text, rest));
        };
        text.push(b'"');
        rest = after_escape;
    }
}
