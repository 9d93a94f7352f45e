//! Detects when a rate isn't sustained because of too little bandwidth between the roles and the
//! store.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Statistics of one process's large uploads or downloads.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Transfers {
    pub(crate) bytes: u64,
    /// The time in which at least one transfer was under way.
    pub(crate) seconds: f64,
    /// How long the process was blocked by its limit on bytes in flight, when more concurrency
    /// might have raised its throughput.
    pub(crate) held_back_seconds: f64,
    /// The processor time for hashing the uploads.
    #[serde(default)]
    pub(crate) hashing_seconds: f64,
    /// The speed of a single transfer, in bytes per second. It is set only if the speed doesn't
    /// depend on the number of concurrent transfers.
    pub(crate) connection_speed: Option<f64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema, strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub(crate) enum Direction {
    Uploads,
    Downloads,
}

/// Transfers that took longer than the schedule of their messages.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct BandwidthLimit {
    /// Whether the producers' uploads or the consumers' downloads were too slow.
    pub(crate) direction: Direction,
    /// The throughput of all those transfers together.
    pub(crate) bytes_per_second: f64,
    /// The throughput of one upload at the end of the run; `None` unless the last uploads were
    /// about equally fast, however many of them ran at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) connection_bytes_per_second: Option<f64>,
}

impl BandwidthLimit {
    /// Returns the bandwidth limit if any role's transfers took over 5 % longer than `seconds`, the
    /// length of the schedule.
    pub(crate) fn find(direction: Direction, roles: &[Transfers], seconds: f64) -> Option<Self> {
        let busy_seconds = roles.iter().map(|role| role.seconds).fold(0.0, f64::max);
        let is_too_slow = busy_seconds > 1.05 * seconds;
        if !is_too_slow {
            return None;
        }

        let bytes: u64 = roles.iter().map(|role| role.bytes).sum();
        Some(Self {
            direction,
            bytes_per_second: bytes as f64 / busy_seconds,
            connection_bytes_per_second: slowest_connection_speed(roles),
        })
    }
}

/// The speed of the slowest connection, if every process reports a per-connection speed limit. One
/// such report isn't enough: on a saturated shared link, a process also gains from more
/// connections, at the expense of the other processes.
fn slowest_connection_speed(roles: &[Transfers]) -> Option<f64> {
    let speeds: Option<Vec<f64>> = roles.iter().map(|role| role.connection_speed).collect();
    speeds?.into_iter().reduce(f64::min)
}

/// A limit of s3mq itself that kept a rate from being sustained.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema, strum::Display)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ClientLimit {
    /// A producer had as many bytes in flight as it may.
    #[strum(to_string = "a producer's upload window was at its largest; use more --producers")]
    UploadWindow,
    /// A consumer had as many bytes in flight as it may.
    #[strum(to_string = "a consumer's download window was at its largest")]
    DownloadWindow,
    /// The processors were busy, mostly with the roles and any embedded store.
    #[strum(to_string = "s3mq and any store on its machine kept all processors busy")]
    Processors,
}

impl fmt::Display for BandwidthLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let total = format_speed(self.bytes_per_second);
        match self.connection_bytes_per_second {
            // This speed comes from the last few uploads, so it doesn't prove what limited the run.
            Some(speed) => write!(
                f,
                "the uploads carried only {total} together, and {} a connection at the end",
                format_speed(speed)
            ),
            None => write!(
                f,
                "the {} reached a bandwidth of {total}, which is too little for this rate",
                self.direction
            ),
        }
    }
}

fn format_speed(bytes_per_second: f64) -> String {
    if bytes_per_second < 1e6 {
        format!("{:.0} kB/s", bytes_per_second / 1e3)
    } else {
        format!("{:.1} MB/s", bytes_per_second / 1e6)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_names_the_whole_bandwidth_beside_that_of_a_connection() {
        let limit = BandwidthLimit {
            direction: Direction::Uploads,
            bytes_per_second: 188e6,
            connection_bytes_per_second: Some(7.3e6),
        };
        let text = limit.to_string();
        assert!(text.contains("188.0 MB/s together"), "{text}");
        assert!(text.contains("7.3 MB/s a connection"), "{text}");
    }
}
