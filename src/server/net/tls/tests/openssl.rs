//! Tests with certificates as the `openssl` program makes them. The handshakes run in memory.

use crate::tls::{ClientAuth, ClientFiles, ClientTls, LoadedTls, ServerFiles, Version, Versions};
use crate::tls::{explain, read_certificates};
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::UnixTime;
use rustls::{ClientConnection, Connection, ServerConnection};
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tenure_dial::{TrustStore, name_key_type};

const P256: &str = "ec -pkeyopt ec_paramgen_curve:P-256";
const P384: &str = "ec -pkeyopt ec_paramgen_curve:P-384";
const P521: &str = "ec -pkeyopt ec_paramgen_curve:P-521";
const LOCALHOST: &str = "-addext subjectAltName=DNS:localhost";

struct Files(TempDir);

impl Files {
    /// Returns `None` if the machine has no `openssl`, which skips the test.
    fn new() -> Option<Self> {
        if Command::new("openssl").arg("version").output().is_err() {
            assert!(std::env::var_os("TENURE_FAULTS_REQUIRED").is_none(), "openssl is required");
            // The test harness would hide what `eprintln!` prints.
            std::io::Write::write_all(&mut std::io::stderr(), b"SKIPPED OpenSSL's certificates: no openssl\n").unwrap();
            return None;
        }
        Some(Self(tempfile::tempdir().unwrap()))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn run(&self, script: &str) {
        let output = Command::new("sh").args(["-ec", script]).current_dir(self.0.path()).output().unwrap();
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// Runs the command that an error message recommends.
    fn follow_advice(&self, message: &str) {
        self.run(message.split('`').nth(1).unwrap());
    }

    fn self_sign(&self, name: &str, key: &str, more: &str) {
        self.run(&format!(
            "openssl req -x509 -newkey {key} -nodes -subj /CN={name} -keyout {name}.key -out {name}.crt {more}"
        ));
    }

    fn issue(&self, name: &str, key: &str, ca: &str, hash: &str) {
        self.run(&format!(
            "echo subjectAltName=DNS:localhost >extensions
            openssl req -newkey {key} -nodes -subj /CN={name} -keyout {name}.key -out request
            openssl x509 -req -{hash} -in request -CA {ca}.crt -CAkey {ca}.key -CAcreateserial -extfile extensions -out {name}.crt"
        ));
    }

    fn server(&self, name: &str, client_ca: Option<&str>) -> ServerFiles {
        ServerFiles {
            certificate: self.path(&format!("{name}.crt")),
            key: self.path(&format!("{name}.key")),
            client_authorities: client_ca.map(|ca| self.path(&format!("{ca}.crt"))),
            client_auth: if client_ca.is_some() { ClientAuth::Required } else { ClientAuth::None },
            ..ServerFiles::default()
        }
    }

    fn client(&self, name: Option<&str>, ca: &str) -> ClientFiles {
        ClientFiles {
            authorities: Some(self.path(&format!("{ca}.crt"))),
            certificate: name.map(|name| self.path(&format!("{name}.crt"))),
            key: name.map(|name| self.path(&format!("{name}.key"))),
        }
    }
}

/// Runs a handshake, and returns the message of the end that refuses the other.
fn shake_hands(server: &ServerFiles, client: &ClientFiles) -> Result<(), String> {
    let server = ServerConnection::new(LoadedTls::load(server).unwrap().config).unwrap();
    let config = Arc::new(ClientTls::load(client).unwrap().config());
    let client = ClientConnection::new(config, "localhost".try_into().unwrap()).unwrap();
    let (mut sender, mut receiver) = (Connection::from(client), Connection::from(server));
    while sender.is_handshaking() || receiver.is_handshaking() {
        let mut bytes = Vec::new();
        while sender.wants_write() {
            sender.write_tls(&mut bytes).unwrap();
        }
        let mut unread = bytes.as_slice();
        assert!(!unread.is_empty(), "the handshake is stuck");
        while !unread.is_empty() {
            receiver.read_tls(&mut unread).unwrap();
            receiver.process_new_packets().map_err(|error| explain(&error).unwrap())?;
        }
        std::mem::swap(&mut sender, &mut receiver);
    }
    Ok(())
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, impl ToString>, why: &str) -> String {
    let message = result.map_err(|error| error.to_string()).unwrap_err();
    assert!(message.contains(why), "{message} instead of {why}");
    message
}

#[test]
fn p521_keys_and_sha512_signatures_work() {
    let Some(files) = Files::new() else { return };
    for (ca, hash, leaf) in [
        (P521, "sha256", P256),
        (P521, "sha384", P256),
        (P521, "sha512", P521),
        (P384, "sha512", P256),
        (P256, "sha512", P256),
    ] {
        files.self_sign("ca", ca, "");
        files.issue("leaf", leaf, "ca", hash);
        for version in [Version::Tls12, Version::Tls13] {
            let server =
                ServerFiles { versions: Versions { min: version, max: version }, ..files.server("leaf", Some("ca")) };
            assert_eq!(shake_hands(&server, &files.client(Some("leaf"), "ca")), Ok(()), "{ca} {hash} {version:?}");
        }
        // Another key under the CA's name must not verify.
        files.self_sign("ca", ca, "");
        assert_refused(shake_hands(&files.server("leaf", None), &files.client(None, "ca")), "BadSignature");
    }
}

/// etcd writes its keys as SEC1.
#[test]
fn p521_key_loads_from_sec1() {
    let Some(files) = Files::new() else { return };
    files.self_sign("own", P521, LOCALHOST);
    files.run("openssl ec -in own.key -out sec1.key; mv sec1.key own.key");
    assert_eq!(shake_hands(&files.server("own", None), &files.client(None, "own")), Ok(()));
}

#[test]
fn revocation_list_of_a_p521_ca_applies_even_to_a_certificate_that_is_trusted_itself() {
    let Some(files) = Files::new() else { return };
    files.self_sign("ca", P521, "");
    files.issue("ann", P256, "ca", "sha512");
    files.issue("bob", P256, "ca", "sha512");
    files.run(
        "printf '[ca]\\ndefault_ca=own\\n[own]\\ndatabase=index\\ncrlnumber=number\\ndefault_md=sha512\\n' >config
        touch index; echo 01 >number; cat ca.crt bob.crt >both.crt
        openssl ca -config config -cert ca.crt -keyfile ca.key -revoke bob.crt
        openssl ca -config config -cert ca.crt -keyfile ca.key -revoke ca.crt
        openssl ca -config config -cert ca.crt -keyfile ca.key -gencrl -crldays 1 -out ca.crl",
    );
    for trusted in ["ca", "both"] {
        let server = ServerFiles { revocations: Some(files.path("ca.crl")), ..files.server("ann", Some(trusted)) };
        assert_eq!(shake_hands(&server, &files.client(Some("ann"), "ca")), Ok(()));
        for revoked in ["bob", "ca"] {
            assert_refused(shake_hands(&server, &files.client(Some(revoked), "ca")), "was revoked");
        }
    }
}

#[test]
fn self_signed_certificate_works_only_where_it_is_trusted() {
    let Some(files) = Files::new() else { return };
    files.self_sign("own", P256, LOCALHOST);
    files.self_sign("other", P256, LOCALHOST);
    let (server, client) = (files.server("own", Some("own")), files.client(Some("own"), "own"));
    assert_eq!(shake_hands(&server, &client), Ok(()));
    assert_refused(shake_hands(&server, &files.client(Some("own"), "other")), "is not trusted");
    assert_refused(shake_hands(&server, &files.client(Some("other"), "own")), "is not trusted");
    assert_refused(shake_hands(&ServerFiles { client_names: vec!["ann".to_owned()], ..server }, &client), "Name");
}

#[test]
fn trusted_certificate_still_needs_its_name_purpose_and_validity() {
    let Some(files) = Files::new() else { return };
    let connect = || shake_hands(&files.server("own", Some("own")), &files.client(Some("own"), "own"));
    for (extensions, why) in [
        ("-addext subjectAltName=DNS:elsewhere".to_owned(), "not valid for localhost"),
        (String::new(), LOCALHOST),
        (format!("{LOCALHOST} -addext extendedKeyUsage=clientAuth"), "extended key usage"),
        (format!("{LOCALHOST} -addext extendedKeyUsage=critical,serverAuth"), "extended key usage"),
    ] {
        files.self_sign("own", P256, &extensions);
        assert_refused(connect(), why);
    }
    // Dates from 2050 on have another encoding.
    files.self_sign("own", P256, &format!("{LOCALHOST} -days 36500 -addext extendedKeyUsage=serverAuth,clientAuth"));
    assert_eq!(connect(), Ok(()));
    let trusted = TrustStore::load(&files.path("own.crt")).unwrap();
    let verifier = LoadedTls::load(&files.server("own", Some("own"))).unwrap().verifier.unwrap();
    let own = &trusted.certificates()[0];
    for (seconds, why) in [(1 << 30, "not valid before"), (1 << 34, "the certificate expired")] {
        let now = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        let as_server = trusted.verify_server_cert(own, &[], &"localhost".try_into().unwrap(), &[], now);
        assert_refused(as_server.map_err(|error| explain(&error).unwrap()), why);
        assert_refused(verifier.verify_client_cert(own, &[], now).map_err(|error| explain(&error).unwrap()), why);
    }
}

#[test]
fn unsupported_algorithms_are_named() {
    let Some(files) = Files::new() else { return };
    let secp256k1 = "ec -pkeyopt ec_paramgen_curve:secp256k1";
    files.self_sign("good", P256, LOCALHOST);
    for (key, name) in [("ed448", "Ed448"), ("rsa:1024", "RSA with 1024 bits"), (secp256k1, "secp256k1")] {
        files.self_sign("ca", key, "");
        assert_refused(LoadedTls::load(&files.server("ca", None)), name);
        assert_refused(ClientTls::load(&files.client(Some("ca"), "ca")), name);
        files.issue("leaf", P256, "ca", "sha256");
        assert_refused(shake_hands(&files.server("leaf", None), &files.client(None, "ca")), name);
        assert_refused(shake_hands(&files.server("good", Some("ca")), &files.client(Some("leaf"), "good")), name);
    }
    files.issue("leaf", P256, "good", "sha224");
    assert_refused(shake_hands(&files.server("leaf", None), &files.client(None, "good")), "ECDSA with SHA-224");
}

#[test]
fn recommended_commands_convert_pkcs12_and_reorder_a_chain() {
    let Some(files) = Files::new() else { return };
    files.self_sign("ca", P256, "");
    files.issue("leaf", P256, "ca", "sha256");
    files.run(
        "openssl pkcs12 -export -in leaf.crt -inkey leaf.key -certfile ca.crt -passout pass: -out leaf.p12
        cat ca.crt leaf.crt >\"ann's chain\"; cat ca.crt leaf.key leaf.crt >all",
    );
    let server = |certificate, key| ServerFiles {
        certificate: files.path(certificate),
        key: files.path(key),
        ..ServerFiles::default()
    };
    for (wrong, why, key) in [
        (server("leaf.p12", "leaf.p12"), "PKCS#12", "NEW.pem"),
        (server("ann's chain", "leaf.key"), "wrong order", "leaf.key"),
        (server("all", "all"), "wrong order", "NEW.pem"),
    ] {
        // OpenSSL would ask for the password.
        files.follow_advice(&assert_refused(LoadedTls::load(&wrong), why).replace(".p12 ", ".p12 -passin pass: "));
        assert_eq!(shake_hands(&server("NEW.pem", key), &files.client(None, "ca")), Ok(()));
        assert_eq!(read_certificates(&files.path("NEW.pem")).unwrap().len(), 2);
    }
}

#[test]
fn damaged_certificate_never_panics() {
    let Some(files) = Files::new() else { return };
    files.self_sign("own", "rsa:1024", "-addext extendedKeyUsage=serverAuth");
    let whole = read_certificates(&files.path("own.crt")).unwrap().remove(0).to_vec();
    for at in 0..whole.len() {
        assert_eq!(name_key_type(&whole[..at].into()), "unknown");
        for byte in [0, 1, 0x7f, 0x80, 0x83, 0xff] {
            let mut damaged = whole.clone();
            damaged[at] = byte;
            assert!(!name_key_type(&damaged.into()).is_empty());
        }
    }
}
