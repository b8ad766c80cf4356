//! Keeps secret values out of plans, diffs, history and errors. The member decides which keys are secret.
//!
//! Invariant: JSON output has `"secret": true` in place of a value, and never a stand-in that a script could store.
//!
//! This module must not know the patterns of secrets.

use crate::args::Reveal;
use crate::client::replies::{Items, SchemaList};
use crate::client::{Answer, Entry, Error, Method, Problem, Request, quote};
use crate::exit::CliError;
use crate::model::Violations;
use crate::output::{Printer, escape_bytes};
use crate::session::{Session, print_warning};
use serde::Deserialize;
use serde_json::{Value, json};

pub(super) const MASK: &str = "(secret)";
const TENURE_SECRETS: &str = "Tenure-Secrets";
/// Each takes a request.
const COPIES_CHECKED_MAX: usize = 100;
const HIDDEN_VALUE_BYTES_MIN: usize = 4;

/// Asks the member to leave secret values out.
pub(super) fn mask_secrets(request: Request) -> Request {
    request.header(TENURE_SECRETS, "mask")
}

/// Asks for real values with a mark on the secret ones, for a command that must compare or copy them.
pub(super) fn mark_secrets(request: Request) -> Request {
    request.header(TENURE_SECRETS, "mark")
}

impl Reveal {
    pub(super) fn mask_unless_set(self, request: Request) -> Request {
        if self.reveal { request } else { mask_secrets(request) }
    }

    pub(super) fn mark_unless_set(self, request: Request) -> Request {
        if self.reveal { request } else { mark_secrets(request) }
    }
}

/// An item of the plan of an apply or a revert.
#[derive(Debug, Deserialize)]
struct PlannedChange {
    #[serde(flatten)]
    name: Entry,
    before: Option<Entry>,
    after: Option<Entry>,
}

/// The secret values that a plan would replace, delete or write, by their keys.
#[derive(Debug, Default)]
pub(super) struct TouchedSecrets {
    pub(super) replaced: Vec<Vec<u8>>,
    pub(super) deleted: Vec<Vec<u8>>,
    pub(super) written: Vec<Vec<u8>>,
}

impl Reveal {
    /// `answer` is the plan that `trial` has returned. With `--reveal` it has no marks, so it is fetched again.
    pub(super) async fn find_touched_secrets(
        self,
        session: &Session,
        trial: &Request,
        answer: &Answer,
    ) -> Result<TouchedSecrets, CliError> {
        let plan: Items<PlannedChange> = if self.reveal {
            session.client.send(&mask_secrets(trial.clone())).await?.json()?
        } else {
            answer.json()?
        };
        let mut found = TouchedSecrets::default();
        for item in &plan.items {
            let key = item.name.key_bytes();
            found.written.extend(item.after.as_ref().is_some_and(|after| after.is_secret).then(|| key.clone()));
            if item.before.as_ref().is_some_and(|before| before.is_secret) {
                if item.after.is_none() { found.deleted.push(key) } else { found.replaced.push(key) }
            }
        }
        Ok(found)
    }
}

/// Takes the values of secret keys out of an error that another library has worded.
pub(super) fn hide_values(error: CliError, values: &[String]) -> CliError {
    // Replacing a very short value would garble the message, and reveal the value by the gaps.
    let values = values.iter().map(|value| value.trim()).filter(|value| value.len() >= HIDDEN_VALUE_BYTES_MIN);
    let message = values.fold(error.message(), |message, value| {
        message.replace(value, MASK).replace(&value.escape_debug().to_string(), MASK)
    });
    if message == error.message() { error } else { CliError::new(error.exit_code(), message) }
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
    out.print_line("  (secret; --reveal shows it)")
}

/// Takes the values out of a schema's refusal. The member does not know that they were copied from secret keys.
pub(super) fn hide_copied_values(error: Error) -> Error {
    let hide = |problem: &Problem| {
        let mut document: Value = serde_json::from_str(&problem.document).ok()?;
        let mut violations = Violations::deserialize(&document).ok()?;
        violations.hide_values();
        (document["detail"], document["violations"]) =
            (violations.to_string().into(), json!(violations)["violations"].take());
        Some(Problem { document: document.to_string(), ..serde_json::from_value(document).ok()? })
    };
    error.problem().and_then(hide).map_or(error, |problem| Error::Refused(problem.into()))
}

/// Takes the value out of a counter's refusal, unless the member says that the key is not secret.
pub(super) async fn hide_secret_counter(session: &Session, key: &[u8], error: CliError) -> CliError {
    let refusal = match &error {
        CliError::Client(refusal) if refusal.has_code("out-of-range") => refusal,
        _ => return error,
    };
    let answer = session.client.send(&Request::new(Method::Get, "/v1/schemas").with("key", key)).await;
    let is_secret = answer.and_then(|answer| answer.json::<SchemaList>()).ok().and_then(|found| found.secret);
    let hide = |problem: &Problem| {
        let mut document: Value = serde_json::from_str(&problem.document).ok()?;
        document.as_object_mut()?.remove("current");
        document["secret"] = is_secret.into();
        Some(Problem { document: document.to_string(), ..serde_json::from_value(document).ok()? })
    };
    let hidden = refusal.problem().filter(|_| is_secret != Some(false)).and_then(hide);
    hidden.map_or(error, |problem| Error::Refused(problem.into()).into())
}

/// Warns about the first copy of a secret that is not secret itself.
pub(super) async fn warn_about_unmarked_copy(session: &mut Session, copies: impl Iterator<Item = Vec<u8>>) {
    for key in copies.take(COPIES_CHECKED_MAX) {
        let Ok(answer) = session.send(&Request::new(Method::Get, "/v1/schemas").with("key", &key)).await else {
            return;
        };
        if answer.json::<SchemaList>().is_ok_and(|found| found.secret == Some(false)) {
            return note_unmarked_copy(&key);
        }
    }
}

pub(super) fn note_unmarked_copy(key: &[u8]) {
    print_warning(&format!(
        "{} is not secret, but its source is; mark it as secret with `tenure secret add {}`",
        escape_bytes(key),
        quote(key)
    ));
}
