//! Requests to a member that need not belong to this cluster. They are used to form and join clusters.

use super::codec::MessageCodec;
use super::hello::HandshakeError;
use super::link::{build_endpoint, parse_authority};
use super::lookup::look_up_and_dial;
use super::server::{MEET, add_endorsement_header, resolve_member_key};
use super::transport::{Settings, describe_status};
use bytes::Bytes;
use std::future::{Ready, ready};
use std::io;
use std::task::{Context, Poll};
use std::time::Duration;
use tenure_dial::internal::is_certificate_refusal;
use tenure_net::tls::{OutgoingTls, is_plaintext_peer};
use tenure_net::{HyperWire, Security, Wire, root_cause};
use tenure_telemetry::peers::PeerMetrics;
use thiserror::Error;
use tonic::client::Grpc;
use tonic::codegen::Service;
use tonic::codegen::http::Uri;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Channel;
use tonic::{Code, Request};

/// A dedicated connection for `Meet` requests to one member.
#[derive(Debug)]
pub struct MeetClient {
    url: String,
    /// The hash of the peer's TLS key. With CA certificates, the peer's member key
    /// is a different one and comes with its response.
    pub key: u128,
    outgoing_tls: OutgoingTls,
    channel: Channel,
    metrics: PeerMetrics,
}

/// Why a request has failed, in words for the user.
#[derive(Debug, Error)]
pub enum MeetError {
    /// A member is there, but one end does not accept the other, or the member declines the request.
    #[error("{0}")]
    Refused(String),
    /// Nothing shows whether a member is there.
    #[error("{0}")]
    Silent(String),
}

impl From<MeetError> for String {
    fn from(error: MeetError) -> Self {
        error.to_string()
    }
}

impl MeetClient {
    /// Connects to whichever member answers at `url`.
    pub async fn dial(url: &str, settings: &Settings) -> Result<Self, MeetError> {
        let authority = parse_authority(url).map_err(MeetError::Silent)?;
        let patience = settings.dial_timeouts();
        let calling = settings.tls.build_outgoing_tls(None).map_err(|error| MeetError::Silent(error.to_string()))?;
        let wire = look_up_and_dial(&Security::Tls(calling.tls.clone()), &authority, patience).await;
        let wire = wire.map_err(|error| {
            let cause = if is_plaintext_peer(&error) {
                HandshakeError::not_a_peer_port().to_string()
            } else {
                root_cause(&error)
            };
            let why = format!("{authority}: {cause}");
            if is_certificate_refusal(&error) { MeetError::Refused(why) } else { MeetError::Silent(why) }
        })?;
        let key = wire.peer_key_hash().ok_or_else(|| MeetError::Refused(format!("{authority} has shown no key")))?;
        let channel = build_single_use_channel(wire, &authority, settings).map_err(MeetError::Silent)?;
        Ok(Self { url: url.to_owned(), key, outgoing_tls: calling, channel, metrics: settings.metrics.clone() })
    }

    /// Sends a request. Returns the response and the hash of the responder's member key.
    pub async fn send(&self, question: Bytes, within: Duration) -> Result<(Bytes, u128), MeetError> {
        let mut grpc = Grpc::new(self.channel.clone());
        let exchange = async {
            grpc.ready().await.map_err(|error| self.describe_failure(root_cause(&error)))?;
            let mut question = Request::new(question);
            add_endorsement_header(self.outgoing_tls.vouched.as_deref(), question.metadata_mut());
            let answer = grpc.unary(question, PathAndQuery::from_static(MEET), MessageCodec::new(&self.metrics)).await;
            let why = |status: tonic::Status| match status.code() {
                Code::Unimplemented => {
                    MeetError::Silent(format!("{}: {}", self.url, HandshakeError::not_a_peer_port()))
                }
                Code::FailedPrecondition => MeetError::Refused(status.message().to_owned()),
                _ => self.describe_failure(describe_status(&status)),
            };
            let answer = answer.map_err(why)?;
            let key = resolve_member_key(answer.metadata(), self.key);
            Ok((answer.into_inner(), key))
        };
        let late = || Err(MeetError::Silent(format!("{} did not respond in time", self.url)));
        tokio::time::timeout(within, exchange).await.unwrap_or_else(|_| late())
    }

    /// Tells whether the peer rejected our certificate. In TLS 1.3 that alert arrives after our handshake has ended,
    /// so h2 reads it. h2 keeps only the text of an I/O error's cause, which leaves no type to match on.
    fn describe_failure(&self, why: String) -> MeetError {
        let url = &self.url;
        if why.contains("alert") {
            MeetError::Refused(format!(
                "{url}: {why}; check that --peer-tls-cert and --peer-tls-ca belong to its cluster"
            ))
        } else {
            MeetError::Silent(format!("{url}: {why}"))
        }
    }
}

/// Returns a channel that uses this one connection and never reconnects.
fn build_single_use_channel(wire: Wire, authority: &str, settings: &Settings) -> Result<Channel, String> {
    let only = SingleUseConnector(Some(HyperWire::new(wire)));
    Ok(build_endpoint(authority, &settings.connect_options(Security::Plain))?.connect_with_connector_lazy(only))
}

struct SingleUseConnector(Option<HyperWire>);

impl Service<Uri> for SingleUseConnector {
    type Response = HyperWire;
    type Error = io::Error;
    type Future = Ready<io::Result<HyperWire>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        ready(self.0.take().ok_or_else(|| io::ErrorKind::NotConnected.into()))
    }
}
