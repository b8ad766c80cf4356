//! Drives a state with the updates of a watch, and checks what a reader would deliver.

use super::requests::choose_watched;
use super::{Contents, Emptiness, Need, State, Target};
use crate::internal::follow::Position;
use crate::internal::http::{WatchEvent, WatchUpdate};
use serde_json::json;

struct Fixture {
    state: State,
    needs: Vec<(Target, Need)>,
    position: Position,
}

impl Fixture {
    /// A name that ends in a slash is a prefix. Before it, `!` needs keys, `?` may be empty, and `-` is an item.
    fn new(targets: &str) -> Self {
        let parse = |word: &str| {
            let name = word.trim_start_matches(['!', '?', '-']);
            let need = match &word[..1] {
                "!" => Need::KnownPrefix,
                "?" => Need::Nothing,
                "-" => Need::Item,
                _ => Need::Prefix,
            };
            (if name.ends_with('/') { Target::from_prefix(name) } else { Target::Key(name.into()) }, need)
        };
        let (mut state, needs) = (State::new(Contents::Values, true), Vec::from_iter(targets.split(' ').map(parse)));
        needs.iter().for_each(|(target, _)| state.add_target(target.clone()));
        Self { state, needs, position: Position { revision: 100, store: Some("first".into()) } }
    }

    fn send(&mut self, key: &str, is_put: bool, initial: bool) -> Vec<Vec<u8>> {
        let (line, revision) = (json!({ "key": key, "value": "h:1" }).to_string().into(), self.position.revision);
        let event = WatchEvent { line, is_put, revision, key: key.into(), initial, ..WatchEvent::default() };
        self.state.apply_at(&WatchUpdate::Events(vec![event]), (!initial).then(|| self.position.clone()))
    }

    /// Runs steps such as `list a/x b/y`, `put a/x`, `del a/x`, `store NAME`, `back` and `restart`. Returns the keys that
    /// the last one has dropped without an event.
    fn run(&mut self, steps: &str) -> String {
        let mut gone = Vec::new();
        for step in steps.split("; ") {
            self.position.revision += 1;
            match Vec::from_iter(step.split(' '))[..] {
                ["list", ref keys @ ..] => {
                    keys.iter().for_each(|key| drop(self.send(key, true, true)));
                    gone = self.state.apply_at(&WatchUpdate::Synced(0), Some(self.position.clone()));
                }
                [verb @ ("put" | "del"), key] => gone = self.send(key, verb == "put", false),
                ["store", name] => self.position.store = Some(name.into()),
                ["back"] => self.position.revision -= 50,
                ["later"] => self.position.revision += 1000,
                ["restart"] => {
                    let saved = serde_json::to_string(&self.state.to_provenance()).unwrap();
                    let entries: Vec<_> = self.state.list_all().map(|(_, entry)| entry.clone()).collect();
                    self.state = State::new(Contents::Values, true);
                    self.needs.iter().for_each(|(target, _)| self.state.add_target(target.clone()));
                    self.state.load(&serde_json::from_str(&saved).unwrap(), entries);
                }
                _ => panic!("{step}"),
            }
        }
        String::from_utf8(gone.join(&b' ')).unwrap()
    }

    /// Returns the keys that the reader gets, or why it gets none.
    fn deliver(&self) -> String {
        match self.state.check_emptiness(self.needs.iter().map(|(target, need)| (target, *need))) {
            Ok(()) => String::from_utf8(Vec::from_iter(self.state.list_all().map(|(key, _)| key)).join(&b' ')).unwrap(),
            Err(Emptiness::NeverHadKeys(_)) => "never had keys".to_owned(),
            Err(Emptiness::AllEmpty(_)) => "all empty".to_owned(),
            Err(Emptiness::OtherStore(_)) => "other store".to_owned(),
        }
    }
}

