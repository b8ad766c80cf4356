//! Tests many namespaces in one log: each must behave like a standalone machine that got only its commands.

use super::generate::{Dice, next_ms, proposal};
use super::support::{Rig, check_streaming_agrees, put, single, snapshot_of, store};
use crate::machine::apply::Outcome;
use crate::machine::{AppliedEntry, Away, LeaseChange, Machine, Machines, Options, concerns};
use crate::model::failure::TooMany;
use crate::model::{
    Batch, Caller, Command, Fault, LogPosition, NamespaceCommand, NamespaceId, NamespaceLimits, Op, Proposal, RangeOp,
    Rejection, Reply, RevisionEvents, Txn,
};
use crate::test_settings::short_or_long;
use bytes::Bytes;
use std::collections::BTreeMap;

const LIMITS: NamespaceLimits =
    NamespaceLimits { bytes: 1 << 20, keys: None, leases: None, history_ms: None, requests: None, watches: None };

fn blocks(machines: &Machines) -> Vec<Bytes> {
    gathered(|keep| machines.image().write_to(&|| Ok(()), keep))
}

fn gathered(write: impl FnOnce(&mut dyn FnMut(&[u8]) -> Result<(), Fault>) -> Result<(), Fault>) -> Vec<Bytes> {
    let mut blocks = Vec::new();
    let mut keep = |block: &[u8]| {
        blocks.push(Bytes::copy_from_slice(block));
        Ok(())
    };
    write(&mut keep).unwrap();
    blocks
}

/// Restores machines from blocks in memory and from a file, and checks that both agree.
fn restored(options: &Options, blocks: &[Bytes]) -> Result<Machines, Fault> {
    let file = snapshot_of(blocks);
    check_streaming_agrees(options, blocks);
    let from_memory = Machines::restore(store(), options, blocks.iter().cloned().map(Ok));
    let from_file = Machines::restore_over(file.bytes(), store(), options, file);
    let [memory, file] = [&from_memory, &from_file].map(|restored| restored.as_ref().map(Machines::state_hash));
    assert_eq!(format!("{memory:?}"), format!("{file:?}"));
    from_file
}

/// Formats events and lease changes for comparison.
fn text(events: &[RevisionEvents], leases: &[LeaseChange]) -> String {
    format!("{events:?} {leases:?}")
}

/// The machines under test, plus a standalone reference machine for each namespace.
struct World {
    all: Machines,
    default: Machine,
    alone: BTreeMap<NamespaceId, (String, Machine)>,
    options: Options,
    index: u64,
    term: u64,
    now_ms: u64,
}

/// An image of all namespaces, plus an image of each reference machine from the same moment.
struct Backup {
    all: Vec<Bytes>,
    default: Vec<Bytes>,
    alone: BTreeMap<String, Vec<Bytes>>,
}

impl World {
    fn new(options: Options) -> Self {
        let mut world = Self {
            all: Machines::new(store(), &options),
            default: Machine::new(store(), &options),
            alone: BTreeMap::new(),
            options,
            index: 0,
            term: 1,
            now_ms: 1_000_000,
        };
        world.apply(vec![system(Command::RaiseFeatureLevel { level: 3 })]);
        world
    }

    /// Creates a standalone machine in the initial state of a new namespace.
    fn fresh(&self, limits: NamespaceLimits) -> Machine {
        let mut machine = Machine::new(store(), &self.options);
        machine.root.numbers.feature_level = 3;
        machine.root.limit_values(self.default.root.value_bytes_max);
        machine.set_limits(limits);
        machine.publish();
        machine
    }

