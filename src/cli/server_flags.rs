//! The server's flags, generated from the single list of its settings.

use clap::{Arg, ArgMatches, Command, FromArgMatches};
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use tenure_node::config::{Config, ConfigError, KEYS, Layers, env_name, etcd_flags};
use tenure_shell::exit::CliError;

const CONFIG: &str = "config";
/// A hidden flag that `dev` passes to its members.
pub(crate) const END_WITH_FLAG: &str = "end-with";
/// This variable is named like a setting, but it gives the path of the settings file.
const CONFIG_VARIABLE: &str = "TENURE_CONFIG";

/// The headings of the help, each with the beginnings of its flags' names. The first match counts. The first topic has no
/// heading of its own.
const TOPICS: [(Option<&str>, &[&str]); 13] = [
    (None, &["name", "data-dir", "listen-client", "advertise-client"]),
    (
        Some("Cluster"),
        &[
            "listen-peer",
            "advertise-peer",
            "initial-cluster",
            "bootstrap-expect",
            "join",
            "cluster-secret-file",
            "autopilot",
            "zone",
            "heartbeat",
            "election-timeout",
        ],
    ),
    (Some("Backups"), &["backup", "allow-unencrypted-backups"]),
    (Some("Encryption on disk"), &["encryption", "old-encryption"]),
    (Some("History and disk space"), &["quota", "auto-compact", "snapshot", "disk"]),
    (Some("Memory and request limits"), &["memory", "value-cache", "admission", "max"]),
    (Some("TLS for clients"), &["tls"]),
    (Some("TLS between members"), &["peer-tls"]),
    (Some("Passwords and tokens"), &["initial-root-password-file", "allow-open-access", "auth", "password"]),
    (Some("Identity provider (OIDC)"), &["oidc"]),
    (Some("Audit log"), &["audit"]),
    (Some("Logs and metrics"), &["log", "listen-metrics", "etcd-metrics"]),
    (
        Some("Client connections"),
        &["proxy-protocol", "listen-namespace", "namespace-domain", "cors", "watch", "shutdown"],
    ),
];

/// Returns the position of a flag's topic in `TOPICS`.
fn find_topic(flag: &str) -> Option<usize> {
    let begins_with =
        |start: &&str| flag.strip_prefix(start).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'));
    TOPICS.iter().position(|(_, starts)| starts.iter().any(begins_with))
}

#[derive(Debug, Clone, Default)]
pub(crate) struct ServerFlags {
    file: Option<PathBuf>,
    values: BTreeMap<String, String>,
    /// The id of the parent process that this one must exit with.
    parent_pid: Option<u32>,
}

pub(crate) fn to_cli_error(error: ConfigError) -> CliError {
    CliError::Config(error.to_string())
}

impl ServerFlags {
    /// Returns the flags of a member that is configured only by its environment and its file.
    pub(crate) fn from_environment() -> Self {
        Self { file: std::env::var_os(CONFIG_VARIABLE).map(PathBuf::from), ..Self::default() }
    }

    pub(crate) fn parent_pid(&self) -> Option<u32> {
        self.parent_pid
    }

    /// Builds the configuration. Flags take precedence, then the environment, then the file, then the defaults.
    pub(crate) fn into_config(self) -> Result<Config, ConfigError> {
        let env = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .collect();
        Config::from_layers(Layers::gather(self.values, env, self.file.as_deref())?)
    }

    /// Builds the configuration from this file and the defaults alone.
    pub(crate) fn load_config_file(file: &std::path::Path) -> Result<Config, ConfigError> {
        Config::from_layers(Layers::gather(BTreeMap::new(), BTreeMap::new(), Some(file))?)
    }
}

/// Rewrites the server's `-flag` arguments to `--flag`, because scripts that start etcd use either form.
pub(crate) fn normalize_single_dash_flags(arguments: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut arguments: Vec<OsString> = arguments.collect();
    if arguments.get(1).is_none_or(|command| command != "serve" && command != CONFIG) {
        return arguments;
    }
    for argument in arguments.iter_mut().skip(2) {
        let Some(name) = argument.to_str().and_then(|text| text.strip_prefix('-')) else { continue };
        let name = name.split('=').next().unwrap_or_default();
        if name.len() > 1 && (KEYS.iter().any(|key| key.name == name) || etcd_flags().any(|flag| flag == name)) {
            *argument = [OsStr::new("-"), argument].into_iter().collect();
        }
    }
    arguments
}

