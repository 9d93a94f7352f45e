//! Who owns which messages. The consumer of an `exclusive` or `failover` subscription holds the
//! lease of its cursor. The consumers of the other types are [`members`], each with a lease of its
//! own and some of the slots.

mod assignment;
mod changes;
mod coordinator;
mod members;
mod owner;

pub(super) use changes::Changes;
pub(super) use members::Membership;
pub(super) use owner::{LEASE_POLL, Owner};
