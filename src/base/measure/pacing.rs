//! The arrival pattern of a schedule, as far as it affects the statistics.

/// How messages are spread over time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pacing {
    Even,
    /// The times between messages are random.
    Random,
    /// All messages of a second come at once.
    Bursts,
}
