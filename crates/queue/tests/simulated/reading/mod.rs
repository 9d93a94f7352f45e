//! What a consumer makes of a log and of data files that others wrote, changed, cleaned or broke.

mod columns;
mod files;
mod foreign;
mod log;
mod slow_readers;
mod snapshots;
mod tables;
mod vanished;
