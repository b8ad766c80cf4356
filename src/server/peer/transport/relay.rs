//! Sends clients' requests to other members, over a connection that carries nothing else.
//!
//! Invariant: a connection is used only after an empty request has shown that each end accepts the other, so a client's
//! request is not lost to a member that is still starting. It must not know what the requests mean.

use super::{Connections, OPEN_TIMEOUT_MIN, PeerTransport};
use crate::server::RELAY;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_net::relay::{RelayBody, RelayConnection, RelayError, RelayTransport};
use tenure_net::root_cause;
use tenure_raft::{Consensus, Peer, TransportError};
use tokio_util::task::TaskTracker;
use tonic::Status;
use tonic::codegen::http::{Method, Request, Uri};
use tonic::metadata::MetadataMap;

/// How long a shutdown leaves the connections open for late requests, and for the bodies of responses.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);

#[derive(Debug, Clone)]
pub struct PeerRelay {
    /// Has its own connections, which carry no Raft messages.
    transport: PeerTransport,
    /// Group 0, which knows the members' addresses.
    cluster: Consensus,
    /// The requests that have no response yet, except for those that may last long.
    unanswered: TaskTracker,
}

impl PeerRelay {
    pub fn new(raft_transport: &PeerTransport, cluster: Consensus) -> Self {
        Self { transport: raft_transport.with_own_connections(), cluster, unanswered: TaskTracker::new() }
    }

    /// Cuts the connections, which ends relayed waits and streams. First it waits up to `patience` for other requests,
    /// because a write that is cut off has an unknown outcome. It allows `SHUTDOWN_GRACE` even if `patience` is shorter.
    pub async fn shut_down(&self, patience: Duration) {
        let drained = async {
            tokio::time::sleep(SHUTDOWN_GRACE).await;
            if !self.unanswered.is_empty() {
                self.unanswered.close();
                self.unanswered.wait().await;
                // So far, only the head of the last response has arrived.
                tokio::time::sleep(SHUTDOWN_GRACE).await;
            }
        };
        let has_relayed = !self.transport.0.peers.lock().is_empty();
        if has_relayed {
            drop(tokio::time::timeout(patience.max(SHUTDOWN_GRACE), drained).await);
        }
        self.transport.shutdown().await;
    }
}

impl RelayTransport for PeerRelay {
    fn send(&self, id: u64, request: RelayBody, may_last_long: bool) -> BoxFuture<'_, Result<RelayBody, RelayError>> {
        Box::pin(async move {
            let _unanswered = (!may_last_long).then(|| self.unanswered.token());
            match self.cluster.roster().get(id) {
                Some(member) => self.transport.relay(&Peer { id, member }, request).await,
                None => Err(RelayError::NotSent { why: "it is not a member".to_owned(), body: Some(request) }),
            }
        })
    }
}

impl PeerTransport {
    pub(crate) async fn relay(&self, peer: &Peer, request: RelayBody) -> Result<RelayBody, RelayError> {
        let (connections, connection) = match self.connect_for_relay(peer).await {
            Ok(connected) => connected,
            Err(TransportError::Unreachable(why) | TransportError::Failed(why)) => {
                return Err(RelayError::NotSent { why, body: Some(request) });
            }
        };
        let response = connection.send(connections.build_relay_request(request)).await?;
        match Status::from_header_map(response.headers()) {
            Some(refusal) => Err(RelayError::NotSent { why: refusal.message().to_owned(), body: None }),
            None => Ok(response.into_body()),
        }
    }

    async fn connect_for_relay(&self, peer: &Peer) -> Result<(Arc<Connections>, RelayConnection), TransportError> {
        let connections = self.0.get_or_create_connections(peer)?;
        let within = connections.control.dialler.options().timeouts.connect + OPEN_TIMEOUT_MIN;
        let opened = tokio::time::timeout(within, connections.get_or_open_relay(&self.0.tasks)).await;
        let connection = opened.unwrap_or_else(|_| Err(connections.timeout_error(within)))?;
        Ok((connections, connection))
    }
}

impl Connections {
    async fn get_or_open_relay(&self, tasks: &TaskSet) -> Result<RelayConnection, TransportError> {
        let mut known = self.relay.lock().await;
        match known.as_ref().filter(|connection| !connection.is_closed()) {
            Some(connection) => Ok(connection.clone()),
            None => Ok(known.insert(Box::pin(self.open_relay(tasks)).await?).clone()),
        }
    }

    async fn open_relay(&self, tasks: &TaskSet) -> Result<RelayConnection, TransportError> {
        let (dialler, url) = (&self.control.dialler, &self.peer.member.peer_url);
        let wire = dialler.dial().await.map_err(|error| self.report_unreachable(error.to_string()))?;
        let opened =
            RelayConnection::open(wire, dialler.options().ping_interval, dialler.options().ping_timeout, tasks).await;
        let connection = opened.map_err(|error| self.report_unreachable(format!("{url}: {}", root_cause(&error))))?;
        let response = connection.clone().send(self.build_relay_request(RelayBody::default())).await;
        let response = response.map_err(|(RelayError::NotSent { why, .. } | RelayError::Lost(why))| {
            self.report_unreachable(format!("{url}: {why}"))
        })?;
        if let Some(refusal) = Status::from_header_map(response.headers()) {
            return Err(self.classify_status(&refusal));
        }
        self.check_peer_identity(&MetadataMap::from_headers(response.into_parts().0.headers))?;
        Ok(connection)
    }

    fn build_relay_request(&self, body: RelayBody) -> Request<RelayBody> {
        let uri =
            Uri::builder().scheme("http").authority(self.control.dialler.authority()).path_and_query(RELAY).build();
        let mut request = Request::new(body);
        *request.method_mut() = Method::POST;
        // The authority was parsed from a URL, so it is valid.
        *request.uri_mut() = uri.unwrap_or_default();
        *request.headers_mut() = self.build_handshake_headers().into_headers();
        request
    }
}
