//! Turns failures into HTTP statuses, error codes and problem documents. `etcd::errors` does the same for gRPC.

pub(super) mod habits;
pub(super) mod limits;
pub(super) mod problem;
pub(super) mod refusal;
pub(super) mod status;
