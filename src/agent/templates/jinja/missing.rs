//! Tells a missing key, which is an error, from a missing label, which is not.
//!
//! Both are undefined to minijinja. So in `Pass::Check`, what is optional is `ABSENT`, and any other undefined value is
//! refused. This module must not know where values come from.

use minijinja::value::{Enumerator, Object, ObjectRepr, Value, ValueKind};
use minijinja::{Environment, Error, State, filters};
use std::sync::{Arc, LazyLock};

/// Stored JSON is no deeper than this. Only a template's own loops and namespaces can be endless.
pub(super) const DEPTH_MAX: usize = 128;

/// The result of an `if` without `else`, which is the only undefined value that minijinja does not refuse.
static ABSENT: LazyLock<Value> = LazyLock::new(|| {
    Environment::empty().compile_expression("0 if false").and_then(|absent| absent.eval(())).unwrap_or_default()
});

pub(super) fn require_itself_defined(state: &State<'_, '_>, value: &Value) -> Result<(), Error> {
    // This error names the expression.
    if value.is_undefined() { filters::string(state, value).map(drop) } else { Ok(()) }
}

/// Fails for an undefined value, also inside a list or a map.
pub(super) fn require_defined(state: &State<'_, '_>, value: &Value) -> Result<(), Error> {
    let mut level = vec![value.clone()];
    for _ in 0..DEPTH_MAX {
        level.iter().try_for_each(|value| require_itself_defined(state, value))?;
        level = level.iter().flat_map(list_members).collect();
        if level.is_empty() {
            break;
        }
    }
    Ok(())
}

/// Returns the items of a list, or the values of a map.
pub(super) fn list_members(value: &Value) -> Vec<Value> {
    let items = || value.try_iter().into_iter().flatten();
    match value.kind() {
        ValueKind::Seq | ValueKind::Iterable => items().collect(),
        ValueKind::Map => items().filter_map(|name| value.get_item(&name).ok()).collect(),
        _ => Vec::new(),
    }
}

/// Follows a path such as `meta.zone`. An undefined value on the way is the result.
pub(super) fn find_attribute(item: &Value, path: &str) -> Value {
    path.split('.').fold(item.clone(), |item, part| {
        item.get_item(&part.parse::<usize>().map_or_else(|_| part.into(), Value::from)).unwrap_or(item)
    })
}

/// A list or a map whose missing members are `ABSENT`.
#[derive(Debug)]
pub(super) struct Optional {
    inner: Value,
    /// If set, only this member is optional.
    only: Option<&'static str>,
}

impl Optional {
    pub(super) fn wrap(inner: Value, only: Option<&'static str>) -> Value {
        Value::from_object(Self { inner, only })
    }

    /// `in` would find every name in the wrapper.
    pub(super) fn remove_wrapper(value: &Value) -> Value {
        value.downcast_object_ref::<Self>().map_or(value, |optional| &optional.inner).clone()
    }
}

impl Object for Optional {
    fn repr(self: &Arc<Self>) -> ObjectRepr {
        if self.inner.kind() == ValueKind::Map { ObjectRepr::Map } else { ObjectRepr::Seq }
    }

    fn get_value(self: &Arc<Self>, name: &Value) -> Option<Value> {
        let member = self.inner.get_item(name).ok().filter(|member| !member.is_undefined());
        member.or_else(|| (self.only.is_none() || self.only == name.as_str()).then(|| ABSENT.clone()))
    }

    fn enumerate(self: &Arc<Self>) -> Enumerator {
        match self.inner.as_object() {
            Some(map) if self.inner.kind() == ValueKind::Map => map.enumerate(),
            _ => Enumerator::Seq(self.inner.len().unwrap_or_default()),
        }
    }
}
