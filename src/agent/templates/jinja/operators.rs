//! Runs a template so that its operators take the same views of stored values as filters do.
//!
//! minijinja has no hook for operators. So each is replaced, in the compiled template, by a jump to instructions that
//! pass its operands through a filter. `classify` names every instruction, so a new one does not compile until it has a
//! rule. This is the only module that uses minijinja's unstable API.

use super::Pass;
use super::compare::{Relation, refuse};
use super::filters::find_relation;
use super::mask::Mask;
use super::missing::{require_defined, require_itself_defined};
use super::stored::{Stored, View, choose_exact_form, choose_index, prepare_output, require_clear_truth};
use minijinja::machinery::{CodeGenerator, Instruction, Instructions, eval, make_string_output, parse};
use minijinja::value::{Rest, Value, ValueKind};
use minijinja::{AutoEscape, Environment, Error, ErrorKind, State};
use std::collections::BTreeSet;

/// Tells minijinja to look a filter up by its name.
const NO_CACHE_SLOT: u8 = u8::MAX;

#[derive(Clone, Copy, PartialEq)]
enum Operator {
    Add,
    Multiply,
    /// Any other operator that takes only numbers.
    Calculate,
    Concatenate,
    Slice,
    Index,
    BuildMap,
    /// A test such as `is gt`, which refuses a missing key as `>` does.
    OrderTest,
    /// A condition, `not`, `and` or `or`.
    Truth,
    /// Its filter also computes the result, and returns it after the right operand, which a chain uses again.
    Compare(Relation),
}

/// The name of each operator's filter. No template can write these after a `|`.
const OPERATORS: [(&str, Operator); 17] = [
    // These eight are in the order of minijinja's `CompareOp`, which it does not export.
    ("==", Operator::Compare(Relation::Equal)),
    ("!=", Operator::Compare(Relation::NotEqual)),
    ("<", Operator::Compare(Relation::Less)),
    ("<=", Operator::Compare(Relation::LessOrEqual)),
    (">", Operator::Compare(Relation::Greater)),
    (">=", Operator::Compare(Relation::GreaterOrEqual)),
    ("?in", Operator::Compare(Relation::In)),
    ("!in", Operator::Compare(Relation::NotIn)),
    ("+", Operator::Add),
    ("*", Operator::Multiply),
    ("-", Operator::Calculate),
    ("~", Operator::Concatenate),
    ("[:]", Operator::Slice),
    ("[]", Operator::Index),
    ("{}", Operator::BuildMap),
    ("?is", Operator::OrderTest),
    ("?if", Operator::Truth),
];

pub(super) fn add_operand_filters(environment: &mut Environment<'_>, pass: Pass, mask: Option<&Mask>) {
    for (name, operator) in OPERATORS {
        let mask = mask.cloned();
        environment.add_filter(name, move |state: &mut State<'_, '_>, operands: Rest<Value>| {
            if pass == Pass::Check {
                operands.iter().try_for_each(|operand| match operator {
                    Operator::Concatenate => require_defined(state, operand),
                    Operator::Slice | Operator::OrderTest | Operator::Compare(_) => {
                        require_itself_defined(state, operand)
                    }
                    _ => Ok(()),
                })?;
            }
            let mut prepared = prepare_operands(state, operator, &operands, mask.as_ref())?;
            // Unpacking a list reverses it.
            prepared.reverse();
            Ok::<_, Error>(prepared)
        });
    }
}

