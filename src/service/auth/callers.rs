//! From what a request shows to who asks, and in which namespace.
//!
//! Invariants: a token tells its namespace, so that it never counts in another, nor lands what it sends there; a
//! namespace's own user comes first, and only where there is none that fits, the cluster's is asked for, whose root may
//! be in all.

use super::password::Attempt;
use super::tokens::hash_of;
use super::{AUTHENTICATE, Shown, Signed, jwt, refused};
use crate::machine::{Credentials, OWNERS_FEATURE_LEVEL};
use crate::model::namespace::DEFAULT_NAME;
use crate::model::{AuthRefusal, Caller, Failure, Need, Rejection, Why};
use crate::service::audit::Trail;
use crate::service::{Context, Service};
use jwt::{Bearer, OfNamespace};
use std::net::IpAddr;

/// What tokens of programs and of namespaces begin with.
pub(super) const MARK: &str = "tnr_";

/// The text of a token of a namespace.
pub(super) fn token_of(namespace: &str, secret: &str) -> String {
    format!("{MARK}{namespace}.{secret}")
}

/// Of which namespace a token says to be. A secret has no dot.
fn namespace_of(token: &str) -> Option<OfNamespace<'_>> {
    if jwt::is_signed(token) {
        return jwt::namespace_of(token).map(OfNamespace::Numbered);
    }
    token.strip_prefix(MARK)?.split_once('.').map(|(name, _)| OfNamespace::Named(name))
}

/// Why a request was not let in.
#[derive(Debug)]
pub(crate) enum EntryRefusal {
    /// This namespace has had as many requests in this second as it may.
    OverRate(Service),
    Failed(Failure),
}

impl EntryRefusal {
    pub(crate) fn to_failure(&self) -> Failure {
        match self {
            Self::OverRate(_) => Failure::not_proposed(Why::Overloaded),
            Self::Failed(failure) => failure.clone(),
        }
    }
}

impl From<Failure> for EntryRefusal {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl Service {
    /// Who asks, and the service of the namespace that is meant: the one that the request names, or else its token's.
    ///
    /// # Errors
    /// As `caller`; `NamespaceNotFound`; `PermissionDenied` where the token is of another.
    pub async fn enter(
        &self,
        named: Option<&str>,
        shown: Shown<'_>,
        from: Option<IpAddr>,
    ) -> Result<(Bearer, Self), Failure> {
        self.try_enter(named, None, shown, from).await.map_err(|refusal| refusal.to_failure())
    }

    /// Like `enter`, but tells a namespace's request limit from other overload. If no namespace is named and
    /// the cluster does not know the user, `home` is tried.
    pub(crate) async fn try_enter(
        &self,
        named: Option<&str>,
        home: Option<&str>,
        shown: Shown<'_>,
        from: Option<IpAddr>,
    ) -> Result<(Bearer, Self), EntryRefusal> {
        let own = match shown {
            Shown::Token(token) => match namespace_of(token) {
                Some(of) => Some(self.of_token(of).await?),
                None => None,
            },
            _ => None,
        };
        let Some(name) = named else {
            let service = own.unwrap_or_else(|| self.in_default());
            service.take_request()?;
            let home = home.and_then(|name| self.numbered(self.in_default().newest().namespace(name)?).ok());
            let bearer = service.identify_caller(shown, from, home.as_ref()).await?;
            let is_at_home = |home: &Self| matches!(bearer.caller, Caller::Tenant { namespace, .. } if namespace == home.namespace_id());
            let service = home.filter(is_at_home).unwrap_or(service);
            return Ok((bearer, service));
        };
        let Some(service) = self.find(name, &Context::system(AUTHENTICATE)).await? else {
            let bearer = own.unwrap_or_else(|| self.in_default()).caller(shown, from).await?;
            return Err(self.not_found(name, &bearer.caller).into());
        };
        match own {
            Some(own) if own.namespace_id() != service.namespace_id() => {
                own.caller(shown, from).await?;
                Err(Failure::from(Rejection::PermissionDenied(Need::Namespace(service.namespace_id()))).into())
            }
            _ => {
                service.take_request()?;
                Ok((service.caller(shown, from).await?, service))
            }
        }
    }

