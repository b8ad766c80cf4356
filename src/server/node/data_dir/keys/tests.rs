//! Key files as people save them, and what a crash or damage leaves of `KEYS`.

use super::*;
use std::fs;
use tempfile::TempDir;

struct Fixture(TempDir);

impl Fixture {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("data")).unwrap();
        for (name, byte) in [("a", 1), ("b", 2), ("c", 3)] {
            fs::write(dir.path().join(name), BASE64_STANDARD.encode([byte; 32]) + "\n").unwrap();
        }
        Self(dir)
    }

    fn root(&self) -> PathBuf {
        self.0.path().join("data")
    }

    /// An empty name stands for a missing flag.
    fn start(&self, current: &str, old: &str) -> Result<MemberKeys, KeyError> {
        let [current, old] = [current, old].map(|name| (!name.is_empty()).then(|| self.0.path().join(name)));
        let keys = MemberKeys::read(&self.root(), &KeyFiles { current, old })?;
        keys.store_changes().map(|()| keys)
    }

    fn read_copies(&self) -> [Vec<u8>; 2] {
        list_copies(&self.root()).map(|path| fs::read(path).unwrap())
    }

    fn write_copies(&self, copies: [&[u8]; 2]) {
        list_copies(&self.root()).iter().zip(copies).for_each(|(path, bytes)| fs::write(path, bytes).unwrap());
    }
}

fn encrypt(keys: &MemberKeys) -> Vec<u8> {
    let mut message = Vec::new();
    keys.to_keyring().encrypt(b"", b"secret", &mut message);
    message
}

fn can_decrypt(keys: &MemberKeys, message: &[u8]) -> bool {
    keys.to_keyring().decrypt(b"", &mut message.to_vec()).is_some()
}

#[test]
fn same_key_is_read_from_base64_and_hex_in_any_encoding() {
    let fixture = Fixture::new();
    let (file, base64) = (fixture.0.path().join("saved"), BASE64_STANDARD.encode([0xAB; 32]));
    let read = |bytes: &[u8]| fs::write(&file, bytes).map(|()| read_key_file("--key", &file, &fixture.root())).unwrap();
    let utf16: Vec<_> = format!("\u{feff}{base64}\r\n").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [base64.clone().into(), format!("\u{feff} {base64}\r\n\n").into(), "aB".repeat(32).into(), utf16] {
        assert_eq!(read(&bytes).unwrap(), DataKey([0xAB; 32]));
    }
    for bytes in [&b""[..], b"correct horse battery staple 123", &[0xAB; 32], &base64.as_bytes()[..40], &[b'a'; 66]] {
        assert!(read(bytes).unwrap_err().hint.contains("openssl rand"));
    }
    fixture.start("a", "").unwrap();
    assert!(read(b"").unwrap_err().hint.contains("do not overwrite"));
    assert!(!read_key_file("--key", Path::new(&base64), &fixture.root()).unwrap_err().to_string().contains(&base64));
}

#[test]
fn key_file_in_the_data_directory_is_refused_also_behind_a_link() {
    let fixture = Fixture::new();
    fs::rename(fixture.0.path().join("a"), fixture.root().join("key")).unwrap();
    std::os::unix::fs::symlink(fixture.root().join("key"), fixture.0.path().join("a")).unwrap();
    for name in ["a", "data/key"] {
        assert!(fixture.start(name, "").unwrap_err().problem.contains("inside the data directory"));
    }
}

#[test]
fn wrong_or_missing_key_changes_nothing() {
    let fixture = Fixture::new();
    fixture.start("a", "").unwrap();
    let before = fixture.read_copies();
    for (current, old, problem) in [("", "", "no key was given"), ("b", "", "another key"), ("b", "c", "another key")] {
        assert!(fixture.start(current, old).unwrap_err().problem.contains(problem));
        assert_eq!(fixture.read_copies(), before);
    }
}

#[test]
fn change_of_the_key_survives_a_crash_at_each_step() {
    let fixture = Fixture::new();
    let message = encrypt(&fixture.start("a", "").unwrap());
    let [old, _] = fixture.read_copies();
    fixture.start("b", "a").unwrap();
    let [new, _] = fixture.read_copies();
    for copies in [[&old[..], &old], [&new, &old], [&old, &new], [&new, &new]] {
        fixture.write_copies(copies);
        let newer_message = encrypt(&fixture.start("b", "a").unwrap());
        let keys = fixture.start("b", "gone").unwrap();
        assert!(can_decrypt(&keys, &message) && can_decrypt(&keys, &newer_message));
        assert!(fixture.start("a", "").is_err());

        fixture.write_copies([&old, &old]);
        assert!(!can_decrypt(&fixture.start("a", "").unwrap(), &newer_message), "the old key opens no new data");
    }
    fixture.write_copies([&new, &old]);
    assert!(fixture.start("a", "").is_err(), "the old copy must not replace the new one");
}

#[test]
fn either_copy_may_be_damaged_anywhere() {
    let fixture = Fixture::new();
    let message = encrypt(&fixture.start("a", "").unwrap());
    let [intact, _] = fixture.read_copies();
    for at in 0..intact.len() {
        let mut damaged = intact.clone();
        damaged[at] ^= 0x40;
        fixture.write_copies(if at % 2 == 0 { [&damaged, &intact] } else { [&intact, &damaged] });
        assert!(can_decrypt(&fixture.start("a", "").unwrap(), &message));
        assert_eq!(fixture.read_copies(), [intact.clone(), intact.clone()]);
    }
    fixture.write_copies([b"", b"damaged"]);
    assert!(fixture.start("a", "").unwrap_err().problem.contains("neither KEYS nor KEYS.copy"));
}

#[test]
fn change_that_is_taken_back_is_not_forgotten() {
    let fixture = Fixture::new();
    fixture.start("a", "").unwrap().finish_change().unwrap();
    assert_eq!(fixture.start("a", "").unwrap().state(), Some(EncryptionState::On));
    assert_eq!(fixture.start("b", "a").unwrap().state(), Some(EncryptionState::ChangingKey));
    assert_eq!(fixture.start("", "b").unwrap().state(), Some(EncryptionState::TurningOff));
    assert_eq!(fixture.start("b", "").unwrap().state(), Some(EncryptionState::TurningOn));
    fixture.start("", "b").unwrap().finish_change().unwrap();
    assert_eq!(fixture.start("", "").unwrap().state(), None);
}

#[test]
fn replica_that_was_away_during_a_change_can_be_read() {
    let fixture = Fixture::new();
    let message = encrypt(&fixture.start("a", "").unwrap());
    fixture.start("b", "a").unwrap().finish_change().unwrap();
    let keys = fixture.start("b", "").unwrap();
    assert!(keys.state() == Some(EncryptionState::On) && can_decrypt(&keys, &message));
}

#[test]
fn new_data_key_is_not_used_while_an_intact_copy_lacks_it() {
    let fixture = Fixture::new();
    fixture.start("a", "").unwrap();
    let [old, _] = fixture.read_copies();
    fixture.start("b", "a").unwrap();
    let [new, _] = fixture.read_copies();
    // Now no copy can be written.
    fs::create_dir(fixture.root().join("KEYS.new")).unwrap();
    fixture.write_copies([&new, &old]);
    assert!(fixture.start("b", "a").is_err());
    fixture.write_copies([&new, b"damaged"]);
    fixture.start("b", "a").unwrap();
}
