//! Refuses new names of users and roles that people could mistake for existing ones.
//!
//! This runs before a proposal and never in apply, because Unicode's tables differ between releases.

use tenure_machine::View;
use tenure_model::Rejection;
use tenure_model::auth::qualified_names::SEPARATOR;
use tenure_model::log::AuthCommand;
use unicode_normalization::UnicodeNormalization as _;
use unicode_security::GeneralSecurityProfile as _;
use unicode_security::general_security_profile::IdentifierType;

pub(super) fn check_new_names(view: &View, command: &AuthCommand) -> Result<(), Rejection> {
    let changes = command.list_changes();
    for change in changes {
        match change {
            AuthCommand::UserAdd { name, .. } => check_not_confusable("user", name, view.list_user_names())?,
            AuthCommand::RoleAdd { name } => {
                // A role may be renamed to a corrected spelling.
                let renamed = changes.iter().find_map(|change| {
                    if let AuthCommand::RoleDelete { name } = change { Some(&**name) } else { None }
                });
                check_not_confusable("role", name, view.list_role_names().filter(|role| Some(*role) != renamed))?;
            }
            _ => {}
        }
    }
    Ok(())
}

fn check_not_confusable<'a>(kind: &str, name: &str, existing: impl Iterator<Item = &'a str>) -> Result<(), Rejection> {
    let similar: Vec<&str> = existing.filter(|other| are_confusable(name, other)).collect();
    let problem = match similar.first() {
        // An exact duplicate is handled at apply time.
        _ if similar.contains(&name) => return Ok(()),
        _ if name.contains(SEPARATOR) => "a name cannot contain a NUL character: remove it".to_owned(),
        Some(other) => format!(
            "\"{}\" looks like the existing {kind} \"{}\": choose a name that people can tell apart",
            name.escape_default(),
            other.escape_default()
        ),
        None => return Ok(()),
    };
    Err(Rejection::invalid("name", problem))
}

fn are_confusable(a: &str, b: &str) -> bool {
    if a.bytes().chain(b.bytes()).all(|byte| byte.is_ascii_graphic()) {
        return a == b;
    }
    let (a, b) = (normalize_visible_text(a), normalize_visible_text(b));
    // Unicode also counts `1` and `l`, or `rn` and `m`, as confusable. Plain names with those stay allowed.
    a == b || !(a.is_ascii() && b.is_ascii()) && unicode_security::skeleton(&a).eq(unicode_security::skeleton(&b))
}

fn normalize_visible_text(name: &str) -> String {
    let is_invisible = |c: char| {
        (c.is_control() && !c.is_whitespace())
            || matches!(c, '\u{200c}' | '\u{200d}')
            || c.identifier_type() == Some(IdentifierType::Default_Ignorable)
    };
    let visible: String = name.chars().filter(|c| !is_invisible(*c)).nfkc().collect();
    visible.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::are_confusable;

    #[test]
    fn names_are_alike_if_they_look_the_same() {
        for other in [
            "ann ",
            " ann",
            "ann\r",
            "\u{feff}ann",
            "an\u{200b}n",
            "an\u{200d}n",
            "ann\u{a0}",
            "\u{430}nn",
            "\u{ff41}nn",
        ] {
            assert!(are_confusable("ann", other), "{other:?}");
        }
        assert!(are_confusable("Zo\u{eb}", "Zoe\u{308}"));
        for (a, b) in [("bob", "Bob"), ("Zoe", "Zoë"), ("user1", "userl"), ("a b", "ab"), ("Zoë", "zoë")] {
            assert!(!are_confusable(a, b), "{a} {b}");
        }
    }
}
