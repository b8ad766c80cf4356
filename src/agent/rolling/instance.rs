//! Carries out the planner's decisions for one instance: it reads versions, checks the program, holds the turn and stores
//! the record.
//!
//! Invariants: a program that serves is stopped only after its turn is stored, and for a version that was read during the
//! turn. An outcome is stored before the turn ends. A program that does not work waits for the store only briefly.

use super::planner::{Access, Plan, Planner};
use super::record::{Halt, View};
use super::registry::{build_mirror, fetch_view, is_outage, read_view};
use super::status::{State, Status};
use super::turn::Turn;
use super::{Fleet, Program, Setback, Source, Version, describe_revision};
use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::time::Duration;
use tenure_client::internal::mirror::Mirror;
use tenure_env::host_time;
use tenure_shell::client::Error;
use tenure_shell::exit::DONE;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

const PROBE_INTERVAL: Duration = Duration::from_millis(250);
const SETTLED_PROBE_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// How long a program that does not work, or a command that ends, waits for the store.
pub(super) const STORE_PATIENCE: Duration = Duration::from_secs(2);

/// What a plan asks for. The store is consulted whenever this changes.
#[derive(PartialEq)]
struct Intent {
    status: Status,
    has_turn: bool,
    wants_turn: Option<bool>,
    held_by: Option<Halt>,
    is_idle: bool,
}

/// The fleet's keys, as an instance follows them between two consultations of the store.
struct FleetMirror {
    mirror: Mirror,
    /// The revision of the record that this instance has replaced. The mirror is behind while it has that record.
    replaced_record: Option<i64>,
    /// When to consult the store again if the mirror cannot follow it, or if only the record needs a change. That change
    /// waits so that the instances do not all write at once, and so that one which confirms a change has outlived its pass.
    retry_at: Duration,
}

pub(super) struct Instance<'a, V> {
    fleet: &'a Fleet<'a>,
    planner: RefCell<Planner<V>>,
    /// The fleet as it was last read. If this instance has stored a record since, the view has that record.
    view: RefCell<View>,
    replan: Notify,
    wants_turn: watch::Sender<bool>,
    has_turn: watch::Sender<bool>,
    /// Whether the newest version was read during the present turn.
    is_turn_ready: Cell<bool>,
    /// The good revision that `read_replacement` has dealt with.
    replacement_revision: Cell<Option<i64>>,
    /// What was last said, so that it is said once.
    held_by: RefCell<Option<Halt>>,
    has_noted_wait: Cell<bool>,
    has_noted_refusal: Cell<bool>,
}

impl<'a, V: Clone + PartialEq> Instance<'a, V> {
    pub(super) fn new(fleet: &'a Fleet<'a>, planner: Planner<V>, view: View) -> Self {
        Self {
            fleet,
            planner: planner.into(),
            view: view.into(),
            replan: Notify::new(),
            wants_turn: watch::Sender::default(),
            has_turn: watch::Sender::default(),
            is_turn_ready: Cell::default(),
            replacement_revision: Cell::default(),
            held_by: RefCell::default(),
            has_noted_wait: Cell::default(),
            has_noted_refusal: Cell::default(),
        }
    }

    pub(super) async fn run(&self, source: &mut impl Source<V>, program: &mut impl Program<V>) -> Setback {
        let Fleet { client, registry, args, label, .. } = self.fleet;
        let mut turn = Turn::new(client, &registry.name().service, args, label);
        let work = async {
            // A program that is running must not be called current before the keys are known.
            if self.planner.borrow().has_settled() {
                program.supervise(self.read(source)).await?;
            }
            tokio::select! {
                ended = Box::pin(self.run_program(program)) => ended,
                never = Box::pin(self.follow_source(source)) => match never {},
            }
        };
        let Err(setback) = tokio::select! {
            ended = Box::pin(work) => ended,
            never = Box::pin(registry.keep_registered()) => match never {},
            never = Box::pin(turn.hold_while_wanted(&self.wants_turn, &self.has_turn)) => match never {},
        };
        self.planner.borrow_mut().on_stop(&self.view.borrow());
        if self.planner.borrow().plan_departure(&self.view.borrow()) != self.view.borrow().record
            || *self.has_turn.borrow()
        {
            timeout(STORE_PATIENCE, self.store_departure()).await.ok();
        }
        tokio::join!(turn.release(), registry.deregister());
        setback
    }

