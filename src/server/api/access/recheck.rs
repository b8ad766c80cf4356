//! Checks a caller's right again while its operation runs.
//!
//! An operation may wait for a leader, for its body or for other members, and then runs on a later state than the one
//! that admitted it. Invariant: the result goes only to a caller that the newest state admits. This module must not know
//! what an operation does.

use super::required::{Recheck, RequiredAccess};
use std::pin::Pin;
use tenure_model::{Caller, Failure};
use tenure_service::Service;

/// What is needed to repeat the access check of a running operation. It is boxed, because the hottest ones need none.
#[derive(Default)]
pub(crate) struct AccessRecheck(Option<Box<Admitted>>);

struct Admitted {
    service: Service,
    caller: Caller,
    required: RequiredAccess,
}

impl AccessRecheck {
    pub(super) fn new(service: &Service, caller: &Caller, required: RequiredAccess) -> Self {
        let admitted = || Box::new(Admitted { service: service.clone(), caller: caller.clone(), required });
        Self((required.recheck != Recheck::Never).then(admitted))
    }

    /// Runs `work`. If the caller has lost the right meanwhile, the refusal takes the place of a successful result.
    pub(crate) async fn run<T>(
        &self,
        work: Pin<&mut impl Future<Output = T>>,
        is_success: fn(&T) -> bool,
    ) -> Result<T, Failure> {
        let Some(Admitted { service, caller, required }) = self.0.as_deref() else { return Ok(work.await) };
        let RequiredAccess { admits, is_on_call_duty, recheck, .. } = *required;
        let done = if recheck == Recheck::Throughout {
            tokio::select! {
                biased;
                denial = Box::pin(service.auth().wait_until_denied(caller, admits, is_on_call_duty)) => return Err(denial),
                done = work => done,
            }
        } else {
            work.await
        };
        if is_success(&done) {
            service.auth().check_admission(caller, admits, is_on_call_duty)?;
        }
        Ok(done)
    }
}
