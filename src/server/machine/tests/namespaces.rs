//! Tests many namespaces in one log: each must behave like a standalone machine that got only its commands.

use super::generate::{TestRng, random_next_time_ms, random_proposal};
use super::support::{
    Rig, assert_verify_agrees_with_restore, new_block_store, put_op, single_key_range, write_snapshot_file,
};
use crate::{DetachedEntry, EntryResult, LeaseChange, Machine, Machines, Options};
use bytes::Bytes;
use std::collections::BTreeMap;
use tenure_model::failure::TooMany;
use tenure_model::log::{Batch, Command, NamespaceCommand, NamespaceLimits, Op, Outcome, Proposal, Reply, Txn};
use tenure_model::{Caller, Fault, LogPosition, NamespaceId, RangeOp, Rejection, RevisionEvents};
use tenure_test_support::settings::short_or_long;

pub(super) const LIMITS: NamespaceLimits =
    NamespaceLimits { bytes: 1 << 20, keys: None, leases: None, history_ms: None, requests: None, watches: None };

pub(super) fn image_blocks(machines: &Machines) -> Vec<Bytes> {
    collect_blocks(|keep| machines.image().write_to(&|| Ok(()), keep))
}

fn collect_blocks(write: impl FnOnce(&mut dyn FnMut(&[u8]) -> Result<(), Fault>) -> Result<(), Fault>) -> Vec<Bytes> {
    let mut blocks = Vec::new();
    let mut keep = |block: &[u8]| {
        blocks.push(Bytes::copy_from_slice(block));
        Ok(())
    };
    write(&mut keep).unwrap();
    blocks
}

/// Restores machines from blocks in memory and from a file, and checks that both agree.
pub(super) fn restore_machines(options: &Options, blocks: &[Bytes]) -> Result<Machines, Fault> {
    let file = write_snapshot_file(blocks);
    assert_verify_agrees_with_restore(options, blocks);
    let from_memory = Machines::restore(new_block_store(), options, blocks.iter().cloned().map(Ok));
    let from_file = Machines::restore_from_file(file.random_access_handle(), new_block_store(), options, file);
    let [memory, file] = [&from_memory, &from_file].map(|restored| restored.as_ref().map(Machines::state_hash));
    assert_eq!(format!("{memory:?}"), format!("{file:?}"));
    from_file
}

/// Formats events and lease changes for comparison.
fn format_changes(events: &[RevisionEvents], leases: &[LeaseChange]) -> String {
    format!("{events:?} {leases:?}")
}

/// The machines under test, plus a standalone reference machine for each namespace.
struct Fixture {
    all: Machines,
    default: Machine,
    references: BTreeMap<NamespaceId, (String, Machine)>,
    options: Options,
    index: u64,
    term: u64,
    now_ms: u64,
}

/// An image of all namespaces, plus an image of each reference machine from the same moment.
struct Backup {
    all: Vec<Bytes>,
    default: Vec<Bytes>,
    references: BTreeMap<String, Vec<Bytes>>,
}

impl Fixture {
    fn new(options: Options) -> Self {
        let mut world = Self {
            all: Machines::new(new_block_store(), &options),
            default: Machine::new(new_block_store(), &options),
            references: BTreeMap::new(),
            options,
            index: 0,
            term: 1,
            now_ms: 1_000_000,
        };
        world.apply_and_compare(vec![system_proposal(Command::RaiseFeatureLevel { level: 3 })]);
        world
    }

    /// Creates a standalone machine in the initial state of a new namespace.
    fn new_reference_machine(&self, limits: NamespaceLimits) -> Machine {
        let mut machine = Machine::new(new_block_store(), &self.options);
        machine.root.numbers.feature_level = 3;
        machine.root.set_max_value_size(self.default.root.value_bytes_max);
        machine.set_limits(limits);
        machine.publish();
        machine
    }

