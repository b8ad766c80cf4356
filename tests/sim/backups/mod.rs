//! A run with continuous backups: three members, two groups and a simulated bucket.
//!
//! After the faults, those of the bucket and of the settings stay, and the newest write must be restorable or the alarm
//! must be on. Then everything heals, and the newest write must be restorable without an alarm. Last, moments that a status
//! called restorable are restored and compared with the oracle.

mod bucket;
mod checks;
pub(crate) mod clocks;
pub(crate) mod costs;
mod faults;
mod oracle;

use crate::client::{Client, put_op, single_op_txn};
use crate::host::CLUSTER_ID;
use crate::net::{CallOutcome, MemberHandles};
use crate::rng::Rng;
use crate::swarm::RunParameters;
use crate::world::{Report, World};
use age::secrecy::ExposeSecret;
use bucket::SimBucket;
use bytes::Bytes;
use oracle::History;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tempfile::TempDir;
use tenure_backup::{Place, Retention};
use tenure_model::backup_periods::Restorable;
use tenure_model::{Caller, Failure, LeaseChoice};
use tenure_node::start::backup_tasks::BackupTarget;
use tenure_raft::MemberId;
use tenure_service::{Context, Service};

const MEMBERS: [MemberId; 3] = [1, 2, 3];
const NAMESPACES: [&str; 3] = ["default", "a", "b"];
const TIMEOUT: Duration = Duration::from_secs(3);
/// How soon the alarm is promised.
const ALARM_TIMEOUT_US: u64 = 30_000_000;
/// This covers a request that still stalls, and the longest pause between two attempts at an image.
const HEALING_TIMEOUT_US: u64 = 100_000_000;
const POLL_INTERVAL_US: u64 = 1_000_000;

/// How a member's backup settings fall short of the cluster's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shortfall {
    NoLocation,
    NoKey,
}

/// The bucket, and the settings with which members start.
#[derive(Debug)]
pub(crate) struct BackupSetup {
    bucket: SimBucket,
    dir: TempDir,
    key_file: Option<PathBuf>,
    retention: Retention,
    shortfalls: Mutex<BTreeMap<MemberId, Shortfall>>,
}

impl BackupSetup {
    fn new(rng: &mut Rng) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let key_file = rng.percent_chance(25).then(|| dir.path().join("key"));
        if let Some(file) = &key_file {
            #[expect(deprecated, reason = "backups take X25519 keys")]
            std::fs::write(file, age::x25519::Identity::generate().to_string().expose_secret()).unwrap();
        }
        let [age, image_every] = [(); 2].map(|()| Duration::from_secs(if rng.percent_chance(30) { 5 } else { 3_600 }));
        let retention = Retention { age, images: 2, image_every };
        Self { bucket: SimBucket::new(rng.fork()), dir, key_file, retention, shortfalls: Mutex::default() }
    }

    pub(crate) fn build_target(&self, member: MemberId, generation: u64) -> Option<BackupTarget> {
        let shortfall = self.shortfalls.lock().get(&member).copied();
        (shortfall != Some(Shortfall::NoLocation)).then(|| BackupTarget {
            place: self.bucket.place(),
            key_file: self.key_file.clone().filter(|_| shortfall.is_none()),
            retention: self.retention,
            retention_flags: Vec::new(),
            cluster_id: CLUSTER_ID,
            data_dir: self.dir.path().join(format!("{member}-{generation}")),
        })
    }
}

struct Run {
    world: World,
    rng: Rng,
    setup: Arc<BackupSetup>,
    /// The last one is the present. Each of the others ended when the disks were rolled back.
    histories: Vec<History>,
    claims: Vec<Claim>,
}

/// The restorable periods that a status has listed, and a copy of the bucket from that time.
struct Claim {
    place: Place,
    statuses: Vec<Restorable>,
}

