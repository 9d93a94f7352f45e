//! `s3mq` on a real broker: `just test-kafka`.

mod broker;
mod cost;
mod ledger;
mod profile;
mod safety;
mod timed;
