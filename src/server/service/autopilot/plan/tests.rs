//! Runs the decision against a model of the cluster, in which every step takes effect at once.

use super::*;
use crate::autopilot::facts::{GroupFacts, MemberFacts};
use proptest::prelude::*;
use tenure_model::group::autopilot::AutopilotSettings;

fn add_member(facts: &mut ClusterFacts, zone: &str) -> u64 {
    let id = facts.members.last_key_value().map_or(1, |(id, _)| id + 1);
    let (name, zone, health) = (format!("n{id}"), zone.to_owned(), MemberHealth::Stable);
    let member = MemberFacts { name, zone, health, has_room: true, is_voter: id == 1, ..MemberFacts::default() };
    facts.members.insert(id, member);
    id
}

fn build_settled_cluster(members: usize, groups: u64) -> ClusterFacts {
    let settings = AutopilotSettings { groups, ..AutopilotSettings::default() };
    let mut facts = ClusterFacts { settings, leader: 1, next_group: 1, ..ClusterFacts::default() };
    (0..members).for_each(|_| _ = add_member(&mut facts, ""));
    settle(&mut facts);
    facts
}

fn member(facts: &mut ClusterFacts, id: u64) -> &mut MemberFacts {
    facts.members.get_mut(&id).unwrap()
}

fn place_group(facts: &mut ClusterFacts, id: GroupId, members: BTreeSet<u64>) {
    let group = facts.groups.entry(id).or_insert(GroupFacts { is_managed: true, ..GroupFacts::default() });
    (group.replicas, group.voters, group.members) = (members.clone(), members.clone(), members);
    (group.is_formed, group.is_settled) = (true, true);
}

fn elect_leaders(facts: &mut ClusterFacts) {
    let up = facts.select_members(|member| member.health.is_responding());
    for group in facts.groups.values_mut() {
        let able: Vec<u64> = group.voters.intersection(&up).copied().collect();
        let leader = group.leader.filter(|leader| able.contains(leader)).or(able.first().copied());
        group.leader = leader.filter(|_| able.len() > group.voters.len() / 2);
    }
}

/// Takes steps until there is none, and returns them.
fn settle(facts: &mut ClusterFacts) -> Vec<Action> {
    let mut actions = Vec::new();
    loop {
        elect_leaders(facts);
        let Some(Step { action, .. }) = plan_next_step(facts).next else { return actions };
        match action.clone() {
            Action::SetVoters(voters) => {
                facts.members.iter_mut().for_each(|(id, member)| member.is_voter = voters.contains(id))
            }
            Action::RemoveMember(id) => drop(facts.members.remove(&id)),
            Action::ChangeGroup(GroupChange::Add { members }) => {
                place_group(facts, facts.next_group, members);
                facts.next_group += 1;
            }
            Action::ChangeGroup(GroupChange::Place { group, members }) => place_group(facts, group, members),
            Action::ChangeGroup(GroupChange::Remove { group }) => drop(facts.groups.remove(&group)),
            Action::MoveLeader { group: 0, to } => facts.leader = to,
            Action::MoveLeader { group, to } => facts.groups.get_mut(&group).unwrap().leader = Some(to),
        }
        actions.push(action);
        assert!(actions.len() < 1_000, "it does not settle: {:?}", &actions[990..]);
    }
}

fn count_moves(actions: &[Action]) -> usize {
    actions.iter().filter(|action| matches!(action, Action::ChangeGroup(GroupChange::Place { .. }))).count()
}

fn list_shares(facts: &ClusterFacts) -> Vec<usize> {
    facts.members.keys().map(|member| facts.list_groups_on(*member).count()).collect()
}

fn count_voters(facts: &ClusterFacts) -> usize {
    facts.select_members(|member| member.is_voter).len()
}

fn needs_operator(facts: &ClusterFacts) -> bool {
    plan_next_step(facts).waits.iter().any(|wait| wait.needs_operator)
}

#[test]
fn voters_grow_to_odd_numbers_only() {
    assert_eq!([1, 2, 3, 4, 5, 7].map(|members| count_voters(&build_settled_cluster(members, 0))), [1, 1, 3, 3, 5, 5]);
}

