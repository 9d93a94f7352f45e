//! The system's clocks. All other crates read the time through this one.
//!
//! Two clocks matter. The *wall clock* (Unix time) is what a message's stamp is made of; it can be
//! stepped by NTP or by hand. The *monotonic clock* (`CLOCK_MONOTONIC`) never steps and is the same
//! for every process of one boot of one host. An [`Anchor`] ties them together once: after that,
//! "now" is the anchor plus monotonic time elapsed, so that a wall-clock step during a run can't
//! turn into latency. `s3mq bench` hands one anchor to both of its roles, which makes their stamps
//! comparable to the microsecond on one host.
//!
//! An anchor is useless on another host, whose monotonic clock has a different origin.
//! [`Anchor::is_of_this_boot`] detects that case.

// The one place that may read the raw clocks; clippy.toml bans them elsewhere.
#![allow(clippy::disallowed_methods)]

mod timer;

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustix::time::{ClockId, clock_gettime};
use s3mq_seam::{block_on, is_simulated, world};
use s3mq_system::{BOOT_CLOCK, boot_id};

pub use timer::Timer;

/// Reads `CLOCK_MONOTONIC`, in nanoseconds since a fixed point of this boot. It never steps back.
pub fn monotonic_ns() -> u64 {
    if let Some(world) = world() {
        let (monotonic_ns, _) = world.now();
        return monotonic_ns;
    }
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64
}

/// Nanoseconds of `CLOCK_BOOTTIME`: like [`monotonic_ns`], but it goes on while the machine is
/// suspended.
pub fn boottime_ns() -> u64 {
    if let Some(world) = world() {
        let (monotonic_ns, _) = world.now();
        return monotonic_ns + world.suspended_ns();
    }
    let now = clock_gettime(BOOT_CLOCK);
    now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64
}

/// A reading of the boot-time clock. Use it for the age of information about other machines, which
/// keep running while this machine is suspended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BootInstant(u64);

impl BootInstant {
    /// Reads the clock.
    pub fn now() -> Self {
        Self(boottime_ns())
    }

    /// The time since this reading.
    pub fn elapsed(self) -> Duration {
        Duration::from_nanos(boottime_ns().saturating_sub(self.0))
    }
}

/// Processor time that this thread has used, in microseconds, without the time that it waited for a
/// processor.
pub fn thread_cpu_us() -> i64 {
    if is_simulated() {
        return 0;
    }
    let time = clock_gettime(ClockId::ThreadCPUTime);
    time.tv_sec * 1_000_000 + time.tv_nsec / 1_000
}

/// The wall clock as Unix time in microseconds. It may step, so use an [`Anchor`] to measure
/// durations.
pub fn wall_us() -> i64 {
    if let Some(world) = world() {
        let (_, wall_us) = world.now();
        return wall_us;
    }
    match SystemTime::now().duration_since(UNIX_EPOCH) {
        Ok(since) => since.as_micros() as i64,
        Err(before) => -(before.duration().as_micros() as i64),
    }
}

/// Blocks this thread until the monotonic clock reads `deadline_ns`; returns at once if that is
/// past.
///
/// Accurate to the kernel's timer slack (tens of microseconds). A task waits with a [`Timer`].
pub fn sleep_until_ns(deadline_ns: u64) {
    let left = Duration::from_nanos(deadline_ns.saturating_sub(monotonic_ns()));
    if left.is_zero() {
        return;
    }
    if is_simulated() {
        block_on(tokio::time::sleep(left));
    } else {
        std::thread::sleep(left);
    }
}

/// One attempt to read both clocks at the same moment.
struct Reading {
    wall_us: i64,
    monotonic_ns: u64,
    /// How long the attempt took, which bounds its error.
    duration_ns: u64,
}

impl Reading {
    fn take() -> Self {
        let before_ns = monotonic_ns();
        let wall_us = wall_us();
        let duration_ns = monotonic_ns() - before_ns;
        Self {
            wall_us,
            monotonic_ns: before_ns + duration_ns / 2,
            duration_ns,
        }
    }
}

/// A wall-clock reading and a monotonic one taken together, and the boot they belong to.
///
/// An anchor's text form, `WALL_US:MONOTONIC_NS:BOOT_ID`, passes it to other processes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anchor {
    wall_us: i64,
    monotonic_ns: u64,
    boot_id: String,
    follows_sleep: bool,
}

impl Anchor {
    /// Reads both clocks now.
    pub fn now() -> Self {
        // Take the attempt with the shortest time between its readings: a pre-emption between them
        // would shift every stamp of the run.
        let mut best = Reading::take();
        for _ in 0..4 {
            let reading = Reading::take();
            if reading.duration_ns < best.duration_ns {
                best = reading;
            }
        }
        Self {
            wall_us: best.wall_us,
            monotonic_ns: best.monotonic_ns,
            boot_id: boot_id(),
            follows_sleep: false,
        }
    }

