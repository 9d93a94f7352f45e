//! The resource usage of this process, and a description of its machine.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use s3mq_clock::monotonic_ns;
use s3mq_limits::{CpuQuota, cpu_quota};
pub use s3mq_system::reuse_memory;

/// The resources that a process has used since its start.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[cfg_attr(test, derive(Default))]
pub struct ResourceUsage {
    /// Processor time of all threads of the process, user and system, in seconds.
    pub cpu_seconds: f64,
    /// Peak resident memory, in bytes; `null` (in Rust, 0) if the system doesn't report it.
    #[serde(with = "zero_as_null")]
    #[schemars(with = "Option<u64>")]
    pub peak_rss_bytes: u64,
    /// The longest time for which the process did not run, in seconds: because it was stopped,
    /// swapped out, or got no processor. 0 without [`watch_pauses`].
    pub longest_pause_seconds: f64,
    /// The CPU quota of the process's control groups, in processors; `None` without a quota.
    pub cpu_quota: Option<f64>,
    /// The share of the quota's periods in which the process was throttled; `None` without a quota.
    pub throttled_share: Option<f64>,
}

static QUOTA_AT_START: OnceLock<Option<CpuQuota>> = OnceLock::new();
static PAUSES: Mutex<Pauses> = Mutex::new(Pauses::NONE);
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// The times in which a process did not run. Times are those of the monotonic clock.
struct Pauses {
    /// When the thread that watches was last awake.
    looked_ns: Option<u64>,
    longest_ns: u64,
    /// The end and the length of the latest pauses.
    latest: VecDeque<(u64, u64)>,
}

impl Pauses {
    const NONE: Self = Self {
        looked_ns: None,
        longest_ns: 0,
        latest: VecDeque::new(),
    };
    /// Enough samples for at least a minute.
    const KEPT: usize = 600;

    fn late_ns(&self, now_ns: u64) -> u64 {
        self.looked_ns.map_or(0, |looked_ns| {
            now_ns.saturating_sub(looked_ns + LOOK_EVERY.as_nanos() as u64)
        })
    }

    fn sample(&mut self, now_ns: u64) {
        let late_ns = self.late_ns(now_ns);
        if self.latest.len() == Self::KEPT {
            self.latest.pop_front();
        }
        self.latest.push_back((now_ns, late_ns));
        (self.looked_ns, self.longest_ns) = (Some(now_ns), self.longest_ns.max(late_ns));
    }

    fn within(&self, now_ns: u64, time: Duration) -> Duration {
        let recent = self
            .latest
            .iter()
            .filter(|(end_ns, _)| Duration::from_nanos(now_ns.saturating_sub(*end_ns)) <= time);
        // After a pause, the caller may run before the thread that watches.
        Duration::from_nanos(recent.map(|(_, ns)| ns).sum::<u64>() + self.late_ns(now_ns))
    }
}

fn pauses() -> MutexGuard<'static, Pauses> {
    PAUSES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The sum of this process's pauses that ended within the last `time`. Zero without
/// [`watch_pauses`].
pub(crate) fn paused_within(time: Duration) -> Duration {
    pauses().within(monotonic_ns(), time)
}

/// Starts to measure pauses of this process: a thread wakes ten times a second and notes how late
/// it was woken. If the thread can't be started, nothing is measured.
pub fn watch_pauses() {
    if s3mq_seam::is_simulated() {
        return;
    }
    let _ = QUOTA_AT_START.set(cpu_quota());
    let _ = std::thread::Builder::new()
        .name("pauses".to_owned())
        .spawn(|| {
            loop {
                pauses().sample(monotonic_ns());
                std::thread::sleep(LOOK_EVERY);
            }
        });
}

impl ResourceUsage {
    /// The resource usage of this process so far.
    pub fn so_far() -> Self {
        let quota = cpu_quota().filter(|_| !s3mq_seam::is_simulated());
        Self {
            cpu_seconds: cpu_seconds(),
            peak_rss_bytes: s3mq_system::peak_rss_bytes().unwrap_or(0),
            longest_pause_seconds: pauses().longest_ns as f64 / 1e9,
            cpu_quota: quota.map(|quota| quota.processors),
            throttled_share: quota.map(throttled_share),
        }
    }
}

/// The share of the periods since [`watch_pauses`] in which the quota was used up.
fn throttled_share(now: CpuQuota) -> f64 {
    let before = QUOTA_AT_START.get().copied().flatten();
    let since =
        |count: fn(&CpuQuota) -> u64| count(&now).saturating_sub(before.as_ref().map_or(0, count));
    since(|quota| quota.throttled_periods) as f64 / since(|quota| quota.periods).max(1) as f64
}

/// Resident memory of this process, in bytes; 0 if the system doesn't report it.
pub fn rss_bytes() -> u64 {
    s3mq_system::rss_bytes().unwrap_or(0)
}

/// Processor time that this process has taken, in seconds.
pub fn cpu_seconds() -> f64 {
    if s3mq_seam::is_simulated() {
        return 0.0;
    }
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// How busy all processors of a machine were during a rate.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct MachineLoad {
    /// The share of the processors' time in which they were busy.
    pub(crate) busy_share: f64,
    /// The share that went to other programs than the bench and its roles, such as a store on the
    /// same machine.
    pub(crate) others_share: f64,
}

