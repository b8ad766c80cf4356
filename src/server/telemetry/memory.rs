//! How much more memory this process can get. It is read from `/proc` and the cgroup's files, and is unknown on systems
//! without them. This module must not know what the memory is needed for.

use super::process::resident_bytes;
use std::fs;
use std::path::Path;

/// Returns what the host has available, or what is left of the cgroup's limit if that is less.
pub(crate) fn read_free_bytes() -> Option<u64> {
    let on_host = parse_available_bytes(&fs::read_to_string("/proc/meminfo").ok()?)?;
    let memberships = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let limit = read_cgroup_limit(Path::new("/sys/fs/cgroup"), &memberships).unwrap_or(u64::MAX);
    Some(on_host.min(limit.saturating_sub(resident_bytes()?)))
}

fn parse_available_bytes(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemAvailable:"))?;
    line.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1024)
}

/// Returns the lowest limit of the process's cgroup and its parents, in version 1 or 2.
fn read_cgroup_limit(mount: &Path, memberships: &str) -> Option<u64> {
    let read_limit = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
        let (root, file) = match controllers {
            "" => (mount.to_owned(), "memory.max"),
            "memory" => (mount.join("memory"), "memory.limit_in_bytes"),
            _ => return None,
        };
        let read = |group| fs::read_to_string(root.join(group).join(file)).ok()?.trim().parse().ok();
        Path::new(group).ancestors().filter_map(read).min()
    };
    memberships.lines().filter_map(read_limit).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn available_memory_is_read_in_bytes() {
        assert_eq!(parse_available_bytes("MemFree:  1 kB\nMemAvailable:   2048 kB\n"), Some(2 << 20));
    }

    #[test]
    fn lowest_limit_of_the_cgroup_and_its_parents_counts() {
        let mount = tempfile::tempdir().unwrap();
        let files = [("a/memory.max", "500\n"), ("a/b/memory.max", "max\n"), ("memory/memory.limit_in_bytes", "70\n")];
        for (file, limit) in files {
            fs::create_dir_all(mount.path().join(file).parent().unwrap()).unwrap();
            fs::write(mount.path().join(file), limit).unwrap();
        }
        assert_eq!(read_cgroup_limit(mount.path(), "0::/a/b\n"), Some(500));
        assert_eq!(read_cgroup_limit(mount.path(), "0::/\n"), None);
        assert_eq!(read_cgroup_limit(mount.path(), "5:cpu:/a\n4:memory:/docker/f00\n"), Some(70));
    }
}
