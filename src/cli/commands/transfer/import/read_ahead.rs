//! Reads NDJSON to its end before any of it is sent, because a member writes the lines as they arrive.
//!
//! Invariant: memory is bounded, and no copy of the input outlasts the process. This module must not know a cluster.

use std::fs::File;
use std::io::{Cursor, Seek as _, Write as _};
use std::os::unix::fs::FileExt as _;
use tenure_shell::exit::CliError;
use tenure_shell::formats::export_marks::{Ending, EndingCheck};
use tenure_shell::temp_dir::TempDir;
use tokio::io::{AsyncRead, AsyncReadExt as _};

/// The rest of a longer pipe is kept in a temporary file.
const MEMORY_BYTES_MAX: u64 = 64 << 20;
const CHUNK_BYTES: usize = 256 << 10;

pub(super) type Reader = Box<dyn AsyncRead + Unpin + Send>;

/// Leaves the file's position as it is.
pub(super) fn check_file(file: &File) -> std::io::Result<Ending> {
    let (mut check, mut chunk, mut offset) = (EndingCheck::default(), vec![0; CHUNK_BYTES], 0);
    loop {
        let read = file.read_at(&mut chunk, offset)?;
        if read == 0 {
            return Ok(check.finish());
        }
        check.push(&chunk[..read]);
        offset += read as u64;
    }
}

/// Also returns a reader for the same bytes.
pub(super) async fn check_pipe(shown: &str, mut pipe: Reader) -> Result<(Ending, Reader), CliError> {
    let unreadable = |error| CliError::io(shown, &error);
    let (mut check, mut head) = (EndingCheck::default(), Vec::new());
    (&mut pipe).take(MEMORY_BYTES_MAX).read_to_end(&mut head).await.map_err(unreadable)?;
    check.push(&head);
    if (head.len() as u64) < MEMORY_BYTES_MAX {
        return Ok((check.finish(), Box::new(Cursor::new(head))));
    }
    let unwritable = |error| {
        CliError::io(&format!("the temporary copy of {shown}"), &error)
            .with_hint("set TMPDIR to a directory with enough space, or import from a file".to_owned())
    };
    // The directory is deleted at once, so the copy has no name.
    let mut copy = File::create_new(TempDir::create("import")?.path().join("input")).map_err(unwritable)?;
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        let read = pipe.read(&mut chunk).await.map_err(unreadable)?;
        if read == 0 {
            copy.rewind().map_err(unwritable)?;
            return Ok((check.finish(), Box::new(Cursor::new(head).chain(tokio::fs::File::from_std(copy)))));
        }
        check.push(&chunk[..read]);
        copy.write_all(&chunk[..read]).map_err(unwritable)?;
    }
}
