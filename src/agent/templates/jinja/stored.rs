//! A stored value in a template, and the views that operations take of it.
//!
//! Invariant: a stored value prints exactly as it was stored. In an operation it gives what its number or boolean would
//! give, or the template fails. So every stored string, number and boolean is a `Stored`, which holds both the text and
//! the number. Variables, loops and macros pass it on, and every operator, test, filter and method asks for a `View`.
//! This module must not know any operation, or where values come from.

use super::mask::Mask;
use super::missing::{DEPTH_MAX, list_members};
use minijinja::value::{Enumerator, Kwargs, Object, ObjectRepr, Tuple, Value, ValueKind};
use minijinja::{AutoEscape, Error, ErrorKind, State, filters};
use std::fmt;
use std::sync::Arc;
use tenure_schema::literals::{read_ambiguous_number, to_json_literal};

/// What the store says about a value's type.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Type {
    /// A number or a boolean of a document.
    Literal,
    /// A string of a document.
    String,
    /// Text without a type, such as a label or the result of `key()`.
    Unknown,
}

#[derive(Debug)]
pub(super) struct Stored {
    text: Value,
    /// The text without white space around it, if it is a literal or has a number. It is never masked.
    pub(super) spelling: String,
    /// The number or boolean that the text spells.
    pub(super) number: Option<Value>,
    pub(super) declared: Type,
    /// The settings of a YAML or TOML file, or why it has none.
    pub(super) settings: Option<Result<Value, String>>,
}

impl Stored {
    pub(super) fn new(text: &str, declared: Type, mask: Option<&Mask>) -> Self {
        let is_literal = declared == Type::Literal;
        let in_decimal = || to_json_literal(text).or_else(|| Some(read_ambiguous_number(text)?.to_string()));
        let number = if is_literal { in_decimal().and_then(|text| parse_number(&text)) } else { parse_number(text) };
        let spelling = if is_literal || number.is_some() { text.trim().to_owned() } else { String::new() };
        let text = mask.map_or_else(|| text.into(), |mask| mask.apply(text).into());
        Self { text, spelling, number, declared, settings: None }
    }

    pub(super) fn from_value(value: &Value) -> Option<&Self> {
        value.downcast_object_ref()
    }

    fn is_literal_number(&self) -> bool {
        self.declared == Type::Literal && self.number.as_ref().is_none_or(Value::is_number)
    }
}

/// Refuses to test the truth of a stored `off` or `no`. As text it is true, but its author may mean false.
pub(super) fn require_clear_truth(value: &Value) -> Result<(), Error> {
    let text = Stored::from_value(value).and_then(|stored| stored.text.as_str()).unwrap_or_default();
    if !["off", "no"].iter().any(|word| word.eq_ignore_ascii_case(text.trim())) {
        return Ok(());
    }
    let problem = "a value is a word for false, but as text it would count as true: add `| bool` to test what it \
                   says, or `| string` to test whether it is set";
    Err(Error::new(ErrorKind::InvalidOperation, problem))
}

/// Reads a decimal number or a boolean. A whole number of more than 128 bits is none, because it would be rounded.
pub(super) fn parse_number(text: &str) -> Option<Value> {
    match text.trim() {
        "true" | "True" | "TRUE" => Some(true.into()),
        "false" | "False" | "FALSE" => Some(false.into()),
        text if text.contains(['.', 'e', 'E']) => text.parse::<f64>().ok().filter(|it| it.is_finite()).map(Value::from),
        text => text.parse::<i64>().map(Value::from).or_else(|_| text.parse::<i128>().map(Value::from)).ok(),
    }
}

impl Object for Stored {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Plain
    }

    fn get_value(self: &Arc<Self>, name: &Value) -> Option<Value> {
        let member = match self.settings.as_ref().filter(|_| name.kind() == ValueKind::String) {
            Some(Err(problem)) => return Some(Error::new(ErrorKind::InvalidOperation, problem.clone()).into()),
            Some(Ok(settings)) => settings.get_item(name),
            None if self.declared == Type::Literal => return None,
            None => self.text.get_item(name),
        };
        member.ok().filter(|member| !member.is_undefined())
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        match self.text.try_iter() {
            Ok(characters) if self.declared != Type::Literal => Enumerator::Values(characters.collect()),
            _ => Enumerator::NonEnumerable,
        }
    }

    fn is_true(self: &Arc<Self>) -> bool {
        self.number.as_ref().unwrap_or(&self.text).is_true()
    }

    fn render(self: &Arc<Self>, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}", self.text)
    }
}

/// What an operation gets in place of a stored value. One that has no number is its text in every view but `Kept`.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum View {
    /// The stored value itself, for an operation that only passes it on.
    Kept,
    /// Its number or boolean.
    Number,
    /// Like `Number`, but a string of a document is text.
    Typed,
    /// The number or boolean of a literal, and otherwise the text.
    Declared,
    /// Its text. A list or a map is prepared for printing.
    Text,
    /// Like `Text`, and the template's own booleans and `none` are spelled as in JSON.
    Printed,
    /// A list with the `Number` of each item.
    NumberItems,
    /// A list with each item as it is `Printed`.
    PrintedItems,
}

