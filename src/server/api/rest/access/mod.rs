//! The operations on users, roles, tokens and logins.

pub(crate) mod accounts;
pub(crate) mod auth;
pub(crate) mod guests;
pub(crate) mod oidc;
mod rules;
