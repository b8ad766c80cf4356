//! The harness of these tests. Most of it is in `tests/support`, which the other suites share.

pub(crate) mod contract;
pub(crate) mod grpc;

pub(crate) use tenure_test_support::node::{Node, TempDataDir, start_server};
pub(crate) use tenure_test_support::process::{binary_path, resident_bytes};
pub(crate) use tenure_test_support::rest_client::{http_client, http_client_builder, install_tls_provider};
pub(crate) use tenure_test_support::wait::{check_duration, eventually};
pub(crate) use tenure_test_support::{members, rest_client, run};