    fn apply_and_compare(&mut self, proposals: Vec<Proposal>) -> EntryResult {
        self.index += 1;
        let at = LogPosition { term: self.term, node: 1, index: self.index };
        let now_ms = self.now_ms;
        let batch = |proposals| Batch { proposed_at_ms: now_ms, elapsed_ms: 0, proposals };
        let all = self.apply_inline_or_detached(at, &batch(proposals.clone()));
        let mut of_default = Vec::new();
        let mut theirs: BTreeMap<NamespaceId, Vec<(usize, Proposal)>> = BTreeMap::new();
        for (position, proposal) in proposals.into_iter().enumerate() {
            match proposal.namespace {
                0 => of_default.push((position, proposal)),
                namespace => theirs.entry(namespace).or_default().push((position, proposal.in_namespace(0))),
            }
        }
        let outcomes = &all.outcomes;
        let changes = |id| {
            let changes = all.changes.iter().find(|changes| changes.namespace == id);
            changes.map_or_else(|| format_changes(&[], &[]), |changes| format_changes(&changes.events, &changes.leases))
        };
        let same = |machine: &mut Machine, given: Vec<(usize, Proposal)>| {
            let (positions, proposals): (Vec<usize>, Vec<Proposal>) = given.into_iter().unzip();
            let applied = machine.apply_batch(at, &batch(proposals)).unwrap();
            for (position, outcome) in positions.into_iter().zip(&applied.outcomes) {
                assert_eq!(&outcomes[position], outcome, "VIOLATION: it was answered otherwise than alone");
            }
            applied
        };
        let applied = same(&mut self.default, of_default);
        assert_eq!(changes(0), format_changes(&applied.events, &applied.leases));
        for (id, given) in theirs {
            let Some((_, machine)) = self.references.get_mut(&id) else { continue };
            let applied = same(machine, given);
            assert_eq!(changes(id), format_changes(&applied.events, &applied.leases), "VIOLATION: in {id}");
        }
        all
    }

    /// Applies an entry. At even indexes, an entry for a single namespace goes through `detach_store`.
    fn apply_inline_or_detached(&mut self, at: LogPosition, batch: &Batch) -> EntryResult {
        let away = if at.index.is_multiple_of(2) { self.all.detach_store(at, batch).unwrap() } else { None };
        let Some(away) = away else { return self.all.apply_batch(at, batch).unwrap() };
        let mut back = { away }.run().unwrap();
        let outcomes = std::mem::take(&mut back.outcomes);
        EntryResult { outcomes, changes: vec![self.all.reattach_store(back)], ..EntryResult::default() }
    }

    /// Applies proposals without the reference machines.
    fn apply_without_references(&mut self, proposals: Vec<Proposal>) -> Vec<Outcome> {
        self.index += 1;
        let at = LogPosition { term: self.term, node: 1, index: self.index };
        let batch = Batch { proposed_at_ms: self.now_ms, elapsed_ms: 0, proposals };
        self.all.apply_batch(at, &batch).unwrap().outcomes
    }

    fn create_namespace(&mut self, name: &str) -> NamespaceId {
        self.apply_namespace_command(NamespaceCommand::Create { name: name.into(), limits: LIMITS, hosts: Vec::new() })
            .unwrap()
    }

    fn apply_namespace_command(&mut self, command: NamespaceCommand) -> Result<NamespaceId, Rejection> {
        let outcome =
            self.apply_and_compare(vec![system_proposal(Command::Namespace(command.clone()))]).outcomes.remove(0);
        let Reply::TableChanged { id } = outcome.result? else { panic!("another reply") };
        match command {
            NamespaceCommand::Create { name, limits, .. } => {
                drop(self.references.insert(id, (name, self.new_reference_machine(limits))))
            }
            NamespaceCommand::Set { id, limits, .. } => {
                let (_, machine) = self.references.get_mut(&id).unwrap();
                machine.set_limits(limits);
                machine.publish();
            }
            NamespaceCommand::Delete { id } => drop(self.references.remove(&id)),
            NamespaceCommand::SetGuest { .. }
            | NamespaceCommand::ReassignGuestRole { .. }
            | NamespaceCommand::SetColor { .. } => {}
        }
        Ok(id)
    }