impl FromArgMatches for ServerFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut flags = Self::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.file = matches.get_one::<PathBuf>(CONFIG).cloned();
        self.parent_pid = matches.get_one::<u32>(END_WITH_FLAG).copied();
        for key in KEYS {
            if let Some(values) = matches.get_many::<String>(key.name) {
                let values: Vec<&str> = values.map(String::as_str).collect();
                self.values.insert(key.name.to_owned(), values.join(","));
            }
        }
        for name in etcd_flags() {
            if let Some(value) = matches.get_one::<String>(name) {
                self.values.insert(name.to_owned(), value.clone());
            }
        }
        Ok(())
    }
}

impl clap::Args for ServerFlags {
    fn augment_args(command: Command) -> Command {
        let file = Arg::new(CONFIG)
            .long(CONFIG)
            .value_name("FILE")
            .env(CONFIG_VARIABLE)
            .hide_env_values(true)
            .value_parser(clap::value_parser!(PathBuf))
            .help("TOML configuration file [default: /etc/tenure/tenure.toml if it exists]");
        let end_with = Arg::new(END_WITH_FLAG).long(END_WITH_FLAG).hide(true).value_parser(clap::value_parser!(u32));
        // Accept etcd's flags, so that its start scripts work. They are hidden because new users do not need them.
        let command = etcd_flags().fold(command.arg(file).arg(end_with), |command, name| {
            let arg = Arg::new(name).long(name).hide(true).num_args(0..=1).default_missing_value("true");
            command.arg(arg.allow_negative_numbers(true).overrides_with(name))
        });
        // Clap shows the headings in the order of their first flags.
        let mut keys: Vec<_> = KEYS.iter().map(|key| (find_topic(key.name), key)).collect();
        keys.sort_by_key(|(topic, _)| *topic);
        keys.into_iter().fold(command, |command, (topic, key)| {
            let default = if key.default.is_empty() { String::new() } else { format!(" [default: {}]", key.default) };
            let reload = if key.live { " [SIGHUP reloads it]" } else { "" };
            let help = format!("{}{default} [env: {}]{reload}", key.help, env_name(key.name));
            let arg = Arg::new(key.name).long(key.name).value_name(key.value_name).help(help);
            let arg = arg.help_heading(topic.and_then(|at| TOPICS[at].0));
            command.arg(match key.value_name {
                // A list may also be given by repeating the flag.
                "URL,…" => arg.action(clap::ArgAction::Append),
                "true|false" => {
                    arg.num_args(0..=1).require_equals(true).default_missing_value("true").overrides_with(key.name)
                }
                // If the flag is repeated, the last value wins.
                _ => arg.overrides_with(key.name),
            })
        })
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Args as _;

    fn parse_flags(args: &[&str]) -> ServerFlags {
        let matches = ServerFlags::augment_args(Command::new("t")).try_get_matches_from([&["t"], args].concat());
        ServerFlags::from_arg_matches(&matches.unwrap()).unwrap()
    }

    #[test]
    fn every_setting_is_a_flag() {
        for key in KEYS {
            let typed = parse_flags(&[&format!("--{}=x", key.name)]);
            assert_eq!(typed.values.get(key.name).map(String::as_str), Some("x"));
            assert_eq!(typed.values.len(), 1, "what was not typed must not look typed");
        }
    }

    #[test]
    fn every_setting_has_a_topic_in_the_help() {
        let without: Vec<&str> = KEYS.iter().map(|key| key.name).filter(|name| find_topic(name).is_none()).collect();
        assert!(without.is_empty(), "add these to TOPICS: {without:?}");
    }

    #[test]
    fn repeated_list_flag_is_merged() {
        assert_eq!(parse_flags(&["--join", "a", "--join=b,c"]).values["join"], "a,b,c");
    }

    #[test]
    fn last_value_of_a_repeated_flag_wins() {
        assert_eq!(parse_flags(&["--name", "a", "--name=b"]).values["name"], "b");
        assert_eq!(parse_flags(&["--snapshot-count=1", "--snapshot-count=2"]).values["snapshot-count"], "2");
    }

    #[test]
    fn server_flags_accept_a_single_dash() {
        let typed = ["tenure", "serve", "-name=a", "-listen-client-urls", "-1", "--name", "-h", "-other"];
        let meant = ["tenure", "serve", "--name=a", "--listen-client-urls", "-1", "--name", "-h", "-other"];
        assert_eq!(normalize_single_dash_flags(typed.iter().map(OsString::from)), meant.map(OsString::from));
        let of_a_client = ["tenure", "get", "-name"].map(OsString::from);
        assert_eq!(normalize_single_dash_flags(of_a_client.iter().cloned()), of_a_client);
    }

    #[test]
    fn a_switch_needs_no_value() {
        assert_eq!(parse_flags(&["--etcd-metrics"]).values["etcd-metrics"], "true");
        assert_eq!(parse_flags(&["--etcd-metrics=false"]).values["etcd-metrics"], "false");
    }
}
