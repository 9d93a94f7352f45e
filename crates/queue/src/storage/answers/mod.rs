//! Interprets the store's responses and connection errors.
//!
//! An [`outcome`] holds the status and code of an attempt, so that callers needn't parse an error's
//! text. The module `error` builds the message for the user, and `retry` decides whether to retry.

pub(super) mod error_text;
pub(super) mod mismatch;
pub(super) mod outcome;
pub(super) mod xml;
