//! Loads a port's certificates at startup, and reloads them whenever their files change.
//!
//! Invariants: new files take effect only if they all match each other, and until then the old ones stay in use. Files
//! that stay invalid for longer than a replacement takes are reported. A self-signed certificate is renewed before it
//! expires.

use crate::config::{Settings, Tls, TlsMode};
use crate::data_dir::identity::DataDir;
use crate::data_dir::permissions::TLS_KEY_FILE;
use crate::data_dir::private_files;
use crate::error::{NodeError, setting_error};
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::{Clock, TaskSet};
use tenure_net::tls::{
    CertificateInfo, LoadedTls, MemberKey, ServerFiles, ServerTls, TlsError, Validity, format_unix_seconds, self_signed,
};
use tenure_service::{CertificateEnd, Certificates, Service};
use tenure_storage::encryption::Keyring;
use tokio::sync::{Notify, watch};

/// How often the files are polled, so that a revocation takes effect within a second.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// After this many polls, mismatched files count as broken rather than half replaced.
const MISMATCH_POLLS_MAX: u32 = 8;
const SELF_SIGNED_VALIDITY: Duration = Duration::from_secs(365 * 24 * 3_600);
const SELF_SIGNED_RENEW_BEFORE: Duration = Duration::from_secs(30 * 24 * 3_600);

type TlsLoader = Box<dyn Fn(&ServerFiles) -> Result<LoadedTls, TlsError> + Send + Sync>;

/// The TLS configuration of a port, and the files that it is loaded from.
pub(crate) struct PortTls {
    /// The labels under which the port's certificate and its CA certificates are reported.
    usages: [&'static str; 2],
    files: ServerFiles,
    load: TlsLoader,
    self_signed: Option<SelfSigned>,
    served: watch::Sender<Arc<LoadedTls>>,
    clock: Arc<dyn Clock>,
    allow_plaintext: bool,
}

/// The name and hosts for this member's self-signed certificate.
#[derive(Debug)]
struct SelfSigned {
    name: String,
    hosts: Vec<String>,
    /// Its key is in the data directory, and is encrypted like that.
    keys: Keyring,
}

impl PortTls {
    /// Loads the TLS configuration of the client port. Returns `None` if TLS is off.
    pub(crate) fn load_for_client_port(
        config: &Settings,
        data: &DataDir,
        clock: Arc<dyn Clock>,
    ) -> Result<Option<Self>, NodeError> {
        let Some(Tls { mode, files, makes_own }) = config.tls.clone() else { return Ok(None) };
        let (files, own) = match makes_own {
            false => (files, None),
            true => {
                let key = data.root.join(TLS_KEY_FILE);
                let files = ServerFiles { certificate: key.with_extension("crt"), key, ..files };
                (
                    files,
                    Some(SelfSigned {
                        name: config.name.clone(),
                        hosts: list_client_hosts(config),
                        keys: data.keyring.clone(),
                    }),
                )
            }
        };
        let failed = |error: TlsError| setting_error(error.to_string());
        if let Some(own) = &own {
            own.renew_if_needed(&files, &*clock).map_err(failed)?;
        }
        let plaintext_too = mode != TlsMode::Require;
        let load: TlsLoader = match own.as_ref().map(|own| own.keys.clone()) {
            Some(keys) => Box::new(move |files| load_self_signed(files, &keys)),
            None => Box::new(LoadedTls::load),
        };
        Self::from_files(["server", "client-ca"], files, own, load, clock, plaintext_too).map(Some)
    }

    /// Loads the TLS configuration of the peer port. Returns `None` unless the members use a CA.
    pub(crate) fn load_for_peer_port(
        config: &Settings,
        key: Arc<MemberKey>,
        clock: Arc<dyn Clock>,
    ) -> Result<Option<Self>, NodeError> {
        let Some(files) = config.peer_tls.clone() else { return Ok(None) };
        let load = move |files: &ServerFiles| LoadedTls::load_for_members(files, &key);
        Self::from_files(["peer", "peer-ca"], files, None, Box::new(load), clock, false).map(Some)
    }

