//! Counts the requests to the bucket of a cluster with six groups beside group 0, as autopilot makes them.

use super::bucket::RequestCounts;
use super::{BackupSetup, HEALING_TIMEOUT_US, MEMBERS, TIMEOUT, checks, system_context};
use crate::client::{put_op, single_op_txn};
use crate::net::{CallOutcome, MemberHandles};
use crate::rng::Rng;
use crate::swarm::RunParameters;
use crate::world::World;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tenure_backup::Retention;
use tenure_model::LeaseChoice;

const MINUTE_US: u64 = 60_000_000;
const MEASURED_MINUTES: u64 = 10;
const MINUTES_PER_MONTH: u64 = 30 * 24 * 60;

async fn add_groups(home: MemberHandles) {
    let (service, context) = (home.service, system_context());
    while service.membership().leader_id().is_none() || service.read_barrier(&context).await.is_err() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    for _ in 0..6 {
        service.groups().add(&context, &MEMBERS.map(|id| format!("m{id}")), TIMEOUT * 3).await.unwrap();
    }
}

async fn write_every_second(home: MemberHandles) {
    let (key, mut ticks) = (Bytes::from("key"), tokio::time::interval(Duration::from_secs(1)));
    for _ in 0..60 * MEASURED_MINUTES {
        ticks.tick().await;
        let txn = single_op_txn(put_op(&key, &key, LeaseChoice::Detach));
        home.service.kv().run_txn(&system_context(), txn, None).await.unwrap();
    }
}

fn run_on_member<F: Future<Output = ()> + Send + 'static>(world: &mut World, work: fn(MemberHandles) -> F) {
    let (client, within_us) = (world.new_client("operator"), HEALING_TIMEOUT_US + MEASURED_MINUTES * MINUTE_US);
    world.spawn_client(Box::pin(async move {
        let done = client.net.call_member(1, Duration::from_micros(within_us), move |home| Box::pin(work(home))).await;
        assert!(matches!(done, CallOutcome::Response(())));
    }));
    world.run_until("the operator is done", within_us, World::have_clients_ended);
}

fn print_per_month(label: &str, counts: &RequestCounts) -> u64 {
    let [lists, uploads] =
        [counts.lists, counts.uploads.len() as u64].map(|count| count * MINUTES_PER_MONTH / MEASURED_MINUTES);
    eprintln!("{label}: {lists} lists and {uploads} uploads a month");
    lists
}

pub(crate) fn count_requests() {
    let day = Duration::from_secs(24 * 3_600);
    let retention = Retention { age: 7 * day, images: 2, image_every: day };
    let setup = Arc::new(BackupSetup { retention, key_file: None, ..BackupSetup::new(&mut Rng::new(1)) });
    let mut world = World::start(1, |swarm| RunParameters {
        members: 3,
        groups: true,
        backups: Some(setup.clone()),
        tick_us: 20_000,
        delay_us: (200, 6_000),
        sync_us: (10_000, 20_000),
        loss_rate: 0,
        response_loss_rate: 0,
        snapshot_log_bytes: 1 << 30,
        ..swarm
    });
    run_on_member(&mut world, add_groups);
    world.run_idle(4 * MINUTE_US);
    setup.bucket.take_counts();
    world.run_idle(MEASURED_MINUTES * MINUTE_US);
    let idle = setup.bucket.take_counts();
    assert!(print_per_month("idle", &idle) <= 300_000 && idle.uploads.is_empty(), "{idle:?}");

    run_on_member(&mut world, write_every_second);
    let busy = setup.bucket.take_counts();
    print_per_month("one write a second", &busy);
    let count = |part: &str| busy.uploads.iter().filter(|name| name.contains(part)).count();
    assert_eq!(count("/0/"), busy.uploads.len(), "an idle group has uploaded something");
    assert!(count("/idle/") as u64 <= 20 * MEASURED_MINUTES);

    let periods = &checks::read_status(&setup, &setup.bucket.copy())[0].periods;
    let is_current = |to_ms: u64| to_ms - periods[0].from_ms > (2 * MEASURED_MINUTES + 3) * 60_000;
    assert!(periods.len() == 1 && is_current(periods[0].to_ms), "{periods:?}");
}
