//! The options that every client command takes.

use super::shared::Secret;
use crate::cli::output::{Colour, Mode};
use crate::node::config::parse;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args};
use std::path::PathBuf;
use std::time::Duration;

pub(super) const CLIENT_OPTIONS: &str = "Client options";

#[derive(Debug, Clone, Args)]
#[command(next_help_heading = CLIENT_OPTIONS)]
pub(in crate::cli) struct Global {
    /// Members to talk to, in this order, separated by commas [default: 127.0.0.1:2379]
    #[arg(
        long,
        global = true,
        value_name = "URL,…",
        env = "TENURE_ENDPOINTS",
        hide_env_values = true,
        value_delimiter = ','
    )]
    pub(in crate::cli) endpoints: Option<Vec<String>>,
    /// How long a member may take to answer [default: 5s]
    #[arg(long, global = true, value_name = "DURATION", env = "TENURE_TIMEOUT", hide_env_values = true, value_parser = parse::duration)]
    pub(in crate::cli) timeout: Option<Duration>,
    /// Which `[contexts.NAME]` of ~/.config/tenure/config.toml to use
    #[arg(long, global = true, value_name = "NAME", env = "TENURE_CONTEXT", hide_env_values = true)]
    pub(in crate::cli) context: Option<String>,
    /// The namespace to work in [default: the token's own, or `default`]
    #[arg(
        long = "ns",
        global = true,
        alias = "namespace",
        value_name = "NAME",
        env = "TENURE_NAMESPACE",
        hide_env_values = true
    )]
    pub(in crate::cli) namespace: Option<String>,
    /// Who asks; without a password it comes from --password-file, or is asked for at the terminal
    #[arg(long, global = true, value_name = "NAME[:PASSWORD]", env = "TENURE_USER", hide_env_values = true)]
    pub(in crate::cli) user: Option<Secret>,
    /// A file with nothing but the user's password
    #[arg(long, global = true, value_name = "FILE", env = "TENURE_PASSWORD_FILE", hide_env_values = true)]
    pub(in crate::cli) password_file: Option<PathBuf>,
    /// A token, instead of a user; without either, that of `tenure login`
    #[arg(
        long,
        global = true,
        value_name = "TOKEN",
        env = "TENURE_TOKEN",
        hide_env_values = true,
        // One token in 64 begins with a hyphen.
        allow_hyphen_values = true
    )]
    pub(in crate::cli) token: Option<Secret>,
    /// Authorities to trust over TLS, as PEM [default: those of this system]
    #[arg(long, global = true, alias = "cacert", value_name = "FILE", env = "TENURE_CA", hide_env_values = true)]
    pub(in crate::cli) ca: Option<PathBuf>,
    /// Certificate to show members that ask for one
    #[arg(long = "cert", global = true, value_name = "FILE", env = "TENURE_CERT", hide_env_values = true)]
    pub(in crate::cli) client_cert: Option<PathBuf>,
    /// Its private key [default: in the same file]
    #[arg(long = "key", global = true, value_name = "FILE", env = "TENURE_KEY_FILE", hide_env_values = true)]
    pub(in crate::cli) client_key: Option<PathBuf>,
    /// How to write results [default: human]
    #[arg(short, long, global = true, value_name = "MODE", env = "TENURE_OUTPUT", hide_env_values = true)]
    pub(in crate::cli) output: Option<Mode>,
    /// When to use colours; NO_COLOR is honoured
    #[arg(
        long,
        global = true,
        value_name = "WHEN",
        default_value = "auto",
        env = "TENURE_COLOR",
        hide_env_values = true
    )]
    pub(in crate::cli) color: Colour,
    /// Print the equivalent curl line instead of running the command
    #[arg(long, global = true)]
    pub(in crate::cli) curl: bool,
    /// Also tell the request id and the endpoints tried
    #[arg(short, long, global = true)]
    pub(in crate::cli) verbose: bool,
}

impl Global {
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
