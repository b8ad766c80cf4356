//! The regular expressions of a schema.
//!
//! Invariant: a match takes time that is linear in the text. Most patterns run on an engine that never backtracks. zod and
//! pydantic also generate lookarounds, which need backtracking. Those get a fixed number of attempts, and no attempt can
//! run a lookaround twice.
//!
//! This module must not know which keys a pattern applies to.

use super::findings::shorten;
use jsonschema::{FancyRegex, PatternOptions, Validator};
use serde_json::{Value, json};

const BACKTRACKS_MAX: usize = 4_096;
/// The engine does not tell a pattern's size, so each of these limits is tried in turn.
const PROGRAM_BYTES: [usize; 3] = [1 << 20, 4 << 20, PROGRAM_BYTES_MAX];
const PROGRAM_BYTES_MAX: usize = 16 << 20;
/// The limit for all patterns of a schema. Those within the first size always fit.
const TOTAL_BYTES_MAX: usize = 48 << 20;
const CACHE_BYTES_MAX: usize = 128 << 10;
const TYPICAL_BYTES: usize = 128 << 10;

pub(super) fn bounded_options() -> PatternOptions<FancyRegex> {
    PatternOptions::fancy_regex()
        .backtrack_limit(BACKTRACKS_MAX)
        .size_limit(PROGRAM_BYTES_MAX)
        .dfa_size_limit(CACHE_BYTES_MAX)
}

/// It wraps a validator, so that it reads the pattern exactly as the schema's validator does.
#[derive(Debug)]
pub(super) struct Pattern {
    validator: Validator,
    pub(super) can_backtrack: bool,
    /// A rough size in memory.
    pub(super) bytes: usize,
    /// How many partial matches it may have to follow for each byte of a text.
    pub(super) width: usize,
}

impl Pattern {
    /// `used_bytes` is the size of the schema's other patterns.
    pub(super) fn compile(text: &str, used_bytes: usize) -> Result<Self, String> {
        let refuse = |why| format!("the pattern {} {why}", shorten(text));
        let (can_backtrack, schema) = (check_backtracking(text).map_err(refuse)?, json!({ "pattern": text }));
        let build = |size: usize| {
            let options = jsonschema::options().offline();
            let validator = if can_backtrack {
                options.with_pattern_options(bounded_options().size_limit(size)).build(&schema)
            } else {
                let linear = PatternOptions::regex().size_limit(size).dfa_size_limit(CACHE_BYTES_MAX);
                options.with_pattern_options(linear).build(&schema)
            };
            let bytes = if size == PROGRAM_BYTES[0] { TYPICAL_BYTES } else { size };
            Some(Self { validator: validator.ok()?, can_backtrack, bytes, width: measure_width(text) })
        };
        let mut sizes =
            PROGRAM_BYTES.into_iter().filter(|size| *size == PROGRAM_BYTES[0] || used_bytes + size <= TOTAL_BYTES_MAX);
        sizes.find_map(build).ok_or_else(|| {
            refuse("is not a valid regular expression, or repeats too much: to bound a length, use maxLength")
        })
    }

    pub(super) fn matches(&self, text: &str) -> bool {
        self.validator.is_valid(&text.into())
    }

    /// Whether the match ends within its attempts.
    pub(super) fn can_decide(&self, text: &Value) -> bool {
        use jsonschema::error::ValidationErrorKind::Pattern;
        self.validator.validate(text).err().is_none_or(|error| matches!(error.kind(), Pattern { .. }))
    }
}

/// Returns whether the pattern needs the backtracking engine, and refuses it if that could take more than linear time.
fn check_backtracking(pattern: &str) -> Result<bool, &'static str> {
    let (mut rest, mut is_in_class, mut can_backtrack) = (pattern.as_bytes(), false, false);
    // For each open group, whether it is or contains a lookaround.
    let mut groups = Vec::new();
    while let [byte, after @ ..] = rest {
        rest = after;
        match (byte, after) {
            (b'\\', [b'1'..=b'9' | b'k' | b'g', ..]) | (b'(', [b'?', b'P', b'=' | b'>', ..]) if !is_in_class => {
                return Err("has a backreference, which cannot be matched in linear time");
            }
            (b'\\', [escaped, after @ ..]) => {
                can_backtrack |= !is_in_class && matches!(escaped, b'b' | b'B');
                rest = after;
            }
            (b'[' | b']', _) => is_in_class = *byte == b'[',
            _ if is_in_class => {}
            (b'(', _) => groups.push(matches!(after, [b'?', b'=' | b'!', ..] | [b'?', b'<', b'=' | b'!', ..])),
            (b')', _) => {
                let has_lookaround = groups.pop().unwrap_or_default();
                if has_lookaround && matches!(after, [b'*' | b'+' | b'{', ..]) {
                    return Err("repeats a lookaround, which cannot be matched in linear time");
                }
                groups.last_mut().into_iter().for_each(|outer| *outer |= has_lookaround);
                can_backtrack |= has_lookaround;
            }
            _ => {}
        }
    }
    Ok(can_backtrack)
}

/// Counts the characters of a pattern with its repetitions written out, so `a{100}` has 100. A pattern such as
/// `^a{1,100}` counts 0, because it stops early however long the text is.
fn measure_width(pattern: &str) -> usize {
    // For each open group, the width before it.
    let (mut groups, mut total, mut last) = (Vec::new(), 0_usize, 0_usize);
    let (mut rest, mut is_in_class, mut is_bounded) = (pattern.chars(), false, pattern.starts_with('^'));
    while let Some(symbol) = rest.next() {
        let mut added = 0;
        match symbol {
            '\\' => (added, last) = (usize::from(rest.next().is_some() && !is_in_class), 1),
            ']' if is_in_class => (is_in_class, added, last) = (false, 1, 1),
            _ if is_in_class => {}
            '[' => is_in_class = true,
            '(' => groups.push(total),
            ')' => last = total - groups.pop().unwrap_or(total),
            '|' => is_bounded &= !groups.is_empty(),
            '*' | '+' => is_bounded = false,
            '{' => {
                let counts: String = rest.by_ref().take_while(|symbol| *symbol != '}').collect();
                let most = counts.split(',').filter_map(|count| count.trim().parse::<usize>().ok()).max();
                is_bounded &= !counts.ends_with(',');
                added = last.saturating_mul(most.unwrap_or(0).saturating_sub(1));
            }
            _ => (added, last) = (1, 1),
        }
        total = total.saturating_add(added);
    }
    if is_bounded { 0 } else { total }
}
