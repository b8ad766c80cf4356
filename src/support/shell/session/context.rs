//! The client's configuration file, `~/.config/tenure/config.toml`, which holds contexts: named sets of defaults.

use super::destination::make_absolute;
use crate::args::Global;
use crate::client::Endpoint;
use crate::exit::CliError;
use crate::output::Mode;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use tenure_dial::ClientFiles;
use tenure_model::quote;

/// The environment variable that overrides the file's path.
pub(crate) const FILE_VARIABLE: &str = "TENURE_CLIENT_CONFIG";

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ContextFile {
    /// The context that is used when none is named.
    pub current: Option<String>,
    #[serde(default)]
    pub contexts: BTreeMap<String, Context>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct Context {
    /// `None` if no context is in use.
    #[serde(skip)]
    pub name: Option<String>,
    pub endpoints: Option<Vec<String>>,
    pub timeout: Option<String>,
    pub output: Option<Mode>,
    pub namespace: Option<String>,
    /// The user name. The password comes from `password_file` or a prompt.
    pub user: Option<String>,
    pub password_file: Option<PathBuf>,
    /// CA certificates to trust. `cert` and `key` are the client certificate and its private key.
    pub ca: Option<PathBuf>,
    pub cert: Option<PathBuf>,
    pub key: Option<PathBuf>,
    /// Whether the user and the password file were left out, because the command goes to other endpoints.
    #[serde(skip)]
    pub(crate) is_login_withheld: bool,
}

impl Context {
    /// The options take precedence.
    pub(crate) fn choose_tls_files(&self, global: &Global) -> ClientFiles {
        ClientFiles {
            authorities: global.ca.as_deref().or(self.ca.as_deref()).map(make_absolute),
            certificate: global.client_cert.as_deref().or(self.cert.as_deref()).map(make_absolute),
            key: global.client_key.as_deref().or(self.key.as_deref()).map(make_absolute),
        }
    }

    /// Whether the options name an endpoint, or a scheme, that this context lacks. One without endpoints fits any.
    fn is_bypassed_by(&self, global: &Global) -> bool {
        let (Some(own), Some(named)) = (&self.endpoints, &global.endpoints) else { return false };
        let files = self.choose_tls_files(global);
        let parse = |endpoints: &[String]| Endpoint::parse_all(endpoints.iter().map(|url| url.trim()), &files);
        let (Ok(own), Ok(named)) = (parse(own), parse(named)) else { return true };
        !named.iter().all(|named| own.iter().any(|own| own.base_url() == named.base_url()))
    }
}

/// Loads the context of a command. Its login applies only to its own endpoints, unless the options give the password.
pub(crate) fn load_for(global: &Global) -> Result<Context, CliError> {
    let context = load(global.context.as_deref())?;
    if context.user.is_none() || global.password_file.is_some() || !context.is_bypassed_by(global) {
        return Ok(context);
    }
    Ok(Context { user: None, password_file: None, is_login_withheld: true, ..context })
}

/// Loads the named context, falling back to the current one and then to an empty one.
pub fn load(name: Option<&str>) -> Result<Context, CliError> {
    let Some(path) = config_file_path() else {
        return select_context(ContextFile::default(), name, "the client configuration file");
    };
    let shown = path.display().to_string();
    select_context(parse(&read_text(&path)?, &shown)?, name, &shown)
}

/// Returns the names of all contexts, or none if the file cannot be read.
pub fn list_names() -> Vec<String> {
    let file = config_file_path().and_then(|path| parse(&read_text(&path).ok()?, "").ok());
    file.unwrap_or_default().contexts.into_keys().collect()
}

/// Returns the file's text, which is empty if the file does not exist.
pub fn read_text(path: &Path) -> Result<String, CliError> {
    match tenure_env::read_small_text(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(String::new()),
        read => read.map_err(|error| CliError::io(&path.display().to_string(), &error)),
    }
}

pub fn config_file_path() -> Option<PathBuf> {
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

pub fn parse(text: &str, shown: &str) -> Result<ContextFile, CliError> {
    toml::from_str(text).map_err(|error| CliError::other(format!("{shown}: {}", error.to_string().trim())))
}

pub fn select_context(file: ContextFile, name: Option<&str>, shown: &str) -> Result<Context, CliError> {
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
