//! Calls for benchmarking a server, with as little overhead as possible. They can run one at a time or concurrently on
//! one connection.

use super::pb::etcdserverpb as etcd;
use super::pb::mvccpb::Event;
use super::pb::v3lockpb;
use super::{Etcd, EtcdError};
use bytes::Bytes;
use etcd::watch_request::RequestUnion;
use futures_util::{StreamExt as _, stream};
use std::collections::VecDeque;
use tokio::sync::mpsc;
use tonic::Streaming;

/// How many renewals can be queued for the connection.
const QUEUED_REQUESTS_MAX: usize = 4;

/// A range to read.
#[derive(Debug, Clone, Default)]
pub(crate) struct RangeQuery {
    pub(crate) key: Bytes,
    /// The end of the range. Empty means only `key`.
    pub(crate) end: Bytes,
    /// The maximum number of keys, or 0 for no limit.
    pub(crate) limit: i64,
    pub(crate) serializable: bool,
    pub(crate) count_only: bool,
}

/// The size of a range response, and its revision.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RangeSummary {
    pub(crate) kvs: usize,
    pub(crate) count: u64,
    pub(crate) revision: i64,
}

/// The result of a compare-and-swap.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SwapOutcome {
    Swapped,
    /// The key did not have the expected version. `version` is its current one, or 0 if the key does not exist.
    Conflict {
        version: i64,
    },
}

impl Etcd {
    pub(crate) async fn put(&self, key: Bytes, value: Bytes) -> Result<(), EtcdError> {
        let request = etcd::PutRequest { key, value, ..Default::default() };
        self.call_with_timeout(client!(self, kv_client::KvClient).put(request)).await.map(drop)
    }

    /// Writes `value` if the key has this version, and reads the key otherwise.
    pub(crate) async fn compare_and_swap(
        &self,
        key: Bytes,
        version: i64,
        value: Bytes,
    ) -> Result<SwapOutcome, EtcdError> {
        use etcd::request_op::Request;
        use etcd::response_op::Response;
        let target_union = Some(etcd::compare::TargetUnion::Version(version));
        // The defaults test the version for equality.
        let compare = vec![etcd::Compare { key: key.clone(), target_union, ..Default::default() }];
        let put = Request::RequestPut(etcd::PutRequest { key: key.clone(), value, ..Default::default() });
        let get = Request::RequestRange(etcd::RangeRequest { key, ..Default::default() });
        let [success, failure] = [put, get].map(|request| vec![etcd::RequestOp { request: Some(request) }]);
        let request = etcd::TxnRequest { compare, success, failure };
        let mut answer = self.call_with_timeout(client!(self, kv_client::KvClient).txn(request)).await?;
        if answer.succeeded {
            return Ok(SwapOutcome::Swapped);
        }
        let version = match answer.responses.pop().and_then(|op| op.response) {
            Some(Response::ResponseRange(range)) => range.kvs.first().map_or(0, |kv| kv.version),
            _ => 0,
        };
        Ok(SwapOutcome::Conflict { version })
    }

    pub(crate) async fn read_range_summary(&self, span: RangeQuery) -> Result<RangeSummary, EtcdError> {
        let RangeQuery { key, end, limit, serializable, count_only } = span;
        let request = etcd::RangeRequest { key, range_end: end, limit, serializable, count_only, ..Default::default() };
        let answer = self.call_with_timeout(client!(self, kv_client::KvClient).range(request)).await?;
        Ok(RangeSummary {
            kvs: answer.kvs.len(),
            count: u64::try_from(answer.count).unwrap_or_default(),
            revision: answer.header.map_or(0, |header| header.revision),
        })
    }

    /// Acquires a lock without a timeout, and returns the key that holds it.
    pub(crate) async fn lock(&self, name: Bytes, lease: i64) -> Result<Bytes, EtcdError> {
        let mut client = v3lockpb::lock_client::LockClient::new(self.authenticated_channel());
        let answer = client.lock(v3lockpb::LockRequest { name, lease }).await;
        Ok(answer.map_err(|status| self.status_to_error(&status))?.into_inner().key)
    }

    pub(crate) async fn unlock(&self, key: Bytes) -> Result<(), EtcdError> {
        let mut client = v3lockpb::lock_client::LockClient::new(self.authenticated_channel());
        self.call_with_timeout(client.unlock(v3lockpb::UnlockRequest { key })).await.map(drop)
    }

    /// Opens a keep-alive stream by renewing the lease `first`.
    pub(crate) async fn open_keep_alive_stream(&self, first: i64) -> Result<KeepAliveStream, EtcdError> {
        KeepAliveStream::open(self, first).await
    }

    /// Opens one stream with a watch for each key. They start at revision `from`, or now if that is 0.
    pub(crate) async fn watch_keys(&self, keys: Vec<Bytes>, from: i64) -> Result<Watches, EtcdError> {
        Watches::open(self, keys.into_iter().map(|key| build_create_watch_request(key, Bytes::new(), from)).collect())
            .await
    }

