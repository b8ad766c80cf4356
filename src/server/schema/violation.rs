//! Turns findings into the violations that users read.
//!
//! Invariant: of a value that may not be shown, a violation has neither text nor names, except names that are in the schema.
//!
//! This module must not know which API reports them.

use super::document::{Document, Holder};
use super::findings::{Finding, Flaw, join_options, shorten};
use bytes::Bytes;
use jsonschema::JsonType;
use tenure_model::Violation;
use tenure_model::key::spelling::find_closest_name;

const BEFORE_VALUE: &str = ", but is ";

fn to_text(key: &[u8]) -> String {
    String::from_utf8_lossy(key).into_owned()
}

pub(crate) fn describe_finding(
    document: &Document<'_>,
    Finding { path, flaw, value, .. }: &Finding,
    can_show: &mut dyn FnMut(&Bytes) -> bool,
) -> Violation {
    let (graph, scope) = (document.graph, to_text(&document.scope.0));
    let (key, depth, is_shown) = match document.find_holder(path) {
        Some(Holder { entry, depth }) => {
            (to_text(&entry.key), depth, !graph.is_secret(&path[..depth]) && can_show(&entry.key))
        }
        None => (format!("{scope}{}", path.join("/")), path.len(), false),
    };
    let (mut pointer, mut field) = (String::new(), graph.find_field(&path[..depth]));
    for name in &path[depth..] {
        let types = field.list_types();
        let is_position =
            name.parse::<u16>().is_ok() && types.contains(JsonType::Array) && !types.contains(JsonType::Object);
        let is_public = is_shown || is_position || field.list_names().any(|known| known == name);
        pointer.push('/');
        pointer.push_str(&if is_public { shorten(name).replace('~', "~0").replace('/', "~1") } else { "*".to_owned() });
        field = field.find_child(name);
    }
    let mut reason = match flaw {
        Flaw::Expected { options, .. } => format!("must be {}", join_options(options)),
        Flaw::UnknownName => "is not a known setting".to_owned(),
        Flaw::Other(reason) => reason.clone(),
    };
    if let (Flaw::UnknownName, Some((name, parent))) = (flaw, path.split_last())
        && let Some(close) =
            find_closest_name(name, graph.find_field(parent).list_names().filter(|known| known != name))
    {
        let folder = if pointer.is_empty() { key.strip_suffix(name.as_str()).unwrap_or_default() } else { "" };
        reason.push_str(&format!(". Did you mean {folder}{close}?"));
    }
    reason.extend(value.as_ref().filter(|_| is_shown).map(|value| format!("{BEFORE_VALUE}{value}")));
    let takes_null = matches!(flaw, Flaw::Expected { options, .. } if options.iter().any(|option| option == "null"));
    if takes_null && is_shown && pointer.is_empty() && value.as_deref() == Some("\"\"") {
        // `import` stores a file's null as an empty value without a type hint.
        reason.push_str(". For null, use `tenure apply`, or store the text \"null\"");
    }
    Violation { key, path: pointer, reason, scope }
}
