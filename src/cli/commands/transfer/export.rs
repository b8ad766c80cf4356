//! `export`, which streams entries as NDJSON, and helpers for commands that read large files.

use crate::args::Export;
use crate::client::{Entry, Lines, Method, Request};
use crate::commands::keys::write::format_key_count;
use crate::commands::masking::flag_secrets;
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};
use tenure_shell::atomic_file::AtomicFile;
use tenure_shell::exit::{CliError, NOT_FOUND};
use tenure_shell::folders::reject_listed_neighbours;
use tenure_shell::formats::export_marks::add_mark;
use tenure_shell::output::progress::Progress;
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::session::{Session, print_note, print_warning, with_read_options};
use tokio::io::{AsyncRead, ReadBuf};

pub(in crate::commands) const NDJSON: &str = "application/x-ndjson";

pub(crate) async fn export(session: &mut Session, args: &Export) -> Result<(), CliError> {
    session.mode.require_one_of(&[Mode::Human, Mode::Ndjson])?;
    let prefix = args.prefix.as_ref().map_or(&b""[..], |prefix| &prefix.0);
    let request = with_read_options(Request::new(Method::Get, "/v1/kv").with("prefix", prefix), &args.read)
        .header("Accept", NDJSON)
        .streaming();
    let mut printed = request.clone();
    printed.save_as.clone_from(&args.file);
    if session.print_if_curl(&printed)? {
        return Ok(());
    }
    reject_listed_neighbours(session, prefix, with_read_options(Request::new(Method::Get, "/v1/kv"), &args.read))
        .await?;
    let stream = session.open_stream(&flag_secrets(request)).await?;
    let revision = stream.header("tenure-revision").map(str::to_owned);
    // On a terminal, the white space that holds the count would show as gaps.
    let has_count = args.file.is_some() || !session.out.is_terminal();
    let total = stream.header("tenure-count").and_then(|count| count.parse().ok()).filter(|_| has_count);
    let mut lines = Lines::new(stream);
    let mut target = args.file.as_deref().map(AtomicFile::create).transpose()?;
    // On standard output, the data itself shows the progress.
    let mut progress = target.is_some().then(|| Progress::for_bytes("exporting", None));
    let mut count: u64 = 0;
    while let Some(line) = lines.next().await? {
        count += 1;
        if let Some(key) = find_masked_key(&line) {
            print_warning(&format!(
                "{} is exported without its value, because you may read it only masked",
                escape_bytes(&key)
            ));
        }
        let line = add_mark(&line, count, total.unwrap_or(0));
        match &mut target {
            Some(target) => target.write_line(&line)?,
            None => session.out.print_raw_json_line(&line)?,
        }
        if let Some(progress) = &mut progress {
            progress.advance(line.len() + 1);
        }
    }
    drop(progress);
    let has_data = |path: &&Path| std::fs::metadata(path).is_ok_and(|file| file.is_file() && file.len() > 0);
    if let Some(path) = args.file.as_deref().filter(|_| count == 0).filter(has_data) {
        let problem = format!("there are no keys to export, so {} was left as it is", path.display());
        let hint = "check the prefix and the namespace, or remove the file if the export may be empty";
        return Err(CliError::new(NOT_FOUND, problem).with_hint(hint.to_owned()));
    }
    if let Some(target) = target {
        target.commit()?;
        let at = revision.map(|revision| format!(" at revision {revision}")).unwrap_or_default();
        print_note(&format!("exported {}{at}", format_key_count(count)));
    }
    Ok(())
}

/// Parses only the lines of secrets. Within a value, the quotes of that field would be escaped.
fn find_masked_key(line: &[u8]) -> Option<Vec<u8>> {
    let line = str::from_utf8(line).ok().filter(|line| line.contains(r#""secret":true"#))?;
    serde_json::from_str::<Entry>(line).ok().filter(Entry::is_masked).map(|entry| entry.key_bytes())
}

/// The longest chain of symbolic links that is followed. Linux has the same limit.
/// Opens a file for reading and returns its length, if known.
pub(in crate::commands) async fn open_with_length(path: &Path) -> Result<(tokio::fs::File, Option<u64>), CliError> {
    let shown = path.display().to_string();
    let file = tokio::fs::File::open(path).await.map_err(|error| CliError::io(&shown, &error))?;
    let metadata = file.metadata().await.ok();
    if metadata.as_ref().is_some_and(std::fs::Metadata::is_dir) {
        return Err(CliError::other(format!("{shown} is a directory; name a file")));
    }
    Ok((file, metadata.map(|metadata| metadata.len())))
}

/// A reader that shows progress.
pub(in crate::commands) struct ProgressReader<R> {
    inner: R,
    progress: Progress,
}

impl<R> ProgressReader<R> {
    pub(in crate::commands) fn new(inner: R, total: Option<u64>) -> Self {
        Self { inner, progress: Progress::for_bytes("importing", total) }
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for ProgressReader<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.inner).poll_read(context, buffer);
        let read = buffer.filled().len() - before;
        if read > 0 {
            self.progress.advance(read);
        }
        polled
    }
}
