//! The `--duration` that a message advises.

/// A longer duration is given in minutes.
const MAX_IN_SECONDS: f64 = 120.0;

/// Rounds a duration up to ten seconds, or a long one to whole minutes.
pub(crate) fn round_duration(seconds: f64) -> f64 {
    let unit = if seconds > MAX_IN_SECONDS { 60.0 } else { 10.0 };
    (seconds / unit).ceil() * unit
}

/// The flag for a round duration of at least this many seconds: `--duration 30s`.
pub(crate) fn duration_flag(seconds: f64) -> String {
    let rounded = round_duration(seconds);
    if rounded > MAX_IN_SECONDS {
        format!("--duration {}m", rounded / 60.0)
    } else {
        format!("--duration {rounded}s")
    }
}
