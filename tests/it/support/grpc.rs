//! Test clients for etcd's gRPC services.

use std::time::Duration;
use tenure_commands::client::etcd::pb;
use tokio::sync::mpsc;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status, Streaming};

pub(crate) use pb::etcdserverpb as etcd;
pub(crate) use pb::mvccpb;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) async fn connect_channel(address: &str) -> Channel {
    Endpoint::from_shared(format!("http://{address}")).unwrap().connect().await.expect("the member is there")
}

/// A client of one member.
#[derive(Debug, Clone)]
pub(crate) struct EtcdClient(pub(crate) Channel);

impl EtcdClient {
    pub(crate) async fn connect(address: &str) -> Self {
        Self(connect_channel(address).await)
    }

    /// Connects to the member at `address`, but sends `host` as the host name.
    pub(crate) async fn connect_with_host(address: &str, host: &str) -> Self {
        let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
        let endpoint = endpoint.origin(format!("http://{host}").parse().unwrap());
        Self(endpoint.connect().await.expect("the member is there"))
    }

    pub(crate) fn kv(&self) -> etcd::kv_client::KvClient<Channel> {
        etcd::kv_client::KvClient::new(self.0.clone()).max_decoding_message_size(usize::MAX)
    }

    pub(crate) fn lease(&self) -> etcd::lease_client::LeaseClient<Channel> {
        etcd::lease_client::LeaseClient::new(self.0.clone())
    }

    pub(crate) fn maintenance(&self) -> etcd::maintenance_client::MaintenanceClient<Channel> {
        etcd::maintenance_client::MaintenanceClient::new(self.0.clone())
    }

    pub(crate) async fn range(&self, request: etcd::RangeRequest) -> Result<etcd::RangeResponse, Status> {
        Ok(self.kv().range(request).await?.into_inner())
    }

    pub(crate) async fn put(&self, key: &str, value: &str) -> i64 {
        let request = etcd::PutRequest { key: to_bytes(key), value: to_bytes(value), ..Default::default() };
        header_revision(&self.kv().put(request).await.unwrap().into_inner().header)
    }

    pub(crate) async fn txn(&self, request: etcd::TxnRequest) -> Result<etcd::TxnResponse, Status> {
        Ok(self.kv().txn(request).await?.into_inner())
    }

    pub(crate) async fn compact(&self, revision: i64) -> Result<(), Status> {
        self.kv().compact(etcd::CompactionRequest { revision, physical: false }).await.map(drop)
    }

    pub(crate) async fn grant_lease(&self, ttl: i64) -> i64 {
        self.lease().lease_grant(etcd::LeaseGrantRequest { ttl, id: 0 }).await.unwrap().into_inner().id
    }

    /// Opens a watch stream with the metadata that Kubernetes sends.
    pub(crate) async fn open_watch(&self) -> WatchStream {
        let (questions, mut asked) = mpsc::channel(64);
        let stream = futures_util::stream::poll_fn(move |cx| asked.poll_recv(cx));
        let mut client = etcd::watch_client::WatchClient::new(self.0.clone()).max_decoding_message_size(usize::MAX);
        let answers = client.watch(require_leader(stream)).await.expect("a stream").into_inner();
        WatchStream { requests: questions, responses: answers }
    }
}

/// Adds the metadata that etcd's client sends for `WithRequireLeader`.
pub(crate) fn require_leader<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("hasleader", "true".parse().unwrap());
    request
}

pub(crate) struct WatchStream {
    requests: mpsc::Sender<etcd::WatchRequest>,
    responses: Streaming<etcd::WatchResponse>,
}

impl WatchStream {
    pub(crate) async fn send_request(&self, union: etcd::watch_request::RequestUnion) {
        self.requests.send(etcd::WatchRequest { request_union: Some(union) }).await.expect("the stream is open");
    }

    pub(crate) async fn create(&self, create: etcd::WatchCreateRequest) {
        self.send_request(etcd::watch_request::RequestUnion::CreateRequest(create)).await;
    }

