//! How much memory this process uses, and how much it may. Both are read from `/proc`, the cgroup's files and the
//! resource limits, and are unknown on systems without `/proc`. This module must not know what the memory is needed for.

use super::sampled::register_gauges;
use prometheus_client::registry::Registry;
use rustix::process::{Resource, getrlimit};
use std::fs;
use std::path::Path;

/// Up to this limit on the address space, the allocator is set to map only what it uses. That costs CPU time, and one
/// mapping for every few pages.
const TIGHT_ADDRESS_BYTES_MAX: u64 = 8 << 30;
/// Of a larger limit, one part in this many is left to what the allocator reserves.
const RESERVED_ADDRESS_SHARE: u64 = 4;
/// The line of `/proc/self/status` with the memory that the kernel cannot drop.
const RESIDENT: &str = "RssAnon:";
/// What a member needs besides what is measured: in a cgroup its program, unwritten pages and the kernel's buffers, and
/// under `ulimit` the stacks of new threads and the mappings of new engines.
const UNMEASURED_BYTES: u64 = 32 << 20;
/// The limits on the address space, and the lines of `/proc/self/status` that count towards them.
const ADDRESS_LIMITS: [(Resource, &str); 2] = [(Resource::As, "VmSize:"), (Resource::Data, "VmData:")];

/// The memory that counts towards a limit, and that limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryUse {
    pub used_bytes: u64,
    pub limit_bytes: u64,
}

impl MemoryUse {
    pub fn percent(self) -> u64 {
        self.used_bytes.saturating_mul(100) / self.limit_bytes.max(1)
    }

    pub fn free_bytes(self) -> u64 {
        self.limit_bytes.saturating_sub(self.used_bytes)
    }
}

/// The limits that apply to this process.
#[derive(Debug, Clone, Default)]
pub struct MemoryLimits {
    /// Each limit, with the line of `/proc/self/status` that counts towards it.
    limits: Vec<(u64, &'static str)>,
}

impl MemoryLimits {
    /// Reads the limits of the host, the cgroup and `ulimit`. A `configured` limit replaces the first two, and 0 all.
    pub fn read(configured: Option<u64>) -> Self {
        if configured == Some(0) {
            return Self::default();
        }
        let memberships = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        let detected = || {
            let of_cgroup = read_cgroup_limit(Path::new("/sys/fs/cgroup"), &memberships);
            read_host_bytes("MemTotal:").or_else(ask_kernel_for_total_bytes).into_iter().chain(of_cgroup).min()
        };
        let mut limits = Vec::from_iter(configured.or_else(detected).map(|bytes| (bytes, RESIDENT)));
        for (resource, line) in ADDRESS_LIMITS {
            limits.extend(getrlimit(resource).current.map(|bytes| match bytes {
                ..=TIGHT_ADDRESS_BYTES_MAX => (bytes, line),
                _ => (bytes - bytes / RESERVED_ADDRESS_SHARE, RESIDENT),
            }));
        }
        Self { limits }
    }

    pub fn lowest_bytes(&self) -> Option<u64> {
        self.limits.iter().map(|(bytes, _)| *bytes).min()
    }

    /// Returns the use of the limit that is closest to being reached.
    pub fn measure_use(&self) -> Option<MemoryUse> {
        self.find_highest_use(&fs::read_to_string("/proc/self/status").ok()?)
    }

