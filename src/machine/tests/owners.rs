//! Tests `OWNERS_FEATURE_LEVEL`: leases belong to the user they were granted to, and values have a size limit. Below
//! that level, everything is decided as in the first release.

use super::auth::{add_user, by, change, denied, grant, ops, peopled, permit, user, view};
use super::support::{Rig, delete, put, put_with};
use crate::machine::{FEATURE_LEVEL_0_3, OWNERS_FEATURE_LEVEL};
use crate::model::rule::{Action, Target};
use crate::model::{
    Access, AuthCommand, Caller, Command, DeleteReason, HistoryItem, HistoryOp, KeyRange, LeaseChoice, LeaseId,
    LeaseLabel, Need, Op, Rejection, Stamp, limits,
};

/// Sets up two users: ann may write under `w` and `b`, and eve under `e` and `b`.
fn two() -> Rig {
    let mut rig = peopled();
    for command in [
        add_user("eve"),
        AuthCommand::RoleAdd { name: "eve".into() },
        permit("eve", Access::ReadWrite, KeyRange::prefix("e")),
        permit("eve", Access::ReadWrite, KeyRange::prefix("b")),
        grant("eve", "eve"),
    ] {
        change(&mut rig, command).unwrap();
    }
    rig
}

fn raised(mut rig: Rig) -> Rig {
    by(&mut rig, &Caller::System, Command::RaiseFeatureLevel { level: OWNERS_FEATURE_LEVEL }).unwrap();
    rig
}

fn granted(id: LeaseId) -> Command {
    Command::LeaseGrant { id, ttl_ms: 60_000 }
}

fn ended(id: LeaseId) -> Command {
    Command::LeaseRevoke { id, reason: DeleteReason::LeaseRevoked }
}

fn on(key: &'static str, id: LeaseId) -> Command {
    ops(vec![put_with(key, "v", LeaseChoice::Attach(id))])
}

fn touching(id: LeaseId) -> [Command; 3] {
    [on("e1", id), Command::LeaseRenew { id }, ended(id)]
}

#[test]
fn a_lease_is_its_owners_and_of_those_who_may_write_all_that_is_on_it() {
    let mut rig = raised(two());
    let (ann, eve) = (user("ann"), user("eve"));
    by(&mut rig, &ann, granted(1)).unwrap();
    for command in touching(1) {
        assert_eq!(denied(&by(&mut rig, &eve, command)), Some(&Need::Lease(1)), "nothing is on it yet");
    }
    by(&mut rig, &ann, on("b1", 1)).unwrap();
    by(&mut rig, &eve, Command::LeaseRenew { id: 1 }).unwrap();
    by(&mut rig, &eve, on("e1", 1)).unwrap();
    // The lease now has a key that ann may not write, attached by a user that was allowed to.
    by(&mut rig, &ann, Command::LeaseRenew { id: 1 }).unwrap();
    by(&mut rig, &ann, on("b2", 1)).unwrap();
    by(&mut rig, &user("root"), on("x1", 1)).unwrap();
    assert_eq!(denied(&by(&mut rig, &eve, Command::LeaseRenew { id: 1 })), Some(&Need::Lease(1)));
    assert!(view(&rig).lease_keys(&ann, 1, 9) == ["b1", "b2"], "she still reads only what she may read");
    by(&mut rig, &ann, ended(1)).unwrap();
    by(&mut rig, &eve, granted(1)).unwrap();
    assert_eq!(denied(&by(&mut rig, &ann, ended(1))), Some(&Need::Lease(1)), "the next lease of that id is another's");
}

#[test]
fn who_queues_or_sets_a_ttl_owns_that_lease_too() {
    let mut rig = raised(two());
    let (ann, eve) = (user("ann"), user("eve"));
    let session = Op::Session { id: 5, ttl_ms: 9_000, label: LeaseLabel::default() };
    by(&mut rig, &ann, ops(vec![session, put_with("b1", "v", LeaseChoice::Attach(5))])).unwrap();
    let implicit = LeaseChoice::Implicit { id: 6, ttl_ms: 9_000 };
    by(&mut rig, &ann, ops(vec![put_with("b2", "v", implicit)])).unwrap();
    for id in [5, 6] {
        by(&mut rig, &eve, on("e1", id)).unwrap();
        by(&mut rig, &ann, Command::LeaseRenew { id }).unwrap();
    }
}

