//! A small ext4 file system on a loop device, whose power can be cut. It is cleaned up when dropped, even if the test
//! fails.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use tempfile::TempDir;

#[derive(Debug)]
pub struct Mount {
    image: PathBuf,
    point: PathBuf,
    mounted: bool,
    scratch: TempDir,
}

/// ext4's shutdown ioctl with flag 2: stop at once, without flushing the journal. It is in Python because this crate
/// forbids the unsafe code that an ioctl needs.
const POWER_CUT_SCRIPT: &str = "
import fcntl, os, struct, sys
fd = os.open(sys.argv[1], os.O_RDONLY | os.O_DIRECTORY)
fcntl.ioctl(fd, 0x8004587D, struct.pack('I', 2))
";

fn run_program(program: &str, args: &[&str]) -> Result<String, String> {
    let output = Command::new(program).args(args).stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("{program}: {error}"))?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned());
    }
    Err(format!("{program} {}: {}", args.join(" "), String::from_utf8_lossy(&output.stderr).trim()))
}

fn path_to_str(path: &Path) -> &str {
    path.to_str().expect("a plain path")
}

impl Mount {
    /// Creates and mounts the file system. The error says why that is not possible on this machine.
    pub fn new(size_bytes: u64) -> Result<Self, String> {
        if !rustix::process::geteuid().is_root() {
            return Err("mounting takes root".to_owned());
        }
        run_program("python3", &["-c", "import fcntl"])
            .map_err(|why| format!("cutting the power takes Python: {why}"))?;
        let scratch = tempfile::tempdir().map_err(|error| error.to_string())?;
        let image = scratch.path().join("image");
        let file = std::fs::File::create(&image).map_err(|error| error.to_string())?;
        file.set_len(size_bytes).map_err(|error| error.to_string())?;
        let point = scratch.path().join("mount");
        std::fs::create_dir(&point).map_err(|error| error.to_string())?;
        // Reserve no blocks for root. The test runs as root, and would otherwise never see a full disk.
        run_program("mkfs.ext4", &["-q", "-F", "-m", "0", "-E", "nodiscard,lazy_itable_init=0", path_to_str(&image)])?;
        let mut mount = Self { image, point, mounted: false, scratch };
        mount.mount()?;
        Ok(mount)
    }

    pub fn path(&self) -> &Path {
        &self.point
    }

    /// Returns a directory outside the mount with the same lifetime.
    pub fn scratch_dir(&self) -> &Path {
        self.scratch.path()
    }

    fn mount(&mut self) -> Result<(), String> {
        // The kernel frees this loop device by itself when the last mount of it is gone.
        run_program("mount", &["-t", "ext4", "-o", "loop", path_to_str(&self.image), path_to_str(&self.point)])?;
        self.mounted = true;
        Ok(())
    }

    fn unmount(&mut self) -> Result<(), String> {
        run_program("umount", &[path_to_str(&self.point)])?;
        self.mounted = false;
        Ok(())
    }

    /// Cuts the power: what was not synced is gone. Processes with files here must be paused.
    pub fn cut_power(&self) -> Result<(), String> {
        run_program("python3", &["-c", POWER_CUT_SCRIPT, path_to_str(&self.point)]).map(drop)
    }

    /// Remounts the disk after a power cut. No process may have files open on it.
    ///
    /// It mounts a copy of the image. A mount namespace that another program created meanwhile keeps the shut-down file
    /// system alive, and mounting the same image again would return that one.
    pub fn power_on(&mut self) -> Result<(), String> {
        self.unmount()?;
        let copy = self.image.with_extension("copy");
        run_program("cp", &["--sparse=always", path_to_str(&self.image), path_to_str(&copy)])?;
        // Renaming onto an existing file would make ext4 write the whole copy out first.
        let replaced = std::fs::remove_file(&self.image).and_then(|()| std::fs::rename(&copy, &self.image));
        replaced.map_err(|error| format!("replacing the image: {error}"))?;
        self.mount()
    }

    /// Bytes that can still be written.
    pub fn free_bytes(&self) -> u64 {
        let stat = rustix::fs::statvfs(&self.point).expect("the mount answers");
        stat.f_bavail * stat.f_frsize
    }

    /// Fills the disk with a ballast file until about `leave` bytes are free, and returns the file's path.
    pub fn fill(&self, mut leave: u64) -> Result<PathBuf, String> {
        const LEAVE_AT_MOST: u64 = 64 << 20;
        let ballast = self.point.join("ballast");
        let path = path_to_str(&ballast);
        loop {
            let take = self.free_bytes().saturating_sub(leave).to_string();
            match run_program("fallocate", &["-l", &take, path]) {
                Ok(_) => return Ok(ballast),
                Err(why) => {
                    // Other writers use space too. Remove the partial allocation, and retry with a larger margin.
                    let _may_be_absent = std::fs::remove_file(&ballast);
                    leave = 2 * leave.max(64 << 10);
                    if leave > LEAVE_AT_MOST {
                        return Err(why);
                    }
                }
            }
        }
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // Unmount lazily, because a process that a failing test left behind may still have files open.
        if self.mounted
            && let Err(problem) = run_program("umount", &["--lazy", path_to_str(&self.point)])
        {
            eprintln!("a mount is left behind: {problem}");
        }
    }
}
