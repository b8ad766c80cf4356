//! `config`: checks and shows the server's settings, either local ones or those of a running member.

use crate::args::ConfigCheck;
use crate::client::{Method, Request};
use crate::server_flags::ServerFlags;
use crate::server_flags::to_cli_error;
use serde_json::json;
use tenure_messages::cluster::{Setting, Settings as RunningSettings};
use tenure_node::config::Settings;
use tenure_shell::exit::CliError;
use tenure_shell::listing::format_count;
use tenure_shell::output::{Mode, Printer};
use tenure_shell::session::{Session, print_warning};

const HEADER: [&str; 3] = ["SETTING", "VALUE", "SOURCE"];

pub(crate) fn check_file(args: &ConfigCheck, out: &mut Printer) -> Result<(), CliError> {
    let checked = ServerFlags::load_config_file(&args.file).and_then(|config| Settings::from_config(&config));
    let checked = checked.map_err(to_cli_error)?;
    let warnings = [checked.warnings.clone(), checked.find_likely_mistakes()].concat();
    warnings.iter().for_each(|warning| print_warning(warning));
    if args.strict && !warnings.is_empty() {
        return Err(CliError::other(format!("{}: --strict allows no warnings", args.file.display())));
    }
    let set = checked.shown.iter().filter(|shown| shown.source != tenure_node::config::Source::Default).count();
    out.print_line(format!("{} is valid ({})", args.file.display(), format_count(set as u64, "setting", "settings")))?;
    out.flush()
}

pub(crate) fn show_local(flags: ServerFlags, mode: Mode, out: &mut Printer) -> Result<(), CliError> {
    let mode = mode.require_one_of(Mode::BASIC)?;
    let checked = flags.into_config().and_then(|config| Settings::from_config(&config)).map_err(to_cli_error)?;
    checked.warnings.iter().for_each(|warning| print_warning(warning));
    match mode {
        Mode::Human => {
            let row = |shown: &tenure_node::config::ShownSetting| {
                vec![shown.name.to_owned(), shown.value.clone(), shown.source.to_string()]
            };
            out.print_table(&HEADER, checked.shown.iter().map(row).collect())?;
        }
        Mode::Ndjson => checked.shown.iter().try_for_each(|shown| out.print_json_line(shown))?,
        _ => out.print_json(&json!({ "settings": checked.shown }))?,
    }
    out.flush()
}

pub(crate) async fn show_running(session: &mut Session) -> Result<(), CliError> {
    let request = Request::new(Method::Get, "/v1/config");
    let Some(running) = session.fetch_or_print_json::<RunningSettings>(&request).await? else { return Ok(()) };
    let row = |setting: Setting| vec![setting.name, setting.value.unwrap_or_default(), setting.source];
    session.out.print_table(&HEADER, running.settings.into_iter().map(row).collect())
}
