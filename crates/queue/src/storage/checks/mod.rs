//! Tests and measurements of a store, so that one that would lose commits is refused.
//!
//! Each check writes objects under a random name, and deletes them if it may. [`preflight`] is
//! cheap enough for a start, while [`conditions`] runs many [`races`]. A race can show that
//! conditional PUTs aren't atomic, but never that they are. The callers decide when to check.

pub(super) mod conditions;
pub(super) mod etags;
pub(super) mod preflight;
pub(super) mod races;
pub(super) mod round_trips;
