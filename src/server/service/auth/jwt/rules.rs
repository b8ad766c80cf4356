//! Maps the claims of an identity provider's token to roles.

use serde_json::{Map, Value};
use std::str::FromStr;
use tenure_model::auth::qualified_names::{SEPARATOR, qualify_name};
use tenure_model::{ROOT, limits};
use thiserror::Error;

/// A list of rules, such as `groups=platform:root; groups=tenure-*:*; sub=*:reader`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rules(Vec<Rule>);

#[derive(Debug, Clone, PartialEq, Eq)]
struct Rule {
    claim: String,
    value: Pattern,
    /// The role as it is written. `ROLE@NAMESPACE` has a second entry, for the role in that namespace.
    roles: Vec<Pattern>,
}

/// Text with one `*` at most.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Pattern {
    prefix: String,
    suffix: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RulesError {
    #[error("a rule must have the form CLAIM=VALUE:ROLE, not {0:?}")]
    Form(String),
    #[error("{0:?} has more than one `*`")]
    Stars(String),
    #[error("the role in {0:?} contains a `*`, so the value must contain one too")]
    NothingToStandFor(String),
}

impl Pattern {
    fn parse(text: &str) -> Result<Self, RulesError> {
        let (before, after) = match text.split_once('*') {
            Some((_, after)) if after.contains('*') => return Err(RulesError::Stars(text.to_owned())),
            Some((before, after)) => (before, Some(after.to_owned())),
            None => (text, None),
        };
        Ok(Self { prefix: before.to_owned(), suffix: after })
    }

    /// Returns the text that the `*` matches, which is empty if there is no `*`. Returns `None` if `text` does not
    /// match.
    fn capture_wildcard<'a>(&self, text: &'a str) -> Option<&'a str> {
        match &self.suffix {
            None => (text == self.prefix).then_some(""),
            Some(after) => text.strip_prefix(&*self.prefix)?.strip_suffix(&**after),
        }
    }

    /// Fills in the `*` of a role. A claim's text can neither make that `root` nor add a namespace to it.
    fn build_role_name(&self, matched: &str) -> Option<String> {
        let role = self.fill_wildcard(matched);
        let is_literal = self.suffix.is_none() || self.prefix.contains(SEPARATOR);
        let is_safe = !matched.contains(SEPARATOR) && (is_literal || role.split(SEPARATOR).next() != Some(ROOT));
        (is_safe && (1..=limits::AUTH_NAME_BYTES_MAX).contains(&role.len())).then_some(role)
    }

    fn fill_wildcard(&self, matched: &str) -> String {
        self.suffix.as_ref().map_or_else(|| self.prefix.clone(), |after| format!("{}{matched}{after}", self.prefix))
    }
}

impl FromStr for Rules {
    type Err = RulesError;

    fn from_str(text: &str) -> Result<Self, RulesError> {
        let rules = text.split([';', '\n']).map(str::trim).filter(|rule| !rule.is_empty());
        let parsed = rules.map(|rule| {
            // Values may be LDAP names, such as `CN=platform,OU=groups`.
            let parts = rule.split_once('=').and_then(|(claim, rest)| Some((claim, rest.rsplit_once(':')?)));
            let Some((claim, (value, role))) = parts.filter(|(claim, (value, role))| {
                !claim.trim().is_empty() && !value.trim().is_empty() && !role.trim().is_empty()
            }) else {
                return Err(RulesError::Form(rule.to_owned()));
            };
            let in_namespace = role.trim().rsplit_once('@').map(|(role, namespace)| qualify_name(role, namespace));
            let (value, role) = (Pattern::parse(value.trim())?, Pattern::parse(role.trim())?);
            if role.suffix.is_some() && value.suffix.is_none() {
                return Err(RulesError::NothingToStandFor(rule.to_owned()));
            }
            let roles = [role].into_iter().chain(in_namespace.as_deref().map(Pattern::parse).transpose()?).collect();
            Ok(Rule { claim: claim.trim().to_owned(), value, roles })
        });
        parsed.collect::<Result<_, _>>().map(Self)
    }
}

impl Rules {
    /// Returns the roles for these claims, sorted and deduplicated. `root` is granted only by a rule that spells it
    /// out, never through a `*`.
    pub(super) fn map_to_roles(&self, claims: &Map<String, Value>) -> Vec<String> {
        let mut roles = Vec::new();
        for rule in self.0.iter().filter(|rule| !is_marked_unverified(claims, &rule.claim)) {
            for matched in
                read_claim_values(claims, &rule.claim).into_iter().filter_map(|text| rule.value.capture_wildcard(text))
            {
                roles.extend(rule.roles.iter().filter_map(|role| role.build_role_name(matched)));
            }
        }
        roles.sort();
        roles.dedup();
        roles
    }

    /// Lists the claims that grant a role, as `CLAIM=VALUE`.
    pub(in crate::auth) fn list_claims_for(&self, role: &str) -> Vec<String> {
        let describe = |rule: &Rule| {
            let pattern = rule.roles.iter().find(|pattern| {
                pattern.capture_wildcard(role).and_then(|matched| pattern.build_role_name(matched)).is_some()
            })?;
            let matched = if pattern.suffix.is_some() { pattern.capture_wildcard(role)? } else { "*" };
            Some(format!("{}={}", rule.claim, rule.value.fill_wildcard(matched)))
        };
        self.0.iter().filter_map(describe).collect()
    }

