//! The web console at `/ui/`. It uses only the public API. Its files are embedded unchanged from `src/ui`.

use super::browser::reject_cross_site;
use super::problem::ProblemContext;
use super::{Options, problem::Problem};
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use hyper::header::{
    ACCEPT, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, HeaderMap, HeaderName, HeaderValue,
    IF_NONE_MATCH, LOCATION, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Method, StatusCode};
use sha2::{Digest, Sha256};
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::LazyLock;

const PATH: &str = "/ui/";
/// The Content Security Policy: no external resources, no inline code or styles, and no framing.
const SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

struct File {
    name: &'static str,
    bytes: &'static [u8],
    etag: String,
}

macro_rules! files {
    ($($name:literal),+ $(,)?) => {
        static FILES: LazyLock<Vec<File>> = LazyLock::new(|| {
            [$(($name, &include_bytes!(concat!("../ui/", $name))[..])),+].map(|(name, bytes)| File::new(name, bytes)).into()
        });
    };
}

files! {
    "index.html",
    "icon.svg",
    "style.css",
    "access.js",
    "api.js",
    "app.js",
    "coordination.js",
    "diff.js",
    "format.js",
    "html.js",
    "keys.js",
    "live.js",
    "metrics.js",
    "overview.js",
    "parts.js",
    "prometheus.js",
    "stores.js",
    "vendor/hooks.js",
    "vendor/htm.js",
    "vendor/preact.js",
}

impl File {
    fn new(name: &'static str, bytes: &'static [u8]) -> Self {
        let digest = Sha256::digest(bytes);
        Self { name, bytes, etag: format!("\"{:02x}{:02x}{:02x}{:02x}\"", digest[0], digest[1], digest[2], digest[3]) }
    }

    fn content_type(&self) -> &'static str {
        match self.name.rsplit_once('.') {
            Some((_, "js")) => "text/javascript; charset=utf-8",
            Some((_, "css")) => "text/css; charset=utf-8",
            Some((_, "svg")) => "image/svg+xml",
            _ => "text/html; charset=utf-8",
        }
    }
}

fn accepts_html(headers: &HeaderMap) -> bool {
    headers.get(ACCEPT).is_some_and(|accept| accept.as_bytes().starts_with(b"text/html"))
}

/// Serves a console file, or hands the request back if it is not for the console.
pub(super) fn try_serve_file(request: Request, options: &Options) -> ControlFlow<Response, Request> {
    let path = request.uri().path();
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        return Continue(request);
    }
    if path == "/ui" || path == "/" && accepts_html(request.headers()) {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::TEMPORARY_REDIRECT;
        response.headers_mut().insert(LOCATION, HeaderValue::from_static(PATH));
        return Break(response);
    }
    let name = path.strip_prefix(PATH).map(|name| if name.is_empty() { "index.html" } else { name });
    let Some(file) = name.and_then(|name| FILES.iter().find(|file| file.name == name)) else {
        return Continue(request);
    };
    let (parts, _) = request.into_parts();
    Break(match reject_cross_site(&parts, options) {
        Ok(()) => file_response(file, &parts.headers),
        Err(problem) => problem_response(problem),
    })
}

fn problem_response(problem: Problem) -> Response {
    let around = ProblemContext { is_write: false, revision: None, request_id: "", pretty: false };
    problem.into_response(around).map(Body::new)
}

fn file_response(file: &File, asked: &HeaderMap) -> Response {
    let is_known = asked.get(IF_NONE_MATCH).is_some_and(|known| known.as_bytes() == file.etag.as_bytes());
    let mut response = Response::new(if is_known { Body::empty() } else { Body::from(file.bytes) });
    if is_known {
        *response.status_mut() = StatusCode::NOT_MODIFIED;
    }
    let headers = response.headers_mut();
    let mut insert = |name: HeaderName, value: &'static str| headers.insert(name, HeaderValue::from_static(value));
    insert(CONTENT_TYPE, file.content_type());
    insert(CONTENT_SECURITY_POLICY, SECURITY_POLICY);
    insert(X_CONTENT_TYPE_OPTIONS, "nosniff");
    insert(REFERRER_POLICY, "no-referrer");
    insert(CACHE_CONTROL, "no-cache");
    if let Ok(etag) = HeaderValue::try_from(&file.etag) {
        headers.insert(ETAG, etag);
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every imported script is embedded, and the total is small enough for a slow connection.
    #[test]
    fn embedded_files_are_complete_and_small() {
        let bytes: usize = FILES.iter().map(|file| file.bytes.len()).sum();
        assert!(bytes < 250_000, "{bytes}");
        for file in FILES.iter().filter(|file| file.name.ends_with(".js")) {
            let text = std::str::from_utf8(file.bytes).unwrap().replace("from \"", "from\"");
            let (folder, _) = file.name.rsplit_once('/').unwrap_or_default();
            for imported in text.split("from\"./").skip(1) {
                let Some((name, _)) = imported.split_once(".js\"") else { continue };
                let name = format!("{folder}{}{name}.js", if folder.is_empty() { "" } else { "/" });
                assert!(FILES.iter().any(|file| file.name == name), "{} needs {name}", file.name);
            }
        }
    }
}
