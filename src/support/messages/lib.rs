//! The JSON messages of the REST API, each declared once for the server, doctor, the Rust client and the command line.
//! Keys, lists of keys, transactions and watches are not here, because the server writes them by hand for speed.
//!
//! Invariants: fields are in the order of the API contract. A reader accepts what the last release sends, and ignores
//! fields that it does not know, so `-o json` must print the reply itself. This crate must not do I/O.

pub mod access;
pub mod cluster;
pub mod coordination;
pub mod data;
