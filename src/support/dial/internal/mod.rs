//! What Tenure's own crates need from this one besides its public API.
//!
//! **This module is not offered to other programs.** Anything in it may change or go away in any release.

mod atomic_file;
mod backoff;
mod password_file;
#[cfg(feature = "program")]
mod resolved;
pub mod service_names;
mod tls_problem;

pub use atomic_file::{create_temp_file, flush_and_rename, replace_file, sync_dir};
pub use backoff::Backoff;
pub use password_file::trim_file_password;
#[cfg(feature = "program")]
pub use resolved::dial_addresses;
pub use tls_problem::{TlsProblem, is_certificate_refusal};
