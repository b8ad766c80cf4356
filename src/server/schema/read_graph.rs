//! Builds a schema's `SchemaGraph`, and refuses a schema that is past the limits.
//!
//! Invariant: references are resolved by the validator's own resolver, so both see the same subschemas.
//!
//! This module must not know any stored value.

use super::findings::shorten;
use super::formats::measure_depth;
use super::graph::{Link, Node, NodeId, SchemaGraph};
use super::pattern::Pattern;
use super::tree_size::estimate_json_tree_bytes;
use jsonschema::{Draft, JsonType, JsonTypeSet, ReferencingError, Registry};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use tenure_model::limits::{SCHEMA_DEPTH_MAX, SCHEMA_PARTS_MAX, SCHEMA_PATTERNS_MAX};

/// The address of a schema without `$id`.
const BASE_URI: &str = "json-schema:///";
/// Bounds the subschemas that all links lead to, counting repeats. A few references can otherwise multiply to billions.
const EXPANDED_LINKS_MAX: usize = 20 * SCHEMA_PARTS_MAX;

/// Returns the id of a subschema.
type AddNode<'f, 'a> = &'f mut dyn FnMut(&'a Value) -> NodeId;

pub(super) fn read_graph(json: &Value) -> Result<SchemaGraph, String> {
    let draft = Draft::Draft202012.detect(json);
    if draft == Draft::Unknown {
        return Err("its $schema is not a known draft: use 2020-12 or draft 7".to_owned());
    }
    if measure_depth(json) > SCHEMA_DEPTH_MAX {
        return Err(format!("it is nested more than {SCHEMA_DEPTH_MAX} levels deep: move inner parts to $defs"));
    }
    let registry = Registry::new().draft(draft).add(BASE_URI, json).and_then(|registry| registry.prepare());
    let registry = registry.map_err(explain_reference)?;
    let base = registry.resolver(jsonschema::uri::from_str(BASE_URI).map_err(explain_reference)?);
    let root = base.in_subresource(draft.create_resource_ref(json));
    // A subschema is identified by its address, and its position in `found` is its id.
    let (mut found, mut ids) =
        (vec![(json, root.map_err(explain_reference)?, draft)], BTreeMap::from([(&raw const *json, 0)]));
    let (mut nodes, mut patterns) = (Vec::new(), Patterns::default());
    while let Some((value, resolver, draft)) = found.get(nodes.len()).cloned() {
        let mut add = |value, resolver, draft| {
            *ids.entry(std::ptr::from_ref(value)).or_insert_with(|| {
                found.push((value, resolver, draft));
                found.len() - 1
            })
        };
        let mut add_child = |child| {
            // The validator refuses an `$id` that cannot be resolved.
            let inner = resolver.in_subresource(draft.detect(child).create_resource_ref(child));
            add(child, inner.unwrap_or_else(|_| resolver.clone()), draft.detect(child))
        };
        let mut node = read_node(value, &mut add_child, &mut patterns)?;
        if let Some(reference) = value["$ref"].as_str() {
            let (target, resolver, draft) = resolver.lookup(reference).map_err(explain_reference)?.into_inner();
            node.links.insert(0, (Link::Part, add(target, resolver, draft)));
        }
        nodes.push(node);
        if found.len() > SCHEMA_PARTS_MAX {
            return Err(format!(
                "it has more than {SCHEMA_PARTS_MAX} subschemas: give parts of the prefix their own schemas"
            ));
        }
    }
    fill_closures(&mut nodes)?;
    flag_secrets(&mut nodes);
    Ok(SchemaGraph { nodes, pattern_bytes: patterns.0.values().map(|pattern| pattern.bytes).sum() })
}

fn explain_reference(error: ReferencingError) -> String {
    match error {
        ReferencingError::Unretrievable { uri, .. } => {
            format!("it refers to {}, and a $ref is never fetched: copy that schema into $defs", shorten(&uri))
        }
        other => format!("a $ref cannot be resolved: {}", shorten(&other.to_string())),
    }
}

#[derive(Default)]
struct Patterns(BTreeMap<String, Arc<Pattern>>);

impl Patterns {
    fn compile(&mut self, text: &str) -> Result<Arc<Pattern>, String> {
        if !self.0.contains_key(text) {
            if self.0.len() == SCHEMA_PATTERNS_MAX {
                return Err(format!("it has more than {SCHEMA_PATTERNS_MAX} different patterns"));
            }
            let used_bytes = self.0.values().map(|pattern| pattern.bytes).sum();
            self.0.insert(text.to_owned(), Arc::new(Pattern::compile(text, used_bytes)?));
        }
        Ok(Arc::clone(&self.0[text]))
    }
}

