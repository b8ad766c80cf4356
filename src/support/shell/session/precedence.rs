//! Decides between a context that the user typed and the environment's variables.
//!
//! It must not know the format of the client's configuration file.

use super::context;
use super::print_note;
use crate::args::{Global, Secret};
use clap::ArgMatches;
use clap::parser::ValueSource;
use tenure_model::namespace::DEFAULT_NAME;

/// Lets a context that is named on the command line win over the environment, and notes the variables that differ.
///
/// A context with endpoints names a cluster. The environment's namespace and credentials were meant for another one, so
/// they are dropped even if the context has none. A context without endpoints overrides only what it sets.
pub fn override_environment(global: &mut Global, matches: &ArgMatches) {
    let Some(name) = global.context.clone().filter(|_| global.is_typed("context")) else { return };
    // A command that needs the context reports this error when it opens its session.
    let Ok(context) = context::load(Some(&name)) else { return };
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
        (&mut global.token_file, "token_file", "TENURE_TOKEN_FILE", has_user, &None),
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
pub fn strip_endpoints(endpoints: Option<&[String]>) -> Vec<&str> {
    let endpoints = endpoints.unwrap_or_default().iter();
    endpoints.map(|endpoint| endpoint.trim().trim_start_matches("http://").trim_end_matches('/')).collect()
}
