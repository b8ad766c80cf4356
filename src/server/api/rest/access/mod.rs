//! The operations on users, roles, tokens and logins.

pub(in crate::api) mod accounts;
pub(in crate::api) mod auth;
pub(in crate::api) mod guests;
pub(in crate::api) mod oidc;
mod rules;
