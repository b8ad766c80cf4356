//! The connections to each address. They are replaced when the TLS files are renewed, and when they may lead to a
//! member that cannot serve. This module must not know what is sent.

use super::names::{Names, Resolver};
use super::{Error, Route};
use crate::internal::time::Instant;
use std::collections::HashMap;
use std::time::{Duration, SystemTime};
use tenure_dial::{ClientFiles, ClientTls};

const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
struct Connections {
    http: Option<reqwest::Client>,
    discarded_at: Option<Instant>,
}

#[derive(Debug)]
pub(super) struct Pool {
    /// The key is an endpoint's URL and the number of its address.
    routes: HashMap<(String, usize), Connections>,
    names: Names,
    tls: ClientTls,
    connect_timeout: Duration,
    files: ClientFiles,
    file_versions: Vec<Option<(SystemTime, u64)>>,
    checked_at: Instant,
}

impl Pool {
    pub(super) fn new(names: Names, tls: ClientTls, connect_timeout: Duration) -> Self {
        let (routes, files, file_versions) = Default::default();
        Self { routes, names, tls, connect_timeout, files, file_versions, checked_at: Instant::now() }
    }

    fn find_connections(&mut self, route: Route<'_>) -> &mut Connections {
        self.routes.entry((route.endpoint.to_string(), route.address_index)).or_default()
    }

    /// Makes later requests use new connections, so that a load balancer can choose another member. Running requests go
    /// on. `sent` is when the failed request began, so requests that fail together replace the connections only once.
    pub(super) fn discard_connections(&mut self, route: Route<'_>, sent: Instant) {
        let connections = self.find_connections(route);
        if connections.discarded_at <= Some(sent) {
            *connections = Connections { http: None, discarded_at: Some(Instant::now()) };
        }
    }

    pub(super) fn follow_files(&mut self, files: ClientFiles) {
        (self.file_versions, self.files) = (read_file_versions(&files), files);
    }

    pub(super) fn has_certificate(&self) -> bool {
        self.files.certificate.is_some()
    }

    pub(super) fn find_http_client(&mut self, route: Route<'_>) -> Result<reqwest::Client, Error> {
        if !self.file_versions.is_empty() && self.checked_at.elapsed() >= FILE_CHECK_INTERVAL {
            self.checked_at = Instant::now();
            let before = std::mem::replace(&mut self.file_versions, read_file_versions(&self.files));
            if before != self.file_versions {
                self.reload();
            }
        }
        if let Some(http) = &self.find_connections(route).http {
            return Ok(http.clone());
        }
        let http = reqwest::Client::builder()
            .user_agent(concat!("tenure/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(self.connect_timeout)
            .dns_resolver(Resolver { names: self.names.clone(), first: route.address_index })
            .redirect(reqwest::redirect::Policy::none())
            .no_proxy()
            .tls_backend_preconfigured(self.tls.to_http1().config())
            .build()
            .map_err(|error| Error::from_local_error("HTTP client", &error))?;
        Ok(self.find_connections(route).http.insert(http).clone())
    }

    /// This fails if only the certificate or only its key is new yet. The other one then causes another reload.
    fn reload(&mut self) {
        match ClientTls::load(&self.files) {
            Ok(tls) => {
                (self.routes, self.tls) = (HashMap::new(), tls);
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