    fn from_files(
        usages: [&'static str; 2],
        files: ServerFiles,
        own: Option<SelfSigned>,
        load: TlsLoader,
        clock: Arc<dyn Clock>,
        plaintext_too: bool,
    ) -> Result<Self, NodeError> {
        let served = load(&files).map_err(|error| setting_error(error.to_string()))?;
        log_if_expired_or_not_yet_valid(&served.own, &*clock);
        warn_if_world_readable(&files.key);
        Ok(Self {
            usages,
            files,
            load,
            self_signed: own,
            served: watch::Sender::new(Arc::new(served)),
            clock,
            allow_plaintext: plaintext_too,
        })
    }

    pub(crate) fn watch_config(&self) -> watch::Receiver<Arc<LoadedTls>> {
        self.served.subscribe()
    }

    pub(crate) fn to_server_tls(&self) -> ServerTls {
        ServerTls::new(self.served.subscribe(), self.allow_plaintext)
    }

    /// Reloads changed files until stopped. Notifying `now` forces a reload even if they look unchanged.
    pub(crate) async fn reload_on_change(self, service: Service, tasks: TaskSet, now: Arc<Notify>) {
        let this = Arc::new(self);
        let mut seen = this.read_file_stamps(&tasks).await;
        let (mut bad_for, mut failure) = (0, None);
        this.report_certificates(&service, None);
        loop {
            let asked = tokio::time::timeout(POLL_INTERVAL, now.notified()).await.is_ok();
            this.renew_self_signed(&tasks).await;
            let stamps = this.read_file_stamps(&tasks).await;
            if stamps == seen && bad_for == 0 && !asked {
                continue;
            }
            seen = stamps;
            let loading = Arc::clone(&this);
            match tasks.run_blocking(move || (loading.load)(&loading.files)).await {
                Some(Ok(served)) => {
                    tracing::info!(
                        subject = %served.own.subject,
                        ends = %format_unix_seconds(served.own.ends),
                        "certificates reloaded"
                    );
                    log_if_expired_or_not_yet_valid(&served.own, &*this.clock);
                    this.served.send_replace(Arc::new(served));
                    (bad_for, failure) = (0, None);
                }
                Some(Err(error)) => {
                    bad_for += 1;
                    let why = Some(error.to_string());
                    if bad_for < MISMATCH_POLLS_MAX && !asked || why == failure {
                        continue;
                    }
                    tracing::error!("cannot use the new certificates; keeping the previous ones: {error}");
                    failure = why;
                }
                None => continue,
            }
            this.report_certificates(&service, failure.clone());
        }
    }

    async fn renew_self_signed(self: &Arc<Self>, tasks: &TaskSet) {
        let Some(own) = &self.self_signed else { return };
        if !own.needs_renewal(&self.served.borrow().own, &*self.clock) {
            return;
        }
        let this = Arc::clone(self);
        let renewed = tasks
            .run_blocking(move || this.self_signed.as_ref().map(|own| own.renew_if_needed(&this.files, &*this.clock)))
            .await;
        if let Some(Some(Err(error))) = renewed {
            tracing::error!("cannot renew this member's self-signed certificate: {error}");
        }
    }

    async fn read_file_stamps(self: &Arc<Self>, tasks: &TaskSet) -> Vec<Option<FileStamp>> {
        let this = Arc::clone(self);
        let stamps = move || this.files.paths().map(|path| std::fs::metadata(path).ok().map(to_file_stamp)).collect();
        tasks.run_blocking(stamps).await.unwrap_or_default()
    }

    fn report_certificates(&self, service: &Service, failure: Option<String>) {
        let served = self.served.borrow();
        let end =
            |usage, about: &CertificateInfo| CertificateEnd { usage, subject: about.subject.clone(), ends: about.ends };
        let [own, others] = self.usages;
        let authorities = served.client_authorities.iter().map(|about| end(others, about));
        let ends = std::iter::once(end(own, &served.own)).chain(authorities).collect();
        service.health().set_certificates(own, Certificates { ends, failure });
    }
}

/// File metadata that changes when a file is modified or replaced, also behind a symlink.
type FileStamp = (u64, u64, u64, i64, i64);

fn to_file_stamp(file: Metadata) -> FileStamp {
    (file.dev(), file.ino(), file.size(), file.mtime(), file.mtime_nsec())
}

/// Returns the names and addresses at which clients may reach this member.
fn list_client_hosts(config: &Settings) -> Vec<String> {
    let advertised = config.advertise_client.split_once("://").map_or("", |(_, rest)| rest);
    let host = advertised.rsplit_once(':').map_or(advertised, |(host, _)| host);
    let listen = config.listen_client.ip();
    let mut hosts = vec!["localhost".to_owned(), "127.0.0.1".to_owned(), "::1".to_owned(), host.to_owned()];
    hosts.extend((!listen.is_unspecified()).then(|| listen.to_string()));
    hosts.sort();
    hosts.dedup();
    hosts
}

impl SelfSigned {
    fn needs_renewal(&self, about: &CertificateInfo, clock: &dyn Clock) -> bool {
        let soon = clock.wall_ms() / 1_000 + SELF_SIGNED_RENEW_BEFORE.as_secs();
        u64::try_from(about.ends).unwrap_or_default() < soon
    }

