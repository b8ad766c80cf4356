//! Tests of loading certificate files and of verifying clients.

use super::*;
use crate::env::TaskSet;
use crate::net::{Limits, Listener, Patience, Security, Unprotected, Wire, root_cause};
use bytes::Bytes;
use futures_util::FutureExt;
use http_body_util::Full;
use hyper::{Request, Response};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

const DAY: Duration = Duration::from_secs(24 * 3_600);
const LONG: Duration = Duration::from_secs(3_600);
const PATIENCE: Patience = Patience { connect: Duration::from_secs(10), unacknowledged: LONG };

#[expect(clippy::disallowed_methods, reason = "rustls looks at the real clock, too")]
fn lasting(lasts: Duration) -> Validity {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    Validity { now_ms: u64::try_from(since.as_millis()).unwrap(), lasts }
}

/// A CA and its directory.
struct Office {
    dir: TempDir,
    authority: Authority,
}

impl Office {
    fn new(name: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let founded = Authority::found(name, lasting(DAY)).unwrap();
        let (certificate, key) = save(&dir, "ca", &founded);
        let authority = Authority::load(&certificate, &key).unwrap();
        Self { dir, authority }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn server(&self) -> ServerFiles {
        let hosts = ["localhost".to_owned(), "127.0.0.1".to_owned()];
        let issued = self.authority.issue(Holder::Server { name: "n1", hosts: &hosts }, lasting(DAY)).unwrap();
        let (certificate, key) = save(&self.dir, "server", &issued);
        ServerFiles { certificate, key, ..ServerFiles::default() }
    }

    fn mutual(&self) -> ServerFiles {
        ServerFiles {
            client_authorities: Some(self.path("ca.crt")),
            client_auth: ClientAuth::Required,
            ..self.server()
        }
    }

    /// Returns the files of a client that trusts this CA and presents a certificate issued by `of`.
    fn client(&self, of: &Office, user: &str, lasts: Duration) -> ClientFiles {
        let mut validity = lasting(DAY);
        if lasts.is_zero() {
            validity.now_ms -= 2 * 24 * 3_600 * 1_000;
        }
        let issued = of.authority.issue(Holder::Client { user }, validity).unwrap();
        let (certificate, key) = save(&of.dir, user, &issued);
        ClientFiles { certificate: Some(certificate), key: Some(key), ..self.stranger() }
    }

    fn stranger(&self) -> ClientFiles {
        ClientFiles { authorities: Some(self.path("ca.crt")), ..ClientFiles::default() }
    }
}

fn save(dir: &TempDir, name: &str, issued: &Issued) -> (PathBuf, PathBuf) {
    let (certificate, key) = (dir.path().join(format!("{name}.crt")), dir.path().join(format!("{name}.key")));
    std::fs::write(&certificate, &issued.certificate).unwrap();
    std::fs::write(&key, &issued.key).unwrap();
    (certificate, key)
}

struct Port {
    address: SocketAddr,
    served: watch::Sender<Arc<Served>>,
    stop: CancellationToken,
    tasks: TaskSet,
}

impl Port {
    async fn open(files: &ServerFiles, plaintext_too: bool) -> Self {
        let served = watch::Sender::new(Arc::new(Served::load(files).unwrap()));
        let tls = ServerTls::new(served.subscribe(), plaintext_too);
        let listener = Listener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.unwrap().with_tls(Some(tls));
        let (address, stop, tasks) = (listener.address(), CancellationToken::new(), TaskSet::new());
        let limits = Limits {
            connections_max: 10,
            streams_max: 1_000,
            head_bytes_max: 16 << 10,
            headers_max: 10,
            head_timeout: Duration::from_secs(1),
            idle_timeout: LONG,
            stall_timeout: LONG,
        };
        let handler = |request: Request<hyper::body::Incoming>| {
            let named = request.extensions().get::<Certificate>().and_then(|shown| shown.name(Naming::CommonName));
            let who = named.map_or_else(|| "nobody".to_owned(), str::to_owned);
            let who = if request.extensions().get::<Unprotected>().is_some() { "unprotected".to_owned() } else { who };
            async move { Response::new(Full::new(Bytes::from(who))) }
        };
        let serving = listener.serve(handler, limits, tasks.clone(), stop.clone(), LONG);
        tasks.spawn("listener", serving.map(drop));
        Self { address, served, stop, tasks }
    }

    async fn connect(&self, security: Security) -> Result<Wire, String> {
        let dialled = security.dial(&format!("localhost:{}", self.address.port()), PATIENCE).await;
        dialled.map_err(|error| root_cause(&error))
    }

    /// Connects and returns the name that the port sees for this client, or the reason for the refusal.
    async fn meets(&self, files: &ClientFiles) -> Result<String, String> {
        let mut wire = self.connect(Security::Tls(ClientTls::load(files).unwrap().http1())).await?;
        ask(&mut wire).await
    }