#[test]
fn only_the_same_store_at_a_later_revision_empties_a_prefix() {
    for (targets, steps, expected) in [
        ("!a/ !b/", "list a/x", "never had keys"),
        ("!a/ b/", "list a/x", "a/x"),
        ("!a/ !b/", "list a/x b/y; del b/y", "a/x"),
        ("!a/ !b/", "list a/x b/y; list a/x", "a/x"),
        ("!a/ !b/", "list a/x b/y; restart; list a/x", "a/x"),
        ("!a/ !b/", "list a/x b/y; del b/y; del a/x", "all empty"),
        ("!a/ ?b/", "list a/x; del a/x", "all empty"),
        ("?a/", "list a/x; store second; list", ""),
        ("!a/ !b/", "list a/x b/y; store second; list a/x", "other store"),
        ("!a/ !b/", "list a/x b/y; restart; store second; list a/x", "other store"),
        ("!a/ !b/", "list a/x b/y; back; list a/x; later; list a/x", "other store"),
        ("!a/ !b/", "list a/x b/y; store second; list a/x; put b/z; del b/z", "a/x"),
        ("!a/ !b/", "list a/x b/y; store second; list; store first; list a/x", "a/x"),
        ("!a/ !b/", "list a/x b/y; del b/y; restart; store second; list a/x", "a/x"),
        ("-k", "list", "never had keys"),
        ("-k", "list k; del k", ""),
        ("-k -l", "list k l; store second; list l", "l"),
        ("-k -l", "list k l; del k; store second; list", "other store"),
        ("-k a/", "list a/x k; del k; del a/x", "all empty"),
        ("-k a/", "list a/x k; del a/x; del k", ""),
    ] {
        let mut fixture = Fixture::new(targets);
        fixture.run(steps);
        assert_eq!(fixture.deliver(), expected, "{targets}: {steps}");
    }
}

#[test]
fn service_that_another_store_lacks_keeps_its_instances_until_one_registers() {
    let all = "services/a/1 services/a/2 services/b/1";
    for (steps, gone, left) in [
        ("list services/b/1", "services/a/1 services/a/2", "services/b/1"),
        ("store second; list", "", all),
        ("back; list; later; list", "", all),
        ("store second; list; restart; list", "", all),
        ("back; list; restart; later; list", "", all),
        ("store second; list services/b/2", "services/b/1", "services/a/1 services/a/2 services/b/2"),
        ("store second; list; put services/a/2", "services/a/1", "services/a/2 services/b/1"),
        ("store second; list; put services/a/3; del services/a/3", "", "services/b/1"),
        ("store second; list; put services/a/@rollout; del services/a/@rollout", "", all),
        ("store second; list; store first; list", all, ""),
    ] {
        let mut fixture = Fixture::new("-services/");
        fixture.run(&format!("list {all}"));
        assert_eq!((fixture.run(steps).as_str(), fixture.deliver().as_str()), (gone, left), "{steps}");
    }
    let mut fixture = Fixture::new("-services/");
    assert_eq!(fixture.run(&format!("list {all}; store second; list; put _tenure/maintenance/a/1")), "services/a/1");
    assert_eq!(fixture.run("list _tenure/failing/b/1"), "_tenure/maintenance/a/1 services/b/1");
    assert_eq!(Vec::from_iter(fixture.state.list_vanished()), ["a"]);
}

#[test]
fn last_change_outlasts_a_compaction_but_not_a_restore() {
    let (mut fixture, target) = (Fixture::new("a/"), Target::from_prefix("a/"));
    fixture.run("list a/x a/y; del a/y");
    let relist = |state: &mut State, mod_revision| {
        let entry = crate::internal::http::Entry { mod_revision, ..Default::default() };
        state.replace(&target, [(b"a/x".to_vec(), entry.into())].into());
        state.find_last_change(&target)
    };
    assert_eq!(relist(&mut fixture.state, 101), Some(102));
    assert_eq!(relist(&mut fixture.state, 7), Some(7));
}

#[test]
fn too_many_targets_are_watched_through_their_common_prefix() {
    let choose = |count: usize| {
        let keys = (0..count).map(|number| Target::Key(format!("app/{number}").into()));
        let targets: Vec<_> = [Target::from_prefix("_tenure/failing/web/")].into_iter().chain(keys).collect();
        choose_watched(targets.iter())
    };
    assert_eq!(choose(63).len(), 64);
    assert_eq!(choose(64), ["app/", "_tenure/failing/web/"].map(Target::from_prefix));
}
