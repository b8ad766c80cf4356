//! The access check that REST, gRPC and the JSON gateway share: it identifies the caller and the namespace,
//! authorizes the operation, and counts the request against its namespace's limit.
//!
//! Invariants: it decides only whether a caller may request an operation at all. Rights to keys are checked where the
//! keys are read or written. A public operation never looks at credentials, and must reveal no stored data. A member that
//! does not know whether authentication is on admits nobody, and shows only its status. This module must not know how a
//! protocol formats a refusal.

use super::credentials::{Credentials, Relayed, client_ip};
use super::other_hosts;
use super::recheck::AccessRecheck;
use super::required::{RequiredAccess, RunsOn, Scope};
use super::resolve_namespace::is_non_default_namespace;
use super::token_expiry::TokenLimits;
use crate::State;
use crate::headers::find_header;
use crate::long_request::HoldShare;
use hyper::header::HeaderMap;
use hyper::http::Extensions;
use std::time::Duration;
use tenure_model::limits::{TIMEOUT_DEFAULT_MS, TIMEOUT_ETCD_MS, TIMEOUT_MAX_MS};
use tenure_model::namespace::USER_NAMESPACE_HEADER;
use tenure_model::{AuthRefusal, Caller, Failure, Need, Rejection, Why};
use tenure_service::audit::Trail;
use tenure_service::auth::jwt::Bearer;
use tenure_service::auth::{AuthMode, LOCAL_WAIT_MAX};
use tenure_service::{Admits, CountedRequest, Priority, Sender, Service};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    Rest,
    /// gRPC, and the JSON gateway in front of it.
    Etcd,
}

/// A request as the access check sees it.
pub(crate) struct AccessCheck<'a> {
    pub(crate) protocol: Protocol,
    pub(crate) required_access: RequiredAccess,
    pub(crate) priority: Priority,
    /// The namespace that the request names, whether it exists or not.
    pub(crate) namespace: Option<&'a str>,
    pub(crate) headers: &'a HeaderMap,
    pub(crate) extensions: &'a Extensions,
    pub(crate) trail: Option<&'a Trail>,
    /// Returns the timeout that the request asks for. Few checks need it.
    pub(crate) find_timeout: &'a (dyn Fn() -> Option<Duration> + Sync),
}

/// A request whose caller and namespace are known.
pub(crate) struct IdentifiedCaller {
    pub(crate) caller: Caller,
    /// The service of the namespace that the request is for.
    pub(crate) service: Service,
    pub(crate) token_limits: TokenLimits,
    /// Whether the caller may request the operation. A denial still identifies the caller, so that REST can explain it.
    pub(crate) permission: Result<(), Failure>,
    pub(crate) counted: CountedRequest,
    pub(crate) access_recheck: AccessRecheck,
}

impl IdentifiedCaller {
    fn for_public_operation(service: Service) -> Self {
        Self {
            caller: Caller::Anonymous,
            service,
            token_limits: TokenLimits::default(),
            permission: Ok(()),
            counted: CountedRequest::default(),
            access_recheck: AccessRecheck::default(),
        }
    }
}

/// Why the caller or the namespace could not be identified.
#[derive(Debug)]
pub(crate) enum IdentifyError {
    /// The namespace of a public operation could not be opened.
    Namespace(Failure),
    MalformedCredentials(AuthRefusal),
    Entry(Failure),
    /// The client is on another host, and the member is open.
    LoopbackOnly,
    /// The request exceeds this namespace's limit per second.
    Throttled(Service, Rejection),
}

