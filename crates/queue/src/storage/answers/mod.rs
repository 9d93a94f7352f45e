//! Reads what a store's answer, or the failure of a connection, means.
//!
//! An [`outcome`] holds the status and code of an attempt, so that callers needn't parse an error's
//! text. The error that the user sees is left to `error`, and what is tried again to `retry`.

pub(super) mod error_text;
pub(super) mod mismatch;
pub(super) mod outcome;
pub(super) mod xml;
