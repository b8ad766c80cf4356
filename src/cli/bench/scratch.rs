//! A temporary namespace for a benchmark. In a real one, its keys and their history would use up the limits, and push
//! out the history of real keys.
//!
//! Invariant: the namespace is deleted however the benchmark ends, unless this process is killed or no member responds.
//! This module must not know what is measured.

use crate::client::{Method, Request};
use serde_json::json;
use tenure_env::{Entropy as _, SystemEntropy};
use tenure_shell::exit::{CliError, OUTCOME_UNKNOWN, UNAVAILABLE};
use tenure_shell::session::{Session, print_warning};
use tenure_shell::signals::{Signals, signal_exit_code};

const NAMESPACES: &str = "/v1/namespaces";

pub(super) async fn run_in_new_namespace(
    session: &mut Session,
    measure: impl AsyncFnOnce(&mut Session) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let (name, mut signals) = (format!("bench-{:08x}", SystemEntropy.next_u64() >> 32), Signals::listen_for_stop()?);
    let create = Request::new(Method::Post, NAMESPACES).with_json_body(&json!({ "name": name }));
    session.send(&create).await.map_err(|error| {
        if matches!(error.exit_code(), UNAVAILABLE | OUTCOME_UNKNOWN) {
            return error;
        }
        let message = format!("cannot create a temporary namespace for the benchmark: {}", error.message());
        error.with_message(message).with_hint(
            "that takes a Tenure cluster and its role root. To write among the real keys, or into etcd, add --in-place"
                .to_owned(),
        )
    })?;
    let client = session.client.clone();
    session.client = client.with_namespace(name.clone());
    let outcome = tokio::select! {
        outcome = measure(session) => outcome,
        signal = signals.next() => Err(CliError::SilentExit(signal_exit_code(signal))),
    };
    let delete = Request::new(Method::Delete, format!("{NAMESPACES}/{name}")).with("confirm", &name);
    if let Err(error) = client.send(&delete).await {
        print_warning(&format!("{error}: run `tenure ns remove {name} --confirm {name}` to clean up"));
    }
    outcome
}
