//! The memory and processor time that this process may use: the machine's memory, and the limits of
//! the control groups that the process is in and of their parents (cgroups v1 and v2; only Linux
//! has them). <https://docs.kernel.org/admin-guide/cgroup-v2.html>,
//! <https://docs.kernel.org/admin-guide/cgroup-v1/>

use std::fs;
use std::path::{Path, PathBuf};

/// The memory that this process may use, in bytes: the machine's, or the lowest limit of its
/// control groups if that is less. `None` if the system doesn't say.
pub fn memory_bytes() -> Option<u64> {
    let groups = groups("memory");
    let limits = groups.iter().filter_map(Group::memory_limit);
    limits.chain(s3mq_system::memory_bytes()).min()
}

/// The CPU quota of a control group, and how often the group was throttled.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CpuQuota {
    /// The quota as a number of processors: 0.5 is half the time of one.
    pub processors: f64,
    /// Number of periods in which the group had something to run.
    pub periods: u64,
    /// Number of scheduling periods in which the group used up its quota and was throttled.
    pub throttled_periods: u64,
}

/// The lowest quota of the control groups of this process; `None` if there is none.
pub fn cpu_quota() -> Option<CpuQuota> {
    let groups = groups("cpu");
    let quotas = groups.iter().filter_map(Group::cpu_quota);
    quotas.min_by(|a, b| a.processors.total_cmp(&b.processors))
}

/// A control group that this process is in, or a parent of it.
#[derive(Debug, PartialEq)]
struct Group {
    directory: PathBuf,
    is_v2: bool,
}

impl Group {
    fn memory_limit(&self) -> Option<u64> {
        if self.is_v2 {
            // `max` means no limit. It isn't a number, so it becomes `None`.
            self.number("memory.max")
        } else {
            self.number("memory.limit_in_bytes")
        }
    }

    fn cpu_quota(&self) -> Option<CpuQuota> {
        let processors = self.processors()?;
        let stat = self.read("cpu.stat").unwrap_or_default();
        Some(CpuQuota {
            processors,
            periods: counter(&stat, "nr_periods").unwrap_or(0),
            throttled_periods: counter(&stat, "nr_throttled").unwrap_or(0),
        })
    }

    /// The group's quota as a number of processors.
    fn processors(&self) -> Option<f64> {
        let quota_us: f64;
        let period_us: f64;
        if self.is_v2 {
            let max = self.read("cpu.max")?;
            let (quota, period) = max.trim().split_once(' ')?;
            quota_us = quota.parse().ok()?;
            period_us = period.parse().ok()?;
        } else {
            quota_us = self.number("cpu.cfs_quota_us")?;
            period_us = self.number("cpu.cfs_period_us")?;
        }
        // -1 means no quota.
        let has_quota = quota_us > 0.0 && period_us > 0.0;
        has_quota.then_some(quota_us / period_us)
    }

    fn read(&self, file: &str) -> Option<String> {
        fs::read_to_string(self.directory.join(file)).ok()
    }

    fn number<T: std::str::FromStr>(&self, file: &str) -> Option<T> {
        self.read(file)?.trim().parse().ok()
    }
}

/// Reads a counter from the text of `cpu.stat`.
fn counter(stat: &str, name: &str) -> Option<u64> {
    let mut fields = stat.lines().filter_map(|line| line.split_once(' '));
    let (_, count) = fields.find(|(field, _)| *field == name)?;
    count.trim().parse().ok()
}

/// The control groups for a controller, from this process's own group up to the root.
fn groups(controller: &str) -> Vec<Group> {
    let membership = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let Some((path, is_v2)) = member_of(&membership, controller) else {
        return Vec::new();
    };
    let mount = Path::new("/sys/fs/cgroup");
    let root = if is_v2 {
        mount.to_owned()
    } else {
        mount.join(controller)
    };

    let own = root.join(path.trim_start_matches('/'));
    // In a container the path may be the host's, and only the root of the mounted hierarchy exists.
    let own = if own.is_dir() { own } else { root.clone() };
    let parents = own
        .ancestors()
        .take_while(|directory| directory.starts_with(&root));
    parents
        .map(|directory| Group {
            directory: directory.to_owned(),
            is_v2,
        })
        .collect()
}

/// The path of the control group for a controller, from the text of `/proc/self/cgroup`, and
/// whether it is of version 2.
fn member_of<'a>(membership: &'a str, controller: &str) -> Option<(&'a str, bool)> {
    // Each line is `ID:CONTROLLERS:PATH`. The line of version 2 names no controllers.
    let mut entries = membership.lines().filter_map(|line| {
        let (_id, rest) = line.split_once(':')?;
        rest.split_once(':')
    });
    for (controllers, path) in entries.clone() {
        if controllers.split(',').any(|name| name == controller) {
            return Some((path, false));
        }
    }
    let (_, path) = entries.find(|(controllers, _)| controllers.is_empty())?;
    Some((path, true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_group_of_a_controller_is_found_in_either_version() {
        let v1 = "5:cpu,cpuacct:/a\n4:memory:/b/c\n0::/d\n";
        assert_eq!(member_of(v1, "memory"), Some(("/b/c", false)));
        assert_eq!(member_of(v1, "cpu"), Some(("/a", false)));
        assert_eq!(
            member_of("0::/user.slice/x\n", "memory"),
            Some(("/user.slice/x", true))
        );
        assert_eq!(member_of("", "memory"), None);
    }

    #[test]
    fn this_process_may_have_some_memory() {
        assert!(memory_bytes().is_some_and(|bytes| bytes > 1 << 24));
    }
}
