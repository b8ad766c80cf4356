//! An in-memory bucket that follows the documented limits of S3 and compatible stores. Each test adds the refusals that
//! it needs.
//!
//! These rules always apply: pages of 1,000 objects, no bulk delete, verified checksums, and equal-sized parts of at
//! least 5 MiB.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::{HeaderMap, Response};
use hyper_util::rt::TokioIo;
use parking_lot::{Mutex, MutexGuard};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;

pub(super) const CHECKSUM_HEADER: &str = "x-amz-checksum-sha256";
const PAGE_SIZE: usize = 1_000;

#[derive(Debug, Clone)]
pub(super) struct S3Request {
    pub(super) method: String,
    /// The path without the bucket.
    pub(super) key: String,
    query: BTreeMap<String, String>,
    headers: HeaderMap,
    pub(super) body: Bytes,
}

impl S3Request {
    /// Returns a header or query parameter, or "" if there is none.
    pub(super) fn header_or_param(&self, name: &str) -> &str {
        self.headers
            .get(name)
            .map(|value| value.to_str().unwrap())
            .or(self.query.get(name).map(String::as_str))
            .unwrap_or("")
    }

    pub(super) fn has_header_or_param(&self, name: &str) -> bool {
        self.headers.contains_key(name) || self.query.contains_key(name)
    }

    pub(super) fn is_put_to(&self, part_of_key: &str) -> bool {
        self.method == "PUT" && self.key.contains(part_of_key)
    }
}

pub(super) type S3Response = Response<Full<Bytes>>;
pub(super) type Objects = BTreeMap<String, Bytes>;
type Rule = Box<dyn FnMut(&S3Request, &mut Objects) -> Option<S3Response> + Send>;

pub(super) fn build_response(status: u16, body: impl Into<Bytes>) -> S3Response {
    let answer = Response::builder().status(status).header("etag", "\"1\"");
    answer.header("last-modified", "Fri, 25 Dec 2026 00:00:00 GMT").body(Full::new(body.into())).unwrap()
}

pub(super) fn build_error_response(status: u16, code: &str) -> S3Response {
    build_response(status, format!("<Error><Code>{code}</Code><Message>as documented</Message></Error>"))
}

pub(super) fn with_delay(mut answer: S3Response, by: Duration) -> S3Response {
    answer.extensions_mut().insert(by);
    answer
}

#[derive(Default)]
pub(super) struct BucketState {
    pub(super) objects: Objects,
    pub(super) uploads: BTreeMap<String, BTreeMap<u32, Bytes>>,
    pub(super) requests: Vec<S3Request>,
    pub(super) list_page_delay: Duration,
    rule: Option<Rule>,
}

impl BucketState {
    fn handle_request(&mut self, call: S3Request) -> S3Response {
        let ruled = self.rule.as_mut().and_then(|rule| rule(&call, &mut self.objects));
        let mut answer = ruled.unwrap_or_else(|| self.handle_with_default_behavior(&call));
        if let Some(checksum) = call.headers.get(CHECKSUM_HEADER) {
            answer.headers_mut().insert(CHECKSUM_HEADER, checksum.clone());
        }
        self.requests.push(call);
        answer
    }

    fn handle_with_default_behavior(&mut self, call: &S3Request) -> S3Response {
        if call.has_header_or_param(CHECKSUM_HEADER)
            && call.header_or_param(CHECKSUM_HEADER) != STANDARD.encode(Sha256::digest(&call.body))
        {
            return build_error_response(400, "BadDigest");
        }
        match (&*call.method, self.objects.get(&call.key)) {
            _ if call.has_header_or_param("uploadId") => self.handle_multipart_request(call),
            ("POST", _) if call.has_header_or_param("uploads") => {
                let id = self.requests.len().to_string();
                self.uploads.insert(id.clone(), BTreeMap::new());
                build_response(200, format!("<Result><UploadId>{id}</UploadId></Result>"))
            }
            ("GET", _) if call.has_header_or_param("list-type") => {
                with_delay(self.list_objects(call), self.list_page_delay)
            }
            ("GET" | "HEAD", Some(object)) => read_object(object, call.header_or_param("range")),
            ("GET" | "HEAD", None) => build_error_response(404, "NoSuchKey"),
            ("PUT", Some(_)) if call.has_header_or_param("if-none-match") => {
                build_error_response(412, "PreconditionFailed")
            }
            ("PUT", _) => {
                self.objects.insert(call.key.clone(), call.body.clone());
                build_response(200, "")
            }
            ("DELETE", _) => {
                self.objects.remove(&call.key);
                build_response(204, "")
            }
            _ => build_error_response(501, "NotImplemented"),
        }
    }