    /// Like `watch_keys`, but for one range.
    pub(crate) async fn watch_range(&self, (key, end): (Bytes, Bytes), from: i64) -> Result<Watches, EtcdError> {
        Watches::open(self, vec![build_create_watch_request(key, end, from)]).await
    }
}

fn build_create_watch_request(key: Bytes, range_end: Bytes, start_revision: i64) -> etcd::WatchRequest {
    let create = etcd::WatchCreateRequest { key, range_end, start_revision, ..Default::default() };
    etcd::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
}

/// Renews leases one at a time on a single stream.
#[derive(Debug)]
pub(crate) struct KeepAliveStream {
    etcd: Etcd,
    requests: mpsc::Sender<etcd::LeaseKeepAliveRequest>,
    responses: Streaming<etcd::LeaseKeepAliveResponse>,
}

impl KeepAliveStream {
    async fn open(etcd: &Etcd, first: i64) -> Result<Self, EtcdError> {
        let (questions, mut asked) = mpsc::channel(QUEUED_REQUESTS_MAX);
        // etcd does not open the stream until its first response, so queue a request first.
        questions.try_send(etcd::LeaseKeepAliveRequest { id: first }).ok();
        let mut client = client!(etcd, lease_client::LeaseClient);
        let answers =
            etcd.call_with_timeout(client.lease_keep_alive(stream::poll_fn(move |cx| asked.poll_recv(cx)))).await?;
        let mut this = Self { etcd: etcd.clone(), requests: questions, responses: answers };
        this.wait_for_renewal().await?;
        Ok(this)
    }

    pub(crate) async fn renew(&mut self, id: i64) -> Result<(), EtcdError> {
        if self.requests.send(etcd::LeaseKeepAliveRequest { id }).await.is_err() {
            return Err(self.stream_ended_error());
        }
        self.wait_for_renewal().await
    }

    async fn wait_for_renewal(&mut self) -> Result<(), EtcdError> {
        let answer = self.responses.message().await.map_err(|status| self.etcd.status_to_error(&status))?;
        let answer = answer.ok_or_else(|| self.stream_ended_error())?;
        if answer.ttl > 0 {
            return Ok(());
        }
        Err(EtcdError::LeaseNotFound { endpoint: self.etcd.current_endpoint_url(), id: answer.id })
    }

    fn stream_ended_error(&self) -> EtcdError {
        EtcdError::Unavailable { endpoint: self.etcd.current_endpoint_url(), message: "the stream ended".to_owned() }
    }
}

/// Watches that share a stream.
#[derive(Debug)]
pub(crate) struct Watches {
    etcd: Etcd,
    responses: Streaming<etcd::WatchResponse>,
    /// Events that arrived before the last watch was created.
    buffered_events: VecDeque<Vec<Event>>,
}

impl Watches {
    /// Opens the stream and waits until every watch has been created.
    async fn open(etcd: &Etcd, requests: Vec<etcd::WatchRequest>) -> Result<Self, EtcdError> {
        let count = requests.len();
        let asked = stream::iter(requests).chain(stream::pending());
        let mut client =
            etcd::watch_client::WatchClient::new(etcd.authenticated_channel()).max_decoding_message_size(usize::MAX);
        let answers = etcd.call_with_timeout(client.watch(asked)).await?;
        let mut this = Self { etcd: etcd.clone(), responses: answers, buffered_events: VecDeque::new() };
        let mut made = 0;
        while made < count {
            let answer = this.next_response().await?;
            made += usize::from(answer.created);
            if !answer.events.is_empty() {
                this.buffered_events.push_back(answer.events);
            }
        }
        Ok(this)
    }

    /// Returns the next events from any of the watches. It is cancel-safe.
    pub(crate) async fn next(&mut self) -> Result<Vec<Event>, EtcdError> {
        if let Some(events) = self.buffered_events.pop_front() {
            return Ok(events);
        }
        loop {
            let answer = self.next_response().await?;
            if !answer.events.is_empty() {
                return Ok(answer.events);
            }
        }
    }

    async fn next_response(&mut self) -> Result<etcd::WatchResponse, EtcdError> {
        let answer = self.responses.message().await.map_err(|status| self.etcd.status_to_error(&status))?;
        let ended = |message: &str| EtcdError::Unavailable {
            endpoint: self.etcd.current_endpoint_url(),
            message: message.to_owned(),
        };
        let answer = answer.ok_or_else(|| ended("the watch ended"))?;
        if answer.compact_revision > 0 {
            return Err(EtcdError::Compacted { endpoint: self.etcd.current_endpoint_url() });
        }
        if answer.canceled { Err(ended(&answer.cancel_reason)) } else { Ok(answer) }
    }
}
