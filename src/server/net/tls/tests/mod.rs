//! Tests of loading certificate files and of verifying clients.

mod openssl;

use super::*;
use crate::{DialTimeouts, Limits, Listener, Security, Unprotected, Wire, root_cause};
use bytes::Bytes;
use futures_util::FutureExt;
use http_body_util::Full;
use hyper::{Request, Response};
use rustls::HandshakeKind;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tempfile::TempDir;
use tenure_env::TaskSet;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

const DAY: Duration = Duration::from_secs(24 * 3_600);
const LONG: Duration = Duration::from_secs(3_600);
const DIAL_TIMEOUTS: DialTimeouts = DialTimeouts { connect: Duration::from_secs(10), unacknowledged: LONG };

#[expect(clippy::disallowed_methods, reason = "rustls looks at the real clock, too")]
fn validity_from_now(lasts: Duration) -> Validity {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    Validity { now_ms: u64::try_from(since.as_millis()).unwrap(), lasts }
}

/// A CA and its directory.
struct TestCa {
    dir: TempDir,
    authority: Authority,
}

impl TestCa {
    fn new(name: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let founded = Authority::generate(name, validity_from_now(DAY)).unwrap();
        let (certificate, key) = save_certificate_and_key(&dir, "ca", &founded);
        let authority = Authority::load(&certificate, &key).unwrap();
        Self { dir, authority }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn issue_server_files(&self) -> ServerFiles {
        let hosts = ["localhost".to_owned(), "127.0.0.1".to_owned()];
        let issued =
            self.authority.issue(Holder::Server { name: "n1", hosts: &hosts }, validity_from_now(DAY)).unwrap();
        let (certificate, key) = save_certificate_and_key(&self.dir, "server", &issued);
        ServerFiles { certificate, key, ..ServerFiles::default() }
    }

    fn issue_mutual_tls_files(&self) -> ServerFiles {
        ServerFiles {
            client_authorities: Some(self.path("ca.crt")),
            client_auth: ClientAuth::Required,
            ..self.issue_server_files()
        }
    }

    /// Returns the files of a client that trusts this CA and presents a certificate issued by `of`.
    fn issue_client_files(&self, of: &TestCa, user: &str, lasts: Duration) -> ClientFiles {
        let mut validity = validity_from_now(DAY);
        if lasts.is_zero() {
            validity.now_ms -= 2 * 24 * 3_600 * 1_000;
        }
        let issued = of.authority.issue(Holder::Client { user }, validity).unwrap();
        let (certificate, key) = save_certificate_and_key(&of.dir, user, &issued);
        ClientFiles { certificate: Some(certificate), key: Some(key), ..self.anonymous_client_files() }
    }

    fn anonymous_client_files(&self) -> ClientFiles {
        ClientFiles { authorities: Some(self.path("ca.crt")), ..ClientFiles::default() }
    }
}

fn save_certificate_and_key(dir: &TempDir, name: &str, issued: &Issued) -> (PathBuf, PathBuf) {
    let (certificate, key) = (dir.path().join(format!("{name}.crt")), dir.path().join(format!("{name}.key")));
    std::fs::write(&certificate, &issued.certificate).unwrap();
    std::fs::write(&key, &issued.key).unwrap();
    (certificate, key)
}

struct TestServer {
    address: SocketAddr,
    config: watch::Sender<Arc<LoadedTls>>,
    stop: CancellationToken,
    tasks: TaskSet,
}

impl TestServer {
    async fn start(files: &ServerFiles, plaintext_too: bool) -> Self {
        Self::start_with_head_timeout(files, plaintext_too, LONG).await
    }

