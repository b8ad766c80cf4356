//! Authentication for the etcd client. It either sends Tenure credentials with every request, or first exchanges a name
//! and password for a token, as etcd requires.
//!
//! Invariant: passwords and tokens never appear in `Debug` output or in errors.

use crate::client::Credentials;
use std::fmt;
use tenure_model::namespace::NAMESPACE_HEADER;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::{Request, Status};

#[derive(Clone, Default)]
pub enum Login {
    /// No credentials are sent.
    #[default]
    Nobody,
    /// Credentials that are sent with every request. Only a Tenure member understands them.
    Shown(Credentials),
    /// A name and password, which are exchanged for a token.
    Password { name: String, password: String },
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

/// An interceptor that adds the credentials and the namespace to every request.
#[derive(Debug, Clone, Default)]
pub(super) struct AuthInterceptor {
    pub(super) authorization: Option<MetadataValue<Ascii>>,
    namespace: Option<MetadataValue<Ascii>>,
}

impl AuthInterceptor {
    pub(super) fn from_authorization(text: &str) -> Self {
        // Text that was valid as a header is also valid as metadata.
        let authorization = text.parse::<MetadataValue<Ascii>>().ok().map(|mut value| {
            value.set_sensitive(true);
            value
        });
        Self { authorization, namespace: None }
    }
}

impl Interceptor for AuthInterceptor {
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

    /// Returns the interceptor to use before any login.
    pub(super) fn initial_interceptor(&self) -> AuthInterceptor {
        match self {
            Self::Shown(credentials) => AuthInterceptor {
                namespace: credentials.namespace().and_then(|name| name.parse().ok()),
                ..credentials.authorization().map_or_else(AuthInterceptor::default, AuthInterceptor::from_authorization)
            },
            Self::Nobody | Self::Password { .. } => AuthInterceptor::default(),
        }
    }
}

/// Returns true if an error message means that a once valid token has expired or is outdated.
pub(super) fn is_token_expired_message(message: &str) -> bool {
    message.contains("invalid auth token") || message.contains("revision of auth store is old")
}

pub(super) fn is_login_rejected_message(message: &str) -> bool {
    message.contains("user name is empty") || message.contains("authentication failed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_hides_passwords_and_tokens() {
        let login = Login::Password { name: "root".into(), password: "canary".into() };
        let shown = Login::Shown(Credentials::from_token("canary").unwrap());
        assert!(!format!("{login:?} {shown:?} {:?}", AuthInterceptor::from_authorization("canary")).contains("canary"));
        assert!(
            AuthInterceptor::from_authorization("canary")
                .call(Request::new(()))
                .unwrap()
                .metadata()
                .contains_key("authorization")
        );
        assert!(AuthInterceptor::default().call(Request::new(())).unwrap().metadata().is_empty());
    }
}
