//! A member as a process on a machine: its signals, its files, its supervisor, and the files in `deploy/`.

mod blocked_log;
mod deploy;
mod encryption;
mod etcd_flags;
mod large_history;
mod private_files;
mod reload;
mod systemd;
#[cfg(target_os = "linux")]
mod workers;
