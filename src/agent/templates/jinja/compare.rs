//! Compares and orders values, for operators, tests and filters alike.
//!
//! Invariant: a stored value is its text against the template's text, and otherwise its number. Two stored texts such
//! as `1.10` and `1.1` may be different versions, so they are never taken for equal.
//!
//! This module must not know minijinja's instructions.

use super::data::narrow_container;
use super::mask::Mask;
use super::missing::{find_attribute, list_members};
use super::stored::{Stored, Type, View, choose_index, is_list, parse_number, replace_members, replace_scalars};
use minijinja::value::{Enumerator, Kwargs, Object, ObjectRepr, Value, ValueKind};
use minijinja::{Error, ErrorKind, tests};
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Relation {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    In,
    NotIn,
}

impl Relation {
    pub(super) fn is_order(self) -> bool {
        matches!(self, Self::Less | Self::LessOrEqual | Self::Greater | Self::GreaterOrEqual)
    }

    pub(super) fn holds(self, left: &Value, right: &Value, mask: Option<&Mask>) -> Result<bool, Error> {
        let compare = match self {
            Self::In => return contains(right, left),
            Self::NotIn => return contains(right, left).map(|is_found| !is_found),
            Self::Equal => Value::eq,
            Self::NotEqual => Value::ne,
            Self::Less => Value::lt,
            Self::LessOrEqual => Value::le,
            Self::Greater => Value::gt,
            Self::GreaterOrEqual => Value::ge,
        };
        let (left, right) = self.align(left, right)?;
        if self.is_order() {
            return Ok(compare(&read_as_number(&left, &right, mask)?, &read_as_number(&right, &left, mask)?));
        }
        Ok(compare(&left, &right))
    }

    /// Replaces the stored values that will be compared with each other.
    fn align(self, left: &Value, right: &Value) -> Result<(Value, Value), Error> {
        let view = match (Stored::from_value(left), Stored::from_value(right)) {
            (None, None) => return self.align_members(left, right),
            (Some(one), Some(other)) if !self.is_order() && are_two_spellings(one, other) => {
                if one.declared != Type::String || other.declared != Type::String {
                    return Err(refuse(
                        "two values are the same number, but differ as text; compare them with `| float` or `| string`",
                    ));
                }
                View::Text
            }
            (Some(one), Some(other)) if one.number.is_none() || other.number.is_none() => View::Declared,
            _ if left.kind() == ValueKind::String || right.kind() == ValueKind::String => View::Text,
            _ => View::Number,
        };
        Ok((view.apply(left), view.apply(right)))
    }

    fn align_members(self, left: &Value, right: &Value) -> Result<(Value, Value), Error> {
        let are_maps = left.kind() == ValueKind::Map && right.kind() == ValueKind::Map;
        if !(are_maps || (is_list(left) && is_list(right))) || tests::is_sameas(left, right) {
            return Ok((left.clone(), right.clone()));
        }
        // Maps with the same names have them in the same order.
        let (mut ones, mut others) = (list_members(left), list_members(right));
        for (one, other) in ones.iter_mut().zip(&mut others) {
            (*one, *other) = self.align(one, other)?;
        }
        Ok((replace_members(left, ones), replace_members(right, others)))
    }
}

/// The values may be secrets, so an error never quotes them.
pub(super) fn refuse(problem: &'static str) -> Error {
    Error::new(ErrorKind::InvalidOperation, problem)
}

fn are_two_spellings(one: &Stored, other: &Stored) -> bool {
    let are_texts = one.declared != Type::Literal && other.declared != Type::Literal;
    are_texts && one.number == other.number && one.spelling != other.spelling
}

/// Reads text as a number if the other value is one. minijinja would take any text for greater than any number.
fn read_as_number(value: &Value, other: &Value, mask: Option<&Mask>) -> Result<Value, Error> {
    let Some(text) = value.as_str().filter(|_| other.is_number()) else { return Ok(value.clone()) };
    parse_number(&mask.map_or_else(|| text.to_owned(), |mask| mask.unmask(text))).ok_or_else(|| {
        refuse("text that is not a number cannot be ordered against one; give a default with `| int(default=0)`")
    })
}

fn contains(container: &Value, item: &Value) -> Result<bool, Error> {
    let text = View::Text.apply(item);
    let container = narrow_container(&View::Declared.apply(container), &text);
    match (container.as_str(), container.as_object()) {
        (Some(whole), _) => Ok(whole.contains(&text.to_string())),
        _ if is_list(&container) => Ok(count_equal(&container, item)? > 0),
        (_, Some(map)) => Ok(map.get_value(&choose_index(&container, item)).is_some()),
        _ if container.is_undefined() => Ok(false),
        _ => Err(refuse("`in` needs text, a list or a map on its right side")),
    }
}

pub(super) fn count_equal(list: &Value, item: &Value) -> Result<usize, Error> {
    list_members(list).iter().map(|member| Relation::Equal.holds(item, member, None).map(usize::from)).sum()
}

