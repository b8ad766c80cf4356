//! Compares the messages between members with the bytes that 0.3.0 sent for them.

use super::incarnation::Incarnation;
use super::message::{Call, Change, Forwarded, Head, Meta, Purpose};
use super::types::{LogBatch, LogId, Member, Membership, Payload, StoredMembership, Types, Vote, to_log_id};
use super::wire::{self, Portable, WireHeartbeatResponse, WireVoteRequest};
use crate::model::{LogPosition, codec};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

const RECORDED: &str = include_str!("../../../../tests/released/0.3.0/messages.txt");

fn find_recorded(name: &str) -> Vec<u8> {
    let hex = RECORDED.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).expect(name);
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}

/// Checks both directions: the message has the recorded bytes, and reading those loses nothing.
fn check_message<T: Serialize + DeserializeOwned>(name: &str, message: &T) {
    let recorded = find_recorded(name);
    assert_eq!(codec::encode(message).unwrap(), recorded, "{name}");
    assert_eq!(codec::encode(&codec::decode::<T>(name, &recorded).unwrap()).unwrap(), recorded, "{name}");
}

fn check_value<T: Portable>(name: &str, value: &T) {
    let recorded = find_recorded(name);
    assert_eq!(wire::encode(value).unwrap(), recorded, "{name}");
    assert_eq!(wire::encode(&wire::decode::<T>(name, &recorded).unwrap()).unwrap(), recorded, "{name}");
}

fn entry(index: u64) -> LogId {
    to_log_id(LogPosition { term: 5, node: 300, index })
}

fn leader() -> Vote {
    Vote::new_committed(5, 300)
}

fn candidate() -> Vote {
    Vote::new(6, 2)
}

/// A joint configuration with a learner.
fn membership() -> Membership {
    let member = |name: &str| Member {
        name: name.into(),
        peer_url: "p".into(),
        client_url: "c".into(),
        incarnation: Incarnation(9),
    };
    let members = BTreeMap::from([(2, member("a")), (300, member("b")), (400, member("l"))]);
    Membership::new(vec![[2].into(), [2, 300].into()], members).unwrap()
}

#[test]
fn stored_vote_and_membership_keep_their_bytes() {
    check_value("vote", &leader());
    check_value("membership", &membership());
}

#[test]
fn elections_and_transfers_keep_their_bytes() {
    let request = |last_log_id, leadership_transfer_from| {
        WireVoteRequest::from(VoteRequest { vote: candidate(), last_log_id, leadership_transfer_from })
    };
    check_message("request-vote", &Call::Vote(request(Some(entry(7)), Some(leader()))));
    check_message("request-pre-vote", &Call::PreVote(request(None, None)));
    check_value("vote-response", &VoteResponse { vote: candidate(), vote_granted: true, last_log_id: Some(entry(7)) });
    check_message("transfer", &Call::TransferLeader(TransferLeaderRequest::new(leader(), 2, Some(entry(7)))));
    let responses: [(_, TransferLeaderResponse<Types>); 3] = [
        ("transfer-accepted", Ok(())),
        ("transfer-vote-changed", Err(TransferLeaderError::VoteChanged { expected: leader(), actual: candidate() })),
        ("transfer-not-flushed", Err(TransferLeaderError::LogNotFlushed { expected: Some(entry(7)), actual: None })),
    ];
    responses.iter().for_each(|(name, response)| check_value(name, response));
}

#[test]
fn vote_request_is_a_transfer_only_from_the_leader_of_the_term_before() {
    let receive = |leadership_transfer_from, followed| {
        let sent = VoteRequest { vote: candidate(), last_log_id: None, leadership_transfer_from };
        WireVoteRequest::from(sent).into_request(Some(followed)).leadership_transfer_from
    };
    assert_eq!(receive(Some(leader()), leader()), Some(leader()));
    assert_eq!(receive(None, leader()), None);
    assert_eq!(receive(Some(leader()), Vote::new_committed(4, 300)), None);
    assert_eq!(receive(Some(leader()), Vote::new_committed(6, 1)), None);
}

#[test]
fn heartbeats_and_appends_keep_their_bytes() {
    let append = |entries| AppendEntriesRequest {
        vote: leader(),
        prev_log_id: Some(entry(7)),
        entries,
        leader_commit: Some(entry(6)),
    };
    check_message("heartbeat", &Call::Heartbeat(append(Vec::new())));
    let payloads =
        [Payload::Blank, Payload::Normal(LogBatch { bytes: "batch".into() }), Payload::Membership(membership())];
    let entries = (8..).zip(payloads).map(|(index, payload)| openraft::Entry { log_id: entry(index), payload });
    check_value("append", &append(entries.collect()));
    let results: [(_, AppendResult<Types>); 3] = [
        ("accepted", Ok(Some(entry(10)))),
        ("conflict", Err(AppendError::Conflict { log_id: entry(7), hint: None })),
        ("higher-vote", Err(AppendError::HigherVote(candidate()))),
    ];
    for (name, result) in results {
        check_value(&format!("append-{name}"), &result);
        check_message(&format!("heartbeat-{name}"), &WireHeartbeatResponse::from(result));
    }
}

#[test]
fn snapshot_streams_keep_their_bytes() {
    let head = |purpose, meta| Head { purpose, meta, digest: [1; 32], bytes: 1000, is_assembled: false };
    let meta =
        Meta { last_log_id: Some(entry(7)), last_membership: StoredMembership::new(Some(entry(3)), membership()) };
    check_message("install", &head(Purpose::Install(leader()), meta));
    check_value("install-response", &SnapshotResponse { vote: leader() });
    for (name, purpose) in [
        ("repair", Purpose::Repair),
        ("stage-all", Purpose::Stage { namespace: 0, is_move: false }),
        ("stage-namespace", Purpose::Stage { namespace: 4, is_move: false }),
        ("stage-move", Purpose::Stage { namespace: 4, is_move: true }),
        ("export", Purpose::Export(4)),
    ] {
        check_message(name, &head(purpose, Meta::default()));
    }
}

#[test]
fn calls_to_the_leader_keep_their_bytes() {
    check_message("propose", &Call::Propose(vec![Forwarded { remaining_ms: 500, encoded: "proposal".into() }]));
    check_message("read-index", &Call::ReadIndexFor { id: 2, term: 5, remaining_ms: 500 });
    let change = Change::Rekey { id: 2, from: Incarnation(1), to: Incarnation(9) };
    check_message("change", &Call::Change { change, remaining_ms: 500 });
    check_message("adopt", &Call::Adopt { id: 3, namespace: 4, digest: [1; 32] });
}
