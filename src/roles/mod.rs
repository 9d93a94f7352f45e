//! The two roles of a bench: a producer sends on a schedule, and a consumer measures what arrives.

pub(crate) mod bench_link;
mod commentary;
pub(crate) mod consumer;
pub(crate) mod process;
pub(crate) mod producer;
mod timeout;

pub(crate) use timeout::Timeout;
