//! Tests of power loss after every single disk operation, with random subsets of the unsynced data surviving.

use super::harness::*;
use crate::mutant::PlantedBug;
use crate::simdisk::{Operation, SimDisk, Survivors};
use crate::wal::Threading;
use tenure_test_support::settings::short_or_long;

const SEGMENT_BYTES: u64 = 2048;

/// Runs the calls with the power cut after `operations`, then recovers from several outcomes.
fn check_crash_after_operations(
    operations: u64,
    calls: &[Call],
    seeds: u64,
    page: usize,
    mutant: Option<PlantedBug>,
) -> Result<(), String> {
    let disk = SimDisk::with_page_bytes(page);
    disk.cut_power_after(operations);
    let Ok(mut driver) = Driver::open(&disk, SEGMENT_BYTES, mutant) else {
        // Nothing was acknowledged: whatever is left must open as a new log.
        for seed in 0..seeds {
            let copy = disk.fork();
            copy.crash(Survivors::Seeded(seed));
            let fresh = Driver::open(&copy, SEGMENT_BYTES, mutant).map_err(|error| error.to_string())?;
            assert!(fresh.latest_model().has_same_state(&Model::default()));
            fresh.wal.close_without_flushing();
        }
        return Ok(());
    };
    driver.queue_and_write(calls);
    driver.wal.close_without_flushing();
    let outcomes = [Survivors::Nothing, Survivors::Everything];
    for survivors in outcomes.into_iter().chain((0..seeds).map(Survivors::Seeded)) {
        let copy = disk.fork();
        copy.crash(survivors);
        reopen_and_check_recovered(&driver, &copy, SEGMENT_BYTES, mutant)
            .map_err(|problem| format!("{operations} {survivors:?}: {problem}"))?;
        check_recovered_state_is_durable(&driver, &copy, survivors, mutant)?;
    }
    Ok(())
}

/// Checks that the recovered state is durable: it must survive another crash, and the log must then accept new writes.
fn check_recovered_state_is_durable(
    driver: &Driver,
    disk: &SimDisk,
    survivors: Survivors,
    mutant: Option<PlantedBug>,
) -> Result<(), String> {
    let mut again = Driver::open(disk, SEGMENT_BYTES, mutant).map_err(|error| error.to_string())?;
    driver.check_recovered(&again.wal)?;
    disk.crash(survivors);
    again.wal.close_without_flushing();
    reopen_and_check_recovered(&again, disk, SEGMENT_BYTES, mutant)?;
    again = Driver::open(disk, SEGMENT_BYTES, mutant).map_err(|error| error.to_string())?;
    again.serial = 1 << 40;
    again.queue_and_write(&[Call::Append(vec![30, 700]), Call::Vote]);
    disk.crash(Survivors::Nothing);
    again.wal.close_without_flushing();
    reopen_and_check_recovered(&again, disk, SEGMENT_BYTES, mutant)
}

fn count_disk_operations(calls: &[Call]) -> u64 {
    let disk = SimDisk::new();
    let mut driver = Driver::open(&disk, SEGMENT_BYTES, None).unwrap();
    driver.queue_and_write(calls);
    assert_eq!(driver.outcomes.lock().acked, driver.history.len() - 1, "without faults everything is acknowledged");
    disk.operation_count()
}

pub(super) fn check_crash_at_every_operation(
    calls: &[Call],
    seeds: u64,
    mutant: Option<PlantedBug>,
) -> Result<(), String> {
    let total = count_disk_operations(calls);
    for operations in 0..=total {
        for page in [512, 4096] {
            check_crash_after_operations(operations, calls, seeds, page, mutant)?;
        }
    }
    Ok(())
}

