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
const PROGRAM_BYTES_MAX: usize = 1 << 20;
const CACHE_BYTES_MAX: usize = 128 << 10;
pub(super) const TYPICAL_BYTES: usize = 128 << 10;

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
}

impl Pattern {
    pub(super) fn compile(text: &str) -> Result<Self, String> {
        let refuse = |why| format!("the pattern {} {why}", shorten(text));
        let can_backtrack = check_backtracking(text).map_err(refuse)?;
        let (options, schema) = (jsonschema::options().offline(), json!({ "pattern": text }));
        let validator = if can_backtrack {
            options.with_pattern_options(bounded_options()).build(&schema)
        } else {
            let linear = PatternOptions::regex().size_limit(PROGRAM_BYTES_MAX).dfa_size_limit(CACHE_BYTES_MAX);
            options.with_pattern_options(linear).build(&schema)
        };
        let validator = validator.map_err(|_| refuse("is not a valid regular expression, or repeats too much"))?;
        Ok(Self { validator, can_backtrack })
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