    async fn end(self) {
        self.stop.cancel();
        assert!(self.tasks.stop(Duration::from_secs(10)).await);
    }
}

async fn ask(wire: &mut Wire) -> Result<String, String> {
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
async fn who_gets_in_by_a_certificate_and_who_does_not() {
    let (ours, theirs) = (Office::new("ours"), Office::new("theirs"));
    let ann = ours.client(&ours, "ann", DAY);
    let bob = ours.client(&ours, "bob", DAY);
    let list = ours.authority.revoke(&[ours.path("bob.crt")], None, lasting(DAY)).unwrap();
    std::fs::write(ours.path("ca.crl"), list).unwrap();
    let files = ServerFiles { revocations: Some(ours.path("ca.crl")), ..ours.mutual() };
    let port = Port::open(&files, false).await;
    assert_eq!(port.meets(&ann).await.as_deref(), Ok("ann"));
    let refused = [
        (ours.stranger(), "requires a certificate"),
        (ours.client(&theirs, "ann", DAY), "does not trust the authority"),
        (ours.client(&ours, "late", Duration::ZERO), "has ended"),
        (bob, "was revoked"),
    ];
    for (files, why) in refused {
        let refusal = port.meets(&files).await.unwrap_err();
        assert!(refusal.contains(why), "{refusal} instead of {why}");
    }
    let unknown = port.meets(&ClientFiles { authorities: Some(theirs.path("ca.crt")), ..ann }).await.unwrap_err();
    assert!(unknown.contains("not trusted here"), "{unknown}");
    port.end().await;
}

/// Other key exchange groups cost a server and its clients several times as much.
#[tokio::test]
async fn a_client_that_knows_every_key_exchange_gets_the_cheapest() {
    let office = Office::new("ours");
    let port = Port::open(&office.server(), false).await;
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
    port.end().await;
}

#[tokio::test]
async fn a_certificate_that_is_optional_still_has_to_be_right() {
    let (ours, theirs) = (Office::new("ours"), Office::new("theirs"));
    let port = Port::open(&ServerFiles { client_auth: ClientAuth::Optional, ..ours.mutual() }, false).await;
    assert_eq!(port.meets(&ours.stranger()).await.as_deref(), Ok("nobody"));
    assert_eq!(port.meets(&ours.client(&ours, "ann", DAY)).await.as_deref(), Ok("ann"));
    assert!(port.meets(&ours.client(&theirs, "ann", DAY)).await.is_err());
    port.end().await;
}

#[tokio::test]
async fn a_revoked_client_is_cut_off_and_others_stay() {
    let office = Office::new("ours");
    let files = office.mutual();
    let port = Port::open(&files, false).await;
    let open = async |user: &str| {
        let tls = ClientTls::load(&office.client(&office, user, DAY)).unwrap();
        let mut wire = port.connect(Security::Tls(tls.http1())).await.unwrap();
        assert_eq!(ask(&mut wire).await.as_deref(), Ok(user));
        wire
    };
    let (mut ann, mut bob) = (open("ann").await, open("bob").await);
    let list = office.authority.revoke(&[office.path("bob.crt")], None, lasting(DAY)).unwrap();
    std::fs::write(office.path("ca.crl"), list).unwrap();
    let files = ServerFiles { revocations: Some(office.path("ca.crl")), ..files };
    port.served.send_replace(Arc::new(Served::load(&files).unwrap()));
    let ended = tokio::time::timeout(Duration::from_secs(5), bob.read(&mut [0])).await.expect("it stays open");
    assert!(!matches!(ended, Ok(1..)));
    assert_eq!(ask(&mut ann).await.as_deref(), Ok("ann"));
    port.end().await;
}

#[tokio::test]
async fn plaintext_is_served_where_it_may_be_and_told_off_elsewhere() {
    let office = Office::new("ours");
    for (plaintext_too, answer) in [(true, "nobody"), (false, "unprotected")] {
        let port = Port::open(&office.server(), plaintext_too).await;
        let mut plain = port.connect(Security::Plain).await.unwrap();
        assert_eq!(ask(&mut plain).await.as_deref(), Ok(answer));
        assert_eq!(port.meets(&office.stranger()).await.as_deref(), Ok("nobody"));
        port.end().await;
    }
}

#[tokio::test]
async fn who_says_nothing_is_not_waited_for() {
    let office = Office::new("ours");
    let port = Port::open(&office.server(), false).await;
    for begun in [&b""[..], b"\x16\x03\x01"] {
        let mut silent = port.connect(Security::Plain).await.unwrap();
        silent.write_all(begun).await.unwrap();
        let ended = tokio::time::timeout(Duration::from_secs(5), silent.read(&mut [0])).await;
        assert!(matches!(ended, Ok(Ok(0) | Err(_))), "{begun:?}");
    }
    port.end().await;
}

#[tokio::test]
async fn a_client_may_have_to_be_a_certain_host() {
    let office = Office::new("ours");
    let host = |name: &str| {
        let hosts = [format!("{name}.example")];
        let issued = office.authority.issue(Holder::Server { name, hosts: &hosts }, lasting(DAY)).unwrap();
        let (certificate, key) = save(&office.dir, name, &issued);
        ClientFiles { certificate: Some(certificate), key: Some(key), ..office.stranger() }
    };
    let files = ServerFiles { client_hosts: vec!["a.example".into(), "b.example".into()], ..office.mutual() };
    let port = Port::open(&files, false).await;
    assert_eq!(port.meets(&host("b")).await.as_deref(), Ok("b"));
    assert!(port.meets(&host("c")).await.is_err());
    port.end().await;
}

#[test]
fn files_are_read_as_people_save_them() {
    let office = Office::new("ours");
    let path = office.server().certificate;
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
fn keys_come_in_three_forms() {
    let office = Office::new("ours");
    let pkcs8 = office.server().key;
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("net/tls/tests");
    for path in [pkcs8, folder.join("rsa.pkcs1.pem"), folder.join("p256.sec1.pem")] {
        let key = read_key(&path).unwrap();
        assert!(provider().key_provider.load_private_key(key).is_ok(), "{}", path.display());
    }
}

#[test]
fn what_is_wrong_with_a_file_is_said_with_its_name() {
    let office = Office::new("ours");
    let fine = office.server();
    let wrong = |name: &str, text: &str| {
        std::fs::write(office.path(name), text).unwrap();
        office.path(name)
    };
    let complaint = |files: ServerFiles| Served::load(&files).unwrap_err().to_string();
    let other = office.server();
    let swapped = ServerFiles { certificate: office.path("ca.crt"), ..other };
    let cases = [
        (ServerFiles { certificate: office.path("none"), ..fine.clone() }, "none", "No such file"),
        (ServerFiles { certificate: wrong("empty", ""), ..fine.clone() }, "empty", "it is empty"),
        (
            ServerFiles { certificate: fine.key.clone(), ..fine.clone() },
            "server.key",
            "no certificate in it, but: private key",
        ),
        (ServerFiles { key: fine.certificate.clone(), ..fine.clone() }, "server.crt", "no private key in it"),
        (
            ServerFiles { key: wrong("locked", "-----BEGIN ENCRYPTED PRIVATE KEY-----\n"), ..fine.clone() },
            "locked",
            "encrypted",
        ),
        (swapped, "server.key", "not the key of the certificate in"),
        (
            ServerFiles { revocations: Some(fine.certificate.clone()), ..office.mutual() },
            "server.crt",
            "no revocation list in it, but: certificate",
        ),
    ];
    for (files, name, why) in cases {
        let complaint = complaint(files);
        assert!(complaint.contains(name) && complaint.contains(why), "{complaint}");
    }
}

/// A CA can be replaced by another of the same name. A revocation list applies only to the CA that signed it.
#[tokio::test]
async fn two_authorities_of_one_name_are_told_apart() {
    let (former, next) = (Office::new("ca"), Office::new("ca"));
    let (ann, bob) = (former.client(&former, "ann", DAY), former.client(&former, "bob", DAY));
    let cat = former.client(&next, "cat", DAY);
    let list = former.authority.revoke(&[former.path("bob.crt")], None, lasting(DAY)).unwrap();
    std::fs::write(former.path("ca.crl"), list).unwrap();
    let both = [former.path("ca.crt"), next.path("ca.crt")].map(|path| std::fs::read(path).unwrap()).concat();
    std::fs::write(former.path("both.crt"), both).unwrap();
    let trusted = Some(former.path("both.crt"));
    let files =
        ServerFiles { client_authorities: trusted, revocations: Some(former.path("ca.crl")), ..former.mutual() };
    let port = Port::open(&files, false).await;
    assert_eq!(port.meets(&ann).await.as_deref(), Ok("ann"));
    assert_eq!(port.meets(&cat).await.as_deref(), Ok("cat"));
    let refusal = port.meets(&bob).await.unwrap_err();
    assert!(refusal.contains("was revoked"), "{refusal}");
    port.end().await;
}

#[test]
fn a_list_keeps_what_was_revoked_before() {
    let office = Office::new("ours");
    let (ann, bob) = (office.client(&office, "ann", DAY), office.client(&office, "bob", DAY));
    let list = office.path("ca.crl");
    for files in [ann, bob] {
        let former = Some(list.as_path()).filter(|list| list.exists());
        let text = office.authority.revoke(&[files.certificate.unwrap()], former, lasting(DAY)).unwrap();
        std::fs::write(&list, text).unwrap();
    }
    let der = files::read_revocations(&list).unwrap();
    let (_, parsed) = x509_parser::parse_x509_crl(&der[0]).unwrap();
    assert_eq!(parsed.iter_revoked_certificates().count(), 2);
    let theirs = Office::new("theirs");
    let foreign = theirs.server().certificate;
    assert!(office.authority.revoke(&[foreign], None, lasting(DAY)).unwrap_err().to_string().contains("issued by"));
}
