//! Keeps secret values out of plans, diffs, history and errors. The member decides which keys are secret.
//!
//! Invariant: JSON output has `"secret": true` in place of a value, and never a stand-in that a script could store.
//!
//! This module must not know the patterns of secrets.

use crate::args::{RawBytes, Reveal};
use crate::client::{Entry, Error, Method, Problem, Request, quote};
use futures_util::future::try_join_all;
use serde_json::Value;
use tenure_messages::data::SchemaList;
use tenure_model::key::rules::SECRET_PREFIX;
use tenure_shell::exit::CliError;
pub(super) use tenure_shell::output::MASK;
use tenure_shell::output::{Printer, escape_bytes};
use tenure_shell::session::Session;

/// Follows the name of a key.
pub(super) const SKIPPED_SECRET: &str = "is skipped because it is secret; --include-secrets includes it";
pub(super) const CHOICE_NEEDED: &str = "note: without --dry-run, you need --include-secrets or --skip-secrets";
const TENURE_SECRETS: &str = "Tenure-Secrets";
const REQUESTS_AT_ONCE: usize = 16;

/// Asks the member to leave secret values out.
pub(super) fn mask_secrets(request: Request) -> Request {
    request.header(TENURE_SECRETS, "mask")
}

/// Asks for real values with a flag on the secret ones, for a command that must compare or copy them.
pub(super) fn flag_secrets(request: Request) -> Request {
    request.header(TENURE_SECRETS, "mark")
}

/// Always says which, because a member of 0.8.0 has other defaults.
pub(super) fn choose_secrets(request: Request, includes_secrets: bool) -> Request {
    request.with("include_secrets", includes_secrets.to_string())
}

/// Refuses a revert or a restore in which this secret differs, for a user who has not said what to do about that.
pub(super) fn missing_choice_error(key: &[u8]) -> CliError {
    let key = escape_bytes(key);
    let problem =
        format!("a secret differs, such as {key}, so nothing was changed: add --include-secrets or --skip-secrets");
    let hint = "the first gives secrets their former values too, and the second keeps today's. Keep a secret that was \
                rotated because it had leaked";
    CliError::other(problem).with_hint(hint.to_owned())
}

/// To name a secret is to ask for it, which contradicts `--skip-secrets`.
pub(super) async fn reject_skip_of_named_secret(session: &Session, name: Option<&RawBytes>) -> Result<(), CliError> {
    let Some(RawBytes(name)) = name.filter(|name| !name.0.ends_with(b"/") && !session.is_curl_mode()) else {
        return Ok(());
    };
    match fetch_secrecy(session, name).await {
        Ok(Some(true)) => {}
        // The name is no key, or the caller may not read it. The command's own request says so.
        Err(error) if !error.problem().is_some_and(|problem| (400..429).contains(&problem.status)) => {
            return Err(error.into());
        }
        _ => return Ok(()),
    }
    let name = escape_bytes(name);
    Err(CliError::Usage(format!(
        "{name} is secret, so --skip-secrets contradicts it: leave that out, or name a folder"
    )))
}

impl Reveal {
    pub(super) fn mask_unless_set(self, request: Request) -> Request {
        if self.reveal { request } else { mask_secrets(request) }
    }

    pub(super) fn flag_unless_set(self, request: Request) -> Request {
        if self.reveal { request } else { flag_secrets(request) }
    }
}

/// Fails if one of the entries is a secret without its value, which must never pass for an empty one.
pub(super) fn require_values(entries: &[Entry]) -> Result<(), CliError> {
    Ok(entries.iter().try_for_each(|entry| entry.require_unmasked().map(drop))?)
}

/// Returns a line of a plan that adds or removes `key`, if that is a secret mark.
pub(super) fn describe_mark(key: &[u8], is_removed: bool) -> Option<String> {
    let pattern = key.strip_prefix(SECRET_PREFIX.as_bytes())?;
    let (sign, state) = if is_removed { ('-', "no longer marked") } else { ('+', "marked") };
    Some(match unescape_single_key(pattern) {
        Some(key) => format!("{sign} {} is {state} as secret", escape_bytes(&key)),
        None => format!("{sign} keys matching {} are {state} as secret", escape_bytes(pattern)),
    })
}

