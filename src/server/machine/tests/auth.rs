//! Tests users, roles and tokens in the machine: etcd's rules, random commands against a naive model, and images.

use super::support::{Rig, put_op, put_op_with_lease, restore_machine};
use crate::{NeedsRights, View};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use tenure_model::auth::rule::{Action, Target};
use tenure_model::log::{AuthCommand, Batch, Command, Op, Proposal, Reply, Txn};
use tenure_model::{
    Access, AuthRefusal, Caller, Compare, CompareOp, CompareTarget, KeyRange, LeaseChoice, LogPosition, Need,
    PasswordHash, Permission, PutOp, RangeOp, Rejection, TokenHash, limits,
};
use tenure_test_support::settings::short_or_long;

fn new_auth_rig() -> Rig {
    let mut rig = Rig::new();
    rig.apply_command(Command::RaiseFeatureLevel { level: 2 }).unwrap();
    rig
}

fn change_auth_as(rig: &mut Rig, caller: Caller, command: AuthCommand) -> Result<i64, AuthRefusal> {
    let proposal = Proposal::new(caller, Command::Auth(command));
    match rig.apply(vec![proposal]).outcomes.remove(0).result {
        Ok(Reply::Auth { auth_revision, .. }) => Ok(auth_revision),
        Err(Rejection::Auth(refusal)) => Err(refusal),
        other => panic!("a change of users was answered {other:?}"),
    }
}

pub(super) fn change_auth(rig: &mut Rig, command: AuthCommand) -> Result<i64, AuthRefusal> {
    change_auth_as(rig, Caller::System, command)
}

fn password_hash(text: &str) -> PasswordHash {
    PasswordHash::new(text.into())
}

pub(super) fn add_user(name: &str) -> AuthCommand {
    AuthCommand::UserAdd { name: name.into(), password: Some(password_hash("hash")) }
}

pub(super) fn grant_role(user: &str, role: &str) -> AuthCommand {
    AuthCommand::UserGrant { user: user.into(), role: role.into() }
}

pub(super) fn grant_permission(role: &str, access: Access, range: KeyRange) -> AuthCommand {
    AuthCommand::RoleGrant { role: role.into(), permission: Permission { range, access } }
}

fn token_hash(n: u8) -> TokenHash {
    TokenHash::new([n; 32])
}

fn issue_token(rig: &Rig, n: u8, user: &str) -> AuthCommand {
    let since = current_view(rig).credentials(user).map_or(0, |credentials| credentials.since);
    AuthCommand::TokenIssue { hash: token_hash(n), user: user.into(), since, ttl_ms: 10_000 }
}

pub(super) fn current_view(rig: &Rig) -> View {
    rig.machine.reader().view()
}

pub(super) fn user_caller(name: &str) -> Caller {
    Caller::User { name: name.into(), auth_revision: i64::MAX }
}

/// Creates a rig with authentication enabled and two users: root, and ann, who may read `r`, write `w`, and read and
/// write `b`.
pub(super) fn new_rig_with_users() -> Rig {
    let mut rig = new_auth_rig();
    for command in [
        add_user("root"),
        grant_role("root", "root"),
        add_user("ann"),
        AuthCommand::RoleAdd { name: "app".into() },
        grant_permission("app", Access::Read, KeyRange::prefix("r")),
        grant_permission("app", Access::Write, KeyRange::prefix("w")),
        grant_permission("app", Access::ReadWrite, KeyRange::prefix("b")),
        grant_role("ann", "app"),
        AuthCommand::Enable,
    ] {
        change_auth(&mut rig, command).unwrap();
    }
    rig
}

pub(super) fn apply_as(rig: &mut Rig, caller: &Caller, command: Command) -> Result<Reply, Rejection> {
    let proposal = Proposal::new(caller.clone(), command);
    rig.apply(vec![proposal]).outcomes.remove(0).result
}

pub(super) fn txn_command(success: Vec<Op>) -> Command {
    Command::Txn(Txn { success, ..Txn::default() })
}

pub(super) fn missing_right(result: &Result<Reply, Rejection>) -> Option<&Need> {
    if let Err(Rejection::PermissionDenied(need)) = result { Some(need) } else { None }
}

