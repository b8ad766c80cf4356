//! Reads and extends what `tests/released` has of the releases' internal formats. It must not know what the bytes mean.

use std::io::Write as _;
use std::path::{Path, PathBuf};

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../released");
const MESSAGES: &str = "messages.txt";

/// Returns this file of each release that has it, oldest first.
pub fn list_recorded_files(name: &str) -> Vec<PathBuf> {
    let files = std::fs::read_dir(RELEASED).unwrap().map(|folder| folder.unwrap().path().join(name));
    let mut files: Vec<_> = files.filter(|file| file.exists()).collect();
    files.sort();
    files
}

/// Returns the folder of the release that `TENURE_RECORD` names, if it is set.
pub fn find_folder_to_record() -> Option<PathBuf> {
    Some(Path::new(RELEASED).join(std::env::var_os("TENURE_RECORD")?))
}

/// Checks that a message between members has these bytes in every release that has recorded it, and that one has.
#[track_caller]
pub fn assert_message_is_recorded(name: &str, bytes: &[u8]) {
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    if let Some(folder) = find_folder_to_record() {
        let mut file = std::fs::File::options().create(true).append(true).open(folder.join(MESSAGES)).unwrap();
        return file.write_all(format!("{name} {hex}\n").as_bytes()).unwrap();
    }
    let mut is_recorded = false;
    for file in list_recorded_files(MESSAGES) {
        let text = std::fs::read_to_string(&file).unwrap();
        for recorded in text.lines().filter_map(|line| line.strip_prefix(name)?.strip_prefix(' ')) {
            assert_eq!(hex, recorded, "{name} in {}", file.display());
            is_recorded = true;
        }
    }
    assert!(is_recorded, "no release has recorded the message {name}");
}
