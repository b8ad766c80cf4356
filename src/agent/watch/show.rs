//! Prints each change as a line on standard output as soon as it arrives.

use super::checkpoint::Checkpoint;
use crate::feed::Feed;
use owo_colors::Style;
use tenure_shell::client::{WatchEvent, WatchUpdate};
use tenure_shell::exit::CliError;
use tenure_shell::output::{MASK, Mode, Printer, escape_bytes};
use tenure_shell::signals::{Signals, signal_exit_code};

pub(super) async fn print_events(
    follow: &mut Feed,
    out: &mut Printer,
    mode: Mode,
    checkpoint: &mut Option<Checkpoint>,
    signals: &mut Signals,
) -> Result<(), CliError> {
    loop {
        let followed = tokio::select! {
            stop = signals.next() => return Err(CliError::SilentExit(signal_exit_code(stop))),
            followed = follow.next() => followed?,
        };
        if let WatchUpdate::Events(events) = &followed {
            for event in events {
                print_event(out, mode, event)?;
            }
            out.flush()?;
        }
        if let (Some(checkpoint), Some(position)) = (checkpoint.as_mut(), follow.position()) {
            checkpoint.advance_to(position)?;
        }
    }
}

fn print_event(out: &mut Printer, mode: Mode, event: &WatchEvent) -> Result<(), CliError> {
    match mode {
        Mode::Json => out.print_raw_json(&event.line),
        Mode::Ndjson => {
            out.print_value(&event.line)?;
            out.write_raw(b"\n")
        }
        Mode::Value if event.is_put => {
            out.print_value(&event.value)?;
            out.write_raw(b"\n")
        }
        Mode::Value => Ok(()),
        Mode::Human | Mode::Env | Mode::Yaml | Mode::Properties => {
            let line = format_event(out, event);
            out.print_raw_line(line)
        }
    }
}

/// Formats a change for people: revision, type, key, and the value or the reason for the deletion.
pub fn format_event(out: &Printer, event: &WatchEvent) -> String {
    let key = escape_bytes(&event.key);
    if event.is_put {
        let kind = out.colourize("put   ", Style::new().green());
        let line = format!("{} {kind} {key}", event.revision);
        let value = if event.is_masked { MASK.to_owned() } else { escape_bytes(&event.value) };
        return if value.is_empty() { line } else { line + " " + &value };
    }
    let kind = out.colourize("delete", Style::new().red());
    match event.reason.as_deref() {
        None | Some("deleted") => format!("{} {kind} {key}", event.revision),
        Some(reason) => format!("{} {kind} {key} ({})", event.revision, reason.replace('_', " ")),
    }
}
