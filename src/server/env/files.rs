//! Reads small files whose paths users supply: settings, keys, templates. It must not know their formats.
//!
//! Invariant: naming a huge or endless file by mistake gives an error, and never exhausts memory.

use std::io::{Error, ErrorKind, Read as _, Result};
use std::path::Path;

const SMALL_FILE_BYTES_MAX: u64 = 1 << 20;

/// Like `std::fs::read`, but refuses more than 1 MiB.
pub fn read_small_file(path: impl AsRef<Path>) -> Result<Vec<u8>> {
    let (file, mut bytes) = (std::fs::File::open(path)?, Vec::new());
    if (&file).take(SMALL_FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 <= SMALL_FILE_BYTES_MAX {
        return Ok(bytes);
    }
    let size = match file.metadata()?.len() {
        // Pipes and devices have no length.
        ..=SMALL_FILE_BYTES_MAX => "too long".to_owned(),
        length => format!("{length} bytes long"),
    };
    let problem =
        format!("it is {size}, the limit is {} MiB; check that it is the right file", SMALL_FILE_BYTES_MAX >> 20);
    Err(Error::new(ErrorKind::FileTooLarge, problem))
}

/// Reads a text file of up to 1 MiB, in UTF-8 or in the UTF-16 that a byte-order mark announces.
pub fn read_small_text(path: impl AsRef<Path>) -> Result<String> {
    Ok(tenure_dial::files::decode_text(&read_small_file(path)?)?.into_owned())
}