    fn assert_matches_references(&self) {
        assert_eq!(
            self.all.get(0).unwrap().state_hash(),
            self.default.state_hash(),
            "VIOLATION: the default namespace differs"
        );
        let ids: Vec<NamespaceId> = self.all.readers().ids().into_iter().skip(1).collect();
        assert!(ids.iter().eq(self.references.keys()), "{ids:?}");
        for (id, (name, machine)) in &self.references {
            let (view, alone) = (self.all.readers().get(*id).unwrap().view(), machine.reader().view());
            assert_eq!(self.all.reader().view().find_namespace_id(name), Some(*id));
            assert_eq!(view.state_hash(), alone.state_hash(), "VIOLATION: {name} is not what it would be alone");
            assert_eq!((view.revision(), view.namespace_limits()), (alone.revision(), alone.namespace_limits()));
            let everything = RangeOp::at_latest_revision(tenure_model::KeyRange::all());
            let read = |view: &crate::View| view.range(&Caller::Anonymous, &everything).unwrap();
            assert_eq!(read(&view), read(&alone));
        }
    }

    fn take_backup(&self) -> Backup {
        let alone =
            self.references.values().map(|(name, machine)| (name.clone(), super::support::image_blocks(machine)));
        Backup {
            all: image_blocks(&self.all),
            default: super::support::image_blocks(&self.default),
            references: alone.collect(),
        }
    }

    fn restart(&mut self) {
        self.all = restore_machines(&self.options, &image_blocks(&self.all)).unwrap();
    }

    /// Restores a backup over all namespaces.
    fn restore_backup(&mut self, backup: &Backup) {
        self.index += 1;
        let at = LogPosition { term: self.term, node: 1, index: self.index };
        let batch = Batch { proposed_at_ms: self.now_ms, elapsed_ms: 0, proposals: Vec::new() };
        self.all.restore_backup(None, restore_machines(&self.options, &backup.all).unwrap(), at, &batch).unwrap();
        let load = |blocks: &[Bytes]| super::support::restore_machine(&self.options, blocks.to_vec()).unwrap();
        let mut former: BTreeMap<String, Machine> = std::mem::take(&mut self.references).into_values().collect();
        let names = self.all.reader().view().namespaces();
        assert!(names.iter().map(|(name, _)| &**name).eq(backup.references.keys().map(String::as_str)));
        for (name, id) in names {
            let blocks = &backup.references[&*name];
            let loaded = load(blocks);
            let limits = former
                .get(&*name)
                .map_or_else(|| loaded.root.limits_with_quota(), |known| known.root.limits_with_quota());
            let mut machine = former.remove(&*name).unwrap_or_else(|| self.new_reference_machine(limits));
            machine.continue_from_backup(loaded, at, &batch).unwrap();
            machine.set_limits(limits);
            machine.publish();
            self.references.insert(id, (name.to_string(), machine));
        }
        let table = self.all.get(0).unwrap().root.namespaces.clone();
        self.default.continue_from_backup(load(&backup.default), at, &batch).unwrap();
        // Namespace ids are the one thing that a standalone machine cannot know.
        let root = &mut self.default.root;
        root.sum.remove(root.namespaces.hash());
        root.sum.add(table.hash());
        root.namespaces = table;
        self.default.publish();
    }
}

pub(super) fn system_proposal(command: Command) -> Proposal {
    Proposal::new(Caller::System, command)
}

/// Checks that a command is valid inside a namespace, where cluster-wide commands are refused.
fn is_allowed_in_namespace(proposal: &Proposal) -> bool {
    crate::validate_envelope(&proposal.clone().in_namespace(1)) == crate::validate_envelope(proposal)
}

