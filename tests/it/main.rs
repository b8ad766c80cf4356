//! The real binary over its real port: the contract (`openapi`), and what it takes to be trusted
//! with it (`rest`, `hostile`, `slow_readers`): bytes, conditions, waits, pages, bad clients, restarts. Changing settings
//! (`reload`). Watches (`watch`). Users and rights (`auth`). And the command line (`cli`). etcd's clients: over JSON (`etcd`),
//! as Kubernetes calls (`etcd_kubernetes`), with bad input (`etcd_hostile`), and copies of etcds (`etcd_import`).
//! On several processes: what survives (`cluster`), and the proofs of watches (`proof`) and of leases and claims
//! (`sessions`). Bad input to all of these: `unkind`. Many connections and few files (`connections`), and who may read
//! those (`private_files`). Watch bugs of etcd: `etcd_bugs`. Commands around commands: `wrappers`.
//! What was, and taking it back: `past`, and `backups`. Stores of their own in one: `namespaces`. What systemd and Kubernetes are told: `systemd`. Certificates: `tls`.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "a test harness: it fails by panics, starts threads and reports to the terminal"
)]

mod auth;
mod backups;
mod backups_s3;
mod buckets;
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
mod follow;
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
