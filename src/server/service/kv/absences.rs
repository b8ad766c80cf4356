//! Finds the service instances that are absent, and why.
//!
//! A reason comes from whoever knew it: an operator's key, the key of an instance whose check fails, or else the
//! deletion in the history. An instance that has lost contact has no key left to delete, so a request to delete it
//! writes a short-lived record instead. This module must not know what an instance's value means.

use super::history::STALE_READ;
use crate::rules::masking::HiddenSecrets;
use crate::{Context, Past, ReadOptions};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use tenure_dial::internal::service_names::{
    CHECK_FAILED_TAG, FAILING_PREFIX, InstanceName, LOST_CONTACT_TAG, MAINTENANCE_PREFIX, SERVICES_PREFIX,
};
use tenure_machine::{MaskedView, View};
use tenure_model::limits::{HISTORY_PAGE_MAX, LIST_PAGE_BYTES_MAX};
use tenure_model::{
    Caller, Changed, ChangesOp, DeleteReason, Failure, HistoryItem, HistoryOp, KeyRange, KeyValue, LeaseChoice,
    LeaseId, ListOp, PutOp, Revision, Stamp,
};

/// An instance that has left is listed for this long. Maintenance and failures are listed while they last.
const LISTED_FOR_MS: u64 = 24 * 3600 * 1000;
/// The most instances to list from each of the three sources.
const ABSENCES_MAX: usize = 1000;
const HISTORY_PAGES_MAX: usize = 5;
const MESSAGE_CHARS_MAX: usize = 1024;
/// The content type of a key below `FAILING_PREFIX` that records the deletion of an instance which had lost contact.
const DELETION_RECORD_TYPE: &str = "application/vnd.tenure.deleted";
/// The record is read from the history, so its key need not last.
const DELETION_RECORD_TTL_MS: u64 = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AbsenceReason {
    /// Its lease was revoked, or its maintenance has ended.
    Deregistered,
    /// A request has deleted its key.
    Deleted,
    DeletedAfterLostContact,
    CheckFailed,
    Maintenance,
    LostContact,
}

#[derive(Debug)]
pub struct Absence {
    pub reason: AbsenceReason,
    pub message: String,
    /// When the reason was recorded, and by whom.
    pub stamp: Stamp,
    /// What the instance last registered, if the history has that.
    pub last_entry: Option<KeyValue>,
}

#[derive(Debug, Default)]
pub struct Absences {
    /// By the instance's key.
    pub items: BTreeMap<Bytes, Absence>,
    /// Whether a limit has cut the list short.
    pub has_more: bool,
    /// The time to compare the stamps with.
    pub now_ms: u64,
}

impl Past<'_> {
    /// Lists the instances that are absent at a revision which this member has reached. `scope` is empty for all
    /// services, or has the form `web/`.
    pub async fn list_absences(self, context: &Context, scope: &str, revision: Revision) -> Result<Absences, Failure> {
        let now_ms = self.core.estimate_time_of_day_ms();
        let search = |view: &View| -> Result<Absences, Failure> {
            let found = Absences { now_ms: now_ms.max(view.time_of_day_ms()), ..Absences::default() };
            let masked = self.core.mask_view(view, &context.caller);
            let mut search = Search { view, masked, scope, revision, found, bytes: 0 };
            search.add_departures()?;
            search.add_recorded(FAILING_PREFIX, AbsenceReason::CheckFailed)?;
            search.add_recorded(MAINTENANCE_PREFIX, AbsenceReason::Maintenance)?;
            Ok(search.found)
        };
        Ok(self.core.read(context, STALE_READ, search).await?.body)
    }

    /// Returns the put that must go with a request to delete an instance, if it is absent because it has lost contact.
    /// Readers would otherwise go on using it as a fallback.
    pub async fn plan_deletion_record(
        self,
        context: &Context,
        name: &InstanceName,
        unused_lease: LeaseId,
    ) -> Result<Option<PutOp>, Failure> {
        let key = Bytes::from(name.store_key());
        let has_lost_contact = |view: &View| -> Result<bool, Failure> {
            // A delete needs no right to read.
            let masked = self.core.mask_view(view, &Caller::System);
            let search =
                Search { view, masked, scope: "", revision: view.revision(), found: Absences::default(), bytes: 0 };
            let Some(HistoryItem::Delete { revision, reason, .. }) = search.list_versions(&key, 1)?.pop() else {
                return Ok(false);
            };
            Ok(search.explain_departure(&key, revision, reason)?.reason == AbsenceReason::LostContact
                && !search.is_live(&name.failure_key().into())?)
        };
        let is_needed = self.core.read(context, ReadOptions::default(), has_lost_contact).await?.body;
        Ok(is_needed.then(|| PutOp {
            key: name.failure_key().into(),
            value: Bytes::new(),
            content_type: Some(DELETION_RECORD_TYPE.to_owned()),
            lease: LeaseChoice::Implicit { id: unused_lease, ttl_ms: DELETION_RECORD_TTL_MS },
            prev_kv: false,
            ignore_value: false,
        }))
    }
}