    async fn run_program(&self, program: &mut impl Program<V>) -> Result<Infallible, Setback> {
        loop {
            match self.take_next_step(program).await {
                Err(Setback::Failed { why, exit }) => {
                    if !self.planner.borrow_mut().on_exit(&why, exit.exit_code() == DONE, host_time()) {
                        return Err(Setback::Stopped(exit));
                    }
                    self.note_failure(&why);
                }
                step => step?,
            }
        }
    }

    async fn take_next_step(&self, program: &mut impl Program<V>) -> Result<(), Setback> {
        let next = async {
            tokio::select! {
                version = Box::pin(self.wait_for_start()) => Some(version),
                () = Box::pin(self.check_until_settled()) => None,
            }
        };
        if let Some(version) = program.supervise(next).await? {
            self.planner.borrow_mut().on_start(version.clone(), host_time());
            self.fleet.registry.publish(self.plan().status);
            program.start(&version.value).await?;
            self.planner.borrow_mut().on_started(host_time());
        } else {
            // A program that has recovered has nothing new to keep.
            if !self.planner.borrow().has_settled() {
                let version = self.planner.borrow().running_version().clone();
                program.keep(&version)?;
                if self.plan().status.state != State::Starting {
                    self.fleet.note(&format!("{} is in effect", describe_revision(version.change.revision)));
                }
            }
            self.planner.borrow_mut().on_settled();
        }
        Ok(())
    }

    fn note_failure(&self, why: &str) {
        let revision = describe_revision(self.planner.borrow().running_version().change.revision);
        let next = self.plan().start.map(|next| format!("; trying {}", describe_revision(next.change.revision)));
        self.fleet.note(&format!("{revision} does not work: {why}{}", next.unwrap_or_default()));
    }

    async fn read(&self, source: &mut impl Source<V>) {
        let newest = source.read().await;
        let mut planner = self.planner.borrow_mut();
        planner.set_newest(newest);
        planner.has_drifted = planner.has_settled() && !source.is_in_effect(&planner.running_version().value);
    }

    async fn follow_source(&self, source: &mut impl Source<V>) -> Infallible {
        let mut has_turn = self.has_turn.subscribe();
        loop {
            let is_in_turn = *has_turn.borrow_and_update();
            // A change may have been taken back just before the turn, and its event be still on the way.
            if is_in_turn {
                source.list_again();
            }
            self.read(source).await;
            if self.planner.borrow().has_unknown_version() {
                self.read_replacement(source).await;
            }
            self.is_turn_ready.set(is_in_turn);
            self.replan.notify_one();
            tokio::select! {
                () = source.wait_for_change() => {}
                _ = has_turn.changed() => self.is_turn_ready.set(false),
                // A restore ends the registration, so the next one must not say that the keys are as they were.
                () = self.fleet.registry.lost.notified() => {
                    source.list_again();
                    self.planner.borrow_mut().set_newest(None);
                    self.fleet.registry.publish(self.plan().status);
                }
            }
        }
    }

    /// Each good version is offered once, because it may fail on this host.
    async fn read_replacement(&self, source: &mut impl Source<V>) {
        let view = self.fleet.try_fetch_view(STORE_PATIENCE).await;
        let revision = view.find_good_revision(source.source_hash());
        if revision.is_none() || self.replacement_revision.replace(revision) == revision {
            return;
        }
        if let Some(good) = self.fleet.read_good_before(source, &view, None).await {
            self.planner.borrow_mut().set_replacement(good);
        }
    }

