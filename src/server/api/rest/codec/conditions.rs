//! Conditional requests. An ETag is a mod revision in quotes. A condition on a write becomes a compare in the write's
//! transaction, so it is checked atomically with the write.

use crate::call::Call;
use crate::errors::problem::Problem;
use bytes::Bytes;
use hyper::header::{HeaderName, HeaderValue, IF_MATCH, IF_NONE_MATCH};
use tenure_model::{Compare, CompareOp, CompareTarget, KeyRange, KeyValue, Revision};

/// The tags of `If-Match` or `If-None-Match` that could match an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ETagList {
    Any,
    /// The listed tags that are revisions. Weak tags count too, because responses for the same revision differ only in
    /// the remaining TTL.
    Revisions(Vec<Revision>),
}

impl ETagList {
    /// Returns true if one of the tags matches this entry. Used for reads.
    pub(crate) fn matches_entry(&self, kv: &KeyValue) -> bool {
        match self {
            Self::Any => true,
            Self::Revisions(revisions) => revisions.contains(&kv.mod_revision),
        }
    }
}

pub(crate) fn strong_etag(revision: Revision) -> HeaderValue {
    to_header_value(format!("\"{revision}\""))
}

/// Returns a weak ETag, for a response that can vary while the entry stays the same.
pub(crate) fn weak_etag(revision: Revision) -> HeaderValue {
    to_header_value(format!("W/\"{revision}\""))
}

fn to_header_value(text: String) -> HeaderValue {
    HeaderValue::try_from(text).unwrap_or(HeaderValue::from_static("\"\""))
}

/// Parses a list of tags leniently. A tag that is not ours matches nothing (curl first sends `""`).
fn parse_etags(text: &str) -> ETagList {
    if text.trim() == "*" {
        return ETagList::Any;
    }
    let tag = |part: &str| {
        let part = part.trim();
        let digits = part.strip_prefix("W/").unwrap_or(part).strip_prefix('"')?.strip_suffix('"')?;
        digits.parse().ok().filter(|_| digits.bytes().all(|byte| byte.is_ascii_digit()))
    };
    ETagList::Revisions(text.split(',').filter_map(tag).collect())
}

/// Whether a list of tags is `*`, or has a revision.
pub(crate) fn may_match_an_entry(text: &str) -> bool {
    parse_etags(text) != ETagList::Revisions(Vec::new())
}

/// Parses `If-Match` or `If-None-Match` for a read.
pub(crate) fn parse_etag_header(call: &Call, name: &HeaderName) -> Result<Option<ETagList>, Problem> {
    Ok(call.joined_header(name)?.map(|text| parse_etags(&text)))
}

/// A write's preconditions, with their original text for error messages.
#[derive(Debug, Default)]
pub(crate) struct Conditions {
    pub(crate) compares: Vec<Compare>,
    descriptions: Vec<String>,
}

impl Conditions {
    /// Builds the conditions from `If-Match`, `If-None-Match` and `cas`. All that are given must hold.
    pub(crate) fn from_write_request(call: &Call, cas: Option<Revision>, key: &Bytes) -> Result<Self, Problem> {
        let mut conditions = Self::default();
        if let Some(text) = call.joined_header(&IF_MATCH)? {
            let asked = format!("If-Match: {text}");
            match parse_single_etag(&IF_MATCH, &text)? {
                None => conditions.add_compare(key, CompareOp::Greater, CompareTarget::Version(0), asked),
                Some(revision) => {
                    conditions.add_compare(key, CompareOp::Equal, CompareTarget::ModRevision(revision), asked)
                }
            }
        }
        if let Some(text) = call.joined_header(&IF_NONE_MATCH)? {
            let wanted = parse_single_etag(&IF_NONE_MATCH, &text)?;
            let text = format!("If-None-Match: {text}");
            match wanted {
                None => conditions.require_key_absent(key, text),
                Some(revision) => {
                    conditions.add_compare(key, CompareOp::NotEqual, CompareTarget::ModRevision(revision), text);
                }
            }
        }
        match cas {
            None => {}
            Some(0) => conditions.require_key_absent(key, "cas=0".to_owned()),
            Some(revision) => {
                let target = CompareTarget::ModRevision(revision);
                conditions.add_compare(key, CompareOp::Equal, target, format!("cas={revision}"));
            }
        }
        Ok(conditions)
    }

    fn require_key_absent(&mut self, key: &Bytes, asked: String) {
        self.add_compare(key, CompareOp::Equal, CompareTarget::Version(0), asked);
    }

