//! Reads settings from `TENURE_` variables.
//!
//! Invariant: a variable that was meant to turn on a protection takes effect, or is an error. No message has a variable's
//! value. Other unknown variables are no error, because Kubernetes injects `TENURE_PORT` and more for a service of that name.

use super::keys::{self, CLIENT_VARIABLES};
use std::collections::BTreeMap;

const PREFIX: &str = "TENURE_";

/// A variable that sets nothing, but was probably meant for a setting.
#[derive(Debug)]
pub(super) struct Slip {
    pub(super) meant: &'static str,
    variable: String,
    is_empty: bool,
}

impl Slip {
    pub(super) fn to_warning(&self) -> Option<String> {
        let (variable, meant) = (&self.variable, env_name(self.meant));
        (!self.is_empty).then(|| format!("{variable} is not a setting and is ignored; did you mean {meant}?"))
    }

    pub(super) fn to_error(&self) -> String {
        let (variable, meant) = (&self.variable, env_name(self.meant));
        let fix = match self.is_empty {
            true => "is empty, perhaps because another variable is not set: give it a value, or remove it".to_owned(),
            false if meant.ends_with("_FILE") && !variable.contains("_FILE") => {
                format!("is not a setting: put its value in a file, and name that in {meant}")
            }
            false => format!("is not a setting: did you mean {meant}?"),
        };
        format!("this member would run without {}, because {variable} {fix}", self.meant)
    }
}

#[derive(Debug, Default)]
pub(super) struct Variables {
    pub(super) values: Vec<(&'static str, String)>,
    pub(super) slips: Vec<Slip>,
}

/// An empty variable sets nothing.
pub(super) fn read_variables(env: &BTreeMap<String, String>) -> Variables {
    let mut found = Variables::default();
    for (variable, text) in env {
        let Some(rest) = variable.strip_prefix(PREFIX).filter(|rest| !CLIENT_VARIABLES.contains(rest)) else {
            continue;
        };
        let name = rest.to_ascii_lowercase().replace('_', "-");
        let text = strip_quotes(text);
        let slip = |meant, is_empty| Slip { meant, variable: variable.clone(), is_empty };
        match keys::find(&name) {
            Some(key) if text.is_empty() => found.slips.push(slip(key.name, true)),
            Some(key) => found.values.push((key.name, text.to_owned())),
            None if text.is_empty() => {}
            None => found.slips.extend(guess_setting(&name).map(|meant| slip(meant, false))),
        }
    }
    found
}

fn guess_setting(name: &str) -> Option<&'static str> {
    match name {
        "root-password" | "root-password-file" => return Some("initial-root-password-file"),
        "encryption" => return Some("encryption-key-file"),
        "tls-ca" => return Some("tls-client-ca"),
        _ if name.ends_with("-port") => return None,
        _ => {}
    }
    let other_form = name.strip_suffix("-file").map_or_else(|| format!("{name}-file"), str::to_owned);
    keys::find(&other_form).map(|key| key.name).or_else(|| keys::suggest_similar_key(name))
}

/// Strips surrounding quotes and a trailing carriage return. Tools that pass on an env file verbatim, such as Docker,
/// leave those in the value.
pub(super) fn strip_quotes(text: &str) -> &str {
    let text = text.trim_end_matches('\r');
    let within = |quote: char| text.strip_prefix(quote)?.strip_suffix(quote);
    within('"').or_else(|| within('\'')).unwrap_or(text)
}

/// Returns the name of the environment variable for a key.
#[must_use]
pub fn env_name(key: &str) -> String {
    format!("{PREFIX}{}", key.to_ascii_uppercase().replace('-', "_"))
}