/// Reads every keyword but `$ref`. A malformed one is skipped here, and refused by the validator.
fn read_node<'a>(schema: &'a Value, add: AddNode<'_, 'a>, patterns: &mut Patterns) -> Result<Node, String> {
    let mut node = Node { is_false: *schema == false, ..Node::default() };
    for (keyword, value) in schema.as_object().into_iter().flatten() {
        let (items, members) = (value.as_array().into_iter().flatten(), value.as_object().into_iter().flatten());
        match keyword.as_str() {
            "$dynamicRef" | "$recursiveRef" => return Err(format!("{keyword} is not supported: use $ref")),
            "allOf" => node.links.extend(items.map(|item| (Link::Part, add(item)))),
            "anyOf" | "oneOf" => node.links.extend(items.map(|item| (Link::Branch, add(item)))),
            "then" | "else" => node.links.push((Link::Part, add(value))),
            "if" | "not" => node.links.push((Link::Test, add(value))),
            "dependencies" | "dependentSchemas" | "dependentRequired" => {
                for (_, member) in members {
                    match member {
                        Value::Array(names) => node.required_count += 1 + names.len(),
                        schema => node.links.push((Link::Part, add(schema))),
                    }
                }
            }
            "properties" => node.properties.extend(members.map(|(name, member)| (name.clone(), add(member)))),
            "patternProperties" => {
                for (text, member) in members {
                    node.pattern_properties.push((patterns.compile(text)?, add(member)));
                }
            }
            "additionalProperties" | "unevaluatedProperties" => node.other_properties.push(add(value)),
            "propertyNames" => node.property_names = Some(add(value)),
            "prefixItems" | "items" if value.is_array() => node.first_items = items.map(&mut *add).collect(),
            "items" | "additionalItems" | "unevaluatedItems" | "contains" => node.any_items.push(add(value)),
            "pattern" => node.pattern = value.as_str().map(|text| patterns.compile(text)).transpose()?,
            "required" => node.required_count += items.count(),
            "enum" => node.allowed.extend(items.cloned()),
            "const" => node.allowed.push(value.clone()),
            "title" => node.title = value.as_str().map(str::to_owned),
            "description" => node.description = value.as_str().map(str::to_owned),
            "default" => node.default = Some(value.clone()),
            "writeOnly" => node.is_write_only = *value == true,
            _ => {}
        }
        if ["not", "pattern", "required", "dependencies", "dependentRequired"].contains(&keyword.as_str()) {
            let text = value.to_string();
            node.error_bytes += text.len();
            node.error_tree_bytes += text.len() + estimate_json_tree_bytes(text.as_bytes());
        }
        node.has_unevaluated |= keyword.starts_with("unevaluated");
        node.has_joint_rule |= !keyword.starts_with("x-") && !KEYWORDS_WITHOUT_JOINT_RULE.contains(&keyword.as_str());
        node.is_scanning |= TEXT_KEYWORDS.contains(&keyword.as_str()) || keyword == "uniqueItems";
    }
    node.types = list_types(schema, &node.allowed);
    Ok(node)
}

/// These look at an object's names, at each of its values alone, or at nothing. Any other keyword counts as a joint rule,
/// which only makes checks slower. A wrong entry here would admit invalid values.
const KEYWORDS_WITHOUT_JOINT_RULE: [&str; 24] = [
    "$anchor",
    "$comment",
    "$defs",
    "$id",
    "$ref",
    "$schema",
    "additionalProperties",
    "allOf",
    "default",
    "definitions",
    "dependentRequired",
    "deprecated",
    "description",
    "examples",
    "maxProperties",
    "minProperties",
    "patternProperties",
    "properties",
    "propertyNames",
    "readOnly",
    "required",
    "title",
    "type",
    "writeOnly",
];
const TEXT_KEYWORDS: [&str; 6] = ["pattern", "format", "minLength", "maxLength", "contentEncoding", "contentMediaType"];

fn list_types(schema: &Value, allowed: &[Value]) -> JsonTypeSet {
    let names = schema["type"].as_array().map_or(std::slice::from_ref(&schema["type"]), Vec::as_slice);
    let mut types: Vec<JsonType> = names.iter().filter_map(|name| name.as_str()?.parse().ok()).collect();
    if types.is_empty() {
        types.extend(allowed.iter().map(JsonType::from));
        types.extend(TEXT_KEYWORDS.iter().any(|keyword| schema.get(keyword).is_some()).then_some(JsonType::String));
        types.extend(schema.get("properties").map(|_| JsonType::Object));
    }
    types.into_iter().fold(JsonTypeSet::empty(), JsonTypeSet::insert)
}

fn fill_closures(nodes: &mut [Node]) -> Result<(), String> {
    let mut expanded = 0;
    // The start whose closure last took each node.
    let mut taken_by = vec![None; nodes.len()];
    for start in 0..nodes.len() {
        let (mut closure, mut pending) = (Vec::new(), vec![(start, 0, false)]);
        while let Some((id, depth, is_test)) = pending.pop() {
            expanded += 1;
            if depth > SCHEMA_DEPTH_MAX || expanded > EXPANDED_LINKS_MAX {
                return Err("its references form a loop, or repeat too many subschemas".to_owned());
            }
            if !is_test && taken_by[id].replace(start) != Some(start) {
                closure.push(id);
            }
            pending.extend(
                nodes[id].links.iter().rev().map(|(link, id)| (*id, depth + 1, is_test || *link == Link::Test)),
            );
        }
        nodes[start].closure = closure;
    }
    Ok(())
}

fn flag_secrets(nodes: &mut [Node]) {
    let mut parents = vec![Vec::new(); nodes.len()];
    for (id, node) in nodes.iter().enumerate() {
        let named = node.properties.values().chain(node.pattern_properties.iter().map(|(_, child)| child));
        let others = [&node.closure, &node.other_properties, &node.first_items, &node.any_items];
        named.chain(others.into_iter().flatten()).for_each(|child| parents[*child].push(id));
    }
    let mut pending: Vec<_> = (0..nodes.len()).filter(|id| nodes[*id].is_write_only).collect();
    while let Some(id) = pending.pop() {
        nodes[id].has_secret = true;
        pending.append(&mut parents[id]);
    }
}
