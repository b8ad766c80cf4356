//! Whom a member serves while authentication is off, and what it must settle after a start before it serves anybody.
//!
//! Invariant: a member that is held back does not know its `AuthMode`, so it admits nobody and is not ready. This module
//! must not know how a hold is resolved, or how a protocol words a refusal.

use super::AuthMode;
use crate::Auth;
use crate::cluster::feature_level::is_new_cluster;
use std::net::IpAddr;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use tenure_model::Rejection;

/// The highest feature level of a release that served every host without being asked to.
const LAST_OPEN_LEVEL: u32 = 8;

/// The callers that a member serves without a login.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenAccess {
    /// Callers at a loopback address, and clients with a certificate. This is the default.
    Loopback,
    /// The operator has consented with `allow-open-access`.
    Anybody,
    /// The client port requires a certificate, so the member is never open.
    Certified,
}

impl OpenAccess {
    /// Whether a caller at this address is served although it has no credential at all.
    pub fn admits(self, address: Option<IpAddr>) -> bool {
        match self {
            Self::Loopback => address.is_some_and(|address| address.is_loopback()),
            Self::Anybody => true,
            Self::Certified => false,
        }
    }
}

/// A member's settings for the time in which authentication is off.
#[derive(Debug, Clone, Copy)]
pub struct OpenPolicy {
    pub access: OpenAccess,
    /// Whether clients on other hosts can connect, to a listener or through a load balancer.
    pub is_exposed: bool,
    /// The port at which clients on this host can connect through loopback, if there is one.
    pub loopback_port: Option<u16>,
    pub requires_tls: bool,
    pub has_initial_root_password: bool,
}

impl OpenPolicy {
    /// Whether there may be clients that this member serves only while authentication is on.
    pub(crate) fn locks_out_other_hosts(self) -> bool {
        self.access == OpenAccess::Loopback && self.is_exposed
    }

    /// Tells an operator how to make this member serve other hosts.
    pub fn describe_ways_out(self) -> String {
        let (restart, port) = match self.loopback_port {
            Some(port) => ("", port),
            None => ("add 127.0.0.1:2379 to the member's --listen-client and restart it. Then, ", 2379),
        };
        let ca = if self.requires_tls { " --ca FILE" } else { "" };
        format!(
            "{restart}on the member's host, run `tenure --endpoints localhost:{port}{ca} auth enable`. Or start a new \
             cluster with --initial-root-password-file. To let every host read and change all data, start the members \
             with --allow-open-access"
        )
    }
}

/// Why a member that has just started serves nobody.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hold {
    /// The cluster is new, and authentication has yet to be turned on with root's first password.
    RootPassword,
    /// The cluster is open, and its feature level is that of a release that served every host. If this member became
    /// ready, a rolling upgrade would go on until all those clients were locked out.
    Consent,
    /// The feature level is below the baseline.
    FeatureLevel,
}

#[derive(Debug, Default)]
pub(super) struct OpenState {
    /// Only group 0 has a policy.
    policy: OnceLock<OpenPolicy>,
    /// Cleared once nothing holds this member back, which spares requests a look at the state.
    may_be_held: AtomicBool,
}

impl Auth<'_> {
    /// Call this once, before any request. Call `release_holds` when this member has caught up and has no hold.
    pub fn set_open_policy(self, policy: OpenPolicy) {
        self.state.open.policy.get_or_init(|| policy);
        self.state.open.may_be_held.store(true, Ordering::Release);
    }

    pub fn open_policy(self) -> Option<OpenPolicy> {
        self.state.open.policy.get().copied()
    }

    /// Whether this member serves a client at this address only with a login or a certificate. `None` is an unknown
    /// address on another host.
    pub fn needs_credentials_from(self, address: Option<IpAddr>) -> bool {
        self.open_policy().is_some_and(|policy| !policy.access.admits(address))
    }

    /// Whether this member now relies on its clients being on its own host.
    pub fn is_loopback_only(self) -> bool {
        self.open_policy().is_some_and(|policy| policy.access == OpenAccess::Loopback) && self.mode() == AuthMode::Off
    }

    /// Refuses to turn the cluster's authentication off if this member would then refuse its clients. The error names
    /// `field`.
    pub(crate) fn ensure_may_turn_off(self, field: &str) -> Result<(), Rejection> {
        if !(self.core.is_default()
            && self.is_enabled()
            && self.open_policy().is_some_and(OpenPolicy::locks_out_other_hosts))
        {
            return Ok(());
        }
        let problem = "without authentication, this member would refuse all clients on other hosts. To let them read and \
                       change all data, first restart the members with --allow-open-access";
        Err(Rejection::invalid(field, problem))
    }

    pub fn find_hold(self) -> Option<Hold> {
        let level_hold = || (!self.service.settings().has_baseline_level()).then_some(Hold::FeatureLevel);
        let Some(policy) = self.open_policy() else { return level_hold() };
        if !self.state.open.may_be_held.load(Ordering::Acquire) {
            return None;
        }
        let view = self.core.table_view();
        let is_open = !view.auth_status().0;
        // This comes first, because a raised level would hide that the data is old, and rule out going back.
        let is_being_upgraded = view.feature_level() <= LAST_OPEN_LEVEL && !is_new_cluster(&view);
        if is_open && is_being_upgraded && policy.locks_out_other_hosts() {
            return Some(Hold::Consent);
        }
        let needs_root = is_open && policy.has_initial_root_password && view.is_unused();
        level_hold().or(needs_root.then_some(Hold::RootPassword))
    }

    /// Like `mode`, but does not wait for the feature level, which a new cluster raises a moment after its start.
    pub fn predict_mode(self) -> AuthMode {
        let may_be_closed = self.open_policy().is_some_and(|policy| policy.has_initial_root_password);
        let only_lacks_level = self.find_hold() == Some(Hold::FeatureLevel) && self.core.cluster().is_state_known();
        match (only_lacks_level, self.is_enabled()) {
            (true, true) => AuthMode::On,
            (true, false) if !may_be_closed => AuthMode::Off,
            _ => self.mode(),
        }
    }

    pub fn release_holds(self) {
        self.state.open.may_be_held.store(false, Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggested_command_fits_the_members_listeners() {
        let describe = |loopback_port, requires_tls| {
            let access = OpenAccess::Loopback;
            OpenPolicy { access, is_exposed: true, loopback_port, requires_tls, has_initial_root_password: false }
                .describe_ways_out()
        };
        assert!(describe(Some(7), false).starts_with("on the member's host, run `tenure --endpoints localhost:7 auth"));
        assert!(describe(Some(7), true).contains("localhost:7 --ca FILE auth enable"));
        assert!(describe(None, false).starts_with("add 127.0.0.1:2379 to the member's --listen-client"));
    }

    #[test]
    fn only_consent_admits_another_host_and_certificates_rule_out_everybody() {
        let addresses = ["127.0.0.1", "127.8.0.1", "::1", "192.0.2.1", "2001:db8::1", "unknown"];
        let admitted = |access: OpenAccess| addresses.map(|address| access.admits(address.parse().ok()));
        assert_eq!(admitted(OpenAccess::Loopback), [true, true, true, false, false, false]);
        assert_eq!(admitted(OpenAccess::Anybody), [true; 6]);
        assert_eq!(admitted(OpenAccess::Certified), [false; 6]);
    }
}
