//! Encodes benchmark requests for REST or for etcd's JSON gateway, so that one loop can measure both.
//!
//! Keys are plain text (`keys` ensures that), so nothing is escaped.

use super::keys::Keyspace;
use crate::client::etcd::range_end;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use std::io::Write as _;
use std::sync::Arc;

/// One request. Keys are given by their number in the key space.
#[derive(Debug, Clone, Copy)]
pub(super) enum Operation<'a> {
    Get {
        key: u64,
        stale: bool,
    },
    Put {
        key: u64,
    },
    /// One transaction that puts all of these keys.
    Txn {
        keys: &'a [u64],
    },
    /// Reads `limit` keys, starting at `from`.
    Range {
        from: u64,
        limit: u64,
        stale: bool,
    },
    /// Counts all keys of the key space.
    Count {
        stale: bool,
    },
}

/// Writes requests into reusable buffers.
#[derive(Debug)]
pub(super) struct RequestEncoder {
    is_etcd_gateway: bool,
    keys: Arc<Keyspace>,
    /// The value as it appears in a body: base64 for the gateway.
    value: Arc<str>,
    /// Header lines for every request: the host and the credentials.
    header_lines: String,
    body: Vec<u8>,
    plain_key: Vec<u8>,
    encoded_key: String,
}

/// Encodes the value as `RequestEncoder` expects it: base64 for the gateway, unchanged for REST.
pub(super) fn encode_value(etcd: bool, plain: String) -> Arc<str> {
    if etcd { BASE64_STANDARD.encode(plain).into() } else { plain.into() }
}

// Writing to a Vec cannot fail.
impl RequestEncoder {
    pub(super) fn new(etcd: bool, keys: Arc<Keyspace>, value: Arc<str>, lines: String) -> Self {
        let body = Vec::with_capacity(64 << 10);
        Self {
            is_etcd_gateway: etcd,
            keys,
            value,
            header_lines: lines,
            body,
            plain_key: Vec::new(),
            encoded_key: String::new(),
        }
    }

    pub(super) fn encode_operation(&mut self, request: &mut Vec<u8>, ask: Operation<'_>) {
        match ask {
            Operation::Get { key, stale } => self.encode_get(request, key, stale),
            Operation::Put { key } => self.encode_put(request, key),
            Operation::Txn { keys } => self.encode_txn(request, keys),
            Operation::Range { from, limit, stale } => self.encode_range(request, from, limit, stale),
            Operation::Count { stale } => self.encode_count(request, stale),
        }
    }

    fn encode_get(&mut self, request: &mut Vec<u8>, key: u64, stale: bool) {
        request.clear();
        if self.is_etcd_gateway {
            self.clear_body_and_encode_key(key);
            let serializable = if stale { ",\"serializable\":true" } else { "" };
            write!(self.body, "{{\"key\":\"{}\"{serializable}}}", self.encoded_key).ok();
            return self.encode_post(request, "/v3/kv/range");
        }
        request.extend_from_slice(b"GET /v1/kv/");
        self.keys.write_key(key, request);
        request.extend_from_slice(if stale { &b"?consistency=stale"[..] } else { b"" });
        write!(request, " HTTP/1.1\r\n{}\r\n", self.header_lines).ok();
    }

    fn encode_put(&mut self, request: &mut Vec<u8>, key: u64) {
        request.clear();
        if self.is_etcd_gateway {
            self.clear_body_and_encode_key(key);
            write!(self.body, "{{\"key\":\"{}\",\"value\":\"{}\"}}", self.encoded_key, self.value).ok();
            return self.encode_post(request, "/v3/kv/put");
        }
        request.extend_from_slice(b"PUT /v1/kv/");
        self.keys.write_key(key, request);
        write!(request, " HTTP/1.1\r\n{}content-length: {}\r\n\r\n", self.header_lines, self.value.len()).ok();
        request.extend_from_slice(self.value.as_bytes());
    }

