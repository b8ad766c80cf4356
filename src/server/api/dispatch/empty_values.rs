//! Refuses empty parameters and headers that would select another target, identity or condition than was meant. They
//! usually come from an unset shell variable.
//!
//! Only names whose empty value would otherwise be valid are listed: a number, a time or a key is refused when it is
//! parsed. This module must not know who the caller is.

use crate::errors::problem::Problem;
use crate::routes::Operation;
use hyper::header::{AUTHORIZATION, HeaderMap};
use hyper::http::request::Parts;
use tenure_model::namespace::{NAMESPACE_HEADER, USER_NAMESPACE_HEADER};

const UNSET_HINT: &str = "check for an unset variable; give a value, or leave it out";
const FLAG_HINT: &str = "check for an unset variable; to turn it on, give the value `true`";

pub(super) fn reject_empty_values(parts: &Parts, operation: Operation) -> Result<(), Problem> {
    if !parts.uri.path().starts_with("/v1/") {
        return Ok(());
    }
    reject_empty_headers(&parts.headers, operation)?;
    for pair in parts.uri.query().unwrap_or_default().split('&') {
        let (name, has_equals_sign) = match pair.split_once('=') {
            None => (pair, false),
            Some((name, "")) => (name, true),
            Some(_) => continue,
        };
        if let Some(hint) = find_hint_for_empty_param(operation, name, has_equals_sign) {
            return Err(empty_value_error(name, hint));
        }
    }
    Ok(())
}

/// Returns `None` if the parameter may be empty, or if its handler refuses that.
fn find_hint_for_empty_param(operation: Operation, name: &str, has_equals_sign: bool) -> Option<&'static str> {
    match name {
        // Other flags are on if they are empty. These widen what a request destroys or exposes.
        "all" | "force" | "leased" | "remove" | "delete_namespaces" | "with_accounts" | "without_auth" => {
            has_equals_sign.then_some(FLAG_HINT)
        }
        "confirm" | "lost_namespace" | "tag" | "to" => Some(UNSET_HINT),
        "prefix" if matches!(operation, Operation::KvImport | Operation::Undo | Operation::BackupsDryRun) => {
            Some(UNSET_HINT)
        }
        "start" if operation.def().can_change_state() => {
            Some("check for an unset variable; to begin at the first key, give `start=%00`")
        }
        _ => None,
    }
}

fn reject_empty_headers(headers: &HeaderMap, operation: Operation) -> Result<(), Problem> {
    for (name, value) in headers {
        let value = value.as_bytes().trim_ascii();
        let is_refused = if name == AUTHORIZATION {
            (value.is_empty() || value.eq_ignore_ascii_case(b"bearer")) && !operation.def().is_public()
        } else {
            value.is_empty() && [NAMESPACE_HEADER, USER_NAMESPACE_HEADER, "if-match"].contains(&name.as_str())
        };
        if is_refused {
            return Err(empty_value_error(name.as_str(), UNSET_HINT));
        }
    }
    Ok(())
}

fn empty_value_error(name: &str, hint: &'static str) -> Problem {
    Problem::invalid_parameter(name, format!("`{name}` has an empty value")).with_hint(hint)
}
