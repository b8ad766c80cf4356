//! Tests what may exceed the quota and by how much, and what feature level 5 adds to accounts: the identity of a user,
//! and guests. `replies` tests what a transaction may return.

use super::groups::Log;
use super::namespaces::put_in_namespace;
use super::support::{build_txn, delete_op, idempotent_proposal, put_op};
use tenure_model::log::{AuthCommand, Batch, Command, NamespaceCommand, Proposal};
use tenure_model::{Access, AuthRefusal, Caller, KeyRange, Permission, Rejection};

fn add_user(name: &str) -> AuthCommand {
    AuthCommand::UserAdd { name: name.to_owned(), password: None }
}

fn change_auth(log: &mut Log, changes: Vec<AuthCommand>) -> Result<(), Rejection> {
    log.apply(Command::Auth(AuthCommand::All { changes })).map(drop)
}

fn enable_auth(log: &mut Log) {
    let grant = AuthCommand::UserGrant { user: "root".to_owned(), role: "root".to_owned() };
    change_auth(log, vec![add_user("root"), grant]).unwrap();
    log.apply(Command::Auth(AuthCommand::Enable)).unwrap();
}

#[test]
fn roles_cannot_outgrow_a_small_quota_from_level_5() {
    let large_role = |name: &str| {
        let permission = Permission { range: KeyRange::key(vec![b'k'; 300_000]), access: Access::Read };
        vec![
            AuthCommand::RoleAdd { name: name.to_owned() },
            AuthCommand::RoleGrant { role: name.to_owned(), permission },
        ]
    };
    let mut log = Log::at_level(4);
    log.apply(Command::SetQuota { bytes: 1_000 }).unwrap();
    ["a", "b", "c"].into_iter().for_each(|name| change_auth(&mut log, large_role(name)).unwrap());
    log.apply(Command::RaiseFeatureLevel { level: 5 }).unwrap();
    let before = log.machines.state_hash();
    assert!(matches!(change_auth(&mut log, vec![add_user("ann")]), Err(Rejection::Auth(AuthRefusal::TooMany { .. }))));
    assert_eq!(log.machines.state_hash(), before);
    for name in ["a", "b"] {
        change_auth(&mut log, vec![AuthCommand::RoleDelete { name: name.to_owned() }]).unwrap();
    }
    assert!(change_auth(&mut log, vec![add_user("ann")]).is_ok() && change_auth(&mut log, large_role("d")).is_err());
}

#[test]
fn idempotency_records_of_deletes_cannot_outgrow_a_small_quota_from_level_5() {
    for (level, is_bounded) in [(4, false), (5, true)] {
        let mut log = Log::at_level(level);
        log.apply(Command::SetQuota { bytes: 1_000 }).unwrap();
        let delete = Command::Txn(build_txn(Vec::new(), vec![delete_op("missing")], Vec::new()));
        let proposals = (0..3_000).map(|number| idempotent_proposal(&format!("{number:0255}"), 0, delete.clone()));
        let (at, batch) =
            (log.next_position(), Batch { proposed_at_ms: 1_000, elapsed_ms: 0, proposals: proposals.collect() });
        let last = log.machines.apply_batch(at, &batch).unwrap().outcomes.pop().unwrap();
        assert_eq!(last.result == Err(Rejection::IdempotencyTableFull), is_bounded);
        assert!(log.apply(delete).is_ok(), "a delete without a key");
    }
}

