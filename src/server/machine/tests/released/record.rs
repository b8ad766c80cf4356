//! Records random commands at the highest feature level, for later versions to replay.
//!
//! The commands are chosen from the state that they meet, so that most of them take effect.

use super::{Entries, Replay};
use crate::View;
use crate::tests::auth::{add_user, grant_permission, grant_role, txn_command};
use crate::tests::generate::{TestRng, random_key, random_next_time_ms, random_proposal, random_range};
use crate::tests::namespaces::{LIMITS, system_proposal};
use crate::tests::support::{delete_op, put_op, put_op_with_lease};
use tenure_model::auth::rule::{Action, Target};
use tenure_model::backup_policy::BackupPolicy;
use tenure_model::group::autopilot::{
    AutopilotCommand, AutopilotMode, AutopilotPatch, Departure, FormerVoters, GroupChange, StepRecord,
};
use tenure_model::group::restores::OpenRestore;
use tenure_model::group::{GroupCommand, GroupMembership, Placement};
use tenure_model::log::{
    AuthCommand, Batch, Command, KeptPresent, LeasePolicy, NamespaceCommand, Op, Proposal, Reply, Restore, RestoreKind,
    SchemaCheck,
};
use tenure_model::namespace::{DEFAULT_ID, NamespaceColor};
use tenure_model::{Access, Caller, KeyRange, LeaseChoice, LeaseLabel, NamespaceId, Revert, Reverted, codec};
use tenure_test_support::recordings::find_folder_to_record;

const ENTRIES: usize = 2_000;

struct Recorder {
    replay: Replay,
    entries: Entries,
    dice: TestRng,
    now_ms: u64,
    accepted: usize,
}

impl Recorder {
    /// Returns the reply to the last proposal, unless it was rejected.
    fn append_entry(&mut self, group: usize, proposals: Vec<Proposal>) -> Option<Reply> {
        self.now_ms = random_next_time_ms(&mut self.dice, self.now_ms);
        let batch = Batch { proposed_at_ms: self.now_ms, elapsed_ms: self.now_ms + 7, proposals };
        self.entries.push((group, batch.encode().unwrap().into()));
        self.replay.apply(group, &batch).pop()?.result.ok().inspect(|_| self.accepted += 1)
    }

    fn apply(&mut self, group: usize, command: Command) -> Option<Reply> {
        self.append_entry(group, vec![system_proposal(command)])
    }

    fn change_table(&mut self, command: GroupCommand) -> u64 {
        let reply = self.apply(0, Command::Group(command.clone()));
        let Some(Reply::TableChanged { id }) = reply else { panic!("{command:?} was rejected") };
        id
    }

    fn cluster_view(&self) -> View {
        self.replay.groups[0].reader().view()
    }

    fn update_second_group(&mut self) {
        while let Some(update) = self.replay.groups[1].readers().plan_group_update(1, &self.cluster_view()) {
            self.apply(1, Command::Group(GroupCommand::Follow(update))).unwrap();
            let view = self.replay.groups[1].reader().view();
            let (version, revision_floor) = (view.group_table().copied_version, view.revision_floor());
            self.change_table(GroupCommand::RecordProgress { group: 1, version, revision_floor });
        }
    }

    fn set_up_cluster(&mut self) {
        self.apply(0, Command::RaiseFeatureLevel { level: crate::levels::MAX }).unwrap();
        let group = self.change_table(GroupCommand::Add { members: [1].into() });
        let replica = self.change_table(GroupCommand::Enrol { group, member: 1, replaces: None });
        let membership = GroupMembership { index: 1, voters: [replica].into(), learners: [].into() };
        let version = self.cluster_view().group_table().groups[&group].version;
        self.change_table(GroupCommand::RecordMembership { group, version, membership });
        for name in ["a", "b"] {
            let placement = Placement { group, limits: LIMITS };
            self.change_table(GroupCommand::CreateNamespace { name: name.into(), hosts: Vec::new(), placement });
        }
        let changes = vec![add_user("root"), grant_role("root", "root"), add_user("ann")];
        self.apply(0, Command::Auth(AuthCommand::All { changes })).unwrap();
    }

    fn move_namespace(&mut self, namespace: NamespaceId, to: usize) {
        let id = self.change_table(GroupCommand::BeginMove { namespace, to: to as u64, max_pause_ms: 1 });
        self.update_second_group();
        let adoption = Restore { kind: RestoreKind::Adoption(id), ..Restore::default() };
        self.append_entry(to, vec![system_proposal(Command::Restore(adoption)).in_namespace(namespace)]).unwrap();
        let end = if self.dice.one_in(4) { GroupCommand::UndoMove { id } } else { GroupCommand::FinishMove { id } };
        self.change_table(end);
    }

