//! The options that every client command takes, and the arguments of `tenure context`, which saves them.

use super::shared::Secret;
use crate::completion::context_completer;
use crate::output::{Colour, Mode};
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Subcommand};
use std::path::PathBuf;
use std::time::Duration;
use tenure_env::parse_duration;

pub const CLIENT_OPTIONS: &str = "Client options";

#[derive(Debug, Clone, Args)]
#[command(next_help_heading = CLIENT_OPTIONS)]
pub struct Global {
    /// Members to connect to, tried in order [default: 127.0.0.1:2379]
    ///
    /// Passwords and tokens go to another host only over TLS (https:// or --ca), or if you write http://.
    #[arg(
        long,
        global = true,
        value_name = "URL,…",
        env = "TENURE_ENDPOINTS",
        hide_env_values = true,
        value_delimiter = ','
    )]
    pub endpoints: Option<Vec<String>>,
    /// How long to wait for a member's response [default: 5s]
    #[arg(long, global = true, value_name = "DURATION", env = "TENURE_TIMEOUT", hide_env_values = true, value_parser = parse_duration)]
    pub timeout: Option<Duration>,
    /// Saved settings to use; see `tenure context`
    ///
    /// As a flag, it overrides the endpoints, namespace and credentials in the environment.
    #[arg(long, global = true, value_name = "NAME", env = "TENURE_CONTEXT", hide_env_values = true)]
    #[arg(add = context_completer())]
    pub context: Option<String>,
    /// Namespace to work in [default: that of your token, or else `default`]
    #[arg(
        long = "ns",
        global = true,
        alias = "namespace",
        value_name = "NAME",
        env = "TENURE_NAMESPACE",
        hide_env_values = true
    )]
    pub namespace: Option<String>,
    /// User to log in as
    ///
    /// If you leave out PASSWORD, it is read from --password-file or a prompt.
    #[arg(long, global = true, value_name = "NAME[:PASSWORD]", env = "TENURE_USER", hide_env_values = true)]
    pub user: Option<Secret>,
    /// Read the password for --user from this file, and again whenever a member refuses it
    #[arg(long, global = true, value_name = "FILE", env = "TENURE_PASSWORD_FILE", hide_env_values = true)]
    pub password_file: Option<PathBuf>,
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
    pub token: Option<Secret>,
    /// Read the token from this file, and again whenever a member refuses it
    #[arg(long, global = true, value_name = "FILE", env = "TENURE_TOKEN_FILE", hide_env_values = true)]
    pub token_file: Option<PathBuf>,
    /// CA certificates to trust, in PEM format [default: the system's CA certificates]
    #[arg(long, global = true, alias = "cacert", value_name = "FILE", env = "TENURE_CA", hide_env_values = true)]
    pub ca: Option<PathBuf>,
    /// Client certificate, if the members require one
    #[arg(long = "cert", global = true, value_name = "FILE", env = "TENURE_CERT", hide_env_values = true)]
    pub client_cert: Option<PathBuf>,
    /// Private key for --cert [default: read from the --cert file]
    #[arg(long = "key", global = true, value_name = "FILE", env = "TENURE_KEY_FILE", hide_env_values = true)]
    pub client_key: Option<PathBuf>,
    /// Reason for this change, kept in the history
    ///
    /// It appears in `log`, `history` and the audit log, and can have up to 1024 bytes.
    #[arg(short, long, global = true, value_name = "TEXT", allow_hyphen_values = true)]
    pub message: Option<String>,
    /// Output format, such as json [default: human]
    #[arg(short, long, global = true, value_name = "MODE", env = "TENURE_OUTPUT", hide_env_values = true)]
    pub output: Option<Mode>,
    /// When to use colors
    ///
    /// `auto` uses them on a terminal, unless NO_COLOR is set.
    #[arg(
        long,
        global = true,
        value_name = "WHEN",
        default_value = "auto",
        env = "TENURE_COLOR",
        hide_env_values = true
    )]
    pub color: Colour,
    /// Print the request as a curl command instead
    #[arg(long, global = true)]
    pub curl: bool,
    /// Also print each attempt and its request id
    #[arg(short, long, global = true)]
    pub verbose: bool,
    /// Every command accepts this, for the sake of wrappers. Those that ask a question explain it in their own help.
    #[arg(short, long, global = true, hide = true, help_heading = None::<&str>)]
    pub yes: bool,
    /// The names of the fields that were set on the command line, and not by a variable.
    #[arg(skip)]
    pub typed_fields: Vec<String>,
}

