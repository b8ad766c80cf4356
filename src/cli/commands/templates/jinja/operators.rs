//! Runs a template so that `~`, slices, comparisons and attributes follow the same rules as filters.
//!
//! minijinja has no hook for operators. So each is replaced, in the compiled template, by a jump to instructions that
//! pass its operands through a filter and then run it. This is the only module that uses minijinja's unstable API.

use super::Pass;
use super::data::{STORED_FILES, narrow_container, open_stored_file};
use super::filters::spell_as_text;
use super::mask::Mask;
use super::missing::{ABSENT, require_defined, require_itself_defined};
use minijinja::machinery::{CodeGenerator, Instruction, Instructions, eval, make_string_output, parse};
use minijinja::value::{Rest, Value, ValueKind};
use minijinja::{AutoEscape, Environment, Error, ErrorKind, State};
use std::ops::RangeInclusive;

/// The names of the filters for operands. No template can write them after a `|`.
const CONCATENATE: &str = "~";
const SLICE: &str = "[:]";
const COMPARE: &str = "==";
const ORDER: &str = "<";
const DESCEND: &str = ".";
/// Tells minijinja to look a filter up by its name.
const NO_CACHE_SLOT: u8 = u8::MAX;

/// The numbers of `<`, `<=`, `>` and `>=` in a chain of comparisons. minijinja does not export their type.
const ORDER_OPERATORS: RangeInclusive<u8> = 2..=5;

type Relation = fn(&Value, &Value) -> bool;

/// The tests that order two values, with all their names. Filters such as `selectattr` call them too.
const ORDER_TESTS: [(&str, Relation); 4] =
    [("lt lessthan <", Value::lt), ("le <=", Value::le), ("gt greaterthan >", Value::gt), ("ge >=", Value::ge)];

pub(super) fn add_operand_filters(environment: &mut Environment<'_>, pass: Pass, mask: Option<&Mask>) {
    for operator in [CONCATENATE, SLICE, COMPARE, ORDER] {
        let mask = mask.cloned();
        environment.add_filter(operator, move |state: &mut State<'_, '_>, operands: Rest<Value>| {
            // Next to safe text, `autoescape` prints a boolean by itself, and would put quotes around its text.
            let is_printed = !matches!(state.auto_escape(), AutoEscape::None) && operands.iter().any(Value::is_safe);
            let prepared = operands.iter().map(|operand| match operand.kind() {
                ValueKind::Bool | ValueKind::None if is_printed => Ok(operand.clone()),
                _ => prepare_operand(state, pass, operator, operand),
            });
            let mut prepared = prepared.collect::<Result<Vec<_>, _>>()?;
            match (operator, &mut prepared[..]) {
                (COMPARE, [item, container]) => *container = narrow_container(container, item),
                (ORDER, [left, right]) => (*left, *right) = make_comparable(left, right, mask.as_ref())?,
                _ => {}
            }
            // Unpacking a list reverses it.
            prepared.reverse();
            Ok::<_, Error>(prepared)
        });
    }
    environment.add_filter(DESCEND, |state: &mut State<'_, '_>, value: &Value, name: Rest<Value>| {
        let is_by_name = name.iter().all(|name| name.kind() == ValueKind::String);
        let value = if is_by_name { open_stored_file(state, value)? } else { value.clone() };
        Ok::<_, Error>(Vec::from_iter(name.iter().cloned().chain([value])))
    });
    for (names, holds) in ORDER_TESTS {
        for name in names.split(' ') {
            let mask = mask.cloned();
            environment.add_test(name, move |left: &Value, right: &Value| {
                make_comparable(left, right, mask.as_ref()).map(|(left, right)| holds(&left, &right))
            });
        }
    }
}

/// Reads text as a number if the other value is one. minijinja would take any text for greater than any number.
fn make_comparable(left: &Value, right: &Value, mask: Option<&Mask>) -> Result<(Value, Value), Error> {
    let convert = |own: &Value, other: &Value| {
        let Some(text) = own.as_str().filter(|_| other.kind() == ValueKind::Number) else { return Ok(own.clone()) };
        let text = mask.map_or_else(|| text.to_owned(), |mask| mask.unmask(text));
        let fraction = || text.trim().parse::<f64>().ok().filter(|number| number.is_finite()).map(Value::from);
        // The text may be a secret, so it is not quoted.
        let problem = "text that is not a number cannot be ordered against one; give a default with `| int(default=0)`";
        let number = text.trim().parse::<i128>().ok().map(Value::from).or_else(fraction);
        number.ok_or_else(|| Error::new(ErrorKind::InvalidOperation, problem))
    };
    Ok((convert(left, right)?, convert(right, left)?))
}

fn prepare_operand(state: &State<'_, '_>, pass: Pass, operator: &str, operand: &Value) -> Result<Value, Error> {
    match (pass, operator) {
        (Pass::Check, CONCATENATE) => require_defined(state, operand)?,
        (Pass::Check, _) => require_itself_defined(state, operand)?,
        (_, COMPARE | ORDER) if operand.is_undefined() => return Ok(ABSENT.clone()),
        _ => {}
    }
    Ok(if operator == CONCATENATE { spell_as_text(operand) } else { operand.clone() })
}

pub(super) fn run_template(environment: &Environment<'_>, source: &str, context: Value) -> Result<String, Error> {
    let mut generator = CodeGenerator::new("template", source);
    generator.compile_stmt(&parse(source, "template", environment.syntax().clone())?);
    let (mut instructions, blocks) = generator.finish();
    divert_operators(&mut instructions, context.get_attr(STORED_FILES).is_ok_and(|files| files.is_true()));
    let mut text = String::new();
    eval(environment, &instructions, context, &blocks, &mut make_string_output(&mut text), AutoEscape::None)?;
    Ok(text)
}

fn divert_operators(instructions: &mut Instructions<'_>, has_stored_files: bool) {
    use Instruction::{CompareAndPreserve, Eq, GetAttr, GetItem, Gt, Gte, In, Jump, Lt, Lte, Ne};
    use Instruction::{PerformTest, Slice, StringConcat};
    let is_order_test = |name: &str| ORDER_TESTS.iter().any(|(names, _)| names.split(' ').any(|known| known == name));
    // The template must end before the instructions that are appended.
    let end = instructions.add(Jump(u32::MAX));
    for at in 0..end {
        let (filter, operands) = match instructions.get(at) {
            Some(StringConcat) => (CONCATENATE, 2),
            Some(Slice) => (SLICE, 4),
            Some(Lt | Lte | Gt | Gte) => (ORDER, 2),
            Some(CompareAndPreserve(operator)) if ORDER_OPERATORS.contains(&(*operator as u8)) => (ORDER, 2),
            Some(PerformTest(name, Some(2), _)) if is_order_test(name) => (ORDER, 2),
            Some(Eq | Ne | In | CompareAndPreserve(_)) => (COMPARE, 2),
            Some(GetAttr(_)) if has_stored_files => (DESCEND, 1),
            Some(GetItem) if has_stored_files => (DESCEND, 2),
            _ => continue,
        };
        let line = instructions.get_line(at).and_then(|line| line.try_into().ok()).unwrap_or_default();
        let start = instructions.add_with_line(Instruction::ApplyFilter(filter, Some(operands), NO_CACHE_SLOT), line);
        instructions.add(Instruction::UnpackList(operands.into()));
        if let Some(operator) = instructions.get_mut(at).map(|operator| std::mem::replace(operator, Jump(start))) {
            instructions.add(operator);
        }
        instructions.add(Jump(at + 1));
    }
}
