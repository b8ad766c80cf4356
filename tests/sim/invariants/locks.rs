//! Locks: fencing tokens increase with each grant. An earlier holder's writes are rejected once a later holder has
//! written. A member never grants a lock to a claim that had already ended before that member saw the claim's turn
//! come.

use super::replay::Replay;
use crate::ledger::{LockGrant, Records};
use bytes::Bytes;
use std::collections::BTreeMap;
use tenure_model::EventKind;

/// The prefix of keys that are written only under a fence, with the token as their value.
pub(crate) const FENCED_PREFIX: &[u8] = b"guarded/";

pub(crate) fn check(book: &Records, replay: &Replay) -> Vec<String> {
    let mut found = check_fenced_writes(book);
    for (at, grant) in book.grants.iter().enumerate() {
        found.extend(check_grant(grant, book, replay));
        for earlier in book.grants[..at].iter().chain(&book.grants[at + 1..]) {
            if earlier.name == grant.name && earlier.granted_us < grant.requested_us && earlier.token >= grant.token {
                let (before, after) = (earlier.token, grant.token);
                found.push(format!("locks: {} was granted with token {before} and later with {after}", grant.name));
            }
        }
    }
    found
}

fn check_fenced_writes(book: &Records) -> Vec<String> {
    let mut newest: BTreeMap<Bytes, i64> = BTreeMap::new();
    let mut found = Vec::new();
    for told in book.revisions.values() {
        let puts = told.events.events.iter().filter(|event| event.kind == EventKind::Put);
        for event in puts.filter(|event| event.kv.key.starts_with(FENCED_PREFIX)) {
            let token: i64 = String::from_utf8_lossy(&event.kv.value).parse().unwrap_or(0);
            let newest = newest.entry(event.kv.key.clone()).or_insert(token);
            if token < *newest {
                found.push(format!("locks: token {token} wrote {:?} after token {newest}", event.kv.key));
            }
            *newest = token.max(*newest);
        }
    }
    found
}

fn check_grant(grant: &LockGrant, book: &Records, replay: &Replay) -> Option<String> {
    let LockGrant { name: of, key, token, member, revision, requested_us: asked_us, granted_us: told_us } = grant;
    if replay.version_at(key, *revision).is_none_or(|kv| kv.create_revision != *token) {
        return Some(format!("locks: {of} was granted with token {token} at {revision}, where there is no such claim"));
    }
    let claims = replay.range_at(&of.claims_range(), *revision);
    if let Some(first) = claims.iter().map(|kv| kv.create_revision).min().filter(|first| first < token) {
        return Some(format!("locks: {of} was granted with token {token} at {revision}, where {first} is before it"));
    }
    // The claim's turn came when the last claim ahead of it was deleted. A member that grants it after applying that
    // deletion must know if the claim had ended on any member by then.
    let turn = replay.find_deletions_of_older_keys(&of.claims_range(), *token).into_iter().max()?;
    let turn_us = *book.member_applied_us.get(&(*member, turn))?;
    let ended = replay.find_next_deletion(key, *token)?;
    let ended_us = book.revisions.get(&ended)?.first_applied_us;
    (*revision >= turn && ended_us < turn_us).then(|| {
        format!(
            "locks: member {member} granted {of} with token {token} at {revision}, asked at {asked_us} us and told at {told_us}, whose claim had ended with {ended} at {ended_us} before its turn, {turn}, was known there at {turn_us}",
        )
    })
}
