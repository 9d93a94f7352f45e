//! The errors of reading a data file. Their texts call the file "it".

use arrow_schema::{ArrowError, DataType};
use parquet::errors::ParquetError;

/// Why the messages of a data file can't be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FileError {
    #[error("its checksum doesn't match")]
    WrongChecksum,
    #[error("its footer is broken")]
    BrokenFooter,
    #[error("the schema in its footer is broken")]
    BrokenSchema,
    #[error("the header of a page is broken")]
    BrokenPageHeader,
    #[error("a page has fewer values than it declares")]
    ShortPage,
    #[error("{0}, the number in the log")]
    RowsDifferFromLog(WrongRowCount),
    #[error("{0}, the number in its footer")]
    RowsDifferFromFooter(WrongRowCount),
    #[error(transparent)]
    DecodedRowsDiffer(#[from] WrongRowCount),
    #[error("it has no column `data`")]
    NoDataColumn,
    #[error("its column `data` is {0}, not binary or string")]
    WrongDataType(DataType),
    #[error("its column `diff` is {0}, not a whole number")]
    WrongDiffType(DataType),
    /// The Parquet crate has panicked with this message.
    #[error("the Parquet reader gave up on it: {0}")]
    Panic(String),
    #[error(transparent)]
    Parquet(#[from] ParquetError),
    #[error(transparent)]
    Arrow(#[from] ArrowError),
}

#[derive(Debug, thiserror::Error)]
#[error("it has {found} rows instead of {expected}")]
pub(crate) struct WrongRowCount {
    found: u64,
    expected: u64,
}

pub(super) fn expect_rows(found: u64, expected: u64) -> Result<(), WrongRowCount> {
    if found == expected {
        Ok(())
    } else {
        Err(WrongRowCount { found, expected })
    }
}

/// Why the rows of an intact file can't be converted to the table's schema.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct SchemaMismatch(pub(super) String);

impl From<ArrowError> for SchemaMismatch {
    fn from(error: ArrowError) -> Self {
        Self(error.to_string())
    }
}
