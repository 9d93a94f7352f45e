//! What the tests of `commands`, `simulated` and `system` share. Each of them defines `PROGRAM`,
//! `ROOT` and `MAY_BE_STARVED`.
#![allow(dead_code, reason = "no test program uses all of it")]

#[macro_use]
#[path = "../../crates/queue/tests/common/mod.rs"]
pub(crate) mod common;
pub(crate) mod gateway;
pub(crate) mod harness;
pub(crate) mod processes;
#[macro_use]
pub(crate) mod snapshots;
pub(crate) mod answers;
pub(crate) mod benches;
pub(crate) mod closed_port;
pub(crate) mod contents;
pub(crate) mod excerpts;
pub(crate) mod fleet;
pub(crate) mod messages;
pub(crate) mod oracle;
pub(crate) mod orders;
pub(crate) mod releases;
pub(crate) mod stalls;
pub(crate) mod store;
pub(crate) mod tables;
pub(crate) mod vanishing;

/// A `RUST_LOG` for all that s3mq and its dependencies log. A name also stands for the crates whose
/// names begin with it.
pub(crate) const TRACE_EVERYTHING: &str =
    "trace,aws,buoyant,delta,h2,hyper,librdkafka,mio,object_store,rdkafka,reqwest,rustls,s3s";
