//! Wildcard patterns for searching keys by name.
//!
//! Invariant: matching takes constant time per byte of the key, whatever the pattern, because it never backtracks. This
//! module must not know where keys come from.

use std::fmt;

/// A set of positions in a pattern. Bit `n` means that the first `n` elements other than `*` have been matched.
type Positions = u128;

/// The longest pattern. With the start, that makes one position for each bit of `Positions`.
pub(super) const PATTERN_BYTES_MAX: usize = 127;

/// A pattern that a whole key must match. `*` stands for any bytes, including `/`, and `?` for one UTF-8 character. A
/// backslash makes the next character literal.
#[derive(Clone)]
pub struct KeyPattern {
    text: Vec<u8>,
    /// Indexed by the key's next byte.
    steps: Vec<Step>,
    end: Positions,
}

/// What one byte of a key does to the positions that have been reached.
#[derive(Clone, Copy, Default)]
struct Step {
    /// The positions that this byte reaches from the position before.
    enters: Positions,
    /// The positions that absorb this byte.
    stays: Positions,
}

impl KeyPattern {
    /// # Errors
    /// A message for the user if the pattern is empty, is too long, or ends in a lone backslash.
    pub fn parse(text: &[u8]) -> Result<Self, String> {
        if text.is_empty() {
            return Err("the pattern is empty; *color* finds the keys that contain color".to_owned());
        }
        if text.len() > PATTERN_BYTES_MAX {
            let bytes = text.len();
            return Err(format!("the pattern is {bytes} bytes long; use a * to shorten it to {PATTERN_BYTES_MAX}"));
        }
        let mut steps = vec![Step::default(); 256];
        let mut position: Positions = 1;
        let mut rest = text.iter().copied();
        while let Some(byte) = rest.next() {
            if byte == b'*' {
                steps.iter_mut().for_each(|step| step.stays |= position);
                continue;
            }
            position <<= 1;
            match byte {
                b'?' => {
                    for (value, step) in steps.iter_mut().enumerate() {
                        let is_utf8_continuation = (0x80..0xc0).contains(&value);
                        if is_utf8_continuation { step.stays |= position } else { step.enters |= position }
                    }
                }
                b'\\' => {
                    let literal =
                        rest.next().ok_or("the pattern ends in a backslash; write two to match a literal backslash")?;
                    steps[usize::from(literal)].enters |= position;
                }
                literal => steps[usize::from(literal)].enters |= position,
            }
        }
        Ok(Self { text: text.to_vec(), steps, end: position })
    }

    /// Returns the pattern as it was written.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.text
    }

    #[must_use]
    pub fn matches(&self, key: &[u8]) -> bool {
        let mut reached: Positions = 1;
        for byte in key {
            let Step { enters, stays } = self.steps[usize::from(*byte)];
            reached = ((reached << 1) & enters) | (reached & stays);
            if reached == 0 {
                return false;
            }
        }
        reached & self.end != 0
    }
}

impl fmt::Debug for KeyPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("KeyPattern").field(&String::from_utf8_lossy(&self.text)).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_match(pattern: &str, key: &str) -> bool {
        KeyPattern::parse(pattern.as_bytes()).unwrap().matches(key.as_bytes())
    }

    #[test]
    fn pattern_matches_the_whole_key() {
        for (pattern, key, expected) in [
            ("*color*", "app/ui/color/dark", true),
            ("*color*", "color", true),
            ("*color*", "app/Color", false),
            ("color", "app/color", false),
            ("app/*/host", "app/eu/db/host", true),
            ("app/*/host", "app/host", false),
            ("caf?", "café", true),
            ("caf??", "café", false),
            (r"a\*", "a*", true),
            (r"a\*", "ab", false),
            (r"a\\", r"a\", true),
            ("[ab]", "[ab]", true),
        ] {
            assert_eq!(is_match(pattern, key), expected, "{pattern} and {key}");
        }
        assert!(KeyPattern::parse(b"*\xff*").unwrap().matches(b"\x80\xff\0"));
    }

    fn match_by_backtracking(pattern: &[char], key: &[char]) -> bool {
        match pattern {
            [] => key.is_empty(),
            ['*', rest @ ..] => (0..=key.len()).any(|skip| match_by_backtracking(rest, &key[skip..])),
            [first, rest @ ..] => {
                key.first().is_some_and(|next| *first == '?' || first == next) && match_by_backtracking(rest, &key[1..])
            }
        }
    }

    fn list_words(letters: &[char], length_max: u32) -> Vec<Vec<char>> {
        let base = letters.len();
        let word = |length, number: usize| (0..length).map(|at| letters[number / base.pow(at) % base]).collect();
        (1..=length_max).flat_map(|length| (0..base.pow(length)).map(move |number| word(length, number))).collect()
    }

    #[test]
    fn all_short_patterns_agree_with_backtracking() {
        let keys = list_words(&['a', 'é', '€'], 4);
        for pattern in list_words(&['a', 'é', '*', '?'], 4) {
            let parsed = KeyPattern::parse(String::from_iter(&pattern).as_bytes()).unwrap();
            for key in &keys {
                let found = parsed.matches(String::from_iter(key).as_bytes());
                assert_eq!(found, match_by_backtracking(&pattern, key), "{pattern:?} and {key:?}");
            }
        }
    }

    #[test]
    fn longest_patterns_work_and_invalid_ones_are_refused() {
        let longest = "a".repeat(PATTERN_BYTES_MAX);
        assert!(is_match(&longest, &longest) && !is_match(&longest, &format!("{longest}a")));
        // Backtracking would never finish this one.
        assert!(!is_match(&format!("{}b", "*a".repeat(63)), &"a".repeat(4096)));
        for invalid in ["", r"a\", &format!("{longest}a")] {
            assert!(KeyPattern::parse(invalid.as_bytes()).is_err(), "{invalid}");
        }
    }
}
