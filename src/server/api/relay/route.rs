//! Decides whether a request is answered here, or by a member of another group.
//!
//! Invariant: a request that cannot be routed stays here, where the access check refuses it as usual. It must not check
//! credentials: it only reads which namespace they claim.

use crate::State;
use crate::access::check::Protocol;
use crate::access::credentials::{Credentials, Relayed, find_certified_name};
use crate::access::required::{RequiredAccess, Scope};
use crate::access::{other_hosts, resolve_namespace};
use hyper::http::request::Parts;
use std::sync::Arc;
use tenure_model::group::GroupId;
use tenure_model::namespace::{DEFAULT_NAME, USER_NAMESPACE_HEADER};
use tenure_model::{AuthRefusal, Failure, Rejection};
use tenure_net::OverCapacity;
use tenure_service::Admits;
use tenure_service::auth::AuthMode;

/// What the protocol knows about a request that matters for routing it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Route<'a> {
    pub(crate) protocol: Protocol,
    pub(crate) required_access: RequiredAccess,
    /// The namespace or group that the path is about, for the operations that its holders serve.
    pub(crate) namespace_in_path: Option<&'a str>,
    pub(crate) group_in_path: Option<GroupId>,
}

#[derive(Debug)]
pub(crate) struct Destination {
    pub(crate) group: GroupId,
    pub(super) holders: Vec<u64>,
    /// The namespace that the request names.
    pub(super) namespace: Option<Arc<str>>,
}

impl Route<'_> {
    /// Returns `None` if this member should answer.
    pub(crate) async fn find_destination(self, parts: &Parts, state: &State) -> Option<Destination> {
        let Parts { uri, headers, extensions, .. } = parts;
        // A relayed request is never relayed again, because members whose tables differ could pass it back and forth.
        if self.required_access.scope == Scope::Member
            || extensions.get::<Relayed>().is_some()
            || extensions.get::<OverCapacity>().is_some()
        {
            return None;
        }
        let is_public = self.required_access.admits == Admits::Anybody;
        if !is_public
            && other_hosts::needs_authentication(headers, extensions, state)
            && state.service.auth().mode() != AuthMode::On
        {
            return None;
        }
        let namespace = resolve_namespace::resolve_namespace(uri, headers, extensions, state).ok()?;
        let group = self.find_group(parts, namespace.as_deref(), state).await?;
        Some(Destination { group, holders: state.service.groups().find_other_holders(group)?, namespace })
    }

    pub(crate) async fn is_for_movable_namespace(self, parts: &Parts, state: &State) -> bool {
        self.find_group_of_movable_namespace(parts, state).await.is_some()
    }

    /// Returns `None` unless the request goes to a namespace other than `default`.
    pub(super) async fn find_group_of_movable_namespace(self, parts: &Parts, state: &State) -> Option<GroupId> {
        let named = resolve_namespace::resolve_namespace(&parts.uri, &parts.headers, &parts.extensions, state).ok()?;
        if self.required_access.scope == Scope::Member || named.as_deref() == Some(DEFAULT_NAME) {
            return None;
        }
        Route { group_in_path: None, ..self }.find_group(parts, named.as_deref(), state).await
    }

    /// Only a namespace's holders know its users, so their requests go there whatever they are about.
    async fn find_group(self, parts: &Parts, named: Option<&str>, state: &State) -> Option<GroupId> {
        let RequiredAccess { admits, scope, .. } = self.required_access;
        let credentials = match self.protocol {
            // A public operation ignores credentials, so stale or malformed ones must not change where it goes.
            _ if admits == Admits::Anybody => Credentials::Nothing,
            Protocol::Rest => Credentials::from_rest(&parts.headers).ok()?,
            Protocol::Etcd => Credentials::from_grpc(&parts.headers).ok()?,
        };

        // The other operations are public or need a user of the cluster, so the user's namespace does not matter.
        let may_be_namespace_user = admits == Admits::Users || (scope == Scope::Namespace && admits != Admits::Anybody);
        let home = match &credentials {
            Credentials::Token(token) | Credentials::Cookie(token) => {
                // Only its own group can check a namespace's token, even if the request names another namespace. Any
                // member can check a token of the cluster, so that request is routed by what it names.
                if let Some(group) = state.service.login().find_token_group(token).await {
                    return Some(group);
                }
                None
            }
            // Without credentials or a certificate, there is no user to look up in the header's namespace.
            Credentials::Nothing if find_certified_name(&parts.extensions, state.options.client_naming).is_none() => {
                None
            }
            // A password or a certificate does not say which namespace its user is in, so a header does. The access
            // check reads that header only for REST.
            _ if may_be_namespace_user && self.protocol == Protocol::Rest => parts.headers.get(USER_NAMESPACE_HEADER),
            _ => None,
        };

        // This mirrors the access check: a named namespace counts only for an operation on a namespace, and then takes
        // precedence over the user's own.
        let named = named.or(self.namespace_in_path).filter(|_| scope == Scope::Namespace);
        match named.or_else(|| home?.to_str().ok()) {
            Some(name) => state.service.groups().find_group_of(name).await,
            None => self.group_in_path,
        }
    }
}

/// Returns the holders of the namespace in `Tenure-User-Namespace`, if the cluster has refused a user whom only they can
/// know. Requests that need a user of the cluster stay on this member, so this is how a namespace's user hears that.
pub(crate) async fn find_home_of_unknown_user(failure: &Failure, parts: &Parts, state: &State) -> Option<Destination> {
    let Parts { uri, headers, extensions, .. } = parts;
    let is_unknown =
        matches!(failure, Failure::Rejected(Rejection::Auth(AuthRefusal::Failed | AuthRefusal::NobodyCertified(_))));
    if !is_unknown || extensions.get::<Relayed>().is_some() || !state.service.groups().has_others() {
        return None;
    }
    let namespace = resolve_namespace::resolve_namespace(uri, headers, extensions, state).ok()?;
    let home = headers.get(USER_NAMESPACE_HEADER).filter(|_| namespace.is_none())?.to_str().ok()?;
    let group = state.service.groups().find_group_of(home).await?;
    Some(Destination { group, holders: state.service.groups().find_other_holders(group)?, namespace })
}
