//! The structure of a schema: which subschemas may apply to each place in a document, and what they say about it.
//!
//! Invariant: it looks at no value, so every branch of a union counts. It may name more subschemas than the validator
//! visits, but never fewer. It must not decide what is valid.

use super::pattern::Pattern;
use jsonschema::JsonTypeSet;
use serde::Serialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// An index into `SchemaGraph::nodes`. The root is 0.
pub(super) type NodeId = usize;

#[derive(Debug)]
pub(super) struct SchemaGraph {
    pub(super) nodes: Vec<Node>,
    /// The memory of its compiled patterns.
    pub(super) pattern_bytes: usize,
}

/// How a subschema applies to the same value as its parent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Link {
    /// `$ref`, `allOf`, and the consequences of a condition.
    Part,
    /// A branch of `anyOf` or `oneOf`.
    Branch,
    /// `if` and `not`, which test a value and do not describe it.
    Test,
}

/// One subschema.
#[derive(Debug, Default)]
pub(super) struct Node {
    pub(super) links: Vec<(Link, NodeId)>,
    /// This node and all that describe the same value through its links, nearest first.
    pub(super) closure: Vec<NodeId>,
    pub(super) properties: BTreeMap<String, NodeId>,
    pub(super) pattern_properties: Vec<(Arc<Pattern>, NodeId)>,
    pub(super) other_properties: Vec<NodeId>,
    pub(super) property_names: Option<NodeId>,
    pub(super) first_items: Vec<NodeId>,
    pub(super) any_items: Vec<NodeId>,
    pub(super) pattern: Option<Arc<Pattern>>,
    /// The types that it names, or that its keywords imply.
    pub(super) types: JsonTypeSet,
    pub(super) title: Option<String>,
    pub(super) description: Option<String>,
    pub(super) default: Option<Value>,
    pub(super) allowed: Vec<Value>,
    /// The number of names that it can report as missing.
    pub(super) required_count: usize,
    /// The size of the parts of it that an error copies.
    pub(super) error_bytes: usize,
    /// The memory of such a copy.
    pub(super) error_tree_bytes: usize,
    /// Whether one of its keywords reads all of a value, as `pattern` and `uniqueItems` do.
    pub(super) is_scanning: bool,
    pub(super) has_unevaluated: bool,
    /// Whether a keyword may look at several values of an object together, as `oneOf` does.
    pub(super) has_joint_rule: bool,
    /// Whether it is `false`, which no value matches.
    pub(super) is_false: bool,
    pub(super) is_write_only: bool,
    /// Whether it, or any subschema below it, is `writeOnly`.
    pub(super) has_secret: bool,
}

impl Node {
    /// Returns the subschemas that this node itself applies to a property.
    pub(super) fn find_property(&self, name: &str) -> Vec<NodeId> {
        let matching = self.pattern_properties.iter().filter(|(pattern, _)| pattern.matches(name)).map(|(_, id)| id);
        let found: Vec<_> = self.properties.get(name).into_iter().chain(matching).copied().collect();
        if found.is_empty() { self.other_properties.clone() } else { found }
    }

    pub(super) fn find_item(&self, position: usize) -> impl Iterator<Item = NodeId> {
        self.first_items.get(position).into_iter().chain(&self.any_items).copied()
    }
}

/// The subschemas that describe one place in a document.
#[derive(Debug, Clone)]
pub(super) struct Field<'a> {
    graph: &'a SchemaGraph,
    ids: Vec<NodeId>,
}

/// What an editor shows about a setting.
#[derive(Debug, Serialize)]
pub struct FieldDescription {
    #[serde(skip_serializing_if = "Option::is_none")]
    title: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    description: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    types: Vec<&'static str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    allowed: Vec<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default: Option<Value>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    settings: BTreeSet<String>,
}

