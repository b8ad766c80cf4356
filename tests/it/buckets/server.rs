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

pub(super) const CHECKSUM: &str = "x-amz-checksum-sha256";
const PAGE: usize = 1_000;

#[derive(Debug, Clone)]
pub(super) struct Call {
    pub(super) method: String,
    /// The path without the bucket.
    pub(super) key: String,
    query: BTreeMap<String, String>,
    headers: HeaderMap,
    pub(super) body: Bytes,
}

impl Call {
    /// Returns a header or query parameter, or "" if there is none.
    pub(super) fn get(&self, name: &str) -> &str {
        self.headers
            .get(name)
            .map(|value| value.to_str().unwrap())
            .or(self.query.get(name).map(String::as_str))
            .unwrap_or("")
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.headers.contains_key(name) || self.query.contains_key(name)
    }

    pub(super) fn writes(&self, part_of_key: &str) -> bool {
        self.method == "PUT" && self.key.contains(part_of_key)
    }
}

pub(super) type Answer = Response<Full<Bytes>>;
pub(super) type Objects = BTreeMap<String, Bytes>;
type Rule = Box<dyn FnMut(&Call, &mut Objects) -> Option<Answer> + Send>;

pub(super) fn answer(status: u16, body: impl Into<Bytes>) -> Answer {
    let answer = Response::builder().status(status).header("etag", "\"1\"");
    answer.header("last-modified", "Fri, 25 Dec 2026 00:00:00 GMT").body(Full::new(body.into())).unwrap()
}

pub(super) fn refuse(status: u16, code: &str) -> Answer {
    answer(status, format!("<Error><Code>{code}</Code><Message>as documented</Message></Error>"))
}

pub(super) fn delay(mut answer: Answer, by: Duration) -> Answer {
    answer.extensions_mut().insert(by);
    answer
}

#[derive(Default)]
pub(super) struct State {
    pub(super) objects: Objects,
    pub(super) uploads: BTreeMap<String, BTreeMap<u32, Bytes>>,
    pub(super) calls: Vec<Call>,
    pub(super) page_time: Duration,
    rule: Option<Rule>,
}

impl State {
    fn serve(&mut self, call: Call) -> Answer {
        let ruled = self.rule.as_mut().and_then(|rule| rule(&call, &mut self.objects));
        let mut answer = ruled.unwrap_or_else(|| self.follow_protocol(&call));
        if let Some(checksum) = call.headers.get(CHECKSUM) {
            answer.headers_mut().insert(CHECKSUM, checksum.clone());
        }
        self.calls.push(call);
        answer
    }

    fn follow_protocol(&mut self, call: &Call) -> Answer {
        if call.has(CHECKSUM) && call.get(CHECKSUM) != STANDARD.encode(Sha256::digest(&call.body)) {
            return refuse(400, "BadDigest");
        }
        match (&*call.method, self.objects.get(&call.key)) {
            _ if call.has("uploadId") => self.continue_upload(call),
            ("POST", _) if call.has("uploads") => {
                let id = self.calls.len().to_string();
                self.uploads.insert(id.clone(), BTreeMap::new());
                answer(200, format!("<Result><UploadId>{id}</UploadId></Result>"))
            }
            ("GET", _) if call.has("list-type") => delay(self.list(call), self.page_time),
            ("GET" | "HEAD", Some(object)) => read_object(object, call.get("range")),
            ("GET" | "HEAD", None) => refuse(404, "NoSuchKey"),
            ("PUT", Some(_)) if call.has("if-none-match") => refuse(412, "PreconditionFailed"),
            ("PUT", _) => {
                self.objects.insert(call.key.clone(), call.body.clone());
                answer(200, "")
            }
            ("DELETE", _) => {
                self.objects.remove(&call.key);
                answer(204, "")
            }
            _ => refuse(501, "NotImplemented"),
        }
    }

