//! Tests of the machine as a whole: named cases, a naive model, determinism, cost.
#![expect(
    clippy::cast_possible_truncation,
    clippy::cast_possible_wrap,
    clippy::cast_sign_loss,
    reason = "small numbers of a test's own"
)]

mod against_model;
mod allowances;
mod auth;
mod cases;
mod compaction;
mod cost;
mod generate;
mod groups;
mod guards;
mod maintenance;
mod model;
mod namespaces;
mod new_history;
mod owners;
mod past;
mod queues;
mod rates;
mod released;
mod schemas;
pub(crate) mod support;
mod value_files;
