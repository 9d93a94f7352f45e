//! What any part of s3mq may tell its user: lines, warnings, progress, and commands to run next.

pub(crate) mod advice;
pub(crate) mod metrics;
pub(crate) mod process;
pub(crate) mod terminal;
pub(crate) mod wrap;