#[test]
fn masked_right_starts_at_its_level_and_never_gives_apply_a_value() {
    let (mut rig, ann) = (new_rig_with_users(), user_caller("ann"));
    for permission in Action::ReadMasked.to_permissions(&Target::Keys(KeyRange::prefix("m"))) {
        change_auth(&mut rig, AuthCommand::RoleGrant { role: "app".into(), permission }).unwrap();
    }
    let range = KeyRange::key("m");
    let compare = |target| {
        let compares = vec![Compare { range: range.clone(), op: CompareOp::Equal, target }];
        Command::Txn(Txn { compares, ..Txn::default() })
    };
    let by_revision = compare(CompareTarget::ModRevision(1));
    apply_as(&mut rig, &Caller::System, Command::RaiseFeatureLevel { level: 8 }).unwrap();
    assert_eq!(missing_right(&apply_as(&mut rig, &ann, by_revision.clone())), Some(&Need::Read(range.clone())));
    apply_as(&mut rig, &Caller::System, Command::RaiseFeatureLevel { level: 9 }).unwrap();
    apply_as(&mut rig, &ann, by_revision).unwrap();
    let keys = RangeOp { keys_only: true, ..RangeOp::at_latest_revision(range.clone()) };
    for command in [compare(CompareTarget::Value("guess".into())), txn_command(vec![Op::Range(keys)])] {
        assert_eq!(missing_right(&apply_as(&mut rig, &ann, command)), Some(&Need::Read(range.clone())));
    }
}

#[test]
fn auth_requires_a_root_user_that_cannot_be_removed() {
    let mut rig = new_auth_rig();
    assert_eq!(change_auth(&mut rig, AuthCommand::Enable), Err(AuthRefusal::RootUserMissing));
    change_auth(&mut rig, add_user("root")).unwrap();
    assert_eq!(change_auth(&mut rig, AuthCommand::Enable), Err(AuthRefusal::RootRoleMissing));
    change_auth(&mut rig, grant_role("root", "root")).unwrap();
    change_auth(&mut rig, AuthCommand::RoleAdd { name: "root".into() }).unwrap();
    change_auth(&mut rig, AuthCommand::Enable).unwrap();
    change_auth(&mut rig, AuthCommand::Enable).unwrap();
    for command in [
        AuthCommand::UserDelete { name: "root".into() },
        AuthCommand::UserRevoke { user: "root".into(), role: "root".into() },
        AuthCommand::RoleDelete { name: "root".into() },
    ] {
        assert_eq!(change_auth(&mut rig, command), Err(AuthRefusal::RootIsNeeded));
    }
    change_auth(&mut rig, AuthCommand::Disable).unwrap();
    change_auth(&mut rig, AuthCommand::UserDelete { name: "root".into() }).unwrap();
}

/// Like `new_rig_with_users`, but at the feature level that has named tokens.
fn new_rig_with_named_tokens() -> Rig {
    let mut rig = new_rig_with_users();
    apply_as(&mut rig, &Caller::System, Command::RaiseFeatureLevel { level: 3 }).unwrap();
    rig
}

