//! The pool of connections. It is replaced when the TLS files are renewed, and when its connections may lead to a
//! member that cannot serve. It must not know what is sent.

use super::Error;
use crate::internal::time::Instant;
use std::time::{Duration, SystemTime};
use tenure_dial::{ClientFiles, ClientTls};

const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Pool {
    http: reqwest::Client,
    built_at: Instant,
    tls: ClientTls,
    connect_timeout: Duration,
    files: ClientFiles,
    file_versions: Vec<Option<(SystemTime, u64)>>,
    checked_at: Instant,
}

impl Pool {
    pub(super) fn new(tls: &ClientTls, connect_timeout: Duration) -> Result<Self, Error> {
        let (http, files) = (build_http_client(tls, connect_timeout)?, ClientFiles::default());
        let (tls, now) = (tls.clone(), Instant::now());
        Ok(Self { http, built_at: now, tls, connect_timeout, files, file_versions: Vec::new(), checked_at: now })
    }

    /// Makes later requests use new connections, so that a load balancer can choose another member. Running requests go
    /// on. `sent` is when the failed request began, so requests that fail together replace the pool only once.
    pub(super) fn discard_connections(&mut self, sent: Instant) {
        if self.built_at <= sent
            && let Ok(http) = build_http_client(&self.tls, self.connect_timeout)
        {
            (self.http, self.built_at) = (http, Instant::now());
        }
    }

    pub(super) fn follow_files(&mut self, files: ClientFiles) {
        (self.file_versions, self.files) = (read_file_versions(&files), files);
    }

    pub(super) fn current(&mut self) -> reqwest::Client {
        if !self.file_versions.is_empty() && self.checked_at.elapsed() >= FILE_CHECK_INTERVAL {
            self.checked_at = Instant::now();
            let before = std::mem::replace(&mut self.file_versions, read_file_versions(&self.files));
            if before != self.file_versions {
                self.reload();
            }
        }
        self.http.clone()
    }

    /// This fails if only the certificate or only its key is new yet. The other one then causes another reload.
    fn reload(&mut self) {
        let tls = ClientTls::load(&self.files).map_err(|error| Error::from_local_error("TLS", &error));
        match tls.and_then(|tls| Ok((build_http_client(&tls, self.connect_timeout)?, tls))) {
            Ok(loaded) => {
                (self.http, self.tls) = loaded;
                tracing::info!("loaded the renewed TLS files");
            }
            Err(error) => tracing::warn!(%error, "cannot load the changed TLS files; keeping the previous ones"),
        }
    }
}

fn read_file_versions(files: &ClientFiles) -> Vec<Option<(SystemTime, u64)>> {
    let read = |path| std::fs::metadata(path).and_then(|file| Ok((file.modified()?, file.len()))).ok();
    [&files.authorities, &files.certificate, &files.key].into_iter().flatten().map(read).collect()
}

fn build_http_client(tls: &ClientTls, connect_timeout: Duration) -> Result<reqwest::Client, Error> {
    reqwest::Client::builder()
        .user_agent(concat!("tenure/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(connect_timeout)
        .redirect(reqwest::redirect::Policy::none())
        .no_proxy()
        .tls_backend_preconfigured(tls.to_http1().config())
        .build()
        .map_err(|error| Error::from_local_error("HTTP client", &error))
}