    fn find_highest_use(&self, status: &str) -> Option<MemoryUse> {
        let measure = |(limit_bytes, line): &(u64, &str)| {
            Some(MemoryUse { used_bytes: parse_kib_line(status, line)? + UNMEASURED_BYTES, limit_bytes: *limit_bytes })
        };
        self.limits.iter().filter_map(measure).max_by_key(|memory| memory.percent())
    }
}

/// Returns whether `ulimit` leaves too little address space for the allocator's usual reservations.
#[must_use]
pub fn has_tight_address_limit() -> bool {
    let is_tight = |(resource, _): &(Resource, _)| {
        getrlimit(*resource).current.is_some_and(|bytes| bytes <= TIGHT_ADDRESS_BYTES_MAX)
    };
    cfg!(target_os = "linux") && ADDRESS_LIMITS.iter().any(is_tight)
}

/// Returns how much memory the host has available for all its processes.
pub fn read_available_bytes() -> Option<u64> {
    read_host_bytes("MemAvailable:")
}

/// For a service that cannot see `/proc/meminfo`, as with systemd's `ProcSubset=pid`. That file comes first, because
/// some containers replace it to show their own limit.
#[cfg(target_os = "linux")]
fn ask_kernel_for_total_bytes() -> Option<u64> {
    let system = rustix::system::sysinfo();
    u64::try_from(u128::from(system.totalram) * u128::from(system.mem_unit)).ok()
}

#[cfg(not(target_os = "linux"))]
const fn ask_kernel_for_total_bytes() -> Option<u64> {
    None
}

fn read_host_bytes(name: &str) -> Option<u64> {
    parse_kib_line(&fs::read_to_string("/proc/meminfo").ok()?, name)
}

/// Returns the value of a line such as `MemTotal: 2048 kB`, in bytes.
fn parse_kib_line(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1024)
}

/// Registers the gauges of the latest measurement. Both are 0 while no limit is known.
pub fn register(registry: &mut Registry, sample: impl Fn() -> Option<MemoryUse> + Send + Sync + 'static) {
    register_gauges(registry, move || {
        let (used, limit) = sample().map_or((0, 0), |memory| (memory.used_bytes, memory.limit_bytes));
        [
            ("tenure_memory_used_bytes", "Memory that counts towards the limit, or 0 without a limit", used),
            ("tenure_memory_limit_bytes", "The member's memory limit, or 0 if it has none", limit),
        ]
    });
}

/// Returns the lowest limit of the process's cgroup and its parents, in version 1 or 2.
fn read_cgroup_limit(mount: &Path, memberships: &str) -> Option<u64> {
    let read_limit = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let (root, files): (_, &[&str]) = match controllers {
            // Above `memory.high`, the kernel slows a process down so much that it cannot serve.
            "" => (mount.to_owned(), &["memory.max", "memory.high"]),
            "memory" => (mount.join("memory"), &["memory.limit_in_bytes"]),
            _ => return None,
        };
        let folders = Path::new(group).ancestors().map(|group| root.join(group));
        let paths = folders.flat_map(|folder| files.iter().map(move |file| folder.join(file)));
        paths.filter_map(|path| fs::read_to_string(path).ok()?.trim().parse().ok()).min()
    };
    memberships.lines().filter_map(read_limit).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_that_is_closest_to_being_reached_counts() {
        let limits = MemoryLimits { limits: vec![(1 << 30, RESIDENT), (4 << 30, "VmSize:")] };
        let find = |status| limits.find_highest_use(status).map(|memory| (memory.percent(), memory.limit_bytes));
        assert_eq!(find("VmSize:\t1048576 kB\nRssAnon:\t491520 kB\n"), Some((50, 1 << 30)));
        assert_eq!(find("VmSize:\t3112960 kB\nRssAnon:\t491520 kB\n"), Some((75, 4 << 30)));
        assert_eq!(find("Name:\ttenure\n"), None);
        assert_eq!(MemoryLimits::read(Some(0)).lowest_bytes(), None);
    }

    #[test]
    fn lowest_limit_of_the_cgroup_and_its_parents_counts() {
        let mount = tempfile::tempdir().unwrap();
        let files = [
            ("a/memory.max", "500\n"),
            ("a/b/memory.max", "max\n"),
            ("a/c/memory.high", "400\n"),
            ("memory/memory.limit_in_bytes", "70\n"),
        ];
        for (file, limit) in files {
            fs::create_dir_all(mount.path().join(file).parent().unwrap()).unwrap();
            fs::write(mount.path().join(file), limit).unwrap();
        }
        assert_eq!(read_cgroup_limit(mount.path(), "0::/a/b\n"), Some(500));
        assert_eq!(read_cgroup_limit(mount.path(), "0::/a/c\n"), Some(400));
        assert_eq!(read_cgroup_limit(mount.path(), "0::/\n"), None);
        assert_eq!(read_cgroup_limit(mount.path(), "5:cpu:/a\n4:memory:/docker/f00\n"), Some(70));
    }
}