fn create_named_token(n: u8, user: &str, ttl_ms: Option<u64>) -> AuthCommand {
    AuthCommand::KeyCreate { hash: token_hash(n), name: "ci".into(), user: user.into(), ttl_ms }
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn fleet_with_one_password_keeps_its_logins_from_level_7_on() {
    let hash = |number: usize| TokenHash::new(std::array::from_fn(|at| number.to_be_bytes()[at % 8]));
    for (level, kept) in [(6, 10_000), (7, 50_000)] {
        let mut rig = new_rig_with_users();
        apply_as(&mut rig, &Caller::System, Command::RaiseFeatureLevel { level }).unwrap();
        let since = current_view(&rig).credentials("ann").unwrap().since;
        let logins = (0..=kept).map(|number| {
            let login = AuthCommand::TokenIssue { hash: hash(number), user: "ann".into(), since, ttl_ms: 10_000 };
            Proposal::new(Caller::System, Command::Auth(login))
        });
        rig.apply(logins.collect());
        let is_valid = |number| current_view(&rig).token(&hash(number)).is_some();
        assert_eq!([0, 1, kept].map(is_valid), [false, true, true], "at level {level}");
    }
}

#[test]
fn grouped_auth_changes_are_atomic() {
    let mut rig = new_rig_with_users();
    let both = |role: &str| AuthCommand::All { changes: vec![add_user("bob"), grant_role("bob", role)] };
    let proposal = Command::Auth(both("app"));
    assert!(matches!(apply_as(&mut rig, &Caller::System, proposal), Err(Rejection::Invalid { .. })), "below its level");
    let mut rig = new_rig_with_named_tokens();
    let before = rig.machine.state_hash();
    assert_eq!(change_auth(&mut rig, both("no")), Err(AuthRefusal::RoleNotFound("no".into())));
    assert!(current_view(&rig).credentials("bob").is_none());
    assert_eq!(rig.machine.state_hash(), before);
    change_auth(&mut rig, both("app")).unwrap();
    assert_eq!(current_view(&rig).user_roles(&Caller::System, "bob").unwrap(), ["app"]);
    for alone in [AuthCommand::TokensExpire, both("app"), AuthCommand::TokenEnd { hash: token_hash(1) }] {
        let nested = Command::Auth(AuthCommand::All { changes: vec![alone] });
        assert!(crate::validate_command(&nested).is_err());
    }
}

#[test]
fn named_tokens_end_on_expiry_revocation_or_password_change() {
    let mut rig = new_rig_with_named_tokens();
    assert_eq!(change_auth(&mut rig, create_named_token(1, "no", None)), Err(AuthRefusal::UserNotFound("no".into())));
    for (n, ttl_ms) in [(1, None), (2, Some(1_000)), (3, None)] {
        change_auth(&mut rig, create_named_token(n, "ann", ttl_ms)).unwrap();
    }
    let count = |rig: &Rig| (1..4).filter(|n| current_view(rig).token(&token_hash(*n)).is_some()).count();
    assert_eq!(count(&rig), 3);
    rig.now_ms += 5_000;
    change_auth(&mut rig, AuthCommand::TokensRenew { hashes: vec![token_hash(1)] }).unwrap();
    assert_eq!(count(&rig), 2);
    let keys = current_view(&rig).list_named_tokens(&Caller::System).unwrap();
    assert_eq!(keys.iter().map(|key| key.used_ms).collect::<Vec<_>>(), [Some(rig.now_ms), None, None]);
    let restored = rig.restore_copy();
    assert_eq!(restored.machine.state_hash(), rig.machine.state_hash());
    assert_eq!(current_view(&restored).list_named_tokens(&Caller::System).unwrap(), keys);
    change_auth(&mut rig, AuthCommand::KeyDelete { id: token_hash(3).id() }).unwrap();
    let gone = AuthRefusal::KeyNotFound(token_hash(3).id());
    assert_eq!(change_auth(&mut rig, AuthCommand::KeyDelete { id: token_hash(3).id() }), Err(gone));
    assert_eq!(count(&rig), 1);
    change_auth(&mut rig, AuthCommand::UserPassword { name: "ann".into(), password: password_hash("new") }).unwrap();
    assert_eq!(count(&rig), 0);
    assert!(current_view(&rig).list_named_tokens(&Caller::System).unwrap().is_empty());
}

#[test]
fn user_defined_role_shadows_the_builtin_role_of_its_name() {
    let mut rig = new_rig_with_users();
    assert_eq!(change_auth(&mut rig, grant_role("ann", "backup")), Err(AuthRefusal::RoleNotFound("backup".into())));
    change_auth(&mut rig, AuthCommand::RoleAdd { name: "reader".into() }).unwrap();
    apply_as(&mut rig, &Caller::System, Command::RaiseFeatureLevel { level: 3 }).unwrap();
    change_auth(&mut rig, grant_role("ann", "reader")).unwrap();
    let all = Need::Read(KeyRange::all());
    assert!(current_view(&rig).require_access(&user_caller("ann"), &all).is_err(), "theirs allows nothing");
    change_auth(&mut rig, AuthCommand::RoleDelete { name: "reader".into() }).unwrap();
    assert!(current_view(&rig).require_access(&user_caller("ann"), &all).is_err(), "it is gone from its users");
    change_auth(&mut rig, grant_role("ann", "reader")).unwrap();
    current_view(&rig).require_access(&user_caller("ann"), &all).unwrap();
    for need in [Need::Operate, Need::Backup, Need::Administer, Need::Write(KeyRange::key("x"))] {
        assert!(current_view(&rig).require_access(&user_caller("ann"), &need).is_err(), "{need:?}");
    }
    assert_eq!(rig.restore_copy().machine.state_hash(), rig.machine.state_hash());
    let made = change_auth(&mut rig, AuthCommand::RoleAdd { name: "reader".into() });
    assert_eq!(made, Err(AuthRefusal::ReadyRole("reader".into())));
}

#[test]
fn auth_errors_match_etcd_and_change_nothing() {
    let mut rig = new_rig_with_users();
    let name = || "no".to_owned();
    let cases = [
        (add_user("ann"), AuthRefusal::UserExists("ann".into())),
        (add_user(""), AuthRefusal::UserNameEmpty),
        (AuthCommand::UserDelete { name: name() }, AuthRefusal::UserNotFound(name())),
        (AuthCommand::UserPassword { name: name(), password: password_hash("x") }, AuthRefusal::UserNotFound(name())),
        (grant_role("no", "app"), AuthRefusal::UserNotFound(name())),
        (grant_role("ann", "no"), AuthRefusal::RoleNotFound(name())),
        (AuthCommand::UserRevoke { user: "root".into(), role: "app".into() }, AuthRefusal::RoleNotGranted),
        (AuthCommand::RoleAdd { name: "app".into() }, AuthRefusal::RoleExists("app".into())),
        (AuthCommand::RoleAdd { name: String::new() }, AuthRefusal::RoleNameEmpty),
        (AuthCommand::RoleDelete { name: name() }, AuthRefusal::RoleNotFound(name())),
        (grant_permission("no", Access::Read, KeyRange::key("a")), AuthRefusal::RoleNotFound(name())),
        (grant_permission("app", Access::Read, KeyRange::all()), AuthRefusal::BadPermission),
        (
            grant_permission("app", Access::Read, KeyRange { start: "b".into(), end: Some("a".into()) }),
            AuthRefusal::BadPermission,
        ),
        (AuthCommand::RoleRevoke { role: "app".into(), range: KeyRange::key("r") }, AuthRefusal::PermissionNotGranted),
        (
            AuthCommand::TokenIssue { hash: token_hash(1), user: "ann".into(), since: 0, ttl_ms: 1000 },
            AuthRefusal::OldRevision,
        ),
    ];
    for (command, refusal) in cases {
        let before = rig.machine.state_hash();
        let revision = current_view(&rig).auth_status();
        assert_eq!(change_auth(&mut rig, command.clone()), Err(refusal), "{command:?}");
        assert_eq!(
            (rig.machine.state_hash(), current_view(&rig).auth_status()),
            (before, revision),
            "{command:?} left a trace"
        );
    }
    let had = current_view(&rig).auth_status();
    change_auth(&mut rig, grant_role("ann", "app")).unwrap();
    assert_eq!(current_view(&rig).auth_status(), had, "granted twice is granted once");
}

#[test]
fn anonymous_and_stale_callers_cannot_run_even_an_empty_txn() {
    let mut rig = new_rig_with_users();
    let nothing = || Command::Txn(Txn::default());
    assert_eq!(apply_as(&mut rig, &Caller::Anonymous, nothing()), Err(AuthRefusal::NobodyGiven.into()));
    assert_eq!(apply_as(&mut rig, &user_caller("nobody"), nothing()), Err(AuthRefusal::InvalidToken.into()));
    assert!(apply_as(&mut rig, &user_caller("ann"), nothing()).is_ok());
    let early = Caller::User { name: "ann".into(), auth_revision: current_view(&rig).auth_status().1 };
    assert!(apply_as(&mut rig, &early, nothing()).is_ok());
    change_auth(&mut rig, AuthCommand::UserPassword { name: "ann".into(), password: password_hash("new") }).unwrap();
    assert_eq!(apply_as(&mut rig, &early, nothing()), Err(AuthRefusal::OldRevision.into()));
    assert_eq!(current_view(&rig).require_access(&early, &KeyRange::key("r")), Err(AuthRefusal::OldRevision.into()));
    let again = Caller::User { name: "ann".into(), auth_revision: current_view(&rig).auth_status().1 };
    change_auth(&mut rig, AuthCommand::UserDelete { name: "ann".into() }).unwrap();
    change_auth(&mut rig, add_user("ann")).unwrap();
    assert_eq!(apply_as(&mut rig, &again, nothing()), Err(AuthRefusal::OldRevision.into()), "another ann");
}

/// Tries each operation in either branch of a transaction, nested up to three deep, as a user that lacks one right.
#[test]
fn every_operation_is_authorized_in_any_branch_and_depth() {
    let op = |key: &'static str, prev_kv: bool| {
        Op::Put(PutOp {
            key: key.into(),
            value: "v".into(),
            content_type: None,
            lease: LeaseChoice::Detach,
            prev_kv,
            ignore_value: false,
        })
    };
    let delete = |range: KeyRange, prev_kv: bool| Op::Delete { range, prev_kv };
    let read = |range: KeyRange| Op::Range(RangeOp::at_latest_revision(range));
    let from = |start: &'static str| KeyRange { start: start.into(), end: None };
    let allowed = [
        op("w1", false),
        op("b1", true),
        delete(KeyRange::prefix("w"), false),
        delete(KeyRange::prefix("b"), true),
        read(KeyRange::prefix("r")),
        read(KeyRange::key("r7")),
    ];
    let refused = [
        op("r1", false),
        op("w1", true),
        op("x", false),
        delete(KeyRange::prefix("w"), true),
        delete(from("w"), false),
        delete(KeyRange { start: "z".into(), end: Some("a".into()) }, false),
        read(KeyRange::key("w1")),
        read(KeyRange::all()),
        read(from("r")),
        read(KeyRange::prefix("_tenure/")),
        Op::Range(RangeOp { revision: 2, ..RangeOp::at_latest_revision(KeyRange::key("x")) }),
        Op::Range(RangeOp { count_only: true, ..RangeOp::at_latest_revision(KeyRange::key("x")) }),
    ];
    let mut rig = new_rig_with_users();
    let ann = user_caller("ann");
    for (ops, fine) in [(&allowed[..], true), (&refused[..], false)] {
        for op in ops {
            for depth in 0..4 {
                for taken in [true, false] {
                    let mut txn = Txn::default();
                    if taken { &mut txn.success } else { &mut txn.failure }.push(op.clone());
                    for _ in 0..depth {
                        txn = Txn { failure: vec![Op::Txn(Box::new(txn))], ..Txn::default() };
                    }
                    let result = apply_as(&mut rig, &ann, Command::Txn(txn));
                    assert_eq!(missing_right(&result).is_none(), fine, "{op:?} at {depth}, {taken}: {result:?}");
                }
            }
        }
    }
    let compare = |key: &'static str| {
        let target = CompareTarget::Version(0);
        Txn { compares: vec![Compare { range: KeyRange::key(key), op: CompareOp::Equal, target }], ..Txn::default() }
    };
    assert!(apply_as(&mut rig, &ann, Command::Txn(compare("r"))).is_ok());
    assert!(missing_right(&apply_as(&mut rig, &ann, Command::Txn(compare("w")))).is_some());
    let nested = Txn { success: vec![Op::Txn(Box::new(compare("w")))], ..Txn::default() };
    assert!(missing_right(&apply_as(&mut rig, &ann, Command::Txn(nested))).is_some());
    for command in [
        Command::Compact { revision: 1 },
        Command::SetQuota { bytes: 1 },
        Command::RaiseFeatureLevel { level: 1 },
        Command::LeaseExpire { term: 1, leases: Vec::new() },
        Command::LeaseCheckpoint { term: 1, leases: Vec::new() },
        Command::Auth(AuthCommand::Disable),
        Command::Auth(grant_permission("app", Access::ReadWrite, KeyRange::prefix("x"))),
        Command::Auth(grant_role("ann", "root")),
        Command::Auth(issue_token(&rig, 9, "root")),
    ] {
        let result = apply_as(&mut rig, &ann, command.clone());
        assert_eq!(missing_right(&result), Some(&Need::Administer), "{command:?}");
    }
}