#[test]
fn each_namespace_behaves_like_a_standalone_store() {
    for seed in 0..short_or_long(4, 25) {
        let mut dice = TestRng(seed);
        let options = Options { value_cache_bytes: dice.pick(&[0, 3000, 1 << 20]), ..Options::default() };
        let mut world = Fixture::new(options);
        let mut backup = None;
        for round in 0..160 {
            world.term = if dice.one_in(8) { 3 - world.term } else { world.term };
            world.now_ms = random_next_time_ms(&mut dice, world.now_ms);
            let ids: Vec<NamespaceId> = world.references.keys().copied().collect();
            match dice.below(24) {
                0 | 1 if ids.len() < 5 => {
                    let name = format!("n{}", dice.below(7));
                    let keys = dice.one_in(3).then(|| 2 + dice.below(6));
                    let hosts = (0..dice.below(3)).map(|_| format!("h{}", dice.below(9))).collect();
                    let limits = NamespaceLimits { keys, ..LIMITS };
                    drop(world.apply_namespace_command(NamespaceCommand::Create { name, limits, hosts }));
                }
                2 if !ids.is_empty() => {
                    let limits = NamespaceLimits { leases: Some(dice.below(3)), history_ms: Some(round), ..LIMITS };
                    world
                        .apply_namespace_command(NamespaceCommand::Set {
                            id: dice.pick(&ids),
                            limits,
                            hosts: Vec::new(),
                        })
                        .unwrap();
                }
                3 if ids.len() > 2 => {
                    drop(world.apply_namespace_command(NamespaceCommand::Delete { id: dice.pick(&ids) }))
                }
                4 => world.restart(),
                5 if dice.one_in(3) => backup = Some(world.take_backup()),
                6 if dice.one_in(3) => {
                    if let Some(backup) = &backup {
                        world.restore_backup(backup);
                    }
                }
                _ => {
                    let mut proposals = Vec::new();
                    for _ in 0..=dice.below(6) {
                        // Occasionally address a namespace that does not exist.
                        let to = if ids.is_empty() || dice.one_in(4) { 0 } else { dice.pick(&ids) };
                        let to = if dice.one_in(40) { 99 } else { to };
                        let revision =
                            world.references.get(&to).map_or(9, |(_, machine)| machine.root.numbers.revision);
                        let proposal = random_proposal(&mut dice, revision);
                        if is_allowed_in_namespace(&proposal) {
                            proposals.push(proposal.in_namespace(to));
                        }
                    }
                    world.apply_and_compare(proposals);
                }
            }
            trim_random_namespace(&mut world, &mut dice);
            world.assert_matches_references();
        }
    }
}

/// Terms begin and members change while a namespace is detached. `default` must record that once it is reattached.
#[test]
fn detaching_a_namespace_for_several_entries_changes_no_result() {
    for seed in 0..short_or_long(4, 25) {
        let mut dice = TestRng(seed);
        let ([mut inline, mut apart], has_two_clocks) =
            ([(); 2].map(|()| Fixture::new(Options::default())), seed % 2 == 1);
        for world in [&mut inline, &mut apart] {
            assert_eq!(["a", "b"].map(|name| world.create_namespace(name)), [1, 2]);
            if has_two_clocks {
                let raise = Command::RaiseFeatureLevel { level: crate::levels::TWO_CLOCKS };
                let at = LogPosition { term: 1, node: 1, index: 9 };
                let batch = Batch { proposed_at_ms: 0, elapsed_ms: 0, proposals: vec![system_proposal(raise)] };
                world.all.apply_batch(at, &batch).unwrap();
            }
        }
        let (mut term, mut now_ms, mut offset_ms) = (inline.term, inline.now_ms, 0);
        let mut away: Option<(DetachedEntry, Vec<Outcome>)> = None;
        for index in 10..300 {
            term += u64::from(dice.one_in(4));
            now_ms = random_next_time_ms(&mut dice, now_ms);
            let at = LogPosition { term, node: 1, index };
            if dice.one_in(8) {
                let membership = dice.one_in(2).then(|| Bytes::from(index.to_string()));
                inline.all.apply_empty_entry(at, membership.clone()).unwrap();
                apart.all.apply_empty_entry(at, membership).unwrap();
                continue;
            }
            let proposals = vec![random_proposal(&mut dice, 9).in_namespace(dice.below(4))];
            if has_two_clocks && dice.one_in(20) {
                offset_ms = dice.below(100_000);
            }
            let batch = Batch { proposed_at_ms: now_ms + offset_ms, elapsed_ms: now_ms, proposals };
            if let Some((away, expected)) = away.take_if(|(away, _)| apart.all.must_wait_for(&batch, away.namespace()))
            {
                let back = { away }.run().unwrap();
                assert_eq!(back.outcomes, expected);
                apart.all.reattach_store(back);
                assert_eq!(apart.all.state_hash(), inline.all.state_hash());
                assert_eq!(image_blocks(&apart.all), image_blocks(&inline.all));
            }
            let expected = inline.all.apply_batch(at, &batch).unwrap().outcomes;
            match away.is_none().then(|| apart.all.detach_store(at, &batch).unwrap()).flatten() {
                Some(detached) => away = Some((detached, expected)),
                None => assert_eq!(apart.all.apply_batch(at, &batch).unwrap().outcomes, expected),
            }
            assert_eq!((apart.all.applied(), apart.all.membership()), (Some(at), inline.all.membership()));
        }
    }
}

