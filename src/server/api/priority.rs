//! The one rule for how late a request is refused, which the limits on connections, memory and requests per second all
//! follow. A gRPC method has the priority of its REST operation. A forwarded proposal has no request, so the queue of
//! proposals goes by `Command::is_essential`. This module must not know any of the limits.

use super::routes::Operation;
use hyper::Uri;
use tenure_service::Priority;

pub(super) fn choose_priority(operation: Operation, uri: &Uri) -> Priority {
    let has_param = |wanted: &[&str]| list_params(uri).any(|pair| wanted.contains(&pair));
    match operation {
        Operation::KvPut if has_param(&["renew", "renew=true"]) => Priority::Renewal,
        Operation::LeaseHold if has_param(&["renew=false"]) => Priority::Bulk,
        Operation::LockClaimPut | Operation::SemaphoreClaimPut | Operation::ElectionProclaim => {
            if asks_to_wait(uri) {
                // A claim that waits keeps its place in the queue only by repeating this request.
                Priority::Write
            } else if list_params(uri).any(|pair| pair.starts_with("token=")) {
                Priority::Renewal
            } else {
                Priority::Essential
            }
        }
        Operation::LockHold | Operation::SemaphoreHold | Operation::ElectionHold => Priority::Write,
        _ if asks_to_wait(uri) => Priority::Bulk,
        _ => operation.def().priority,
    }
}

pub(super) fn asks_to_wait(uri: &Uri) -> bool {
    let is_positive = |wait: &str| wait.bytes().any(|byte| matches!(byte, b'1'..=b'9'));
    list_params(uri).any(|pair| pair.strip_prefix("wait=").is_some_and(is_positive))
}

fn list_params(uri: &Uri) -> impl Iterator<Item = &str> {
    uri.query().into_iter().flat_map(|query| query.split('&'))
}
