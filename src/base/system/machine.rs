//! The resource usage of this process, and a description of its machine.

use std::sync::OnceLock;

use rustix::time::{ClockId, clock_gettime};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::pauses;
pub(crate) use super::pauses::paused_within;
use s3mq_clock::monotonic_ns;
use s3mq_limits::{CpuQuota, cpu_quota};
pub(crate) use s3mq_system::reuse_memory;

/// The resources that a process has used since its start.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[cfg_attr(test, derive(Default))]
pub(crate) struct ResourceUsage {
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

/// The CPU quota and its counters when [`watch_pauses`] was called.
static QUOTA_AT_START: OnceLock<Option<CpuQuota>> = OnceLock::new();

/// Starts to measure pauses of this process: a thread wakes ten times a second and notes how late
/// it was woken. If the thread can't be started, nothing is measured.
pub(crate) fn watch_pauses() {
    if s3mq_seam::is_simulated() {
        return;
    }
    let _ = QUOTA_AT_START.set(cpu_quota());
    let _ = std::thread::Builder::new()
        .name("pauses".to_owned())
        .spawn(pauses::sample_forever);
}

impl ResourceUsage {
    /// The resource usage of this process so far.
    pub(crate) fn so_far() -> Self {
        let mut quota = cpu_quota();
        if s3mq_seam::is_simulated() {
            quota = None;
        }
        Self {
            cpu_seconds: cpu_seconds(),
            peak_rss_bytes: s3mq_system::peak_rss_bytes().unwrap_or(0),
            longest_pause_seconds: pauses::longest_pause_ns() as f64 / 1e9,
            cpu_quota: quota.map(|quota| quota.processors),
            throttled_share: quota.map(throttled_share),
        }
    }
}

/// The fraction of the CPU quota's periods since [`watch_pauses`] in which this process was
/// throttled.
fn throttled_share(now: CpuQuota) -> f64 {
    let mut periods = now.periods;
    let mut throttled_periods = now.throttled_periods;
    if let Some(Some(at_start)) = QUOTA_AT_START.get() {
        periods = periods.saturating_sub(at_start.periods);
        throttled_periods = throttled_periods.saturating_sub(at_start.throttled_periods);
    }
    throttled_periods as f64 / periods.max(1) as f64
}

/// Resident memory of this process, in bytes; 0 if the system doesn't report it.
pub(crate) fn rss_bytes() -> u64 {
    s3mq_system::rss_bytes().unwrap_or(0)
}

/// Processor time that this process has taken, in seconds.
pub(crate) fn cpu_seconds() -> f64 {
    if s3mq_seam::is_simulated() {
        return 0.0;
    }
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// How busy the processors that s3mq could use on a machine were during a rate.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct MachineLoad {
    /// The share of the processors' time in which they were busy.
    pub(crate) busy_share: f64,
    /// The share that went to other programs than the bench and its roles, such as a store on the
    /// same machine.
    pub(crate) others_share: f64,
}

impl MachineLoad {
    /// Whether the processors were almost always busy, mostly with other programs.
    pub(crate) fn is_overloaded_by_others(self) -> bool {
        self.busy_share >= 0.9 && self.others_share >= 0.5
    }

    /// Whether the roles probably waited for a processor. The threshold is low, because
    /// `busy_share` includes the bench's idle start and end.
    pub(crate) fn is_busy(self) -> bool {
        self.busy_share >= 0.75
    }

    /// Whether the machine was busy, mostly with the bench.
    pub(crate) fn is_overloaded_by_us(self) -> bool {
        self.is_busy() && self.busy_share - self.others_share > 0.5
    }
}

/// How the processors that a process may run on were used while a [`LoadMeter`] ran.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CpuUsage {
    /// Identifies the machine, which several workers may share.
    pub(crate) boot_id: String,
    /// The numbers of the processors, which are fewer than the machine's if the process is pinned.
    #[serde(default)]
    pub(crate) processors: Vec<usize>,
    pub(crate) busy_share: f64,
    /// The time that these processors together had.
    pub(crate) available_seconds: f64,
    /// The processor time of the measuring process, without its children.
    pub(crate) own_seconds: f64,
}

impl CpuUsage {
    /// Whether all processors of `other` are among these.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        let is_ours = |number| self.processors.contains(number);
        self.boot_id == other.boot_id && other.processors.iter().all(is_ours)
    }

    /// The load of the processors, if s3mq's processes took `our_seconds` of their time.
    pub(crate) fn load(&self, our_seconds: f64) -> MachineLoad {
        MachineLoad {
            busy_share: self.busy_share,
            others_share: (self.busy_share - our_seconds / self.available_seconds).max(0.0),
        }
    }
}

/// Measures a [`CpuUsage`].
pub(crate) struct LoadMeter {
    machine: Option<s3mq_system::CpuMeter>,
    started_ns: u64,
    cpu_seconds_at_start: f64,
}

impl LoadMeter {
    pub(crate) fn start() -> Self {
        Self {
            machine: s3mq_system::CpuMeter::start(),
            started_ns: monotonic_ns(),
            cpu_seconds_at_start: cpu_seconds(),
        }
    }

    /// Returns the usage since the start; `None` if too little time has passed, or if the system
    /// doesn't report its load.
    pub(crate) fn stop(self) -> Option<CpuUsage> {
        let seconds = monotonic_ns().saturating_sub(self.started_ns) as f64 / 1e9;
        let load = self.machine?.stop()?;
        let is_measured = seconds >= 0.5 && load.busy_share > 0.0;
        if !is_measured {
            return None;
        }
        Some(CpuUsage {
            boot_id: s3mq_system::boot_id().to_string(),
            busy_share: load.busy_share,
            available_seconds: seconds * load.processors.len() as f64,
            processors: load.processors,
            own_seconds: cpu_seconds() - self.cpu_seconds_at_start,
        })
    }
}

/// Serializes an unknown amount of memory, which is 0 in Rust, as `null`.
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
        assert!(usage.cpu_seconds >= before + 0.01, "{usage:?}");
        assert!(usage.peak_rss_bytes > 1 << 20, "{usage:?}");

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