    /// The service of a namespace for what is open to anybody.
    ///
    /// # Errors
    /// `NamespaceNotFound`.
    pub async fn open(&self, name: &str) -> Result<Self, Failure> {
        let found = self.find(name, &Context::system(AUTHENTICATE)).await?;
        found.ok_or_else(|| Rejection::NamespaceNotFound(name.to_owned()).into())
    }

    async fn of_token(&self, of: OfNamespace<'_>) -> Result<Self, Failure> {
        let system = Context::system(AUTHENTICATE);
        let found = match of {
            OfNamespace::Named(name) => self.find(name, &system).await?,
            OfNamespace::Numbered(id) => self.numbered(id).ok(),
        };
        found.ok_or_else(|| AuthRefusal::InvalidToken.into())
    }

    /// Whose request this is. While authentication is off, everybody is `Anonymous`.
    ///
    /// # Errors
    /// `InvalidToken` or `Failed`: what was shown does not count.
    async fn caller(&self, shown: Shown<'_>, from: Option<IpAddr>) -> Result<Bearer, Failure> {
        self.identify_caller(shown, from, None).await
    }

    async fn identify_caller(
        &self,
        shown: Shown<'_>,
        from: Option<IpAddr>,
        home: Option<&Self>,
    ) -> Result<Bearer, Failure> {
        let unlimited = |caller| Bearer { caller, ends_ms: None };
        let bearer = match shown {
            Shown::Nothing => unlimited(Caller::Anonymous),
            // Clients show theirs whether there are users or not: nobody asks the leader about that.
            Shown::Certificate(_) if !self.is_auth_enabled() => unlimited(Caller::Anonymous),
            Shown::Certificate(name) => {
                let home = home.filter(|_| self.newest().credentials(name).is_none());
                unlimited(home.unwrap_or(self).by_certificate(name).await?)
            }
            Shown::Token(_) | Shown::Password { .. } if !self.may_be_enabled().await => unlimited(Caller::Anonymous),
            Shown::Token(token) if jwt::is_signed(token) => self.by_signed(token).await?,
            Shown::Token(token) if namespace_of(token).is_some() => self.by_token(token).await?,
            Shown::Token(token) => self.in_default().by_token(token).await?,
            Shown::Password { user, password } => {
                let attempt = Attempt { namespace: self.namespace_id(), user, password, from };
                let fallback = if self.is_below_a_root() { Some(self.in_default()) } else { home.cloned() };
                let checked = async {
                    match (self.by_password(attempt).await, fallback) {
                        (Err(Failure::Rejected(Rejection::Auth(AuthRefusal::Failed))), Some(other)) => {
                            other.by_password(Attempt { namespace: other.namespace_id(), ..attempt }).await
                        }
                        (found, _) => found,
                    }
                };
                unlimited(self.pace_attempt(user, from, Box::pin(checked)).await?)
            }
        };
        self.note_login(&bearer.caller);
        Ok(bearer)
    }

    /// The service of the namespace that has the caller's account.
    pub(crate) fn find_home(&self, caller: &Caller) -> Self {
        match caller {
            Caller::Tenant { namespace, .. } if *namespace == self.namespace_id() => self.clone(),
            Caller::Tenant { namespace, .. } => self.numbered(*namespace).unwrap_or_else(|_| self.clone()),
            _ => self.in_default(),
        }
    }

    /// Tells the audit log who a caller is, and which token it showed.
    pub(crate) fn audit_caller(&self, trail: &Trail, caller: &Caller, shown: Shown<'_>) {
        trail.identified(caller);
        if caller.name().is_none() {
            return;
        }
        let home = self.find_home(caller);
        trail.note_user_namespace(home.namespace().map_or(DEFAULT_NAME, |name| name));
        if let Shown::Token(token) = shown {
            let hash = hash_of(token);
            trail.note_token(hash.id(), home.newest().find_named_token(&hash).map(|token| token.name));
        }
    }

    /// Whether the cluster's root may be meant where a namespace has no such user.
    pub(in crate::service) fn is_below_a_root(&self) -> bool {
        self.space.is_some() && self.in_default().is_auth_enabled()
    }

