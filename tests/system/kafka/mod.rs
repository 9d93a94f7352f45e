//! `s3mq` on a real broker: `just test-kafka`.

mod both;
mod broker;
mod failures;
mod latency;
mod ledger;
mod profile;
mod safety;