#[test]
fn new_members_get_nothing_until_all_of_them_are_stable() {
    let mut facts = build_settled_cluster(3, 6);
    let [_, _, last] = [(); 3].map(|()| add_member(&mut facts, ""));
    member(&mut facts, last).health = MemberHealth::Starting;
    assert_eq!(count_moves(&settle(&mut facts)), 0);
    assert!(!facts.holds_anything(last));
    member(&mut facts, last).health = MemberHealth::Stable;
    assert_eq!((count_moves(&settle(&mut facts)), list_shares(&facts)), (9, vec![3; 6]));
}

#[test]
fn member_is_replaced_only_once_it_is_dead() {
    let mut facts = build_settled_cluster(6, 6);
    member(&mut facts, 2).health = MemberHealth::Down;
    assert_eq!(count_moves(&settle(&mut facts)), 0);
    member(&mut facts, 2).health = MemberHealth::Dead;
    assert_eq!((count_moves(&settle(&mut facts)), count_voters(&facts)), (3, 5));
    assert!(!facts.holds_anything(2) && facts.members.contains_key(&2) && !needs_operator(&facts));
}

#[test]
fn dead_member_of_three_keeps_everything_until_another_joins() {
    let mut facts = build_settled_cluster(3, 6);
    member(&mut facts, 3).health = MemberHealth::Dead;
    assert_eq!((count_moves(&settle(&mut facts)), count_voters(&facts), needs_operator(&facts)), (0, 3, true));
    add_member(&mut facts, "");
    settle(&mut facts);
    assert_eq!((list_shares(&facts), needs_operator(&facts)), (vec![6, 6, 0, 6], false));
}

#[test]
fn many_failures_wait_for_an_operator() {
    let mut facts = build_settled_cluster(6, 6);
    [5, 6].into_iter().for_each(|id| member(&mut facts, id).health = MemberHealth::Dead);
    assert!(settle(&mut facts).is_empty() && needs_operator(&facts));
    member(&mut facts, 6).departure = Some(Departure::Draining);
    assert!(!settle(&mut facts).is_empty());
}

#[test]
fn nothing_happens_during_an_upgrade_or_while_the_majority_is_in_doubt() {
    let mut facts = build_settled_cluster(3, 0);
    facts.settings.groups = 1;
    let mut upgrading = facts.clone();
    member(&mut upgrading, 1).version = Some("0.4.0".to_owned());
    member(&mut upgrading, 2).version = Some("0.5.0".to_owned());
    assert!(plan_next_step(&upgrading).waits[0].text.contains("upgrade") && settle(&mut upgrading).is_empty());
    [2, 3].into_iter().for_each(|id| member(&mut facts, id).health = MemberHealth::Unready);
    assert!(plan_next_step(&facts).waits[0].text.contains("majority") && settle(&mut facts).is_empty());
}

#[test]
fn wiped_member_gets_its_old_place_even_in_a_group_on_named_members() {
    let mut facts = build_settled_cluster(6, 6);
    let held: Vec<GroupId> = facts.list_groups_on(2).collect();
    facts.groups.get_mut(&held[0]).unwrap().is_managed = false;
    facts.settings.groups = 5;
    let (new, old) = (add_member(&mut facts, ""), member(&mut facts, 2));
    (old.name, old.health, old.departure) =
        ("n2-lost".into(), MemberHealth::Down, Some(Departure::Replaced { name: "n2".into() }));
    let successor = member(&mut facts, new);
    (successor.name, successor.health) = ("n2".to_owned(), MemberHealth::Starting);
    settle(&mut facts);
    assert_eq!(facts.list_groups_on(new).collect::<Vec<_>>(), held);
    assert!(facts.members[&new].is_voter && !facts.members.contains_key(&2));
    assert_eq!(facts.list_groups_led_by(new).count(), 0, "it has only just started");
}

