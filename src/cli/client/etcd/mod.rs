//! A client for etcd's gRPC API, covering what is needed to copy or benchmark a store. It works with etcd and with
//! Tenure members.
//!
//! Calls have a timeout, except `lock`, which waits until the lock is free, and `fetch_server_info`, which `connect`
//! calls. For a watch or keep-alive stream that is returned to the caller, the timeout covers only the call that opens
//! it, and not the responses on it.
//!
//! Invariants: every write can be repeated, because it states the desired result and not a change. Every error says
//! whether a retry may help.

/// Creates a client for one gRPC service. The macro must be defined above the modules that use it.
macro_rules! client {
    ($self:ident, $module:ident :: $client:ident) => {
        etcd::$module::$client::new($self.authenticated_channel())
            .max_decoding_message_size(usize::MAX)
            .max_encoding_message_size(usize::MAX)
    };
}

mod accounts;
mod changes;
mod load;
mod login;
pub mod pb;

pub(crate) use changes::{Change, Changes};
pub(crate) use load::{KeepAliveStream, RangeQuery, SwapOutcome};
pub use login::Login;

use super::Endpoint;
use super::dial::Dialler;
use bytes::Bytes;
use futures_util::stream;
use login::AuthInterceptor;
use pb::etcdserverpb as etcd;
use pb::mvccpb::KeyValue;
use std::future::Future;
use std::time::Duration;
use tenure_net::root_cause;
use thiserror::Error;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout of a call. It is long enough for a page of large values on a slow connection.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The HTTP/2 flow-control windows of one stream and of the whole connection.
const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 8 << 20;
/// As both key and `range_end`, this means all keys.
const ALL_KEYS: &[u8] = b"\0";

/// Converts a range's end to etcd's `range_end`. An open end cannot be left empty, because that means a single key.
#[must_use]
pub(crate) fn range_end(end: Option<Bytes>) -> Bytes {
    end.unwrap_or(Bytes::from_static(ALL_KEYS))
}

#[derive(Debug, Clone, Error)]
pub enum EtcdError {
    #[error("{0}")]
    Usage(String),
    #[error("cannot reach {endpoint}: {message}")]
    Unavailable { endpoint: String, message: String },
    #[error("{endpoint} does not respond like an etcd server: {message}")]
    NotEtcd { endpoint: String, message: String },
    #[error("{endpoint} has compacted the requested revision")]
    Compacted { endpoint: String },
    #[error("{endpoint} does not know lease {id:x}")]
    LeaseNotFound { endpoint: String, id: i64 },
    #[error("{endpoint} denied access: {message}")]
    Denied { endpoint: String, message: String },
    /// Logging in again fixes this, unless the password has changed.
    #[error("{endpoint} no longer accepts the login: {message}")]
    LoggedOut { endpoint: String, message: String },
    #[error("{endpoint} rejected the request: {message}")]
    Refused { endpoint: String, message: String },
}

/// A connection to one endpoint of a cluster. It can fail over to the others.
#[derive(Debug, Clone)]
pub struct Etcd {
    endpoints: Vec<Endpoint>,
    current: usize,
    channel: Channel,
    login: Login,
    interceptor: AuthInterceptor,
}

/// The server's cluster id and version, from `Status`.
#[derive(Debug, Clone)]
pub struct ServerInfo {
    pub(crate) cluster_id: u64,
    pub(crate) version: String,
}

#[derive(Debug, Clone)]
pub(crate) struct Page {
    pub(crate) kvs: Vec<KeyValue>,
    /// The number of keys in the range, regardless of the limit.
    pub(crate) count: u64,
    pub(crate) more: bool,
    /// The store's revision at the time of the read.
    pub(crate) revision: i64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Write {
    Put { key: Bytes, value: Bytes, lease: i64 },
    Delete { key: Bytes },
}

impl EtcdError {
    /// Returns true if a retry may succeed later, on another endpoint, or after logging in again.
    #[must_use]
    pub(crate) fn is_retryable(&self) -> bool {
        matches!(self, Self::Unavailable { .. } | Self::LoggedOut { .. })
    }
}

impl Write {
    #[must_use]
    pub(crate) fn key(&self) -> &Bytes {
        match self {
            Self::Put { key, .. } | Self::Delete { key } => key,
        }
    }