impl AccessCheck<'_> {
    pub(crate) async fn identify_and_authorize(&self, state: &State) -> Result<IdentifiedCaller, IdentifyError> {
        let is_in_namespace = self.required_access.scope == Scope::Namespace;
        let named = self.namespace.filter(|_| is_in_namespace);
        if self.required_access.admits == Admits::Anybody {
            let service = match named {
                Some(name) => state.service.login().enter_public(name).await.map_err(IdentifyError::Namespace)?,
                None => state.service.clone(),
            };
            return Ok(IdentifiedCaller::for_public_operation(service));
        }
        let (credentials, home) = match self.protocol {
            Protocol::Rest => (Credentials::from_rest(self.headers), find_header(self.headers, USER_NAMESPACE_HEADER)),
            Protocol::Etcd => (Credentials::from_grpc(self.headers), None),
        };
        let credentials = credentials.map_err(IdentifyError::MalformedCredentials)?;
        let credentials = credentials.or_client_certificate(self.extensions, state.options.client_naming);
        if let Some(trail) = self.trail {
            credentials.record_in_audit_trail(trail);
        }
        let home = home.and_then(|name| name.to_str().ok());
        let (login, shown, from) = (state.service.login(), credentials.as_borrowed(), client_ip(self.extensions));
        let (auth, runs_on) = (state.service.auth(), self.required_access.runs_on);
        if !auth.is_mode_known() {
            let is_in_default = !is_non_default_namespace(named.or(home)) && !shown.names_namespace();
            if runs_on == RunsOn::OwnStatus && is_in_default {
                return Ok(IdentifiedCaller::for_public_operation(state.service.clone()));
            }
            Box::pin(auth.wait_until_mode_is_known(self.choose_wait())).await.map_err(IdentifyError::Entry)?;
        }
        // Authentication may have been turned on while this member was cut off. If it is on here, `authorize` catches up.
        if runs_on == RunsOn::Leader && auth.mode() == AuthMode::Off {
            Box::pin(auth.catch_up_with_leader(self.choose_wait())).await.map_err(IdentifyError::Entry)?;
        }
        let needs_authentication = other_hosts::needs_authentication(self.headers, self.extensions, state);
        if needs_authentication && !auth.is_enabled() {
            let has_credentials = !matches!(credentials, Credentials::Nothing);
            if !(has_credentials && Box::pin(auth.confirm_enabled()).await) {
                return Err(refuse_other_host(self.extensions, state));
            }
        }
        let (Bearer { caller, ends_ms }, entered) = match login.identify_and_route(named, home, shown, from).await {
            Ok(found) => found,
            Err(failure) => {
                if let (Some(trail), Failure::Rejected(Rejection::PermissionDenied(_))) = (self.trail, &failure) {
                    Box::pin(login.audit_foreign_token(trail, shown)).await;
                }
                if let Some(meant) =
                    login.find_claimed_namespace(named.or(home), shown).filter(|_| failure.is_access_denied())
                {
                    count_request(&meant, || Sender::Unidentified(from), None)?;
                }
                return Err(IdentifyError::Entry(failure));
            }
        };
        if let Some(trail) = self.trail {
            entered.login().audit_caller(trail, &caller, shown);
        }
        let revocable = entered.tokens().track(&caller, shown);
        let service = if is_in_namespace { &entered } else { &state.service };
        if let (Some(trail), Some(name)) = (self.trail, service.namespace()) {
            trail.record_namespace(name);
        }
        // Cluster information that is open to any user is open to a namespace's users too.
        let RequiredAccess { admits, scope, .. } = self.required_access;
        let home = (admits == Admits::Users && scope == Scope::Cluster)
            .then(|| service.namespace_table().find_caller_namespace(&caller));
        let authority = home.as_ref().unwrap_or(service);
        let permission = self.authorize(authority, &caller).await;
        // The checks above admit anybody if authentication has been turned off meanwhile, or is not on yet in this group.
        if needs_authentication && caller == Caller::Anonymous && permission.is_ok() {
            return Err(refuse_other_host(self.extensions, state));
        }
        // Logins have no user yet, so hosts share their budget. The same goes for renewals without authentication.
        let is_told_by_host = caller == Caller::Anonymous && self.priority >= Priority::Essential && permission.is_ok();
        let sender = || if is_told_by_host { Sender::Unidentified(from) } else { Sender::from(&caller) };
        let counted = count_request(&entered, sender, permission.is_ok().then_some(self.priority))?;
        if let Some(share) = self.extensions.get::<HoldShare>() {
            share
                .assign(&entered, sender())
                .map_err(|rejection| IdentifyError::Throttled(entered.clone(), rejection))?;
        }
        Ok(IdentifiedCaller {
            access_recheck: AccessRecheck::new(authority, &caller, self.required_access),
            caller,
            service: if is_in_namespace { entered } else { state.service.clone() },
            token_limits: TokenLimits { expires_ms: ends_ms, revocable },
            permission,
            counted,
        })
    }

    fn default_timeout(&self) -> Duration {
        Duration::from_millis(match self.protocol {
            Protocol::Rest => TIMEOUT_DEFAULT_MS,
            Protocol::Etcd => TIMEOUT_ETCD_MS,
        })
    }

    fn choose_wait(&self) -> Duration {
        let wait_max = match self.required_access.runs_on {
            RunsOn::OwnStatus | RunsOn::OwnState => LOCAL_WAIT_MAX,
            RunsOn::Group | RunsOn::Leader => Duration::from_millis(TIMEOUT_MAX_MS),
        };
        (self.find_timeout)().unwrap_or(self.default_timeout()).min(wait_max)
    }

    async fn authorize(&self, service: &Service, caller: &Caller) -> Result<(), Failure> {
        let RequiredAccess { admits, is_on_call_duty, .. } = self.required_access;
        service.auth().admit(caller, admits, is_on_call_duty, self.default_timeout()).await?;
        // A namespace's root is not an operator of the cluster, however the namespace was named.
        if admits == Admits::Operators && service.namespace().is_some() {
            return Err(Rejection::PermissionDenied(Need::Operate).into());
        }
        Ok(())
    }
}

fn count_request(
    service: &Service,
    sender: impl FnOnce() -> Sender,
    admitted_as: Option<Priority>,
) -> Result<CountedRequest, IdentifyError> {
    let counted = service.namespace_table().count_request(sender, admitted_as);
    counted.map_err(|rejection| IdentifyError::Throttled(service.clone(), rejection))
}

/// Returns the error for a request that needs authentication, and has found it off.
fn refuse_other_host(extensions: &Extensions, state: &State) -> IdentifyError {
    // In these cases it is on in the cluster, and this member or the request's group is behind.
    if extensions.get::<Relayed>().is_some() || state.service.auth().is_enabled() {
        return IdentifyError::Entry(Failure::not_proposed(Why::NotReady));
    }
    IdentifyError::LoopbackOnly
}
