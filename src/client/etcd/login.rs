//! How a client says who it is: with what a Tenure member takes with each request, or as an etcd has it, by
//! exchanging name and password for a token first.
//!
//! Invariant: neither passwords nor tokens are shown, by `Debug` or in errors.

use crate::client::Credentials;
use crate::model::namespace::NAMESPACE_HEADER;
use std::fmt;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::{Request, Status};

#[derive(Clone, Default)]
pub enum Login {
    #[default]
    Nobody,
    /// With each request; only a Tenure member understands it.
    Shown(Credentials),
    Password {
        name: String,
        password: String,
    },
}

impl fmt::Debug for Login {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Nobody => "Nobody",
            Self::Shown(_) => "Shown(…)",
            Self::Password { .. } => "Password(…)",
        })
    }
}

/// Puts what says who asks into each request.
#[derive(Debug, Clone, Default)]
pub(super) struct Signed {
    pub(super) authorization: Option<MetadataValue<Ascii>>,
    namespace: Option<MetadataValue<Ascii>>,
}

impl Signed {
    pub(super) fn with(text: &str) -> Self {
        // What came as a header fits one.
        let authorization = text.parse::<MetadataValue<Ascii>>().ok().map(|mut value| {
            value.set_sensitive(true);
            value
        });
        Self { authorization, namespace: None }
    }
}

impl Interceptor for Signed {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(value) = &self.authorization {
            request.metadata_mut().insert("authorization", value.clone());
        }
        if let Some(value) = &self.namespace {
            request.metadata_mut().insert(NAMESPACE_HEADER, value.clone());
        }
        Ok(request)
    }
}

impl Login {
    pub(super) fn is_password(&self) -> bool {
        matches!(self, Self::Password { .. })
    }

    /// What is said before anybody has logged in.
    pub(super) fn shown(&self) -> Signed {
        match self {
            Self::Shown(credentials) => Signed {
                namespace: credentials.namespace().and_then(|name| name.parse().ok()),
                ..credentials.authorization().map_or_else(Signed::default, Signed::with)
            },
            Self::Nobody | Self::Password { .. } => Signed::default(),
        }
    }
}

/// Of a token that counted before.
pub(super) fn has_ended(message: &str) -> bool {
    message.contains("invalid auth token") || message.contains("revision of auth store is old")
}

pub(super) fn is_refused(message: &str) -> bool {
    message.contains("user name is empty") || message.contains("authentication failed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_secret_is_shown() {
        let login = Login::Password { name: "root".into(), password: "canary".into() };
        let shown = Login::Shown(Credentials::token("canary").unwrap());
        assert!(!format!("{login:?} {shown:?} {:?}", Signed::with("canary")).contains("canary"));
        assert!(Signed::with("canary").call(Request::new(())).unwrap().metadata().contains_key("authorization"));
        assert!(Signed::default().call(Request::new(())).unwrap().metadata().is_empty());
    }
}
