//! The client's configuration file, `~/.config/tenure/config.toml`, which holds contexts: named sets of defaults.

use super::print_note;
use crate::args::{Global, Secret};
use crate::exit::CliError;
use crate::model::namespace::DEFAULT_NAME;
use crate::model::quote;
use crate::output::Mode;
use clap::ArgMatches;
use clap::parser::ValueSource;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The environment variable that overrides the file's path.
pub(crate) const FILE_VARIABLE: &str = "TENURE_CLIENT_CONFIG";

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ContextFile {
    /// The context that is used when none is named.
    pub(crate) current: Option<String>,
    #[serde(default)]
    pub(crate) contexts: BTreeMap<String, Context>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Context {
    /// `None` if no context is in use.
    #[serde(skip)]
    pub(crate) name: Option<String>,
    pub(crate) endpoints: Option<Vec<String>>,
    pub(crate) timeout: Option<String>,
    pub(crate) output: Option<Mode>,
    pub(crate) namespace: Option<String>,
    /// The user name. The password comes from `password_file` or a prompt.
    pub(crate) user: Option<String>,
    pub(crate) password_file: Option<PathBuf>,
    /// CA certificates to trust. `cert` and `key` are the client certificate and its private key.
    pub(crate) ca: Option<PathBuf>,
    pub(crate) cert: Option<PathBuf>,
    pub(crate) key: Option<PathBuf>,
}

/// Loads the named context, falling back to the current one and then to an empty one.
pub(crate) fn load(name: Option<&str>) -> Result<Context, CliError> {
    let Some(path) = config_file_path() else {
        return select_context(ContextFile::default(), name, "the client configuration file");
    };
    let shown = path.display().to_string();
    select_context(parse(&read_text(&path)?, &shown)?, name, &shown)
}

/// Returns the names of all contexts, or none if the file cannot be read.
pub(crate) fn list_names() -> Vec<String> {
    let file = config_file_path().and_then(|path| parse(&read_text(&path).ok()?, "").ok());
    file.unwrap_or_default().contexts.into_keys().collect()
}

/// Returns the file's text, which is empty if the file does not exist.
pub(crate) fn read_text(path: &Path) -> Result<String, CliError> {
    match crate::env::read_small_text(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(String::new()),
        read => read.map_err(|error| CliError::io(&path.display().to_string(), &error)),
    }
}

/// Lets a context that is named on the command line win over the environment, and notes the variables that differ.
///
/// A context with endpoints names a cluster. The environment's namespace and credentials were meant for another one, so
/// they are dropped even if the context has none. A context without endpoints overrides only what it sets.
pub(crate) fn override_environment(global: &mut Global, matches: &ArgMatches) {
    global.is_context_typed = matches.value_source("context") == Some(ValueSource::CommandLine);
    let Some(name) = global.context.clone().filter(|_| global.is_context_typed) else { return };
    // A command that needs the context reports this error when it opens its session.
    let Ok(context) = load(Some(&name)) else { return };
    let mut differing = Vec::new();
    let mut overrides = |id: &str, variable: &'static str, is_in_context: bool, is_same: bool| {
        let is_inherited = matches.value_source(id) == Some(ValueSource::EnvVariable);
        let is_overridden = is_inherited && (is_in_context || context.endpoints.is_some());
        if is_overridden && !is_same {
            differing.push(variable);
        }
        is_overridden
    };
    let is_same = strip_endpoints(global.endpoints.as_deref()) == strip_endpoints(context.endpoints.as_deref());
    global.endpoints.take_if(|_| overrides("endpoints", "TENURE_ENDPOINTS", false, is_same));
    let is_same = global.namespace.as_deref() == Some(context.namespace.as_deref().unwrap_or(DEFAULT_NAME));
    if overrides("namespace", "TENURE_NAMESPACE", context.namespace.is_some(), is_same) {
        global.namespace.clone_from(&context.namespace);
    }
    let (has_user, has_cert) = (context.user.is_some(), context.cert.is_some());
    global.user.take_if(|Secret(user)| overrides("user", "TENURE_USER", has_user, context.user.as_ref() == Some(user)));
    global.token.take_if(|_| overrides("token", "TENURE_TOKEN", has_user, false));
    for (file, id, variable, is_in_context, own) in [
        (&mut global.password_file, "password_file", "TENURE_PASSWORD_FILE", has_user, &context.password_file),
        (&mut global.ca, "ca", "TENURE_CA", context.ca.is_some(), &context.ca),
        (&mut global.client_cert, "client_cert", "TENURE_CERT", has_cert, &context.cert),
        (&mut global.client_key, "client_key", "TENURE_KEY_FILE", has_cert, &context.key),
    ] {
        file.take_if(|file| overrides(id, variable, is_in_context, own.as_ref() == Some(file)));
    }
    if !differing.is_empty() {
        print_note(&format!("note: --context {name} overrides {}", differing.join(", ")));
    }
}

