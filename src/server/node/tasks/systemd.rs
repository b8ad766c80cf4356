//! Notifies the service manager through systemd's `sd_notify` protocol: ready, watchdog and stopping. Does nothing
//! without `NOTIFY_SOCKET`.
//!
//! Invariants: a start that is only waiting for other members is reported as ready after a while. A start that is still
//! working does not hit the manager's timeout. An unresponsive manager does not stop the member.

use std::ffi::OsString;
use std::future::Future;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_service::Service;
use tokio::time::{sleep, timeout};

/// How long a start waits for other members before it reports ready. Whoever starts them may be waiting for this one.
const PEER_WAIT_MAX: Duration = Duration::from_secs(10);
/// The extension of the start timeout that we request from the manager.
const START_EXTENSION: Duration = crate::error::RECOVERY_TIMEOUT;
/// A start that finishes within this time requests no extension.
const EXTEND_AFTER: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const READINESS_TIMEOUT: Duration = Duration::from_secs(1);
/// How many times we try to send a message while the manager's socket buffer is full.
const SEND_ATTEMPTS_MAX: usize = 20;

#[derive(Debug, Clone)]
pub(crate) struct SystemdNotifier {
    socket: Option<SocketAddr>,
    /// The watchdog timeout. The manager kills a process that is silent for this long.
    watchdog: Option<Duration>,
    /// Whether the manager has been notified that the start is complete.
    has_started: Arc<AtomicBool>,
}

impl SystemdNotifier {
    /// Finds this process's service manager, and starts the watchdog and start-timeout tasks.
    pub(crate) async fn start(tasks: &TaskSet) -> Self {
        let supervisor = Self::from_env(|name| std::env::var_os(name));
        tasks.spawn_until_stop("watchdog", supervisor.clone().ping_watchdog());
        tasks.spawn_until_stop("start", supervisor.clone().extend_start_timeout());
        supervisor
    }

    fn from_env(variable: impl Fn(&str) -> Option<OsString>) -> Self {
        let variable = |name| variable(name).filter(|value| !value.is_empty());
        let number = |name| variable(name)?.to_str()?.parse::<u64>().ok();
        let socket = variable("NOTIFY_SOCKET").and_then(|name| {
            let known = parse_socket_address(name.as_bytes());
            known.inspect_err(|error| tracing::warn!(%error, ?name, "NOTIFY_SOCKET is not a valid address")).ok()
        });
        // Ignore watchdog variables that were inherited from another process.
        let is_meant = variable("WATCHDOG_PID").is_none() || number("WATCHDOG_PID") == Some(std::process::id().into());
        let watchdog = number("WATCHDOG_USEC").filter(|micros| is_meant && *micros > 0).map(Duration::from_micros);
        Self { socket, watchdog, has_started: Arc::default() }
    }

    /// Asks the manager to extend the start timeout, unless the start finishes within `EXTEND_AFTER`, as most do.
    async fn extend_start_timeout(self) {
        sleep(EXTEND_AFTER).await;
        if !self.has_started.load(Ordering::Relaxed) {
            self.notify(&format_timeout_extension()).await;
        }
    }

    async fn ping_watchdog(self) {
        let Some(within) = self.watchdog else { return };
        loop {
            self.notify("WATCHDOG=1").await;
            sleep(within / 2).await;
        }
    }

    /// Awaits a step that depends on other members. After `PEER_WAIT_MAX`, reports ready to the manager and keeps
    /// waiting.
    pub(crate) async fn report_ready_if_slow<T>(&self, others: impl Future<Output = T>) -> T {
        let mut others = pin!(others);
        if let Ok(done) = timeout(PEER_WAIT_MAX, &mut others).await {
            return done;
        }
        self.has_started.store(true, Ordering::Relaxed);
        self.notify("READY=1\nSTATUS=Waiting for other members").await;
        others.await
    }

    /// Notifies the manager when the member is ready to serve, and again when it stops.
    pub(crate) async fn report_ready_and_stopping(self, service: Service) {
        if self.socket.is_none() {
            return;
        }
        service.stopping().run_until_cancelled(self.report_when_ready(&service)).await;
        service.stopping().cancelled().await;
        self.notify("STOPPING=1\nSTATUS=Stopping").await;
    }

    async fn report_when_ready(&self, service: &Service) {
        loop {
            let led = async {
                while service.membership().leader_id().is_none() {
                    sleep(RETRY_PAUSE).await;
                }
            };
            self.report_ready_if_slow(led).await;
            let checks = service.health().check_readiness(READINESS_TIMEOUT).await;
            if checks.iter().all(|check| !check.vital || check.result.is_ok()) {
                self.has_started.store(true, Ordering::Relaxed);
                return self.notify("READY=1\nSTATUS=Serving").await;
            }
            // The member is catching up with the leader. A restart would only make it start over.
            self.notify(&format_timeout_extension()).await;
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn notify(&self, state: &str) {
        let Some(socket) = &self.socket else { return };
        for _ in 0..SEND_ATTEMPTS_MAX {
            match send_datagram(state, socket) {
                Ok(()) => return,
                // Retry instead of blocking, so that a hung manager does not hang this member.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => sleep(RETRY_PAUSE).await,
                Err(error) => return tracing::warn!(%error, state, "cannot notify the service manager"),
            }
        }
        tracing::warn!(state, "cannot notify the service manager: its socket is full");
    }
}

fn format_timeout_extension() -> String {
    format!("EXTEND_TIMEOUT_USEC={}\nSTATUS=Starting", START_EXTENSION.as_micros())
}

/// Parses a socket address: a path, or an abstract socket name after `@`.
fn parse_socket_address(name: &[u8]) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = name.strip_prefix(b"@") {
        return <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name);
    }
    SocketAddr::from_pathname(std::ffi::OsStr::from_bytes(name))
}

