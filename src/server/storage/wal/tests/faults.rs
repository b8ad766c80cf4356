//! Disk errors: every operation fails once, in every way.

use super::harness::*;
use crate::mutant::PlantedBug;
use crate::simdisk::{Injected, Operation, SimDisk, Survivors};
use crate::wal::segment::SPARE_SUFFIX;

const SEGMENT_BYTES: u64 = 2048;

fn count_disk_operations() -> u64 {
    let disk = SimDisk::new();
    let mut driver = Driver::open(&disk, SEGMENT_BYTES, None).unwrap();
    driver.queue_and_write(&mixed_calls());
    disk.operation_count()
}

/// A full disk is not fatal while only the next segment's space is being reserved, or the anchor is created.
fn is_nonfatal_fault(disk: &SimDisk, operation: u64, injected: Injected) -> bool {
    let trace = disk.trace();
    let Some((kind, path)) = usize::try_from(operation).ok().and_then(|at| trace.get(at)) else { return false };
    let reserving =
        matches!(kind, Operation::Create | Operation::Allocate) && path.to_string_lossy().ends_with(SPARE_SUFFIX);
    let first_segment = trace.iter().position(|(_, path)| path.ends_with("0000000001.wal.spare"));
    injected == Injected::Enospc && (reserving || usize::try_from(operation).ok() < first_segment)
}

/// Fails one operation, then cuts the power. Nothing acknowledged may be lost, and nothing may be acknowledged after
/// the failure.
fn check_fault_at_operation(operation: u64, injected: Injected, mutant: Option<PlantedBug>) -> Result<(), String> {
    let disk = SimDisk::with_page_bytes(512);
    disk.inject_fault(operation, injected);
    let Ok(mut driver) = Driver::open(&disk, SEGMENT_BYTES, mutant) else {
        disk.crash(Survivors::Seeded(operation));
        Driver::open(&disk, SEGMENT_BYTES, mutant).map_err(|error| error.to_string())?.wal.close_without_flushing();
        return Ok(());
    };
    driver.queue_and_write(&mixed_calls());
    let calls = driver.history.len() - 1;
    {
        let told = driver.outcomes.lock();
        if told.acked_after_fatal {
            return Err(format!("operation {operation}, {injected:?}: acknowledged after the fault"));
        }
        let complete = told.acked == calls && told.rejected == 0;
        let went_on =
            complete && (is_nonfatal_fault(&disk, operation, injected) || operation >= disk.operation_count());
        if told.fatal != 1 && !(went_on && told.fatal == 0) {
            return Err(format!("operation {operation}, {injected:?}: fatal was called {} times", told.fatal));
        }
    }
    driver.wal.close_without_flushing();
    for survivors in [Survivors::Nothing, Survivors::Everything, Survivors::Seeded(operation)] {
        let copy = disk.fork();
        copy.crash(survivors);
        let what = format!("operation {operation}, {injected:?}, {survivors:?}");
        reopen_and_check_recovered(&driver, &copy, SEGMENT_BYTES, mutant)
            .map_err(|problem| format!("{what}: {problem}"))?;
        // Restart only the process, then cut the power. The recovered state must be durable.
        let copy = disk.fork();
        copy.restart_process();
        let second = Driver::open(&copy, SEGMENT_BYTES, mutant).map_err(|error| format!("{what}: {error}"))?;
        driver.check_recovered(&second.wal).map_err(|problem| format!("{what}: {problem}"))?;
        copy.crash(Survivors::Nothing);
        second.wal.close_without_flushing();
        reopen_and_check_recovered(&second, &copy, SEGMENT_BYTES, mutant)
            .map_err(|problem| format!("{what}, restarted: {problem}"))?;
    }
    Ok(())
}

pub(super) fn check_fault_at_every_operation(mutant: Option<PlantedBug>) -> Result<(), String> {
    for operation in 0..count_disk_operations() {
        for injected in [Injected::Eio, Injected::Enospc, Injected::ShortWrite(0), Injected::ShortWrite(77)] {
            check_fault_at_operation(operation, injected, mutant)?;
        }
    }
    Ok(())
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn failure_of_any_disk_operation_loses_no_acknowledged_write() {
    check_fault_at_every_operation(None).unwrap();
}

#[test]
fn a_failed_sync_is_never_retried() {
    let disk = SimDisk::new();
    let mut driver = Driver::open(&disk, SEGMENT_BYTES, None).unwrap();
    disk.inject_fault(disk.operation_count() + 1, Injected::Eio);
    driver.queue_and_write(&[Call::Append(vec![50])]);
    let after_fault = disk.operation_count();
    assert_eq!(disk.trace().last().unwrap().0, Operation::SyncData);
    driver.queue_and_write(&[Call::Append(vec![50]), Call::Vote, Call::Purge(0)]);
    driver.wal.close();
    assert_eq!(disk.operation_count(), after_fault, "nothing is written after a fault");
    let told = driver.outcomes.lock();
    assert_eq!((told.acked, told.rejected, told.fatal), (0, 4, 1));
}

#[test]
fn exceeded_quota_at_startup_is_tolerated_like_a_full_disk() {
    let disk = SimDisk::new();
    let mut driver = Driver::open(&disk, SEGMENT_BYTES, None).unwrap();
    driver.queue_and_write(&[Call::Append(vec![50])]);
    driver.wal.close();
    let trial = disk.fork();
    Driver::open(&trial, SEGMENT_BYTES, None).unwrap().wal.close_without_flushing();
    let reserves = |(kind, path): &(Operation, std::path::PathBuf)| {
        *kind == Operation::Allocate && path.to_string_lossy().ends_with(SPARE_SUFFIX)
    };
    let operation = trial.trace().iter().rposition(reserves).unwrap() as u64;
    assert!(operation >= disk.operation_count(), "the second start reserves as well");
    disk.inject_fault(operation, Injected::Edquot);
    let mut second = Driver::open(&disk, SEGMENT_BYTES, None).unwrap();
    second.queue_and_write(&[Call::Append(vec![50])]);
    let told = second.outcomes.lock();
    assert_eq!((told.acked, told.fatal), (1, 0));
}