    fn apply(&mut self, proposals: Vec<Proposal>) -> AppliedEntry {
        self.index += 1;
        let at = LogPosition { term: self.term, node: 1, index: self.index };
        let now_ms = self.now_ms;
        let batch = |proposals| Batch { proposed_at_ms: now_ms, wall_ms: 0, proposals };
        let all = self.apply_some_way(at, &batch(proposals.clone()));
        let mut of_default = Vec::new();
        let mut theirs: BTreeMap<NamespaceId, Vec<(usize, Proposal)>> = BTreeMap::new();
        for (position, proposal) in proposals.into_iter().enumerate() {
            match proposal.command {
                Command::In { namespace, command } => {
                    theirs.entry(namespace).or_default().push((position, Proposal { command: *command, ..proposal }));
                }
                _ => of_default.push((position, proposal)),
            }
        }
        let outcomes = &all.outcomes;
        let changes = |id| {
            let changes = all.changes.iter().find(|changes| changes.namespace == id);
            changes.map_or_else(|| text(&[], &[]), |changes| text(&changes.events, &changes.leases))
        };
        let same = |machine: &mut Machine, given: Vec<(usize, Proposal)>| {
            let (positions, proposals): (Vec<usize>, Vec<Proposal>) = given.into_iter().unzip();
            let applied = machine.apply(at, &batch(proposals)).unwrap();
            for (position, outcome) in positions.into_iter().zip(&applied.outcomes) {
                assert_eq!(&outcomes[position], outcome, "VIOLATION: it was answered otherwise than alone");
            }
            applied
        };
        let applied = same(&mut self.default, of_default);
        assert_eq!(changes(0), text(&applied.events, &applied.leases));
        for (id, given) in theirs {
            let Some((_, machine)) = self.alone.get_mut(&id) else { continue };
            let applied = same(machine, given);
            assert_eq!(changes(id), text(&applied.events, &applied.leases), "VIOLATION: in {id}");
        }
        all
    }

    /// Applies an entry. At even indexes, an entry for a single namespace goes through `detach`.
    fn apply_some_way(&mut self, at: LogPosition, batch: &Batch) -> AppliedEntry {
        let away = if at.index.is_multiple_of(2) { self.all.detach(at, batch).unwrap() } else { None };
        let Some(away) = away else { return self.all.apply_entry(at, batch).unwrap() };
        let mut back = away.apply().unwrap();
        let outcomes = std::mem::take(&mut back.outcomes);
        AppliedEntry { outcomes, changes: vec![self.all.take_back(back)], ..AppliedEntry::default() }
    }

    /// Applies proposals without the reference machines.
    fn apply_to_all(&mut self, proposals: Vec<Proposal>) -> Vec<Outcome> {
        self.index += 1;
        let at = LogPosition { term: self.term, node: 1, index: self.index };
        let batch = Batch { proposed_at_ms: self.now_ms, wall_ms: 0, proposals };
        self.all.apply_entry(at, &batch).unwrap().outcomes
    }

    fn create(&mut self, name: &str) -> NamespaceId {
        self.manage(NamespaceCommand::Create { name: name.into(), limits: LIMITS, hosts: Vec::new() }).unwrap()
    }

    fn manage(&mut self, command: NamespaceCommand) -> Result<NamespaceId, Rejection> {
        let outcome = self.apply(vec![system(Command::Namespace(command.clone()))]).outcomes.remove(0);
        let Reply::Namespace { id } = outcome.result? else { panic!("another reply") };
        match command {
            NamespaceCommand::Create { name, limits, .. } => drop(self.alone.insert(id, (name, self.fresh(limits)))),
            NamespaceCommand::Set { id, limits, .. } => {
                let (_, machine) = self.alone.get_mut(&id).unwrap();
                machine.set_limits(limits);
                machine.publish();
            }
            NamespaceCommand::Delete { id } => drop(self.alone.remove(&id)),
        }
        Ok(id)
    }

    fn check(&self) {
        assert_eq!(
            self.all.get(0).unwrap().state_hash(),
            self.default.state_hash(),
            "VIOLATION: the default namespace differs"
        );
        let ids: Vec<NamespaceId> = self.all.readers().ids().into_iter().skip(1).collect();
        assert!(ids.iter().eq(self.alone.keys()), "{ids:?}");
        for (id, (name, machine)) in &self.alone {
            let (view, alone) = (self.all.readers().of(*id).unwrap().view(), machine.reader().view());
            assert_eq!(self.all.reader().view().namespace(name), Some(*id));
            assert_eq!(view.state_hash(), alone.state_hash(), "VIOLATION: {name} is not what it would be alone");
            assert_eq!((view.revision(), view.limits()), (alone.revision(), alone.limits()));
            let everything = RangeOp::newest(crate::model::KeyRange::all());
            let read = |view: &crate::machine::View| view.range(&Caller::Anonymous, &everything).unwrap();
            assert_eq!(read(&view), read(&alone));
        }
    }