fn prepare_operands(
    state: &mut State<'_, '_>,
    operator: Operator,
    operands: &[Value],
    mask: Option<&Mask>,
) -> Result<Vec<Value>, Error> {
    let apply = |view: View| operands.iter().map(|operand| view.apply(operand)).collect();
    let is_text = |operand: &Value| View::Number.apply(operand).kind() == ValueKind::String;
    Ok(match (operator, operands) {
        (Operator::Compare(relation), [left, right]) => vec![right.clone(), relation.holds(left, right, mask)?.into()],
        (Operator::Add, _) if operands.iter().any(is_text) => apply(View::Declared),
        (Operator::Multiply, _) if operands.iter().any(|it| Stored::from_value(it).is_some() && is_text(it)) => {
            return Err(refuse("a value that is not a number cannot be multiplied; to repeat it, add `| string`"));
        }
        (Operator::Add | Operator::Multiply | Operator::Calculate, _) => apply(View::Number),
        // Next to safe text, `autoescape` prints the other operand by itself.
        (Operator::Concatenate, [left, right])
            if !matches!(state.auto_escape(), AutoEscape::None) && (left.is_safe() || right.is_safe()) =>
        {
            vec![prepare_output(state, left)?, prepare_output(state, right)?]
        }
        (Operator::Concatenate, _) => apply(View::Printed),
        (Operator::Slice, [whole, bounds @ ..]) => {
            let whole = if Stored::from_value(whole).is_some() { View::Text.apply(whole) } else { whole.clone() };
            [whole].into_iter().chain(bounds.iter().map(|bound| View::Number.apply(bound))).collect()
        }
        (Operator::Index, [container, index]) => vec![container.clone(), choose_index(container, index)],
        (Operator::BuildMap, _) => {
            let mut prepared = operands.to_vec();
            for name in prepared.iter_mut().step_by(2).filter(|name| Stored::from_value(name).is_some()) {
                *name = choose_exact_form(name, View::Declared);
            }
            prepared
        }
        (Operator::OrderTest, _) => operands.to_vec(),
        (Operator::Truth, [value]) => require_clear_truth(value).map(|()| operands.to_vec())?,
        _ => return Err(ErrorKind::UnknownFilter.into()),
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

/// Returns an instruction's operator and its number of operands, if it looks into them.
#[rustfmt::skip]
fn classify(instruction: &Instruction<'_>) -> Option<(Operator, u16)> {
    use Instruction as I;
    let compare = |relation| (Operator::Compare(relation), 2);
    Some(match instruction {
        I::Add => (Operator::Add, 2),
        I::Mul => (Operator::Multiply, 2),
        I::Sub | I::Div | I::IntDiv | I::Rem | I::Pow => (Operator::Calculate, 2),
        I::Neg | I::PushAutoEscape => (Operator::Calculate, 1),
        I::StringConcat => (Operator::Concatenate, 2),
        I::Slice => (Operator::Slice, 4),
        I::GetItem => (Operator::Index, 2),
        I::BuildMap(pairs) => (Operator::BuildMap, u16::try_from(2 * pairs).ok()?),
        I::Eq => compare(Relation::Equal),
        I::Ne => compare(Relation::NotEqual),
        I::Lt => compare(Relation::Less),
        I::Lte => compare(Relation::LessOrEqual),
        I::Gt => compare(Relation::Greater),
        I::Gte => compare(Relation::GreaterOrEqual),
        I::In => compare(Relation::In),
        I::CompareAndPreserve(relation) => (OPERATORS[*relation as usize].1, 2),
        I::PerformTest(name, Some(2), _) if find_relation(name).is_some_and(Relation::is_order) => {
            (Operator::OrderTest, 2)
        }
        I::Not | I::JumpIfFalse(_) | I::JumpIfFalseOrPop(_) | I::JumpIfTrueOrPop(_) => (Operator::Truth, 1),
        // `Stored` answers these itself.
        I::GetAttr(_) | I::PushLoop(_) | I::FastRecurse | I::UnpackList(_) | I::UnpackLists(_)
        // These call the formatter, a macro, or a function that takes its own views.
        | I::Emit | I::ApplyFilter(..) | I::PerformTest(..) | I::CallFunction(..) | I::CallMethod(..) | I::CallObject(_)
        // These only move values, or have none.
        | I::EmitRaw(_) | I::StoreLocal(_) | I::Lookup(_) | I::SetAttr(_) | I::LoadConst(_) | I::BuildKwargs(_)
        | I::MergeKwargs(_) | I::BuildList(_) | I::BuildTuple(_) | I::PushWith | I::Iterate(_) | I::PushDidNotIterate
        | I::PopFrame | I::PopLoopFrame | I::Jump(_) | I::PopAutoEscape | I::BeginCapture(_) | I::EndCapture | I::DupTop
        | I::DiscardTop | I::Swap | I::BuildMacro(..) | I::Return | I::IsUndefined | I::Enclose(_) | I::GetClosure => {
            return None;
        }
    })
}

fn divert_operators(instructions: &mut Instructions<'_>) {
    use Instruction::{ApplyFilter, CompareAndPreserve, DiscardTop, LoadConst, Swap, UnpackList};
    use Instruction::{Jump, JumpIfFalseOrPop, JumpIfTrueOrPop};
    // The template must end before the instructions that are appended.
    let end = instructions.add(Jump(u32::MAX));
    let find_target = |at| match instructions.get(at)? {
        Jump(target) | JumpIfFalseOrPop(target) | JumpIfTrueOrPop(target) => Some(*target),
        _ => None,
    };
    let targets: BTreeSet<_> = (0..end).filter_map(find_target).collect();
    for at in 0..end {
        let Some((operator, operands)) = instructions.get(at).and_then(classify) else { continue };
        let Some((filter, _)) = OPERATORS.iter().find(|(_, known)| *known == operator) else { continue };
        // A constant index needs no view, and an error can name `a["b"]` only if its instructions stay together.
        if operator == Operator::Index
            && !targets.contains(&at)
            && matches!(instructions.get(at - 1), Some(LoadConst(_)))
        {
            continue;
        }
        let line = instructions.get_line(at).and_then(|line| line.try_into().ok()).unwrap_or_default();
        let start = instructions.add_with_line(ApplyFilter(filter, Some(operands), NO_CACHE_SLOT), line);
        let Some(original) = instructions.get_mut(at).map(|it| std::mem::replace(it, Jump(start))) else { continue };
        let rest = match (operator, original) {
            (_, CompareAndPreserve(_)) => Vec::new(),
            (Operator::Compare(_), _) => vec![Swap, DiscardTop],
            (_, original) => vec![original],
        };
        for instruction in [UnpackList(operands.into())].into_iter().chain(rest).chain([Jump(at + 1)]) {
            instructions.add(instruction);
        }
    }
}
