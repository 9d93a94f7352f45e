//! The tests that need an idle machine.
//!
//! Tests run in the order of their names, so the broker's JVM is warm before a latency is checked.

mod both;
mod failures;
mod latency;
mod losses;
