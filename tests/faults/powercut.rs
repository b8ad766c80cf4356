//! Power cuts under load: the disk keeps exactly what was synced. The member is paused before each cut, because a sync
//! in progress during the cut may be reported as done when it is not.

use super::campaign::Campaign;
use super::server::{LaunchConfig, crash};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::io::{Read, Write};
use std::process::{Command, Stdio};
use std::time::Duration;
use tenure_test_support::mount::Mount;

const DISK_BYTES: u64 = 1 << 30;

#[test]
fn power_cuts_lose_no_acknowledged_write() {
    let seed = super::choose_seed("powercut");
    let mut rng = StdRng::seed_from_u64(seed);
    let mut mount = match Mount::new(DISK_BYTES) {
        Ok(mount) => mount,
        Err(why) => return super::report_skipped("powercut", &why),
    };
    let flags = ["--snapshot-bytes=32KiB", "--disk-reserve-bytes=1MiB"];
    let setup = LaunchConfig::new(&mount.path().join("data"), mount.scratch_dir(), &flags);
    let mut campaign = Campaign::new(setup, seed);
    let mut server = Some(campaign.setup.start());
    for _ in 0..super::size_for_run("TENURE_FAULT_CUTS", 8, 50) {
        let delay = Duration::from_millis(rng.random_range(5..=400));
        let running = server.take().expect("a member is running");
        let ops = campaign.run_load_during_fault(running, |server, answered| {
            let begun = answered();
            super::eventually_blocking("some operations are answered", Duration::from_secs(20), || {
                (answered() > begun + 5).then_some(())
            });
            std::thread::sleep(delay);
            server.pause();
            mount.cut_power().expect("the power can be cut");
            crash(server);
        });
        mount.power_on().expect("the disk comes back");
        server = Some(campaign.setup.start());
        campaign.verify_fault_window(ops);
    }
    campaign.run_final_checks(server.take().expect("a member is running"), "powercut");
    assert!(!campaign.setup.list_files("snapshot", ".values").is_empty(), "no value file was used: the run is void");
}

#[test]
fn power_cut_keeps_only_synced_data() {
    let mut mount = match Mount::new(64 << 20) {
        Ok(mount) => mount,
        Err(why) => return super::report_skipped("mount", &why),
    };
    let (synced, unsynced) = (mount.path().join("synced"), mount.path().join("unsynced"));
    let mut file = std::fs::File::create(&synced).unwrap();
    file.write_all(b"kept").unwrap();
    file.sync_all().unwrap();
    std::fs::File::open(mount.path()).unwrap().sync_all().unwrap();
    file.write_all(b" and lost").unwrap();
    std::fs::write(&unsynced, b"lost").unwrap();
    drop(file);
    mount.cut_power().unwrap();
    assert!(std::fs::write(&unsynced, b"x").is_err(), "the disk still takes writes");
    mount.power_on().unwrap();
    assert_eq!(std::fs::read(&synced).unwrap(), b"kept");
    assert!(std::fs::read(&unsynced).unwrap_or_default().is_empty());
}

/// Containers, `ip netns exec` and systemd services create mount namespaces at any time.
#[test]
fn disk_remounts_while_another_mount_namespace_holds_it() {
    let mut mount = match Mount::new(64 << 20) {
        Ok(mount) => mount,
        Err(why) => return super::report_skipped("mount", &why),
    };
    // It prints a line once the namespace exists, and ends when its input is closed.
    let mut holder = Command::new("unshare");
    holder.args(["--mount", "sh", "-c", "echo; read line"]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut holder = holder.spawn().expect("unshare comes with mount");
    if holder.stdout.take().unwrap().read_exact(&mut [0]).is_ok() {
        mount.cut_power().unwrap();
        mount.power_on().unwrap();
        std::fs::write(mount.path().join("after"), b"x").expect("the disk takes writes again");
    } else {
        super::report_skipped("mount namespaces", "unshare cannot create one here");
    }
    holder.wait().unwrap();
}