fn send_datagram(state: &str, to: &SocketAddr) -> io::Result<()> {
    let socket = UnixDatagram::unbound()?;
    socket.set_nonblocking(true)?;
    socket.send_to_addr(state.as_bytes(), to).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use tempfile::TempDir;

    const FOREVER: Duration = Duration::from_secs(1_000_000);

    fn notifier_with_env(variables: &[(&str, &str)]) -> SystemdNotifier {
        let variables: BTreeMap<&str, &str> = variables.iter().copied().collect();
        SystemdNotifier::from_env(|name| variables.get(name).map(OsString::from))
    }

    struct FakeServiceManager {
        socket: UnixDatagram,
        name: String,
        _dir: TempDir,
    }

    impl FakeServiceManager {
        fn new() -> Self {
            let dir = TempDir::new().unwrap();
            let path = dir.path().join("notify");
            let socket = UnixDatagram::bind(&path).unwrap();
            socket.set_nonblocking(true).unwrap();
            Self { socket, name: path.to_str().unwrap().to_owned(), _dir: dir }
        }

        fn receive_message(&self) -> Option<String> {
            let mut message = [0; 256];
            let length = self.socket.recv(&mut message).ok()?;
            Some(String::from_utf8(message[..length].to_vec()).unwrap())
        }
    }

    #[test]
    fn watchdog_applies_only_to_the_named_process() {
        let own = std::process::id().to_string();
        let within = Some(Duration::from_secs(3));
        for (variables, watchdog) in [
            (&[("WATCHDOG_USEC", "3000000")][..], within),
            (&[("WATCHDOG_USEC", "3000000"), ("WATCHDOG_PID", own.as_str())], within),
            (&[("WATCHDOG_USEC", "3000000"), ("WATCHDOG_PID", "1")], None),
            (&[("WATCHDOG_USEC", "3000000"), ("WATCHDOG_PID", "")], within),
            (&[("WATCHDOG_USEC", "0")], None),
            (&[("WATCHDOG_USEC", "soon")], None),
            (&[], None),
        ] {
            assert_eq!(notifier_with_env(variables).watchdog, watchdog, "{variables:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn long_wait_for_peers_is_reported_as_ready() {
        let manager = FakeServiceManager::new();
        let supervisor = notifier_with_env(&[("NOTIFY_SOCKET", &manager.name)]);
        assert_eq!(supervisor.report_ready_if_slow(async { 1 }).await, 1);
        assert_eq!(manager.receive_message(), None, "who is there in time is not spoken of");
        assert!(timeout(PEER_WAIT_MAX / 2, supervisor.report_ready_if_slow(sleep(FOREVER))).await.is_err());
        assert_eq!(manager.receive_message(), None);
        assert!(timeout(PEER_WAIT_MAX * 2, supervisor.report_ready_if_slow(sleep(FOREVER))).await.is_err());
        assert_eq!(manager.receive_message().unwrap(), "READY=1\nSTATUS=Waiting for other members");
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_slow_start_extends_the_timeout() {
        let manager = FakeServiceManager::new();
        let supervisor = notifier_with_env(&[("NOTIFY_SOCKET", &manager.name)]);
        supervisor.clone().extend_start_timeout().await;
        assert!(manager.receive_message().unwrap().starts_with("EXTEND_TIMEOUT_USEC="));
        supervisor.has_started.store(true, Ordering::Relaxed);
        supervisor.extend_start_timeout().await;
        assert_eq!(manager.receive_message(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn watchdog_is_pinged_twice_per_timeout() {
        let manager = FakeServiceManager::new();
        let supervisor = notifier_with_env(&[("NOTIFY_SOCKET", &manager.name), ("WATCHDOG_USEC", "2000000")]);
        assert!(timeout(Duration::from_millis(3_500), supervisor.ping_watchdog()).await.is_err());
        let heard: Vec<String> = std::iter::from_fn(|| manager.receive_message()).collect();
        assert_eq!(heard, ["WATCHDOG=1"; 4], "at 0, 1, 2 and 3 s");
    }

    #[cfg(target_os = "linux")]
    #[tokio::test(start_paused = true)]
    async fn missing_or_full_notify_socket_does_not_block() {
        use std::os::linux::net::SocketAddrExt;
        let name = format!("tenure-test-{}", std::process::id());
        let supervisor = notifier_with_env(&[("NOTIFY_SOCKET", &format!("@{name}"))]);
        supervisor.notify("READY=1").await;
        let socket = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
        let mut taken = 0;
        while send_datagram("STATUS=x", supervisor.socket.as_ref().unwrap()).is_ok() {
            taken += 1;
        }
        assert!(taken > 0, "an abstract name is understood");
        supervisor.notify("READY=1").await;
        drop(socket);
        assert!(
            notifier_with_env(&[("NOTIFY_SOCKET", &"x".repeat(200))]).socket.is_none(),
            "no path of a socket is that long"
        );
    }
}