#[test]
fn instances_go_into_maintenance_at_the_quota_from_level_9() {
    let write = |ops| Command::Txn(build_txn(Vec::new(), ops, Vec::new()));
    let take_out = |name: &str| {
        let reason = "r".repeat(1_000);
        write(vec![delete_op(&format!("services/{name}")), put_op(&format!("_tenure/maintenance/{name}"), &reason)])
    };
    let mut log = Log::at_level(8);
    log.apply(write(["web/1", "web/2"].map(|name| put_op(&format!("services/{name}"), "up")).into())).unwrap();
    log.apply(Command::SetQuota { bytes: 100 }).unwrap();
    let refused = Err(Rejection::QuotaExceeded { quota_bytes: 100 });
    assert_eq!(log.apply(take_out("web/1")).map(drop), refused);
    log.apply(Command::RaiseFeatureLevel { level: 9 }).unwrap();
    log.apply(take_out("web/1")).unwrap();
    let with_other_key = write(vec![put_op("other", ""), put_op("_tenure/maintenance/web/3", "")]);
    assert_eq!(log.apply(with_other_key).map(drop), refused);

    let absent = (0..2_000).take_while(|number| log.apply(take_out(&format!("absent/{number}"))).is_ok()).count();
    assert!((900..1_000).contains(&absent), "{absent} reasons of 1 kB share an overdraft of 1 MiB");
    assert!(log.apply(take_out("web/2")).is_ok(), "a registered instance needs no overdraft");
}

#[test]
fn group_learns_only_of_its_own_guests_and_of_their_accounts() {
    let (mut cluster, mut group) = (Log::at_level(5), Log::new());
    cluster.add_formed_group();
    cluster.add_formed_group();
    let [here, elsewhere] = [("a", 1), ("b", 2)].map(|(name, group)| cluster.create_namespace(name, group).unwrap());
    enable_auth(&mut cluster);
    change_auth(&mut cluster, vec![add_user("ann")]).unwrap();
    group.follow(1, &mut cluster);
    let set =
        |id| Command::Namespace(NamespaceCommand::SetGuest { id, user: "ann".into(), roles: vec!["root".into()] });
    let ann = Caller::User { name: "ann".to_owned(), auth_revision: i64::MAX };
    let put = || Proposal { caller: ann.clone(), ..put_in_namespace(here, &["k"]) };

    cluster.apply(set(elsewhere)).unwrap();
    assert_eq!(group.plan_update(1, &cluster), None);
    cluster.apply(set(here)).unwrap();
    assert!(group.propose(put()).is_err());
    group.follow(1, &mut cluster);
    assert!(group.propose(put()).is_ok());

    // This is how a user gets a first password.
    change_auth(&mut cluster, vec![AuthCommand::UserDelete { name: "ann".into() }, add_user("ann")]).unwrap();
    group.follow(1, &mut cluster);
    assert!(group.propose(put()).is_ok());
    change_auth(&mut cluster, vec![AuthCommand::UserDelete { name: "ann".into() }]).unwrap();
    assert!(cluster.table().rights_version > cluster.table().groups[&1].applied_version);
    change_auth(&mut cluster, vec![add_user("ann")]).unwrap();
    group.follow(1, &mut cluster);
    assert!(matches!(group.propose(put()), Err(Rejection::PermissionDenied(_))));
}

#[test]
fn guests_need_level_5_and_are_limited() {
    let mut log = Log::at_level(4);
    log.add_formed_group();
    let id = log.create_namespace("a", 1).unwrap();
    change_auth(&mut log, vec![add_user("ann")]).unwrap();
    let set = |count| {
        let roles = (0..count).map(|number| format!("{number:04}")).collect();
        Command::Namespace(NamespaceCommand::SetGuest { id, user: "ann".into(), roles })
    };
    assert_eq!(log.apply(set(1)), Err(Rejection::upgrade_needed()));
    log.apply(Command::RaiseFeatureLevel { level: 5 }).unwrap();
    assert!(log.apply(set(1_000)).is_ok());
    assert!(matches!(log.apply(set(1_001)), Err(Rejection::Auth(AuthRefusal::TooMany { .. }))));
}

/// A transaction whose reply would exceed its limit is rolled back, whatever makes the reply large.
mod replies {
    use crate::tests::support::{Rig, build_txn, get_op, idempotent_proposal, put_op};
    use tenure_model::log::{Command, Op, Proposal, ReplyEncoding, ReplyLimit, Txn};
    use tenure_model::{KeyRange, LeaseChoice, PutOp, RangeOp, RangeSort, Rejection};

