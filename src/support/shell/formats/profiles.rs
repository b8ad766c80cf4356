//! Reads Spring's lists of profiles and its profile expressions, such as `prod & (eu | !us)`. It must not know
//! documents or which properties hold them.

use super::converted::Pair;
use serde_json::Value;
use std::collections::BTreeSet;
use std::iter::Peekable;

const OPERATORS: [char; 5] = ['!', '&', '|', '(', ')'];
/// Maximum nesting of `!` and parentheses.
const DEPTH_MAX: usize = 32;
/// Maximum length of a profile's name, which may be put before every key of its document.
const NAME_BYTES_MAX: usize = 128;

pub(super) type Profiles = BTreeSet<String>;

/// Returns the items of a property that is a list, or a text with commas.
fn split_items(property: &Pair) -> Vec<String> {
    let to_text = |item: Value| item.as_str().map_or_else(|| item.to_string(), str::to_owned);
    let texts = match serde_json::from_slice::<Vec<Value>>(&property.value) {
        Ok(items) => items.into_iter().map(to_text).collect(),
        Err(_) => vec![String::from_utf8_lossy(&property.value).into_owned()],
    };
    let items = texts.iter().flat_map(|text| text.split(','));
    items.map(str::trim).filter(|item| !item.is_empty()).map(str::to_owned).collect()
}

/// Placeholders such as `${PROFILE}` and `@profile@` are not names, because only Spring or a build can fill them in.
fn is_name(text: &str) -> bool {
    text.len() <= NAME_BYTES_MAX
        && !text.starts_with('@')
        && text.chars().all(|c| c.is_alphanumeric() || "-_.+@".contains(c))
}

fn split_tokens(expression: &str) -> impl Iterator<Item = &str> {
    let parts = expression.split_inclusive(OPERATORS).flat_map(|part| {
        let (name, operator) = part.split_at(part.trim_end_matches(OPERATORS).len());
        [name.trim(), operator]
    });
    parts.filter(|token| !token.is_empty())
}

/// Parses a property that lists profiles, such as `spring.profiles.active`.
pub(super) fn parse_names(property: &Pair) -> Result<Vec<String>, String> {
    let names = split_items(property);
    match names.iter().find(|name| !is_name(name)) {
        Some(other) => Err(format!(
            "line {}: `{other}` is not the name of a profile; write the name there, or choose with --profile",
            property.line
        )),
        None => Ok(names),
    }
}

/// Returns the profile if the condition is just one name.
pub(super) fn single_name(condition: &Pair) -> Option<String> {
    parse_names(condition).ok().filter(|names| names.len() == 1)?.pop()
}

pub(super) fn mentioned_names(condition: &Pair) -> Vec<String> {
    let items = split_items(condition);
    items.iter().flat_map(|item| split_tokens(item)).filter(|token| is_name(token)).map(str::to_owned).collect()
}

/// Returns whether any of the condition's expressions holds.
pub(super) fn evaluate(condition: &Pair, active: &Profiles) -> Result<bool, String> {
    split_items(condition).iter().try_fold(false, |any, expression| {
        let mut tokens = split_tokens(expression).peekable();
        let holds = evaluate_chain(&mut tokens, active, 0).filter(|_| tokens.next().is_none());
        holds.map(|holds| any || holds).ok_or_else(|| {
            format!(
                "line {}: `{expression}` is not a profile expression; use names, `!`, `&` and `|`, with parentheses where `&` and `|` meet",
                condition.line
            )
        })
    })
}

/// Evaluates operands that are joined by one kind of operator. Spring gives `&` and `|` no precedence.
fn evaluate_chain<'t>(
    tokens: &mut Peekable<impl Iterator<Item = &'t str>>,
    active: &Profiles,
    depth: usize,
) -> Option<bool> {
    let mut holds = evaluate_operand(tokens, active, depth)?;
    let operator = if tokens.peek() == Some(&"&") { "&" } else { "|" };
    while tokens.next_if_eq(&operator).is_some() {
        let next = evaluate_operand(tokens, active, depth)?;
        holds = if operator == "&" { holds && next } else { holds || next };
    }
    Some(holds)
}

fn evaluate_operand<'t>(
    tokens: &mut Peekable<impl Iterator<Item = &'t str>>,
    active: &Profiles,
    depth: usize,
) -> Option<bool> {
    match tokens.next().filter(|_| depth < DEPTH_MAX)? {
        "!" => evaluate_operand(tokens, active, depth + 1).map(|holds| !holds),
        "(" => evaluate_chain(tokens, active, depth + 1).filter(|_| tokens.next() == Some(")")),
        name => is_name(name).then(|| active.contains(name)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profile_expressions_are_evaluated_as_in_spring() {
        let active = Profiles::from(["prod".to_owned(), "eu-1".to_owned()]);
        let holds = |text: &str| evaluate(&Pair::new(7, "", text), &active);
        for text in ["prod", "dev, prod", r#"["dev","prod"]"#, "!dev", "prod&eu-1", "prod & (us | eu-1)", "!(a|b)"] {
            assert_eq!(holds(text), Ok(true), "{text}");
        }
        for text in ["dev", "Prod", "!prod", "prod & eu-1 & us", "(dev | us) & prod"] {
            assert_eq!(holds(text), Ok(false), "{text}");
        }
        for text in ["a & b | c", "a b", "(a", "a)", "a &", "()", "prod, ${X}", "@x@", &"(".repeat(100_000)] {
            assert!(holds(text).unwrap_err().starts_with("line 7: "), "{text}");
        }
    }
}