    fn backup(&self) -> Backup {
        let alone = self.alone.values().map(|(name, machine)| (name.clone(), super::support::blocks(machine)));
        Backup { all: blocks(&self.all), default: super::support::blocks(&self.default), alone: alone.collect() }
    }

    fn restart(&mut self) {
        self.all = restored(&self.options, &blocks(&self.all)).unwrap();
    }

    /// Restores a backup over all namespaces.
    fn succeed(&mut self, backup: &Backup) {
        self.index += 1;
        let at = LogPosition { term: self.term, node: 1, index: self.index };
        let batch = Batch { proposed_at_ms: self.now_ms, wall_ms: 0, proposals: Vec::new() };
        self.all.apply_restore(None, restored(&self.options, &backup.all).unwrap(), at, &batch).unwrap();
        let load = |blocks: &[Bytes]| super::support::restore(&self.options, blocks.to_vec()).unwrap();
        let mut former: BTreeMap<String, Machine> = std::mem::take(&mut self.alone).into_values().collect();
        let names = self.all.reader().view().namespaces();
        assert!(names.iter().map(|(name, _)| &**name).eq(backup.alone.keys().map(String::as_str)));
        for (name, id) in names {
            let blocks = &backup.alone[&*name];
            let loaded = load(blocks);
            let limits = former.get(&*name).map_or_else(|| loaded.root.limited_to(), |known| known.root.limited_to());
            let mut machine = former.remove(&*name).unwrap_or_else(|| self.fresh(limits));
            machine.succeed(loaded, at, &batch).unwrap();
            machine.set_limits(limits);
            machine.publish();
            self.alone.insert(id, (name.to_string(), machine));
        }
        let table = self.all.get(0).unwrap().root.namespaces.clone();
        self.default.succeed(load(&backup.default), at, &batch).unwrap();
        // Namespace ids are the one thing that a standalone machine cannot know.
        let root = &mut self.default.root;
        root.sum.remove(root.namespaces.hash());
        root.sum.add(table.hash());
        root.namespaces = table;
        self.default.publish();
    }
}

fn system(command: Command) -> Proposal {
    Proposal { caller: Caller::System, idempotency: None, command }
}

/// Checks that a command is valid inside a namespace, where cluster-wide commands are refused.
fn is_a_namespaces(command: &Command) -> bool {
    crate::machine::validate(&command.clone().within(1)) == crate::machine::validate(command)
}

