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
    #[error(
        "a comma does not separate rules or roles in {0:?}: write one rule for each role, with semicolons between them. \
         If the comma is part of the value, write a `*` for it"
    )]
    Comma(String),
    #[error("{0:?} can never match, because a rule matches one scope: write one rule for each")]
    SeveralScopes(String),
    #[error("{0:?} can never match, because a token's `iss` must be the same as oidc-issuer")]
    OtherIssuer(String),
    #[error("the role in {0:?} can never exist: write ROLE or ROLE@NAMESPACE, in at most {max} bytes", max = limits::AUTH_NAME_BYTES_MAX)]
    ImpossibleRole(String),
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

fn check_can_match(rule: &str, claim: &str, value: &str, role: &str) -> Result<(), RulesError> {
    // A value may have commas, as an LDAP name does. But `a:x,sub=b` is the end of one rule and the start of another.
    let after_comma = value.split_once(':').and_then(|(_, rest)| rest.split_once(','));
    let error = if role.contains(',') || after_comma.is_some_and(|(_, next)| next.contains('=')) {
        RulesError::Comma
    } else if is_scope_claim(claim) && value.contains(' ') {
        RulesError::SeveralScopes
    } else if role.len() > limits::AUTH_NAME_BYTES_MAX || role.starts_with('@') || role.ends_with('@') {
        RulesError::ImpossibleRole
    } else {
        return Ok(());
    };
    Err(error(rule.to_owned()))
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
            check_can_match(rule, claim.trim(), value.trim(), role.trim())?;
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
            for matched in read_claim_values(claims, rule).iter().filter_map(|text| rule.value.capture_wildcard(text)) {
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

    /// # Errors
    /// If a rule asks for another issuer than the only one whose tokens are accepted.
    pub fn check_issuer(&self, issuer: &str) -> Result<(), RulesError> {
        match self.0.iter().find(|rule| rule.claim == "iss" && rule.value.capture_wildcard(issuer).is_none()) {
            Some(rule) => Err(RulesError::OtherIssuer(format!("iss={}", rule.value.fill_wildcard("*")))),
            None => Ok(()),
        }
    }
}

/// Whether the token says that nobody has checked a claim, as `email_verified` and `phone_number_verified` do. Entra ID
/// says that of an email address with `xms_edov`. Some providers send a string. Others send nothing, so the absence of
/// such a claim does not count.
pub(super) fn is_marked_unverified(claims: &Map<String, Value>, name: &str) -> bool {
    let is_false = |mark: &str| match find_claim(claims, mark) {
        Some(Value::Bool(is_verified)) => !is_verified,
        Some(Value::String(text)) => text.eq_ignore_ascii_case("false") || text == "0",
        _ => false,
    };
    is_false(&format!("{name}_verified")) || (name == "email" && is_false("xms_edov"))
}

/// Finds a claim. If no claim has that name, it is read as a path, such as `realm_access.roles`. The names in a path may
/// have dots themselves, as in `kubernetes.io.namespace`.
fn find_claim<'a>(claims: &'a Map<String, Value>, name: &str) -> Option<&'a Value> {
    let find_below = |(dot, _)| find_claim(claims.get(&name[..dot])?.as_object()?, &name[dot + 1..]);
    claims.get(name).or_else(|| name.rmatch_indices('.').find_map(find_below))
}

/// The standard defines scopes as a space-separated list.
fn is_scope_claim(name: &str) -> bool {
    matches!(name, "scope" | "scp")
}

/// Returns the values of a claim as text. Numbers and `false` count only for a rule that spells them out, because `*`
/// would also match a `0` or `false` that means "no".
fn read_claim_values(claims: &Map<String, Value>, rule: &Rule) -> Vec<String> {
    let (name, is_literal) = (rule.claim.as_str(), rule.value.suffix.is_none());
    let to_text = |value: &Value| match value {
        Value::String(text) => Some(text.clone()),
        Value::Bool(true) => Some(value.to_string()),
        Value::Number(_) | Value::Bool(false) if is_literal => Some(value.to_string()),
        _ => None,
    };
    match find_claim(claims, name) {
        Some(Value::String(text)) if is_scope_claim(name) => text.split(' ').map(str::to_owned).collect(),
        Some(Value::Array(values)) => values.iter().filter_map(to_text).collect(),
        value => value.and_then(to_text).into_iter().collect(),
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
    fn claims_may_have_dots_in_their_names_and_be_numbers() {
        let claims = json!({"kubernetes.io": {"namespace": "prod", "pod": {"name": "a"}}, "team": 7, "guest": false});
        let rules = "kubernetes.io.namespace=prod:a; kubernetes.io.pod.name=*:b; team=7:c; guest=false:d; guest=*:e";
        assert_eq!(apply_rules(rules, &claims), ["a", "b", "c", "d"]);
        assert!(apply_rules("email=*:a", &json!({"email": "ann@example.com", "xms_edov": false})).is_empty());
    }

    #[test]
    fn rules_that_can_never_match_are_rejected() {
        for wrong in ["groups=a:x,y", "groups=a:x, sub=*:y", "scope=read write:x", "sub=*:dev@", "sub=*:@team"] {
            assert!(wrong.parse::<Rules>().is_err(), "{wrong}");
        }
        let check = |rules: &str| rules.parse::<Rules>().unwrap().check_issuer("https://id.example").is_ok();
        assert_eq!(
            ["iss=https://id.example:a", "iss=*:a", "iss=https://id.example/:a"].map(check),
            [true, true, false]
        );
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
