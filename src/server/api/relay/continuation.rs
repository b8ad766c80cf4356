//! What a request takes along when it follows its namespace to another group: the time it has used, and how far it got.
//!
//! Invariants: the header passes only between members, so it is removed from clients' requests and from their
//! responses. This module must not know how a handler uses its progress.

use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tenure_model::to_millis;
use tenure_service::Service;
use tenure_service::claims::SavedClaim;

const HEADER: HeaderName = HeaderName::from_static("tenure-continuation");

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Continuation {
    pub(crate) elapsed_ms: u64,
    pub(crate) progress: Option<Progress>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Progress {
    /// The stream needs only its request to go on.
    Stream,
    Claim(SavedClaim),
    Import(ImportProgress),
    /// The renewals in this many bytes of a keep-alive stream have been answered.
    Renewals {
        body_bytes: u64,
    },
    Watches(WatchProgress),
}

/// The state of a watch stream of etcd's API.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct WatchProgress {
    pub(crate) body_bytes: u64,
    pub(crate) next_id: i64,
    pub(crate) is_progress_requested: bool,
    pub(crate) encoded_watches: String,
}

/// The part of an import that is committed.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct ImportProgress {
    pub(crate) body_bytes: u64,
    pub(crate) lines: u64,
    pub(crate) imported: u64,
    pub(crate) skipped: u64,
}

impl Continuation {
    pub(super) fn new(elapsed: Duration, progress: Option<Progress>) -> Self {
        Self { elapsed_ms: to_millis(elapsed), progress }
    }

    /// Reads what a request has brought along.
    pub(crate) fn from_request(headers: &HeaderMap, service: &Service) -> Self {
        headers.get(HEADER).filter(|_| service.can_hand_over()).and_then(Self::parse).unwrap_or_default()
    }

    pub(crate) fn remove_from(headers: &mut HeaderMap) -> Option<Self> {
        Self::parse(&headers.remove(HEADER)?)
    }

    fn parse(value: &HeaderValue) -> Option<Self> {
        serde_json::from_slice(value.as_bytes()).ok()
    }

    pub(super) fn to_headers(&self) -> HeaderMap {
        let value = serde_json::to_vec(self).ok().and_then(|json| HeaderValue::try_from(json).ok());
        value.into_iter().map(|value| (HEADER, value)).collect()
    }

    pub(crate) fn remaining_wait(&self, wait: Duration) -> Duration {
        wait.saturating_sub(Duration::from_millis(self.elapsed_ms))
    }

    pub(crate) fn saved_claim(&self) -> Option<SavedClaim> {
        if let Some(Progress::Claim(saved)) = self.progress { Some(saved) } else { None }
    }

    /// How many bytes of the request's body this attempt leaves out.
    pub(crate) fn body_offset(&self) -> u64 {
        match self.progress {
            Some(
                Progress::Import(ImportProgress { body_bytes, .. })
                | Progress::Watches(WatchProgress { body_bytes, .. })
                | Progress::Renewals { body_bytes },
            ) => body_bytes,
            Some(Progress::Stream | Progress::Claim(_)) | None => 0,
        }
    }
}

impl Progress {
    pub(crate) fn into_headers(self) -> HeaderMap {
        Continuation::new(Duration::ZERO, Some(self)).to_headers()
    }
}
