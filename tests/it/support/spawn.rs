//! Spawns servers that exit with the test process, each in its own process group. It must not know their settings.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command};
use std::sync::{LazyLock, mpsc};

type SpawnRequest = (Command, mpsc::Sender<io::Result<Child>>);

/// A thread that spawns all servers and lives as long as the tests. The kernel treats the spawning thread as a
/// process's parent.
static SPAWNER_THREAD: LazyLock<mpsc::Sender<SpawnRequest>> = LazyLock::new(|| {
    let (sender, orders) = mpsc::channel::<SpawnRequest>();
    std::thread::spawn(move || {
        for (mut command, started) in orders {
            started.send(command.spawn()).ok();
        }
    });
    sender
});

/// Spawns a `tenure serve` command in its own process group. The tests' group is orphaned unless a shell started it. In
/// that group, the kernel would send a paused server SIGHUP and SIGCONT when the guard process of another test's
/// command exits.
pub(super) fn spawn(mut command: Command) -> io::Result<Child> {
    // Ctrl-C does not reach another process group, so the server has to exit with this process.
    command.process_group(0).args(["--end-with", &std::process::id().to_string()]);
    let (started, child) = mpsc::channel();
    SPAWNER_THREAD.send((command, started)).map_err(io::Error::other)?;
    child.recv().map_err(io::Error::other)?
}