    pub(crate) async fn request_progress(&self) {
        self.send_request(etcd::watch_request::RequestUnion::ProgressRequest(etcd::WatchProgressRequest {})).await;
    }

    /// Returns the next message, or the status that ended the stream.
    pub(crate) async fn next(&mut self) -> Result<etcd::WatchResponse, Status> {
        let answer = tokio::time::timeout(RESPONSE_TIMEOUT, self.responses.message()).await.expect("something is said");
        answer.map(|answer| answer.expect("the stream goes on"))
    }

    /// Returns whether no message arrives within this time.
    pub(crate) async fn is_silent(&mut self, within: Duration) -> bool {
        tokio::time::timeout(within, self.responses.message()).await.is_err()
    }

    /// Closes the request side. Existing watches keep running.
    pub(crate) fn half_close(self) -> Streaming<etcd::WatchResponse> {
        self.responses
    }
}

pub(crate) fn to_bytes(text: &str) -> bytes::Bytes {
    bytes::Bytes::copy_from_slice(text.as_bytes())
}

/// Returns the key and range end for a prefix.
pub(crate) fn prefix_bounds(text: &str) -> (bytes::Bytes, bytes::Bytes) {
    let mut end = text.as_bytes().to_vec();
    *end.last_mut().expect("a prefix") += 1;
    (to_bytes(text), end.into())
}

pub(crate) fn prefix_range_request(text: &str) -> etcd::RangeRequest {
    let (key, range_end) = prefix_bounds(text);
    etcd::RangeRequest { key, range_end, ..Default::default() }
}

pub(crate) fn prefix_watch_request(text: &str, start_revision: i64) -> etcd::WatchCreateRequest {
    let (key, range_end) = prefix_bounds(text);
    etcd::WatchCreateRequest { key, range_end, start_revision, prev_kv: true, ..Default::default() }
}

pub(crate) fn header_revision(header: &Option<etcd::ResponseHeader>) -> i64 {
    header.as_ref().expect("a header").revision
}

/// Returns the code and message of an expected error. Clients distinguish errors by these two.
pub(crate) fn error_code_and_message<T: std::fmt::Debug>(answer: Result<T, Status>) -> (Code, String) {
    let status = answer.expect_err("a refusal");
    (status.code(), status.message().to_owned())
}

pub(crate) fn to_request_op(request: etcd::request_op::Request) -> etcd::RequestOp {
    etcd::RequestOp { request: Some(request) }
}

pub(crate) fn put_op(key: &str, value: &str, lease: i64) -> etcd::RequestOp {
    let put = etcd::PutRequest { key: to_bytes(key), value: to_bytes(value), lease, ..Default::default() };
    to_request_op(etcd::request_op::Request::RequestPut(put))
}

pub(crate) fn get_op(key: &str) -> etcd::RequestOp {
    to_request_op(etcd::request_op::Request::RequestRange(etcd::RangeRequest {
        key: to_bytes(key),
        ..Default::default()
    }))
}

pub(crate) fn delete_op(key: &str) -> etcd::RequestOp {
    to_request_op(etcd::request_op::Request::RequestDeleteRange(etcd::DeleteRangeRequest {
        key: to_bytes(key),
        ..Default::default()
    }))
}

/// Builds a transaction like the Kubernetes apiserver's: `then` runs only if the key has this mod revision.
pub(crate) fn txn_if_mod_revision(
    key: &str,
    revision: i64,
    then: etcd::RequestOp,
    other: Option<etcd::RequestOp>,
) -> etcd::TxnRequest {
    use etcd::compare::{CompareResult, CompareTarget, TargetUnion};
    let compare = etcd::Compare {
        result: i32::from(CompareResult::Equal),
        target: i32::from(CompareTarget::Mod),
        key: to_bytes(key),
        target_union: Some(TargetUnion::ModRevision(revision)),
        ..Default::default()
    };
    etcd::TxnRequest { compare: vec![compare], success: vec![then], failure: other.into_iter().collect() }
}