/// Strips the optional parts of each endpoint, so that two spellings of one address compare equal.
fn strip_endpoints(endpoints: Option<&[String]>) -> Vec<&str> {
    let endpoints = endpoints.unwrap_or_default().iter();
    endpoints.map(|endpoint| endpoint.trim().trim_start_matches("http://").trim_end_matches('/')).collect()
}

pub(crate) fn config_file_path() -> Option<PathBuf> {
    if let Some(named) = std::env::var_os(FILE_VARIABLE) {
        return Some(named.into());
    }
    Some(config_dir()?.join("config.toml"))
}

/// Returns the client's configuration directory.
pub(crate) fn config_dir() -> Option<PathBuf> {
    let base = match std::env::var_os("XDG_CONFIG_HOME").filter(|dir| !dir.is_empty()) {
        Some(dir) => PathBuf::from(dir),
        None => PathBuf::from(std::env::var_os("HOME")?).join(".config"),
    };
    Some(base.join("tenure"))
}

pub(crate) fn parse(text: &str, shown: &str) -> Result<ContextFile, CliError> {
    toml::from_str(text).map_err(|error| CliError::other(format!("{shown}: {}", error.to_string().trim())))
}

pub(crate) fn select_context(file: ContextFile, name: Option<&str>, shown: &str) -> Result<Context, CliError> {
    let Some(wanted) = name.map(str::to_owned).or(file.current) else { return Ok(Context::default()) };
    let known: Vec<String> = file.contexts.keys().cloned().collect();
    let found = file.contexts.into_iter().find(|(name, _)| *name == wanted);
    found.map(|(name, context)| Context { name: Some(name), ..context }).ok_or_else(|| {
        let known = if known.is_empty() {
            format!("create it with `tenure context set {} --endpoints URL`", quote(wanted.as_bytes()))
        } else {
            format!("it has {}", known.join(", "))
        };
        CliError::Usage(format!("there is no context {wanted:?} in {shown}; {known}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "current = \"dev\"\n[contexts.dev]\nendpoints = [\"a:1\"]\n[contexts.prod]\nendpoints = [\"b:1\", \"c:1\"]\ntimeout = \"10s\"\noutput = \"json\"\n";

    fn select_test_context(name: Option<&str>) -> Result<Context, CliError> {
        select_context(parse(FILE, "f").unwrap(), name, "f")
    }

    #[test]
    fn named_context_is_used_or_else_the_current_one() {
        assert_eq!(select_test_context(None).unwrap().endpoints, Some(vec!["a:1".to_owned()]));
        let prod = select_test_context(Some("prod")).unwrap();
        assert_eq!((prod.timeout.as_deref(), prod.output), (Some("10s"), Some(Mode::Json)));
        assert_eq!(select_context(ContextFile::default(), None, "f").unwrap(), Context::default());
    }

    #[test]
    fn an_unknown_context_is_a_usage_error_that_lists_the_known_ones() {
        let error = select_test_context(Some("test")).unwrap_err();
        assert_eq!(
            (error.exit_code(), error.to_string().as_str()),
            (2, "there is no context \"test\" in f; it has dev, prod")
        );
    }

    #[test]
    fn unknown_fields_are_rejected() {
        assert!(parse("[contexts.x]\nendpoint = \"a\"", "f").unwrap_err().to_string().contains("endpoint"));
    }
}
