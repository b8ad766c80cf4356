//! Reloads the settings on SIGHUP, and applies those that can change at runtime.
//!
//! Invariants: a file with any error changes nothing. Each change is logged with its old value. A change that needs a
//! restart is logged but not applied, and `/v1/config` keeps showing the old value.

use crate::config::{self, ConfigError, KEYS, KeyDef, Settings, ShownSetting};
use std::fmt;
use std::sync::Arc;
use tenure_raft::DiskStall;
use tenure_service::Service;
use tenure_service::compactor::AutoCompact;
use tenure_telemetry::LogControl;
use tokio::signal::unix::Signal;
use tokio::sync::{Notify, watch};

/// Reads the settings again from the same sources as at startup.
pub(crate) type ReadSettings = Arc<dyn Fn() -> Result<Settings, ConfigError> + Send + Sync>;

/// The components that a reload updates.
pub(crate) struct Targets {
    pub(crate) settings: watch::Sender<Settings>,
    pub(crate) auto_compact: watch::Sender<AutoCompact>,
    pub(crate) shown: watch::Sender<serde_json::Value>,
    pub(crate) logs: LogControl,
    pub(crate) service: Service,
    pub(crate) disk: DiskStall,
    /// Wakes the task that proposes the replicated settings while this member leads.
    pub(crate) settings_changed: Arc<Notify>,
    /// Wakes the tasks that reopen their own files, such as certificates and the audit log.
    pub(crate) reopen_signals: Vec<Arc<Notify>>,
}

impl fmt::Debug for Targets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Parts").finish_non_exhaustive()
    }
}

/// Reloads the settings on every SIGHUP until stopped.
pub(crate) async fn reload_on_sighup(mut hangup: Signal, reread: ReadSettings, parts: Targets) {
    while hangup.recv().await.is_some() {
        parts.reopen_signals.iter().for_each(|one| one.notify_one());
        match reread() {
            Ok(new) => parts.apply_settings(new),
            Err(error) => {
                for problem in error.problems {
                    tracing::error!(problem, "SIGHUP: the settings are invalid, so nothing has changed");
                }
            }
        }
    }
}

impl Targets {
    fn apply_settings(&self, new: Settings) {
        for warning in &new.warnings {
            tracing::warn!("{warning}");
        }
        let mut now = self.settings.borrow().clone();
        let new = new.with_bound_port(now.listen_client).fit_into_memory();
        let mut changes = 0_u32;
        for key in KEYS {
            let (Some(before), Some(after)) = (find_setting(&now, key), find_setting(&new, key)) else { continue };
            let (from, to) = (before.value.clone(), after.clone());
            if from != to.value {
                if !key.live {
                    tracing::warn!(
                        setting = key.name,
                        from,
                        to = to.value,
                        "the setting changed, but takes effect only after a restart"
                    );
                    continue;
                }
                if let Err(problem) = self.apply_setting(key.name, &mut now, &new) {
                    tracing::warn!(setting = key.name, from, to = to.value, problem, "could not apply the setting");
                    continue;
                }
                tracing::info!(setting = key.name, from, to = to.value, "setting changed");
                changes += 1;
            }
            now.shown.iter_mut().filter(|shown| shown.name == key.name).for_each(|shown| *shown = to.clone());
        }
        self.shown.send_replace(settings_to_json(&now));
        self.settings.send_replace(now);
        self.settings_changed.notify_one();
        // This comes last, so that whoever has read it finds the new values in `/v1/config`.
        tracing::info!(changes, "SIGHUP: settings reloaded");
    }

    fn apply_setting(&self, name: &str, now: &mut Settings, new: &Settings) -> Result<(), String> {
        match name {
            "log-level" => {
                self.logs.set(&new.log_level).map_err(|error| error.to_string())?;
                now.log_level.clone_from(&new.log_level);
            }
            // The leader proposes its own quota, and would overwrite one that is proposed here.
            "quota-bytes" => now.quota_bytes = new.quota_bytes,
            "auto-compact" => {
                self.auto_compact.send_replace(to_compaction_policy(new));
                now.auto_compact = new.auto_compact;
            }
            "admission-bytes" => {
                self.service.memory().set_admission_ceiling(new.shares.admission_ceiling_bytes);
                self.service.admission().set_limit(new.admission_bytes);
                now.admission_bytes = new.admission_bytes;
            }
            "disk-stall-abort" => {
                self.disk.set_abort_after(new.disk_stall_abort);
                now.disk_stall_abort = new.disk_stall_abort;
            }
            // The disk watcher reads this from the current settings.
            "disk-reserve-bytes" => now.disk_reserve_bytes = new.disk_reserve_bytes,
            // So does the memory watcher.
            "memory-limit" => now.memory_limit = new.memory_limit,
            _ => return Err("it cannot be changed while the member is running".to_owned()),
        }
        Ok(())
    }
}

fn find_setting<'a>(settings: &'a Settings, key: &KeyDef) -> Option<&'a ShownSetting> {
    settings.shown.iter().find(|shown| shown.name == key.name)
}

pub(crate) fn to_compaction_policy(settings: &Settings) -> AutoCompact {
    match settings.auto_compact {
        config::AutoCompact::Off => AutoCompact::Off,
        config::AutoCompact::Room => AutoCompact::KeepRoom,
        config::AutoCompact::Age(age) => AutoCompact::KeepAge(age),
        config::AutoCompact::Revisions(keep) => AutoCompact::KeepRevisions(i64::try_from(keep).unwrap_or(i64::MAX)),
    }
}

/// Returns the effective settings and their sources, for display.
pub(crate) fn settings_to_json(settings: &Settings) -> serde_json::Value {
    let directory = std::env::current_dir().unwrap_or_default();
    serde_json::json!({ "settings": settings.shown, "directory": directory.to_string_lossy() })
}