    #[must_use]
    pub(crate) fn size_bytes(&self) -> usize {
        match self {
            Self::Put { key, value, .. } => key.len() + value.len(),
            Self::Delete { key } => key.len(),
        }
    }
}

impl Etcd {
    /// Connects to the first endpoint that responds.
    ///
    /// # Errors
    /// No endpoint responds, the server is not an etcd, or the login is refused.
    pub async fn connect(endpoints: Vec<Endpoint>, login: Login) -> Result<(Self, ServerInfo), EtcdError> {
        let mut failure = EtcdError::Usage("no endpoint is configured".to_owned());
        for current in 0..endpoints.len() {
            match Self::dial(&endpoints[current]).await {
                Ok(channel) => {
                    let signed = login.initial_interceptor();
                    let mut this = Self { endpoints, current, channel, login, interceptor: signed };
                    this.log_in().await?;
                    let about = this.fetch_server_info().await?;
                    return Ok((this, about));
                }
                Err(error) => failure = error,
            }
        }
        Err(failure)
    }

    /// Whether a name and password were exchanged for a token.
    #[must_use]
    pub(crate) fn is_logged_in(&self) -> bool {
        self.login.is_password() && self.interceptor.authorization.is_some()
    }

    /// Exchanges the name and password for a token, if the server requires authentication.
    async fn log_in(&mut self) -> Result<(), EtcdError> {
        let Login::Password { name, password } = &self.login else { return Ok(()) };
        let request = etcd::AuthenticateRequest { name: name.clone(), password: password.clone() };
        let mut client = etcd::auth_client::AuthClient::new(self.channel());
        self.interceptor = match self.call_with_timeout(client.authenticate(request)).await {
            Ok(answer) => AuthInterceptor::from_authorization(&answer.token),
            // Authentication is off, so no token is needed.
            Err(EtcdError::Refused { message, .. }) if message.contains("authentication is not enabled") => {
                AuthInterceptor::default()
            }
            Err(error) => return Err(error),
        };
        Ok(())
    }

    async fn dial(endpoint: &Endpoint) -> Result<Channel, EtcdError> {
        let unavailable = |error: tonic::transport::Error| EtcdError::Unavailable {
            endpoint: endpoint.to_string(),
            message: root_cause(&error),
        };
        // The dialler handles TLS, so the URL is always `http`.
        let url = format!("http://{}", endpoint.authority());
        let dialled = tonic::transport::Endpoint::from_shared(url).map_err(unavailable)?;
        // Many large responses can be in flight at once, and none should have to wait for another's window.
        let dialled =
            dialled.initial_stream_window_size(STREAM_WINDOW).initial_connection_window_size(CONNECTION_WINDOW);
        // A watch has no deadline, so only pings reveal that its server is gone.
        dialled
            .http2_keep_alive_interval(CALL_TIMEOUT)
            .keep_alive_timeout(CALL_TIMEOUT)
            .connect_timeout(CONNECT_TIMEOUT)
            .connect_with_connector(Dialler(endpoint.clone()))
            .await
            .map_err(unavailable)
    }

    /// Fails over to the next reachable endpoint and logs in there. The current one is tried last.
    pub(crate) async fn fail_over(&mut self) {
        for step in 1..=self.endpoints.len() {
            let next = (self.current + step) % self.endpoints.len();
            if let Ok(channel) = Self::dial(&self.endpoints[next]).await {
                self.current = next;
                self.channel = channel;
                if self.log_in().await.is_ok() {
                    return;
                }
            }
        }
    }

    /// Returns the channel, for calls that this client has no method for.
    #[must_use]
    pub(crate) fn channel(&self) -> Channel {
        self.channel.clone()
    }

    fn authenticated_channel(&self) -> InterceptedService<Channel, AuthInterceptor> {
        InterceptedService::new(self.channel(), self.interceptor.clone())
    }

    fn current_endpoint_url(&self) -> String {
        self.endpoints[self.current].to_string()
    }

