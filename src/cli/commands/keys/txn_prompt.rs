//! `txn --interactive`: asks etcdctl's three questions and converts the answers into the API's JSON.

use crate::client::bytes_to_json_field;
use serde_json::{Value, json};
use std::io::{BufRead, Write};
use tenure_shell::exit::CliError;

/// Reads compares, then operations for success and for failure; an empty line ends each part.
pub(super) fn read_interactive_txn(
    input: &mut dyn BufRead,
    prompts: &mut dyn Write,
    asks: bool,
) -> Result<Value, CliError> {
    let mut part = |question: &str, parse: fn(&str) -> Result<Value, String>| -> Result<Vec<Value>, CliError> {
        let mut values = Vec::new();
        if asks {
            writeln!(prompts, "{question}").map_err(|error| CliError::io("stderr", &error))?;
        }
        loop {
            let mut line = String::new();
            let read = input.read_line(&mut line).map_err(|error| CliError::io("standard input", &error))?;
            if read == 0 || line.trim().is_empty() {
                return Ok(values);
            }
            values
                .push(parse(line.trim()).map_err(|problem| CliError::Usage(format!("{:?}: {problem}", line.trim())))?);
        }
    };
    let compares = part(
        "Conditions, such as value(\"k\") = \"v\" or mod(\"k\") > \"3\" (end with an empty line):",
        parse_compare,
    )?;
    let success = part("Operations to run if all conditions are met (get, put, del):", parse_operation)?;
    let failure = part("Operations to run otherwise (get, put, del):", parse_operation)?;
    Ok(match failure.is_empty() {
        true => json!({ "if": compares, "then": success }),
        false => json!({ "if": compares, "then": success, "else": failure }),
    })
}

/// Parses `TARGET("KEY") OP "OPERAND"`, with etcdctl's targets.
fn parse_compare(line: &str) -> Result<Value, String> {
    const EXPECTED: &str =
        "expected TARGET(\"KEY\") OP \"VALUE\" with target value, mod, create or version and =, !=, < or >";
    let (target, rest) = line.split_once('(').ok_or(EXPECTED)?;
    let (key, rest) = split_first_word(rest.trim_start(), Place::Condition).ok_or(EXPECTED)?;
    let rest = rest.trim_start().strip_prefix(')').ok_or(EXPECTED)?.trim_start();
    let operator = ["!=", "=", "<", ">"].into_iter().find(|operator| rest.starts_with(operator)).ok_or(EXPECTED)?;
    let (operand, rest) = split_first_word(rest[operator.len()..].trim_start(), Place::Condition).ok_or(EXPECTED)?;
    if !rest.trim().is_empty() {
        return Err(EXPECTED.to_owned());
    }
    let relation = match operator {
        "=" => "eq",
        "!=" => "ne",
        "<" => "lt",
        _ => "gt",
    };
    let text = String::from_utf8_lossy(&operand);
    let number = || text.parse::<i64>().map(Value::from).map_err(|_| format!("{text:?} is not a number"));
    let (member, operand) = match target.trim() {
        "value" | "val" => {
            let (member, text) = bytes_to_json_field("value", &operand);
            (member, text.into())
        }
        "mod" | "modified" => ("revision".to_owned(), number()?),
        "create" | "c" => ("create_revision".to_owned(), number()?),
        "version" | "ver" => ("version".to_owned(), number()?),
        _ => return Err(EXPECTED.to_owned()),
    };
    let mut compare = to_json_object(&[("key", &key)]);
    compare[member] = json!({ relation: operand });
    Ok(compare)
}

fn to_json_object(fields: &[(&str, &[u8])]) -> Value {
    fields.iter().map(|(name, bytes)| bytes_to_json_field(name, bytes)).collect()
}

/// Parses `put KEY VALUE`, `get KEY [--prefix]` or `del KEY [--prefix]`.
fn parse_operation(line: &str) -> Result<Value, String> {
    let mut words = Vec::new();
    let mut rest = line.trim();
    while !rest.is_empty() {
        let (next, after) = split_first_word(rest, Place::Operation)
            .ok_or("a quotation mark is not closed, or an escape is not valid")?;
        words.push(next);
        rest = after.trim_ascii_start();
    }
    let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
    let (operation, fields) = match words[..] {
        [b"put", key, value] => ("put", vec![("key", key), ("value", value)]),
        [b"get", key] => ("get", vec![("key", key)]),
        [b"del", key] => ("delete", vec![("key", key)]),
        [b"get", prefix, b"--prefix"] | [b"get", b"--prefix", prefix] => ("list", vec![("prefix", prefix)]),
        [b"del", prefix, b"--prefix"] | [b"del", b"--prefix", prefix] => ("delete", vec![("prefix", prefix)]),
        _ => return Err("expected put KEY VALUE, get KEY [--prefix] or del KEY [--prefix]".to_owned()),
    };
    Ok(json!({ operation: to_json_object(&fields) }))
}

#[derive(Clone, Copy, PartialEq)]
enum Place {
    Condition,
    Operation,
}

