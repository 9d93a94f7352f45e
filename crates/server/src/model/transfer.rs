//! Models how long it takes to transfer the body of a request or a response.
//!
//! A constant speed doesn't describe S3. The start of a body is transferred several times more
//! slowly than the rest, and the latency varies more for large bodies than for small ones.

use std::collections::BTreeMap;

use super::times::P99_Z_SCORE;

const SPEED: &str = "bytes_per_second";
const FIRST_BYTES: &str = "first_bytes";
const FIRST_SPEED: &str = "first_bytes_per_second";
const P99_FACTOR: &str = "transfer_p99_factor";
/// The keys of an operation's table that describe its transfer.
pub(super) const KEYS: [&str; 4] = [SPEED, FIRST_BYTES, FIRST_SPEED, P99_FACTOR];

/// The maximum that a setting may have, as a number and as text for the error message.
#[derive(Clone, Copy)]
struct Max {
    value: f64,
    text: &'static str,
}

const MAX_BYTES: Max = Max {
    value: 1e12,
    text: "1e12",
};
const MAX_FACTOR: Max = Max {
    value: 100.0,
    text: "100",
};

/// What is wrong with the keys that describe a transfer.
#[derive(Debug, thiserror::Error)]
pub(super) enum TransferError {
    #[error("`{key}` needs `{needed}` too")]
    MissingKey {
        key: &'static str,
        needed: &'static str,
    },
    #[error("`{key}` must be a number from 1 to {max}")]
    OutOfRange {
        key: &'static str,
        max: &'static str,
    },
}

/// The speeds at which a body is transferred.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Transfer {
    /// How many bytes at the start of a body are transferred at `first_bytes_per_second`.
    first_bytes: f64,
    first_bytes_per_second: f64,
    /// The speed of the rest of the body.
    bytes_per_second: f64,
    /// The 99th percentile of the transfer's time, as a multiple of its median.
    p99_factor: f64,
}

impl Transfer {
    /// Reads the transfer speeds from an operation's TOML table; `None` if it gives no speed.
    pub(super) fn read(table: &BTreeMap<String, f64>) -> Result<Option<Self>, TransferError> {
        for (key, needed) in [
            (FIRST_BYTES, FIRST_SPEED),
            (FIRST_SPEED, FIRST_BYTES),
            (FIRST_BYTES, SPEED),
            (P99_FACTOR, SPEED),
        ] {
            if table.contains_key(key) && !table.contains_key(needed) {
                return Err(TransferError::MissingKey { key, needed });
            }
        }
        let Some(bytes_per_second) = number(table, SPEED, MAX_BYTES)? else {
            return Ok(None);
        };
        let first_speed = number(table, FIRST_SPEED, MAX_BYTES)?;
        Ok(Some(Self {
            first_bytes: number(table, FIRST_BYTES, MAX_BYTES)?.unwrap_or(0.0),
            first_bytes_per_second: first_speed.unwrap_or(bytes_per_second),
            bytes_per_second,
            p99_factor: number(table, P99_FACTOR, MAX_FACTOR)?.unwrap_or(1.0),
        }))
    }

    /// Returns how many seconds it takes to transfer `bytes`. The duration is log-normal: a z-score
    /// of 0 gives the median, and [`P99_Z_SCORE`] gives the median multiplied by `p99_factor`.
    pub(super) fn seconds(&self, bytes: u64, z_score: f64) -> f64 {
        let first = self.first_bytes.min(bytes as f64);
        let rest = bytes as f64 - first;
        let median = first / self.first_bytes_per_second + rest / self.bytes_per_second;
        median * self.p99_factor.powf(z_score / P99_Z_SCORE)
    }
}

/// The value of a key, if the table has it. Fails unless the value is between 1 and `max`.
fn number(
    table: &BTreeMap<String, f64>,
    key: &'static str,
    max: Max,
) -> Result<Option<f64>, TransferError> {
    let value = table.get(key).copied();
    if value.is_some_and(|value| !(1.0..=max.value).contains(&value)) {
        return Err(TransferError::OutOfRange { key, max: max.text });
    }
    Ok(value)
}