pub(crate) fn run_seed(seed: u64) -> Report {
    let mut run = Run::start(seed);
    let since_ms = run.newest_log_time();
    let faults = run.inject_faults();
    run.world.heal();
    run.world.is_stopping.store(true, Ordering::Relaxed);
    run.wait_for("healing: the clients end", HEALING_TIMEOUT_US, |run| run.world.have_clients_ended());
    run.wait_for("healing: all is applied, and no restore is open", HEALING_TIMEOUT_US, |run| run.has_settled());
    // A member finds a lost object only by listing the bucket, and cannot while those requests stall.
    let alarm_timeout_us = if run.setup.bucket.may_hide_a_loss() { HEALING_TIMEOUT_US } else { ALARM_TIMEOUT_US };
    run.wait_for("alarm: the newest write is neither restorable nor reported", alarm_timeout_us, |run| {
        run.is_newest_write_restorable() || run.is_alarm_on()
    });
    run.record_status();
    run.repair_backups();
    run.wait_for("healing: the backup catches up", HEALING_TIMEOUT_US, |run| {
        !run.is_alarm_on() && run.is_newest_write_restorable()
    });
    run.record_status_of_member();
    let checked = if run.world.has_violations() { Ok(0) } else { run.check_restores(since_ms) };
    run.world.forget_history();
    let mut report = run.world.finish(seed, faults);
    report.revisions =
        NAMESPACES.iter().map(|name| run.histories.last().unwrap().newest(name).1.0.cast_unsigned()).sum();
    match checked {
        Ok(count) => report.states = count,
        Err(violation) => report.violations.push(violation),
    }
    report
}

impl Run {
    fn start(seed: u64) -> Self {
        let mut rng = Rng::new(!seed);
        Self::start_with(seed, BackupSetup::new(&mut rng), rng)
    }

    fn start_with(seed: u64, setup: BackupSetup, rng: Rng) -> Self {
        let setup = Arc::new(setup);
        let world = World::start(seed, |swarm| RunParameters {
            members: 3,
            groups: true,
            backups: Some(setup.clone()),
            tick_us: 20_000,
            delay_us: (200, 6_000),
            sync_us: (10_000, 20_000),
            loss_rate: 0,
            response_loss_rate: 0,
            snapshot_log_bytes: swarm.snapshot_log_bytes / 8,
            ..swarm
        });
        let mut run = Self { world, rng, setup, histories: vec![History::default()], claims: Vec::new() };
        let client = run.world.new_client("setup");
        run.world.spawn_client(Box::pin(client.create_group_and_namespaces()));
        run.world.run_until("the group is set up", HEALING_TIMEOUT_US, World::have_clients_ended);
        // The cluster has recorded its backup settings by then.
        let settled_us = run.world.now_us() + POLL_INTERVAL_US;
        while run.world.now_us() < settled_us {
            run.tick();
        }
        for name in NAMESPACES {
            let writer = run.world.new_client(name);
            run.world.spawn_client(Box::pin(writer.write_in_bursts(name)));
        }
        run
    }

    fn tick(&mut self) {
        self.world.tick();
        self.histories.last_mut().unwrap().observe(&self.world);
    }

    fn wait_for(&mut self, what: &str, within_us: u64, is_done: impl Fn(&mut Self) -> bool) {
        let end_us = self.world.now_us() + within_us;
        while !self.world.has_violations() && !is_done(self) {
            if self.world.now_us() > end_us {
                let (status, alarm) = (checks::read_status(&self.setup, &self.setup.bucket.copy()), self.is_alarm_on());
                let newest = NAMESPACES.map(|name| self.histories.last().unwrap().newest(name));
                let violation = format!("{what}: alarm {alarm}, newest writes {newest:?}, status {status:?}");
                return self.world.new_client("checker").ledger.record_violation(violation);
            }
            let poll_us = self.world.now_us() + POLL_INTERVAL_US;
            while self.world.now_us() < poll_us {
                self.tick();
            }
        }
    }

    fn list_members(&self) -> Vec<MemberHandles> {
        MEMBERS.into_iter().filter_map(|id| self.world.net().member_handles(id)).collect()
    }

    fn newest_log_time(&self) -> u64 {
        let members = self.list_members();
        let replicas = members.iter().flat_map(|member| [0, 1].map(|group| crate::groups::find_replica(member, group)));
        replicas.flatten().map(|replica| replica.reader().view().time_of_day_ms()).max().unwrap_or(0)
    }

    fn has_settled(&self) -> bool {
        let members = self.list_members();
        let replicas = members.iter().flat_map(|member| [0, 1].map(|group| crate::groups::find_replica(member, group)));
        replicas.flatten().all(|replica| {
            let state = replica.state();
            state.applied == state.last_log && replica.reader().view().group_table().restores.open.is_empty()
        })
    }

    fn is_alarm_on(&self) -> bool {
        self.list_members().iter().any(|member| {
            let _entered = member.runtime.enter();
            member.service.health().status().alarms.contains(&"backup-behind")
        })
    }