impl SchemaGraph {
    pub(super) fn root_field(&self) -> Field<'_> {
        Field { graph: self, ids: self.nodes[0].closure.clone() }
    }

    pub(super) fn find_field(&self, path: impl IntoIterator<Item = impl AsRef<str>>) -> Field<'_> {
        path.into_iter().fold(self.root_field(), |field, name| field.find_child(name.as_ref()))
    }

    /// Whether the place is `writeOnly`, lies inside such a place, or can contain one.
    pub(super) fn is_secret(&self, path: impl IntoIterator<Item = impl AsRef<str>>) -> bool {
        let mut field = self.root_field();
        for name in path {
            if !field.has_secret() || field.nodes().any(|node| node.is_write_only) {
                break;
            }
            field = field.find_child(name.as_ref());
        }
        field.has_secret()
    }

    /// Whether an `if`, `not`, `const` or `enum` of a folder above this place looks at its value.
    pub(super) fn is_tested_from_above<'n>(&self, path: impl IntoIterator<Item = &'n str>) -> bool {
        // Each subschema of the current place, and whether it is part of a test.
        let mut pending = vec![(0, false)];
        for name in path {
            let (mut seen, mut below) = (BTreeSet::new(), Vec::new());
            while let Some((id, is_test)) = pending.pop() {
                let node = &self.nodes[id];
                if node.allowed.iter().any(Value::is_object) {
                    return true;
                }
                if seen.insert((id, is_test)) {
                    pending.extend(node.links.iter().map(|(link, id)| (*id, is_test || *link == Link::Test)));
                    below.extend(node.find_property(name).into_iter().map(|id| (id, is_test)));
                }
            }
            pending = below;
        }
        pending.iter().any(|(_, is_test)| *is_test)
    }
}

impl<'a> Field<'a> {
    fn nodes(&self) -> impl Iterator<Item = &'a Node> {
        self.ids.iter().map(|id| &self.graph.nodes[*id])
    }

    fn has_secret(&self) -> bool {
        self.nodes().any(|node| node.has_secret)
    }

    pub(super) fn has_joint_rule(&self) -> bool {
        self.nodes().any(|node| node.has_joint_rule)
    }

    /// Returns the field of a property, or of an item if the name is a number.
    pub(super) fn find_child(&self, name: &str) -> Self {
        let mut direct: Vec<_> = self.nodes().flat_map(|node| node.find_property(name)).collect();
        if let Ok(position) = name.parse() {
            direct.extend(self.nodes().flat_map(|node| node.find_item(position)));
        }
        let mut ids: Vec<_> = direct.iter().flat_map(|id| &self.graph.nodes[*id].closure).copied().collect();
        if direct.len() > 1 {
            let mut seen = BTreeSet::new();
            ids.retain(|id| seen.insert(*id));
        }
        Self { graph: self.graph, ids }
    }

    /// Returns how much work it is to look up a child.
    pub(super) fn count_steps(&self) -> usize {
        self.nodes().map(|node| 1 + node.pattern_properties.len()).sum()
    }

    pub(super) fn list_types(&self) -> JsonTypeSet {
        self.nodes().fold(JsonTypeSet::empty(), |types, node| types.union(node.types))
    }

    pub(super) fn list_names(&self) -> impl Iterator<Item = &'a str> {
        self.nodes().flat_map(|node| node.properties.keys()).map(String::as_str)
    }

    pub(super) fn list_names_starting_with(&self, start: &str) -> impl Iterator<Item = &'a str> {
        self.nodes().flat_map(move |node| {
            let names = node.properties.range::<str, _>((Bound::Included(start), Bound::Unbounded));
            names.map(|(name, _)| name.as_str()).take_while(move |name| name.starts_with(start))
        })
    }

    pub(super) fn has_name(&self, name: &str) -> bool {
        self.nodes().any(|node| node.properties.contains_key(name))
    }

    pub(super) fn is_forbidden(&self) -> bool {
        !self.ids.is_empty() && self.nodes().all(|node| node.is_false)
    }

    pub(super) fn describe(&self) -> FieldDescription {
        let mut seen = BTreeSet::new();
        let allowed = self.nodes().flat_map(|node| &node.allowed).filter(|value| seen.insert(value.to_string()));
        FieldDescription {
            title: self.nodes().find_map(|node| node.title.clone()),
            description: self.nodes().find_map(|node| node.description.clone()),
            types: self.list_types().iter().map(|kind| kind.as_str()).collect(),
            allowed: allowed.cloned().collect(),
            default: self.nodes().find_map(|node| node.default.clone()),
            settings: self.list_names().map(str::to_owned).collect(),
        }
    }
}
