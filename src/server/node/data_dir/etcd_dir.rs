//! Keeps a member from starting as a new, empty store in place of an etcd whose data is still on disk. The clients of
//! that etcd would conclude that all their keys were deleted.
//!
//! Invariants: this only reads, and it never keeps an existing store from starting.

use super::identity;
use crate::config::{Settings, Source};
use crate::error::{NodeError, setting_error};
use std::io;
use std::path::{Path, PathBuf};

const IMPORT_HINT: &str = "copy the keys from the running etcd with `tenure import --from-etcd URL`";

/// Fails if this start would create a store where etcd, given the same flags, would have found its data.
pub(crate) fn refuse_new_store_in_place_of_etcd(config: &Settings) -> Result<(), NodeError> {
    let dir = config.data_dir.display();
    match (identity::exists_in(&config.data_dir), holds_etcd_data(&config.data_dir)) {
        (true, true) => {
            tracing::warn!("{dir} also contains etcd data, which Tenure does not read or serve");
            Ok(())
        }
        (true, false) => Ok(()),
        (false, true) => Err(setting_error(format!(
            "{dir} is a data directory of etcd, which Tenure cannot read; it would start without any of etcd's keys\n\
             hint: give this member an empty --data-dir, and {IMPORT_HINT}"
        ))),
        (false, false) => match etcd_default_dir(config).filter(|etcd_dir| holds_etcd_data(etcd_dir)) {
            Some(etcd_dir) => Err(setting_error(format!(
                "--data-dir is not set, and etcd's default data directory {} holds data, which Tenure cannot read; it \
                 would start without any of etcd's keys\nhint: start with --data-dir {dir}, and {IMPORT_HINT}",
                etcd_dir.display()
            ))),
            None => Ok(()),
        },
    }
}

/// Returns the directory that etcd uses without `--data-dir`, or `None` if that is set.
fn etcd_default_dir(config: &Settings) -> Option<PathBuf> {
    let is_set = |name| config.shown.iter().any(|setting| setting.name == name && setting.source != Source::Default);
    let name = if is_set("name") { config.name.as_str() } else { "default" };
    (!is_set("data-dir")).then(|| format!("{name}.etcd").into())
}

/// Whether `dir` is etcd's data directory, or the `member` directory in it.
fn holds_etcd_data(dir: &Path) -> bool {
    let member = dir.join("member");
    // Only etcd's user may look into `member`. With `--wal-dir`, it has no `wal`.
    let may_exist =
        |name| member.join(name).try_exists().unwrap_or_else(|error| error.kind() == io::ErrorKind::PermissionDenied);
    member.is_dir() && (may_exist("snap") || may_exist("wal")) || dir.join("snap/db").is_file()
}