    /// Writes one transaction that puts all of these keys.
    fn encode_txn(&mut self, request: &mut Vec<u8>, keys: &[u64]) {
        request.clear();
        self.body.clear();
        self.body.extend_from_slice(if self.is_etcd_gateway { b"{\"success\":[" } else { b"{\"then\":[" });
        for (position, &key) in keys.iter().enumerate() {
            if position > 0 {
                self.body.push(b',');
            }
            let name = if self.is_etcd_gateway { "requestPut" } else { "put" };
            write!(self.body, "{{\"{name}\":{{\"key\":\"").ok();
            if self.is_etcd_gateway {
                self.encode_key_base64(key);
                self.body.extend_from_slice(self.encoded_key.as_bytes());
            } else {
                self.keys.write_key(key, &mut self.body);
            }
            write!(self.body, "\",\"value\":\"{}\"}}}}", self.value).ok();
        }
        self.body.extend_from_slice(b"]}");
        self.encode_post(request, if self.is_etcd_gateway { "/v3/kv/txn" } else { "/v1/txn" });
    }

    /// Writes a request that reads `limit` keys, starting at `from`.
    fn encode_range(&mut self, request: &mut Vec<u8>, from: u64, limit: u64, stale: bool) {
        request.clear();
        if self.is_etcd_gateway {
            self.clear_body_and_encode_key(from);
            write!(self.body, "{{\"key\":\"{}\",\"rangeEnd\":\"", self.encoded_key).ok();
            self.encode_key_base64(from + limit);
            let serializable = if stale { ",\"serializable\":true" } else { "" };
            write!(self.body, "{}\"{serializable}}}", self.encoded_key).ok();
            return self.encode_post(request, "/v3/kv/range");
        }
        request.extend_from_slice(b"GET /v1/kv?start=");
        self.keys.write_key(from, request);
        request.extend_from_slice(b"&end=");
        self.keys.write_key(from + limit, request);
        write!(request, "&limit={limit}{}", if stale { "&consistency=stale" } else { "" }).ok();
        write!(request, " HTTP/1.1\r\n{}\r\n", self.header_lines).ok();
    }

    /// Writes a request that counts the keys.
    fn encode_count(&mut self, request: &mut Vec<u8>, stale: bool) {
        request.clear();
        if self.is_etcd_gateway {
            self.body.clear();
            let range = self.keys.range();
            let key = BASE64_STANDARD.encode(&range.start);
            let end = BASE64_STANDARD.encode(range_end(range.end));
            let serializable = if stale { ",\"serializable\":true" } else { "" };
            write!(self.body, "{{\"key\":\"{key}\",\"rangeEnd\":\"{end}\",\"countOnly\":true{serializable}}}").ok();
            return self.encode_post(request, "/v3/kv/range");
        }
        let consistency = if stale { "&consistency=stale" } else { "" };
        let prefix = self.keys.prefix();
        write!(request, "GET /v1/kv?prefix={prefix}&count_only{consistency} HTTP/1.1\r\n").ok();
        write!(request, "{}\r\n", self.header_lines).ok();
    }

    /// Clears the body and stores the key as base64 in `encoded_key`.
    fn clear_body_and_encode_key(&mut self, key: u64) {
        self.body.clear();
        self.encode_key_base64(key);
    }

    fn encode_key_base64(&mut self, key: u64) {
        self.plain_key.clear();
        self.keys.write_key(key, &mut self.plain_key);
        self.encoded_key.clear();
        BASE64_STANDARD.encode_string(&self.plain_key, &mut self.encoded_key);
    }