    fn continue_upload(&mut self, call: &Call) -> Answer {
        let Some(parts) = self.uploads.get_mut(call.get("uploadId")) else { return refuse(404, "NoSuchUpload") };
        if call.method == "PUT" {
            parts.insert(call.get("partNumber").parse().unwrap(), call.body.clone());
            return answer(200, "");
        }
        if call.method == "POST" {
            let parts: Vec<&[u8]> = parts.values().map(|part| &part[..]).collect();
            if parts.iter().rev().skip(1).any(|part| part.len() != parts[0].len() || part.len() < 5 << 20) {
                return refuse(400, "InvalidPart");
            }
            self.objects.insert(call.key.clone(), parts.concat().into());
        }
        self.uploads.remove(call.get("uploadId"));
        answer(200, "<Result><ETag>1</ETag></Result>")
    }

    fn list(&self, call: &Call) -> Answer {
        let prefix = call.get("prefix");
        let mut after = prefix.max(call.get("start-after")).max(call.get("continuation-token")).to_owned();
        let mut page = String::new();
        for _ in 0..PAGE {
            let next = self.objects.range((Excluded(after), Unbounded)).next();
            let Some((key, object)) = next.filter(|(key, _)| key.starts_with(prefix)) else {
                return answer(200, format!("<Result>{page}</Result>"));
            };
            if let Some((folder, _)) = key[prefix.len()..].split_once('/').filter(|_| call.has("delimiter")) {
                page += &format!("<CommonPrefixes><Prefix>{prefix}{folder}/</Prefix></CommonPrefixes>");
                after = format!("{prefix}{folder}/~");
            } else {
                let time = "<LastModified>2026-12-25T00:00:00Z</LastModified>";
                page += &format!("<Contents><Key>{key}</Key><Size>{}</Size>{time}</Contents>", object.len());
                after = key.clone();
            }
        }
        answer(200, format!("<Result>{page}<NextContinuationToken>{after}</NextContinuationToken></Result>"))
    }
}

fn read_object(object: &Bytes, range: &str) -> Answer {
    let Some((first, last)) = range.trim_start_matches("bytes=").split_once('-') else {
        return answer(200, object.clone());
    };
    let mut part = answer(206, object.slice(first.parse::<usize>().unwrap()..=last.parse().unwrap()));
    part.headers_mut().insert("content-range", format!("bytes {first}-{last}/{}", object.len()).parse().unwrap());
    part
}

pub(super) struct Server {
    pub(super) address: String,
    state: Arc<Mutex<State>>,
}

async fn respond(state: Arc<Mutex<State>>, request: hyper::Request<hyper::body::Incoming>) -> hyper::Result<Answer> {
    let (head, body) = request.into_parts();
    let url = reqwest::Url::parse(&format!("http://bucket{}", head.uri)).unwrap();
    let path = percent_encoding::percent_decode_str(url.path()).decode_utf8_lossy();
    let call = Call {
        method: head.method.to_string(),
        key: path.splitn(3, '/').nth(2).unwrap_or("").to_owned(),
        query: url.query_pairs().into_owned().collect(),
        headers: head.headers,
        body: body.collect().await?.to_bytes(),
    };
    let answer = state.lock().serve(call);
    if let Some(delay) = answer.extensions().get() {
        tokio::time::sleep(*delay).await;
    }
    Ok(answer)
}

impl Server {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Self { address: listener.local_addr().unwrap().to_string(), state: Arc::default() };
        let state = server.state.clone();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let state = state.clone();
                let service = hyper::service::service_fn(move |request| respond(state.clone(), request));
                tokio::spawn(
                    hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(socket), service),
                );
            }
        });
        server
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// The rule sees each call first, and may answer it.
    pub(super) fn set_rule(&self, rule: impl FnMut(&Call, &mut Objects) -> Option<Answer> + Send + 'static) {
        self.state().rule = Some(Box::new(rule));
    }

    pub(super) fn count_calls(&self, is_counted: impl Fn(&Call) -> bool) -> usize {
        self.state().calls.iter().filter(|call| is_counted(call)).count()
    }

    pub(super) fn find_keys(&self, part: &str) -> Vec<String> {
        self.state().objects.keys().filter(|key| key.contains(part)).cloned().collect()
    }
}