/// Returns the first word and the rest of the text. Double quotes enclose Go's escapes, and single quotes none. In a
/// condition, backquotes work like single ones, and a bare word also ends at `)`.
fn split_first_word(text: &str, place: Place) -> Option<(Vec<u8>, &str)> {
    let (word, rest) = match text.chars().next()? {
        '"' => return unescape_until_quote(&text[1..]),
        '\'' => text[1..].split_once('\'')?,
        '`' if place == Place::Condition => text[1..].split_once('`')?,
        _ => {
            let end = text.find(|c: char| c.is_ascii_whitespace() || (c == ')' && place == Place::Condition));
            Some(text.split_at(end.unwrap_or(text.len()))).filter(|(word, _)| !word.is_empty())?
        }
    };
    Some((word.into(), rest))
}

fn unescape_until_quote(mut rest: &str) -> Option<(Vec<u8>, &str)> {
    let mut word = Vec::new();
    loop {
        let (plain, special) = rest.split_at(rest.find(['"', '\\'])?);
        word.extend(plain.as_bytes());
        let Some(escape) = special.strip_prefix('\\') else { return Some((word, &special[1..])) };
        let read_number = |start: usize, end: usize, base| {
            let digits = escape.get(start..end).filter(|digits| !digits.starts_with('+'))?;
            u32::from_str_radix(digits, base).ok()
        };
        let to_byte = |number: u32| Some(vec![u8::try_from(number).ok()?]);
        let to_text = |number| Some(char::from_u32(number)?.to_string().into_bytes());
        let (bytes, length) = match escape.chars().next()? {
            'x' => (read_number(1, 3, 16).and_then(to_byte)?, 3),
            '0'..='7' => (read_number(0, 3, 8).and_then(to_byte)?, 3),
            'u' => (read_number(1, 5, 16).and_then(to_text)?, 5),
            'U' => (read_number(1, 9, 16).and_then(to_text)?, 9),
            // etcdctl refuses an escape that it does not know.
            other => {
                let control = "abfnrtv".find(other).map(|at| vec![b"\x07\x08\x0c\n\r\t\x0b"[at]]);
                (control.unwrap_or_else(|| other.to_string().into_bytes()), other.len_utf8())
            }
        };
        word.extend(bytes);
        rest = &escape[length..];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn etcdctl_example_txn_is_parsed() {
        let typed = "mod(\"key1\") > \"0\"\nvalue(\"k 2\") = \"it's \\\"x\\\"\"\n\nput key1 \"overwritten key1\"\nget a --prefix\n\nput key1 \"created-key1\"\ndel key2\n";
        let txn = read_interactive_txn(&mut typed.as_bytes(), &mut Vec::new(), false).unwrap();
        assert_eq!(
            txn,
            json!({
                "if": [{"key": "key1", "revision": {"gt": 0}}, {"key": "k 2", "value": {"eq": "it's \"x\""}}],
                "then": [{"put": {"key": "key1", "value": "overwritten key1"}}, {"list": {"prefix": "a"}}],
                "else": [{"put": {"key": "key1", "value": "created-key1"}}, {"delete": {"key": "key2"}}],
            })
        );
    }

    /// `tests/interop/etcd/txn_lines.py` compares many more lines with etcdctl itself.
    #[test]
    fn words_are_unquoted_as_etcdctl_does() {
        for (typed, stored) in [
            (r#"'{"a": "\n"}'"#, json!({ "key": "k", "value": r#"{"a": "\n"}"# })),
            (r#""caf\u00e9\r\101\x41\$""#, json!({ "key": "k", "value": "café\rAA$" })),
            (r#""\xff""#, json!({ "key": "k", "value_base64": "/w==" })),
            ("f(x)`'\u{a0}y", json!({ "key": "k", "value": "f(x)`'\u{a0}y" })),
        ] {
            assert_eq!(parse_operation(&format!("put k {typed}")).unwrap()["put"], stored, "{typed}");
        }
    }

    #[test]
    fn prompts_are_printed_only_when_interactive() {
        let mut prompts = Vec::new();
        read_interactive_txn(&mut &b"\n\n\n"[..], &mut prompts, true).unwrap();
        assert_eq!(prompts.iter().filter(|byte| **byte == b'\n').count(), 3);
        let mut prompts = Vec::new();
        read_interactive_txn(&mut &b""[..], &mut prompts, false).unwrap();
        assert!(prompts.is_empty());
    }

    #[test]
    fn invalid_input_is_a_usage_error() {
        for typed in
            ["mod(k) ~ 1", "mod(k) = x", "size(k) = 1", "mod k = 1", "value(\"k) = \"v\"", "value(k) = v extra"]
        {
            let error = read_interactive_txn(&mut typed.as_bytes(), &mut Vec::new(), false).unwrap_err();
            assert_eq!(error.exit_code(), 2, "{typed}");
        }
        for typed in ["\nput k", "\nfly k", "\nput k \"v"] {
            assert!(read_interactive_txn(&mut typed.as_bytes(), &mut Vec::new(), false).is_err(), "{typed}");
        }
        assert_eq!(parse_compare("version(k) != 3").unwrap(), json!({"key": "k", "version": {"ne": 3}}));
    }
}