    /// Returns an anchor for timestamps rather than for durations. Its times follow the wall clock
    /// when that clock jumps ahead, as it does after the machine was suspended.
    #[must_use]
    pub fn following_sleep(self) -> Self {
        Self {
            follows_sleep: true,
            ..self
        }
    }

    /// The Unix time of the anchor's monotonic reading. With `follows_sleep`, it is corrected for a
    /// forward jump of the wall clock.
    fn base_us(&self) -> i64 {
        const MIN_LEAP_US: i64 = 1_000_000;
        if !self.follows_sleep {
            return self.wall_us;
        }
        let base_us = wall_us() - (monotonic_ns() as i64 - self.monotonic_ns as i64) / 1_000;
        if base_us > self.wall_us + MIN_LEAP_US {
            base_us
        } else {
            self.wall_us
        }
    }

    /// Whether the anchor was taken since this host booted. It is useless otherwise.
    pub fn is_of_this_boot(&self) -> bool {
        self.boot_id == boot_id()
    }

    /// Unix microseconds now: the anchor's wall clock plus the monotonic time since.
    pub fn now_us(&self) -> i64 {
        self.at_us(monotonic_ns())
    }

    /// Unix microseconds at a monotonic reading.
    pub fn at_us(&self, monotonic_ns: u64) -> i64 {
        self.base_us() + (monotonic_ns as i64 - self.monotonic_ns as i64).div_euclid(1_000)
    }

    /// The monotonic reading at a time given in Unix microseconds; `None` if that is before this
    /// host booted or out of range.
    pub fn ns_at(&self, us: i64) -> Option<u64> {
        let since_ns = us.checked_sub(self.base_us())?.checked_mul(1_000)?;
        u64::try_from(since_ns.checked_add(self.monotonic_ns as i64)?).ok()
    }

    /// Unix microseconds at which the anchor was taken.
    pub fn origin_us(&self) -> i64 {
        self.wall_us
    }

    /// The microseconds from when the anchor was taken until the Unix time `us`. The results are
    /// comparable between processes that use the same anchor.
    pub fn since_us(&self, us: i64) -> i64 {
        us - self.wall_us
    }

    /// How far the wall clock has been stepped (or slewed) since the anchor was taken, in
    /// microseconds; positive when it is ahead.
    pub fn wall_clock_step_us(&self) -> i64 {
        wall_us() - self.now_us()
    }
}

impl fmt::Display for Anchor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.wall_us, self.monotonic_ns, self.boot_id)
    }
}

impl FromStr for Anchor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let malformed = || format!("`{text}` is not WALL_US:MONOTONIC_NS:BOOT_ID");
        let (wall_us, rest) = text.split_once(':').ok_or_else(malformed)?;
        let (monotonic_ns, boot_id) = rest.split_once(':').ok_or_else(malformed)?;
        let wall_us: i64 = wall_us.parse().map_err(|_| malformed())?;
        let monotonic_ns: u64 = monotonic_ns.parse().map_err(|_| malformed())?;

        // Values that no clock can have would overflow in later calculations.
        let is_in_range = wall_us.unsigned_abs() < 1 << 60 && i64::try_from(monotonic_ns).is_ok();
        if boot_id.is_empty() || !is_in_range {
            return Err(malformed());
        }
        Ok(Self {
            wall_us,
            monotonic_ns,
            boot_id: boot_id.to_owned(),
            follows_sleep: false,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_anchor_survives_its_text_form() {
        let anchor = Anchor::now();
        assert_eq!(anchor.to_string().parse(), Ok(anchor.clone()));
        assert!(anchor.is_of_this_boot());
    }

    #[test]
    fn time_at_the_anchor_is_its_wall_clock() {
        let anchor: Anchor = "1700000000000000:5000000000:boot"
            .parse()
            .unwrap_or_else(|e| panic!("{e}"));
        assert_eq!(anchor.at_us(5_000_000_000), 1_700_000_000_000_000);
        assert_eq!(anchor.at_us(5_000_001_999), 1_700_000_000_000_001);
        assert_eq!(anchor.at_us(4_999_999_000), 1_699_999_999_999_999);
        assert!(!anchor.is_of_this_boot());
    }

    #[test]
    fn a_malformed_anchor_is_refused() {
        for text in [
            "",
            "1",
            "1:2",
            "1:2:",
            "x:2:b",
            "1:-2:b",
            "9223372036854775807:2:b",
            "-9223372036854775808:2:b",
            "1:18446744073709551615:b",
        ] {
            assert!(text.parse::<Anchor>().is_err(), "{text}");
        }
    }
}
