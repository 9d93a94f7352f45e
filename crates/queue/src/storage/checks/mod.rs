//! Tests and measurements of a store. The tests let us refuse a store that would lose commits.
//!
//! Each check writes objects under a random name, and deletes them if it has the permission.
//! [`preflight`] is cheap enough to run whenever a process starts, while [`conditions`] runs many
//! [`races`]. A race can show that conditional PUTs aren't atomic, but never that they are. The
//! callers decide when to check.

pub(super) mod conditions;
pub(super) mod etags;
pub(super) mod preflight;
pub(super) mod races;
pub(super) mod round_trips;
pub(super) mod scratch;
