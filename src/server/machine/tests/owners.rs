//! Tests feature level 3: leases belong to the user they were granted to, and values have a size limit. Below
//! that level, everything is decided as in the first release.

use super::auth::{
    add_user, apply_as, change_auth, current_view, grant_permission, grant_role, missing_right, new_rig_with_users,
    txn_command, user_caller,
};
use super::support::{Rig, delete_op, put_op, put_op_with_lease};
use tenure_model::auth::rule::{Action, Target};
use tenure_model::log::{AuthCommand, Command, Op};
use tenure_model::{
    Access, Caller, DeleteReason, HistoryItem, HistoryOp, KeyRange, LeaseChoice, LeaseId, LeaseLabel, Need, Rejection,
    Stamp, limits,
};

/// Sets up two users: ann may write under `w` and `b`, and eve under `e` and `b`.
fn new_rig_with_ann_and_eve() -> Rig {
    let mut rig = new_rig_with_users();
    for command in [
        add_user("eve"),
        AuthCommand::RoleAdd { name: "eve".into() },
        grant_permission("eve", Access::ReadWrite, KeyRange::prefix("e")),
        grant_permission("eve", Access::ReadWrite, KeyRange::prefix("b")),
        grant_role("eve", "eve"),
    ] {
        change_auth(&mut rig, command).unwrap();
    }
    rig
}

fn raise_to_owners_level(mut rig: Rig) -> Rig {
    apply_as(&mut rig, &Caller::System, Command::RaiseFeatureLevel { level: 3 }).unwrap();
    rig
}

fn grant_lease(id: LeaseId) -> Command {
    Command::LeaseGrant { id, ttl_ms: 60_000 }
}

fn revoke_lease(id: LeaseId) -> Command {
    Command::LeaseRevoke { id, reason: DeleteReason::LeaseRevoked }
}

fn put_on_lease(key: &'static str, id: LeaseId) -> Command {
    txn_command(vec![put_op_with_lease(key, "v", LeaseChoice::Attach(id))])
}

fn commands_using_lease(id: LeaseId) -> [Command; 3] {
    [put_on_lease("e1", id), Command::LeaseRenew { id }, revoke_lease(id)]
}

#[test]
fn lease_is_usable_by_its_owner_and_by_writers_of_all_its_keys() {
    let mut rig = raise_to_owners_level(new_rig_with_ann_and_eve());
    let (ann, eve) = (user_caller("ann"), user_caller("eve"));
    apply_as(&mut rig, &ann, grant_lease(1)).unwrap();
    for command in commands_using_lease(1) {
        assert_eq!(missing_right(&apply_as(&mut rig, &eve, command)), Some(&Need::Lease(1)), "nothing is on it yet");
    }
    apply_as(&mut rig, &ann, put_on_lease("b1", 1)).unwrap();
    apply_as(&mut rig, &eve, Command::LeaseRenew { id: 1 }).unwrap();
    apply_as(&mut rig, &eve, put_on_lease("e1", 1)).unwrap();
    // The lease now has a key that ann may not write, attached by a user that was allowed to.
    apply_as(&mut rig, &ann, Command::LeaseRenew { id: 1 }).unwrap();
    apply_as(&mut rig, &ann, put_on_lease("b2", 1)).unwrap();
    apply_as(&mut rig, &user_caller("root"), put_on_lease("x1", 1)).unwrap();
    assert_eq!(missing_right(&apply_as(&mut rig, &eve, Command::LeaseRenew { id: 1 })), Some(&Need::Lease(1)));
    assert!(current_view(&rig).lease_keys(&ann, 1, 9) == ["b1", "b2"], "she still reads only what she may read");
    apply_as(&mut rig, &ann, revoke_lease(1)).unwrap();
    apply_as(&mut rig, &eve, grant_lease(1)).unwrap();
    assert_eq!(
        missing_right(&apply_as(&mut rig, &ann, revoke_lease(1))),
        Some(&Need::Lease(1)),
        "the next lease of that id is another's"
    );
}

#[test]
fn session_and_implicit_leases_belong_to_their_creator() {
    let mut rig = raise_to_owners_level(new_rig_with_ann_and_eve());
    let (ann, eve) = (user_caller("ann"), user_caller("eve"));
    let session = Op::Session { id: 5, ttl_ms: 9_000, label: LeaseLabel::default(), unless: None };
    apply_as(&mut rig, &ann, txn_command(vec![session, put_op_with_lease("b1", "v", LeaseChoice::Attach(5))])).unwrap();
    let implicit = LeaseChoice::Implicit { id: 6, ttl_ms: 9_000 };
    apply_as(&mut rig, &ann, txn_command(vec![put_op_with_lease("b2", "v", implicit)])).unwrap();
    for id in [5, 6] {
        apply_as(&mut rig, &eve, put_on_lease("e1", id)).unwrap();
        apply_as(&mut rig, &ann, Command::LeaseRenew { id }).unwrap();
    }
}

