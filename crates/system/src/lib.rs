//! Platform-specific code.
//!
//! The modules `linux` and `portable` have the same functions. `portable` needs only POSIX and
//! sysinfo, and serves macOS; on Linux the tests run against both. A function returns `None` for a
//! value that the system doesn't report.

#[cfg_attr(
    target_os = "linux",
    allow(
        dead_code,
        unreachable_pub,
        reason = "compiled everywhere, to be tested"
    )
)]
mod portable;
mod reader;
mod stdio;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use sysinfo::{CpuRefreshKind, System};

pub use reader::{Capacity, Reader, Unread};
pub use stdio::Stream;

cfg_select! {
    all(target_os = "linux", not(feature = "portable")) => {
        mod linux;
        pub use linux::*;
        /// Whether the portable fallbacks are in use.
        pub const IS_PORTABLE: bool = false;
    }
    _ => {
        pub use portable::*;
        /// Whether the portable fallbacks are in use.
        pub const IS_PORTABLE: bool = true;
    }
}

/// The name of this host.
pub fn host_name() -> Option<String> {
    System::host_name().ok()
}

/// The name and version of the operating system.
pub fn os() -> Option<String> {
    // Result files record this text, and are compared by it. So a system must keep the name that it
    // has in existing results.
    let release = std::fs::read_to_string("/etc/os-release").unwrap_or_default();
    let name = release
        .lines()
        .find_map(|line| line.strip_prefix("PRETTY_NAME="));
    name.map(|name| name.trim_matches('"').to_owned())
        .or_else(|| System::long_os_version().ok())
}

/// The release of the kernel.
pub fn kernel() -> Option<String> {
    System::kernel_version().ok()
}

/// The model of the processor.
pub fn cpu_model() -> Option<String> {
    let mut system = System::new().ok()?;
    system.refresh_cpu_list(CpuRefreshKind::nothing());
    let model = system.cpus().first()?.brand();
    if model.is_empty() {
        return None;
    }
    Some(model.to_owned())
}

/// Measures the utilization of processors, whichever programs use them. A CPU quota of a control
/// group isn't taken into account.
#[derive(Debug)]
pub struct CpuMeter(System);

/// What a [`CpuMeter`] has measured.
#[derive(Debug, PartialEq)]
#[non_exhaustive]
pub struct CpuLoad {
    /// The numbers of the measured processors.
    pub processors: Vec<usize>,
    /// Their mean utilization, from 0 to 1.
    pub busy_share: f64,
}

impl CpuMeter {
    /// Starts to measure.
    pub fn start() -> Option<Self> {
        let mut system = System::new().ok()?;
        system.refresh_cpu_usage();
        Some(Self(system))
    }

    /// Returns the load since `start` of the processors that this process may run on.
    pub fn stop(mut self) -> Option<CpuLoad> {
        self.0.refresh_cpu_usage();
        let mut busy_shares = BTreeMap::new();
        for (index, cpu) in self.0.cpus().iter().enumerate() {
            // Linux leaves offline processors out, so only the name has the number: `cpu3`.
            let digits = cpu.name().strip_prefix("cpu").unwrap_or_default();
            let number = digits.parse().unwrap_or(index);
            busy_shares.insert(number, f64::from(cpu.usage()) / 100.0);
        }
        CpuLoad::of_allowed(busy_shares, allowed_processors().as_deref())
    }
}

impl CpuLoad {
    /// `busy_shares` has the utilization of each processor that the system lists, by its number.
    fn of_allowed(
        mut busy_shares: BTreeMap<usize, f64>,
        allowed: Option<&[usize]>,
    ) -> Option<Self> {
        // A list that is no longer than `allowed` counts as a whole, because some containers list
        // only their own processors, and number them anew.
        if let Some(allowed) = allowed
            && allowed.len() < busy_shares.len()
        {
            busy_shares.retain(|number, _| allowed.contains(number));
        }
        if busy_shares.is_empty() {
            return None;
        }
        Some(Self {
            busy_share: busy_shares.values().sum::<f64>() / busy_shares.len() as f64,
            processors: busy_shares.into_keys().collect(),
        })
    }
}

/// The machine's total memory, regardless of cgroup limits.
pub fn memory_bytes() -> Option<u64> {
    let mut system = System::new().ok()?;
    system.refresh_memory();
    let bytes = system.total_memory();
    (bytes > 0).then_some(bytes)
}

/// Raises the soft limit of open files as far as possible. Each connection needs a file, and shells
/// set a low soft limit.
pub fn raise_file_limit() {
    /// The fallback for macOS, which reports no hard limit but may refuse a higher soft limit than
    /// this.
    const OPEN_MAX: u64 = 10_240;
    let limit = getrlimit(Resource::Nofile);
    let raise_to = |current| setrlimit(Resource::Nofile, Rlimit { current, ..limit });
    if raise_to(limit.maximum).is_err() {
        let _ = raise_to(limit.current.map(|files| files.max(OPEN_MAX)));
    }
}

/// Whether SIGHUP is ignored, as under `nohup`. If so, the caller shouldn't install a handler,
/// which would defeat `nohup`.
#[allow(unsafe_code, reason = "rustix has no sigaction")]
pub fn hangup_is_ignored() -> bool {
    // SAFETY: zeroes are a valid `sigaction`, and without a new action the call only fills in the
    // current one.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(libc::SIGHUP, std::ptr::null(), &mut action) == 0
            && action.sa_sigaction == libc::SIG_IGN
    }
}

/// Makes the allocator reuse freed memory of any size. By default, glibc returns allocations of
/// more than 32 MB to the system each time, and mapping such pages again can take half of a
/// consumer's time. Single messages and the buffers of the embedded store may be that large.
pub fn reuse_memory() {
    reuse_memory_below(1 << 30);
}

/// Makes the allocator reuse freed memory, but return allocations of `bytes` or more to the system.
#[allow(
    unsafe_code,
    reason = "sets two numbers of the allocator; an unknown one is refused"
)]
#[cfg_attr(
    not(target_env = "gnu"),
    allow(unused_variables, reason = "only glibc has the setting")
)]
pub fn reuse_memory_below(bytes: i32) {
    #[cfg(target_env = "gnu")]
    unsafe {
        // Older versions of glibc refuse a very high mmap threshold. In that case, don't set the
        // trim threshold either: setting it turns off glibc's dynamic mmap threshold, so smaller
        // allocations would be mapped anew each time, too.
        if libc::mallopt(libc::M_MMAP_THRESHOLD, bytes) == 1 {
            libc::mallopt(libc::M_TRIM_THRESHOLD, 256 << 20);
        }
    }
}

/// Makes all threads allocate from one malloc arena; call it before any thread is started. By
/// default, glibc has several arenas that each stay at their peak size, so memory grows with the
/// number of processors.
#[allow(unsafe_code, reason = "sets a number of the allocator")]
pub fn share_one_heap() {
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, 1);
    }
}