    /// The restore's entry sometimes comes too late.
    fn restore(&mut self, group: usize, namespace: NamespaceId, restore: Restore) {
        let begin = GroupCommand::BeginRestore(OpenRestore { owner: 1, digest: restore.digest });
        let Some(Reply::TableChanged { id }) = self.apply(group, Command::Group(begin)) else { return };
        let activate = system_proposal(Command::Restore(Restore { id: Some(id), ..restore })).in_namespace(namespace);
        let mut steps = [activate, system_proposal(Command::Group(GroupCommand::EndRestore { id }))];
        if self.dice.one_in(5) {
            steps.reverse();
        }
        steps.into_iter().for_each(|proposal| drop(self.append_entry(group, vec![proposal])));
    }

    fn take_random_step(&mut self) {
        self.update_second_group();
        let cluster = self.cluster_view();
        let ids: Vec<_> = cluster.namespaces().into_iter().map(|(_, id)| id).chain([DEFAULT_ID]).collect();
        let namespace = self.dice.pick(&ids);
        let group = usize::from(cluster.group_table().placements.contains_key(&namespace));
        let view = self.replay.groups[group].readers().get(namespace).unwrap().view();
        let dice = &mut self.dice;
        let (group, namespace, command) = match dice.below(100) {
            0 if namespace != DEFAULT_ID => return self.move_namespace(namespace, 1 - group),
            1 => {
                let present = KeptPresent { keeps_accounts: dice.one_in(2), is_same_cluster: dice.one_in(2) };
                let leases = dice.pick(&[LeasePolicy::Drop, LeasePolicy::Keep, LeasePolicy::KeepData]);
                return self.restore(
                    group,
                    namespace,
                    Restore { leases, present: Some(present), ..Restore::default() },
                );
            }
            2..=7 => (0, DEFAULT_ID, Command::Group(random_table_command(dice, &cluster))),
            8..=13 => (0, DEFAULT_ID, random_cluster_command(dice, namespace)),
            14..=23 => (group, namespace, Command::Auth(random_auth_command(dice))),
            _ => {
                let proposals = (0..=dice.below(3)).map(|_| random_write(dice, namespace, &view)).collect();
                return drop(self.append_entry(group, proposals));
            }
        };
        self.append_entry(group, vec![system_proposal(command).in_namespace(namespace)]);
    }
}

fn random_write(dice: &mut TestRng, namespace: NamespaceId, view: &View) -> Proposal {
    let seen = view.revision();
    let mut proposal = random_proposal(dice, seen);
    if let Caller::User { auth_revision, .. } = &mut proposal.caller {
        *auth_revision = view.root.auth.revision();
    }
    let rule = dice.pick(&["_tenure/schemas/d/", "_tenure/secrets/a*", "_tenure/guards/e/"]);
    let service_key = dice.pick(&["services/web/1", "_tenure/maintenance/web/1", "_tenure/failing/web/1"]);
    proposal.command = match dice.below(40) {
        0 => txn_command(vec![put_op(rule, "true")]),
        1 => txn_command(vec![delete_op(rule)]),
        2 => Command::ShortenOutcomes { sequences: (0..5).map(|_| dice.below(100)).collect() },
        3 => {
            let changes = vec![Reverted { key: random_key(dice), value: Some(("1".into(), None)) }];
            Command::Reverts(vec![Revert { range: KeyRange::all(), seen, leased: dice.one_in(2), changes }])
        }
        4 => txn_command(vec![put_op(service_key, "1")]),
        5 => txn_command(vec![delete_op(service_key)]),
        6 => txn_command(vec![
            Op::Session { id: 7, ttl_ms: 3_600_000, label: LeaseLabel::default(), unless: None },
            put_op_with_lease("services/web/1", "1", LeaseChoice::Attach(7)),
        ]),
        7 => txn_command(vec![delete_op("services/web/1"), put_op("_tenure/maintenance/web/1", "1")]),
        _ => proposal.command,
    };
    proposal.message = (dice.one_in(5) && proposal.command.can_carry_message()).then(|| "why".into());
    if !view.find_rules_in_reach(&proposal.command).is_empty() && !dice.one_in(5) {
        let digest = view.preview_proposal(&proposal, 0).unwrap().1.digest();
        proposal.check = Some(SchemaCheck { seen, digest, writer: dice.below(3) });
    }
    proposal.in_namespace(namespace)
}