/// Returns `None` if the pattern has a wildcard.
fn unescape_single_key(pattern: &[u8]) -> Option<Vec<u8>> {
    let (mut bytes, mut key) = (pattern.iter(), Vec::new());
    while let Some(byte) = bytes.next() {
        key.push(match byte {
            b'*' | b'?' => return None,
            b'\\' => *bytes.next()?,
            _ => *byte,
        });
    }
    Some(key)
}

/// Returns the way out, if the member has refused a write because the caller may not mark its key as secret.
pub(super) fn hint_for_refused_mark(problem: &Problem) -> Option<String> {
    let key = problem.more.get("key").filter(|_| problem.status == 403)?.as_str()?;
    let pattern = key.strip_prefix(SECRET_PREFIX)?;
    let folder = pattern.rfind('/').map_or(key, |at| &key[..=SECRET_PREFIX.len() + at]);
    // A command that begins with `tenure` would get the caller's credentials, with which it cannot work.
    Some(format!(
        "the value is secret, so its key must be marked too: ask an administrator for --write {}, or to mark it with \
         `secret add {}`",
        quote(folder.as_bytes()),
        quote(pattern.as_bytes())
    ))
}

pub(super) fn explain_refused_mark(error: CliError) -> CliError {
    let CliError::Client(refusal) = &error else { return error };
    match refusal.problem().and_then(hint_for_refused_mark) {
        Some(hint) => error.with_hint(hint),
        None => error,
    }
}

/// Masks both sides of an item of a diff or a plan, as a member would.
pub(super) fn mask_change(item: &mut Value) {
    for side in ["before", "after"] {
        if let Some(state) = item.get_mut(side).and_then(Value::as_object_mut) {
            state.retain(|name, _| name == "content_type");
            state.insert("secret".to_owned(), true.into());
        }
    }
}

pub(super) fn print_masked_diff(out: &mut Printer) -> Result<(), CliError> {
    out.print_line("  (secret; --reveal shows it, if you may read it)")
}

/// Asks whether a key is secret, or would be if it were written.
async fn fetch_secrecy(session: &Session, key: &[u8]) -> Result<Option<bool>, Error> {
    let answer = session.client.send(&Request::new(Method::Get, "/v1/schemas").with("key", key)).await?;
    Ok(answer.json::<SchemaList>()?.secret)
}

/// Whether one of the properties that were joined into a list would be secret. The list must then be secret too.
pub(super) async fn has_secret_item(session: &Session, prefix: &[u8], item_keys: &[Vec<u8>]) -> Result<bool, CliError> {
    for keys in item_keys.chunks(REQUESTS_AT_ONCE) {
        let asked = keys.iter().map(async |key| fetch_secrecy(session, &[prefix, key].concat()).await);
        if try_join_all(asked).await?.contains(&Some(true)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Takes the value out of a counter's refusal, unless the member says that the key is not secret.
pub(super) async fn hide_secret_counter(session: &Session, key: &[u8], error: CliError) -> CliError {
    let refusal = match &error {
        CliError::Client(refusal) if refusal.has_code("out-of-range") => refusal,
        _ => return error,
    };
    let is_secret = fetch_secrecy(session, key).await.ok().flatten();
    let hide = |problem: &Problem| {
        let mut document: Value = serde_json::from_str(&problem.document).ok()?;
        document.as_object_mut()?.remove("current");
        document["secret"] = is_secret.into();
        Some(Problem { document: document.to_string(), ..serde_json::from_value(document).ok()? })
    };
    let hidden = refusal.problem().filter(|_| is_secret != Some(false)).and_then(hide);
    hidden.map_or(error, |problem| Error::Refused(problem.into()).into())
}