    fn encode_post(&self, request: &mut Vec<u8>, path: &str) {
        let (lines, length) = (&self.header_lines, self.body.len());
        write!(request, "POST {path} HTTP/1.1\r\n{lines}content-type: application/json\r\n").ok();
        write!(request, "content-length: {length}\r\n\r\n").ok();
        request.extend_from_slice(&self.body);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn new_encoder(etcd: bool) -> RequestEncoder {
        let keys = Arc::new(Keyspace::new("b/", 8, 100).unwrap());
        RequestEncoder::new(etcd, keys, encode_value(etcd, "abc".to_owned()), "host: h:1\r\n".to_owned())
    }

    fn capture_request(write: impl FnOnce(&mut Vec<u8>)) -> String {
        let mut request = b"what was there before".to_vec();
        write(&mut request);
        String::from_utf8(request).unwrap()
    }

    #[test]
    fn rest_requests_are_encoded() {
        let mut requests = new_encoder(false);
        assert_eq!(
            capture_request(|out| requests.encode_get(out, 7, false)),
            "GET /v1/kv/b/000007 HTTP/1.1\r\nhost: h:1\r\n\r\n"
        );
        assert!(
            capture_request(|out| requests.encode_get(out, 7, true))
                .starts_with("GET /v1/kv/b/000007?consistency=stale ")
        );
        let put = capture_request(|out| requests.encode_put(out, 7));
        assert_eq!(put, "PUT /v1/kv/b/000007 HTTP/1.1\r\nhost: h:1\r\ncontent-length: 3\r\n\r\nabc");
        let txn = capture_request(|out| requests.encode_txn(out, &[1, 2]));
        let body = txn.split("\r\n\r\n").nth(1).unwrap();
        let put = |key: &str| format!(r#"{{"put":{{"key":"{key}","value":"abc"}}}}"#);
        assert_eq!(body, format!(r#"{{"then":[{},{}]}}"#, put("b/000001"), put("b/000002")));
        assert!(txn.contains(&format!("content-length: {}\r\n", body.len())), "{txn}");
        let range = capture_request(|out| requests.encode_range(out, 7, 5, true));
        assert!(range.starts_with("GET /v1/kv?start=b/000007&end=b/000012&limit=5&consistency=stale HTTP/1.1\r\n"));
        assert!(
            capture_request(|out| requests.encode_count(out, false))
                .starts_with("GET /v1/kv?prefix=b/&count_only HTTP/1.1\r\n")
        );
    }

    #[test]
    fn etcd_gateway_requests_are_encoded() {
        let mut requests = new_encoder(true);
        let body = |request: String, path: &str| {
            assert!(request.starts_with(&format!("POST {path} HTTP/1.1\r\n")), "{request}");
            let (head, body) = request.split_once("\r\n\r\n").unwrap();
            assert!(head.contains(&format!("content-length: {}", body.len())), "{request}");
            serde_json::from_str::<serde_json::Value>(body).unwrap()
        };
        let (key, value) = (BASE64_STANDARD.encode("b/000007"), BASE64_STANDARD.encode("abc"));
        let json = serde_json::json!({"key": key});
        assert_eq!(body(capture_request(|out| requests.encode_get(out, 7, false)), "/v3/kv/range"), json);
        let json = serde_json::json!({"key": key, "serializable": true});
        assert_eq!(body(capture_request(|out| requests.encode_get(out, 7, true)), "/v3/kv/range"), json);
        let json = serde_json::json!({"key": key, "value": value});
        assert_eq!(body(capture_request(|out| requests.encode_put(out, 7)), "/v3/kv/put"), json);
        let json = serde_json::json!({"success": [{"requestPut": json}, {"requestPut": json}]});
        assert_eq!(body(capture_request(|out| requests.encode_txn(out, &[7, 7])), "/v3/kv/txn"), json);
        let json = serde_json::json!({"key": key, "rangeEnd": BASE64_STANDARD.encode("b/000012")});
        assert_eq!(body(capture_request(|out| requests.encode_range(out, 7, 5, false)), "/v3/kv/range"), json);
        let (key, end) = (BASE64_STANDARD.encode("b/"), BASE64_STANDARD.encode("b0"));
        let json = serde_json::json!({"key": key, "rangeEnd": end, "countOnly": true, "serializable": true});
        assert_eq!(body(capture_request(|out| requests.encode_count(out, true)), "/v3/kv/range"), json);
    }
}
