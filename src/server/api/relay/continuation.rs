//! What a request takes along when it follows its namespace to another group: the time it has used, and how far it got.
//!
//! Invariants: the header passes only between members, so it is removed from clients' requests and from their
//! responses. This module must not know how a handler uses its progress.

use crate::model::to_millis;
use crate::service::Service;
use crate::service::claims::SavedClaim;
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use serde::{Deserialize, Serialize};
use std::time::Duration;

const HEADER: HeaderName = HeaderName::from_static("tenure-continuation");

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(in crate::api) struct Continuation {
    pub(in crate::api) elapsed_ms: u64,
    pub(in crate::api) progress: Option<Progress>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(in crate::api) enum Progress {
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
pub(in crate::api) struct WatchProgress {
    pub(in crate::api) body_bytes: u64,
    pub(in crate::api) next_id: i64,
    pub(in crate::api) is_progress_requested: bool,
    pub(in crate::api) encoded_watches: String,
}

/// The part of an import that is committed.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(in crate::api) struct ImportProgress {
    pub(in crate::api) body_bytes: u64,
    pub(in crate::api) lines: u64,
    pub(in crate::api) imported: u64,
    pub(in crate::api) skipped: u64,
}

impl Continuation {
    pub(super) fn new(elapsed: Duration, progress: Option<Progress>) -> Self {
        Self { elapsed_ms: to_millis(elapsed), progress }
    }

    /// Reads what a request has brought along.
    pub(in crate::api) fn from_request(headers: &HeaderMap, service: &Service) -> Self {
        headers.get(HEADER).filter(|_| service.can_hand_over()).and_then(Self::parse).unwrap_or_default()
    }

    pub(in crate::api) fn remove_from(headers: &mut HeaderMap) -> Option<Self> {
        Self::parse(&headers.remove(HEADER)?)
    }

    fn parse(value: &HeaderValue) -> Option<Self> {
        serde_json::from_slice(value.as_bytes()).ok()
    }

    pub(super) fn to_headers(&self) -> HeaderMap {
        let value = serde_json::to_vec(self).ok().and_then(|json| HeaderValue::try_from(json).ok());
        value.into_iter().map(|value| (HEADER, value)).collect()
    }

    pub(in crate::api) fn remaining_wait(&self, wait: Duration) -> Duration {
        wait.saturating_sub(Duration::from_millis(self.elapsed_ms))
    }

    pub(in crate::api) fn saved_claim(&self) -> Option<SavedClaim> {
        if let Some(Progress::Claim(saved)) = self.progress { Some(saved) } else { None }
    }

    /// How many bytes of the request's body this attempt leaves out.
    pub(in crate::api) fn body_offset(&self) -> u64 {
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
    pub(in crate::api) fn into_headers(self) -> HeaderMap {
        Continuation::new(Duration::ZERO, Some(self)).to_headers()
    }
}
