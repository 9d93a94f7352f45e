//! Recognizes the values for which a declaration makes an exception.

use crate::cli::commands::bench::RunLength;
use crate::cli::parsing::values::{parse_start, parse_switch};
use crate::spec::assertion::Assertion;
use s3mq_queue::StartAt;

pub(super) fn is_any(_value: &str) -> bool {
    true
}

pub(crate) fn is_auto(duration: &str) -> bool {
    duration.parse().is_ok_and(RunLength::is_auto)
}

pub(super) fn is_on(switch: &str) -> bool {
    parse_switch(switch) == Ok(true)
}

pub(super) fn is_snapshot(start: &str) -> bool {
    matches!(parse_start(start), Ok(StartAt::Snapshot))
}

pub(super) fn asserts_cost(condition: &str) -> bool {
    let assertion = condition.parse::<Assertion>();
    assertion.is_ok_and(|assertion| assertion.is_about_cost())
}
