//! The web console at `/ui/`. It uses only the public API. Its files are embedded unchanged from `src/console`.

mod files;

use super::State;
use super::access::browser::reject_cross_site;
use super::errors::problem::Problem;
use super::errors::problem::ProblemContext;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use flate2::{Compression, write::GzEncoder};
use hyper::header::{
    ACCEPT, ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, HeaderMap,
    HeaderName, HeaderValue, IF_NONE_MATCH, LOCATION, REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
};
use hyper::{Method, StatusCode};
use sha2::{Digest, Sha256};
use std::io::Write;
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::{LazyLock, OnceLock};

const PATH: &str = "/ui/";
/// The Content Security Policy: no external resources, no inline code or styles, and no framing.
const SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

struct File {
    name: &'static str,
    bytes: &'static [u8],
    /// Weak, because it also stands for the compressed form.
    etag: String,
    compressed: OnceLock<Option<Vec<u8>>>,
}

static FILES: LazyLock<Vec<File>> =
    LazyLock::new(|| files::EMBEDDED.iter().map(|(name, bytes)| File::new(name, bytes)).collect());

impl File {
    fn new(name: &'static str, bytes: &'static [u8]) -> Self {
        let digest = Sha256::digest(bytes);
        let etag = format!("W/\"{:02x}{:02x}{:02x}{:02x}\"", digest[0], digest[1], digest[2], digest[3]);
        Self { name, bytes, etag, compressed: OnceLock::new() }
    }

    /// Compresses the file when it is first asked for.
    fn gzip(&self) -> Option<&[u8]> {
        let compress = || {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
            encoder.write_all(self.bytes).and_then(|()| encoder.finish()).ok()
        };
        self.compressed.get_or_init(compress).as_deref()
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

/// Browsers name `gzip` without a weight. Whoever gives it one, which may be zero, gets the plain file.
fn accepts_gzip(headers: &HeaderMap) -> bool {
    let accepted = headers.get(ACCEPT_ENCODING).and_then(|value| value.to_str().ok());
    accepted.is_some_and(|accepted| accepted.split(',').any(|coding| coding.trim() == "gzip"))
}

/// Serves a console file, or hands the request back if it is not for the console.
pub(super) fn try_serve_file(request: Request, state: &State) -> ControlFlow<Response, Request> {
    let path = request.uri().path();
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        return Continue(request);
    }
    if path == "/ui" || path == "/" && accepts_html(request.headers()) {
        let mut response = Response::new(Body::empty());
        *response.status_mut() = StatusCode::TEMPORARY_REDIRECT;
        // The query may name the namespace.
        let with_query = request.uri().query().and_then(|query| format!("{PATH}?{query}").try_into().ok());
        response.headers_mut().insert(LOCATION, with_query.unwrap_or(HeaderValue::from_static(PATH)));
        return Break(response);
    }
    let name = path.strip_prefix(PATH).map(|name| if name.is_empty() { "index.html" } else { name });
    let Some(file) = name.and_then(|name| FILES.iter().find(|file| file.name == name)) else {
        return Continue(request);
    };
    let (parts, _) = request.into_parts();
    Break(match reject_cross_site(&parts, state) {
        Ok(()) => file_response(file, &parts.headers),
        Err(problem) => problem_response(problem),
    })
}

fn problem_response(problem: Problem) -> Response {
    let around = ProblemContext { is_write: false, revision: None, request_id: "", pretty: false };
    problem.into_response(around).map(Body::new)
}

fn file_response(file: &'static File, asked: &HeaderMap) -> Response {
    let is_known = asked.get(IF_NONE_MATCH).is_some_and(|known| known.as_bytes() == file.etag.as_bytes());
    let compressed = if !is_known && accepts_gzip(asked) { file.gzip() } else { None };
    let body = if is_known { Body::empty() } else { Body::from(compressed.unwrap_or(file.bytes)) };
    let mut response = Response::new(body);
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
    insert(VARY, "Accept-Encoding");
    if compressed.is_some() {
        insert(CONTENT_ENCODING, "gzip");
    }
    if let Ok(etag) = HeaderValue::try_from(&file.etag) {
        headers.insert(ETAG, etag);
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    fn list_browser_files(root: &Path, folder: &Path, found: &mut Vec<String>) {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let name = path.strip_prefix(root).unwrap().to_str().unwrap().to_owned();
            if ["tests", "node_modules", "eslint.config.js"].contains(&name.as_str()) {
                continue;
            }
            if path.is_dir() {
                list_browser_files(root, &path, found);
            } else if path
                .extension()
                .is_some_and(|kind| ["html", "js", "css", "svg"].iter().any(|known| kind == *known))
            {
                found.push(name);
            }
        }
    }

    #[test]
    fn every_file_of_the_console_is_embedded() {
        let root = Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("../../console");
        let mut on_disk = Vec::new();
        list_browser_files(&root, &root, &mut on_disk);
        on_disk.sort();
        assert_eq!(FILES.iter().map(|file| file.name).collect::<Vec<_>>(), on_disk);
    }

    #[test]
    fn no_file_of_the_console_may_be_framed() {
        for file in &*FILES {
            let response = file_response(file, &HeaderMap::new());
            let policy = response.headers()[CONTENT_SECURITY_POLICY].to_str().unwrap();
            assert!(policy.split(';').any(|directive| directive.trim() == "frame-ancestors 'none'"), "{}", file.name);
        }
    }

    #[test]
    fn only_clients_that_accept_gzip_get_it() {
        for (accepted, is_compressed) in
            [("gzip, deflate, br", true), ("br, gzip", true), ("gzip;q=0", false), ("", false)]
        {
            let asked = HeaderMap::from_iter([(ACCEPT_ENCODING, HeaderValue::from_static(accepted))]);
            let response = file_response(&FILES[0], &asked);
            assert_eq!(response.headers().contains_key(CONTENT_ENCODING), is_compressed, "{accepted}");
        }
    }
}