#[test]
fn using_a_lease_requires_write_access_to_its_keys() {
    let mut rig = new_rig_with_users();
    let ann = user_caller("ann");
    let root = user_caller("root");
    for id in [1, 2] {
        apply_as(&mut rig, &ann, Command::LeaseGrant { id, ttl_ms: 60_000 }).unwrap();
    }
    let attach = |key: &'static str, id: i64| txn_command(vec![put_op_with_lease(key, "v", LeaseChoice::Attach(id))]);
    apply_as(&mut rig, &root, attach("x", 1)).unwrap();
    apply_as(&mut rig, &ann, attach("b", 2)).unwrap();
    let revoke = |id: i64| Command::LeaseRevoke { id, reason: tenure_model::DeleteReason::LeaseRevoked };
    for command in [revoke(1), attach("b", 1), Command::LeaseRenew { id: 1 }] {
        assert_eq!(missing_right(&apply_as(&mut rig, &ann, command)), Some(&Need::Lease(1)));
    }
    assert!(current_view(&rig).require_access(&ann, &Need::LeaseKeys(1)).is_err());
    assert!(current_view(&rig).lease_keys(&ann, 1, 9).is_empty());
    apply_as(&mut rig, &ann, revoke(2)).unwrap();
    apply_as(&mut rig, &root, revoke(1)).unwrap();
    assert_eq!(apply_as(&mut rig, &Caller::Anonymous, revoke(1)), Err(AuthRefusal::NobodyGiven.into()));
}

