//! Extracts a request's credentials from a header, a cookie or the connection's certificate.
//!
//! It only reads credentials and must not check them.

use super::session_cookie;
use crate::headers::find_header;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::header::{AUTHORIZATION, HeaderMap};
use hyper::http::Extensions;
use std::net::IpAddr;
use tenure_model::AuthRefusal;
use tenure_net::Client;
use tenure_net::tls::{Certificate, Naming};
use tenure_service::PresentedCredentials;
use tenure_service::audit::{AuthMethod, Trail};

/// A request extension: another member has relayed this request, and has made the checks for browsers.
#[derive(Debug, Clone)]
pub(crate) struct Relayed {
    pub(crate) certified_name: Option<String>,
}

/// Returns the client's IP address, also for requests through the etcd gateway.
pub(crate) fn client_ip(extensions: &Extensions) -> Option<IpAddr> {
    extensions.get::<Client>().map(|Client(address)| *address)
}

/// Returns the name in the client's certificate, also for a relayed request.
pub(crate) fn find_certified_name(extensions: &Extensions, naming: Naming) -> Option<&str> {
    match extensions.get::<Relayed>() {
        Some(relayed) => relayed.certified_name.as_deref(),
        None => extensions.get::<Certificate>()?.name(naming),
    }
}

/// A request's credentials. They own the text that `PresentedCredentials` borrows.
pub(crate) enum Credentials {
    Nothing,
    Token(String),
    /// A token from a browser's session cookie.
    Cookie(String),
    Password {
        user: String,
        password: String,
    },
    /// The connection's certificate names this user.
    Certificate(String),
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.as_borrowed().fmt(f)
    }
}

