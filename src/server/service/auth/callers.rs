//! Resolves a request's credentials to a caller and a namespace.
//!
//! Invariants: a token names its namespace, so it is never valid in another and its requests never end up in another; a
//! namespace's own users are tried first, and the cluster's only if none matches. The cluster's root may enter every
//! namespace, and its other users those in which they are guests.

use super::jwt::{Bearer, TokenNamespace};
use super::password::{Attempt, Password};
use super::password_checker::Purpose;
use super::tokens::{TOKEN_PREFIX, Token, issued_ttl_ms};
use super::{AUTHENTICATE_TIMEOUT, JwtConfig, PresentedCredentials, jwt, reject_auth};
use crate::audit::{AuthMethod, Trail};
use crate::delays::Wait;
use crate::{Answer, Context, Login, Priority, Sender, Service};
use std::net::IpAddr;
use std::time::Duration;
use tenure_model::group::{GROUP_0, GroupId};
use tenure_model::log::{AuthCommand, Command};
use tenure_model::namespace::{DEFAULT_ID, check_name};
use tenure_model::{AuthRefusal, Caller, Failure, Need, Rejection, TokenHash, Why, to_millis};

/// How many times a login is attempted if the password changes while it is being checked.
const ISSUE_ATTEMPTS: usize = 4;

/// Returns the namespace that a token claims to belong to. The secret part never contains a dot.
fn parse_token_namespace(token: &str) -> Option<TokenNamespace<'_>> {
    if jwt::is_signed(token) {
        return jwt::read_namespace_claim(token).map(TokenNamespace::Numbered);
    }
    token.strip_prefix(TOKEN_PREFIX)?.split_once('.').map(|(name, _)| TokenNamespace::Named(name))
}

impl PresentedCredentials<'_> {
    /// Whether this is a token that claims to belong to a namespace other than `default`.
    pub fn names_namespace(self) -> bool {
        matches!(self, Self::Token(token) if parse_token_namespace(token).is_some())
    }
}

