//! A request as plain data, which can be sent, retried or printed.

use super::key::{base64_if_path_unsafe, encode_component, encode_key_path, encode_query_value};
use bytes::Bytes;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Method {
    Get,
    Put,
    Post,
    Patch,
    Delete,
}

impl Method {
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Get => "GET",
            Self::Put => "PUT",
            Self::Post => "POST",
            Self::Patch => "PATCH",
            Self::Delete => "DELETE",
        }
    }
}

/// The first segments of the paths under `/v1/` that are scoped to a namespace.
const NAMESPACED_ROUTES: &[&str] = &[
    "kv",
    "txn",
    "import",
    "watch",
    "history",
    "log",
    "diff",
    "revert",
    "apply",
    "undo",
    "schemas",
    "counters",
    "ttl",
    "leases",
    "ratelimits",
    "services",
    "locks",
    "semaphores",
    "elections",
    "compact",
    "hash",
    "auth",
    "users",
    "guests",
    "roles",
    "tokens",
    "snapshot",
    "restore",
];

/// A request body and its source. A printed command names the source instead of the content.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Body {
    #[default]
    None,
    Inline(Bytes),
    /// A file, which is read when the request is sent.
    File(PathBuf),
    Stdin,
}

#[derive(Debug, Clone)]
pub struct Request {
    pub method: Method,
    /// The percent-encoded path, including the leading slash.
    pub path: String,
    /// The query parameters. Names are plain, and values are encoded.
    query: Vec<(&'static str, Option<String>)>,
    pub headers: Vec<(&'static str, String)>,
    pub body: Body,
    /// The request changes nothing. Set this for a POST that only reads.
    pub read_only: bool,
    /// How long the server may block, on top of the timeout.
    pub wait: Duration,
    /// The response is a stream. It has an idle timeout but no overall deadline.
    pub streams: bool,
    /// The file that a printed command saves the response to.
    pub save_as: Option<PathBuf>,
}

impl Request {
    #[must_use]
    pub fn new(method: Method, path: impl Into<String>) -> Self {
        Self {
            method,
            path: path.into(),
            query: Vec::new(),
            headers: Vec::new(),
            body: Body::None,
            read_only: method == Method::Get,
            wait: Duration::ZERO,
            streams: false,
            save_as: None,
        }
    }

    /// Creates a request for a key under `root`, such as `app/db` under `/v1/kv/`.
    #[must_use]
    pub fn for_key(method: Method, root: &str, key: &[u8]) -> Self {
        let (rest, base64url) = encode_key_path(key);
        let request = Self::new(method, format!("{root}{rest}"));
        if base64url { request.with("key_encoding", "base64url") } else { request }
    }

    /// Creates a request for `ROOT/NAME` followed by `rest`. The name is that of a claim, user, role or member.
    #[must_use]
    pub fn for_named_resource(method: Method, root: &str, name: &str, rest: &str) -> Self {
        match base64_if_path_unsafe(name) {
            Some(encoded) => Self::new(method, format!("{root}/{encoded}{rest}")).with("name_encoding", "base64url"),
            None => Self::new(method, format!("{root}/{}{rest}", encode_component(name.as_bytes()))),
        }
    }

    /// Adds a new `Idempotency-Key`, so that the write is applied once however often it is sent.
    pub(crate) fn with_new_idempotency_key(self) -> Result<Self, super::Error> {
        Ok(self.header("Idempotency-Key", format!("{:016x}{:016x}", super::random()?, super::random()?)))
    }

    /// Makes the write depend on these claims.
    #[must_use]
    pub fn with_fence(self, fence: Option<&str>) -> Self {
        match fence {
            Some(fence) => self.header("Tenure-Fence", fence),
            None => self,
        }
    }

    /// Whether a member writes the whole response to its disk before it sends the headers.
    pub(super) fn is_slow_to_prepare(&self) -> bool {
        self.path == "/v1/snapshot"
    }

    /// Whether this write has the same effect when it arrives twice.
    pub(super) fn is_idempotent(&self) -> bool {
        let is_renewal = self.path.starts_with("/v1/leases/") && self.path.ends_with("/keepalive");
        is_renewal || self.headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("idempotency-key"))
    }

    #[must_use]
    pub fn with_json_body(self, body: &serde_json::Value) -> Self {
        self.header("Content-Type", "application/json").body(Body::Inline(body.to_string().into()))
    }

    #[must_use]
    pub fn with(self, name: &'static str, value: impl AsRef<[u8]>) -> Self {
        let value = encode_query_value(value.as_ref());
        self.replace_param(name, Some(value))
    }

    /// Like `with`, but keeps earlier values of the same parameter.
    #[must_use]
    pub fn append_param(mut self, name: &'static str, value: impl AsRef<[u8]>) -> Self {
        self.query.push((name, Some(encode_query_value(value.as_ref()))));
        self
    }

    #[must_use]
    pub fn has_param(&self, name: &str) -> bool {
        self.query.iter().any(|(known, _)| *known == name)
    }

    /// Adds the parameter only if there is a value.
    #[must_use]
    pub fn with_optional_param(self, name: &'static str, value: Option<impl ToString>) -> Self {
        match value {
            Some(value) => self.with(name, value.to_string()),
            None => self,
        }
    }

    /// Adds a parameter without a value if `on` is true.
    #[must_use]
    pub fn flag(self, name: &'static str, on: bool) -> Self {
        if on { self.replace_param(name, None) } else { self }
    }

    pub(crate) fn without_param(mut self, name: &str) -> Self {
        self.query.retain(|(known, _)| *known != name);
        self
    }

    fn replace_param(mut self, name: &'static str, value: Option<String>) -> Self {
        self.query.retain(|(known, _)| *known != name);
        self.query.push((name, value));
        self
    }

    #[must_use]
    pub fn header(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    #[must_use]
    pub fn body(mut self, body: Body) -> Self {
        self.body = body;
        self
    }

    #[must_use]
    pub fn with_wait(mut self, wait: Duration) -> Self {
        self.wait = wait;
        self
    }

    #[must_use]
    pub fn streaming(mut self) -> Self {
        self.streams = true;
        self
    }

    /// Adds `ns` if the path is scoped to a namespace.
    #[must_use]
    pub fn with_namespace(self, namespace: &str) -> Self {
        let root = self.path.strip_prefix("/v1/").map(|rest| rest.split('/').next().unwrap_or(rest));
        match root {
            Some(root) if NAMESPACED_ROUTES.contains(&root) => self.with("ns", namespace),
            _ => self,
        }
    }

    /// Returns the path and query.
    #[must_use]
    pub fn path_and_query(&self) -> String {
        let mut target = self.path.clone();
        for (index, (name, value)) in self.query.iter().enumerate() {
            target.push(if index == 0 { '?' } else { '&' });
            target.push_str(name);
            if let Some(value) = value {
                target.push('=');
                target.push_str(value);
            }
        }
        target
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_and_query_are_encoded() {
        let list =
            Request::new(Method::Get, "/v1/kv").with("prefix", "app/ü&").flag("keys_only", true).flag("x", false);
        assert_eq!(list.path_and_query(), "/v1/kv?prefix=app/%C3%BC%26&keys_only");
        let key = Request::for_key(Method::Put, "/v1/kv/", b"a/../b")
            .with_optional_param("cas", Some(3))
            .with_optional_param("ttl", None::<u8>);
        assert_eq!(key.path_and_query(), "/v1/kv/YS8uLi9i?key_encoding=base64url&cas=3");
        assert!(!key.read_only && list.read_only);
    }

    #[test]
    fn name_that_would_not_survive_in_a_path_is_encoded() {
        let target = |name| Request::for_named_resource(Method::Post, "/v1/locks", name, "").path_and_query();
        assert_eq!(target("a b"), "/v1/locks/a%20b");
        assert_eq!(target("a/b"), "/v1/locks/YS9i?name_encoding=base64url");
    }

    #[test]
    fn namespace_is_added_only_to_namespaced_routes() {
        let target = |path, namespace| Request::new(Method::Get, path).with_namespace(namespace).path_and_query();
        assert_eq!(target("/v1/kv/a", "team-a"), "/v1/kv/a?ns=team-a");
        assert_eq!(target("/v1/cluster/members", "team-a"), "/v1/cluster/members");
    }

    #[test]
    fn a_parameter_given_again_replaces_the_first() {
        let page = Request::new(Method::Get, "/v1/kv").with("cursor", "a").with("cursor", "b");
        assert_eq!(page.path_and_query(), "/v1/kv?cursor=b");
    }
}
