//! Messages in memory and as Parquet files. Nothing here sends requests.
//!
//! Messages of bytes and typed rows share one code path. A [`batch::Batch`] and a decoded
//! [`parquet_file::Chunk`] hold either, so positions, cursors and acknowledgements count both
//! alike. The module `table` decides whether a table has bytes or rows, and the crate `s3mq_rows`
//! decides which values fit a column.
//!
//! A batch becomes one data file, with one schema. [`stats_columns`] says which columns have
//! statistics. That choice is applied when a file is encoded, and again when it is committed,
//! because the table's properties may change in between.
//!
//! Rows that a deletion vector marks are dropped while a file is decoded, so the chunks have only
//! the rows that are left.

pub(crate) mod batch;
pub(crate) mod columns;
pub(crate) mod parquet_file;
pub(crate) mod plain_page;
pub(crate) mod rows;
pub(crate) mod stamps;
pub(crate) mod stats_columns;