    /// Checks the program for as long as it runs. Without `--health`, running is enough.
    async fn check_until_settled(&self) {
        loop {
            let result = match &self.fleet.probe {
                Some(probe) => probe.run().await,
                None if self.planner.borrow().has_settled() => std::future::pending().await,
                None => Ok(()),
            };
            let (now, was_serving) = (host_time(), self.planner.borrow().is_serving());
            let failure = self.planner.borrow_mut().on_check(result, now);
            failure.inspect(|why| self.note_failure(why));
            // What to do with a program that does not work also depends on the time.
            if !was_serving || !self.planner.borrow().is_serving() {
                self.replan.notify_one();
            }
            let pause = match self.planner.borrow().time_to_settle(now) {
                Some(Duration::ZERO) => return,
                Some(left) => left.min(PROBE_INTERVAL),
                None if self.planner.borrow().has_settled() => SETTLED_PROBE_INTERVAL,
                None => PROBE_INTERVAL,
            };
            sleep(pause).await;
        }
    }

    fn may_use_turn(&self) -> bool {
        *self.has_turn.borrow() && *self.wants_turn.borrow() && self.is_turn_ready.get()
    }

    fn plan(&self) -> Plan<V> {
        let access = if self.may_use_turn() { Access::FirstInQueue } else { Access::Connected };
        self.planner.borrow().plan(&self.view.borrow(), access, host_time())
    }

    /// Keeps the status and the record current, until the program is to get a version.
    async fn wait_for_start(&self) -> Version<V> {
        let Fleet { client, registry, .. } = self.fleet;
        let mirror = build_mirror(client, &registry.name().service);
        let mut followed = FleetMirror { mirror, replaced_record: None, retry_at: Duration::ZERO };
        let (mut answered, mut last_stored) = (registry.answered.subscribe(), None);
        loop {
            let plan = self.plan();
            let is_write_due = host_time() >= followed.retry_at && plan.record != self.view.borrow().record;
            let (wants_start, intent) = (plan.start.is_some(), self.to_intent(plan));
            if wants_start || is_write_due || last_stored.as_ref() != Some(&intent) {
                if let Some(version) = self.plan_with_store(&mut followed).await {
                    return version;
                }
                // A turn that has come meanwhile has not been dealt with.
                last_stored = Some(Intent { has_turn: intent.has_turn, ..self.to_intent(self.plan()) });
            }
            let needs_write = self.plan().record != self.view.borrow().record;
            let until_retry = followed.retry_at.saturating_sub(host_time());
            answered.mark_unchanged();
            let is_idle = last_stored.as_ref().is_some_and(|stored| stored.is_idle) && followed.mirror.is_current();
            tokio::select! {
                () = self.replan.notified() => {}
                () = sleep(until_retry), if needs_write => {}
                // The store may have been replaced, or have lost this instance's registration.
                _ = answered.changed() => last_stored = None,
                is_followed = self.wait_for_fleet(&mut followed), if !is_idle => {
                    last_stored.take_if(|_| !is_followed);
                }
            }
        }
    }

    fn to_intent(&self, Plan { status, wants_turn, held_by, is_idle, .. }: Plan<V>) -> Intent {
        Intent { status, has_turn: self.may_use_turn(), wants_turn, held_by, is_idle }
    }

    /// Takes the fleet's next change. Returns false if the store must be consulted instead.
    async fn wait_for_fleet(&self, FleetMirror { mirror, replaced_record, retry_at }: &mut FleetMirror) -> bool {
        if mirror.is_current() {
            mirror.wait_for_change(Duration::ZERO).await;
            // After a reconnect or a backlog, the mirror asks for a new listing.
            if !mirror.is_current() {
                *retry_at = (host_time() + RETRY_DELAY).min(*retry_at);
            }
        }
        if !mirror.is_current() {
            sleep(retry_at.saturating_sub(host_time())).await;
            return false;
        }
        let Ok((view, revision)) = read_view(mirror).await else { return false };
        if Some(revision) != *replaced_record {
            self.planner.borrow_mut().on_fetched(&view);
            self.planner.borrow_mut().on_saved(&view, 0);
            self.view.replace(view);
        }
        self.view.borrow().is_registered(self.fleet.registry.process)
    }