#[test]
fn each_namespace_is_what_it_would_be_alone() {
    for seed in 0..short_or_long(4, 25) {
        let mut dice = Dice(seed);
        let options = Options { value_cache_bytes: dice.pick(&[0, 3000, 1 << 20]), ..Options::default() };
        let mut world = World::new(options);
        let mut backup = None;
        for round in 0..160 {
            world.term = if dice.one_in(8) { 3 - world.term } else { world.term };
            world.now_ms = next_ms(&mut dice, world.now_ms);
            let ids: Vec<NamespaceId> = world.alone.keys().copied().collect();
            match dice.below(24) {
                0 | 1 if ids.len() < 5 => {
                    let name = format!("n{}", dice.below(7));
                    let keys = dice.one_in(3).then(|| 2 + dice.below(6));
                    let hosts = (0..dice.below(3)).map(|_| format!("h{}", dice.below(9))).collect();
                    let limits = NamespaceLimits { keys, ..LIMITS };
                    drop(world.manage(NamespaceCommand::Create { name, limits, hosts }));
                }
                2 if !ids.is_empty() => {
                    let limits = NamespaceLimits { leases: Some(dice.below(3)), history_ms: Some(round), ..LIMITS };
                    world.manage(NamespaceCommand::Set { id: dice.pick(&ids), limits, hosts: Vec::new() }).unwrap();
                }
                3 if ids.len() > 2 => drop(world.manage(NamespaceCommand::Delete { id: dice.pick(&ids) })),
                4 => world.restart(),
                5 if dice.one_in(3) => backup = Some(world.backup()),
                6 if dice.one_in(3) => {
                    if let Some(backup) = &backup {
                        world.succeed(backup);
                    }
                }
                _ => {
                    let mut proposals = Vec::new();
                    for _ in 0..=dice.below(6) {
                        // Occasionally address a namespace that does not exist.
                        let to = if ids.is_empty() || dice.one_in(4) { 0 } else { dice.pick(&ids) };
                        let to = if dice.one_in(40) { 99 } else { to };
                        let revision = world.alone.get(&to).map_or(9, |(_, machine)| machine.root.numbers.revision);
                        let Proposal { caller, idempotency, command } = proposal(&mut dice, revision);
                        if is_a_namespaces(&command) {
                            proposals.push(Proposal { caller, idempotency, command: command.within(to) });
                        }
                    }
                    world.apply(proposals);
                }
            }
            trim(&mut world, &mut dice);
            world.check();
        }
    }
}

/// Terms begin and members change while a namespace is detached. `default` must record that once it is reattached.
#[test]
fn a_namespace_that_is_away_for_several_entries_changes_no_result() {
    for seed in 0..short_or_long(4, 25) {
        let mut dice = Dice(seed);
        let [mut inline, mut apart] = [(); 2].map(|()| World::new(Options::default()));
        for world in [&mut inline, &mut apart] {
            assert_eq!(["a", "b"].map(|name| world.create(name)), [1, 2]);
        }
        let (mut term, mut now_ms) = (inline.term, inline.now_ms);
        let mut away: Option<(Away, Vec<Outcome>)> = None;
        for index in 10..300 {
            term += u64::from(dice.one_in(4));
            now_ms = next_ms(&mut dice, now_ms);
            let at = LogPosition { term, node: 1, index };
            if dice.one_in(8) {
                let membership = dice.one_in(2).then(|| Bytes::from(index.to_string()));
                inline.all.note(at, membership.clone()).unwrap();
                apart.all.note(at, membership).unwrap();
                continue;
            }
            let Proposal { caller, idempotency, command } = proposal(&mut dice, 9);
            let proposals = vec![Proposal { caller, idempotency, command: command.within(dice.below(4)) }];
            let batch = Batch { proposed_at_ms: now_ms, wall_ms: 0, proposals };
            if let Some((away, expected)) = away.take_if(|(away, _)| concerns(&batch, away.namespace())) {
                let back = away.apply().unwrap();
                assert_eq!(back.outcomes, expected);
                apart.all.take_back(back);
                assert_eq!(apart.all.state_hash(), inline.all.state_hash());
                assert_eq!(blocks(&apart.all), blocks(&inline.all));
            }
            let expected = inline.all.apply_entry(at, &batch).unwrap().outcomes;
            match away.is_none().then(|| apart.all.detach(at, &batch).unwrap()).flatten() {
                Some(detached) => away = Some((detached, expected)),
                None => assert_eq!(apart.all.apply_entry(at, &batch).unwrap().outcomes, expected),
            }
            assert_eq!((apart.all.applied(), apart.all.membership()), (Some(at), inline.all.membership()));
        }
    }
}

/// Trims a random namespace, but not its reference machine. No result may depend on trimming.
fn trim(world: &mut World, dice: &mut Dice) {
    let readers = world.all.readers();
    let id = dice.pick(&readers.ids());
    if let crate::machine::TrimStep::Index(compacted) =
        readers.of(id).unwrap().trim(1 + dice.below(9) as usize).unwrap()
    {
        world.all.trim_index(id, &compacted).unwrap().finish();
    }
}

