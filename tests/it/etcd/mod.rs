//! etcd's API, over gRPC and over its JSON gateway, and imports from an etcd.

mod bad_input;
mod client_behaviour;
mod gateway;
mod import;
mod kubernetes;
mod watch_bugs;
mod watches;
