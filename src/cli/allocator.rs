//! Adapts the allocator, mimalloc, to a member that runs for a long time and may have a memory limit.
//!
//! It uses only what mimalloc reads from the environment and does by itself, because calling it would take unsafe code.
//! `.cargo/config.toml` has the settings that are compiled in. This module must not know what the memory is used for.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::thread;
use std::time::Duration;
use tenure_shell::exit::CliError;
use tenure_telemetry::memory::has_tight_address_limit;

/// These make mimalloc and the C library map only the memory that they use. By default they reserve more than a GiB.
const SMALL_ADDRESS_SPACE: [(&str, &str); 2] = [("MIMALLOC_ARENA_RESERVE", "0"), ("MALLOC_ARENA_MAX", "1")];
/// The same as two settings of `.cargo/config.toml`, which `docs/internals/memory.md` explains.
const LESS_IDLE_MEMORY: [(&str, &str); 2] =
    [("MIMALLOC_PAGE_MAX_RECLAIM", "0"), ("MIMALLOC_ARENA_MAX_OBJECT_SIZE", "2000KiB")];
/// mimalloc keeps freed memory for a second before it may return it.
const PURGE_INTERVAL: Duration = Duration::from_secs(1);

/// Call this before any thread is started.
pub(crate) fn prepare_for_member() -> Result<(), CliError> {
    restart_with_settings()?;
    disable_huge_pages();
    let purger = thread::Builder::new().name("memory-purge".to_owned()).spawn(purge_periodically);
    purger.map(drop).map_err(|error| CliError::io("start a thread", &error))
}

/// Runs this program again if it lacks a setting, because the allocators read theirs before `main`.
fn restart_with_settings() -> Result<(), CliError> {
    let mut missing = Vec::new();
    // `ulimit -v` and `ulimit -d` count reserved memory as used.
    if has_tight_address_limit() {
        missing.extend(SMALL_ADDRESS_SPACE);
    }
    // `cargo install --git` ignores `.cargo/config.toml`.
    if !option_env!("TARGET_CFLAGS").is_some_and(|flags| {
        flags.contains("MI_DEFAULT_PAGE_MAX_RECLAIM=0") && flags.contains("MI_DEFAULT_ARENA_MAX_OBJECT_SIZE")
    }) {
        missing.extend(LESS_IDLE_MEMORY);
    }
    missing.retain(|(name, _)| std::env::var_os(name).is_none());
    if missing.is_empty() {
        return Ok(());
    }
    let program = std::env::current_exe().map_err(|error| CliError::io("find this program", &error))?;
    let mut arguments = std::env::args_os();
    let error = Command::new(program).arg0(arguments.next().unwrap_or_default()).args(arguments).envs(missing).exec();
    Err(CliError::io("start again with the allocator's settings", &error))
}

/// Has freed memory returned to the system. mimalloc does that only after many allocations, which an idle member never
/// makes, or when a thread that has allocated ends.
fn purge_periodically() {
    loop {
        thread::sleep(PURGE_INTERVAL);
        // If no thread can be started now, the next round tries again.
        drop(thread::Builder::new().spawn(|| drop(std::hint::black_box(Box::new(0_u8)))).map(thread::JoinHandle::join));
    }
}

/// Disables transparent huge pages. The allocator requests them, but the store's small objects fill them only partly,
/// and the rest counts as used memory: 90 to 150 bytes per key with a million keys. Zeroing them also costs writes more
/// than it saves.
#[cfg(target_os = "linux")]
fn disable_huge_pages() {
    // A kernel without huge pages returns an error, which is fine.
    rustix::thread::disable_transparent_huge_pages(true).ok();
}

#[cfg(not(target_os = "linux"))]
fn disable_huge_pages() {}