impl MachineLoad {
    /// Whether there was hardly any time left, and others took most of it.
    pub(crate) fn is_overloaded_by_others(self) -> bool {
        self.busy_share >= 0.9 && self.others_share >= 0.5
    }

    /// Whether there was little time left, and the bench took most of it. The share includes the
    /// idle start and end.
    pub(crate) fn is_overloaded_by_us(self) -> bool {
        self.busy_share >= 0.8 && self.busy_share - self.others_share > 0.5
    }
}

/// Measures a [`MachineLoad`].
pub(crate) struct LoadMeter {
    machine: s3mq_system::CpuMeter,
    started_ns: u64,
    own_seconds: f64,
}

impl LoadMeter {
    pub(crate) fn start() -> Self {
        Self {
            machine: s3mq_system::CpuMeter::start(),
            started_ns: monotonic_ns(),
            own_seconds: cpu_seconds(),
        }
    }

    /// Returns the load since the start. The children of this process took `children_seconds` of
    /// processor time. `None` if the time was too short to tell, or the system doesn't report it.
    pub(crate) fn stop(self, children_seconds: f64) -> Option<MachineLoad> {
        let seconds = monotonic_ns().saturating_sub(self.started_ns) as f64 / 1e9;
        let (processors, busy_share) = self.machine.stop();
        let own_share =
            (cpu_seconds() - self.own_seconds + children_seconds) / seconds / processors as f64;
        (seconds >= 0.5 && busy_share > 0.0 && processors > 0).then(|| MachineLoad {
            busy_share,
            others_share: (busy_share - own_share).max(0.0),
        })
    }
}

/// For amounts of memory, where 0 stands for unknown: files have `null` instead.
mod zero_as_null {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(bytes: &u64, serializer: S) -> Result<S::Ok, S::Error> {
        std::num::NonZero::new(*bytes).serialize(serializer)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
        Option::deserialize(deserializer).map(Option::unwrap_or_default)
    }
}

/// A description of the machine, which is stored with results.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Machine {
    /// Model of the processor.
    pub cpu: String,
    /// Logical processors that may be used.
    pub processors: usize,
    /// Memory that a process may use, in bytes: the machine's memory, or the limit of a control
    /// group. `null` (in Rust, 0) if the system doesn't report it.
    #[serde(with = "zero_as_null")]
    #[schemars(with = "Option<u64>")]
    pub memory_bytes: u64,
    /// Operating system, as it names itself.
    pub os: String,
    /// Kernel release.
    pub kernel: String,
}

impl Machine {
    /// Describes the machine of this process.
    pub fn this() -> Self {
        let unknown = || "unknown".to_owned();
        Self {
            cpu: s3mq_system::cpu_model().unwrap_or_else(unknown),
            processors: std::thread::available_parallelism().map_or(1, usize::from),
            memory_bytes: s3mq_limits::memory_bytes().unwrap_or(0),
            os: s3mq_system::os().unwrap_or_else(|| std::env::consts::OS.to_owned()),
            kernel: s3mq_system::kernel().unwrap_or_else(unknown),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recent_pauses_add_up_and_one_that_just_ended_counts() {
        const MS: u64 = 1_000_000;
        let mut pauses = Pauses::NONE;
        [0, 5_100, 5_200, 20_000, 20_100, 21_200, 22_300]
            .into_iter()
            .for_each(|ms| pauses.sample(ms * MS));
        assert_eq!(pauses.longest_ns, 14_700 * MS);
        let within = |now_ms, ms| {
            pauses
                .within(now_ms * MS, Duration::from_millis(ms))
                .as_millis()
        };
        assert_eq!(
            (within(22_350, 2_000), within(22_350, 3_000)),
            (2_000, 16_700)
        );
        assert_eq!(within(26_400, 1_000), 4_000);
    }

    #[test]
    fn a_machine_is_overloaded_by_others_only_if_it_is_full_and_they_took_most() {
        for (busy_share, others_share, is_it) in
            [(1.0, 0.9, true), (1.0, 0.1, false), (0.6, 0.6, false)]
        {
            assert_eq!(
                MachineLoad {
                    busy_share,
                    others_share
                }
                .is_overloaded_by_others(),
                is_it
            );
        }
    }

    #[test]
    fn unknown_memory_is_written_as_null() {
        for (memory_bytes, written) in [(0, "null"), (4096, "4096")] {
            let machine = Machine {
                memory_bytes,
                ..Machine::this()
            };
            let json = serde_json::to_value(&machine).unwrap();
            assert_eq!(json["memory_bytes"].to_string(), written);
            assert_eq!(serde_json::from_value::<Machine>(json).unwrap(), machine);
        }
    }

    #[test]
    fn reports_nonzero_resource_usage() {
        let before = cpu_seconds();
        let mut sum = 0u64;
        while cpu_seconds() - before < 0.01 {
            sum = std::hint::black_box(sum.wrapping_add(1));
        }
        let usage = ResourceUsage::so_far();
        assert!(
            usage.cpu_seconds >= before + 0.01 && usage.peak_rss_bytes > 1 << 20,
            "{usage:?}"
        );
        // Linux counts resident pages lazily, so the current memory can't be compared with the
        // peak.
        let held = std::hint::black_box(vec![1u8; 32 << 20]);
        for bytes in [rss_bytes(), ResourceUsage::so_far().peak_rss_bytes] {
            assert!(
                (held.len() as u64..=Machine::this().memory_bytes).contains(&bytes),
                "{bytes}"
            );
        }
    }
}