#[test]
fn wiped_member_that_is_full_leaves_its_old_replicas_to_others() {
    let mut facts = build_settled_cluster(6, 2);
    let old = *facts.groups.values().next().unwrap().members.last().unwrap();
    let (name, new) = (facts.name_of(old), add_member(&mut facts, ""));
    member(&mut facts, new).name.clone_from(&name);
    for id in 100..108 {
        place_group(&mut facts, id, [new].into());
        facts.groups.get_mut(&id).unwrap().is_managed = false;
    }
    let lost = member(&mut facts, old);
    (lost.name, lost.health, lost.departure) = ("lost".into(), MemberHealth::Down, Some(Departure::Replaced { name }));
    settle(&mut facts);
    assert_eq!((facts.list_groups_on(new).count(), facts.members.contains_key(&old)), (8, false));
}

#[test]
fn group_on_named_members_stays_where_it_is() {
    let mut facts = build_settled_cluster(4, 0);
    place_group(&mut facts, 9, [2, 3, 4].into());
    facts.groups.get_mut(&9).unwrap().is_managed = false;
    member(&mut facts, 4).departure = Some(Departure::Draining);
    assert_eq!((count_moves(&settle(&mut facts)), needs_operator(&facts)), (0, true));
}

#[test]
fn drains_shrink_a_cluster_down_to_one_member() {
    let mut facts = build_settled_cluster(5, 6);
    for (drained, left) in [([1, 2], 3), ([3, 5], 1)] {
        drained.into_iter().for_each(|id| member(&mut facts, id).departure = Some(Departure::Leaving));
        settle(&mut facts);
        assert!(drained.iter().all(|id| !facts.holds_anything(*id) && facts.members.contains_key(id)));
        drained.into_iter().for_each(|id| member(&mut facts, id).health = MemberHealth::Down);
        settle(&mut facts);
        assert_eq!((list_shares(&facts), count_voters(&facts)), (vec![6; left], left));
    }
}

#[test]
fn single_replicas_stay_with_the_only_voter_until_there_are_three_members() {
    let mut facts = build_settled_cluster(1, 4);
    add_member(&mut facts, "");
    facts.settings.groups = 6;
    assert_eq!((count_moves(&settle(&mut facts)), list_shares(&facts)), (0, vec![6, 0]));
    let mut drained = facts.clone();
    member(&mut drained, 1).departure = Some(Departure::Draining);
    assert!(!needs_operator(&drained) && !settle(&mut drained).is_empty());
    assert_eq!((list_shares(&drained), count_voters(&drained)), (vec![0, 6], 1));
    add_member(&mut facts, "");
    settle(&mut facts);
    assert_eq!(list_shares(&facts), [6; 3]);
}

#[test]
fn only_empty_groups_are_removed() {
    let mut facts = build_settled_cluster(3, 4);
    facts.groups.get_mut(&4).unwrap().is_in_use = true;
    facts.settings.groups = 0;
    settle(&mut facts);
    assert_eq!(facts.groups.into_keys().collect::<Vec<_>>(), [4]);
}

#[test]
fn running_copy_holds_up_the_next_one() {
    let mut facts = build_settled_cluster(3, 6);
    add_member(&mut facts, "");
    let group = facts.groups.get_mut(&1).unwrap();
    (group.members, group.is_settled) = ([1, 2, 4].into(), false);
    assert_eq!(plan_next_step(&facts).next, None);
}

#[test]
fn group_that_grows_gets_another_member_if_one_of_its_newcomers_dies() {
    let mut facts = build_settled_cluster(5, 1);
    member(&mut facts, 3).health = MemberHealth::Dead;
    let group = facts.groups.get_mut(&1).unwrap();
    (group.members, group.voters, group.is_settled) = ([1, 2, 3].into(), [1].into(), false);
    settle(&mut facts);
    assert!(!facts.groups[&1].is_on(3));
}

#[test]
fn stalled_copy_raises_the_alarm_and_holds_up_no_repair() {
    let mut facts = build_settled_cluster(3, 2);
    add_member(&mut facts, "");
    add_member(&mut facts, "");
    let group = facts.groups.get_mut(&1).unwrap();
    (group.members, group.is_settled, group.cut_off) = ([1, 3, 4].into(), false, [4].into());
    assert_eq!((count_moves(&settle(&mut facts)), needs_operator(&facts)), (0, true));
    member(&mut facts, 3).health = MemberHealth::Dead;
    settle(&mut facts);
    assert!(!facts.groups[&2].is_on(3));
}

