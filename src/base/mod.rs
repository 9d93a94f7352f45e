//! What every other folder builds on: units, exit codes, reading users' files, statistics, and the
//! machine. Nothing here knows of runs.

pub(crate) mod amounts;
pub(crate) mod exit;
pub(crate) mod input;
pub(crate) mod json;
pub(crate) mod measure;
pub(crate) mod system;
pub(crate) mod text;
pub(crate) mod units;