    fn add_compare(&mut self, key: &Bytes, op: CompareOp, target: CompareTarget, asked: String) {
        self.compares.push(Compare { range: KeyRange::key(key.clone()), op, target });
        self.descriptions.push(asked);
    }

    /// Returns the positions of the conditions that an entry does not meet, as a transaction would. A renewal runs no
    /// transaction, so its conditions are checked here.
    pub(crate) fn list_failed(&self, current: Option<&KeyValue>) -> Vec<u32> {
        let holds = |Compare { op, target, .. }: &Compare| match target {
            CompareTarget::Version(version) => op.holds(current.map_or(0, |kv| kv.version).cmp(version)),
            CompareTarget::ModRevision(revision) => op.holds(current.map_or(0, |kv| kv.mod_revision).cmp(revision)),
            _ => false,
        };
        (0..).zip(&self.compares).filter(|(_, compare)| !holds(compare)).map(|(at, _)| at).collect()
    }

    /// Describes the failed conditions, for example `a is at revision 42, but the request requires If-Match: "12"`.
    pub(crate) fn describe_failure(&self, key: &[u8], current: Option<&KeyValue>, failed_if: &[u32]) -> String {
        let key = String::from_utf8_lossy(key);
        let failed = failed_if.iter().filter_map(|at| self.descriptions.get(usize::try_from(*at).ok()?));
        let asked: Vec<&str> = failed.map(String::as_str).collect();
        let asked = if asked.is_empty() { self.descriptions.join(", ") } else { asked.join(", ") };
        match current {
            Some(kv) => format!("{key} is at revision {}, but the request requires {asked}", kv.mod_revision),
            None => format!("{key} does not exist, but the request requires {asked}"),
        }
    }
}

/// Parses a write's condition. The store can check only `*` (returned as `None`) or a single tag of ours.
fn parse_single_etag(name: &HeaderName, text: &str) -> Result<Option<Revision>, Problem> {
    match parse_etags(text) {
        ETagList::Any => Ok(None),
        ETagList::Revisions(revisions) => match revisions[..] {
            [revision] if !text.contains(',') => Ok(Some(revision)),
            _ => Err(Problem::invalid_parameter(
                name.as_str(),
                format!(
                    "on a write, `{name}` must be `*` or one ETag from this store: a revision in quotes, like \"42\""
                ),
            )),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn etags_are_parsed_leniently() {
        assert_eq!(parse_etags("*"), ETagList::Any);
        assert_eq!(parse_etags("\"12\""), ETagList::Revisions(vec![12]));
        assert_eq!(parse_etags("W/\"12\" , \"13\""), ETagList::Revisions(vec![12, 13]));
        for nothing in ["", "\"\"", "12", "\"abc\"", "\"+1\"", "\"-1\"", "\"99999999999999999999\"", "\"1", "w/\"1\""] {
            assert_eq!(parse_etags(nothing), ETagList::Revisions(vec![]), "{nothing}");
        }
    }

    #[test]
    fn write_condition_must_be_a_wildcard_or_one_etag() {
        assert_eq!(parse_single_etag(&IF_MATCH, "*").unwrap(), None);
        assert_eq!(parse_single_etag(&IF_MATCH, "\"12\"").unwrap(), Some(12));
        assert_eq!(parse_single_etag(&IF_MATCH, "W/\"12\"").unwrap(), Some(12));
        for refused in ["", "12", "\"\"", "\"1\", \"2\"", "\"1\", junk", "\"abc\""] {
            assert!(parse_single_etag(&IF_MATCH, refused).is_err(), "{refused}");
        }
    }

    #[test]
    fn failure_message_names_the_condition_and_current_state() {
        let mut conditions = Conditions::default();
        conditions.add_compare(
            &"a".into(),
            CompareOp::Equal,
            CompareTarget::ModRevision(12),
            "If-Match: \"12\"".to_owned(),
        );
        conditions.require_key_absent(&"a".into(), "cas=0".into());
        assert_eq!(
            conditions.describe_failure(b"a", None, &[0]),
            "a does not exist, but the request requires If-Match: \"12\""
        );
        assert_eq!(conditions.compares[1].target, CompareTarget::Version(0));
        assert_eq!(
            (strong_etag(42), weak_etag(42)),
            (HeaderValue::from_static("\"42\""), HeaderValue::from_static("W/\"42\""))
        );
    }
}