#[test]
fn only_who_may_see_a_lease_is_told_of_it() {
    let mut rig = raised(two());
    let (ann, eve) = (user("ann"), user("eve"));
    by(&mut rig, &ann, granted(1)).unwrap();
    by(&mut rig, &user("root"), granted(2)).unwrap();
    by(&mut rig, &user("root"), on("r1", 2)).unwrap();
    let shown = |rig: &Rig, who: &Caller| [1, 2].map(|id| view(rig).shows_lease(who, id));
    assert_eq!((shown(&rig, &ann), shown(&rig, &eve)), ([true, true], [false, false]), "ann may read r1");
    assert_eq!(shown(&rig, &user("root")), [true, true]);
}

#[test]
fn owners_are_part_of_the_state_and_of_its_images() {
    let mut rig = raised(two());
    by(&mut rig, &user("ann"), granted(1)).unwrap();
    let with_owner = rig.machine.state_hash();
    let mut restored = rig.restored();
    assert_eq!(restored.machine.state_hash(), with_owner);
    assert_eq!(denied(&by(&mut restored, &user("eve"), ended(1))), Some(&Need::Lease(1)));
    // A transaction that is rolled back leaves no owner behind.
    let taken_back = ops(vec![
        put_with("b1", "v", LeaseChoice::Implicit { id: 7, ttl_ms: 9_000 }),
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
    assert!(matches!(by(&mut rig, &user("ann"), taken_back), Err(Rejection::OutOfRange { .. })));
    assert_eq!(rig.machine.state_hash(), with_owner);
    by(&mut rig, &user("ann"), ended(1)).unwrap();
    assert_eq!(rig.machine.root.leases.owners().count(), 0);
}

/// Returns the time and author of each of a key's versions, newest first.
fn stamps(rig: &Rig, key: &'static str) -> Vec<Stamp> {
    let op = HistoryOp { key: key.into(), limit: 9, before: None, keys_only: true };
    let page = view(rig).history(&user("root"), &op).unwrap().unwrap();
    let stamp = |item| match item {
        HistoryItem::Put(_, stamp) | HistoryItem::Delete { stamp, .. } => stamp,
    };
    page.items.into_iter().map(stamp).collect()
}

#[test]
fn versions_say_when_and_by_whom_from_the_level_on() {
    let mut rig = two();
    by(&mut rig, &user("ann"), ops(vec![put("b1", "old")])).unwrap();
    let mut rig = raised(rig);
    by(&mut rig, &user("eve"), ops(vec![put("b1", "new")])).unwrap();
    let external = Caller::External { name: "oidc:bob".into(), roles: vec!["eve".into()] };
    by(&mut rig, &external, ops(vec![delete("b1")])).unwrap();
    let found = stamps(&rig, "b1");
    let authors: Vec<Option<&str>> = found.iter().map(|stamp| stamp.author.as_deref()).collect();
    assert_eq!(authors, [Some("oidc:bob"), Some("eve"), None]);
    assert!(found[0].at_ms >= found[1].at_ms && found[1].at_ms > 0 && found[2].at_ms == 0, "{found:?}");
    let events = view(&rig).events(1, 99).unwrap();
    let told: Vec<Stamp> = events.iter().rev().take(3).map(|events| events.stamp.clone()).collect();
    assert_eq!(told, found);
    let restored = rig.restored();
    assert_eq!((restored.machine.state_hash(), stamps(&restored, "b1")), (rig.machine.state_hash(), found));
}

#[test]
fn below_the_level_leases_are_nobodys() {
    let mut rig = two();
    by(&mut rig, &user("ann"), granted(1)).unwrap();
    for command in touching(1) {
        by(&mut rig, &user("eve"), command).unwrap();
    }
    // A lease granted below the level still has no owner after the level is raised.
    by(&mut rig, &user("ann"), granted(1)).unwrap();
    let mut rig = raised(rig);
    by(&mut rig, &user("eve"), Command::LeaseRenew { id: 1 }).unwrap();
}

#[test]
fn a_value_has_one_limit_however_it_comes_about() {
    let mut rig = Rig::new();
    let patch = |text: &str| Op::MergePatch {
        key: "doc".into(),
        patch: text.to_owned().into(),
        prev_kv: false,
        lease: LeaseChoice::Detach,
    };
    rig.put("doc", r#"{"a":"0123456789"}"#);
    rig.command(Command::SetValueLimit { bytes: 10 }).unwrap();
    let too_large = |bytes| Err(Rejection::TooLarge { bytes, limit: 10 });
    assert_eq!(rig.ops(vec![put("k", "0123456789a")]), too_large(11));
    rig.put("k", "0123456789");
    assert_eq!(rig.ops(vec![patch(r#"{"b":1}"#)]), too_large(24));
    // A value that predates the limit may shrink in steps.
    rig.ops(vec![patch(r#"{"a":"012345"}"#)]).unwrap();
    rig.ops(vec![patch(r#"{"a":null,"b":1}"#)]).unwrap();
    assert_eq!(rig.ops(vec![patch(r#"{"b":12345}"#)]), too_large(11));
    assert_eq!(rig.restored().ops(vec![put("k", "0123456789a")]), too_large(11));
}

#[test]
fn what_the_quota_had_no_room_for_counts_as_full_until_it_would_fit() {
    let mut rig = Rig::new();
    let is_full = |rig: &Rig| view(rig).stats().is_full;
    rig.put("a", &"x".repeat(400));
    let used = view(&rig).stats().used_bytes;
    rig.command(Command::SetQuota { bytes: used + 200 }).unwrap();
    assert!(!is_full(&rig));
    let big = vec![put("b", &"x".repeat(300))];
    assert!(matches!(rig.ops(big.clone()), Err(Rejection::QuotaExceeded { .. })));
    assert!(is_full(&rig), "though less than the quota is used");
    rig.put("c", "fits");
    assert!(is_full(&rig));
    let revision = rig.delete(KeyRange::key("a"));
    rig.command(Command::Compact { revision }).unwrap();
    assert!(!is_full(&rig));
    rig.ops(big).unwrap();
    assert!(matches!(rig.ops(vec![put("d", &"x".repeat(3_000))]), Err(Rejection::QuotaExceeded { .. })));
    assert!(is_full(&rig));
    rig.now_ms += limits::QUOTA_REFUSAL_KEPT_MS;
    rig.delete(KeyRange::key("c"));
    assert!(!is_full(&rig), "one that never fits does not count for ever");
}

#[test]
fn the_rules_of_level_4_wait_for_that_level() {
    for is_level_4 in [false, true] {
        let mut rig = raised(two());
        if is_level_4 {
            by(&mut rig, &Caller::System, Command::RaiseFeatureLevel { level: FEATURE_LEVEL_0_3 }).unwrap();
        }
        let eve = user("eve");
        by(&mut rig, &eve, granted(1)).unwrap();
        let permission = Action::Take.to_permissions(&Target::Keys(KeyRange::prefix("q/"))).remove(0);
        change(&mut rig, AuthCommand::RoleGrant { role: "eve".into(), permission }).unwrap();
        assert_eq!(view(&rig).allows(&eve, &KeyRange::prefix("q/")).is_ok(), is_level_4);
        assert_eq!(change(&mut rig, grant("eve", "on-call")).is_ok(), is_level_4);
        assert_eq!(change(&mut rig, AuthCommand::record_login("eve".into())).is_ok(), is_level_4);
        let guard = AuthCommand::expect_revision(view(&rig).auth().1);
        assert_eq!(change(&mut rig, guard.clone()).is_ok(), is_level_4);
        change(&mut rig, AuthCommand::UserDelete { name: "eve".into() }).unwrap();
        assert!(change(&mut rig, guard).is_err());
        change(&mut rig, add_user("eve")).unwrap();
        assert_eq!(view(&rig).allows(&user("eve"), &Need::Lease(1)).is_err(), is_level_4);
    }
}