    /// Whether rules or roles seem to be separated by commas. A value may contain commas, so this is not an error.
    pub fn has_stray_comma(&self) -> bool {
        self.0.iter().any(|Rule { value, roles, .. }| {
            let value = value.fill_wildcard("*");
            let next_rule = value.split_once(':').and_then(|(_, rest)| rest.split_once(','));
            next_rule.is_some_and(|(_, rule)| rule.contains('='))
                || roles.iter().any(|role| role.fill_wildcard("").contains(','))
        })
    }
}

/// Whether the token says that nobody has checked a claim, as `email_verified` and `phone_number_verified` do. Some
/// providers send that as a string. Others never send it, so its absence does not count.
pub(super) fn is_marked_unverified(claims: &Map<String, Value>, name: &str) -> bool {
    match find_claim(claims, &format!("{name}_verified")) {
        Some(Value::Bool(is_verified)) => !is_verified,
        Some(Value::String(text)) => text.eq_ignore_ascii_case("false"),
        _ => false,
    }
}

/// Finds a claim. If no claim has that name, it is read as a path, such as `realm_access.roles`.
fn find_claim<'a>(claims: &'a Map<String, Value>, name: &str) -> Option<&'a Value> {
    let by_way = || {
        let mut parts = name.split('.');
        let first = claims.get(parts.next()?)?;
        parts.try_fold(first, |found, part| found.get(part))
    };
    claims.get(name).or_else(by_way)
}

/// Returns the string values of a claim.
fn read_claim_values<'a>(claims: &'a Map<String, Value>, name: &str) -> Vec<&'a str> {
    match find_claim(claims, name) {
        // The standard defines scopes as a space-separated list.
        Some(Value::String(text)) if matches!(name, "scope" | "scp") => text.split(' ').collect(),
        Some(Value::String(text)) => vec![text],
        Some(Value::Array(texts)) => texts.iter().filter_map(Value::as_str).collect(),
        Some(Value::Bool(true)) => vec!["true"],
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn apply_rules(rules: &str, claims: &Value) -> Vec<String> {
        rules.parse::<Rules>().unwrap().map_to_roles(claims.as_object().unwrap())
    }

    #[test]
    fn rules_map_claims_to_roles() {
        let claims = json!({
            "sub": "1", "groups": ["platform", "tenure-app", "tenure-", "tenure-root", "CN=ops,OU=groups", 7],
            "realm_access": {"roles": ["admin"]}, "https://example.com/team": "a:b", "scope": "openid read",
        });
        assert_eq!(apply_rules("groups=platform:root", &claims), ["root"]);
        assert_eq!(
            apply_rules(" groups = tenure-*:*-writer ;\n sub=*:reader;", &claims),
            ["-writer", "app-writer", "reader", "root-writer"]
        );
        assert_eq!(
            apply_rules("groups=tenure-*:*", &claims),
            ["app"],
            "root is not given by what somebody else is called"
        );
        assert_eq!(apply_rules("groups=CN=ops,OU=groups:operator", &claims), ["operator"]);
        assert_eq!(apply_rules("realm_access.roles=admin:root; realm_access.roles=admin:root", &claims), ["root"]);
        assert_eq!(apply_rules("https://example.com/team=a:b:x; scope=read:y", &claims), ["x", "y"]);
        assert!(
            apply_rules("groups=plat:a; nothing=*:b; sub.x=*:c; groups.x=*:d; realm_access=*:e", &claims).is_empty()
        );
        assert!(apply_rules("", &claims).is_empty());
    }

    #[test]
    fn rule_does_not_match_a_claim_that_is_marked_unverified() {
        let rules = "email=*@example.com:a; phone_number=+1*:b; user.email=*:c; https://example.com/email=*:d; sub=*:e";
        let claims_with = |verified: Value| {
            json!({
                "sub": "1", "email": "ann@example.com", "email_verified": verified,
                "phone_number": "+1555", "phone_number_verified": verified,
                "user": {"email": "ann@example.com", "email_verified": verified},
                "https://example.com/email": "ann@example.com", "https://example.com/email_verified": verified,
            })
        };
        for verified in [json!(false), json!("false"), json!("False")] {
            assert_eq!(apply_rules(rules, &claims_with(verified)), ["e"]);
        }
        for verified in [json!(true), json!("true"), Value::Null] {
            assert_eq!(apply_rules(rules, &claims_with(verified)), ["a", "b", "c", "d", "e"]);
        }
        let claims = json!({"email": "ann@example.com", "phone_number": "+1555", "phone_number_verified": false});
        assert_eq!(apply_rules(rules, &claims), ["a"], "a missing mark is not a false one");
    }

    #[test]
    fn malformed_rules_are_rejected() {
        for wrong in ["groups", "groups=x", "=x:y", "groups=:y", "groups=x:", "a=*b*:x", "a=b:*", "a=b:x; c"] {
            assert!(wrong.parse::<Rules>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn claim_value_cannot_inject_a_namespace_or_the_root_role() {
        let rules: Rules = "groups=any-*:*; groups=b-*:*@team-b; groups=own-*:root@*".parse().unwrap();
        let given = |group: &str| {
            let roles = rules.map_to_roles(serde_json::json!({"groups": [group]}).as_object().unwrap());
            roles.into_iter().find(|role| role.contains(SEPARATOR))
        };
        assert_eq!(given("b-dev"), Some(qualify_name("dev", "team-b")));
        assert_eq!(given("own-team-c"), Some(qualify_name("root", "team-c")));
        for group in ["any-root@team-b", "any-dev\0team-b", "b-root"] {
            assert_eq!(given(group), None, "{group}");
        }
        assert_eq!(rules.list_claims_for(&qualify_name("root", "team-b")), ["groups=own-team-b"]);
        assert_eq!(rules.list_claims_for("dev"), ["groups=any-dev"]);
        assert!(rules.list_claims_for("root").is_empty());
    }
}
