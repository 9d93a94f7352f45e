//! The implementation for Linux, which offers more than POSIX.

use std::os::fd::AsRawFd;
use std::path::PathBuf;
use std::{fs, io};

use rustix::process::{Signal, set_parent_process_death_signal, setpriority_process};
use rustix::time::ClockId;

use crate::portable;

/// A monotonic clock that goes on while the machine is suspended.
pub const BOOT_CLOCK: ClockId = ClockId::Boottime;

/// Tells this boot of this host from any other.
pub fn boot_id() -> String {
    match fs::read_to_string("/proc/sys/kernel/random/boot_id") {
        Ok(id) => id.trim().to_owned(),
        Err(_) => portable::boot_id(),
    }
}

/// The executable of this process, even if another build has replaced the file since: results of
/// two builds must not be mixed.
pub fn this_program() -> io::Result<PathBuf> {
    Ok("/proc/self/exe".into())
}

/// Names this process in lists of processes, where one started from [`this_program`] would be
/// called `exe`.
pub fn name_process(name: &str) {
    let _ = fs::write("/proc/self/comm", name);
}

/// Resident memory of this process, from the same counters as its peak.
pub fn rss_bytes() -> Option<u64> {
    status_bytes("VmRSS:")
}

/// Peak resident memory of this process. sysinfo reports no peak, and the peak of `getrusage`
/// survives `exec`: a role would report the memory of the bench that started it.
pub fn peak_rss_bytes() -> Option<u64> {
    status_bytes("VmHWM:")
}

fn status_bytes(field: &str) -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let amount = status.lines().find_map(|line| line.strip_prefix(field))?;
    let kibibytes: u64 = amount.trim().strip_suffix(" kB")?.parse().ok()?;
    Some(kibibytes * 1024)
}

/// Sets the nice value of the calling thread alone.
pub fn set_thread_nice(nice: i32) -> io::Result<()> {
    Ok(setpriority_process(None, nice)?)
}

/// Has the kernel send SIGCONT when the parent ends. The signal also comes if only the parent's
/// *thread* that started this process ends, but it does nothing to a running process.
pub fn continue_when_parent_ends() -> io::Result<()> {
    Ok(set_parent_process_death_signal(Some(Signal::CONT))?)
}

/// A path by which an open file can be opened again, with other rights.
pub fn path_of(file: &fs::File) -> io::Result<PathBuf> {
    Ok(format!("/proc/self/fd/{}", file.as_raw_fd()).into())
}