    /// Writes a new self-signed certificate and key, unless the existing ones are still good.
    fn renew_if_needed(&self, files: &ServerFiles, clock: &dyn Clock) -> Result<(), TlsError> {
        if load_self_signed(files, &self.keys)
            .is_ok_and(|served| !self.needs_renewal(&served.own, clock) && self.are_hosts_covered(&served.own))
        {
            return Ok(());
        }
        let validity = Validity { now_ms: clock.wall_ms(), lasts: SELF_SIGNED_VALIDITY };
        let issued = self_signed(&self.name, &self.hosts, validity)?;
        let write = |path: &Path, keys: &Keyring, pem: &str| {
            private_files::write(path, keys, pem.as_bytes()).map_err(|error| TlsError::for_file(path, error))
        };
        write(&files.key, &self.keys, &issued.key)?;
        write(&files.certificate, &Keyring::default(), &issued.certificate)
    }

    fn are_hosts_covered(&self, about: &CertificateInfo) -> bool {
        let is_named = |host: &String| {
            about.dns.contains(host) || host.parse().is_ok_and(|address| about.addresses.contains(&address))
        };
        self.hosts.iter().all(is_named)
    }
}

fn load_self_signed(files: &ServerFiles, keys: &Keyring) -> Result<LoadedTls, TlsError> {
    let pem = private_files::read(&files.key, keys).map_err(|error| TlsError::for_file(&files.key, error))?;
    LoadedTls::load_with_key(files, &pem.unwrap_or_default())
}

fn log_if_expired_or_not_yet_valid(about: &CertificateInfo, clock: &dyn Clock) {
    let now = i64::try_from(clock.wall_ms() / 1_000).unwrap_or(i64::MAX);
    let (subject, begins, ends, clock) =
        (&about.subject, format_unix_seconds(about.begins), format_unix_seconds(about.ends), format_unix_seconds(now));
    if now < about.begins {
        tracing::error!(%subject, begins, clock, "the certificate is not valid yet: check the system clock");
    } else if now >= about.ends {
        let hint = "renew it with `tenure cert issue --server NAME --san HOST` or at your CA, and replace its files";
        tracing::error!(%subject, ends, clock, hint, "the certificate has expired: clients will reject it");
    }
}

fn warn_if_world_readable(key: &Path) {
    if crate::config::secret_files::is_world_readable(key) {
        let path = key.display();
        tracing::warn!(%path, "the private key is world-readable: run `chmod o-r` on it");
    }
}