#[test]
fn users_see_only_their_own_account_and_root_sees_all() {
    let rig = new_rig_with_users();
    let view = current_view(&rig);
    let (ann, root) = (user_caller("ann"), user_caller("root"));
    assert_eq!(view.user_roles(&ann, "ann").unwrap(), ["app"]);
    assert!(matches!(view.user_roles(&ann, "root"), Err(Rejection::PermissionDenied(_))));
    assert!(matches!(view.user_roles(&ann, "nobody"), Err(Rejection::PermissionDenied(_))), "nor who there is");
    assert_eq!(view.role_permissions(&ann, "app").unwrap().unwrap().len(), 3);
    assert!(matches!(view.role_permissions(&ann, "other"), Err(Rejection::PermissionDenied(_))));
    assert!(view.users(&ann).is_err() && view.roles(&ann).is_err());
    assert_eq!((view.users(&root).unwrap(), view.roles(&root).unwrap().len()), (vec!["ann".into(), "root".into()], 1));
    assert_eq!(view.user_roles(&root, "nobody"), Err(AuthRefusal::UserNotFound("nobody".into()).into()));
}

#[test]
fn tokens_end_on_expiry_password_change_user_delete_or_auth_disable() {
    let mut rig = new_rig_with_users();
    let holder = |rig: &Rig, n: u8| current_view(rig).token(&token_hash(n)).map(|token| token.caller);
    for n in 1..=3 {
        let command = issue_token(&rig, n, "ann");
        change_auth(&mut rig, command).unwrap();
    }
    let command = issue_token(&rig, 4, "root");
    change_auth(&mut rig, command).unwrap();
    assert_eq!(
        holder(&rig, 1),
        Some(Caller::User { name: "ann".into(), auth_revision: current_view(&rig).auth_status().1 })
    );
    rig.now_ms += 9_000;
    change_auth(&mut rig, AuthCommand::TokensRenew { hashes: vec![token_hash(1), token_hash(9)] }).unwrap();
    rig.now_ms += 1_000;
    change_auth(&mut rig, AuthCommand::TokensExpire).unwrap();
    assert!(holder(&rig, 1).is_some() && holder(&rig, 2).is_none() && holder(&rig, 4).is_none());
    assert_eq!(current_view(&rig).next_token_expiry_ms(), Some(rig.now_ms + 9_000));
    change_auth(&mut rig, AuthCommand::TokensRenew { hashes: vec![token_hash(2)] }).unwrap();
    assert!(holder(&rig, 2).is_none(), "what has run out is not renewed");
    change_auth(&mut rig, AuthCommand::UserPassword { name: "ann".into(), password: password_hash("new") }).unwrap();
    assert!(holder(&rig, 1).is_none());
    let command = issue_token(&rig, 5, "ann");
    change_auth(&mut rig, command).unwrap();
    change_auth(&mut rig, AuthCommand::UserDelete { name: "ann".into() }).unwrap();
    assert!(holder(&rig, 5).is_none());
    let command = issue_token(&rig, 6, "root");
    change_auth(&mut rig, command).unwrap();
    change_auth(&mut rig, AuthCommand::Disable).unwrap();
    assert!(holder(&rig, 6).is_none());
    let command = issue_token(&rig, 7, "root");
    assert_eq!(change_auth(&mut rig, command), Err(AuthRefusal::NotEnabled));
}