impl Global {
    pub fn record_typed_options(&mut self, matches: &ArgMatches) {
        // A subcommand's global options show up here too, but cannot be looked up.
        let ids = matches.ids().map(clap::Id::as_str).filter(|id| matches.try_contains_id(id).is_ok());
        let typed = ids.filter(|id| matches.value_source(id) == Some(ValueSource::CommandLine));
        self.typed_fields = typed.map(str::to_owned).collect();
    }

    pub fn is_typed(&self, field: &str) -> bool {
        self.typed_fields.iter().any(|typed| typed == field)
    }

    /// Returns the options for a second cluster. It must not get the endpoints or credentials of the first.
    pub fn for_other_context(&self, context: &str, namespace: Option<&str>) -> Self {
        Self {
            context: Some(context.to_owned()),
            namespace: namespace.map(str::to_owned),
            endpoints: None,
            user: None,
            password_file: None,
            token: None,
            token_file: None,
            ca: None,
            client_cert: None,
            client_key: None,
            ..self.clone()
        }
    }

    /// Drops the settings that come from the environment, so that `context set` saves only what the user typed.
    pub fn drop_inherited_settings(&mut self, matches: &ArgMatches) {
        let is_inherited = |id| matches.value_source(id) == Some(ValueSource::EnvVariable);
        self.endpoints.take_if(|_| is_inherited("endpoints"));
        self.timeout.take_if(|_| is_inherited("timeout"));
        self.namespace.take_if(|_| is_inherited("namespace"));
        self.user.take_if(|_| is_inherited("user"));
        self.password_file.take_if(|_| is_inherited("password_file"));
        self.token.take_if(|_| is_inherited("token"));
        self.token_file.take_if(|_| is_inherited("token_file"));
        self.ca.take_if(|_| is_inherited("ca"));
        self.client_cert.take_if(|_| is_inherited("client_cert"));
        self.client_key.take_if(|_| is_inherited("client_key"));
    }

    /// Resolves conflicting credentials: those on the command line override those in the environment.
    pub fn resolve_credential_conflicts(&mut self, matches: &ArgMatches) {
        let typed = |name| matches.value_source(name) == Some(ValueSource::CommandLine);
        let (user, token, file) = (typed("user"), typed("token"), typed("password_file"));
        if typed("token_file") {
            self.user.take_if(|_| !user);
            self.token.take_if(|_| !token);
            self.password_file.take_if(|_| !file);
        } else if self.user.is_some() || self.token.is_some() || self.password_file.is_some() {
            self.token_file = None;
        }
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

const SET_HELP: &str = "\
Saves the options --endpoints, --ns, --user, --password-file, --ca, --cert, --key and --timeout in \
~/.config/tenure/config.toml. Settings that you leave out are kept. Environment variables, passwords and tokens are \
not saved. To avoid password prompts, give --password-file, or leave out --user and run `tenure login`.

Example:
  tenure context set prod --endpoints https://tenure.example.com:2379 --ca ca.crt
  tenure context use prod";

#[derive(Debug, Subcommand)]
pub enum ContextCommand {
    /// List the contexts, and mark the current one
    Ls,
    /// Show a context's settings
    Show {
        /// Name of the context [default: the current one]
        #[arg(add = context_completer())]
        name: Option<String>,
    },
    /// Create a context, or change its settings
    #[command(after_help = SET_HELP)]
    Set(ContextSet),
    /// Use a context for all commands that do not name one with --context
    Use {
        /// Name of the context
        #[arg(required_unless_present = "none", add = context_completer())]
        name: Option<String>,
        /// Stop using a context, and go back to the defaults
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// Remove a context
    Remove {
        /// Name of the context
        #[arg(add = context_completer())]
        name: String,
    },
}

#[derive(Debug, Args)]
pub struct ContextSet {
    /// Name of the context, such as prod
    #[arg(add = context_completer())]
    pub name: String,
    /// Remove this setting from the context; may be repeated
    #[arg(long, value_name = "NAME")]
    #[arg(value_parser = ["endpoints", "ns", "user", "password-file", "ca", "cert", "key", "timeout"])]
    pub unset: Vec<String>,
}
