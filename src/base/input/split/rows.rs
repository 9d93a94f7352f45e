//! Splits CSV into rows, which may have line breaks within their quotes.

use super::{FollowedBy, Splitter};
use crate::base::input::csv::{BadRow, Dialect, RowScan};
use crate::base::input::line_shapes::LineDoubt;

const DOUBTFUL_END: &str = "begins a row whose end depends on the delimiter, which is in doubt; \
    use only commas, semicolons or tabs, with no line above the header, and quote each field that \
    has a quote";

/// What a [`Splitter`] remembers from one row to the next.
#[derive(Debug)]
pub(super) struct RowState {
    dialect: Dialect,
    /// The scan of the row whose end hasn't come yet.
    pub(super) pending: RowScan,
    /// Whether the last row has ended with a CR, whose LF may still come.
    follows_cr: bool,
}

impl Default for RowState {
    fn default() -> Self {
        Self {
            dialect: Dialect::default(),
            pending: RowScan::new(None),
            follows_cr: false,
        }
    }
}

impl Splitter {
    /// [`Self::take_records`] for rows of CSV.
    pub(super) fn take_rows<'a>(
        &mut self,
        rest: &mut &'a [u8],
        followed_by: FollowedBy,
        take: &mut impl FnMut(&'a [u8], Option<LineDoubt>) -> Result<(), String>,
    ) -> Result<(), String> {
        while let Some((&first_byte, after_first_byte)) = rest.split_first() {
            let follows_cr = std::mem::take(&mut self.rows.follows_cr);
            if follows_cr && first_byte == b'\n' {
                *rest = after_first_byte;
                continue;
            }

            let mut scan = self.rows.dialect.new_scan();
            let end = scan.find_end(rest);
            let (row, after_row) = rest.split_at(end.unwrap_or(rest.len()));
            if row.len() > self.max_bytes {
                return Err(self.refuse_long_row(row));
            }
            if end.is_none() && followed_by == FollowedBy::MoreInput {
                self.rows.pending = scan;
                break;
            }
            if scan.is_quoted() {
                return Err(self.move_to_open_quote(&scan, "that never closes"));
            }

            self.take_row(row, &scan, take)?;
            self.rows.follows_cr = after_row.starts_with(b"\r");
            *rest = after_row.get(1..).unwrap_or_default();
        }
        Ok(())
    }

    /// Passes a whole row to `take`, unless it is empty. Spaces or tabs alone are a row.
    fn take_row<'a>(
        &mut self,
        row: &'a [u8],
        scan: &RowScan,
        take: &mut impl FnMut(&'a [u8], Option<LineDoubt>) -> Result<(), String>,
    ) -> Result<(), String> {
        if row.is_empty() {
            self.count_blank_line();
            return Ok(());
        }
        // A first line such as `sep=;` tells Excel the delimiter, and is no row.
        if self.records == 0 && names_delimiter(row) {
            self.next_number += 1;
            return Ok(());
        }
        let doubt = self.guesses.doubt_about_row(row)?;
        match self.rows.dialect.read(row, scan) {
            Ok(()) => {}
            Err(BadRow::TextAfterQuote) => {
                return Err(
                    self.move_to_open_quote(scan, "that doesn't close at the end of a field")
                );
            }
            Err(BadRow::DoubtfulEnd) => return Err(DOUBTFUL_END.to_owned()),
        }
        take(row, doubt)?;
        self.count_record();
        self.next_number += scan.line_breaks;
        Ok(())
    }

    /// The problem of a row that is too long for a message. Only the bytes up to the limit count,
    /// so that the size of the chunks changes nothing.
    pub(super) fn refuse_long_row(&mut self, row: &[u8]) -> String {
        let max_bytes = self.max_bytes;
        let mut scan = self.rows.dialect.new_scan();
        scan.find_end(&row[..=max_bytes]);
        if scan.is_quoted() {
            let how = format!("that doesn't close within the {max_bytes} bytes of a message");
            return self.move_to_open_quote(&scan, &how);
        }
        format!("begins a row that is longer than a message may be, {max_bytes} bytes")
    }

    /// Moves on to the line of a quote that stays open, since the error names the current line.
    /// Returns the problem.
    fn move_to_open_quote(&mut self, scan: &RowScan, how: &str) -> String {
        self.next_number += scan.line_breaks_before_quote;
        format!("has a quote {how}; close it, and write a quote within a field as \"\"")
    }
}

fn names_delimiter(row: &[u8]) -> bool {
    matches!(row.strip_prefix(b"sep="), Some([byte]) if !byte.is_ascii_alphanumeric())
}