/// Trims a random namespace, but not its reference machine. No result may depend on trimming.
fn trim_random_namespace(world: &mut Fixture, dice: &mut TestRng) {
    let readers = world.all.readers();
    let id = dice.pick(&readers.ids());
    if let crate::TrimStep::Index(compacted) = readers.get(id).unwrap().trim(1 + dice.below(9) as usize).unwrap() {
        world.all.trim_index(id, &compacted).unwrap().finish();
    }
}

pub(super) fn put_in_namespace(namespace: NamespaceId, keys: &[&str]) -> Proposal {
    let success: Vec<Op> = keys.iter().map(|key| put_op(key, "v")).collect();
    system_proposal(Command::Txn(Txn { success, ..Txn::default() })).in_namespace(namespace)
}

#[test]
fn namespace_at_its_limits_rejects_only_new_keys_and_leases() {
    let mut world = Fixture::new(Options::default());
    let limits = NamespaceLimits { keys: Some(2), leases: Some(1), ..LIMITS };
    let id = world
        .apply_namespace_command(NamespaceCommand::Create { name: "a".into(), limits, hosts: Vec::new() })
        .unwrap();
    let mut ask = |command: Command| {
        world.apply_and_compare(vec![system_proposal(command).in_namespace(id)]).outcomes.remove(0).result.map(drop)
    };
    let txn = |success: Vec<Op>| Command::Txn(Txn { success, ..Txn::default() });
    let full = |what, limit| Err(Rejection::LimitReached { what, limit });
    assert_eq!(ask(txn(vec![put_op("a", "1"), put_op("b", "1"), put_op("c", "1")])), full(TooMany::Keys, 2));
    assert_eq!(ask(txn(vec![put_op("a", "1"), put_op("b", "1")])), Ok(()));
    assert_eq!(ask(txn(vec![put_op("c", "1")])), full(TooMany::Keys, 2));
    assert_eq!(ask(txn(vec![put_op("b", "2")])), Ok(()), "what is there may change");
    let delete = Op::Delete { range: single_key_range("a"), prev_kv: false };
    assert_eq!(ask(txn(vec![delete, put_op("c", "1")])), Ok(()), "one for another");
    assert_eq!(ask(Command::LeaseGrant { id: 1, ttl_ms: 1000 }), Ok(()));
    assert_eq!(ask(Command::LeaseGrant { id: 2, ttl_ms: 1000 }), full(TooMany::Leases, 1));
    assert_eq!(ask(Command::Compact { revision: 2 }), Ok(()));
    world.assert_matches_references();
}

