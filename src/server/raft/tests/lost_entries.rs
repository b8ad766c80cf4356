//! A member that has lost entries that it acknowledged counts as unreachable.

use super::purged::log_id_at;
use super::*;
use crate::link::network::{Client, Network};
use crate::log::store::LogStore;
use crate::protocol::types::{Types, Vote};
use crate::protocol::wire::{self, WireHeartbeatResponse};
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use openraft::errors::RPCError;
use openraft::network::{NetStreamAppend, RPCOption, RaftNetworkFactory};
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use openraft::storage::RaftLogStorage;
use tenure_model::codec;
use tenure_telemetry::peers::PeerMetrics;

/// A member that gives the same response to every append and heartbeat.
#[derive(Debug)]
struct FixedResponse(Mutex<AppendResult<Types>>);

impl Transport for FixedResponse {
    fn call(&self, _: Peer, _: Lane, _: Bytes, _: Duration) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        let response = codec::encode(&WireHeartbeatResponse::from(self.0.lock().clone())).unwrap();
        std::future::ready(Ok(response.into())).boxed()
    }

    fn stream(
        &self,
        _: Peer,
        _: Lane,
        requests: BoxStream<'static, Bytes>,
        _: Duration,
    ) -> BoxFuture<'static, Result<BoxStream<'static, Result<Bytes, TransportError>>, TransportError>> {
        let response = Bytes::from(wire::encode(&*self.0.lock()).unwrap());
        std::future::ready(Ok(requests.map(move |_| Ok(response.clone())).boxed())).boxed()
    }
}

async fn is_unreachable(mut client: Client) -> bool {
    let append = AppendEntriesRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: Some(log_id_at(5)),
        entries: Vec::new(),
        leader_commit: None,
    };
    let mut responses = client.stream_append(stream::iter([append]), RPCOption::new(LONG)).await.unwrap();
    matches!(responses.next().await.unwrap(), Err(RPCError::Unreachable(_)))
}

#[tokio::test(start_paused = true)]
async fn conflict_with_an_acknowledged_entry_is_an_error_for_the_rest_of_the_term() {
    let (wal, recovered) = open_wal(&SimDisk::new(), &Arc::default());
    let _driver = DiskDriver::start(wal.clone(), BlockStores::default());
    let mut log = LogStore::new(wal, &recovered).unwrap();
    let response = Arc::new(FixedResponse(Mutex::new(Ok(Some(log_id_at(5))))));
    let (mut network, member) =
        (Network::new(response.clone(), log.clone(), PeerMetrics::default(), LONG), build_member(2));
    assert!(!is_unreachable(network.new_client(2, &member).await).await);

    *response.0.lock() = Err(AppendError::Conflict { log_id: log_id_at(5), hint: None });
    assert!(is_unreachable(network.new_heartbeat_client(2, &member).await).await);
    assert!(is_unreachable(network.new_client(2, &member).await).await);
    assert!(!is_unreachable(network.new_client(3, &build_member(3)).await).await);
    // Another leader may have replaced the entry in between.
    log.save_vote(&Vote::new(3, 1)).await.unwrap();
    assert!(!is_unreachable(network.new_client(2, &member).await).await);
}
