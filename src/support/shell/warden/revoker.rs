//! Has a warden revoke the lease of this process if the process is killed. Unlike a member, a warden can tell that from
//! a broken connection, also behind a proxy. This module must not know what the lease is for.

use super::protocol::{Group, Order, Revocation, send_message};
use super::{WrappedCommand, build_warden_command};
use crate::client::{Client, Credentials, Endpoint, Error, Options};
use crate::session::credentials::read_login;
use crate::session::print_warning;
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;
use tenure_client::internal::lease::revoke;
use tenure_dial::ClientFiles;

/// Long enough for an election. A much later revoke might hit a new lease with the same id.
pub(super) const REVOKE_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Dropping this revokes nothing: a process that exits in order does that itself.
pub struct Revoker {
    client: Client,
    warden: Option<UnixStream>,
}

impl Revoker {
    /// Uses the warden of `command`, or else starts one that has no command.
    pub fn start(client: &Client, command: Option<&WrappedCommand>) -> Self {
        let start_warden = || {
            let mut warden = build_warden_command(&[], Group::Own, Duration::ZERO)?;
            // It does not get our output, so that it keeps no pipeline waiting.
            warden.stdout(Stdio::null()).stderr(Stdio::null());
            Ok(WrappedCommand::spawn(warden, std::fs::File::open("/dev/null")?.as_fd())?.channel.socket)
        };
        let warden = command.map_or_else(start_warden, |command| command.channel.socket.try_clone());
        if let Err(error) = &warden {
            print_warning(&format!("cannot start the process that revokes the lease after a kill: {error}"));
        }
        Self { client: client.clone(), warden: warden.ok() }
    }

    /// Replaces the lease to revoke.
    pub fn set_lease(&self, id: &str) {
        self.send(Some(Revocation {
            endpoints: self.client.endpoints().iter().map(Endpoint::as_argument).map(str::to_owned).collect(),
            namespace: self.client.namespace().map(str::to_owned),
            authorization: self.client.credentials().authorization().map(str::to_owned),
            lease: id.to_owned(),
        }));
    }

    fn send(&self, revocation: Option<Revocation>) {
        if let Some(warden) = &self.warden {
            send_message(warden, &Order::Revoke(revocation));
        }
    }
}

impl Drop for Revoker {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.send(None);
        }
    }
}

/// The warden's part. It goes on until a member has answered or none can be reached.
pub(super) async fn revoke_lease(revocation: &Revocation) -> Result<(), Error> {
    let [authorities, certificate, key] =
        ["TENURE_CA", "TENURE_CERT", "TENURE_KEY_FILE"].map(|name| std::env::var_os(name).map(Into::into));
    let files = ClientFiles { authorities, certificate, key };
    let client = Client::new(Options {
        endpoints: Endpoint::parse_all(revocation.endpoints.iter().map(String::as_str), &files)?,
        timeout: REVOKE_TIMEOUT,
        send_timeout: false,
        credentials: Credentials::default(),
        namespace: revocation.namespace.clone(),
    })?;
    let (mut authorization, mut replacement) = (revocation.authorization.clone(), read_credentials_file());
    loop {
        match revoke(&client, &revocation.lease, authorization.as_deref()).await {
            Err(error) if error.has_code("unauthenticated") && replacement.is_some() => {
                authorization = replacement.take().and_then(|found| found.authorization().map(str::to_owned));
            }
            Err(error)
                if error.is_transient() && !matches!(error, Error::Unreachable { .. } | Error::Redirected { .. }) =>
            {
                tokio::time::sleep(RETRY_DELAY).await;
            }
            outcome => return outcome,
        }
    }
}

/// The password or token may have been rotated since the wrapper has started.
fn read_credentials_file() -> Option<Credentials> {
    let find_file = |variable| std::env::var_os(variable).map(PathBuf::from).filter(|path| path.is_file());
    if let Some(file) = find_file("TENURE_TOKEN_FILE") {
        return Credentials::from_token_file(&file).ok();
    }
    let login = read_login(&std::env::var("TENURE_USER").ok()?, Some(&find_file("TENURE_PASSWORD_FILE")?), "").ok()?;
    Credentials::from_password(&login.name, &login.password).ok()
}
