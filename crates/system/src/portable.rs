//! The implementation that needs only POSIX and sysinfo.

use std::io;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::SystemTime;

use rustix::time::ClockId;
use sysinfo::{ProcessRefreshKind, ProcessesToUpdate, System};

/// A monotonic clock. On macOS it goes on while the machine is suspended.
pub const BOOT_CLOCK: ClockId = ClockId::Monotonic;

/// An identifier that is unique to this boot of this host. It contains the boot time, so it may
/// change if the wall clock is stepped.
pub fn boot_id() -> String {
    format!(
        "{}@{}",
        crate::host_name().unwrap_or_default(),
        System::boot_time().unwrap_or_default()
    )
}

/// The file that this process was started from. Fails if another build has replaced it since the
/// first call: results of two builds must not be mixed.
pub fn this_program() -> io::Result<PathBuf> {
    static MODIFIED: OnceLock<SystemTime> = OnceLock::new();
    unchanged(std::env::current_exe()?, &MODIFIED)
}

/// Returns `program` if its modification time is unchanged. The first call caches that time in
/// `first_modified`.
pub(crate) fn unchanged(
    program: PathBuf,
    first_modified: &OnceLock<SystemTime>,
) -> io::Result<PathBuf> {
    match program.metadata().and_then(|file| file.modified()) {
        Ok(modified) if modified == *first_modified.get_or_init(|| modified) => Ok(program),
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Err(io::Error::other(
            "the s3mq binary was replaced while it ran; run the command again",
        )),
    }
}

/// Does nothing: a process started from [`this_program`] has its name already.
pub fn name_process(_name: &str) {}

/// Resident memory of this process.
pub fn rss_bytes() -> Option<u64> {
    let pid = sysinfo::get_current_pid().ok()?;
    let mut system = System::new().ok()?;
    let memory = ProcessRefreshKind::nothing().without_tasks().with_memory();
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), false, memory);
    let bytes = system.process(pid)?.memory();
    (bytes > 0).then_some(bytes)
}

/// Peak resident memory of this process.
#[allow(unsafe_code, reason = "neither rustix nor sysinfo has getrusage")]
pub fn peak_rss_bytes() -> Option<u64> {
    const UNIT_BYTES: u64 = if cfg!(target_vendor = "apple") {
        1
    } else {
        1024
    };
    // SAFETY: zeroes are a valid `rusage`, and the call only fills it in.
    let usage = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        if libc::getrusage(libc::RUSAGE_SELF, &mut usage) != 0 {
            return None;
        }
        usage
    };
    let bytes = u64::try_from(usage.ru_maxrss).ok()? * UNIT_BYTES;
    (bytes > 0).then_some(bytes)
}

/// Unknown: POSIX can't pin a process to processors.
pub fn allowed_processors() -> Option<Vec<usize>> {
    None
}

/// Unsupported: in POSIX the nice value is the whole process's.
pub fn set_thread_nice(_nice: i32) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Unsupported. The kernel still continues a stopped process whose process group is orphaned.
pub fn continue_when_parent_ends() -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// A path through which an open file can be reopened in another access mode. macOS needs the real
/// path, because its `/dev/fd` keeps the original mode.
pub fn path_of(file: &std::fs::File) -> io::Result<PathBuf> {
    #[cfg(target_vendor = "apple")]
    let path = rustix::fs::getpath(file)?
        .into_string()
        .map_err(io::Error::other)?;
    #[cfg(not(target_vendor = "apple"))]
    let path = format!("/dev/fd/{}", std::os::fd::AsRawFd::as_raw_fd(file));
    Ok(path.into())
}