    async fn by_signed(&self, token: &str) -> Result<Bearer, Failure> {
        let (Signed { own, provider }, now_ms) = (&self.inner.auth.signed, self.inner.parts.clock.wall_ms());
        if let Some(bearer) = own.as_ref().and_then(|own| own.bearer(token, now_ms)) {
            let bearer = bearer?;
            if let Caller::User { name, .. } | Caller::Tenant { name, .. } = &bearer.caller
                && self.newest().credentials(name).is_none()
            {
                self.barrier(&Context::system(AUTHENTICATE)).await?;
            }
            return Ok(bearer);
        }
        let Some(provider) = provider else { return refused(AuthRefusal::InvalidToken) };
        let bearer = provider.bearer(token, now_ms).await?;
        if self.newest().feature_level() < OWNERS_FEATURE_LEVEL {
            self.ensure_owners_level(&Context::system(AUTHENTICATE)).await?;
        }
        Ok(bearer)
    }

    /// Whoever shows something got it somewhere: perhaps this member has not heard of it yet.
    async fn may_be_enabled(&self) -> bool {
        if !self.is_auth_enabled() && self.leader_id().is_some() {
            self.barrier(&Context::system(AUTHENTICATE)).await.ok();
        }
        self.is_auth_enabled()
    }

    /// The user of this namespace whom a certificate names: `NAME@NAMESPACE`, or `NAME` of the default one. So a
    /// certificate that one namespace's people have says nothing in another.
    #[must_use]
    pub fn certified<'a>(&self, name: &'a str) -> Option<&'a str> {
        match self.namespace() {
            Some(namespace) => name.strip_suffix(&**namespace)?.strip_suffix('@'),
            None => Some(name),
        }
    }

    async fn by_certificate(&self, certified: &str) -> Result<Caller, Failure> {
        let of = if self.certified(certified).is_some() { self.clone() } else { self.in_default() };
        let name = of.certified(certified).unwrap_or(certified);
        let here = || of.newest().credentials(name).map(|credentials| credentials.since);
        let mut since = here();
        if since.is_none() {
            self.barrier(&Context::system(AUTHENTICATE)).await?;
            since = here();
        }
        let Some(auth_revision) = since else { return refused(AuthRefusal::NobodyCertified(certified.to_owned())) };
        Ok(of.newest().caller(name.to_owned(), auth_revision))
    }

    pub(super) async fn by_password(&self, attempt: Attempt<'_>) -> Result<Caller, Failure> {
        let caller = |since| self.newest().caller(attempt.user.to_owned(), since);
        let here = self.newest().credentials(attempt.user);
        if let Some(since) = self.matches(here.as_ref(), attempt).await? {
            return Ok(caller(since));
        }
        self.barrier(&Context::system(AUTHENTICATE)).await?;
        let now = self.newest().credentials(attempt.user);
        if now != here
            && let Some(since) = self.matches(now.as_ref(), attempt).await?
        {
            return Ok(caller(since));
        }
        refused(AuthRefusal::Failed)
    }

    /// Since when the password is the user's, if it is. It takes as long for nobody's.
    pub(super) async fn matches(
        &self,
        stored: Option<&Credentials>,
        attempt: Attempt<'_>,
    ) -> Result<Option<i64>, Failure> {
        let password = stored.and_then(|credentials| credentials.password.as_ref());
        let right = self.inner.auth.passwords.is_right(attempt, password).await?;
        Ok(stored.filter(|_| right).map(|credentials| credentials.since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_tells_its_namespace_and_no_other_text_does() {
        let of = |token: &str| match namespace_of(token) {
            Some(OfNamespace::Named(name)) => Some(name.to_owned()),
            Some(OfNamespace::Numbered(id)) => Some(id.to_string()),
            None => None,
        };
        assert_eq!(of(&token_of("team-a", "s3cr_et-")), Some("team-a".to_owned()));
        for other in ["tnr_s3cr_et-", "s3cret", "a.b", "eyJhbGciOiJIUzI1NiJ9.e30.x", "ey..", ""] {
            assert_eq!(of(other), None, "{other}");
        }
    }
}
