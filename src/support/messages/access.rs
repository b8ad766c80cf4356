//! Users, roles, tokens and logins.
