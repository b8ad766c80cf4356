//! What users of Kubernetes, Spring, etcd, Consul and Redis expect to work.

mod directory;
mod guesses;
mod lists;
mod manifests;
mod slips;
mod text_files;
