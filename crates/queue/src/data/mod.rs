//! Messages in memory and as Parquet files. Nothing here sends requests.

pub(crate) mod batch;
pub(crate) mod columns;
pub(crate) mod parquet_file;
pub(crate) mod rows;
pub(crate) mod stamps;
pub(crate) mod stats_columns;
