//! Tests of the lessor: its core against a naive oracle, memory use, expiry storms, and whole members.

mod cluster;
mod core;
