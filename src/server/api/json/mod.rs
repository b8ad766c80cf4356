//! Strict JSON. `read` rejects duplicate fields, excessive nesting and trailing bytes. It keeps each value's original
//! bytes, so an embedded value is stored exactly as it was sent. `write` builds responses by appending fields in their
//! documented order.

pub(crate) mod read;
pub(crate) mod write;

pub(crate) use read::{Items, Members, parse};
pub(crate) use read::{Node, Value};
pub(crate) use write::{Writer, pretty_print};