#[test]
fn a_user_without_a_password_gets_no_token_and_no_password() {
    let mut rig = new_rig_with_users();
    change_auth(&mut rig, AuthCommand::UserAdd { name: "cert".into(), password: None }).unwrap();
    let command = issue_token(&rig, 1, "cert");
    assert_eq!(change_auth(&mut rig, command), Err(AuthRefusal::Failed));
    change_auth(&mut rig, AuthCommand::UserPassword { name: "cert".into(), password: password_hash("x") }).unwrap();
    assert_eq!(current_view(&rig).credentials("cert").unwrap().password, None);
}

#[test]
fn oversized_roles_and_user_names_are_rejected() {
    let mut rig = new_auth_rig();
    change_auth(&mut rig, AuthCommand::RoleAdd { name: "r".into() }).unwrap();
    let big = "k".repeat(limits::AUTH_ROLE_BYTES_MAX);
    let refused = change_auth(&mut rig, grant_permission("r", Access::Read, KeyRange::prefix(big)));
    assert!(matches!(refused, Err(AuthRefusal::TooMany { .. })), "{refused:?}");
    let name = "n".repeat(limits::AUTH_NAME_BYTES_MAX + 1);
    assert!(matches!(rig.apply_command(Command::Auth(add_user(&name))), Err(Rejection::Invalid { .. })));
}