/// Calls `sort`, `min`, `max`, `unique` or `groupby` with plain keys, and returns the original items.
///
/// The built-in filter gets one row for each item: the item, its first key as it is stored, and the keys to compare.
pub(super) fn arrange_by_keys(
    name: &str,
    arguments: &[Value],
    mut call: impl FnMut(&[Value]) -> Result<Value, Error>,
) -> Result<Value, Error> {
    let (positional, mut keywords) = split_keywords(arguments);
    let (items, attribute) = match (positional, keywords.remove("attribute")) {
        ([items, attribute], None) if name == "groupby" => (items, Some(attribute.clone())),
        ([items], attribute) if attribute.is_some() || name != "groupby" => (items, attribute),
        _ => return call(arguments),
    };
    let attribute = attribute.filter(|paths| !paths.is_none());
    if !is_list(items) || attribute.as_ref().is_some_and(|paths| paths.as_str().is_none()) {
        return call(arguments);
    }
    let (items, default) = (list_members(items), (name == "groupby").then(|| keywords.remove("default")).flatten());
    let find_key = |item: &Value, path: &str| {
        let key = find_attribute(item, path.trim());
        default.clone().filter(|_| key.is_undefined()).unwrap_or(key)
    };
    let read_column = |path: &str| items.iter().map(|item| find_key(item, path)).collect();
    let columns: Vec<Vec<Value>> = match attribute.map(|paths| paths.to_string()) {
        Some(paths) if name == "sort" => paths.split(',').map(read_column).collect(),
        Some(path) => vec![read_column(&path)],
        None => vec![items.clone()],
    };
    let keys = columns.iter().map(|column| prepare_keys(name, column)).collect::<Result<Vec<_>, _>>()?;
    let build_row =
        |at: usize| [&items, &columns[0]].into_iter().chain(&keys).map(|column| column[at].clone()).collect::<Value>();
    let paths: Vec<_> = (0..keys.len()).map(|at| (at + 2).to_string()).collect();
    keywords.insert("attribute".to_owned(), paths.join(",").into());
    let result = call(&[(0..items.len()).map(build_row).collect(), keywords.into_iter().collect::<Kwargs>().into()])?;
    let get = |row: &Value, at| row.get_item_by_index(at).unwrap_or_default();
    let list_items = |rows: &Value| list_members(rows).iter().map(|row| get(row, 0)).collect();
    let build_group = |group: &Value| {
        let rows = get(group, 1);
        Value::from_object(Group { grouper: get(&get(&rows, 0), 1), list: list_items(&rows) })
    };
    Ok(match name {
        "min" | "max" => get(&result, 0),
        "groupby" => list_members(&result).iter().map(build_group).collect(),
        _ => list_items(&result),
    })
}

pub(super) fn split_keywords(arguments: &[Value]) -> (&[Value], BTreeMap<String, Value>) {
    match arguments.split_last() {
        Some((last, positional)) if last.is_kwargs() => {
            let names = last.try_iter().into_iter().flatten().map(|name| name.to_string());
            (positional, names.zip(list_members(last)).collect())
        }
        _ => (arguments, BTreeMap::new()),
    }
}

fn prepare_keys(name: &str, column: &[Value]) -> Result<Vec<Value>, Error> {
    let has = |view: View, kind| column.iter().any(|key| view.apply(key).kind() == kind);
    let mut seen = BTreeMap::new();
    let would_merge_texts = matches!(name, "unique" | "groupby")
        && (column.iter().filter_map(Stored::from_value).filter(|key| key.declared != Type::Literal))
            .any(|key| are_two_spellings(seen.entry(&key.number).or_insert(key), key));
    let view = if would_merge_texts || has(View::Kept, ValueKind::String) { View::Declared } else { View::Number };
    if matches!(name, "min" | "max") && has(view, ValueKind::String) && has(View::Declared, ValueKind::Number) {
        let problem = format!("`{name}` cannot order text against a number; convert the text with `| int`");
        return Err(Error::new(ErrorKind::InvalidOperation, problem));
    }
    let replace = |key| replace_scalars(key, &mut |scalar| Stored::from_value(scalar).map(|_| view.apply(scalar)));
    Ok(column.iter().map(replace).collect())
}

/// An item of the result of `groupby`.
#[derive(Debug)]
struct Group {
    grouper: Value,
    list: Value,
}

impl Object for Group {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        ObjectRepr::Seq
    }

    fn get_value(self: &Arc<Self>, name: &Value) -> Option<Value> {
        match (name.as_usize(), name.as_str()) {
            (Some(0), _) | (_, Some("grouper")) => Some(self.grouper.clone()),
            (Some(1), _) | (_, Some("list")) => Some(self.list.clone()),
            _ => None,
        }
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        Enumerator::Seq(2)
    }
}
