//! Runs a template so that `~`, slices and comparisons follow the same rules as filters.
//!
//! minijinja has no hook for operators. So each is replaced, in the compiled template, by a jump to instructions that
//! pass its operands through a filter and then run it. This is the only module that uses minijinja's unstable API.

use super::Pass;
use super::filters::spell_as_text;
use super::missing::{ABSENT, Optional, require_defined, require_itself_defined};
use minijinja::machinery::{CodeGenerator, Instruction, Instructions, eval, make_string_output, parse};
use minijinja::value::{Rest, Value, ValueKind};
use minijinja::{AutoEscape, Environment, Error, State};

/// The names of the filters for operands. No template can write them after a `|`.
const CONCATENATE: &str = "~";
const SLICE: &str = "[:]";
const COMPARE: &str = "==";
/// Tells minijinja to look a filter up by its name.
const NO_CACHE_SLOT: u8 = u8::MAX;

pub(super) fn add_operand_filters(environment: &mut Environment<'_>, pass: Pass) {
    for operator in [CONCATENATE, SLICE, COMPARE] {
        environment.add_filter(operator, move |state: &mut State<'_, '_>, operands: Rest<Value>| {
            // Next to safe text, `autoescape` prints a boolean by itself, and would put quotes around its text.
            let is_printed = !matches!(state.auto_escape(), AutoEscape::None) && operands.iter().any(Value::is_safe);
            // Unpacking a list reverses it.
            let prepared = operands.iter().rev().map(|operand| match operand.kind() {
                ValueKind::Bool | ValueKind::None if is_printed => Ok(operand.clone()),
                _ => prepare_operand(state, pass, operator, operand),
            });
            prepared.collect::<Result<Vec<_>, _>>()
        });
    }
}

fn prepare_operand(state: &State<'_, '_>, pass: Pass, operator: &str, operand: &Value) -> Result<Value, Error> {
    match (pass, operator) {
        (Pass::Check, CONCATENATE) => require_defined(state, operand)?,
        (Pass::Check, _) => require_itself_defined(state, operand)?,
        (_, COMPARE) if operand.is_undefined() => return Ok(ABSENT.clone()),
        _ => {}
    }
    Ok(match operator {
        CONCATENATE if pass != Pass::PythonSpelling => spell_as_text(operand),
        COMPARE => Optional::remove_wrapper(operand),
        _ => operand.clone(),
    })
}

pub(super) fn run_template(environment: &Environment<'_>, source: &str, context: Value) -> Result<String, Error> {
    let mut generator = CodeGenerator::new("template", source);
    generator.compile_stmt(&parse(source, "template", environment.syntax().clone())?);
    let (mut instructions, blocks) = generator.finish();
    divert_operators(&mut instructions);
    let mut text = String::new();
    eval(environment, &instructions, context, &blocks, &mut make_string_output(&mut text), AutoEscape::None)?;
    Ok(text)
}

fn divert_operators(instructions: &mut Instructions<'_>) {
    use Instruction::{CompareAndPreserve, Eq, Gt, Gte, In, Jump, Lt, Lte, Ne, Slice, StringConcat};
    // The template must end before the instructions that are appended.
    let end = instructions.add(Jump(u32::MAX));
    for at in 0..end {
        let (filter, operands) = match instructions.get(at) {
            Some(StringConcat) => (CONCATENATE, 2),
            Some(Slice) => (SLICE, 4),
            Some(Eq | Ne | Lt | Lte | Gt | Gte | In | CompareAndPreserve(_)) => (COMPARE, 2),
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
