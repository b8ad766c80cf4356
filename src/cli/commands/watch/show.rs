//! Prints each change as a line on standard output as soon as it arrives.

use super::checkpoint::Checkpoint;
use crate::cli::exit::CliError;
use crate::cli::output::{Mode, Out, shown};
use crate::cli::session::note;
use crate::cli::signals::{Signals, exit_code};
use crate::client::{Follow, Followed, WatchEvent};
use owo_colors::Style;

pub(super) async fn show(
    follow: &mut Follow<'_>,
    out: &mut Out,
    mode: Mode,
    checkpoint: &mut Option<Checkpoint>,
    signals: &mut Signals,
) -> Result<(), CliError> {
    loop {
        let followed = tokio::select! {
            stop = signals.next() => return Err(CliError::Told(exit_code(stop))),
            followed = next_change(follow) => followed?,
        };
        if let Followed::Events(events) = &followed {
            for event in events {
                write(out, mode, event)?;
            }
            out.flush()?;
        }
        if let (Some(checkpoint), Some(position)) = (checkpoint.as_mut(), follow.position()) {
            checkpoint.reached(position)?;
        }
    }
}

/// Waits for the next change. Reports reconnections and resets on standard error.
pub(super) async fn next_change(follow: &mut Follow<'_>) -> Result<Followed, CliError> {
    let followed = follow.next().await?;
    if let Some(error) = follow.take_broken() {
        note(&format!("watch: {error}; connected again"));
    }
    if let Followed::Reset(revision) = &followed {
        note(&format!("watch: what came between was compacted; the state of revision {revision} follows"));
    }
    Ok(followed)
}

fn write(out: &mut Out, mode: Mode, event: &WatchEvent) -> Result<(), CliError> {
    match mode {
        Mode::Json => out.json_as_sent(&event.line),
        Mode::Ndjson => {
            out.value(&event.line)?;
            out.bytes(b"\n")
        }
        Mode::Value if event.is_put => {
            out.value(&event.value)?;
            out.bytes(b"\n")
        }
        Mode::Value => Ok(()),
        Mode::Human | Mode::Env | Mode::Yaml | Mode::Properties => {
            let line = event_line(out, event);
            out.raw_line(line)
        }
    }
}

/// Formats a change for people: revision, type, key, and the value or the reason for the deletion.
pub(in crate::cli::commands) fn event_line(out: &Out, event: &WatchEvent) -> String {
    let key = shown(&event.key);
    if event.is_put {
        let kind = out.paint("put   ", Style::new().green());
        let line = format!("{} {kind} {key}", event.revision);
        return if event.value.is_empty() { line } else { line + " " + &shown(&event.value) };
    }
    let kind = out.paint("delete", Style::new().red());
    match event.reason.as_deref() {
        None | Some("deleted") => format!("{} {kind} {key}", event.revision),
        Some(reason) => format!("{} {kind} {key} ({})", event.revision, reason.replace('_', " ")),
    }
}
