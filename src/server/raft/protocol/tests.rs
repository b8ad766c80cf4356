//! Compares the messages between members with the bytes that the releases sent for them.

use super::incarnation::Incarnation;
use super::message::{
    About, AppendAnswer, Call, Change, Forwarded, Head, MemberState, Meta, ProposalFate, Purpose, Verdict,
};
use super::types::{LogBatch, LogId, Member, Membership, Payload, StoredMembership, Types, Vote, to_log_id};
use super::wire::{self, Portable, WireHeartbeatResponse, WireVoteRequest};
use crate::SavedNamespace;
use crate::tests::check_message;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use std::collections::BTreeMap;
use tenure_model::log::{Outcome, Reply};
use tenure_model::{Failure, LogPosition, Need, Rejection, Why};
use tenure_test_support::recordings::assert_message_is_recorded;

/// Like `check_message`, for a type of openraft.
fn check_value<T: Portable>(name: &str, value: &T) {
    let bytes = wire::encode(value).unwrap();
    assert_message_is_recorded(name, &bytes);
    assert_eq!(wire::encode(&wire::decode::<T>(name, &bytes).unwrap()).unwrap(), bytes, "{name}");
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

fn member(name: &str) -> Member {
    Member { name: name.into(), peer_url: "p".into(), client_url: "c".into(), incarnation: Incarnation(9) }
}

/// A joint configuration with a learner.
fn membership() -> Membership {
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
        check_message(&format!("append-{name}"), &AppendAnswer { result: result.clone(), declines_notice: false });
        check_message(&format!("heartbeat-{name}"), &WireHeartbeatResponse::from(result));
    }
}

#[test]
fn snapshot_streams_keep_their_bytes() {
    let head = |purpose, meta| Head { purpose, meta, digest: [1; 32], bytes: 1000, is_assembled: false };
    let meta =
        Meta { last_log_id: Some(entry(7)), last_membership: StoredMembership::new(Some(entry(3)), membership()) };
    check_message("install", &head(Purpose::Install(leader()), meta));
    check_message("assembled", &Head { is_assembled: true, ..head(Purpose::Repair, Meta::default()) });
    check_value("install-response", &SnapshotResponse { vote: leader() });
    for (name, purpose) in [
        ("repair", Purpose::Repair),
        ("stage-all", Purpose::Stage { namespace: 0, is_move: false }),
        ("stage-namespace", Purpose::Stage { namespace: 4, is_move: false }),
        ("stage-move", Purpose::Stage { namespace: 4, is_move: true }),
        ("export", Purpose::Export(4)),
        ("fetch", Purpose::Fetch { member: 2, at_least: 7 }),
    ] {
        check_message(name, &head(purpose, Meta::default()));
    }
    let saved = SavedNamespace { name: "a".into(), is_cluster_auth_enabled: true };
    assert_message_is_recorded("saved-namespace", &saved.encode(2).unwrap());
}

#[test]
fn calls_to_the_leader_keep_their_bytes() {
    check_message("propose", &Call::Propose(vec![Forwarded { remaining_ms: 500, encoded: "proposal".into() }]));
    check_message("read-index", &Call::ReadIndexFor { id: 2, term: 5, remaining_ms: 500 });
    let change = Change::Rekey { id: 2, from: Incarnation(1), to: Incarnation(9) };
    check_message("change", &Call::Change { change, remaining_ms: 500 });
    check_message("adopt", &Call::Adopt { id: 3, namespace: 4, digest: [1; 32] });
}

#[test]
fn membership_changes_keep_their_bytes() {
    for (name, change) in [
        ("add", Change::Add { id: 2, member: member("a") }),
        ("take-in", Change::TakeIn { id: 2, member: member("a") }),
        ("update", Change::Update { id: 2, name: Some("b".into()), peer_url: None, client_url: Some("c".into()) }),
        ("promote", Change::Promote { id: 2, max_lag: 3, wait_ms: 500 }),
        ("remove", Change::Remove { id: 2, force: true }),
        ("replace", Change::Replace { old: 2, new: 400, max_lag: 3, wait_ms: 500 }),
        ("lead", Change::Lead { to: Some(2) }),
    ] {
        check_message(&format!("change-{name}"), &Call::Change { change, remaining_ms: 600 });
    }
}

#[test]
fn other_calls_keep_their_bytes() {
    for (name, call) in [
        ("ask", Call::Ask { question: "question".into(), remaining_ms: 500 }),
        ("wall-clock", Call::WallClock),
        ("members", Call::Members),
        ("about", Call::About),
        ("is-latest-term", Call::IsLatestTerm(5)),
        ("would-lead", Call::WouldLead),
        ("is-member", Call::IsMember(2)),
        ("state-hash", Call::StateHash(LogPosition { term: 5, node: 300, index: 7 })),
        ("verdict-agreed", Call::Verdict(Verdict::Agreed { at: 7 })),
        ("verdict-undecided", Call::Verdict(Verdict::Undecided)),
        ("verdict-outvoted", Call::Verdict(Verdict::Outvoted { sound: vec![2, 300] })),
        ("send-image", Call::SendImage { to: 2, at_least: 7, remaining_ms: 500 }),
        ("send-staged", Call::SendStaged { to: 2, digest: [1; 32] }),
        ("ask-any", Call::AskAny("question".into())),
        ("find-copies", Call::FindCopies { namespace: 4, places: vec![(8, 1)] }),
        ("find-fate", Call::FindFate { index: 7, position: 1 }),
        ("probe-link", Call::ProbeLink { id: 2, member: member("a") }),
        ("list-links", Call::ListLinks { missed: [2, 300].into() }),
    ] {
        check_message(name, &call);
    }
}

#[test]
fn responses_keep_their_bytes() {
    use ProposalFate::{Applied, Pending, Stuck, Voided};
    let outcome = Outcome { placement_version: 3, ..Outcome::new(Ok(Reply::Restored { revision: 8 })) };
    check_message("propose-response", &vec![Ok(outcome), Err(Failure::not_proposed(Why::ShuttingDown))]);
    check_message("secret-denied", &Rejection::PermissionDenied(Need::Secret("key".into())));
    check_message("about-response", &About { version: "1.2.3".into(), leads: true, applied: Some(7), db_bytes: 9 });
    check_message("fates", &[Pending, Applied, Voided, Stuck { may_have_applied: true }]);
    let state = MemberState {
        id: 2,
        member: member("a"),
        voter: true,
        leads: false,
        matched: Some(7),
        lag: 3,
        last_contact_ms: Some(500),
        in_reach: true,
    };
    check_message("members-response", &Some(vec![state]));
}
