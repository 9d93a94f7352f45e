//! Messages in memory and as Parquet files. Nothing here sends requests.
//!
//! Bytes and rows take one path. A [`batch::Batch`] and a decoded [`parquet_file::Chunk`] hold
//! either, so positions, cursors and acknowledgements count both alike. Whether a table has bytes
//! or rows is decided in `table`, and what fits a column is decided by the crate `s3mq_rows`.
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
pub(crate) mod rows;
pub(crate) mod stamps;
pub(crate) mod stats_columns;
