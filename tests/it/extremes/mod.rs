//! No duration, size, count or time that a user can type may cause a panic. It either works or is refused.
//!
//! The tests find what to try in the help texts (`flags`), in the table of settings (`settings`) and in openapi.yaml
//! (`requests`), so they cover a new flag, setting or field without being told. They rely on the overflow checks of a
//! debug build.

mod flags;
mod requests;
mod settings;

use crate::support::Node;

const I64_MAX: &str = "9223372036854775807";
const U64_MAX: &str = "18446744073709551615";

/// What is expected where a flag or a setting has a value of this name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Quantity {
    Duration,
    Time,
    Number,
}

/// The names of values that are not quantities. Names that end in `,…` are lists, and count as well.
const TEXT_NAMES: &str = "ACTION ADDRESS CERTIFICATE CLAIM CLUSTER CODE COLOR COMMAND CONTEXT DESTINATION DIR DIR|URL \
    DOMAIN FILE FILE|- FILE|DIR FILE|stderr FORM HOST:PORT HOW ID JSON JSON|-|@FILE KEY KEY=VALUE KEYS KEY|DIR/ LEVEL \
    MEMBER MODE NAME NAME/INSTANCE NAMESPACE NAME[:PASSWORD] NEW_NAME OLD ORDER PATTERN PEER_URL PORT PREFIX \
    PREFIX/|KEY REASON ROLES RULES SCHEMA SCOPES SHELL SOURCE TEMPLATE TEXT TO TOKEN TYPE URL USER VALUE \
    VALUE|-|@FILE WHAT WHEN";

impl Quantity {
    /// Returns `None` for text. A name that is in neither list is an error, so that no new quantity is overlooked.
    fn from_value_name(name: &str) -> Result<Option<Self>, String> {
        match name {
            "DURATION" | "EVERY" | "TTL" | "MIN..MAX" | "auto|AGE|COUNT|off" => Ok(Some(Self::Duration)),
            "TIME" | "REVISION|TIME" => Ok(Some(Self::Time)),
            "BY" | "BYTES" | "COUNT" | "ENTRIES" | "GROUP" | "INITIAL" | "MAX" | "MIN" | "N" | "NUMBER" | "OPS"
            | "PERCENT" | "REVISION" | "REVISION|PREFIX" | "SEED" | "SIZE" => Ok(Some(Self::Number)),
            _ if name.ends_with(",…") || TEXT_NAMES.split(' ').any(|text| text == name) => Ok(None),
            // A choice of words, such as `true|false`.
            _ if name.contains('|') && !name.contains(char::is_uppercase) => Ok(None),
            _ => Err(format!("add the value name {name} to `Quantity::from_value_name` or to `TEXT_NAMES`")),
        }
    }

    fn extremes(self) -> &'static [&'static str] {
        match self {
            Self::Duration => &["0", U64_MAX, "18446744073709551615s"],
            Self::Time => &["0", I64_MAX, U64_MAX, "18446744073709551615s", "9999-12-30T00:00Z", "9999-12-31"],
            Self::Number => &["0", I64_MAX, U64_MAX],
        }
    }
}

/// Returns the lines of a table in this directory, without comments and empty lines.
fn read_table(name: &str) -> Vec<String> {
    let text = std::fs::read_to_string(format!("{}/tests/it/extremes/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(str::to_owned).collect()
}

/// Returns the first panic in this output, with its message.
fn find_panic(output: &str) -> Option<String> {
    let from = output.find("panicked at").or_else(|| output.find("memory allocation of"))?;
    Some(output[from..].lines().take(2).collect::<Vec<_>>().join(" "))
}

fn find_server_panic(node: &Node) -> Option<String> {
    find_panic(&node.log().join("\n"))
}

#[track_caller]
fn assert_no_failures(failures: &[String]) {
    assert!(failures.is_empty(), "\n{}", failures.join("\n"));
}
