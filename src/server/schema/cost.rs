//! Bounds the validator's work before it runs, because it cannot be interrupted.
//!
//! A recursive schema can take time that is exponential in the depth of a small document. This module visits every pair
//! of subschema and value that the validator may visit, and stops when the budget is used up.

use super::findings::{Finding, Part};
use super::graph::{Link, NodeId, SchemaGraph};
use super::pattern::Pattern;
use super::tree_size::OBJECT_BYTES;
use serde_json::Value;
use tenure_model::limits::{CHECK_STEPS_MAX, LOOKAROUND_TEXT_BYTES_MAX};

/// Bounds the validator's recursion.
const DEPTH_MAX: usize = 128;
pub(super) const BYTES_PER_STEP: usize = 32;
const PARTIAL_MATCHES_PER_STEP: usize = 256;
const STEPS_PER_BACKTRACKING_MATCH: usize = 200;
/// The size of an error, without what it copies.
const ERROR_BYTES: usize = 256;

pub(super) const TOO_COMPLEX: &str = "takes too long to check: simplify the schema, or let it cover less";

/// Returns the steps that validation takes at most, or why the document must not be validated.
pub(super) fn bound_validation(graph: &SchemaGraph, json: &Value) -> Result<usize, Finding> {
    let mut budget = Budget { graph, steps_left: CHECK_STEPS_MAX, error_bytes: None };
    budget.visit(0, json, Visit::ROOT).map_err(|finding| finding.with_part(Part::Unknown))?;
    Ok(CHECK_STEPS_MAX - budget.steps_left)
}

/// Estimates the memory of all possible errors, or returns `None` if there are too many to list. Each error in a branch
/// of a union holds a copy of its value.
pub(super) fn estimate_error_bytes(graph: &SchemaGraph, json: &Value) -> Option<usize> {
    let mut budget = Budget { graph, steps_left: 4 * CHECK_STEPS_MAX, error_bytes: Some(0) };
    budget.visit(0, json, Visit::ROOT).ok().and(budget.error_bytes)
}

struct Budget<'a> {
    graph: &'a SchemaGraph,
    steps_left: usize,
    /// The memory of the errors so far, if they are counted.
    error_bytes: Option<usize>,
}

#[derive(Clone, Copy)]
struct Visit {
    depth: usize,
    /// How often the validator comes here. `unevaluatedProperties` evaluates its neighbours a second time.
    times: usize,
    is_in_branch: bool,
    /// The size of the path, of which each error has its own copies.
    path_bytes: usize,
}

impl Visit {
    const ROOT: Self = Self { depth: 0, times: 1, is_in_branch: false, path_bytes: 0 };

    fn descend(self, name_bytes: usize) -> Self {
        Self { path_bytes: self.path_bytes + 2 * size_of::<String>() + 3 * name_bytes, ..self }
    }
}

fn measure_bytes(value: &Value) -> usize {
    let inner = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(measure_bytes).sum(),
        Value::Object(members) => members.iter().map(|(name, member)| name.len() + measure_bytes(member)).sum(),
        _ => 0,
    };
    size_of::<Value>() + inner
}

fn count_objects(value: &Value) -> usize {
    match value {
        Value::Array(items) => items.iter().map(count_objects).sum(),
        Value::Object(members) => 1 + members.values().map(count_objects).sum::<usize>(),
        _ => 0,
    }
}

impl Budget<'_> {
    /// Counts errors that each copy `copied_bytes`, with the findings that are made from them.
    fn add_errors(&mut self, count: usize, copied_bytes: usize, visit: Visit) {
        let bytes = count.saturating_mul(3 * ERROR_BYTES + visit.path_bytes + copied_bytes);
        self.error_bytes = self.error_bytes.map(|sum| sum.saturating_add(bytes));
    }

    fn spend(&mut self, steps: usize, visit: Visit) -> Result<(), Finding> {
        let left = self.steps_left.checked_sub(steps.saturating_mul(visit.times));
        self.steps_left = left.ok_or_else(|| Finding::new(Vec::new(), TOO_COMPLEX))?;
        Ok(())
    }

    fn visit(&mut self, id: NodeId, value: &Value, outer: Visit) -> Result<(), Finding> {
        if outer.depth == DEPTH_MAX {
            return Err(Finding::new(Vec::new(), "is nested too deeply to check"));
        }
        let node = &self.graph.nodes[id];
        let visit = Visit { depth: outer.depth + 1, times: outer.times << u8::from(node.has_unevaluated), ..outer };
        let mut bytes = node.allowed.len() + if node.is_scanning { measure_bytes(value) } else { 0 };
        if self.error_bytes.is_some() {
            let copied = if visit.is_in_branch { measure_bytes(value) } else { 0 };
            bytes += node.error_bytes + (1 + node.required_count) * (ERROR_BYTES + copied);
            let objects = if visit.is_in_branch { count_objects(value) } else { 0 };
            self.add_errors(1 + node.required_count, copied + objects * OBJECT_BYTES, visit);
            self.add_errors(usize::from(node.error_bytes > 0), node.error_tree_bytes, visit);
        }
        self.spend(1 + node.required_count + bytes / BYTES_PER_STEP, visit)?;
        for (link, id) in &node.links {
            self.visit(*id, value, Visit { is_in_branch: visit.is_in_branch || *link == Link::Branch, ..visit })?;
        }
        match value {
            Value::String(text) => node.pattern.iter().try_for_each(|pattern| self.try_pattern(pattern, text, visit)),
            Value::Array(items) => items.iter().enumerate().try_for_each(|(position, item)| {
                self.spend(1, visit)?;
                let visited = node.find_item(position).try_for_each(|id| self.visit(id, item, visit.descend(8)));
                visited.map_err(|finding| finding.move_below(position.to_string()))
            }),
            Value::Object(members) => members.iter().try_for_each(|(name, member)| {
                self.visit_property(id, name, member, visit.descend(name.len()))
                    .map_err(|finding| finding.move_below(name.clone()))
            }),
            _ => Ok(()),
        }
    }

    fn visit_property(&mut self, parent: NodeId, name: &str, value: &Value, visit: Visit) -> Result<(), Finding> {
        let node = &self.graph.nodes[parent];
        self.add_errors(usize::from(node.has_unevaluated), 0, visit);
        self.spend((1 + node.pattern_properties.len()) * (1 + name.len() / BYTES_PER_STEP), visit)?;
        node.pattern_properties.iter().try_for_each(|(pattern, _)| self.try_pattern(pattern, name, visit))?;
        node.property_names.iter().try_for_each(|id| self.visit(*id, &name.into(), visit))?;
        node.find_property(name).into_iter().try_for_each(|id| self.visit(id, value, visit))
    }

    /// Refuses a match that would not finish, because the validator would then run again for each possible outcome.
    fn try_pattern(&mut self, pattern: &Pattern, text: &str, visit: Visit) -> Result<(), Finding> {
        if !pattern.can_backtrack {
            return self
                .spend(text.len().saturating_mul(pattern.width.min(text.len())) / PARTIAL_MATCHES_PER_STEP, visit);
        }
        self.spend(STEPS_PER_BACKTRACKING_MATCH + text.len(), visit)?;
        if text.len() <= LOOKAROUND_TEXT_BYTES_MAX && pattern.can_decide(&text.into()) {
            return Ok(());
        }
        Err(Finding::new(Vec::new(), "is too long for a pattern with a lookaround or \\b"))
    }
}
