//! Guesses, record by record, whether the input has another format than the one that was given.

use crate::base::input::cut_rows;
use crate::base::input::line_shapes::{
    LineDoubt, begins_longer_record, document_problem, first_line_doubt, may_be_cut_object,
};

/// What the records so far suggest about the input.
#[derive(Debug, Default)]
pub(super) struct Guesses {
    /// Whether each line begins with a key, whose delimiter is no sign of CSV.
    pub(super) has_keys: bool,
    pub(super) allows_cut_first_line: bool,
    /// Whether the kind of input is known. It is detected from the first record that is neither a
    /// comment nor in doubt.
    is_recognized: bool,
    /// The delimiter, if that record was a CSV header.
    header_delimiter: Option<u8>,
    /// The number of the first line that seemed to begin a multi-line record.
    pub(super) first_fragment: Option<u64>,
    has_warned_of_cut_row: bool,
}

impl Guesses {
    /// Guesses whether a line is no whole record. Fails if the input begins as a document.
    #[inline]
    pub(super) fn doubt_about_line(
        &mut self,
        line: &[u8],
        has_line_feed: bool,
    ) -> Result<Option<LineDoubt>, &'static str> {
        if !self.is_recognized {
            let doubt = self.recognize(line)?;
            if doubt.is_none() && !has_line_feed && line.trim_ascii().contains(&b'\r') {
                return Ok(Some(LineDoubt::CarriageReturns));
            }
            return Ok(doubt);
        }
        if let Some(delimiter) = self.header_delimiter
            && cut_rows::ends_within_quotes(line, delimiter)
        {
            return Ok(Some(LineDoubt::CutRow));
        }
        Ok(None)
    }

    /// Like [`Self::doubt_about_line`], for a row of CSV.
    pub(super) fn doubt_about_row(
        &mut self,
        row: &[u8],
    ) -> Result<Option<LineDoubt>, &'static str> {
        if self.is_recognized {
            return Ok(None);
        }
        self.recognize(row)
    }

    /// Detects the kind of input from its first record, and refuses JSON or XML of several lines.
    /// If the record is a comment or in doubt, the next one is checked in the same way.
    fn recognize(&mut self, record: &[u8]) -> Result<Option<LineDoubt>, &'static str> {
        if self.allows_cut_first_line && may_be_cut_object(record) {
            self.is_recognized = true;
            return Ok(None);
        }
        if let Some(problem) = document_problem(record) {
            return Err(problem);
        }
        if let Some(doubt) = first_line_doubt(record) {
            return Ok(Some(doubt));
        }

        self.is_recognized = !record.starts_with(b"//");
        if !self.has_keys {
            self.header_delimiter = cut_rows::delimiter_of_header(record);
        }
        Ok(None)
    }

    /// Warns of the first line that seems to begin a multi-line record, and of the first that seems
    /// to be a cut row of CSV.
    #[inline]
    pub(super) fn warn_of_line(&mut self, line: &[u8], number: u64) {
        if self.first_fragment.is_none() && begins_longer_record(line) {
            self.first_fragment = Some(number);
            tracing::warn!(
                "line {number} seems to begin a record of several lines, but each line is a \
                 message; write one record a line"
            );
        }
        if !self.has_warned_of_cut_row && cut_rows::seems_cut(line) {
            self.has_warned_of_cut_row = true;
            tracing::warn!("line {number} {}", LineDoubt::CutRow);
        }
    }
}
