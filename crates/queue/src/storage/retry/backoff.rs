//! The pauses between attempts.

use std::time::Duration;

use s3mq_seam::random;

/// The longest pause between two attempts. It is short so that the end of an outage is noticed
/// soon.
pub(crate) const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// Exponential backoff with full jitter: each pause is random, between zero and a maximum that
/// doubles every time. The jitter keeps producers that lost to the same commit from colliding
/// again. The field is the next pause's maximum.
#[derive(Debug)]
pub(crate) struct Backoff(pub Duration);

impl Backoff {
    /// Pauses, and doubles the maximum of the next pause, up to `max`.
    pub(crate) async fn pause(&mut self, max: Duration) {
        tokio::time::sleep(self.0.mul_f64(random::fraction())).await;
        self.0 = (self.0 * 2).min(max);
    }
}