impl View {
    pub(super) fn apply(self, value: &Value) -> Value {
        if let Some(stored) = Stored::from_value(value) {
            let takes_number = match self {
                Self::Kept => return value.clone(),
                Self::Number => true,
                Self::Typed => stored.declared != Type::String,
                Self::Declared | Self::NumberItems | Self::PrintedItems => stored.declared == Type::Literal,
                Self::Text | Self::Printed => false,
            };
            return stored.number.as_ref().filter(|_| takes_number).unwrap_or(&stored.text).clone();
        }
        let apply_to_items = |view: Self| list_members(value).iter().map(|item| view.apply(item)).collect();
        match self {
            Self::Text => prepare_python_syntax(value),
            Self::Printed => find_json_word(value).map_or_else(|| prepare_python_syntax(value), Value::from),
            Self::NumberItems if is_list(value) => apply_to_items(Self::Number),
            Self::PrintedItems if is_list(value) => apply_to_items(Self::Printed),
            _ => value.clone(),
        }
    }
}

pub(super) fn is_list(value: &Value) -> bool {
    matches!(value.kind(), ValueKind::Seq | ValueKind::Iterable)
}

/// minijinja would write `True` and `None`, as Python does.
fn find_json_word(value: &Value) -> Option<&'static str> {
    match value.kind() {
        ValueKind::Bool => Some(if value.is_true() { "true" } else { "false" }),
        ValueKind::None => Some("null"),
        _ => None,
    }
}

/// In Python's syntax, strings get quotes. Numbers stay `Stored`, which prints their digits.
pub(super) fn prepare_python_syntax(value: &Value) -> Value {
    replace_scalars(value, &mut |scalar| {
        Stored::from_value(scalar).filter(|stored| !stored.is_literal_number()).map(|_| View::Declared.apply(scalar))
    })
}

/// Returns what `{{ … }}` hands to the formatter.
pub(super) fn prepare_output(state: &mut State<'_, '_>, value: &Value) -> Result<Value, Error> {
    if matches!(state.auto_escape(), AutoEscape::Json) && !value.is_undefined() {
        return write_json(value, |value| filters::escape(state, value));
    }
    Ok(View::Printed.apply(value))
}

/// Calls a JSON serializer so that each stored value has its declared type, and numbers keep their digits.
pub(super) fn write_json(
    value: &Value,
    mut serialize: impl FnMut(&Value) -> Result<Value, Error>,
) -> Result<Value, Error> {
    let as_text = replace_scalars(value, &mut |scalar| Stored::from_value(scalar).map(|stored| stored.text.clone()));
    let as_text = serialize(&as_text)?.to_string();
    // The serializer takes no raw text. So a number goes in as a string between two marks that occur nowhere else.
    let mark = (0..=as_text.len()).map(|count| format!("#{count}x")).find(|mark| !as_text.contains(mark));
    let mark = mark.unwrap_or_default();
    let marked = replace_scalars(value, &mut |scalar| {
        let (stored, declared) = (Stored::from_value(scalar)?, View::Declared.apply(scalar));
        let digits = || to_json_literal(&stored.spelling).unwrap_or_else(|| declared.to_string());
        Some(if stored.is_literal_number() { format!("{mark}{}{mark}", digits()).into() } else { declared })
    });
    let json = serialize(&marked)?.to_string();
    Ok(Value::from_safe_string(json.replace(&format!("\"{mark}"), "").replace(&format!("{mark}\""), "")))
}

/// Replaces the scalars for which `replace` returns something, also inside lists and maps.
pub(super) fn replace_scalars(value: &Value, replace: &mut dyn FnMut(&Value) -> Option<Value>) -> Value {
    replace_below(value, DEPTH_MAX, replace).unwrap_or_else(|| value.clone())
}

fn replace_below(value: &Value, depth_left: usize, replace: &mut dyn FnMut(&Value) -> Option<Value>) -> Option<Value> {
    if !is_list(value) && value.kind() != ValueKind::Map {
        return replace(value);
    }
    let (depth_left, mut members, mut has_changed) = (depth_left.checked_sub(1)?, list_members(value), false);
    for member in &mut members {
        if let Some(replaced) = replace_below(member, depth_left, replace) {
            (*member, has_changed) = (replaced, true);
        }
    }
    has_changed.then(|| replace_members(value, members))
}

/// Returns a list or a map like `container`, with other values.
pub(super) fn replace_members(container: &Value, members: Vec<Value>) -> Value {
    let names = container.try_iter().into_iter().flatten();
    match container.kind() {
        _ if container.is_tuple() => Tuple::from(members).into(),
        _ if container.is_kwargs() => names.map(|name| name.to_string()).zip(members).collect::<Kwargs>().into(),
        ValueKind::Map => Value::from_pairs(names.zip(members)),
        _ => members.into(),
    }
}

/// Returns the number of a stored value if that prints as the same text, and otherwise the text.
pub(super) fn choose_exact_form(value: &Value, view: View) -> Value {
    let (number, text) = (view.apply(value), View::Text.apply(value));
    if View::Printed.apply(&number).to_string() == text.to_string() { number } else { text }
}

/// Returns the name or the index under which a container may have a member.
pub(super) fn choose_index(container: &Value, index: &Value) -> Value {
    if Stored::from_value(index).is_none() {
        return index.clone();
    }
    let (number, text) = (View::Number.apply(index), View::Text.apply(index));
    let has = |name: &Value| container.get_item(name).is_ok_and(|member| !member.is_undefined());
    if has(&text) || !has(&number) { text } else { number }
}
