//! The options that every client command takes.

use super::shared::Secret;
use crate::node::config::parse;
use crate::output::{Colour, Mode};
use clap::parser::ValueSource;
use clap::{ArgMatches, Args};
use std::path::PathBuf;
use std::time::Duration;

pub(super) const CLIENT_OPTIONS: &str = "Client options";

#[derive(Debug, Clone, Args)]
#[command(next_help_heading = CLIENT_OPTIONS)]
pub(crate) struct Global {
    /// Members to connect to, tried in order and separated by commas [default: 127.0.0.1:2379]
    #[arg(
        long,
        global = true,
        value_name = "URL,…",
        env = "TENURE_ENDPOINTS",
        hide_env_values = true,
        value_delimiter = ','
    )]
    pub(crate) endpoints: Option<Vec<String>>,
    /// How long to wait for a member's response [default: 5s]
    #[arg(long, global = true, value_name = "DURATION", env = "TENURE_TIMEOUT", hide_env_values = true, value_parser = parse::duration)]
    pub(crate) timeout: Option<Duration>,
    /// Use the settings in the `[contexts.NAME]` section of ~/.config/tenure/config.toml. As a flag, it overrides the
    /// endpoints, namespace and credentials in the environment
    #[arg(long, global = true, value_name = "NAME", env = "TENURE_CONTEXT", hide_env_values = true)]
    pub(crate) context: Option<String>,
    /// The namespace to work in [default: the namespace that your token belongs to, if any; otherwise `default`]
    #[arg(
        long = "ns",
        global = true,
        alias = "namespace",
        value_name = "NAME",
        env = "TENURE_NAMESPACE",
        hide_env_values = true
    )]
    pub(crate) namespace: Option<String>,
    /// User to log in as. If you leave out PASSWORD, it is read from --password-file or a prompt
    #[arg(long, global = true, value_name = "NAME[:PASSWORD]", env = "TENURE_USER", hide_env_values = true)]
    pub(crate) user: Option<Secret>,
    /// Read the password for --user from this file
    #[arg(long, global = true, value_name = "FILE", env = "TENURE_PASSWORD_FILE", hide_env_values = true)]
    pub(crate) password_file: Option<PathBuf>,
    /// Authenticate with this token instead of --user [default: the token saved by `tenure login`]
    #[arg(
        long,
        global = true,
        value_name = "TOKEN",
        env = "TENURE_TOKEN",
        hide_env_values = true,
        // One token in 64 begins with a hyphen.
        allow_hyphen_values = true
    )]
    pub(crate) token: Option<Secret>,
    /// CA certificates to trust, in PEM format [default: the system's CA certificates]
    #[arg(long, global = true, alias = "cacert", value_name = "FILE", env = "TENURE_CA", hide_env_values = true)]
    pub(crate) ca: Option<PathBuf>,
    /// Client certificate to present to members that require one
    #[arg(long = "cert", global = true, value_name = "FILE", env = "TENURE_CERT", hide_env_values = true)]
    pub(crate) client_cert: Option<PathBuf>,
    /// Private key for --cert [default: read from the --cert file]
    #[arg(long = "key", global = true, value_name = "FILE", env = "TENURE_KEY_FILE", hide_env_values = true)]
    pub(crate) client_key: Option<PathBuf>,
    /// Why you make this change. It appears in `log`, `history` and the audit log, and can have up to 1024 bytes
    #[arg(short, long, global = true, value_name = "TEXT", allow_hyphen_values = true)]
    pub(crate) message: Option<String>,
    /// Output format [default: human]
    #[arg(short, long, global = true, value_name = "MODE", env = "TENURE_OUTPUT", hide_env_values = true)]
    pub(crate) output: Option<Mode>,
    /// When to use colours: `always`, `never`, or `auto` (on a terminal, unless NO_COLOR is set)
    #[arg(
        long,
        global = true,
        value_name = "WHEN",
        default_value = "auto",
        env = "TENURE_COLOR",
        hide_env_values = true
    )]
    pub(crate) color: Colour,
    /// Print the equivalent curl command instead of sending the request
    #[arg(long, global = true)]
    pub(crate) curl: bool,
    /// Also print the request id and the endpoints that were tried
    #[arg(short, long, global = true)]
    pub(crate) verbose: bool,
    /// Whether the context was named on the command line, and not by TENURE_CONTEXT.
    #[arg(skip)]
    pub(crate) is_context_typed: bool,
}

impl Global {
    /// Returns the options for a second cluster. It must not get the endpoints or credentials of the first.
    pub(crate) fn for_other_context(&self, context: &str, namespace: Option<&str>) -> Self {
        Self {
            context: Some(context.to_owned()),
            namespace: namespace.map(str::to_owned),
            endpoints: None,
            user: None,
            password_file: None,
            token: None,
            ca: None,
            client_cert: None,
            client_key: None,
            ..self.clone()
        }
    }

    /// Resolves conflicting credentials: those on the command line override those in the environment.
    pub(super) fn resolve_credential_conflicts(&mut self, matches: &ArgMatches) {
        let typed = |name| matches.value_source(name) == Some(ValueSource::CommandLine);
        let (user, token, file) = (typed("user"), typed("token"), typed("password_file"));
        if user && !token {
            self.token = None;
        }
        if token && !user {
            self.user = None;
        }
        let takes_none = self.user.as_ref().map_or(token, |typed| user && typed.0.contains(':'));
        if takes_none && !file {
            self.password_file = None;
        }
    }
}