    async fn start_with_head_timeout(files: &ServerFiles, plaintext_too: bool, head_timeout: Duration) -> Self {
        let served = watch::Sender::new(Arc::new(LoadedTls::load(files).unwrap()));
        let tls = ServerTls::new(served.subscribe(), plaintext_too);
        let listener = Listener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.unwrap().with_tls(Some(tls));
        let (address, stop, tasks) = (listener.address(), CancellationToken::new(), TaskSet::new());
        let limits = Limits {
            connections_max: 10,
            streams_max: 1_000,
            head_bytes_max: 16 << 10,
            headers_max: 10,
            head_timeout,
            idle_timeout: LONG,
            stall_timeout: LONG,
        };
        let handler = |request: Request<crate::RequestBody>| {
            let named = request.extensions().get::<Certificate>().and_then(|shown| shown.name(Naming::CommonName));
            let who = named.map_or_else(|| "nobody".to_owned(), str::to_owned);
            let who = if request.extensions().get::<Unprotected>().is_some() { "unprotected".to_owned() } else { who };
            async move { Response::new(Full::new(Bytes::from(who))) }
        };
        let serving = listener.serve(handler, limits, tasks.clone(), stop.clone(), LONG);
        tasks.spawn("listener", serving.map(drop));
        Self { address, config: served, stop, tasks }
    }

    async fn connect(&self, security: Security) -> Result<Wire, String> {
        let dialled = security.dial(&format!("localhost:{}", self.address.port()), DIAL_TIMEOUTS).await;
        dialled.map_err(|error| root_cause(&error))
    }

    /// Connects and returns the name that the port sees for this client, or the reason for the refusal.
    async fn fetch_client_name(&self, files: &ClientFiles) -> Result<String, String> {
        let mut wire = self.connect(Security::Tls(ClientTls::load(files).unwrap().to_http1())).await?;
        send_request(&mut wire).await
    }

