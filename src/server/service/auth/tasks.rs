//! Background tasks for authentication: they renew tokens in use, remove expired ones, and notify streams when rights
//! change or their token is revoked.
//!
//! Invariants: many uses cause one renewal; nothing is proposed while no token is used or due; a change is announced
//! only once it can be read.

use super::open_tokens::check_open_tokens;
use crate::{Context, Service};
use std::time::Duration;
use tenure_model::log::{AuthCommand, Command};
use tenure_model::{NamespaceId, TokenHash};

/// How often the leader checks for expired tokens.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Batches that are applied within this time are checked together.
const BATCH_DELAY: Duration = Duration::from_millis(10);

/// Runs until stopped.
pub async fn run(service: Service) {
    tokio::join!(
        notify_rights_changes(&service),
        check_open_tokens(&service),
        renew_used_tokens(&service),
        expire_tokens(&service),
        record_logins(&service)
    );
}

/// Notifies streams when rights change. It compares as batches are applied, so that streams need to recheck only after
/// a change.
async fn notify_rights_changes(service: &Service) {
    let mut applied = service.core.parts().consensus.reads().watch_administration();
    loop {
        applied.mark_unchanged();
        let readers = service.core.parts().consensus.readers();
        let now = (service.auth().local_status(), readers.account_change_count());
        let changed = service.auth().state.changes.send_if_modified(|told| {
            *told != now && {
                *told = now;
                true
            }
        });
        if changed {
            service.core.parts().hubs.nudge_watchers();
        }
        if applied.changed().await.is_err() {
            return;
        }
        tokio::time::sleep(BATCH_DELAY).await;
    }
}

async fn renew_used_tokens(service: &Service) {
    let tokens = service.tokens().state;
    loop {
        tokens.renewal_requested.notified().await;
        let mut used = tokens.take_pending_renewals();
        loop {
            let token_of = |(id, hash): &(NamespaceId, TokenHash)| {
                service.namespace_table().find_by_id(*id).ok()?.core.view().token(hash)
            };
            used.retain(|used| token_of(used).is_some_and(|token| service.tokens().is_renewal_due(&token)));
            let Some((namespace, _)) = used.first().copied() else { break };
            let hashes = used.iter().filter(|(of, _)| *of == namespace).map(|(_, hash)| *hash).collect();
            if let Ok(of) = service.namespace_table().find_by_id(namespace)
                && try_propose(&of, AuthCommand::TokensRenew { hashes }).await
            {
                // This member may apply the renewal a moment later. Until then the tokens would still seem due.
                used.retain(|(of, _)| *of != namespace);
                continue;
            }
            // Retry, because that may have been the last use, and the token must still last its full time after it.
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }
}

/// Removes expired tokens while this member leads. Elapsed time stands still while nothing is written, so the leader
/// estimates it, and the proposal then advances it. That also ends a named token for good.
async fn expire_tokens(service: &Service) {
    let mut looks = tokio::time::interval(CHECK_INTERVAL);
    loop {
        looks.tick().await;
        if !service.core.is_leader() {
            continue;
        }
        let (readers, elapsed_ms) = (service.core.parts().consensus.readers(), service.core.estimate_elapsed_ms());
        let has_ended = |id: &NamespaceId| {
            let view = readers.get(*id)?.view();
            view.next_token_expiry_ms().filter(|end_ms| *end_ms <= view.time_at(elapsed_ms).elapsed_ms)
        };
        for due in readers.ids().into_iter().filter(|id| has_ended(id).is_some()) {
            if let Ok(of) = service.namespace_table().find_by_id(due) {
                try_propose(&of, AuthCommand::TokensExpire).await;
            }
        }
    }
}

/// Proposes pending login records. If a proposal fails, the user's next request queues it again.
async fn record_logins(service: &Service) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let logins = std::mem::take(&mut *service.tokens().state.pending_logins.lock());
        let record = async |(namespace, user): (NamespaceId, String)| {
            if let Ok(home) = service.namespace_table().find_by_id(namespace)
                && home.tokens().should_record_login(&user)
            {
                try_propose(&home, AuthCommand::RecordLogin { user }).await;
            }
        };
        futures_util::future::join_all(logins.into_iter().map(record)).await;
    }
}

async fn try_propose(service: &Service, command: AuthCommand) -> bool {
    let proposed = service.core.propose(&Context::system(PROPOSE_TIMEOUT), Command::Auth(command), None).await;
    if let Err(failure) = &proposed {
        tracing::debug!(%failure, "failed to renew or expire tokens or to record a login, will retry");
    }
    proposed.is_ok()
}