#[test]
fn drain_does_not_shrink_groups_because_the_new_member_is_dead() {
    let mut facts = build_settled_cluster(3, 2);
    let new = add_member(&mut facts, "");
    member(&mut facts, new).health = MemberHealth::Dead;
    (member(&mut facts, 3).departure, facts.settings.groups) = (Some(Departure::Draining), 3);
    settle(&mut facts);
    assert!(facts.groups.values().all(|group| group.members.len() == 3) && needs_operator(&facts));
}

#[test]
fn drain_without_force_shrinks_nothing_after_another_member_is_removed() {
    let mut facts = build_settled_cluster(3, 2);
    let drained = member(&mut facts, 3);
    (drained.departure, drained.is_drain_guarded) = (Some(Departure::Draining), true);
    settle(&mut facts);
    assert_eq!((list_shares(&facts), count_voters(&facts), needs_operator(&facts)), (vec![2; 3], 3, true));
}

#[test]
fn leaders_are_not_spread_to_the_ends_of_a_broken_link() {
    let mut facts = build_settled_cluster(3, 6);
    facts.groups.values_mut().for_each(|group| group.leader = Some(2));
    member(&mut facts, 1).broken_links = [3].into();
    assert!(settle(&mut facts).is_empty() && plan_next_step(&facts).waits[0].text.contains("n1, n3"));
    member(&mut facts, 3).health = MemberHealth::Down;
    assert!(!settle(&mut facts).is_empty());
}

#[test]
fn replicas_and_votes_leave_a_crowded_zone() {
    let mut facts = build_settled_cluster(3, 6);
    facts.settings.voters = 3;
    facts.members.values_mut().for_each(|member| member.zone = "a".to_owned());
    let others = ["b", "c"].map(|zone| add_member(&mut facts, zone));
    settle(&mut facts);
    assert_eq!(list_shares(&facts), [2, 2, 2, 6, 6]);
    assert!(others.iter().all(|id| facts.members[id].is_voter) && count_voters(&facts) == 3);
}

proptest! {
    #[test]
    #[ignore = "heavy: `.ci/run test-heavy` runs it"]
    fn growth_moves_only_what_the_new_members_get(before in 3..10_usize, added in 1..8_usize, groups in 1..=8_u64) {
        let mut facts = build_settled_cluster(before, groups);
        (0..added).for_each(|_| _ = add_member(&mut facts, ""));
        let (moves, shares) = (count_moves(&settle(&mut facts)), list_shares(&facts));
        prop_assert!(shares.iter().max().unwrap() - shares.iter().min().unwrap() <= 1, "{shares:?}");
        prop_assert_eq!(moves, shares[before..].iter().sum::<usize>());
    }

    #[test]
    #[ignore = "heavy: `.ci/run test-heavy` runs it"]
    fn any_cluster_settles_without_shrinking_a_group(
        members in prop::collection::vec((0..4_usize, 0..8_u8), 3..12),
        groups in 0..12_u64,
    ) {
        let mut facts = build_settled_cluster(members.len(), groups);
        for (id, (zone, fate)) in (1..).zip(members) {
            let member = member(&mut facts, id);
            ["", "a", "b", "c"][zone].clone_into(&mut member.zone);
            let unwell = [MemberHealth::Dead, MemberHealth::Down, MemberHealth::Unready, MemberHealth::Starting];
            member.health = unwell.get(usize::from(fate)).copied().filter(|_| id > 1).unwrap_or(MemberHealth::Stable);
        }
        facts.groups.values_mut().for_each(|group| group.is_in_use = true);
        let before = facts.clone();
        settle(&mut facts);
        prop_assert!(count_voters(&facts) >= 3);
        for (id, old) in &before.groups {
            let new = &facts.groups[id].members;
            prop_assert_eq!(new.len(), 3);
            prop_assert!(new.difference(&old.members).all(|member| facts.health_of(*member) == MemberHealth::Stable));
        }
    }
}