#[test]
fn log_recovers_from_a_crash_after_every_disk_operation() {
    check_crash_at_every_operation(&mixed_calls(), short_or_long(1, 12), None).unwrap();
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn log_recovers_from_crashes_during_one_large_write_group() {
    let calls: Vec<Call> = mixed_calls().into_iter().filter(|call| *call != Call::WriteGroup).collect();
    check_crash_at_every_operation(&calls, short_or_long(2, 40), None).unwrap();
}

#[test]
fn truncated_and_overwritten_entries_never_come_back() {
    let mut calls = vec![Call::Append(vec![300; 6]), Call::WriteGroup];
    for kept in [4, 3, 5, 0, 1] {
        calls.extend([
            Call::Truncate(kept),
            Call::Append(vec![250; 3]),
            Call::WriteGroup,
            Call::Vote,
            Call::WriteGroup,
        ]);
    }
    check_crash_at_every_operation(&calls, short_or_long(1, 12), None).unwrap();
}

#[test]
fn zeros_are_written_ahead_periodically_and_are_safe_to_lose() {
    const SEGMENT: u64 = 1 << 20;
    const APPENDS: usize = 20;
    let run = |operations| {
        let disk = SimDisk::new();
        let mut driver = Driver::open(&disk, SEGMENT, None).unwrap();
        let opened = disk.trace().len();
        disk.cut_power_after(operations);
        for _ in 0..APPENDS {
            driver.queue_and_write(&[Call::Append(vec![30_000])]);
        }
        driver.wal.close_without_flushing();
        (driver, disk.trace().split_off(opened))
    };
    let (driver, trace) = run(u64::MAX);
    let count = |wanted| trace.iter().filter(|(operation, _)| *operation == wanted).count();
    assert_eq!(count(Operation::SyncData), APPENDS);
    assert_eq!(count(Operation::Write), 2 * APPENDS + 2, "the anchor each time, and zeros once for each 256 KiB");
    for operations in 0..=driver.disk.operation_count() {
        let (driver, _) = run(operations);
        for seed in 0..6 {
            let copy = driver.disk.fork();
            copy.crash(Survivors::Seeded(seed));
            reopen_and_check_recovered(&driver, &copy, SEGMENT, None).unwrap();
        }
    }
}

#[test]
fn state_recovered_after_a_process_kill_survives_a_power_cut() {
    let total = count_disk_operations(&mixed_calls());
    for operations in 0..=total {
        let disk = SimDisk::with_page_bytes(512);
        disk.cut_power_after(operations);
        let Ok(mut driver) = Driver::open(&disk, SEGMENT_BYTES, None) else { continue };
        driver.queue_and_write(&mixed_calls());
        driver.wal.close_without_flushing();
        disk.restart_process();
        let second = Driver::open(&disk, SEGMENT_BYTES, None).unwrap();
        driver.check_recovered(&second.wal).unwrap();
        disk.crash(Survivors::Nothing);
        second.wal.close_without_flushing();
        reopen_and_check_recovered(&second, &disk, SEGMENT_BYTES, None).unwrap();
    }
}

/// A restart deletes the preallocated next segment and creates it again. A crash must not make the old, empty file
/// part of the log.
#[test]
fn log_recovers_from_a_crash_soon_after_a_restart() {
    let stopped = SimDisk::new();
    let mut first = Driver::open(&stopped, SEGMENT_BYTES, None).unwrap();
    first.queue_and_write(&mixed_calls());
    first.wal.close();
    stopped.crash(Survivors::Everything);
    for cut in 0.. {
        let disk = stopped.fork();
        let mut driver = Driver::open(&disk, SEGMENT_BYTES, None).unwrap();
        let last_operation = disk.operation_count() + cut;
        disk.cut_power_after(last_operation);
        driver.serial = first.serial;
        driver.queue_and_write(&[Call::Append(vec![1000; 3])]);
        driver.wal.close_without_flushing();
        for seed in 0..32 {
            let copy = disk.fork();
            copy.crash(Survivors::Seeded(seed));
            let checked = reopen_and_check_recovered(&driver, &copy, SEGMENT_BYTES, None);
            assert_eq!(checked, Ok(()), "a power cut after {cut} operations, seed {seed}");
        }
        if disk.operation_count() < last_operation {
            break;
        }
    }
}

#[test]
fn threaded_writer_keeps_acknowledged_writes_across_crashes() {
    let total = count_disk_operations(&mixed_calls());
    for operations in 0..=total + 2 {
        let disk = SimDisk::with_page_bytes(512);
        disk.cut_power_after(operations);
        let Ok(mut driver) = Driver::open_with_threading(&disk, SEGMENT_BYTES, None, Threading::Own) else { continue };
        driver.queue_and_write(&mixed_calls());
        driver.wal.close();
        assert!(!driver.outcomes.lock().acked_after_fatal);
        for survivors in [Survivors::Nothing, Survivors::Seeded(operations)] {
            let copy = disk.fork();
            copy.crash(survivors);
            match Driver::open(&copy, SEGMENT_BYTES, None) {
                Ok(again) => driver.check_recovered(&again.wal).map(|_| again.wal.close_without_flushing()).unwrap(),
                Err(error) => panic!("{operations} {survivors:?}: {error}"),
            }
        }
    }
}

#[test]
fn crash_during_recovery_loses_no_acknowledged_write() {
    let total = count_disk_operations(&mixed_calls());
    for operations in (0..=total).step_by(3) {
        for seed in 0..3 {
            let disk = SimDisk::with_page_bytes(512);
            disk.cut_power_after(operations);
            let Ok(mut driver) = Driver::open(&disk, SEGMENT_BYTES, None) else { continue };
            driver.queue_and_write(&mixed_calls());
            driver.wal.close_without_flushing();
            disk.crash(Survivors::Seeded(seed));
            for cut in 0..12 {
                let copy = disk.fork();
                copy.cut_power_after(copy.operation_count() + cut);
                if let Ok(recovering) = Driver::open(&copy, SEGMENT_BYTES, None) {
                    recovering.wal.close_without_flushing();
                }
                copy.crash(Survivors::Seeded(seed * 100 + cut));
                reopen_and_check_recovered(&driver, &copy, SEGMENT_BYTES, None).unwrap();
            }
        }
    }
}

#[test]
fn segment_that_is_reported_as_deleted_stays_deleted_after_a_power_cut() {
    let mut driver = Driver::open(&SimDisk::new(), SEGMENT_BYTES, None).unwrap();
    driver.queue_and_write(&[Call::Append(vec![500])]);
    let segment = driver.wal.cut_segment().unwrap();
    driver.queue_and_write(&[Call::Append(vec![500]), Call::Purge(1)]);
    assert_eq!(driver.wal.find_segment_before(segment).unwrap(), None);
    let disk = driver.disk.fork();
    disk.crash(Survivors::Nothing);
    assert_eq!(file_names_with_suffix(&disk, ".dropped"), [""; 0]);
}

#[test]
fn crash_points_pass_with_encryption() {
    for test in [
        log_recovers_from_a_crash_after_every_disk_operation,
        log_recovers_from_crashes_during_one_large_write_group,
        truncated_and_overwritten_entries_never_come_back,
        state_recovered_after_a_process_kill_survives_a_power_cut,
        log_recovers_from_a_crash_soon_after_a_restart,
        crash_during_recovery_loses_no_acknowledged_write,
    ] {
        crate::encryption::tests::run_with_encryption(test);
    }
}