#[test]
fn lease_is_visible_only_to_callers_with_rights_to_it() {
    let mut rig = raise_to_owners_level(new_rig_with_ann_and_eve());
    let (ann, eve) = (user_caller("ann"), user_caller("eve"));
    apply_as(&mut rig, &ann, grant_lease(1)).unwrap();
    apply_as(&mut rig, &user_caller("root"), grant_lease(2)).unwrap();
    apply_as(&mut rig, &user_caller("root"), put_on_lease("r1", 2)).unwrap();
    let shown = |rig: &Rig, who: &Caller| [1, 2].map(|id| current_view(rig).can_see_lease(who, id));
    assert_eq!((shown(&rig, &ann), shown(&rig, &eve)), ([true, true], [false, false]), "ann may read r1");
    assert_eq!(shown(&rig, &user_caller("root")), [true, true]);
}

#[test]
fn lease_owners_are_in_the_state_hash_and_in_images() {
    let mut rig = raise_to_owners_level(new_rig_with_ann_and_eve());
    apply_as(&mut rig, &user_caller("ann"), grant_lease(1)).unwrap();
    let with_owner = rig.machine.state_hash();
    let mut restored = rig.restore_copy();
    assert_eq!(restored.machine.state_hash(), with_owner);
    assert_eq!(missing_right(&apply_as(&mut restored, &user_caller("eve"), revoke_lease(1))), Some(&Need::Lease(1)));
    // A transaction that is rolled back leaves no owner behind.
    let taken_back = txn_command(vec![
        put_op_with_lease("b1", "v", LeaseChoice::Implicit { id: 7, ttl_ms: 9_000 }),
        Op::Add {
            key: "b1x".into(),
            by: 1,
            initial: 0,
            min: Some(5),
            max: None,
            clamp: false,
            lease: LeaseChoice::Detach,
        },
    ]);
    assert!(matches!(apply_as(&mut rig, &user_caller("ann"), taken_back), Err(Rejection::OutOfRange { .. })));
    assert_eq!(rig.machine.state_hash(), with_owner);
    apply_as(&mut rig, &user_caller("ann"), revoke_lease(1)).unwrap();
    assert_eq!(rig.machine.root.leases.owners().count(), 0);
}

/// Returns the time and author of each of a key's versions, newest first.
fn list_version_stamps(rig: &Rig, key: &'static str) -> Vec<Stamp> {
    let op = HistoryOp { key: key.into(), limit: 9, before: None, keys_only: true };
    let page = current_view(rig).history(&user_caller("root"), &op).unwrap().unwrap();
    let stamp = |item| match item {
        HistoryItem::Put(_, stamp) | HistoryItem::Delete { stamp, .. } => stamp,
    };
    page.items.into_iter().map(stamp).collect()
}

#[test]
fn versions_record_time_and_author_from_the_owners_level() {
    let mut rig = new_rig_with_ann_and_eve();
    apply_as(&mut rig, &user_caller("ann"), txn_command(vec![put_op("b1", "old")])).unwrap();
    let mut rig = raise_to_owners_level(rig);
    apply_as(&mut rig, &user_caller("eve"), txn_command(vec![put_op("b1", "new")])).unwrap();
    let external = Caller::External { name: "oidc:bob".into(), roles: vec!["eve".into()] };
    apply_as(&mut rig, &external, txn_command(vec![delete_op("b1")])).unwrap();
    let found = list_version_stamps(&rig, "b1");
    let authors: Vec<Option<&str>> = found.iter().map(|stamp| stamp.author.as_deref()).collect();
    assert_eq!(authors, [Some("oidc:bob"), Some("eve"), None]);
    assert!(found[0].at_ms >= found[1].at_ms && found[1].at_ms > 0 && found[2].at_ms == 0, "{found:?}");
    let events = current_view(&rig).events(1, 99).unwrap();
    let told: Vec<Stamp> = events.iter().rev().take(3).map(|events| events.stamp.clone()).collect();
    assert_eq!(told, found);
    let restored = rig.restore_copy();
    assert_eq!(
        (restored.machine.state_hash(), list_version_stamps(&restored, "b1")),
        (rig.machine.state_hash(), found)
    );
}

