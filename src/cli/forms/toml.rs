//! Reads TOML, keeping the digits of numbers as they were written.

use super::source::Source;
use super::tree::{Member, Tree, is_literal};
use toml::de::{DeTable, DeValue};

pub(super) fn tree(text: &str) -> Result<Tree, String> {
    let table = DeTable::parse(text).map_err(|error| error.to_string().trim_end().to_owned())?;
    Ok(members(&Source::new(text), table.get_ref()))
}

fn members(source: &Source<'_>, table: &DeTable<'_>) -> Tree {
    let member = |(name, value): (&toml::Spanned<toml::de::DeString<'_>>, &toml::Spanned<DeValue<'_>>)| {
        let line = source.line_at(name.span().start);
        Member { name: name.get_ref().as_bytes().to_vec(), line, value: grown(source, value.get_ref()) }
    };
    Tree::Map(table.iter().map(member).collect())
}

fn grown(source: &Source<'_>, value: &DeValue<'_>) -> Tree {
    match value {
        DeValue::String(text) => Tree::text(text),
        DeValue::Integer(number) if number.radix() == 10 => literal(number.as_str()),
        // Convert hexadecimal and other bases to decimal.
        DeValue::Integer(number) => match i64::from_str_radix(number.as_str(), number.radix()) {
            Ok(number) => Tree::Literal(number.to_string()),
            Err(_) => Tree::text(&number.to_string()),
        },
        DeValue::Float(number) => literal(number.as_str()),
        DeValue::Boolean(flag) => Tree::Literal(flag.to_string()),
        DeValue::Datetime(time) => Tree::text(&time.to_string()),
        DeValue::Array(items) => Tree::List(items.iter().map(|item| grown(source, item.get_ref())).collect()),
        DeValue::Table(table) => members(source, table),
    }
}

/// Returns a number as a literal if it is valid JSON, or else as text. `inf` and `+1` are numbers only in TOML.
fn literal(number: &str) -> Tree {
    if is_literal(number) { Tree::Literal(number.to_owned()) } else { Tree::text(number) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_value() {
        let text = "a = 0x1F\nb = inf\nc = 1979-05-27T07:32:00Z\nd = 1_000\n[[e]]\nx = 1\n[[e]]\nx = 2\n";
        let pairs = tree(text).unwrap().flattened("/").unwrap().pairs;
        let found: Vec<(&[u8], &[u8])> = pairs.iter().map(|pair| (&pair.key[..], &pair.value[..])).collect();
        let expected: [(&[u8], &[u8]); 5] = [
            (b"a", b"31"),
            (b"b", b"inf"),
            (b"c", b"1979-05-27T07:32:00Z"),
            (b"d", b"1000"),
            (b"e", br#"[{"x":1},{"x":2}]"#),
        ];
        assert_eq!(found, expected);
        assert!(tree("a = \nb = 1").unwrap_err().contains("line 1"));
    }
}