#[test]
fn auth_commands_are_rejected_below_their_feature_level() {
    let mut rig = Rig::new();
    assert!(matches!(rig.apply_command(Command::Auth(add_user("a"))), Err(Rejection::Invalid { .. })));
}

#[test]
fn image_has_an_auth_block_only_if_there_are_users() {
    let mut rig = Rig::new();
    rig.apply_ops(vec![put_op("a", "1")]).unwrap();
    assert!(rig.image_blocks().iter().all(|block| block[0] != 9));
    let mut peopled = new_rig_with_users();
    let command = issue_token(&peopled, 1, "ann");
    change_auth(&mut peopled, command).unwrap();
    let blocks = peopled.image_blocks();
    let at = blocks.iter().position(|block| block[0] == 9).unwrap();
    let restored = restore_machine(&peopled.options, blocks.clone()).unwrap();
    assert_eq!(restored.state_hash(), peopled.machine.state_hash());
    assert_eq!(restored.reader().view().token(&token_hash(1)), current_view(&peopled).token(&token_hash(1)));
    let mut without = blocks;
    without.remove(at);
    assert!(restore_machine(&peopled.options, without).is_err(), "a snapshot that lost its users is none");
}

#[test]
fn restoring_a_backup_keeps_its_users_and_ends_all_sessions() {
    let mut backup = new_rig_with_users();
    let command = issue_token(&backup, 1, "ann");
    change_auth(&mut backup, command).unwrap();
    let mut rig = new_rig_with_users();
    for _ in 0..5 {
        change_auth(&mut rig, AuthCommand::UserPassword { name: "ann".into(), password: password_hash("x") }).unwrap();
    }
    let before = Caller::User { name: "ann".into(), auth_revision: current_view(&rig).auth_status().1 };
    rig.index += 1;
    let at = LogPosition { term: 1, node: 1, index: rig.index };
    let batch = Batch { proposed_at_ms: rig.now_ms, elapsed_ms: 0, proposals: Vec::new() };
    let copy = restore_machine(&backup.options, backup.image_blocks()).unwrap();
    rig.machine.continue_from_backup(copy, at, &batch).unwrap();
    let view = current_view(&rig);
    assert!(view.auth_status().0 && view.token(&token_hash(1)).is_none());
    assert_eq!(view.require_access(&before, &KeyRange::key("r")), Err(AuthRefusal::OldRevision.into()));
    assert!(view.require_access(&user_caller("ann"), &KeyRange::key("r")).is_ok());
    let again = restore_machine(&rig.options, rig.image_blocks()).unwrap();
    assert_eq!(again.state_hash(), rig.machine.state_hash());
}

/// A minimal model of the auth tables.
#[derive(Debug, Default)]
struct AuthModel {
    users: BTreeMap<String, BTreeSet<String>>,
    roles: BTreeMap<String, BTreeMap<KeyRange, Access>>,
}

impl AuthModel {
    fn apply(&mut self, command: &AuthCommand) -> bool {
        match command {
            AuthCommand::UserAdd { name, .. } => {
                let new = !self.users.contains_key(name);
                self.users.entry(name.clone()).or_default();
                new
            }
            AuthCommand::UserDelete { name } => self.users.remove(name).is_some(),
            AuthCommand::UserGrant { user, role } => {
                let known = self.roles.contains_key(role);
                match self.users.get_mut(user) {
                    Some(roles) if known => {
                        roles.insert(role.clone());
                        true
                    }
                    _ => false,
                }
            }
            AuthCommand::UserRevoke { user, role } => self.users.get_mut(user).is_some_and(|roles| roles.remove(role)),
            AuthCommand::RoleAdd { name } => {
                let new = !self.roles.contains_key(name);
                self.roles.entry(name.clone()).or_default();
                new
            }
            AuthCommand::RoleDelete { name } => {
                self.users.values_mut().for_each(|roles| roles.retain(|role| role != name));
                self.roles.remove(name).is_some()
            }
            AuthCommand::RoleGrant { role, permission: Permission { range, access } } => {
                self.roles.get_mut(role).map(|had| had.insert(range.clone(), *access)).is_some()
            }
            AuthCommand::RoleRevoke { role, range } => {
                self.roles.get_mut(role).is_some_and(|had| had.remove(range).is_some())
            }
            other => panic!("{other:?} is not generated"),
        }
    }