#[test]
fn cluster_commands_are_rejected_inside_a_namespace() {
    let mut world = Fixture::new(Options::default());
    let id = world.create_namespace("a");
    for command in [
        Command::SetQuota { bytes: 1 },
        Command::SetLimits(LIMITS),
        Command::RaiseFeatureLevel { level: 3 },
        Command::Namespace(NamespaceCommand::Delete { id }),
    ] {
        let result =
            world.apply_without_references(vec![system_proposal(command.clone()).in_namespace(id)]).remove(0).result;
        assert!(matches!(result, Err(Rejection::Invalid { .. })), "{command:?}: {result:?}");
    }
}

#[test]
fn host_name_belongs_to_at_most_one_namespace() {
    let mut world = Fixture::new(Options::default());
    let create = |name: &str, hosts: &[&str]| {
        let hosts = hosts.iter().map(|host| (*host).to_owned()).collect();
        NamespaceCommand::Create { name: name.into(), limits: LIMITS, hosts }
    };
    let a = world.apply_namespace_command(create("a", &["a.example", "etcd.a"])).unwrap();
    assert!(world.apply_namespace_command(create("b", &["b.example", "etcd.a"])).is_err());
    let b = world.apply_namespace_command(create("b", &["b.example"])).unwrap();
    let of =
        |world: &Fixture, host: &str| world.all.reader().view().namespace_of_host(host).map(|name| name.to_string());
    assert_eq!(of(&world, "etcd.a").as_deref(), Some("a"));
    let set = |id, host: &str| NamespaceCommand::Set { id, limits: LIMITS, hosts: vec![host.to_owned()] };
    assert!(world.apply_namespace_command(set(b, "etcd.a")).is_err());
    assert_eq!(of(&world, "b.example").as_deref(), Some("b"), "nothing has changed");
    world.apply_namespace_command(set(a, "a.example")).unwrap();
    world.apply_namespace_command(set(b, "etcd.a")).unwrap();
    assert_eq!([of(&world, "b.example"), of(&world, "etcd.a")], [None, Some("b".to_owned())]);
    world.restart();
    world.apply_namespace_command(NamespaceCommand::Delete { id: b }).unwrap();
    assert_eq!([of(&world, "etcd.a"), of(&world, "a.example")], [None, Some("a".to_owned())]);
    world.assert_matches_references();
}

/// Checks which restricted and root callers may write in each namespace.
#[test]
fn users_are_per_namespace_and_cluster_root_can_access_all() {
    use tenure_model::log::AuthCommand::{Disable, Enable, UserAdd, UserGrant};
    let mut world = Fixture::new(Options::default());
    let [a, b] = ["a", "b"].map(|name| world.create_namespace(name));
    let auth = |command| system_proposal(Command::Auth(command));
    let user = |name: &str, role: Option<&str>| {
        let add = auth(UserAdd { name: name.into(), password: None });
        let grant = role.map(|role| auth(UserGrant { user: name.into(), role: role.into() }));
        [Some(add), grant].into_iter().flatten().collect::<Vec<_>>()
    };
    let of_cluster = [user("root", Some("root")), user("ann", None)].concat();
    let of_a = |proposal: Proposal| proposal.in_namespace(a);
    let own = [user("root", Some("root")), user("eve", None)].concat().into_iter().map(of_a);
    world.apply_and_compare(of_cluster.into_iter().chain(own).collect());
    let named = |name: &str| Caller::User { name: name.into(), auth_revision: 99 };
    let tenant = |namespace, name: &str| Caller::Tenant { namespace, name: name.into(), auth_revision: 99 };
    let callers = [
        Caller::Anonymous,
        named("root"),
        named("ann"),
        tenant(a, "root"),
        tenant(a, "eve"),
        tenant(b, "root"),
        Caller::External { name: "x".into(), roles: vec!["root".into()] },
        Caller::External { name: "x".into(), roles: vec!["reader".into()] },
    ];
    // Whether each may write in the default namespace, in a and in b.
    let table = |world: &mut Fixture| {
        callers.clone().map(|caller| {
            let ask = |to| Proposal { caller: caller.clone(), ..put_in_namespace(to, &["k"]) };
            let outcomes = world.apply_without_references([0, a, b].map(ask).into());
            outcomes.iter().map(|outcome| if outcome.result.is_ok() { 'w' } else { '-' }).collect::<String>()
        })
    };
    let set = |world: &mut Fixture, to: NamespaceId, command| {
        let outcome =
            world.apply_without_references(vec![system_proposal(Command::Auth(command)).in_namespace(to)]).remove(0);
        outcome.result.unwrap();
    };
    assert_eq!(table(&mut world), ["www"; 8], "nobody has to say who he is");
    set(&mut world, a, Enable);
    assert_eq!(table(&mut world), ["w-w", "w-w", "w-w", "www", "w-w", "w-w", "w-w", "w-w"]);
    set(&mut world, 0, Enable);
    let guarded = ["---", "www", "---", "-w-", "---", "---", "www", "---"];
    assert_eq!(table(&mut world), guarded);
    set(&mut world, a, Disable);
    assert_eq!(table(&mut world), guarded, "the cluster's counts for all");
}