impl Credentials {
    pub(super) fn as_borrowed(&self) -> PresentedCredentials<'_> {
        match self {
            Self::Nothing => PresentedCredentials::Nothing,
            Self::Token(token) | Self::Cookie(token) => PresentedCredentials::Token(token),
            Self::Password { user, password } => PresentedCredentials::Password { user, password },
            Self::Certificate(user) => PresentedCredentials::Certificate(user),
        }
    }

    /// Records in the audit trail who the caller claims to be.
    pub(super) fn record_in_audit_trail(&self, trail: &Trail) {
        match self {
            Self::Nothing => {}
            Self::Token(_) => trail.record_auth_method(AuthMethod::Token, None),
            Self::Cookie(_) => trail.record_auth_method(AuthMethod::Cookie, None),
            Self::Password { user, .. } => trail.record_auth_method(AuthMethod::Password, Some(user)),
            Self::Certificate(user) => trail.record_auth_method(AuthMethod::Certificate, Some(user)),
        }
    }

    /// Falls back to the user that the connection's certificate names, if the request has no credentials of its own.
    pub(super) fn or_client_certificate(self, extensions: &Extensions, naming: Naming) -> Self {
        let named = || find_certified_name(extensions, naming).map(str::to_owned);
        match self {
            Self::Nothing => named().map_or(Self::Nothing, Self::Certificate),
            said => said,
        }
    }

    /// Reads `Authorization`: a bearer token, a user and password, or a bare token as etcd's clients send it. Falls
    /// back to a browser's cookie.
    pub(crate) fn from_rest(headers: &HeaderMap) -> Result<Self, AuthRefusal> {
        match Self::from_header(headers, AUTHORIZATION.as_str())? {
            Self::Nothing => Ok(session_cookie::read_token(headers).map_or(Self::Nothing, Self::Cookie)),
            found => Ok(found),
        }
    }

    /// Reads metadata as etcd does: `token` comes first.
    pub(crate) fn from_grpc(headers: &HeaderMap) -> Result<Self, AuthRefusal> {
        match Self::from_header(headers, "token")? {
            Self::Nothing => Self::from_header(headers, AUTHORIZATION.as_str()),
            found => Ok(found),
        }
    }

    fn from_header(headers: &HeaderMap, name: &str) -> Result<Self, AuthRefusal> {
        let Some(value) = find_header(headers, name) else { return Ok(Self::Nothing) };
        let text = value.to_str().map_err(|_| AuthRefusal::InvalidToken)?.trim();
        match text.split_once(' ') {
            None if text.is_empty() => Ok(Self::Nothing),
            None => Ok(Self::Token(text.to_owned())),
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => Ok(Self::Token(token.trim().to_owned())),
            Some((scheme, encoded)) if scheme.eq_ignore_ascii_case("basic") => Self::parse_basic_auth(encoded.trim()),
            Some(_) => Err(AuthRefusal::InvalidToken),
        }
    }

    fn parse_basic_auth(encoded: &str) -> Result<Self, AuthRefusal> {
        let decoded = STANDARD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        let (user, password) = decoded.as_deref().and_then(|text| text.split_once(':')).ok_or(AuthRefusal::Failed)?;
        Ok(Self::Password { user: user.to_owned(), password: password.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::header::{COOKIE, HeaderValue};
    use proptest::prelude::*;

    fn parse_authorization(value: &[u8]) -> Option<(String, String)> {
        let mut headers = HeaderMap::new();
        headers.insert(AUTHORIZATION, HeaderValue::from_bytes(value).unwrap());
        match Credentials::from_rest(&headers) {
            Ok(Credentials::Nothing) => Some((String::new(), String::new())),
            Ok(Credentials::Token(token)) => Some(("token".into(), token)),
            Ok(Credentials::Password { user, password }) => Some((user, password)),
            Ok(Credentials::Certificate(_) | Credentials::Cookie(_)) => unreachable!("this header holds none"),
            Err(_) => None,
        }
    }

    #[test]
    fn bearer_basic_and_bare_credentials_are_parsed() {
        let pair = |a: &str, b: &str| Some((a.to_owned(), b.to_owned()));
        assert_eq!(parse_authorization(b"Bearer abc.1"), pair("token", "abc.1"));
        assert_eq!(parse_authorization(b"bearer  abc"), pair("token", "abc"));
        assert_eq!(parse_authorization(b"abc.1"), pair("token", "abc.1"));
        assert_eq!(parse_authorization(b"Basic YW5uOnA6dw=="), pair("ann", "p:w"));
        assert_eq!(parse_authorization(b""), pair("", ""));
        for nonsense in [&b"Basic !!!"[..], b"Basic YW5u", b"Digest x", b"Basic", b"\xff\xfe"] {
            let found = parse_authorization(nonsense);
            assert!(found.is_none() || found == pair("token", "Basic"), "{nonsense:?}");
        }
        let mut headers = HeaderMap::new();
        headers.insert("token", HeaderValue::from_static("first"));
        headers.insert(AUTHORIZATION, HeaderValue::from_static("second"));
        assert!(matches!(Credentials::from_grpc(&headers), Ok(Credentials::Token(token)) if token == "first"));
        assert!(!format!("{:?}", Credentials::from_rest(&headers)).contains("second"));
    }

    #[test]
    fn session_cookie_is_used_only_without_authorization() {
        let mut headers = HeaderMap::new();
        headers.append(COOKIE, HeaderValue::from_static("theme=dark; tenure_session=abc.1"));
        assert!(matches!(Credentials::from_rest(&headers), Ok(Credentials::Cookie(token)) if token == "abc.1"));
        assert!(matches!(Credentials::from_grpc(&headers), Ok(Credentials::Nothing)));
        headers.insert(AUTHORIZATION, HeaderValue::from_static("Bearer other"));
        assert!(matches!(Credentials::from_rest(&headers), Ok(Credentials::Token(token)) if token == "other"));
    }

    proptest! {
        #[test]
        fn arbitrary_authorization_header_never_panics(value in prop::collection::vec(prop_oneof![32_u8..127, 128_u8..], 0..200)) {
            parse_authorization(&value);
            parse_authorization(&[b"Basic ", &value[..]].concat());
        }
    }
}