fn put_in(namespace: NamespaceId, keys: &[&str]) -> Proposal {
    let success: Vec<Op> = keys.iter().map(|key| put(key, "v")).collect();
    system(Command::Txn(Txn { success, ..Txn::default() }).within(namespace))
}

#[test]
fn at_its_limits_a_namespace_takes_no_more_and_gives_back() {
    let mut world = World::new(Options::default());
    let limits = NamespaceLimits { keys: Some(2), leases: Some(1), ..LIMITS };
    let id = world.manage(NamespaceCommand::Create { name: "a".into(), limits, hosts: Vec::new() }).unwrap();
    let mut ask = |command: Command| world.apply(vec![system(command.within(id))]).outcomes.remove(0).result.map(drop);
    let txn = |success: Vec<Op>| Command::Txn(Txn { success, ..Txn::default() });
    let full = |what, limit| Err(Rejection::LimitReached { what, limit });
    assert_eq!(ask(txn(vec![put("a", "1"), put("b", "1"), put("c", "1")])), full(TooMany::Keys, 2));
    assert_eq!(ask(txn(vec![put("a", "1"), put("b", "1")])), Ok(()));
    assert_eq!(ask(txn(vec![put("c", "1")])), full(TooMany::Keys, 2));
    assert_eq!(ask(txn(vec![put("b", "2")])), Ok(()), "what is there may change");
    let delete = Op::Delete { range: single("a"), prev_kv: false };
    assert_eq!(ask(txn(vec![delete, put("c", "1")])), Ok(()), "one for another");
    assert_eq!(ask(Command::LeaseGrant { id: 1, ttl_ms: 1000 }), Ok(()));
    assert_eq!(ask(Command::LeaseGrant { id: 2, ttl_ms: 1000 }), full(TooMany::Leases, 1));
    assert_eq!(ask(Command::Compact { revision: 2 }), Ok(()));
    world.check();
}

#[test]
fn what_is_of_the_cluster_is_not_done_in_a_namespace() {
    let mut world = World::new(Options::default());
    let id = world.create("a");
    let inner = || Box::new(Command::LeaseRenew { id: 1 });
    for command in [
        Command::In { namespace: id, command: inner() },
        Command::SetQuota { bytes: 1 },
        Command::SetLimits(LIMITS),
        Command::RaiseFeatureLevel { level: 3 },
        Command::Namespace(NamespaceCommand::Delete { id }),
        Command::Fenced { fences: Vec::new(), command: Box::new(Command::In { namespace: id, command: inner() }) },
    ] {
        let result = world.apply_to_all(vec![system(command.clone().within(id))]).remove(0).result;
        assert!(matches!(result, Err(Rejection::Invalid { .. })), "{command:?}: {result:?}");
    }
}

#[test]
fn a_host_name_leads_to_one_namespace_as_long_as_it_lasts() {
    let mut world = World::new(Options::default());
    let create = |name: &str, hosts: &[&str]| {
        let hosts = hosts.iter().map(|host| (*host).to_owned()).collect();
        NamespaceCommand::Create { name: name.into(), limits: LIMITS, hosts }
    };
    let a = world.manage(create("a", &["a.example", "etcd.a"])).unwrap();
    assert!(world.manage(create("b", &["b.example", "etcd.a"])).is_err());
    let b = world.manage(create("b", &["b.example"])).unwrap();
    let of = |world: &World, host: &str| world.all.reader().view().namespace_of_host(host).map(|name| name.to_string());
    assert_eq!(of(&world, "etcd.a").as_deref(), Some("a"));
    let set = |id, host: &str| NamespaceCommand::Set { id, limits: LIMITS, hosts: vec![host.to_owned()] };
    assert!(world.manage(set(b, "etcd.a")).is_err());
    assert_eq!(of(&world, "b.example").as_deref(), Some("b"), "nothing has changed");
    world.manage(set(a, "a.example")).unwrap();
    world.manage(set(b, "etcd.a")).unwrap();
    assert_eq!([of(&world, "b.example"), of(&world, "etcd.a")], [None, Some("b".to_owned())]);
    world.restart();
    world.manage(NamespaceCommand::Delete { id: b }).unwrap();
    assert_eq!([of(&world, "etcd.a"), of(&world, "a.example")], [None, Some("a".to_owned())]);
    world.check();
}

