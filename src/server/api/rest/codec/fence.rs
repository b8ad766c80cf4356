//! Parses `Tenure-Fence: name=token`, which lists the claims that a write depends on. They are checked when the write
//! is applied.

use super::query::percent_decode;
use crate::errors::problem::Problem;
use crate::headers::list_header_values;
use hyper::header::HeaderMap;
use tenure_model::claim::is_valid_name;
use tenure_model::limits::{FENCES_MAX, NAME_BYTES_MAX, REVISION_MAX};
use tenure_model::{ClaimKind, ClaimName, Fence, Revision};

pub(crate) const TENURE_FENCE: &str = "tenure-fence";

pub(crate) fn from_headers(headers: &HeaderMap) -> Result<Vec<Fence>, Problem> {
    let mut fences = Vec::new();
    for value in list_header_values(headers, TENURE_FENCE) {
        let text =
            value.to_str().map_err(|_| malformed_fence_error("it contains characters other than visible ASCII"))?;
        fences.extend(text.split(',').map(|part| parse(part.trim())).collect::<Result<Vec<_>, _>>()?);
    }
    if fences.len() > FENCES_MAX {
        return Err(Problem::invalid_parameter(TENURE_FENCE, format!("a write can carry at most {FENCES_MAX} fences")));
    }
    Ok(fences)
}

fn malformed_fence_error(why: &str) -> Problem {
    Problem::invalid_parameter(TENURE_FENCE, format!("`Tenure-Fence` must have the form `name=token`; {why}"))
        .with_hint(
            "percent-encode `,`, `%` and non-ASCII characters in the name; prefix a semaphore with `sem:` and an \
             election with `election:`",
        )
}

fn parse(text: &str) -> Result<Fence, Problem> {
    let (name, token) = text.rsplit_once('=').ok_or_else(|| malformed_fence_error("the `=` is missing"))?;
    let token = token.parse().ok().filter(|token| is_valid_fencing_token(*token));
    let token = token.ok_or_else(|| malformed_fence_error("the token is not a revision"))?;
    let (kind, name) = ClaimKind::split_tag(name);
    let name = percent_decode(name).and_then(|bytes| String::from_utf8(bytes).ok());
    let name = name.ok_or_else(|| malformed_fence_error("the name is not percent-encoded UTF-8"))?;
    Ok(Fence { of: ClaimName::new(kind, validate_claim_name(TENURE_FENCE, name)?), token })
}

/// Checks that a number can be a fencing token, which is the revision that created the claim.
pub(in crate::rest) fn is_valid_fencing_token(token: Revision) -> bool {
    (1..=REVISION_MAX).contains(&token)
}

/// Validates the name of a lock, semaphore or election.
pub(crate) fn validate_claim_name(parameter: &str, name: String) -> Result<String, Problem> {
    if !is_valid_name(&name) {
        let rule = format!("a name must be 1 to {NAME_BYTES_MAX} bytes of UTF-8 without control characters");
        return Err(Problem::invalid_parameter(parameter, rule));
    }
    Ok(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formatted_fence_parses_back() {
        for kind in [ClaimKind::Lock, ClaimKind::Semaphore, ClaimKind::Election] {
            for name in ["deploy", "sem:x", "lock:", "election:a=b", " a, b ", "100%", "%2C", "a/\u{e4}"] {
                let fence = Fence { of: ClaimName::new(kind, name), token: 7 };
                let mut headers = HeaderMap::new();
                headers.insert(TENURE_FENCE, fence.to_header_value().parse().unwrap());
                assert_eq!(from_headers(&headers).unwrap(), [fence]);
            }
        }
    }

    #[test]
    fn fence_parses_into_kind_name_and_token() {
        let table = [
            ("deploy=1234", ClaimKind::Lock, "deploy", 1234),
            ("lock:sem:x=7", ClaimKind::Lock, "sem:x", 7),
            ("sem:builders=9", ClaimKind::Semaphore, "builders", 9),
            ("election:a=b=3", ClaimKind::Election, "a=b", 3),
            ("a%2Fb%2C%C3%A4=5", ClaimKind::Lock, "a/b,ä", 5),
        ];
        for (text, kind, name, token) in table {
            assert_eq!(parse(text).unwrap(), Fence { of: ClaimName::new(kind, name), token }, "{text}");
        }
        for text in [
            "",
            "deploy",
            "deploy=",
            "deploy=x",
            "deploy=0",
            "deploy=-1",
            "deploy=9007199254740992",
            "=5",
            "sem:=5",
            "a%zz=5",
            "%00=5",
        ] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