    /// Whether the status lists the last write of every namespace, and a restore of the newest state has it.
    fn is_newest_write_restorable(&self) -> bool {
        let (place, history) = (self.setup.bucket.copy(), self.histories.last().unwrap());
        let newest = NAMESPACES.map(|name| history.newest(name));
        let is_listed = |status: &Restorable| {
            NAMESPACES.into_iter().zip(newest).all(|(name, (at_ms, _))| checks::reaches(status, name, at_ms))
        };
        checks::read_status(&self.setup, &place).iter().filter(|status| is_listed(status)).any(|status| {
            checks::restore(&self.setup, &place, status.timeline, None)
                == Ok(newest.map(|(_, contents)| Some(contents)))
        })
    }

    fn record_status(&mut self) {
        let place = self.setup.bucket.copy();
        self.claims.push(Claim { statuses: checks::read_status(&self.setup, &place), place });
    }

    /// Records what `/v1/backups` says. Its periods may reach into the present.
    fn record_status_of_member(&mut self) {
        let (client, answer) = (self.world.new_client("status"), Arc::new(Mutex::new(Vec::new())));
        let statuses = answer.clone();
        // Retention may delete an image after the member has listed it, and before the bucket is copied.
        let earlier = self.setup.bucket.copy_objects();
        self.world.spawn_client(Box::pin(async move {
            let ask = |home: MemberHandles| async move {
                Some(tenure_service::backup::read_status(&home.service).await?.restorable)
            };
            if let CallOutcome::Response(status) =
                client.net.call_member(1, 3 * TIMEOUT, move |home| Box::pin(ask(home))).await
            {
                statuses.lock().extend(status);
            }
        }));
        self.wait_for("healing: a member answers", HEALING_TIMEOUT_US, |run| run.world.have_clients_ended());
        let statuses = std::mem::take(&mut *answer.lock());
        self.claims.push(Claim { place: self.setup.bucket.copy_including_deleted(earlier), statuses });
    }

    /// Returns how many moments were restored.
    fn check_restores(&mut self, since_ms: u64) -> Result<u64, String> {
        let is_plain = |name: &String| [".log", ".snap", ".proof", ".layout"].iter().any(|kind| name.ends_with(kind));
        if let Some(name) =
            self.setup.bucket.list_names().into_iter().find(is_plain).filter(|_| self.setup.key_file.is_some())
        {
            return Err(format!("plain text: {name}"));
        }
        let check = |claim| checks::check_moments(&self.setup, claim, &self.histories, since_ms, &mut self.rng);
        self.claims.iter().map(check).sum()
    }
}

fn system_context() -> Context {
    Context::new(Caller::System, TIMEOUT)
}

async fn enter(home: &MemberHandles, name: &str) -> Result<Service, Failure> {
    if name == "default" { Ok(home.service.clone()) } else { home.service.login().enter_public(name).await }
}

impl Client {
    /// Creates group 1 on all members with the namespace `a`, and `b` in group 0.
    async fn create_group_and_namespaces(self) {
        let set_up = |home: MemberHandles| async move {
            let (service, context) = (home.service, system_context());
            while service.membership().leader_id().is_none() || service.read_barrier(&context).await.is_err() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            let group = service.groups().add(&context, &MEMBERS.map(|id| format!("m{id}")), TIMEOUT * 3).await?.body.id;
            for (name, group) in [("a", group), ("b", 0)] {
                service.namespace_table().add(&context, name, Some(group), Default::default()).await?;
            }
            Ok::<_, Failure>(())
        };
        match self.net.call_member(1, TIMEOUT * 9, move |home| Box::pin(set_up(home))).await {
            CallOutcome::Response(Ok(())) => {}
            failed => self.ledger.record_violation(format!("setup: {failed:?}")),
        }
    }

    /// Writes a new key each time, so that a mixture of two histories equals neither. The pauses leave groups idle.
    async fn write_in_bursts(mut self, name: &'static str) {
        while !self.should_stop() {
            if let Some(to) = self.pick_running_member() {
                let key = Bytes::from(self.unique_name("key"));
                let put = move |home| async move {
                    let txn = single_op_txn(put_op(&key, &key, LeaseChoice::Detach));
                    enter(&home, name).await?.kv().run_txn(&system_context(), txn, None).await
                };
                self.send_request(to, move |home| Box::pin(put(home))).await;
            }
            let pause_ms = if self.rng.percent_chance(5) { 5_000 } else { 400 };
            self.sleep_randomly(20, pause_ms).await;
        }
    }
}
