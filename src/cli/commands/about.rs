//! Commands that describe the program: version, completion scripts, manual pages and the OpenAPI document.

use crate::args::{Cli, Completion, Man};
use serde_json::json;
use tenure_shell::exit::CliError;
use tenure_shell::output::{Mode, Printer};

const OPENAPI: &str = include_str!("../../../openapi.yaml");

pub(crate) fn print_version(mode: Mode, out: &mut Printer) -> Result<(), CliError> {
    let version = env!("CARGO_PKG_VERSION");
    match mode.require_one_of(Mode::WITH_VALUE)? {
        Mode::Human => out.print_line(format!("tenure {version}"))?,
        Mode::Value => out.print_line(version)?,
        _ => out.print_json(&json!({ "tenure": version }))?,
    }
    out.flush()
}

pub(crate) fn print_openapi(out: &mut Printer) -> Result<(), CliError> {
    out.write_raw(OPENAPI.as_bytes())?;
    out.flush()
}

pub(crate) fn print_completion_script(args: &Completion, out: &mut Printer) -> Result<(), CliError> {
    out.write_raw(&tenure_shell::completion::registration_script(args.shell)?)?;
    out.flush()
}

/// Hides the `help` subcommands, which would only duplicate the manual pages.
fn hide_help_subcommands(command: clap::Command) -> clap::Command {
    command.mut_subcommands(|command| {
        if command.get_name() == "help" { command.hide(true) } else { hide_help_subcommands(command) }
    })
}

pub(crate) fn write_man_pages(args: &Man) -> Result<(), CliError> {
    let shown = args.dir.display().to_string();
    std::fs::create_dir_all(&args.dir)
        .and_then(|()| clap_mangen::generate_to(hide_help_subcommands(Cli::build_command()), &args.dir))
        .map_err(|error| CliError::io(&shown, &error))
}