    fn allows(&self, user: &str, key: &str, writes: bool) -> bool {
        let roles = self.users.get(user).into_iter().flatten();
        roles.filter_map(|role| self.roles.get(role)).flatten().any(|(range, access)| {
            range.contains_visible(key.as_bytes()) && if writes { access.allows_write() } else { access.allows_read() }
        })
    }
}

const KEYS: [&str; 6] = ["a", "aa", "b", "_tenure/x", "c", "zz"];

fn arbitrary_range() -> impl Strategy<Value = KeyRange> {
    let key = || prop::sample::select(&KEYS[..]);
    prop_oneof![
        key().prop_map(KeyRange::key),
        key().prop_map(KeyRange::prefix),
        key().prop_map(|start| KeyRange { start: start.into(), end: None }),
        (key(), key())
            .prop_filter("not empty", |(a, b)| a < b)
            .prop_map(|(start, end)| KeyRange { start: start.into(), end: Some(end.into()) }),
    ]
}

fn arbitrary_auth_command() -> impl Strategy<Value = AuthCommand> {
    let user = || prop::sample::select(vec!["u1".to_owned(), "u2".to_owned()]);
    let role = || prop::sample::select(vec!["r1".to_owned(), "r2".to_owned(), "r3".to_owned()]);
    let access = prop::sample::select(vec![Access::Read, Access::Write, Access::ReadWrite]);
    prop_oneof![
        2 => user().prop_map(|name| add_user(&name)),
        1 => user().prop_map(|name| AuthCommand::UserDelete { name }),
        4 => (user(), role()).prop_map(|(user, role)| AuthCommand::UserGrant { user, role }),
        1 => (user(), role()).prop_map(|(user, role)| AuthCommand::UserRevoke { user, role }),
        3 => role().prop_map(|name| AuthCommand::RoleAdd { name }),
        1 => role().prop_map(|name| AuthCommand::RoleDelete { name }),
        6 => (role(), access, arbitrary_range()).prop_map(|(role, access, range)| grant_permission(&role, access, range)),
        2 => (role(), arbitrary_range()).prop_map(|(role, range)| AuthCommand::RoleRevoke { role, range }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(short_or_long(16, 96)))]

    #[test]
    fn auth_tables_agree_with_the_model(commands in prop::collection::vec(arbitrary_auth_command(), 1..60)) {
        let mut rig = new_auth_rig();
        for command in [add_user("root"), grant_role("root", "root"), AuthCommand::Enable] {
            change_auth(&mut rig, command).unwrap();
        }
        let mut naive = AuthModel::default();
        for command in &commands {
            let before = current_view(&rig).auth_status().1;
            let changed = change_auth(&mut rig, command.clone());
            prop_assert_eq!(changed.is_ok(), naive.apply(command), "{:?}: {:?}", command, changed);
            prop_assert!(changed.is_ok() || current_view(&rig).auth_status().1 == before);
        }
        let view = current_view(&rig);
        for name in ["u1", "u2"] {
            for key in KEYS {
                for (writes, need) in
                    [(false, Need::Read(KeyRange::key(key))), (true, Need::Write(KeyRange::key(key)))]
                {
                    let found = view.require_access(&user_caller(name), &need).is_ok();
                    prop_assert_eq!(found, naive.allows(name, key, writes), "{} {} {}", name, key, writes);
                }
            }
        }
        let restored = restore_machine(&rig.options, rig.image_blocks()).unwrap();
        prop_assert_eq!(restored.state_hash(), rig.machine.state_hash());
    }
}

/// The incremental hash equals the hash recomputed from the tables.
#[test]
fn incremental_auth_hash_equals_the_recomputed_hash() {
    let mut rig = new_auth_rig();
    let before = rig.machine.root.auth.recompute_hash();
    assert_eq!(before, crate::state::hash::HashSum::default());
    for command in [add_user("a"), AuthCommand::RoleAdd { name: "r".into() }, grant_role("a", "r")] {
        change_auth(&mut rig, command).unwrap();
    }
    let mut needs = 0;
    Command::Auth(AuthCommand::Enable).needs(&mut |need| needs += usize::from(need == Need::Administer));
    assert_eq!(needs, 1);
    let mut sum = rig.machine.root.auth.recompute_hash();
    sum.add(rig.machine.root.idempotency.clock_offset().unwrap().hash());
    assert_eq!(rig.machine.root.sum, sum);
}