fn random_auth_command(dice: &mut TestRng) -> AuthCommand {
    let (user, role, range) = (dice.pick(&["ann", "bob"]), dice.pick(&["app", "reader"]), random_range(dice));
    let masked = Action::ReadMasked.to_permissions(&Target::Keys(KeyRange::prefix("d/"))).into_iter().next().unwrap();
    dice.pick(&[
        add_user(user),
        AuthCommand::UserDelete { name: "bob".into() },
        AuthCommand::RoleAdd { name: "app".into() },
        grant_role(user, role),
        grant_permission("app", Access::ReadWrite, range),
        grant_permission("app", Access::ReadWrite, KeyRange::prefix("services/")),
        AuthCommand::RoleGrant { role: "app".into(), permission: masked },
        AuthCommand::RecordLogin { user: user.into() },
        AuthCommand::Enable,
        AuthCommand::Disable,
    ])
}

fn random_cluster_command(dice: &mut TestRng, id: NamespaceId) -> Command {
    Command::Namespace(match dice.below(6) {
        0 => return Command::SetTxnLimit { ops: dice.pick(&[3, 128, 1000]) },
        1 => NamespaceCommand::Create { name: "c".into(), limits: LIMITS, hosts: vec!["c.example".into()] },
        2 => NamespaceCommand::SetColor { id, color: Some(dice.pick(&NamespaceColor::ALL)) },
        3 => NamespaceCommand::ReassignGuestRole { id, role: "reader".into(), like: Some("root".into()) },
        _ => NamespaceCommand::SetGuest { id, user: "ann".into(), roles: dice.pick(&[vec![], vec!["root".into()]]) },
    })
}

fn random_table_command(dice: &mut TestRng, cluster: &View) -> GroupCommand {
    let version = cluster.group_table().autopilot.as_ref().map_or(0, |autopilot| autopilot.version);
    let from = cluster.group_table().backup_timeline();
    let (member, mode) = (2 + dice.below(2), dice.pick(&[None, Some(AutopilotMode::On), Some(AutopilotMode::Off)]));
    let record = StepRecord { wall_ms: 1, action: "action".into(), text: "text".into(), reason: "reason".into() };
    let key_id = dice.one_in(2).then(|| "key".to_owned());
    match dice.below(12) {
        0 => GroupCommand::SetBackupPolicy(Some(BackupPolicy { location: "/b".into(), is_encrypted: true, key_id })),
        1 => GroupCommand::StartBackupTimeline { from, to: from + 1 },
        2 => GroupCommand::AdvanceTime,
        _ => GroupCommand::Autopilot(dice.pick(&[
            AutopilotCommand::Configure(AutopilotPatch { mode, groups: Some(member), ..AutopilotPatch::default() }),
            AutopilotCommand::SetDeparture { member, departure: None },
            AutopilotCommand::RecordMembers { version, zones: [(1, "a".into()), (member, "b".into())].into() },
            AutopilotCommand::RecordStep(record.clone()),
            AutopilotCommand::ChangeGroup { version, change: GroupChange::Add { members: [member].into() }, record },
            AutopilotCommand::HandOver { group: 2, members: [member].into() },
            AutopilotCommand::TurnOnUnlessChosen,
            AutopilotCommand::StartGuardedDrain { member, departure: Departure::Leaving },
            AutopilotCommand::AnnounceVoterChange(FormerVoters::BecomeLearners),
        ])),
    }
}

#[test]
#[ignore = "writes tests/released; run once for each release"]
fn record_random_commands() {
    let folder = find_folder_to_record().expect("set TENURE_RECORD to the released version");
    let mut recorder =
        Recorder { replay: Replay::new(), entries: Vec::new(), dice: TestRng(1), now_ms: 1_000_000, accepted: 0 };
    recorder.set_up_cluster();
    while recorder.entries.len() < ENTRIES {
        recorder.take_random_step();
    }
    assert!(recorder.accepted > ENTRIES / 3, "only {} entries took effect", recorder.accepted);
    std::fs::write(folder.join("commands.bin"), codec::encode(&recorder.entries).unwrap()).unwrap();
    std::fs::write(folder.join("commands.digests"), recorder.replay.digests).unwrap();
}