    async fn call_with_timeout<T>(
        &self,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, EtcdError> {
        match tokio::time::timeout(CALL_TIMEOUT, call).await {
            Ok(Ok(answer)) => Ok(answer.into_inner()),
            Ok(Err(status)) => Err(self.status_to_error(&status)),
            Err(_) => {
                Err(EtcdError::Unavailable { endpoint: self.current_endpoint_url(), message: "timed out".to_owned() })
            }
        }
    }

    fn status_to_error(&self, status: &Status) -> EtcdError {
        let (endpoint, message) = (self.current_endpoint_url(), status.message().to_owned());
        match status.code() {
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Internal | Code::Unknown => {
                EtcdError::Unavailable { endpoint, message }
            }
            Code::ResourceExhausted if message.contains("too many requests") => {
                EtcdError::Unavailable { endpoint, message }
            }
            Code::OutOfRange if message.contains("compacted") => EtcdError::Compacted { endpoint },
            Code::NotFound if message.contains("lease") => EtcdError::LeaseNotFound { endpoint, id: 0 },
            _ if self.login.is_password() && login::is_token_expired_message(&message) => {
                EtcdError::LoggedOut { endpoint, message }
            }
            Code::PermissionDenied | Code::Unauthenticated => EtcdError::Denied { endpoint, message },
            Code::InvalidArgument if login::is_login_rejected_message(&message) => {
                EtcdError::Denied { endpoint, message }
            }
            Code::Unimplemented => EtcdError::NotEtcd { endpoint, message },
            _ => EtcdError::Refused { endpoint, message },
        }
    }

    async fn fetch_server_info(&self) -> Result<ServerInfo, EtcdError> {
        let mut client = client!(self, maintenance_client::MaintenanceClient);
        let status = tokio::time::timeout(CALL_TIMEOUT, client.status(etcd::StatusRequest {})).await;
        let status = status.unwrap_or_else(|_| Err(Status::unavailable("timed out")));
        let status = status.map_err(|status| match self.status_to_error(&status) {
            // The connection worked, so the server is not an etcd.
            EtcdError::Unavailable { endpoint, message } if status.code() != Code::Unavailable => {
                EtcdError::NotEtcd { endpoint, message }
            }
            error => error,
        })?;
        let status = status.into_inner();
        let cluster_id = status.header.map_or(0, |header| header.cluster_id);
        Ok(ServerInfo { cluster_id, version: status.version })
    }

    /// Reads one page of keys from `start` to `end`, or to the end of the keyspace.
    pub(crate) async fn read_page(
        &self,
        (start, end): (Bytes, Option<Bytes>),
        revision: i64,
        limit: i64,
        keys_only: bool,
    ) -> Result<Page, EtcdError> {
        let request = etcd::RangeRequest {
            key: start,
            range_end: range_end(end),
            limit,
            revision,
            keys_only,
            ..Default::default()
        };
        let answer = self.call_with_timeout(client!(self, kv_client::KvClient).range(request)).await?;
        Ok(Page {
            kvs: answer.kvs,
            count: u64::try_from(answer.count).unwrap_or_default(),
            more: answer.more,
            revision: answer.header.map_or(0, |header| header.revision),
        })
    }

    /// Returns the number of keys, and the revision at which they were counted.
    pub async fn count_keys(&self) -> Result<(u64, i64), EtcdError> {
        let page = self.read_page((Bytes::from_static(ALL_KEYS), None), 0, 1, true).await?;
        Ok((page.count, page.revision))
    }

    /// Applies the writes in one transaction. They must fit its operation limit, and no key may appear twice.
    pub async fn write_in_txn(&self, writes: Vec<Write>) -> Result<i64, EtcdError> {
        use etcd::request_op::Request;
        let first_lease = writes.iter().find_map(|write| match write {
            Write::Put { lease, .. } if *lease != 0 => Some(*lease),
            _ => None,
        });
        let op = |write| {
            let request = match write {
                Write::Put { key, value, lease } => {
                    Request::RequestPut(etcd::PutRequest { key, value, lease, ..Default::default() })
                }
                Write::Delete { key } => {
                    Request::RequestDeleteRange(etcd::DeleteRangeRequest { key, ..Default::default() })
                }
            };
            etcd::RequestOp { request: Some(request) }
        };
        let request = etcd::TxnRequest { success: writes.into_iter().map(op).collect(), ..Default::default() };
        let answer = self.call_with_timeout(client!(self, kv_client::KvClient).txn(request)).await;
        let answer = answer.map_err(|error| match error {
            EtcdError::LeaseNotFound { endpoint, .. } => {
                EtcdError::LeaseNotFound { endpoint, id: first_lease.unwrap_or_default() }
            }
            error => error,
        })?;
        Ok(answer.header.map_or(0, |header| header.revision))
    }

    pub(crate) async fn leases(&self) -> Result<Vec<i64>, EtcdError> {
        let mut client = client!(self, lease_client::LeaseClient);
        let answer = self.call_with_timeout(client.lease_leases(etcd::LeaseLeasesRequest {})).await?;
        Ok(answer.leases.into_iter().map(|lease| lease.id).collect())
    }

    /// Returns a lease's granted TTL in seconds, or `None` if the lease has ended.
    pub(crate) async fn lease_granted_ttl(&self, id: i64) -> Result<Option<i64>, EtcdError> {
        let request = etcd::LeaseTimeToLiveRequest { id, keys: false };
        let answer =
            self.call_with_timeout(client!(self, lease_client::LeaseClient).lease_time_to_live(request)).await?;
        Ok(read_granted_ttl(&answer))
    }

    /// Grants a lease with this id, unless it already exists.
    pub(crate) async fn grant_lease(&self, id: i64, ttl: i64) -> Result<(), EtcdError> {
        let request = etcd::LeaseGrantRequest { ttl, id };
        match self.call_with_timeout(client!(self, lease_client::LeaseClient).lease_grant(request)).await {
            Err(EtcdError::Refused { message, .. }) if message.contains("lease already exists") => Ok(()),
            answer => answer.map(drop),
        }
    }

    /// Revokes a lease, unless it has already ended.
    pub(crate) async fn revoke_lease(&self, id: i64) -> Result<(), EtcdError> {
        let request = etcd::LeaseRevokeRequest { id };
        match self.call_with_timeout(client!(self, lease_client::LeaseClient).lease_revoke(request)).await {
            Err(EtcdError::LeaseNotFound { .. }) => Ok(()),
            answer => answer.map(drop),
        }
    }

    /// Renews leases, and returns the ids of those that no longer exist.
    pub(crate) async fn keep_alive(&self, ids: Vec<i64>) -> Result<Vec<i64>, EtcdError> {
        let mut left = ids.len();
        let requests = stream::iter(ids.into_iter().map(|id| etcd::LeaseKeepAliveRequest { id }));
        let mut client = client!(self, lease_client::LeaseClient);
        let renewed = async {
            let mut answers = client.lease_keep_alive(requests).await?.into_inner();
            let mut ended = Vec::new();
            while left > 0 {
                let Some(answer) = answers.message().await? else {
                    return Err(Status::unavailable("the stream ended before all responses arrived"));
                };
                left -= 1;
                if answer.ttl <= 0 {
                    ended.push(answer.id);
                }
            }
            Ok(Response::new(ended))
        };
        self.call_with_timeout(renewed).await
    }
}

/// Returns `None` for a lease that is gone, which has a TTL of -1 and no granted TTL. The remaining TTL alone does not
/// tell: it is 0 in a lease's last second, and negative while etcd is late in revoking the lease.
fn read_granted_ttl(answer: &etcd::LeaseTimeToLiveResponse) -> Option<i64> {
    (answer.ttl >= 0 || answer.granted_ttl > 0).then_some(answer.granted_ttl)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lease_exists_until_etcd_has_revoked_it() {
        for (ttl, granted_ttl, expected) in [(2, 3, Some(3)), (0, 3, Some(3)), (-1, 3, Some(3)), (-1, 0, None)] {
            let answer = etcd::LeaseTimeToLiveResponse { ttl, granted_ttl, ..Default::default() };
            assert_eq!(read_granted_ttl(&answer), expected, "{ttl} of {granted_ttl}");
        }
    }
}