    async fn stop(self) {
        self.stop.cancel();
        assert!(self.tasks.stop(Duration::from_secs(10)).await);
    }
}

async fn send_request(wire: &mut Wire) -> Result<String, String> {
    let asked = async {
        wire.write_all(b"GET / HTTP/1.1\r\nhost: h\r\n\r\n").await?;
        wire.flush().await?;
        let mut answer = Vec::new();
        while !answer.windows(4).any(|window| window == b"\r\n\r\n") {
            if wire.read_buf(&mut answer).await? == 0 {
                return Err(std::io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(String::from_utf8_lossy(&answer).rsplit("\r\n").next().unwrap_or_default().to_owned())
    };
    asked.await.map_err(|error: std::io::Error| root_cause(&error))
}

#[tokio::test]
async fn missing_foreign_expired_and_revoked_certificates_are_rejected() {
    let (ours, theirs) = (TestCa::new("ours"), TestCa::new("theirs"));
    let ann = ours.issue_client_files(&ours, "ann", DAY);
    let bob = ours.issue_client_files(&ours, "bob", DAY);
    let list = ours.authority.revoke(&[ours.path("bob.crt")], None, validity_from_now(DAY)).unwrap();
    std::fs::write(ours.path("ca.crl"), list).unwrap();
    let files = ServerFiles { revocations: Some(ours.path("ca.crl")), ..ours.issue_mutual_tls_files() };
    let port = TestServer::start(&files, false).await;
    assert_eq!(port.fetch_client_name(&ann).await.as_deref(), Ok("ann"));
    let refused = [
        (ours.anonymous_client_files(), "requires a certificate"),
        (ours.issue_client_files(&theirs, "ann", DAY), "does not trust the authority"),
        (ours.issue_client_files(&ours, "late", Duration::ZERO), "has expired"),
        (bob, "was revoked"),
    ];
    for (files, why) in refused {
        let refusal = port.fetch_client_name(&files).await.unwrap_err();
        assert!(refusal.contains(why), "{refusal} instead of {why}");
    }
    let unknown =
        port.fetch_client_name(&ClientFiles { authorities: Some(theirs.path("ca.crt")), ..ann }).await.unwrap_err();
    assert!(unknown.contains("is not trusted"), "{unknown}");
    port.stop().await;
}

/// Other key exchange groups cost a server and its clients several times as much.
#[tokio::test]
async fn server_negotiates_the_cheapest_key_exchange() {
    let office = TestCa::new("ours");
    let port = TestServer::start(&office.issue_server_files(), false).await;
    let mut roots = rustls::RootCertStore::empty();
    roots.add(read_certificates(&office.path("ca.crt")).unwrap().remove(0)).unwrap();
    #[expect(deprecated, reason = "as `provider`")]
    let every = rustls::crypto::ring::default_provider();
    let config = rustls::ClientConfig::builder_with_provider(Arc::new(every))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let stream = tokio::net::TcpStream::connect(port.address).await.unwrap();
    let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
    let stream = connector.connect("localhost".try_into().unwrap(), stream).await.unwrap();
    let exchange = stream.get_ref().1.negotiated_key_exchange_group().unwrap().name();
    assert!([rustls::NamedGroup::X25519, rustls::NamedGroup::secp256r1].contains(&exchange), "{exchange:?}");
    drop(stream);
    port.stop().await;
}

#[tokio::test]
async fn optional_client_certificate_must_be_valid_if_presented() {
    let (ours, theirs) = (TestCa::new("ours"), TestCa::new("theirs"));
    let port =
        TestServer::start(&ServerFiles { client_auth: ClientAuth::Optional, ..ours.issue_mutual_tls_files() }, false)
            .await;
    assert_eq!(port.fetch_client_name(&ours.anonymous_client_files()).await.as_deref(), Ok("nobody"));
    assert_eq!(port.fetch_client_name(&ours.issue_client_files(&ours, "ann", DAY)).await.as_deref(), Ok("ann"));
    assert!(port.fetch_client_name(&ours.issue_client_files(&theirs, "ann", DAY)).await.is_err());
    port.stop().await;
}

#[tokio::test]
async fn revocation_disconnects_only_the_revoked_client() {
    let office = TestCa::new("ours");
    let files = office.issue_mutual_tls_files();
    let port = TestServer::start(&files, false).await;
    let open = async |user: &str| {
        let tls = ClientTls::load(&office.issue_client_files(&office, user, DAY)).unwrap();
        let mut wire = port.connect(Security::Tls(tls.to_http1())).await.unwrap();
        assert_eq!(send_request(&mut wire).await.as_deref(), Ok(user));
        wire
    };
    let (mut ann, mut bob) = (open("ann").await, open("bob").await);
    let list = office.authority.revoke(&[office.path("bob.crt")], None, validity_from_now(DAY)).unwrap();
    std::fs::write(office.path("ca.crl"), list).unwrap();
    let files = ServerFiles { revocations: Some(office.path("ca.crl")), ..files };
    port.config.send_replace(Arc::new(LoadedTls::load(&files).unwrap()));
    let ended = tokio::time::timeout(Duration::from_secs(30), bob.read(&mut [0])).await.expect("it stays open");
    assert!(!matches!(ended, Ok(1..)));
    assert_eq!(send_request(&mut ann).await.as_deref(), Ok("ann"));
    port.stop().await;
}

#[tokio::test]
async fn plaintext_is_marked_unprotected_unless_the_port_allows_it() {
    let office = TestCa::new("ours");
    for (plaintext_too, answer) in [(true, "nobody"), (false, "unprotected")] {
        let port = TestServer::start(&office.issue_server_files(), plaintext_too).await;
        let mut plain = port.connect(Security::Plain).await.unwrap();
        assert_eq!(send_request(&mut plain).await.as_deref(), Ok(answer));
        assert_eq!(port.fetch_client_name(&office.anonymous_client_files()).await.as_deref(), Ok("nobody"));
        port.stop().await;
    }
}

#[tokio::test]
async fn silent_client_times_out_during_the_handshake() {
    let office = TestCa::new("ours");
    let port = TestServer::start_with_head_timeout(&office.issue_server_files(), false, Duration::from_secs(1)).await;
    for begun in [&b""[..], b"\x16\x03\x01"] {
        let mut silent = port.connect(Security::Plain).await.unwrap();
        silent.write_all(begun).await.unwrap();
        let ended = tokio::time::timeout(Duration::from_secs(30), silent.read(&mut [0])).await;
        assert!(matches!(ended, Ok(Ok(0) | Err(_))), "{begun:?}");
    }
    port.stop().await;
}

#[tokio::test]
async fn client_certificate_must_match_an_allowed_host() {
    let office = TestCa::new("ours");
    let host = |name: &str| {
        let hosts = [format!("{name}.example")];
        let issued = office.authority.issue(Holder::Server { name, hosts: &hosts }, validity_from_now(DAY)).unwrap();
        let (certificate, key) = save_certificate_and_key(&office.dir, name, &issued);
        ClientFiles { certificate: Some(certificate), key: Some(key), ..office.anonymous_client_files() }
    };
    let files =
        ServerFiles { client_hosts: vec!["a.example".into(), "b.example".into()], ..office.issue_mutual_tls_files() };
    let port = TestServer::start(&files, false).await;
    assert_eq!(port.fetch_client_name(&host("b")).await.as_deref(), Ok("b"));
    assert!(port.fetch_client_name(&host("c")).await.is_err());
    port.stop().await;
}

#[test]
fn certificate_files_load_in_common_encodings() {
    let office = TestCa::new("ours");
    let path = office.issue_server_files().certificate;
    let text = std::fs::read_to_string(&path).unwrap();
    let expected = read_certificates(&path).unwrap();
    let utf16: Vec<u8> = ("\u{feff}".to_owned() + &text).encode_utf16().flat_map(u16::to_le_bytes).collect();
    let saved = [
        text.replace('\n', "\r\n").into_bytes(),
        ("\u{feff}".to_owned() + &text).into_bytes(),
        utf16,
        text.lines().map(|line| format!("    {line}\n")).collect::<String>().into_bytes(),
        format!("subject=CN = n1\n\n{text}\nthe end").into_bytes(),
        expected[0].to_vec(),
    ];
    for saved in saved {
        std::fs::write(&path, &saved).unwrap();
        assert_eq!(read_certificates(&path).unwrap(), expected, "{}", String::from_utf8_lossy(&saved));
    }
}

#[test]
fn pkcs1_pkcs8_and_sec1_keys_load() {
    let office = TestCa::new("ours");
    let pkcs8 = office.issue_server_files().key;
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tls/tests");
    for path in [pkcs8, folder.join("rsa.pkcs1.pem"), folder.join("p256.sec1.pem")] {
        let key = read_key(&path).unwrap();
        assert!(crypto_provider().key_provider.load_private_key(key).is_ok(), "{}", path.display());
    }
}

#[test]
fn load_errors_name_the_file_and_the_cause() {
    let office = TestCa::new("ours");
    let fine = office.issue_server_files();
    let wrong = |name: &str, text: &str| {
        std::fs::write(office.path(name), text).unwrap();
        office.path(name)
    };
    let complaint = |files: ServerFiles| LoadedTls::load(&files).unwrap_err().to_string();
    let other = office.issue_server_files();
    let swapped = ServerFiles { certificate: office.path("ca.crt"), ..other };
    let cases = [
        (ServerFiles { certificate: office.path("none"), ..fine.clone() }, "none", "No such file"),
        (ServerFiles { certificate: wrong("empty", ""), ..fine.clone() }, "empty", "it is empty"),
        (
            ServerFiles { certificate: fine.key.clone(), ..fine.clone() },
            "server.key",
            "no certificate in it, only: private key",
        ),
        (ServerFiles { key: fine.certificate.clone(), ..fine.clone() }, "server.crt", "no private key in it"),
        (
            ServerFiles { key: wrong("locked", "-----BEGIN ENCRYPTED PRIVATE KEY-----\n"), ..fine.clone() },
            "locked",
            "encrypted",
        ),
        (swapped, "server.key", "not the key of the certificate in"),
        (
            ServerFiles { revocations: Some(fine.certificate.clone()), ..office.issue_mutual_tls_files() },
            "server.crt",
            "no revocation list in it, only: certificate",
        ),
    ];
    for (files, name, why) in cases {
        let complaint = complaint(files);
        assert!(complaint.contains(name) && complaint.contains(why), "{complaint}");
    }
}

/// A CA can be replaced by another of the same name. A revocation list applies only to the CA that signed it.
#[tokio::test]
async fn revocation_list_applies_only_to_the_ca_that_signed_it() {
    let (former, next) = (TestCa::new("ca"), TestCa::new("ca"));
    let (ann, bob) = (former.issue_client_files(&former, "ann", DAY), former.issue_client_files(&former, "bob", DAY));
    let cat = former.issue_client_files(&next, "cat", DAY);
    let list = former.authority.revoke(&[former.path("bob.crt")], None, validity_from_now(DAY)).unwrap();
    std::fs::write(former.path("ca.crl"), list).unwrap();
    let both = [former.path("ca.crt"), next.path("ca.crt")].map(|path| std::fs::read(path).unwrap()).concat();
    std::fs::write(former.path("both.crt"), both).unwrap();
    let trusted = Some(former.path("both.crt"));
    let files = ServerFiles {
        client_authorities: trusted,
        revocations: Some(former.path("ca.crl")),
        ..former.issue_mutual_tls_files()
    };
    let port = TestServer::start(&files, false).await;
    assert_eq!(port.fetch_client_name(&ann).await.as_deref(), Ok("ann"));
    assert_eq!(port.fetch_client_name(&cat).await.as_deref(), Ok("cat"));
    let refusal = port.fetch_client_name(&bob).await.unwrap_err();
    assert!(refusal.contains("was revoked"), "{refusal}");
    port.stop().await;
}

#[test]
fn new_revocation_list_keeps_earlier_entries() {
    let office = TestCa::new("ours");
    let (ann, bob) = (office.issue_client_files(&office, "ann", DAY), office.issue_client_files(&office, "bob", DAY));
    let list = office.path("ca.crl");
    for files in [ann, bob] {
        let former = Some(list.as_path()).filter(|list| list.exists());
        let text = office.authority.revoke(&[files.certificate.unwrap()], former, validity_from_now(DAY)).unwrap();
        std::fs::write(&list, text).unwrap();
    }
    let der = tenure_dial::read_revocations(&list).unwrap();
    let (_, parsed) = x509_parser::parse_x509_crl(&der[0]).unwrap();
    assert_eq!(parsed.iter_revoked_certificates().count(), 2);
    let theirs = TestCa::new("theirs");
    let foreign = theirs.issue_server_files().certificate;
    assert!(
        office
            .authority
            .revoke(&[foreign], None, validity_from_now(DAY))
            .unwrap_err()
            .to_string()
            .contains("issued by")
    );
}

#[tokio::test]
async fn session_is_resumed_only_on_a_port_that_asks_for_no_certificate() {
    let office = TestCa::new("office");
    for (files, second) in
        [(office.issue_server_files(), HandshakeKind::Resumed), (office.issue_mutual_tls_files(), HandshakeKind::Full)]
    {
        let server = TestServer::start(&files, false).await;
        let client = ClientTls::load(&office.issue_client_files(&office, "ann", DAY)).unwrap();
        for expected in [HandshakeKind::Full, second] {
            let mut wire = server.connect(Security::Tls(client.to_http1())).await.unwrap();
            send_request(&mut wire).await.unwrap();
            let Wire::Tls(stream) = wire else { panic!("no TLS was spoken") };
            assert_eq!(stream.get_ref().1.handshake_kind(), Some(expected));
        }
        server.stop().await;
    }
}
