//! Reads TOML, keeping the digits of numbers as they were written.

use super::line_numbers::LineIndex;
use tenure_schema::literals::to_json_literal;
use tenure_schema::toml_document::parse_toml;
use tenure_schema::tree::{Member, Tree};
use toml::de::{DeTable, DeValue};

pub(super) fn parse_tree(text: &str) -> Result<Tree, String> {
    Ok(table_to_tree(&LineIndex::new(text), parse_toml(text)?.get_ref()))
}

fn table_to_tree(source: &LineIndex<'_>, table: &DeTable<'_>) -> Tree {
    let member = |(name, value): (&toml::Spanned<toml::de::DeString<'_>>, &toml::Spanned<DeValue<'_>>)| {
        let line = source.line_at_offset(name.span().start);
        Member { name: name.get_ref().as_bytes().to_vec(), line, value: value_to_tree(source, value.get_ref()) }
    };
    Tree::Map(table.iter().map(member).collect())
}

fn value_to_tree(source: &LineIndex<'_>, value: &DeValue<'_>) -> Tree {
    match value {
        DeValue::String(text) => Tree::from_text(text),
        DeValue::Integer(number) if number.radix() == 10 => number_to_tree(number.as_str()),
        // Convert hexadecimal and other bases to decimal.
        DeValue::Integer(number) => match i64::from_str_radix(number.as_str(), number.radix()) {
            Ok(number) => Tree::Literal(number.to_string()),
            Err(_) => Tree::from_text(&number.to_string()),
        },
        DeValue::Float(number) => number_to_tree(number.as_str()),
        DeValue::Boolean(flag) => Tree::Literal(flag.to_string()),
        DeValue::Datetime(time) => Tree::from_text(&time.to_string()),
        DeValue::Array(items) => Tree::List(items.iter().map(|item| value_to_tree(source, item.get_ref())).collect()),
        DeValue::Table(table) => table_to_tree(source, table),
    }
}

/// Returns a number as a literal if JSON can express it, or else as text, like `inf`.
fn number_to_tree(number: &str) -> Tree {
    if to_json_literal(number).is_some() { Tree::Literal(number.to_owned()) } else { Tree::from_text(number) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_toml_value_type_is_converted() {
        let text = "a = 0x1F\nb = inf\nc = 1979-05-27T07:32:00Z\nd = 1_000\n[[e]]\nx = 1\n[[e]]\nx = 2\n";
        let pairs = super::super::tree::flatten(parse_tree(text).unwrap(), 1, "/").unwrap().pairs;
        let found: Vec<(&[u8], &[u8])> = pairs.iter().map(|pair| (&pair.key[..], &pair.value[..])).collect();
        let expected: [(&[u8], &[u8]); 5] = [
            (b"a", b"31"),
            (b"b", b"inf"),
            (b"c", b"1979-05-27T07:32:00Z"),
            (b"d", b"1000"),
            (b"e", br#"[{"x":1},{"x":2}]"#),
        ];
        assert_eq!(found, expected);
        assert!(parse_tree("a = \nb = 1").unwrap_err().contains("line 1"));
    }

    #[test]
    fn dotted_keys_count_towards_the_depth() {
        let level = format!("{{{}b=", "b.".repeat(70));
        let error = parse_tree(&format!("\na={}1{}", level.repeat(70), "}".repeat(70))).unwrap_err();
        assert_eq!(error, "line 2: the nesting exceeds the limit of 128 levels; flatten it");
    }
}
