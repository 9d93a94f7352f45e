//! Reads what a store's answer, or the failure of a connection, means.
//!
//! An [`outcome`] holds the status and code of an attempt, so that callers needn't parse an error's
//! text. `error` words the error that the user sees, and `retry` decides what is tried again.

pub(super) mod error_text;
pub(super) mod mismatch;
pub(super) mod outcome;
pub(super) mod xml;
