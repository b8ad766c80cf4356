//! Keeps a browser's token in cookies. Scripts cannot read them, other sites cannot send them, and browsers send them
//! without TLS only to localhost.
//!
//! A browser drops a cookie of more than 4,096 bytes, so a longer token is split. The first cookie then begins with the
//! number of parts, so that the rest of an earlier token is ignored.

use hyper::header::{COOKIE, HeaderMap, HeaderValue, SET_COOKIE};

const NAME: &str = "tenure_session";
/// This leaves room for the name and the attributes, which some browsers count too.
const PART_BYTES: usize = 3_800;
/// More would not fit in the head of a request.
const PARTS_MAX: usize = 5;
/// No token contains this.
const COUNT_END: char = '|';

fn part_name(index: usize) -> String {
    if index == 0 { NAME.to_owned() } else { format!("{NAME}_{}", index + 1) }
}

fn find_cookie<'a>(request: &'a HeaderMap, wanted: &str) -> Option<&'a str> {
    let lines = request.get_all(COOKIE).iter().filter_map(|cookies| cookies.to_str().ok());
    let mut pairs = lines.flat_map(|cookies| cookies.split(';')).filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(name, value)| *name == wanted && !value.is_empty()).map(|(_, value)| value)
}

/// Returns the token in a request's cookies. If a part is missing, the token is invalid.
pub(super) fn read_token(request: &HeaderMap) -> Option<String> {
    let first = find_cookie(request, NAME)?;
    let Some((count, start)) = first.split_once(COUNT_END) else { return Some(first.to_owned()) };
    let count = count.parse().unwrap_or(0).min(PARTS_MAX);
    Some(std::iter::once(start).chain((1..count).filter_map(|index| find_cookie(request, &part_name(index)))).collect())
}

/// Sets the cookies for a token, and removes those of the request that are left over. An empty token ends the session.
pub(crate) fn write_token(request: &HeaderMap, response: &mut HeaderMap, token: &str, seconds: u64) {
    let parts: Vec<_> = token.as_bytes().chunks(PART_BYTES).map(String::from_utf8_lossy).collect();
    for index in 0..PARTS_MAX {
        let name = part_name(index);
        let (value, seconds) = match parts.get(index) {
            Some(part) if index == 0 && parts.len() > 1 => (format!("{}{COUNT_END}{part}", parts.len()), seconds),
            Some(part) => (part.to_string(), seconds),
            None if find_cookie(request, &name).is_some() => (String::new(), 0),
            None => continue,
        };
        let cookie = format!("{name}={value}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Strict; Secure");
        if let Ok(mut cookie) = HeaderValue::try_from(cookie) {
            cookie.set_sensitive(true);
            response.append(SET_COOKIE, cookie);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn each_token_replaces_the_one_before_whatever_their_lengths() {
        let (mut jar, mut request) = (BTreeMap::new(), HeaderMap::new());
        for (letter, length, cookies) in
            [("a", 12_000, 4), ("b", 3_801, 2), ("c", 3_800, 1), ("d", 8_000, 3), ("", 0, 0)]
        {
            let (token, mut response) = (letter.repeat(length), HeaderMap::new());
            write_token(&request, &mut response, &token, 60);
            for line in response.get_all(SET_COOKIE).iter().map(|line| line.to_str().unwrap()) {
                assert!(line.len() <= 4_096);
                let (name, value) = line.split(';').next().unwrap().split_once('=').unwrap();
                jar.insert(name.to_owned(), value.to_owned());
            }
            jar.retain(|_, value| !value.is_empty());
            let pairs: Vec<_> = jar.iter().rev().map(|(name, value)| format!("{name}={value}")).collect();
            request.insert(COOKIE, pairs.join("; ").try_into().unwrap());
            assert_eq!((read_token(&request).unwrap_or_default(), jar.len()), (token, cookies));
        }
    }
}