/// Checks which restricted and root callers may write in each namespace.
#[test]
fn each_has_its_own_people_and_the_clusters_root_may_be_in_all() {
    use crate::model::AuthCommand::{Disable, Enable, UserAdd, UserGrant};
    let mut world = World::new(Options::default());
    let [a, b] = ["a", "b"].map(|name| world.create(name));
    let auth = |command| system(Command::Auth(command));
    let user = |name: &str, role: Option<&str>| {
        let add = auth(UserAdd { name: name.into(), password: None });
        let grant = role.map(|role| auth(UserGrant { user: name.into(), role: role.into() }));
        [Some(add), grant].into_iter().flatten().collect::<Vec<_>>()
    };
    let of_cluster = [user("root", Some("root")), user("ann", None)].concat();
    let of_a = |proposal: Proposal| Proposal { command: proposal.command.within(a), ..proposal };
    let own = [user("root", Some("root")), user("eve", None)].concat().into_iter().map(of_a);
    world.apply(of_cluster.into_iter().chain(own).collect());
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
    let table = |world: &mut World| {
        callers.clone().map(|caller| {
            let ask = |to| Proposal { caller: caller.clone(), ..put_in(to, &["k"]) };
            let outcomes = world.apply_to_all([0, a, b].map(ask).into());
            outcomes.iter().map(|outcome| if outcome.result.is_ok() { 'w' } else { '-' }).collect::<String>()
        })
    };
    let set = |world: &mut World, to: NamespaceId, command| {
        let outcome = world.apply_to_all(vec![system(Command::Auth(command).within(to))]).remove(0);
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
fn before_every_member_knows_them_there_are_none() {
    let mut machines = Machines::new(store(), &Options::default());
    let create = NamespaceCommand::Create { name: "a".into(), limits: LIMITS, hosts: Vec::new() };
    let batch = Batch { proposed_at_ms: 0, wall_ms: 0, proposals: vec![system(Command::Namespace(create))] };
    let applied = machines.apply_entry(LogPosition { term: 1, node: 1, index: 1 }, &batch).unwrap();
    assert!(matches!(applied.outcomes[0].result, Err(Rejection::Invalid { .. })));
    assert_eq!(machines.readers().ids(), [0]);
}

#[test]
fn without_namespaces_image_and_hash_are_a_lone_machines() {
    let mut rig = Rig::new();
    let mut machines = Machines::new(store(), &rig.options);
    for index in 1..=20 {
        let proposals = vec![put_in(0, &["a", "b"])];
        rig.apply(proposals.clone());
        let batch = Batch { proposed_at_ms: rig.now_ms, wall_ms: 0, proposals };
        machines.apply_entry(LogPosition { term: 1, node: 1, index }, &batch).unwrap();
    }
    assert_eq!(machines.state_hash(), rig.machine.state_hash());
    assert_eq!(blocks(&machines), rig.blocks());
}

#[test]
fn an_image_with_a_namespace_too_many_or_too_few_is_refused() {
    let mut world = World::new(Options::default());
    for name in ["a", "b"] {
        let id = world.create(name);
        world.apply(vec![put_in(id, &["k"])]);
    }
    let whole = blocks(&world.all);
    let begins: Vec<usize> = (0..whole.len()).filter(|at| whole[*at][0] == crate::machine::image::NAMESPACE).collect();
    assert_eq!(begins.len(), 2);
    assert!(restored(&world.options, &whole).is_ok());
    assert!(restored(&world.options, &whole[..begins[1]]).is_err(), "the last is missing");
    assert!(restored(&world.options, &[&whole[..begins[0]], &whole[begins[1]..]].concat()).is_err());
    let twice = [&whole[..], &whole[begins[1]..]].concat();
    assert!(restored(&world.options, &twice).is_err());
    assert!(restored(&world.options, &whole[..whole.len() - 1]).is_err(), "its end is missing");
}

/// A fault stays in its namespace, which keeps serving reads of its previous state and recovers from a backup.
#[test]
fn a_broken_namespace_is_only_read_and_the_others_go_on() {
    let mut world = World::new(Options::default());
    let [a, b] = ["a", "b"].map(|name| world.create(name));
    world.apply(vec![put_in(a, &["k"]), put_in(b, &["k"])]);
    let backup = gathered(|keep| world.all.image_of(a).unwrap().write_to(&|| Ok(()), keep));
    world.apply(vec![put_in(a, &["l"]), system(Command::LeaseGrant { id: 7, ttl_ms: 1000 }.within(a))]);
    let before = world.all.readers().of(a).unwrap().view().revision();
    world.all.update(a, |machine| machine.root.attached.insert(7, "nowhere".into()));
    let revoke = Command::LeaseRevoke { id: 7, reason: crate::model::DeleteReason::LeaseRevoked };
    let results =
        |outcomes: Vec<Outcome>| outcomes.into_iter().map(|outcome| outcome.result.is_ok()).collect::<Vec<_>>();
    let asked =
        vec![put_in(a, &["x"]), put_in(b, &["x"]), system(revoke.within(a)), put_in(0, &["x"]), put_in(a, &["y"])];
    assert_eq!(results(world.apply_to_all(asked)), [false, true, false, true, false]);
    assert_eq!(results(world.apply_to_all(vec![put_in(a, &["z"]), put_in(b, &["z"])])), [false, true]);
    let view = |world: &World| world.all.readers().of(a).unwrap().view();
    assert_eq!((view(&world).revision(), view(&world).is_stopped(), view(&world).stats().keys), (before, true, 2));
    let hash = world.all.state_hash();
    world.all = restored(&world.options, &blocks(&world.all)).unwrap();
    assert_eq!((world.all.state_hash(), view(&world).is_stopped()), (hash, true), "also after a restart");
    let loaded = Machines::restore_beside(&world.all.reader(), &world.options, backup.into_iter().map(Ok)).unwrap();
    let at = LogPosition { term: 1, node: 1, index: world.index + 1 };
    let batch = Batch { proposed_at_ms: world.now_ms, wall_ms: 0, proposals: Vec::new() };
    world.all.apply_restore(Some(a), loaded, at, &batch).unwrap();
    world.index += 1;
    assert_eq!((view(&world).is_stopped(), view(&world).stats().keys), (false, 1));
    assert_eq!(results(world.apply_to_all(vec![put_in(a, &["z"])])), [true]);
}

#[test]
fn from_level_4_on_a_namespace_starts_above_every_deleted_one() {
    fn create_and_write(world: &mut World) -> (NamespaceId, i64) {
        let create = NamespaceCommand::Create { name: "team".into(), limits: LIMITS, hosts: Vec::new() };
        world.apply_to_all(vec![system(Command::Namespace(create))]);
        let id = world.all.reader().view().namespace("team").unwrap();
        let write = super::support::txn(Vec::new(), vec![super::support::put("k", "v")], Vec::new());
        world.apply_to_all(vec![system(Command::Txn(write).within(id))]);
        (id, world.all.readers().of(id).unwrap().view().revision())
    }
    for (level, expected) in [(3, [2, 2, 2]), (4, [2, 4, 6])] {
        let mut world = World::new(Options::default());
        world.apply(vec![system(Command::RaiseFeatureLevel { level })]);
        let without_namespaces = world.backup();
        let (id, first) = create_and_write(&mut world);
        world.apply_to_all(vec![system(Command::Namespace(NamespaceCommand::Delete { id }))]);
        world.restart();
        let (_, after_delete) = create_and_write(&mut world);
        world.succeed(&without_namespaces);
        world.restart();
        assert_eq!([first, after_delete, create_and_write(&mut world).1], expected);
    }
}
