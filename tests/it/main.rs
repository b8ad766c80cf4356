//! Integration tests that run the real binary and talk to it over its real ports.
//!
//! - The REST contract: `openapi`.
//! - Bytes, conditions, waits, pages, bad clients and restarts: `rest`, `hostile`, `slow_readers`.
//! - Reloading settings: `reload`. Watches: `watch`. Users and rights: `auth`. Certificates: `tls`.
//! - The command line: `cli`. Commands that wrap other commands: `wrappers`.
//! - etcd's API: over JSON (`etcd`), as Kubernetes calls it (`etcd_kubernetes`), with bad input (`etcd_hostile`),
//!   importing from etcd (`etcd_import`), and etcd's watch bugs (`etcd_bugs`).
//! - Several processes: surviving failures (`cluster`), and the guarantees of watches (`proof`) and of leases and
//!   claims (`sessions`). Bad input to watches, leases and claims: `unkind`.
//! - Claims that a client can find again: `claim_ids`. Holding by a connection, and renewing keys: `holds`.
//! - Guarded prefixes: `guards`. Requests as generated clients send them: `generated_requests`.
//! - The smallest and largest numbers in every flag, setting and request: `extremes`.
//! - Connection and open file limits: `connections`. File permissions: `private_files`.
//! - History and undoing changes: `past`, `backups`. Namespaces: `namespaces`. Several Raft groups: `groups`.
//! - What one member reports about all members: `reports`.
//! - Status reports to systemd and Kubernetes: `systemd`.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "a test harness: it fails by panics, starts threads and reports to the terminal"
)]

mod api;
mod auth;
mod backups;
mod backups_api;
mod backups_s3;
mod buckets;
mod claim_ids;
mod cli;
mod cluster;
mod cluster_cli;
mod cluster_peers;
mod connections;
mod contract;
mod deploy;
mod dev;
mod etcd;
mod etcd_bugs;
mod etcd_habits;
mod etcd_hostile;
mod etcd_import;
mod etcd_kubernetes;
mod etcd_watches;
mod extremes;
mod follow;
mod generated_requests;
mod groups;
mod guards;
mod holds;
mod hostile;
mod joining;
mod leases;
mod locks;
mod namespaces;
mod oncall;
mod openapi;
mod operate;
mod past;
mod private_files;
mod proof;
mod released;
mod released_api;
mod released_flags;
mod released_record;
mod reload;
mod replacing;
mod reports;
mod rest;
mod restoring;
mod services;
mod sessions;
mod slow_readers;
#[path = "../support/mod.rs"]
mod support;
mod systemd;
mod tls;
mod unkind;
mod watch;
mod wire;
mod wrappers;
