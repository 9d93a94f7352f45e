//! The memory and processor time that this process may use: the machine's memory, and the limits of
//! the control groups that the process is in and of their parents (cgroups v1 and v2; only Linux
//! has them). <https://docs.kernel.org/admin-guide/cgroup-v2.html>,
//! <https://docs.kernel.org/admin-guide/cgroup-v1/>

use std::fs;
use std::path::{Path, PathBuf};

/// The memory that this process may use, in bytes: the machine's, or the lowest limit of its
/// control groups if that is less. `None` if the system doesn't say.
pub fn memory_bytes() -> Option<u64> {
    let limits = groups("memory")
        .into_iter()
        .filter_map(|group| match group.is_v2 {
            // `max` means no limit. It isn't a number, so the group is left out.
            true => group.number("memory.max"),
            false => group.number("memory.limit_in_bytes"),
        });
    limits.chain(s3mq_system::memory_bytes()).min()
}

/// The processor time that a control group may use, and how often it used that up.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct CpuQuota {
    /// The quota as a number of processors: 0.5 is half the time of one.
    pub processors: f64,
    /// Number of periods in which the group had something to run.
    pub periods: u64,
    /// Number of these periods in which the group had used up its quota and was throttled.
    pub throttled_periods: u64,
}

/// The lowest quota of the control groups of this process; `None` if there is none.
pub fn cpu_quota() -> Option<CpuQuota> {
    let quotas = groups("cpu").into_iter().filter_map(|group| {
        let (quota_us, period_us) = if group.is_v2 {
            let max = group.read("cpu.max")?;
            let (quota, period) = max.trim().split_once(' ')?;
            (quota.parse::<f64>().ok()?, period.parse::<f64>().ok()?)
        } else {
            (
                group.number::<f64>("cpu.cfs_quota_us")?,
                group.number("cpu.cfs_period_us")?,
            )
        };
        // -1 means no quota.
        let processors = (quota_us > 0.0 && period_us > 0.0).then_some(quota_us / period_us)?;
        let stat = group.read("cpu.stat").unwrap_or_default();
        let count = |name: &str| {
            let mut fields = stat.lines().filter_map(|line| line.split_once(' '));
            fields
                .find(|(field, _)| *field == name)
                .and_then(|(_, count)| count.trim().parse().ok())
                .unwrap_or(0)
        };
        Some(CpuQuota {
            processors,
            periods: count("nr_periods"),
            throttled_periods: count("nr_throttled"),
        })
    });
    quotas.min_by(|a, b| a.processors.total_cmp(&b.processors))
}

/// A control group that this process is in, or a parent of it.
#[derive(Debug, PartialEq)]
struct Group {
    directory: PathBuf,
    is_v2: bool,
}

impl Group {
    fn read(&self, file: &str) -> Option<String> {
        fs::read_to_string(self.directory.join(file)).ok()
    }

    fn number<T: std::str::FromStr>(&self, file: &str) -> Option<T> {
        self.read(file)?.trim().parse().ok()
    }
}

/// The control groups for a controller, from this process's own group up to the root.
fn groups(controller: &str) -> Vec<Group> {
    let membership = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let found = member_of(&membership, controller).map(|(path, is_v2)| {
        let root = Path::new("/sys/fs/cgroup");
        let root = if is_v2 {
            root.to_owned()
        } else {
            root.join(controller)
        };
        (root, path, is_v2)
    });
    let Some((root, path, is_v2)) = found else {
        return Vec::new();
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
    let entries = || {
        membership
            .lines()
            .filter_map(|line| line.split_once(':')?.1.split_once(':'))
    };
    let of_v1 =
        entries().find(|(controllers, _)| controllers.split(',').any(|name| name == controller));
    let of_v2 = || entries().find(|(controllers, _)| controllers.is_empty());
    of_v1
        .map(|(_, path)| (path, false))
        .or_else(|| of_v2().map(|(_, path)| (path, true)))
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