#[test]
fn namespaces_are_rejected_below_their_feature_level() {
    let mut machines = Machines::new(new_block_store(), &Options::default());
    let create = NamespaceCommand::Create { name: "a".into(), limits: LIMITS, hosts: Vec::new() };
    let batch =
        Batch { proposed_at_ms: 0, elapsed_ms: 0, proposals: vec![system_proposal(Command::Namespace(create))] };
    let applied = machines.apply_batch(LogPosition { term: 1, node: 1, index: 1 }, &batch).unwrap();
    assert!(matches!(applied.outcomes[0].result, Err(Rejection::Invalid { .. })));
    assert_eq!(machines.readers().ids(), [0]);
}

#[test]
fn image_and_hash_without_namespaces_match_a_standalone_machine() {
    let mut rig = Rig::new();
    let mut machines = Machines::new(new_block_store(), &rig.options);
    for index in 1..=20 {
        let proposals = vec![put_in_namespace(0, &["a", "b"])];
        rig.apply(proposals.clone());
        let batch = Batch { proposed_at_ms: rig.now_ms, elapsed_ms: 0, proposals };
        machines.apply_batch(LogPosition { term: 1, node: 1, index }, &batch).unwrap();
    }
    assert_eq!(machines.state_hash(), rig.machine.state_hash());
    assert_eq!(image_blocks(&machines), rig.image_blocks());
}

#[test]
fn image_with_a_missing_or_extra_namespace_is_rejected() {
    let mut world = Fixture::new(Options::default());
    for name in ["a", "b"] {
        let id = world.create_namespace(name);
        world.apply_and_compare(vec![put_in_namespace(id, &["k"])]);
    }
    let whole = image_blocks(&world.all);
    let begins: Vec<usize> = (0..whole.len()).filter(|at| whole[*at][0] == crate::image::NAMESPACE).collect();
    assert_eq!(begins.len(), 2);
    assert!(restore_machines(&world.options, &whole).is_ok());
    assert!(restore_machines(&world.options, &whole[..begins[1]]).is_err(), "the last is missing");
    assert!(restore_machines(&world.options, &[&whole[..begins[0]], &whole[begins[1]..]].concat()).is_err());
    let twice = [&whole[..], &whole[begins[1]..]].concat();
    assert!(restore_machines(&world.options, &twice).is_err());
    assert!(restore_machines(&world.options, &whole[..whole.len() - 1]).is_err(), "its end is missing");
}

