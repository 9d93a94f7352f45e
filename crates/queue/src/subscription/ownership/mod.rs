//! Decides which consumer owns which messages. The consumer of an `exclusive` or `failover`
//! subscription holds the lease of its cursor. The consumers of the other types are [`members`],
//! each with a separate lease and some of the slots.
//!
//! A slot has one owner at a time. One member, the `coordinator`, computes the `assignment` and
//! saves it before anyone follows it. A slot moves only after its owner has given it back, or after
//! a write has fenced that owner. A listing that lacks a member, or a 404, moves nothing by itself.
//! `changes` makes members notice a new assignment soon, and `term` says how long the leases last.
//!
//! `lease` decides when a lease has run out, and `delivery` decides when a slot can be released.

mod assignment;
mod changes;
mod coordinator;
mod members;
mod owner;
mod term;

pub(super) use changes::ChangeWatcher;
pub(super) use members::Membership;
pub(super) use owner::{LEASE_POLL, SlotOwner};
pub(super) use term::LeaseTerm;
