//! Gives a file new contents, and keeps what else it was: owner, group, mode, extended attributes and symbolic links.
//!
//! Invariant: unless it is written in place, the file is always complete, and never has other permissions than before.
//! This module must not know what the contents are.

use crate::args::Delivery;
use rustix::fs::{XattrFlags, fremovexattr, fsetxattr, getxattr, listxattr};
use std::ffi::OsStr;
use std::fs::{File, Metadata, Permissions};
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};
use tenure_shell::atomic_file::{AtomicFile, follow_links};
use tenure_shell::exit::CliError;
use tenure_shell::session::print_note;
use tenure_shell::temp_dir::TempDir;

/// Linux's limit for an attribute's value, and for the list of names.
const ATTRIBUTE_BYTES_MAX: usize = 64 << 10;
/// A new file inherits this from its directory.
const ACCESS_LIST: &[u8] = b"system.posix_acl_access";

/// Returns a path in the same directory that begins with a dot, so that `include *.conf` does not match it.
fn find_hidden_sibling(path: &Path) -> PathBuf {
    path.with_file_name([OsStr::new(".part."), path.file_name().unwrap_or_default()].join(OsStr::new("")))
}

/// It may be redirected to a file, which must then not be replaced.
pub(super) fn is_stdout(path: &Path) -> bool {
    ["/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"].iter().any(|name| path == Path::new(name))
}

/// Whether a path is standard output, a pipe, a device or a directory.
pub(super) fn is_special(path: &Path) -> bool {
    is_stdout(path) || std::fs::metadata(path).is_ok_and(|there| !there.is_file())
}

/// Reading a pipe would wait for ever.
pub(super) fn read_regular_file(path: &Path) -> Option<Vec<u8>> {
    if is_special(path) { None } else { std::fs::read(path).ok() }
}

/// New contents that do not have their name yet.
pub(super) struct NewFile<'a> {
    path: PathBuf,
    contents: &'a [u8],
    staged: AtomicFile,
    /// Holds `staged` if the file's own directory cannot be written.
    _temp_dir: Option<TempDir>,
    is_in_place: bool,
    /// What the new file lacks of the old one.
    losses: Vec<String>,
}

impl<'a> NewFile<'a> {
    pub(super) fn create(path: &Path, contents: &'a [u8], args: &Delivery) -> Result<Self, CliError> {
        // The links of /dev/stderr end in a name such as `pipe:[1]`, which is no path.
        let path = if is_special(path) { path.to_owned() } else { follow_links(path) };
        let former = std::fs::metadata(&path).ok();
        let is_in_place = args.in_place && former.as_ref().is_some_and(Metadata::is_file);
        // Many programs choose their parser by the extension, so the name keeps its end.
        let beside = find_hidden_sibling(&path);
        let mut temp_dir = None;
        let mut staged = match AtomicFile::create_via(&path, beside) {
            Err(_) if is_in_place => {
                let elsewhere = temp_dir.insert(TempDir::create("render")?).path();
                AtomicFile::create_via(&path, elsewhere.join(path.file_name().unwrap_or_default()))?
            }
            created => created?,
        };
        staged.write_bytes(contents)?;
        let losses = match (&former, args.mode) {
            (Some(former), _) if former.is_file() && !is_in_place => copy_metadata(&path, former, staged.file())?,
            (None, Some(mode)) => {
                let set = staged.file().set_permissions(Permissions::from_mode(mode));
                set.err().map(|error| format!("the mode {mode:o} ({error})")).into_iter().collect()
            }
            _ => Vec::new(),
        };
        Ok(Self { path, contents, staged, _temp_dir: temp_dir, is_in_place, losses })
    }

    /// Returns where another program can read the new contents.
    pub(super) fn find_path(&mut self) -> Result<PathBuf, CliError> {
        self.staged.flush_for_inspection()
    }