    fn handle_multipart_request(&mut self, call: &S3Request) -> S3Response {
        let Some(parts) = self.uploads.get_mut(call.header_or_param("uploadId")) else {
            return build_error_response(404, "NoSuchUpload");
        };
        if call.method == "PUT" {
            parts.insert(call.header_or_param("partNumber").parse().unwrap(), call.body.clone());
            return build_response(200, "");
        }
        if call.method == "POST" {
            let parts: Vec<&[u8]> = parts.values().map(|part| &part[..]).collect();
            if parts.iter().rev().skip(1).any(|part| part.len() != parts[0].len() || part.len() < 5 << 20) {
                return build_error_response(400, "InvalidPart");
            }
            self.objects.insert(call.key.clone(), parts.concat().into());
        }
        self.uploads.remove(call.header_or_param("uploadId"));
        build_response(200, "<Result><ETag>1</ETag></Result>")
    }

    fn list_objects(&self, call: &S3Request) -> S3Response {
        let prefix = call.header_or_param("prefix");
        let mut after =
            prefix.max(call.header_or_param("start-after")).max(call.header_or_param("continuation-token")).to_owned();
        let mut page = String::new();
        for _ in 0..PAGE_SIZE {
            let next = self.objects.range((Excluded(after), Unbounded)).next();
            let Some((key, object)) = next.filter(|(key, _)| key.starts_with(prefix)) else {
                return build_response(200, format!("<Result>{page}</Result>"));
            };
            if let Some((folder, _)) =
                key[prefix.len()..].split_once('/').filter(|_| call.has_header_or_param("delimiter"))
            {
                page += &format!("<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>");
                after = format!("{prefix}{folder}/~");
            } else {
                let time = "<LastModified>2026-12-25T00:00:00Z</LastModified>";
                page += &format!("<Contents><Key>{key}</Key><Size>{}</Size>{time}</Contents>", object.len());
                after = key.clone();
            }
        }
        build_response(200, format!("<Result>{page}<NextContinuationToken>{after}</NextContinuationToken></Result>"))
    }
}

fn read_object(object: &Bytes, range: &str) -> S3Response {
    let Some((first, last)) = range.trim_start_matches("bytes=").split_once('-') else {
        return build_response(200, object.clone());
    };
    let mut part = build_response(206, object.slice(first.parse::<usize>().unwrap()..=last.parse().unwrap()));
    part.headers_mut().insert("content-range", format!("bytes {first}-{last}/{}", object.len()).parse().unwrap());
    part
}

pub(super) struct MockS3Server {
    pub(super) address: String,
    state: Arc<Mutex<BucketState>>,
}

async fn serve_http_request(
    state: Arc<Mutex<BucketState>>,
    request: hyper::Request<hyper::body::Incoming>,
) -> hyper::Result<S3Response> {
    let (head, body) = request.into_parts();
    let url = reqwest::Url::parse(&format!("http://bucket{}", head.uri)).unwrap();
    let path = percent_encoding::percent_decode_str(url.path()).decode_utf8_lossy();
    let call = S3Request {
        method: head.method.to_string(),
        key: path.splitn(3, '/').nth(2).unwrap_or("").to_owned(),
        query: url.query_pairs().into_owned().collect(),
        headers: head.headers,
        body: body.collect().await?.to_bytes(),
    };
    let answer = state.lock().handle_request(call);
    if let Some(delay) = answer.extensions().get() {
        tokio::time::sleep(*delay).await;
    }
    Ok(answer)
}

impl MockS3Server {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Self { address: listener.local_addr().unwrap().to_string(), state: Arc::default() };
        let state = server.state.clone();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let state = state.clone();
                let service = hyper::service::service_fn(move |request| serve_http_request(state.clone(), request));
                tokio::spawn(
                    hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(socket), service),
                );
            }
        });
        server
    }

    pub(super) fn lock_state(&self) -> MutexGuard<'_, BucketState> {
        self.state.lock()
    }

    /// The rule sees each call first, and may answer it.
    pub(super) fn set_rule(&self, rule: impl FnMut(&S3Request, &mut Objects) -> Option<S3Response> + Send + 'static) {
        self.lock_state().rule = Some(Box::new(rule));
    }

    pub(super) fn count_requests(&self, is_counted: impl Fn(&S3Request) -> bool) -> usize {
        self.lock_state().requests.iter().filter(|call| is_counted(call)).count()
    }

    pub(super) fn find_keys(&self, part: &str) -> Vec<String> {
        self.lock_state().objects.keys().filter(|key| key.contains(part)).cloned().collect()
    }
}
