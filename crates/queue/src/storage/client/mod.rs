//! The HTTP layers that carry one attempt of a request. Retries are left to `retry`.
//!
//! From the top: [`payload_hash`] signs the bodies, [`express`] signs for directory buckets,
//! [`counting`] counts the attempt and notes its outcome, [`pool`] finds a connection, and
//! [`transfer`] watches each body, so that the request timeout counts only the time without
//! progress.
//!
//! The pools bound the sockets of the process. There is one for each combination of host, tokio
//! runtime and connection settings. Each has up to 56 connections of its own, and shares the limit
//! on further connections with the others.

pub(super) mod counting;
mod dns;
pub(super) mod express;
pub(super) mod http;
pub(super) mod http_settings;
pub(super) mod payload_hash;
pub(super) mod pool;
pub(super) mod transfer;
