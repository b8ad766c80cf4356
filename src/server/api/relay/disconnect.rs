//! What the end of a lease's hold says about its client, for the member that serves the hold and for one that relays
//! it. This module must not know how a lease is revoked.

use hyper::header::HeaderName;
use std::time::Duration;
use tenure_net::{ClientProbe, StreamEnd};
use tenure_service::Service;

/// The response header of a hold that says what a disconnect does.
pub(crate) const TENURE_ON_DISCONNECT: HeaderName = HeaderName::from_static("tenure-on-disconnect");
pub(crate) const UNLESS_RENEWED: &str = "revoke-unless-renewed";
/// The request header with which a relaying member says that its client has closed a hold. Nothing is held then.
pub(crate) const TENURE_CLIENT_CLOSED: HeaderName = HeaderName::from_static("tenure-client-closed");
/// How long the client's host may take to acknowledge a line of a hold with `renew=false` on HTTP/1. After that, the
/// member drops the connection. So a close that the network has delayed for longer is never taken for a fresh one.
pub(crate) const WATCHING_ACK_TIMEOUT: Duration = Duration::from_secs(2);
/// A renewal this soon after a close may have been sent before the client died.
pub(crate) const RENEWAL_IN_FLIGHT: Duration = Duration::from_millis(200);
/// A member that was paused finds its closed connections within this time after it resumes.
const RESUME_TIME_MAX: Duration = Duration::from_secs(5);

/// For a stream that was just dropped, returns how it has ended. `Broken` also stands for an end at an unknown time.
pub(crate) async fn wait_for_ending(client: &ClientProbe, service: &Service) -> StreamEnd {
    if client.is_http2() {
        // A connection that fails drops its streams a moment before its socket.
        tokio::time::sleep(RENEWAL_IN_FLIGHT).await;
    }
    if service.lease().was_paused_within(RESUME_TIME_MAX) { StreamEnd::Broken } else { client.find_ending() }
}
