//! Bounds the validator's work before it runs, because it cannot be interrupted.
//!
//! A recursive schema can take time that is exponential in the depth of a small document. This module visits every pair
//! of subschema and value that the validator may visit, and stops when the budget is used up.

use super::findings::Finding;
use super::graph::{Link, NodeId, SchemaGraph};
use super::pattern::Pattern;
use crate::model::limits::{CHECK_STEPS_MAX, LOOKAROUND_TEXT_BYTES_MAX};
use serde_json::Value;

/// Bounds the validator's recursion.
const DEPTH_MAX: usize = 128;
pub(super) const BYTES_PER_STEP: usize = 32;
const PARTIAL_MATCHES_PER_STEP: usize = 256;
const STEPS_PER_BACKTRACKING_MATCH: usize = 200;
/// The size of an error, without what it copies.
const ERROR_BYTES: usize = 256;

pub(super) const TOO_COMPLEX: &str = "takes too long to check: simplify the schema, or let it cover less";

/// Returns why the document must not be validated, if that would take too long.
pub(super) fn bound_validation(graph: &SchemaGraph, json: &Value) -> Result<(), Finding> {
    Budget { graph, steps_left: CHECK_STEPS_MAX, has_errors: false }.visit(0, json, Visit::ROOT)
}

/// Whether all possible errors fit in memory. Each error in a branch of a union holds a copy of its value.
pub(super) fn can_list_errors(graph: &SchemaGraph, json: &Value) -> bool {
    Budget { graph, steps_left: 4 * CHECK_STEPS_MAX, has_errors: true }.visit(0, json, Visit::ROOT).is_ok()
}

struct Budget<'a> {
    graph: &'a SchemaGraph,
    steps_left: usize,
    /// Whether the memory of errors is counted too.
    has_errors: bool,
}

#[derive(Clone, Copy)]
struct Visit {
    depth: usize,
    /// How often the validator comes here. `unevaluatedProperties` evaluates its neighbours a second time.
    times: usize,
    is_in_branch: bool,
}

impl Visit {
    const ROOT: Self = Self { depth: 0, times: 1, is_in_branch: false };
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

impl Budget<'_> {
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
        if self.has_errors {
            let copied = if visit.is_in_branch { measure_bytes(value) } else { 0 };
            bytes += node.error_bytes + (1 + node.required_count) * (ERROR_BYTES + copied);
        }
        self.spend(1 + node.required_count + bytes / BYTES_PER_STEP, visit)?;
        for (link, id) in &node.links {
            self.visit(*id, value, Visit { is_in_branch: visit.is_in_branch || *link == Link::Branch, ..visit })?;
        }
        match value {
            Value::String(text) => node.pattern.iter().try_for_each(|pattern| self.try_pattern(pattern, text, visit)),
            Value::Array(items) => items.iter().enumerate().try_for_each(|(position, item)| {
                self.spend(1, visit)?;
                let visited = node.find_item(position).try_for_each(|id| self.visit(id, item, visit));
                visited.map_err(|finding| finding.move_below(position.to_string()))
            }),
            Value::Object(members) => members.iter().try_for_each(|(name, member)| {
                self.visit_property(id, name, member, visit).map_err(|finding| finding.move_below(name.clone()))
            }),
            _ => Ok(()),
        }
    }

    fn visit_property(&mut self, parent: NodeId, name: &str, value: &Value, visit: Visit) -> Result<(), Finding> {
        let node = &self.graph.nodes[parent];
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
