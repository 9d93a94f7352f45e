//! Flow control for requests. It affects the latency of messages, but never whether they are
//! delivered.
//!
//! [`bandwidth`] knows how busy and how fast the network is. [`hedge`] sends a slow request again.
//! [`throttle`] sends fewer GETs of a backlog when the store throttles, but doesn't limit the GETs
//! that open a table. How many bytes are in flight is left to `window`.

pub(super) mod bandwidth;
pub(super) mod hedge;
mod own_traffic;
pub(super) mod throttle;
pub(super) mod throughput;
pub(super) mod upload_speeds;
