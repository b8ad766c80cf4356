//! The peer port. It is bound before the cluster forms, and stays open until consensus has shut down.
//!
//! Invariant: a member of a multi-member cluster does not start without its peer port. A single member with no
//! `listen-peer` setting runs without it if the bind fails.

use crate::config::{Forming, Settings};
use crate::error::{NodeError, io_error};
use crate::start::open_files;
use futures_util::FutureExt;
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_net::relay::RELAYED_REQUESTS_MAX;
use tenure_net::tls::MemberTls;
use tenure_net::{Limits, Listener};
use tenure_peer::PeerServer;
use tenure_raft::Consensus;
use tokio_util::sync::CancellationToken;

/// The drain time for peer streams at shutdown. It is short because they are cut off anyway.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(100);
const STOP_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct PeerPort {
    bound: Result<Listener, NodeError>,
}

/// The port while it is served.
#[derive(Debug)]
pub(crate) struct RunningPeerPort {
    bind_error: Option<NodeError>,
    closing: CancellationToken,
    tasks: TaskSet,
}

impl PeerPort {
    pub(crate) async fn bind(config: &Settings) -> Result<Self, NodeError> {
        let address = config.listen_peer;
        let listener = Listener::bind(address).await;
        let bound = listener.map_err(io_error(format!("listen on {address} for other members"), "--listen-peer"));
        if config.forming != Forming::Alone || config.listen_peer_set {
            return Ok(Self { bound: Ok(bound?) });
        }
        Ok(Self { bound })
    }

    /// Returns the advertised peer URL, or an empty string if the port is not bound. `restored` is the URL that a
    /// restore gave this member.
    pub(crate) fn advertised_url(&self, config: &Settings, restored: Option<&String>) -> String {
        let own = match &config.forming {
            Forming::Static(members) => members.iter().find(|(name, _)| *name == config.name).map(|(_, url)| url),
            Forming::Alone | Forming::Expect { .. } | Forming::Join(_) => None,
        };
        match (&self.bound, restored.or(own)) {
            (Err(_), _) => String::new(),
            (Ok(_), _) if !config.advertise_peer.is_empty() => config.advertise_peer.clone(),
            (Ok(_), Some(own)) => own.clone(),
            (Ok(listener), None) => format!("http://{}", listener.address()),
        }
    }

    pub(crate) fn serve(self, door: PeerServer, tls: &MemberTls) -> RunningPeerPort {
        let (closing, tasks) = (CancellationToken::new(), TaskSet::new());
        let listener = match self.bound {
            Ok(listener) => listener.with_tls(Some(tls.server_tls())).for_peers(),
            Err(error) => return RunningPeerPort { bind_error: Some(error), closing, tasks },
        };
        let handler = move |request| door.clone().handle(request);
        let allowed = super::limits::build_limits(open_files::connection_limits().peers);
        let allowed = Limits { streams_max: RELAYED_REQUESTS_MAX, ..allowed };
        let serving = listener.serve(handler, allowed, tasks.clone(), closing.clone(), DRAIN_TIMEOUT);
        // Peers keep their streams open until the port closes.
        tasks.spawn("peer port", serving.map(drop));
        RunningPeerPort { bind_error: None, closing, tasks }
    }
}

impl RunningPeerPort {
    /// Fails if the port could not be bound and the cluster has other members.
    pub(crate) fn require_bound_unless_alone(&self, consensus: &Consensus) -> Result<(), NodeError> {
        match &self.bind_error {
            Some(error) if consensus.roster().list().len() > 1 => Err(crate::error::setting_error(error.to_string())),
            Some(error) => {
                tracing::info!("running without a peer port, so other members cannot join: {error}");
                Ok(())
            }
            None => Ok(()),
        }
    }

    pub(crate) async fn shut_down(self) {
        self.closing.cancel();
        // Any remaining connections end with the process.
        self.tasks.stop(STOP_TIMEOUT).await;
    }
}
