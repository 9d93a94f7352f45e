//! The implementation for Linux, which offers more than POSIX.

use std::os::fd::AsRawFd;
use std::path::PathBuf;
use std::{fs, io};

use rustix::process::{Signal, set_parent_process_death_signal, setpriority_process};
use rustix::thread::{CpuSet, sched_getaffinity};
use rustix::time::ClockId;

use crate::portable;

/// A monotonic clock that goes on while the machine is suspended.
pub const BOOT_CLOCK: ClockId = ClockId::Boottime;

/// An identifier that is unique to this boot of this host.
pub fn boot_id() -> String {
    match fs::read_to_string("/proc/sys/kernel/random/boot_id") {
        Ok(id) => id.trim().to_owned(),
        Err(_) => portable::boot_id(),
    }
}

/// A path to the running executable, which stays valid if another build replaces the file. Children
/// are started from it, so that a run never mixes two builds.
pub fn this_program() -> io::Result<PathBuf> {
    Ok("/proc/self/exe".into())
}

/// Sets the name that `ps` shows. A process started from [`this_program`] would otherwise be called
/// `exe`.
pub fn name_process(name: &str) {
    let _ = fs::write("/proc/self/comm", name);
}

/// Resident memory of this process, from the same kernel counters as [`peak_rss_bytes`].
pub fn rss_bytes() -> Option<u64> {
    status_bytes("VmRSS:")
}

/// Peak resident memory of this process. It is read from `/proc`, because sysinfo reports no peak,
/// and the peak of `getrusage` survives `exec`, so a child would report its parent's memory.
pub fn peak_rss_bytes() -> Option<u64> {
    status_bytes("VmHWM:")
}

fn status_bytes(field: &str) -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let amount = status.lines().find_map(|line| line.strip_prefix(field))?;
    let kibibytes: u64 = amount.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kibibytes * 1024)
}

/// The numbers of the processors that the calling thread may run on, as `taskset` or a cpuset
/// limits them.
pub fn allowed_processors() -> Option<Vec<usize>> {
    let set = sched_getaffinity(None).ok()?;
    let numbers = (0..CpuSet::MAX_CPU).filter(|&number| set.is_set(number));
    Some(numbers.collect())
}

/// Sets the nice value of the calling thread alone.
pub fn set_thread_nice(nice: i32) -> io::Result<()> {
    Ok(setpriority_process(None, nice)?)
}

/// Asks the kernel to send SIGCONT when the parent exits, which wakes this process if it is
/// stopped. The signal also comes if only the parent's spawning *thread* exits, but it is harmless
/// to a running process.
pub fn continue_when_parent_ends() -> io::Result<()> {
    Ok(set_parent_process_death_signal(Some(Signal::CONT))?)
}

/// A path through which an open file can be reopened in another access mode.
pub fn path_of(file: &fs::File) -> io::Result<PathBuf> {
    Ok(format!("/proc/self/fd/{}", file.as_raw_fd()).into())
}