/// A fault stays in its namespace, which keeps serving reads of its previous state and recovers from a backup.
#[test]
fn fault_makes_only_its_own_namespace_read_only() {
    let mut world = Fixture::new(Options::default());
    let [a, b] = ["a", "b"].map(|name| world.create_namespace(name));
    world.apply_and_compare(vec![put_in_namespace(a, &["k"]), put_in_namespace(b, &["k"])]);
    let backup = collect_blocks(|keep| world.all.export_namespace(a).unwrap().write_to(&|| Ok(()), keep));
    world.apply_and_compare(vec![
        put_in_namespace(a, &["l"]),
        system_proposal(Command::LeaseGrant { id: 7, ttl_ms: 1000 }).in_namespace(a),
    ]);
    let before = world.all.readers().get(a).unwrap().view().revision();
    world.all.update_store(a, |machine| machine.root.attached.insert(7, "nowhere".into()));
    let revoke = Command::LeaseRevoke { id: 7, reason: tenure_model::DeleteReason::LeaseRevoked };
    let results =
        |outcomes: Vec<Outcome>| outcomes.into_iter().map(|outcome| outcome.result.is_ok()).collect::<Vec<_>>();
    let asked = vec![
        put_in_namespace(a, &["x"]),
        put_in_namespace(b, &["x"]),
        system_proposal(revoke).in_namespace(a),
        put_in_namespace(0, &["x"]),
        put_in_namespace(a, &["y"]),
    ];
    assert_eq!(results(world.apply_without_references(asked)), [false, true, false, true, false]);
    assert_eq!(
        results(world.apply_without_references(vec![put_in_namespace(a, &["z"]), put_in_namespace(b, &["z"])])),
        [false, true]
    );
    let view = |world: &Fixture| world.all.readers().get(a).unwrap().view();
    assert_eq!((view(&world).revision(), view(&world).is_stopped(), view(&world).stats().keys), (before, true, 2));
    let hash = world.all.state_hash();
    world.all = restore_machines(&world.options, &image_blocks(&world.all)).unwrap();
    assert_eq!((world.all.state_hash(), view(&world).is_stopped()), (hash, true), "also after a restart");
    let loaded =
        Machines::restore_with_shared_storage(&world.all.reader(), &world.options, backup.into_iter().map(Ok)).unwrap();
    let at = LogPosition { term: 1, node: 1, index: world.index + 1 };
    let batch = Batch { proposed_at_ms: world.now_ms, elapsed_ms: 0, proposals: Vec::new() };
    world.all.restore_backup(Some(a), loaded, at, &batch).unwrap();
    world.index += 1;
    assert_eq!((view(&world).is_stopped(), view(&world).stats().keys), (false, 1));
    assert_eq!(results(world.apply_without_references(vec![put_in_namespace(a, &["z"])])), [true]);
}

#[test]
fn new_namespace_starts_above_deleted_revisions_from_level_4() {
    fn create_and_write(world: &mut Fixture) -> (NamespaceId, i64) {
        let create = NamespaceCommand::Create { name: "team".into(), limits: LIMITS, hosts: Vec::new() };
        world.apply_without_references(vec![system_proposal(Command::Namespace(create))]);
        let id = world.all.reader().view().find_namespace_id("team").unwrap();
        let write = super::support::build_txn(Vec::new(), vec![super::support::put_op("k", "v")], Vec::new());
        world.apply_without_references(vec![system_proposal(Command::Txn(write)).in_namespace(id)]);
        (id, world.all.readers().get(id).unwrap().view().revision())
    }
    for (level, expected) in [(3, [2, 2, 2]), (4, [2, 4, 6])] {
        let mut world = Fixture::new(Options::default());
        world.apply_and_compare(vec![system_proposal(Command::RaiseFeatureLevel { level })]);
        let without_namespaces = world.take_backup();
        let (id, first) = create_and_write(&mut world);
        world.apply_without_references(vec![system_proposal(Command::Namespace(NamespaceCommand::Delete { id }))]);
        world.restart();
        let (_, after_delete) = create_and_write(&mut world);
        world.restore_backup(&without_namespaces);
        world.restart();
        assert_eq!([first, after_delete, create_and_write(&mut world).1], expected);
    }
}