fn is_deletion_record(entry: &KeyValue) -> bool {
    entry.content_type.as_deref() == Some(DELETION_RECORD_TYPE)
}

struct Search<'a> {
    view: &'a View,
    masked: MaskedView<'a, HiddenSecrets<'a>>,
    scope: &'a str,
    revision: Revision,
    found: Absences,
    /// The size of the values that have been read.
    bytes: usize,
}

/// Why an instance's key was deleted, and has not come back.
struct Departure {
    reason: AbsenceReason,
    message: String,
    /// When the reason was recorded, if that was after the deletion.
    later_stamp: Option<Stamp>,
}

impl Search<'_> {
    /// Adds the instances whose key was deleted in the last day, and has not come back.
    fn add_departures(&mut self) -> Result<(), Failure> {
        let range = KeyRange::prefix(format!("{SERVICES_PREFIX}{}", self.scope));
        let mut op =
            ChangesOp { range, before: Some((self.revision + 1, 0)), limit: HISTORY_PAGE_MAX, keys_only: true };
        let mut seen = BTreeSet::new();
        for _ in 0..HISTORY_PAGES_MAX {
            let page = self.masked.changes(&op)?;
            for Changed { key, item } in page.items {
                let (HistoryItem::Put(_, stamp) | HistoryItem::Delete { stamp, .. }) = &item;
                if stamp.at_ms.saturating_add(LISTED_FOR_MS) < self.found.now_ms {
                    return Ok(());
                }
                let (true, HistoryItem::Delete { revision, reason, stamp }) = (seen.insert(key.clone()), item) else {
                    continue;
                };
                if self.found.items.len() == ABSENCES_MAX {
                    self.found.has_more = true;
                    return Ok(());
                }
                let Departure { reason, message, later_stamp } = self.explain_departure(&key, revision, reason)?;
                self.insert(key, reason, &message, later_stamp.unwrap_or(stamp))?;
            }
            let Some(next) = page.next else { return Ok(()) };
            op.before = Some(next);
        }
        self.found.has_more = true;
        Ok(())
    }

    /// Explains the deletion of an instance's key at a revision.
    fn explain_departure(&self, key: &[u8], revision: Revision, reason: DeleteReason) -> Result<Departure, Failure> {
        let message = self.view.find_message(revision).unwrap_or_default();
        let (reason, message) = explain_deletion(reason, &message);
        let find_record = |prefix: &str| {
            let found = self.find_last_put(&[prefix.as_bytes(), &key[SERVICES_PREFIX.len()..]].concat().into());
            match found {
                Err(failure) if failure.is_access_denied() => Ok(None),
                found => found.map(|found| found.filter(|(record, _)| record.mod_revision >= revision)),
            }
        };
        let (reason, message, later_stamp) = match reason {
            AbsenceReason::Deleted | AbsenceReason::LostContact if find_record(MAINTENANCE_PREFIX)?.is_some() => {
                (AbsenceReason::Deregistered, "it has not registered since its maintenance", None)
            }
            AbsenceReason::LostContact => match find_record(FAILING_PREFIX)? {
                Some((record, stamp)) if is_deletion_record(&record) => {
                    (AbsenceReason::DeletedAfterLostContact, "it was deleted after it had lost contact", Some(stamp))
                }
                _ => (reason, message, None),
            },
            _ => (reason, message, None),
        };
        Ok(Departure { reason, message: message.to_owned(), later_stamp })
    }

    /// Adds the instances that have a key below `prefix`. That takes precedence over the reasons found so far.
    fn add_recorded(&mut self, prefix: &str, reason: AbsenceReason) -> Result<(), Failure> {
        let op = ListOp::at_latest_revision(KeyRange::prefix(format!("{prefix}{}", self.scope)), ABSENCES_MAX as u64);
        let page = match self.masked.list(&ListOp { revision: self.revision, keys_only: true, ..op }) {
            // The right to take claims below `services/` lets a user list the instances, but not these keys.
            Err(failure) if failure.is_access_denied() => return Ok(()),
            page => page?,
        };
        self.found.has_more |= page.next.is_some();
        for record in page.items {
            let key = Bytes::from([SERVICES_PREFIX.as_bytes(), &record.key[prefix.len()..]].concat());
            if !self.is_live(&key)?
                && let Some((record, stamp)) = self.find_last_put(&record.key)?
                && !is_deletion_record(&record)
            {
                self.insert(key, reason, &String::from_utf8_lossy(&record.value), stamp)?;
            }
        }
        Ok(())
    }

    fn insert(&mut self, key: Bytes, reason: AbsenceReason, message: &str, stamp: Stamp) -> Result<(), Failure> {
        if self.bytes > LIST_PAGE_BYTES_MAX {
            self.found.has_more = true;
            return Ok(());
        }
        let last_entry = self.find_last_put(&key)?.map(|(entry, _)| entry);
        self.bytes += message.len() + last_entry.as_ref().map_or(0, |entry| entry.value.len());
        let message = message.chars().take(MESSAGE_CHARS_MAX).collect();
        self.found.items.insert(key, Absence { reason, message, stamp, last_entry });
        Ok(())
    }

    fn is_live(&self, key: &Bytes) -> Result<bool, Failure> {
        let op = ListOp::at_latest_revision(KeyRange::key(key.clone()), 1);
        Ok(!self.masked.list(&ListOp { revision: self.revision, keys_only: true, ..op })?.items.is_empty())
    }

    /// Returns a key's version at the revision, or the one before its deletion.
    fn find_last_put(&self, key: &Bytes) -> Result<Option<(KeyValue, Stamp)>, Failure> {
        Ok(self.list_versions(key, 2)?.into_iter().find_map(|version| match version {
            HistoryItem::Put(entry, stamp) => Some((entry, stamp)),
            HistoryItem::Delete { .. } => None,
        }))
    }

    /// Returns a key's versions up to the revision, newest first.
    fn list_versions(&self, key: &Bytes, limit: u64) -> Result<Vec<HistoryItem>, Failure> {
        let op = HistoryOp { key: key.clone(), limit, before: Some(self.revision + 1), keys_only: false };
        Ok(self.masked.history(&op)?.unwrap_or_default().items)
    }
}

/// Returns why the instance is absent, and the deletion's message without `LOST_CONTACT_TAG` or `CHECK_FAILED_TAG`.
fn explain_deletion(reason: DeleteReason, message: &str) -> (AbsenceReason, &str) {
    match (reason, message.strip_prefix(LOST_CONTACT_TAG), message.strip_prefix(CHECK_FAILED_TAG)) {
        (DeleteReason::Expired, ..) => (AbsenceReason::LostContact, "its lease expired"),
        (DeleteReason::LeaseRevoked, Some(rest), _) => (AbsenceReason::LostContact, rest),
        (.., Some(rest)) => (AbsenceReason::CheckFailed, rest),
        (DeleteReason::Deleted, ..) => (AbsenceReason::Deleted, message),
        (DeleteReason::LeaseRevoked, ..) => (AbsenceReason::Deregistered, message),
    }
}