    pub(super) fn commit(mut self, label: &str) -> Result<(), CliError> {
        let shown = self.path.display().to_string();
        if self.is_in_place {
            return overwrite(&self.path, self.contents).map_err(|error| CliError::io(&shown, &error));
        }
        self.staged.try_commit().map_err(|error| match error.kind() {
            std::io::ErrorKind::ResourceBusy => {
                CliError::other(format!("{shown} is a mount, so it cannot be replaced; add --in-place"))
            }
            _ => CliError::io(&shown, &error),
        })?;
        if !self.losses.is_empty() {
            let losses = self.losses.join(", ");
            print_note(&format!(
                "{label}: warning: {shown} was replaced without {losses}; --in-place keeps a file as it is"
            ));
        }
        Ok(())
    }
}

/// Truncating comes last, so that a reader never finds the file empty.
fn overwrite(path: &Path, contents: &[u8]) -> std::io::Result<()> {
    let mut file = File::options().write(true).open(path)?;
    file.write_all(contents)?;
    file.set_len(contents.len() as u64)?;
    file.sync_all()
}

/// Whether somebody other than root could read a file of this mode only as its lost owner, or through its lost group.
fn locks_out_a_reader(mode: u32, lost_owner: Option<u32>, lost_group: Option<u32>) -> bool {
    mode & 0o004 == 0 && (lost_owner.is_some_and(|owner| owner != 0) || (lost_group.is_some() && mode & 0o040 != 0))
}

/// Returns what could not be copied, or fails if a reader needs it. `AtomicFile` copies the mode, afterwards, because a
/// change of owner can clear bits.
fn copy_metadata(path: &Path, former: &Metadata, new: &File) -> Result<Vec<String>, CliError> {
    // Anybody may give a file to one of their groups, but only root to another owner.
    let lost_group = fchown(new, None, Some(former.gid())).is_err().then(|| former.gid());
    let lost_owner = fchown(new, Some(former.uid()), None).is_err().then(|| former.uid());
    let mut losses = Vec::new();
    losses.extend(lost_group.map(|group| format!("its group {group}")));
    losses.extend(lost_owner.map(|owner| format!("its owner {owner}")));
    // A file system without owners refuses the change, but gives the new file the same ones.
    let has_other_owners = new.metadata().is_ok_and(|new| (new.uid(), new.gid()) != (former.uid(), former.gid()));
    if has_other_owners && locks_out_a_reader(former.mode(), lost_owner, lost_group) {
        let (shown, losses) = (path.display(), losses.join(" and "));
        return Err(CliError::other(format!("{shown} would lose {losses}, so its program might no longer read it"))
            .with_hint("add --in-place, or run tenure as the file's owner and in its group".to_owned()));
    }
    losses.extend((former.nlink() > 1).then(|| "its hard links".to_owned()));
    fremovexattr(new, ACCESS_LIST).ok();
    let (mut names, mut value) = (vec![0_u8; ATTRIBUTE_BYTES_MAX], vec![0_u8; ATTRIBUTE_BYTES_MAX]);
    // A file system without attributes fails this.
    let length = listxattr(path, &mut names[..]).unwrap_or(0);
    for name in names[..length].split(|byte| *byte == 0).filter(|name| !name.is_empty()) {
        let copied = getxattr(path, name, &mut value[..])
            .and_then(|length| fsetxattr(new, name, &value[..length], XattrFlags::empty()));
        losses.extend(copied.is_err().then(|| format!("its attribute {}", String::from_utf8_lossy(name))));
    }
    Ok(losses)
}

#[cfg(test)]
mod tests {
    use super::locks_out_a_reader;

    #[test]
    fn owner_or_group_may_be_lost_only_if_no_reader_needs_it() {
        assert!(locks_out_a_reader(0o640, None, Some(33)));
        assert!(locks_out_a_reader(0o600, Some(33), None));
        assert!(!locks_out_a_reader(0o644, Some(33), Some(33)));
        assert!(!locks_out_a_reader(0o660, Some(0), None));
        assert!(!locks_out_a_reader(0o600, None, Some(33)));
    }
}