#[test]
fn leases_granted_below_the_owners_level_have_no_owner() {
    let mut rig = new_rig_with_ann_and_eve();
    apply_as(&mut rig, &user_caller("ann"), grant_lease(1)).unwrap();
    for command in commands_using_lease(1) {
        apply_as(&mut rig, &user_caller("eve"), command).unwrap();
    }
    // A lease granted below the level still has no owner after the level is raised.
    apply_as(&mut rig, &user_caller("ann"), grant_lease(1)).unwrap();
    let mut rig = raise_to_owners_level(rig);
    apply_as(&mut rig, &user_caller("eve"), Command::LeaseRenew { id: 1 }).unwrap();
}

#[test]
fn value_size_limit_applies_to_puts_and_patches() {
    let mut rig = Rig::new();
    let patch = |text: &str| Op::MergePatch {
        key: "doc".into(),
        patch: text.to_owned().into(),
        prev_kv: false,
        lease: LeaseChoice::Detach,
    };
    rig.put("doc", r#"{"a":"0123456789"}"#);
    rig.apply_command(Command::SetValueLimit { bytes: 10 }).unwrap();
    let too_large = |bytes| Err(Rejection::TooLarge { bytes, limit: 10 });
    assert_eq!(rig.apply_ops(vec![put_op("k", "0123456789a")]), too_large(11));
    rig.put("k", "0123456789");
    assert_eq!(rig.apply_ops(vec![patch(r#"{"b":1}"#)]), too_large(24));
    // A value that predates the limit may shrink in steps.
    rig.apply_ops(vec![patch(r#"{"a":"012345"}"#)]).unwrap();
    rig.apply_ops(vec![patch(r#"{"a":null,"b":1}"#)]).unwrap();
    assert_eq!(rig.apply_ops(vec![patch(r#"{"b":12345}"#)]), too_large(11));
    assert_eq!(rig.restore_copy().apply_ops(vec![put_op("k", "0123456789a")]), too_large(11));
}

#[test]
fn store_reports_full_until_the_rejected_write_would_fit() {
    let mut rig = Rig::new();
    let is_full = |rig: &Rig| current_view(rig).stats().is_full;
    rig.put("a", &"x".repeat(400));
    let used = current_view(&rig).stats().used_bytes;
    rig.apply_command(Command::SetQuota { bytes: used + 200 }).unwrap();
    assert!(!is_full(&rig));
    let big = vec![put_op("b", &"x".repeat(300))];
    assert!(matches!(rig.apply_ops(big.clone()), Err(Rejection::QuotaExceeded { .. })));
    assert!(is_full(&rig), "though less than the quota is used");
    rig.put("c", "fits");
    assert!(is_full(&rig));
    let revision = rig.delete(KeyRange::key("a"));
    rig.apply_command(Command::Compact { revision }).unwrap();
    assert!(!is_full(&rig));
    rig.apply_ops(big).unwrap();
    assert!(matches!(rig.apply_ops(vec![put_op("d", &"x".repeat(3_000))]), Err(Rejection::QuotaExceeded { .. })));
    assert!(is_full(&rig));
    rig.now_ms += limits::QUOTA_REFUSAL_KEPT_MS;
    rig.delete(KeyRange::key("c"));
    assert!(!is_full(&rig), "one that never fits does not count for ever");
}

#[test]
fn level_4_auth_rules_apply_only_from_that_level() {
    for is_level_4 in [false, true] {
        let mut rig = raise_to_owners_level(new_rig_with_ann_and_eve());
        if is_level_4 {
            apply_as(&mut rig, &Caller::System, Command::RaiseFeatureLevel { level: 4 }).unwrap();
        }
        let eve = user_caller("eve");
        apply_as(&mut rig, &eve, grant_lease(1)).unwrap();
        let permission = Action::Take.to_permissions(&Target::Keys(KeyRange::prefix("q/"))).remove(0);
        change_auth(&mut rig, AuthCommand::RoleGrant { role: "eve".into(), permission }).unwrap();
        assert_eq!(current_view(&rig).require_access(&eve, &KeyRange::prefix("q/")).is_ok(), is_level_4);
        assert_eq!(change_auth(&mut rig, grant_role("eve", "on-call")).is_ok(), is_level_4);
        let login = Command::Auth(AuthCommand::RecordLogin { user: "eve".into() });
        assert_eq!(apply_as(&mut rig, &Caller::System, login).is_ok(), is_level_4);
        let guard = Command::Auth(AuthCommand::RequireRevision { revision: current_view(&rig).auth_status().1 });
        assert_eq!(apply_as(&mut rig, &Caller::System, guard.clone()).is_ok(), is_level_4);
        change_auth(&mut rig, AuthCommand::UserDelete { name: "eve".into() }).unwrap();
        assert!(apply_as(&mut rig, &Caller::System, guard).is_err());
        change_auth(&mut rig, add_user("eve")).unwrap();
        assert_eq!(current_view(&rig).require_access(&user_caller("eve"), &Need::Lease(1)).is_err(), is_level_4);
    }
}
