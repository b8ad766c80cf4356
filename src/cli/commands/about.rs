//! Commands that describe the program: version, completion scripts, manual pages and the OpenAPI document.

use crate::cli::args::{Cli, Completion, Man};
use crate::cli::exit::CliError;
use crate::cli::output::{Mode, Out};
use serde_json::json;

const OPENAPI: &str = include_str!("../../../openapi.yaml");

pub(in crate::cli) fn version(mode: Mode, out: &mut Out) -> Result<(), CliError> {
    let version = env!("CARGO_PKG_VERSION");
    match mode.among(Mode::WITH_VALUE)? {
        Mode::Human => out.line(format!("tenure {version}"))?,
        Mode::Value => out.line(version)?,
        _ => out.json(&json!({ "tenure": version }))?,
    }
    out.flush()
}

pub(in crate::cli) fn openapi(out: &mut Out) -> Result<(), CliError> {
    out.bytes(OPENAPI.as_bytes())?;
    out.flush()
}

pub(in crate::cli) fn completion(args: &Completion, out: &mut Out) -> Result<(), CliError> {
    out.bytes(&crate::cli::completion::script(args.shell)?)?;
    out.flush()
}

/// Hides the `help` subcommands, which would only duplicate the manual pages.
fn without_help(command: clap::Command) -> clap::Command {
    command.mut_subcommands(
        |command| if command.get_name() == "help" { command.hide(true) } else { without_help(command) },
    )
}

pub(in crate::cli) fn man(args: &Man) -> Result<(), CliError> {
    let shown = args.dir.display().to_string();
    std::fs::create_dir_all(&args.dir)
        .and_then(|()| clap_mangen::generate_to(without_help(Cli::definition()), &args.dir))
        .map_err(|error| CliError::io(&shown, &error))
}