impl Login<'_> {
    /// Identifies the caller. Also returns a handle on the namespace that the request names, or else on the token's
    /// namespace.
    ///
    /// # Errors
    /// `InvalidToken`, `Failed`, `NamespaceNotFound`, or `PermissionDenied` if the token belongs to another namespace.
    pub async fn enter(
        self,
        named: Option<&str>,
        shown: PresentedCredentials<'_>,
        from: Option<IpAddr>,
    ) -> Result<(Bearer, Service), Failure> {
        let (bearer, service) = self.identify_and_route(named, None, shown, from).await?;
        let counted = service.namespace_table().count_request(|| Sender::from(&bearer.caller), Some(Priority::Bulk));
        counted.map_err(|_| Failure::not_proposed(Why::Overloaded))?;
        Ok((bearer, service))
    }

    /// Like `enter`, but does not count the request. If no namespace is named and the cluster does not know the user,
    /// `home` is tried.
    pub async fn identify_and_route(
        self,
        named: Option<&str>,
        home: Option<&str>,
        shown: PresentedCredentials<'_>,
        from: Option<IpAddr>,
    ) -> Result<(Bearer, Service), Failure> {
        let table = self.service.namespace_table();
        let own = match shown {
            PresentedCredentials::Token(token) => match parse_token_namespace(token) {
                Some(of) => Some(self.find_token_namespace(of).await?),
                None => None,
            },
            _ => None,
        };
        let Some(name) = named else {
            let service = own.unwrap_or_else(|| self.service.default_namespace_handle());
            let home = home.and_then(|name| table.find_by_id(self.core.table_view().find_namespace_id(name)?).ok());
            let bearer = service.login().identify(shown, from, home.as_ref()).await?;
            let home_id = bearer.caller.account().map(|account| account.namespace);
            let service = home.filter(|home| home_id == Some(home.core.namespace.id)).unwrap_or(service);
            return Ok((bearer, service));
        };
        let system = Context::system(AUTHENTICATE_TIMEOUT);
        let service = match own {
            Some(own) if *own.core.namespace.name == *name => own,
            Some(own) => {
                let id = table.find_id(name, &system).await?;
                let bearer = own.login().identify(shown, from, None).await?;
                let denied = id.map(|id| Rejection::PermissionDenied(Need::Namespace(id)).into());
                return Err(denied.unwrap_or_else(|| table.not_found_error(name, &bearer.caller)));
            }
            None => {
                let Some(service) = table.find(name, &system).await? else {
                    let bearer = self.service.default_namespace_handle().login().identify(shown, from, None).await?;
                    return Err(table.not_found_error(name, &bearer.caller));
                };
                service
            }
        };
        Ok((service.login().identify(shown, from, None).await?, service))
    }

    /// Returns the group that must check a token, or `None` unless the token belongs to a known namespace.
    pub async fn find_token_group(self, token: &str) -> Option<GroupId> {
        match parse_token_namespace(token)? {
            TokenNamespace::Named(name) => self.service.groups().find_group_of(name).await,
            TokenNamespace::Numbered(id) => Some(self.core.group_table().group_of_namespace(id)),
        }
    }

    /// Returns a handle on a namespace for public endpoints.
    ///
    /// # Errors
    /// `NamespaceNotFound`.
    pub async fn enter_public(self, name: &str) -> Result<Service, Failure> {
        let found = self.service.namespace_table().find(name, &Context::system(AUTHENTICATE_TIMEOUT)).await?;
        found.ok_or_else(|| Rejection::NamespaceNotFound(name.to_owned()).into())
    }

    /// Returns the namespace of a request's token, or else the named one, if this member holds it. It checks no
    /// credentials.
    pub fn find_claimed_namespace(self, named: Option<&str>, shown: PresentedCredentials<'_>) -> Option<Service> {
        let of_token = if let PresentedCredentials::Token(token) = shown { parse_token_namespace(token) } else { None };
        let id = match of_token.or(named.map(TokenNamespace::Named))? {
            TokenNamespace::Named(name) => self.core.table_view().find_namespace_id(name)?,
            TokenNamespace::Numbered(id) => id,
        };
        self.service.namespace_table().find_by_id(id).ok()
    }

    /// Records whose token was refused in another namespace.
    pub async fn audit_foreign_token(self, trail: &Trail, shown: PresentedCredentials<'_>) {
        if matches!(shown, PresentedCredentials::Token(_))
            && let Ok((bearer, home)) = self.identify_and_route(None, None, shown, None).await
        {
            home.login().audit_caller(trail, &bearer.caller, shown);
        }
    }

    async fn find_token_namespace(self, of: TokenNamespace<'_>) -> Result<Service, Failure> {
        let system = Context::system(AUTHENTICATE_TIMEOUT);
        let found = match of {
            TokenNamespace::Named(name) => self.service.namespace_table().find(name, &system).await?,
            TokenNamespace::Numbered(id) => self.service.namespace_table().find_numbered(id, &system).await?,
        };
        found.ok_or_else(|| AuthRefusal::InvalidToken.into())
    }

    /// Identifies the caller. While authentication is off, every caller is `Anonymous`.
    ///
    /// # Errors
    /// `InvalidToken` or `Failed` if the credentials are wrong. `NotReady` or `NoLeader` if this member cannot tell yet.
    async fn identify(
        self,
        shown: PresentedCredentials<'_>,
        from: Option<IpAddr>,
        home: Option<&Service>,
    ) -> Result<Bearer, Failure> {
        if !self.service.auth().is_mode_known() {
            let known = Box::pin(self.service.auth().wait_until_mode_is_known(AUTHENTICATE_TIMEOUT)).await;
            // etcd's client ends a watch only if it is told that the namespace's group has no leader.
            let has_leader = self.core.parts().consensus.state().leader.is_some();
            known.map_err(|failure| if has_leader { failure } else { Failure::not_proposed(Why::NoLeader) })?;
        }
        let unlimited = |caller| Bearer { caller, ends_ms: None };
        let bearer = match shown {
            PresentedCredentials::Nothing => unlimited(Caller::Anonymous),
            // Clients present a certificate even if there are no users, so it is no reason to ask the leader.
            PresentedCredentials::Certificate(_) if !self.service.auth().is_enabled() => unlimited(Caller::Anonymous),
            PresentedCredentials::Certificate(name) => {
                let home = home.filter(|_| self.core.view().credentials(name).is_none());
                unlimited(home.unwrap_or(self.service).login().identify_by_certificate(name).await?)
            }
            PresentedCredentials::Token(_) | PresentedCredentials::Password { .. }
                if !self.service.auth().confirm_enabled().await =>
            {
                unlimited(Caller::Anonymous)
            }
            PresentedCredentials::Token(token) if jwt::is_signed(token) => self.identify_by_jwt(token).await?,
            PresentedCredentials::Token(token) if parse_token_namespace(token).is_some() => {
                self.service.tokens().identify(token).await?
            }
            PresentedCredentials::Token(token) => {
                self.confirm_cluster_token(token).await?;
                self.service.default_namespace_handle().tokens().identify(token).await?
            }
            PresentedCredentials::Password { user, password } => {
                let attempt = Attempt { namespace: self.core.namespace.id, user, password, from };
                let root =
                    self.service.auth().is_enforced_by_cluster().then(|| self.service.default_namespace_handle());
                let other = root.as_ref().or(home);
                let checked = async {
                    let wait = self.service.delays().begin_wait();
                    let found = match (self.service.passwords().identify(attempt).await, other) {
                        // Without a leader, nothing confirms that the password is wrong here. It may be right there.
                        (
                            Err(
                                Failure::Rejected(Rejection::Auth(AuthRefusal::Failed))
                                | Failure::Unavailable { why: Why::NoLeader, .. },
                            ),
                            Some(other),
                        ) => {
                            other.passwords().identify(Attempt { namespace: other.core.namespace.id, ..attempt }).await
                        }
                        (found, _) => found,
                    };
                    found.inspect(|caller| self.end_login_wait(wait, caller))
                };
                let purpose = Purpose::Login(other.map(|other| other.core.namespace.id));
                unlimited(self.service.passwords().throttle_attempt(attempt, purpose, Box::pin(checked)).await?)
            }
        };
        self.service.tokens().queue_login_record(&bearer.caller);
        Ok(bearer)
    }

    /// A slow login holds up the caller's renewals. That counts for its account's namespace, because anybody can name
    /// another. The wait must not include `password-retry-delay`, which callers can bring upon themselves.
    fn end_login_wait(self, wait: Wait, caller: &Caller) {
        if let Some(account) = caller.account() {
            self.service.delays().record_wait(wait, account.namespace);
        }
    }

    /// In another group, waits for group 0 if a cluster user's token may have been revoked or may have expired there.
    /// The group's copy of the rights has no tokens, and its read barrier says nothing about group 0.
    async fn confirm_cluster_token(self, token: &str) -> Result<(), Failure> {
        let may_have_expired = || self.service.default_namespace_handle().tokens().is_past_idle_time(token);
        if self.core.group_id() == GROUP_0 || !(self.service.groups().is_ahead_of_table() || may_have_expired()) {
            return Ok(());
        }
        Box::pin(self.core.cluster().read_barrier(AUTHENTICATE_TIMEOUT)).await
    }

    /// Records the caller and its token in the audit trail.
    pub fn audit_caller(self, trail: &Trail, caller: &Caller, shown: PresentedCredentials<'_>) {
        trail.record_caller(caller);
        if caller.name().is_none() {
            return;
        }
        let home = self.service.namespace_table().find_caller_namespace(caller);
        trail.record_user_namespace(&home.core.namespace.name);
        if let PresentedCredentials::Token(token) = shown {
            let hash = TokenHash::from_token(token);
            trail.record_token(hash.id(), home.core.view().find_named_token(&hash).map(|token| token.name));
        }
    }

    async fn identify_by_jwt(self, token: &str) -> Result<Bearer, Failure> {
        let (JwtConfig { own, provider }, now_ms) =
            (&self.service.auth().state.jwt_config, self.core.parts().clock.wall_ms());
        if let Some(bearer) = own.as_ref().and_then(|own| own.verify(token, now_ms)) {
            let bearer = bearer?;
            if let Some(account) = bearer.caller.account()
                && self.core.view().credentials(account.name).is_none()
            {
                self.core.read_barrier(&Context::system(AUTHENTICATE_TIMEOUT)).await?;
            }
            return Ok(bearer);
        }
        let Some(provider) = provider else { return reject_auth(AuthRefusal::InvalidToken) };
        provider.verify_token(token, now_ms).await
    }

    /// Returns the user of this namespace that a certificate names: `NAME@NAMESPACE`, or `NAME` in `default`. A
    /// certificate for one namespace therefore names nobody in another.
    #[must_use]
    pub fn parse_certified_name(self, name: &str) -> Option<&str> {
        match self.service.namespace() {
            Some(namespace) => name.strip_suffix(&**namespace)?.strip_suffix('@'),
            None => Some(name),
        }
    }

    async fn identify_by_certificate(self, certified: &str) -> Result<Caller, Failure> {
        let (of, name) = match self.parse_certified_name(certified) {
            Some(name) => (self.service.clone(), name),
            None => (self.service.default_namespace_handle(), certified),
        };
        let here = || of.core.view().credentials(name).map(|credentials| credentials.since);
        let mut since = here();
        if since.is_none() {
            of.core.read_barrier(&Context::system(AUTHENTICATE_TIMEOUT)).await?;
            since = here();
        }
        let Some(auth_revision) = since else { return reject_auth(AuthRefusal::NobodyCertified(certified.to_owned())) };
        Ok(of.core.view().caller(name.to_owned(), auth_revision))
    }

    /// Checks a user's password and issues a token. Without `ttl`, the token lasts for the configured time after each
    /// use.
    ///
    /// # Errors
    /// `NotEnabled`, or `Failed` for both an unknown user and a wrong password.
    pub async fn authenticate(
        self,
        context: &Context,
        from: Option<IpAddr>,
        name: String,
        password: Password,
        ttl: Option<Duration>,
    ) -> Result<Answer<Token>, Failure> {
        let own_user = self.find_qualified_user(context, &name).await?;
        // The token of a user of the cluster would not lead to the namespace that the name asks for.
        let (name, may_be_cluster_user) = own_user.map_or((name, true), |own| (own, false));
        if let Some(trail) = &context.trail {
            trail.record_auth_method(AuthMethod::Password, Some(&name));
            self.service.namespace().into_iter().for_each(|namespace| trail.record_namespace(namespace));
        }
        let attempt = Attempt { namespace: self.core.namespace.id, user: &name, password: password.text(), from };
        let issue = Box::pin(async {
            let wait = self.service.delays().begin_wait();
            let issued = self.issue_token(context, self.service, attempt, ttl, may_be_cluster_user).await;
            issued.inspect(|(caller, _)| self.end_login_wait(wait, caller))
        });
        let purpose = Purpose::Login(self.service.auth().is_enforced_by_cluster().then_some(DEFAULT_ID));
        let issued = self.service.passwords().throttle_attempt(attempt, purpose, issue).await;
        if issued.as_ref().is_err_and(Failure::is_access_denied) {
            self.service.namespace_table().count_request(|| Sender::Unidentified(from), None)?;
        }
        let (caller, answer) = issued?;
        self.service.tokens().queue_login_record(&caller);
        if let Some(trail) = &context.trail {
            self.audit_caller(trail, &caller, PresentedCredentials::Token(&answer.body.0));
        }
        Ok(answer)
    }

    /// Returns the namespace in a login's `NAME@NAMESPACE`, if it exists. Any text may be a user's name, so a user of the
    /// cluster with that whole name comes first.
    pub async fn find_namespace_in_login(self, name: &str) -> Option<&str> {
        let (_, namespace) = name.rsplit_once('@').filter(|(_, namespace)| check_name(namespace).is_ok())?;
        if self.service.default_namespace_handle().core.view().credentials(name).is_some() {
            return None;
        }
        // Without a leader, the login fails anyway.
        let found = self.service.namespace_table().find_id(namespace, &Context::system(AUTHENTICATE_TIMEOUT)).await;
        found.ok()?.map(|_| namespace)
    }

    /// Returns `NAME` for `NAME@NAMESPACE` with this namespace, unless some user has that whole name.
    async fn find_qualified_user(self, context: &Context, name: &str) -> Result<Option<String>, Failure> {
        let Some(user) = self.parse_certified_name(name).filter(|user| *user != name) else { return Ok(None) };
        self.core.read_barrier(context).await?;
        if self.find_namespace_in_login(name).await.is_none() || self.core.view().credentials(name).is_some() {
            return Ok(None);
        }
        // After `NotEnabled`, etcd's clients would go on without a token, and so in `default`.
        if !self.core.view().auth_status().0 {
            let problem = "authentication is off, so a login cannot select a namespace: use the namespace's port or host \
                           name, without a user";
            return Err(Rejection::invalid("name", problem).into());
        }
        Ok(Some(user.to_owned()))
    }

    /// `named` is the namespace that the request is for. It need not have the account.
    async fn issue_token(
        self,
        context: &Context,
        named: &Service,
        attempt: Attempt<'_>,
        ttl: Option<Duration>,
        may_be_cluster_user: bool,
    ) -> Result<(Caller, Answer<Token>), Failure> {
        let name = attempt.user;
        for _ in 0..ISSUE_ATTEMPTS {
            self.core.read_barrier(context).await?;
            let view = self.core.view();
            if !view.auth_status().0 {
                return reject_auth(AuthRefusal::NotEnabled);
            }
            let (credentials, (_, revision)) = (view.credentials(name), view.auth_status());
            let caller = view.caller(name.to_owned(), revision);
            drop(view);
            let Some(since) = self.service.passwords().verify(credentials.as_ref(), attempt).await? else {
                if may_be_cluster_user && self.service.auth().is_enforced_by_cluster() {
                    let cluster = self.service.default_namespace_handle();
                    let attempt = Attempt { namespace: cluster.core.namespace.id, ..attempt };
                    return Box::pin(cluster.login().issue_token(context, named, attempt, ttl, true)).await;
                }
                return reject_auth(AuthRefusal::Failed);
            };
            // The access check lets logins pass, because it cannot tell whose they are.
            let is_admitted = named.core.view().require_access(&caller, &Need::Grant).is_ok();
            named.namespace_table().count_request(|| Sender::from(&caller), is_admitted.then_some(Priority::Login))?;
            if let (None, Some(own)) = (ttl, &self.service.auth().state.jwt_config.own) {
                let token = own.issue(&caller, self.core.parts().clock.wall_ms());
                let token = token.map_err(|problem| Rejection::invalid("auth-token", problem))?;
                return Ok((caller, Answer::new(self.core.header(), Token(token))));
            }
            let token = self.service.tokens().generate();
            let ttl_ms = ttl.map_or_else(|| issued_ttl_ms(to_millis(self.service.tokens().state.idle_ttl)), to_millis);
            let issue = AuthCommand::TokenIssue { hash: token.hash(), user: name.to_owned(), since, ttl_ms };
            let system = Context::system(context.timeout);
            match self.core.propose(&system, Command::Auth(issue), None).await {
                Ok(answer) => return Ok((caller, Answer::new(answer.header, token))),
                // The password was changed while it was being checked.
                Err(Failure::Rejected(Rejection::Auth(AuthRefusal::OldRevision))) => {}
                Err(failure) => return Err(failure),
            }
        }
        Err(Failure::not_proposed(Why::Overloaded))
    }
}

#[cfg(test)]
mod tests {
    use super::super::tokens::format_token;
    use super::*;

    #[test]
    fn namespace_is_parsed_only_from_namespaced_tokens() {
        let of = |token: &str| match parse_token_namespace(token) {
            Some(TokenNamespace::Named(name)) => Some(name.to_owned()),
            Some(TokenNamespace::Numbered(id)) => Some(id.to_string()),
            None => None,
        };
        assert_eq!(of(&format_token("team-a", "s3cr_et-")), Some("team-a".to_owned()));
        for other in ["tnr_s3cr_et-", "s3cret", "a.b", "eyJhbGciOiJIUzI1NiJ9.e30.x", "ey..", ""] {
            assert_eq!(of(other), None, "{other}");
        }
    }
}
