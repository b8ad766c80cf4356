//! The command that a watch runs. It has its own process group and is given one event.

use crate::args::{RunMode, Watch};
use futures_util::future::OptionFuture;
use rustix::process::Signal;
use std::ffi::{OsStr, OsString};
use std::future::Future;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::pin::Pin;
use std::process::ExitStatus;
use tenure_shell::client::{Entry, WatchEvent};
use tenure_shell::exit::CliError;
use tenure_shell::output::escape_bytes;
use tenure_shell::signals::enable_for_children;
use tenure_shell::warden::WrappedCommand;
use tokio::io::AsyncWriteExt as _;
use tokio::net::unix::pipe;

/// Maximum size of one environment variable. The system refuses to start a process with much longer ones.
const VARIABLE_BYTES_MAX: usize = 100_000;

pub(super) struct Running {
    child: WrappedCommand,
    /// Writes the event to the child's standard input.
    stdin_writer: Option<Pin<Box<dyn Future<Output = ()>>>>,
}

impl std::fmt::Debug for Running {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Running").field("child", &self.child).finish_non_exhaustive()
    }
}

impl Running {
    /// Starts the command. Without an event, its standard input is empty.
    pub(super) async fn start(args: &Watch, event: Option<&WatchEvent>) -> Result<Self, CliError> {
        // The user has asked for this signal to reach the command, even under `nohup`.
        if let RunMode::Signal(signal) = args.mode {
            enable_for_children(signal)?;
        }
        let (writer, stdin) = open_stdin(event.is_some()).map_err(|error| CliError::io("start the command", &error))?;
        let environment = event.map(|event| list_variables(event, args.stdin_only)).transpose()?.into_iter().flatten();
        let child = WrappedCommand::start_in_new_group(&args.command, environment, stdin, args.grace).await?;
        let feed = writer.zip(event).map(|(mut stdin, event)| {
            let line = event.line.clone();
            let feed = async move {
                // The command does not have to read its input, so errors are ignored.
                if stdin.write_all(&line).await.is_ok() {
                    stdin.write_all(b"\n").await.ok();
                }
            };
            Box::pin(feed) as Pin<Box<dyn Future<Output = ()>>>
        });
        Ok(Self { child, stdin_writer: feed })
    }

    /// Waits for the command to exit. Cancel safe.
    pub(super) async fn wait_for_exit(&mut self) -> Result<ExitStatus, CliError> {
        loop {
            let feed = async {
                match &mut self.stdin_writer {
                    Some(feed) => feed.await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                end = self.child.wait_for_exit() => return end?.into_exit_status(),
                () = feed => self.stdin_writer = None,
            }
        }
    }

    pub(super) fn send_signal(&mut self, signal: Signal) {
        self.child.forward_signal(signal);
    }

    /// Stops the command, and returns when it and everything it started have exited.
    pub(super) async fn stop(self, signal: Signal) -> Result<(), CliError> {
        self.child.stop_and_wait(signal, OptionFuture::from(self.stdin_writer)).await
    }
}

/// Opens the command's standard input, and our end of it if there is an event to write.
fn open_stdin(has_event: bool) -> std::io::Result<(Option<pipe::Sender>, OwnedFd)> {
    if !has_event {
        return Ok((None, std::fs::File::open("/dev/null")?.into()));
    }
    let (writer, reader) = pipe::pipe()?;
    Ok((Some(writer), reader.into_blocking_fd()?))
}

/// Fails if a key or a value does not fit into a variable, because the command would take it for empty.
fn list_variables(event: &WatchEvent, is_stdin_only: bool) -> Result<[(&'static str, Option<OsString>); 5], CliError> {
    let convert = |bytes: &[u8]| match bytes.len() <= VARIABLE_BYTES_MAX && !bytes.contains(&0) {
        true => Ok(Some(OsStr::from_bytes(bytes).to_owned())),
        false if is_stdin_only => Ok(None),
        false => Err(CliError::other(format!(
            "the change of {} at revision {} does not fit into variables: it has a NUL or more than 100 kB",
            escape_bytes(&event.key),
            event.revision
        ))
        .with_hint("add --stdin-only, and let the command read values from the JSON on its standard input".to_owned())),
    };
    let convert_value = |value: Option<&[u8]>| value.filter(|_| !is_stdin_only).map_or(Ok(None), convert);
    Ok([
        ("TENURE_EVENT", Some(if event.is_put { "put" } else { "delete" }.into())),
        ("TENURE_KEY", convert(&event.key)?),
        ("TENURE_REVISION", Some(event.revision.to_string().into())),
        ("TENURE_VALUE", convert_value(event.is_put.then_some(&event.value[..]))?),
        ("TENURE_PREV_VALUE", convert_value(event.previous.as_ref().map(Entry::value_bytes).as_deref())?),
    ])
}
