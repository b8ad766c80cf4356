//! Raises the open-file limit, and divides it among clients, peers and storage.
//!
//! Invariant: connections never use up the last file descriptors. If the log cannot open a file, the process exits.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tenure_model::limits::{CONNECTIONS_MAX, OPEN_FILES_RESERVED, PEER_CONNECTIONS_MAX};

/// A member warns if its open-file limit allows fewer connections than this. Only large fleets need more.
const FEW_CONNECTIONS: usize = 16_000;

/// The connection limits of the client port and the peer port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ConnectionLimits {
    pub(crate) clients: usize,
    pub(crate) peers: usize,
}

/// Raises the soft limit to the hard limit. The usual soft limit of 1,024 exists for programs that use `select`.
pub(crate) fn raise_limit() {
    let limit = getrlimit(Resource::Nofile);
    let files = highest_soft_limit(limit);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: files, ..limit }) {
        tracing::warn!(%error, "could not raise the open-file limit");
    }
    let ConnectionLimits { clients, .. } = connection_limits();
    if clients < FEW_CONNECTIONS {
        let source = if files == limit.maximum { "ulimit -Hn" } else { "sysctl kern.maxfilesperproc" };
        tracing::warn!(files, connections = clients, "a low open-file limit restricts connections: raise `{source}`");
    }
}

#[cfg(not(target_os = "macos"))]
const fn highest_soft_limit(limit: Rlimit) -> Option<u64> {
    limit.maximum
}

/// The hard limit on macOS is usually unlimited, but the kernel has a limit of its own. Depending on the release, it
/// either refuses a higher soft limit, or accepts it and still enforces its own.
#[cfg(target_os = "macos")]
fn highest_soft_limit(limit: Rlimit) -> Option<u64> {
    /// The limit that `setrlimit(2)` recommends.
    const OPEN_MAX: u64 = 10_240;
    let output = std::process::Command::new("/usr/sbin/sysctl").args(["-n", "kern.maxfilesperproc"]).output();
    let kernel_limit = output.ok().and_then(|output| String::from_utf8_lossy(&output.stdout).trim().parse().ok());
    Some(kernel_limit.unwrap_or(OPEN_MAX).min(limit.maximum.unwrap_or(u64::MAX)))
}

/// Returns the connection limits for the current open-file limit.
pub(crate) fn connection_limits() -> ConnectionLimits {
    let files = getrlimit(Resource::Nofile).current.and_then(|files| usize::try_from(files).ok());
    divide_file_limit(files.unwrap_or(usize::MAX))
}

fn divide_file_limit(files: usize) -> ConnectionLimits {
    let kept = OPEN_FILES_RESERVED.min(files / 2);
    // The remaining third of `kept` is for the log, snapshots and the engine.
    ConnectionLimits { clients: CONNECTIONS_MAX.min(files - kept), peers: PEER_CONNECTIONS_MAX.min(kept / 3 * 2) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn storage_keeps_file_descriptors_under_any_limit() {
        assert_eq!(
            divide_file_limit(usize::MAX),
            ConnectionLimits { clients: CONNECTIONS_MAX, peers: PEER_CONNECTIONS_MAX }
        );
        assert_eq!(divide_file_limit(1_024), ConnectionLimits { clients: 640, peers: 256 });
        for files in [64, 256, 1_024, 4_096, 20_000] {
            let ConnectionLimits { clients, peers } = divide_file_limit(files);
            assert!(clients > 0 && peers > 0 && files - clients - peers >= OPEN_FILES_RESERVED.min(files / 2) / 3);
        }
    }
}