    async fn plan_with_store(&self, followed: &mut FleetMirror) -> Option<Version<V>> {
        let patience = if self.planner.borrow().is_serving() { self.fleet.args.ttl } else { STORE_PATIENCE };
        let Ok(Ok(Plan { start, wants_turn, held_by, .. })) = timeout(patience, self.store_plan(followed)).await else {
            // The reader of the keys reports an outage.
            followed.mirror.list_again();
            followed.retry_at = host_time() + RETRY_DELAY;
            return self.planner.borrow().plan(&self.view.borrow(), Access::StoreIsDown, host_time()).start;
        };
        if let Some(wanted) = wants_turn {
            self.wants_turn.send_if_modified(|wants| std::mem::replace(wants, wanted) != wanted);
        }

        let waits_for_others = start.is_none() && wants_turn == Some(true) && self.may_use_turn();
        if !self.has_noted_wait.replace(waits_for_others) && waits_for_others {
            self.fleet.note("waiting with the change until more of the other instances are healthy");
        }
        if self.held_by.replace(held_by.clone()) != held_by
            && let Some(Halt { instance, candidate, why, .. }) = held_by
        {
            let revision = describe_revision(candidate.change.revision);
            self.fleet.note(&format!("not taking {revision}, because it failed on {instance}: {why}"));
        }
        followed.retry_at =
            host_time().saturating_add(if waits_for_others { RETRY_DELAY } else { self.fleet.args.ttl });
        start
    }

    /// Returns a plan whose status and record are stored, as far as this instance may store them.
    async fn store_plan(
        &self,
        FleetMirror { mirror, replaced_record, .. }: &mut FleetMirror,
    ) -> Result<Plan<V>, Error> {
        let registry = &self.fleet.registry;
        loop {
            // An attempt without its registration would count as vanished.
            let status = self.plan().status;
            registry.publish(status.clone());
            registry.wait_until_published().await;
            self.planner.borrow_mut().name = registry.name().instance;
            // A decision must see all that was written before it, which a watch does not promise.
            mirror.list_again();
            let fetched = self.ignore_refusal(read_view(mirror).await)?;
            let has_rights = fetched.is_some() && !registry.is_refused.get();
            let (view, revision) = fetched.unwrap_or_default();
            if has_rights && !view.is_registered(registry.process) {
                registry.publish_again();
                sleep(RETRY_DELAY).await;
                continue;
            }
            let stored = view.record.clone();
            self.planner.borrow_mut().on_fetched(&view);
            self.view.replace(view);

            let plan = self.plan();
            let is_stored = match has_rights {
                true if plan.record == stored => Some(true),
                true => self.ignore_refusal(registry.store_record(&plan.record, revision).await)?,
                false => None,
            };
            if is_stored == Some(false) {
                continue;
            }
            *replaced_record = (plan.record != stored).then_some(revision);
            // An instance whose writes are refused has nothing to follow, and retries now and then.
            if is_stored.is_none() {
                mirror.list_again();
            }
            // Without a registration, its own turn would look as if it had vanished.
            if has_rights {
                self.view.borrow_mut().record.clone_from(&plan.record);
            }
            // Results that the store has refused must go on counting here.
            self.planner.borrow_mut().on_saved(&self.view.borrow(), is_stored.map_or(0, |_| plan.result_count));
            // The program, the keys or the turn may have changed meanwhile.
            let latest = self.plan();
            if latest.status == status && latest.start == plan.start {
                return Ok(plan);
            }
        }
    }

    /// Without the rights for the record, or in a full store, instances still take turns and fall back.
    fn ignore_refusal<T>(&self, result: Result<T, Error>) -> Result<Option<T>, Error> {
        match result {
            Err(error) if !is_outage(&error) => {
                if !self.has_noted_refusal.replace(true) {
                    self.fleet.note(&format!("cannot use the rollout's record, so a bad change may spread: {error}"));
                }
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    async fn store_departure(&self) -> Result<(), Error> {
        let Fleet { client, registry, .. } = self.fleet;
        loop {
            let (view, revision) = fetch_view(client, &registry.name().service).await?;
            self.planner.borrow_mut().on_fetched(&view);
            let record = self.planner.borrow().plan_departure(&view);
            if record == view.record || registry.store_record(&record, revision).await? {
                return Ok(());
            }
        }
    }
}
