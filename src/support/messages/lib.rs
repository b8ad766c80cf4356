//! The REST replies that the server, doctor, the Rust client and the command line share. The server writes the others
//! by hand, such as keys, transactions, watches, backups and replies that may mask a secret.
//!
//! Invariants: fields are in the order of the API contract. The types accept what the last release sends, so a new
//! field is an `Option` or has `#[serde(default)]`. They drop fields that they do not know, so a command must print the
//! member's own JSON for `-o json`, and not one of these types. This crate must not do I/O, or know how the server
//! computes a reply.

pub mod access;
pub mod cluster;
pub mod coordination;
pub mod data;