    /// The revision at which `old` was still large.
    const PAST: i64 = 2;

    fn new_rig() -> Rig {
        let mut rig = Rig::new();
        assert_eq!(rig.put("old", &"x".repeat(5_000)), PAST);
        rig.put("old", "x");
        rig.put("k/json", &format!("{:?}", "x".repeat(5_000)));
        rig.put("k/control", &"\u{1}".repeat(5_000));
        rig
    }

    fn build_limited_txn(ops: &[Op], bytes: u64, encoding: ReplyEncoding) -> Txn {
        let success = [&[put_op("written", "1")], ops].concat();
        Txn { success, reply_limit: Some(ReplyLimit { bytes, encoding }), ..Txn::default() }
    }

    #[test]
    fn limit_counts_every_entry_of_the_reply() {
        let Op::Put(put) = put_op("k/json", "1") else { unreachable!() };
        let patch = Op::MergePatch { key: "k/json".into(), patch: "1".into(), prev_kv: true, lease: LeaseChoice::Keep };
        let read = |range| RangeOp::at_latest_revision(range);
        for ops in [
            vec![put_op("new", &"x".repeat(5_000)), get_op("new"), get_op("new")],
            vec![Op::Put(PutOp { prev_kv: true, ..put })],
            vec![patch],
            vec![Op::Delete { range: KeyRange::prefix("k/"), prev_kv: true }],
            vec![Op::Range(read(KeyRange::prefix("k/")))],
            vec![Op::Range(RangeOp { revision: PAST, ..read(KeyRange::key("old")) })],
            vec![get_op("k/json"), Op::Txn(Box::new(build_txn(vec![], vec![get_op("k/control")], vec![])))],
        ] {
            for encoding in [ReplyEncoding::Text, ReplyEncoding::Streamed] {
                let whole = new_rig().apply_txn(build_limited_txn(&ops, u64::MAX, encoding)).unwrap();
                let (bytes, mut rig) = (encoding.measure_reply(&whole), new_rig());
                assert!(bytes > 5_000, "{ops:?}");
                let before = rig.machine.reader().view().revision();
                let refused = rig.apply_txn(build_limited_txn(&ops, bytes - 1, encoding));
                assert!(matches!(refused, Err(Rejection::ReplyOverLimit(_))), "{ops:?}");
                assert_eq!(rig.machine.reader().view().revision(), before);
                assert_eq!(rig.apply_txn(build_limited_txn(&ops, bytes, encoding)).unwrap(), whole);
            }
        }
    }

    #[test]
    fn escapes_and_values_that_are_only_sorted_count_too() {
        let is_refused = |op, encoding| new_rig().apply_txn(build_limited_txn(&[op], 6_000, encoding)).is_err();
        assert!(is_refused(get_op("k/control"), ReplyEncoding::Text));
        assert!(!is_refused(get_op("k/control"), ReplyEncoding::Streamed));
        let first = RangeOp { limit: 1, ..RangeOp::at_latest_revision(KeyRange::prefix("k/")) };
        assert!(is_refused(Op::Range(RangeOp { sort: RangeSort::Value, ..first.clone() }), ReplyEncoding::Streamed));
        assert!(!is_refused(Op::Range(first), ReplyEncoding::Streamed));
    }

    #[test]
    fn idempotency_key_outlasts_a_rollback_and_a_replay_ignores_the_limit() {
        let mut rig = new_rig();
        let mut propose = |bytes| {
            let txn = build_limited_txn(&[get_op("k/json")], bytes, ReplyEncoding::Text);
            let logged = idempotent_proposal("id", 1, Command::Txn(txn)).encode().unwrap();
            let outcome = rig.apply(vec![Proposal::decode(&logged).unwrap()]).outcomes.remove(0);
            (outcome.result.is_ok(), outcome.replayed)
        };
        assert_eq!([10, 10_000, 10].map(&mut propose), [(false, false), (true, false), (true, true)]);
    }
}
