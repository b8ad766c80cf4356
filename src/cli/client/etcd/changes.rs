//! Watches every key of an etcd server, and delivers whole revisions in order.

use super::pb::etcdserverpb as etcd;
use super::pb::mvccpb::Event;
use super::{ALL_KEYS, Etcd, EtcdError, login};
use bytes::Bytes;
use etcd::watch_request::RequestUnion;
use futures_util::stream;
use tokio::sync::mpsc;
use tonic::Streaming;

/// How many requests can be queued for the connection.
const QUEUED_REQUESTS_MAX: usize = 4;
const DENIED: &str = "permission denied";

#[derive(Debug)]
pub(crate) struct Changes {
    etcd: Etcd,
    requests: mpsc::Sender<etcd::WatchRequest>,
    responses: Streaming<etcd::WatchResponse>,
}

#[derive(Debug)]
pub(crate) enum Change {
    /// The events of one or more whole revisions.
    Events(Vec<Event>),
    /// All events up to this revision have been delivered.
    Progress(i64),
}

fn wrap_watch_request(union: RequestUnion) -> etcd::WatchRequest {
    etcd::WatchRequest { request_union: Some(union) }
}

impl Etcd {
    /// Watches all keys from this revision on.
    pub(crate) async fn watch(&self, from: i64) -> Result<Changes, EtcdError> {
        let (questions, mut asked) = mpsc::channel(QUEUED_REQUESTS_MAX);
        let create = etcd::WatchCreateRequest {
            key: Bytes::from_static(ALL_KEYS),
            range_end: Bytes::from_static(ALL_KEYS),
            start_revision: from,
            ..Default::default()
        };
        questions.try_send(wrap_watch_request(RequestUnion::CreateRequest(create))).ok();
        let mut client =
            etcd::watch_client::WatchClient::new(self.authenticated_channel()).max_decoding_message_size(usize::MAX);
        let answers = self.call_with_timeout(client.watch(stream::poll_fn(move |cx| asked.poll_recv(cx)))).await?;
        Ok(Changes { etcd: self.clone(), requests: questions, responses: answers })
    }
}

impl Changes {
    /// Requests a progress notification, which arrives as a later `Change`. Can be called at any time.
    pub(crate) fn request_progress(&self) {
        // If the queue is full, a request is already pending, and another would add nothing.
        self.requests.try_send(wrap_watch_request(RequestUnion::ProgressRequest(etcd::WatchProgressRequest {}))).ok();
    }

    /// Returns the next change. It is cancel-safe.
    pub(crate) async fn next(&mut self) -> Result<Change, EtcdError> {
        let ended = |message: &str| EtcdError::Unavailable {
            endpoint: self.etcd.current_endpoint_url(),
            message: message.to_owned(),
        };
        loop {
            let answer = self.responses.message().await.map_err(|status| self.etcd.status_to_error(&status))?;
            let answer = answer.ok_or_else(|| ended("the watch ended"))?;
            if answer.compact_revision > 0 {
                return Err(EtcdError::Compacted { endpoint: self.etcd.current_endpoint_url() });
            }
            if answer.canceled {
                // etcd cancels a watch with one of these reasons when its token has expired.
                let denied =
                    login::is_token_expired_message(&answer.cancel_reason) || answer.cancel_reason.contains(DENIED);
                if denied && self.etcd.login.is_password() {
                    return Err(EtcdError::LoggedOut {
                        endpoint: self.etcd.current_endpoint_url(),
                        message: answer.cancel_reason,
                    });
                }
                return Err(ended(&answer.cancel_reason));
            }
            if !answer.events.is_empty() {
                return Ok(Change::Events(answer.events));
            }
            if !answer.created
                && let Some(header) = answer.header
            {
                return Ok(Change::Progress(header.revision));
            }
        }
    }
}
