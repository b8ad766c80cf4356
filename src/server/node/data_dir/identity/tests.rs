//! Tests of the identity files under crashes and damage.

use super::*;
use tenure_env::SeededEntropy;

#[test]
fn restore_is_unfinished_until_it_has_saved_the_identity() {
    let (temp, (_other, _, identity)) = (tempfile::tempdir().unwrap(), open_temp_data_dir());
    let dir = DataDir::open(temp.path()).unwrap();
    assert!(!dir.has_unfinished_restore());
    std::fs::create_dir(dir.restore_scratch()).unwrap();
    assert!(dir.has_unfinished_restore());
    dir.save(&identity).unwrap();
    assert!(!dir.has_unfinished_restore());
}

fn open_temp_data_dir() -> (tempfile::TempDir, DataDir, Identity) {
    let temp = tempfile::tempdir().unwrap();
    let dir = DataDir::open(temp.path()).unwrap();
    let identity = dir.load_or_create_identity(&SeededEntropy::new(1)).unwrap();
    (temp, dir, identity)
}

#[test]
fn identity_is_created_only_once() {
    let (_temp, dir, first) = open_temp_data_dir();
    assert_eq!(dir.load_or_create_identity(&SeededEntropy::new(2)).unwrap(), first);
}

#[test]
fn second_lock_on_the_data_dir_is_rejected() {
    let (temp, _dir, _) = open_temp_data_dir();
    assert!(matches!(DataDir::open(temp.path()), Err(IdentityError::InUse(_))));
}

#[test]
fn copy_that_is_missing_with_its_checksum_is_rejected_once_bootstrapped() {
    for lost in ["IDENTITY", "wal/IDENTITY"] {
        let (temp, dir, identity) = open_temp_data_dir();
        dir.save(&Identity { bootstrapped: true, ..identity }).unwrap();
        std::fs::remove_file(temp.path().join(lost)).unwrap();
        std::fs::remove_file(temp.path().join(lost).with_file_name(IDENTITY_SUM_FILE)).unwrap();
        let refused = dir.load_or_create_identity(&SeededEntropy::new(2));
        assert!(matches!(refused, Err(IdentityError::HalfMissing { .. })), "{lost}: {refused:?}");
    }
}

#[test]
fn interrupted_identity_creation_is_completed() {
    let (temp, dir, identity) = open_temp_data_dir();
    std::fs::remove_file(temp.path().join("IDENTITY")).unwrap();
    assert_eq!(dir.load_or_create_identity(&SeededEntropy::new(2)).unwrap(), identity);
    assert!(temp.path().join("IDENTITY").exists());
}

#[test]
fn crash_after_any_step_of_a_save_leaves_the_old_or_the_new_identity() {
    for steps in 1..=3 {
        let (_temp, dir, old) = open_temp_data_dir();
        let new = old.clone().into_founder(&SeededEntropy::new(3));
        std::fs::write(dir.wal().join("1.wal"), "x").unwrap();
        stage_identity(&dir.root, &new).unwrap();
        if steps >= 2 {
            stage_identity(&dir.wal(), &new).unwrap();
        }
        if steps >= 3 {
            publish_identity(&dir.wal()).unwrap();
        }
        let expected = Some(if steps >= 3 { new } else { old });
        assert_eq!(dir.load_identity().unwrap(), expected, "after {steps} steps");
        assert_eq!(read_identity(&dir.root.join(FILE)).unwrap(), expected, "after {steps} steps");
    }
}

#[test]
fn any_damaged_byte_of_one_file_is_mended() {
    let (temp, dir, identity) = open_temp_data_dir();
    for path in ["IDENTITY", "wal/IDENTITY", "IDENTITY.crc", "wal/IDENTITY.crc"].map(|name| temp.path().join(name)) {
        let good = std::fs::read(&path).unwrap();
        for at in 0..good.len() {
            let mut bad = good.clone();
            bad[at] ^= 1;
            std::fs::write(&path, bad).unwrap();
            assert_eq!(dir.load_identity().unwrap().as_ref(), Some(&identity), "byte {at}");
            assert_eq!(std::fs::read(&path).unwrap(), good, "byte {at}");
        }
    }
}

#[test]
fn running_member_writes_both_copies_again() {
    let (temp, dir, identity) = open_temp_data_dir();
    assert!(!dir.mend_identity().unwrap());
    list_copy_dirs(temp.path()).iter().for_each(|dir| std::fs::remove_file(dir.join(FILE)).unwrap());
    assert!(dir.mend_identity().unwrap());
    assert_eq!(list_readable_copies(temp.path()), [identity.clone(), identity]);
}

#[test]
fn log_directory_of_another_member_is_rejected() {
    let (temp, dir, identity) = open_temp_data_dir();
    let other = Identity { incarnation: identity.incarnation + 1, ..identity };
    std::fs::write(dir.wal().join(IDENTITY_SUM_FILE), format_checksum(&other)).unwrap();
    std::fs::write(temp.path().join("wal/IDENTITY"), "{}").unwrap();
    assert!(matches!(dir.load_or_create_identity(&SeededEntropy::new(2)), Err(IdentityError::Damaged(..))));
    stage_identity(&dir.wal(), &other).unwrap();
    publish_identity(&dir.wal()).unwrap();
    assert!(matches!(dir.load_or_create_identity(&SeededEntropy::new(2)), Err(IdentityError::Differ(..))));
    std::fs::remove_file(temp.path().join("IDENTITY")).unwrap();
    std::fs::remove_file(temp.path().join("wal/IDENTITY")).unwrap();
    std::fs::write(temp.path().join("wal/1.seg"), "x").unwrap();
    assert!(matches!(dir.load_or_create_identity(&SeededEntropy::new(2)), Err(IdentityError::Unnamed(_))));
}
