//! The commands for users, roles, tokens, logins and certificates.

pub(crate) mod auth;
pub(crate) mod cert;
pub(crate) mod guests;
mod holdings;
pub(crate) mod logout;
pub(crate) mod rights;
pub(crate) mod roles;
mod rules;
pub(crate) mod tokens;
pub(crate) mod users;
