//! Revokes the lease of this process if the process is killed. Unlike a member, a companion on the same host can tell
//! that from a broken connection, also behind a proxy.
//!
//! Invariant: credentials reach the companion only through its pipe. This module must not know what the lease is for.

use crate::client::{Client, Credentials, Endpoint, Error, Options};
use crate::companion;
use crate::exit::CliError;
use crate::net::tls::ClientFiles;
use crate::session::{destination, print_note};
use serde::{Deserialize, Serialize};
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::process::Child;
use std::time::Duration;
use tenure_client::internal::lease::revoke;

pub(crate) const REVOKER_ARGUMENT: &str = "__revoke";
/// Long enough for an election. A much later revoke might hit a new lease with the same id.
const REVOKE_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// One line on the pipe. Only the last one counts.
#[derive(Serialize, Deserialize)]
struct Order {
    endpoints: Vec<String>,
    namespace: Option<String>,
    authorization: Option<String>,
    lease: String,
}

/// Dropping this revokes nothing: a process that exits in order does that itself.
pub(crate) struct Revoker {
    client: Client,
    process: Option<Child>,
}

impl Revoker {
    pub(crate) fn start(client: &Client) -> Self {
        // Neither a signal to our process group nor one to every `tenure` may reach it.
        let process = companion::build_command("lease-revoker", REVOKER_ARGUMENT).and_then(|mut command| {
            destination::pass_to_child(&mut command);
            command.env_remove("TENURE_USER").env_remove("TENURE_TOKEN").process_group(0).spawn()
        });
        if let Err(error) = &process {
            print_note(&format!("warning: cannot start the process that revokes the lease after a kill: {error}"));
        }
        Self { client: client.clone(), process: process.ok() }
    }

    /// Replaces the lease to revoke.
    pub(crate) fn set_lease(&self, id: &str) {
        let order = Order {
            endpoints: self.client.endpoints().iter().map(Endpoint::to_string).collect(),
            namespace: self.client.namespace().map(str::to_owned),
            authorization: self.client.credentials().authorization().map(str::to_owned),
            lease: id.to_owned(),
        };
        if let Some(mut pipe) = self.process.as_ref().and_then(|process| process.stdin.as_ref())
            && let Ok(line) = serde_json::to_string(&order)
        {
            pipe.write_all((line + "\n").as_bytes()).ok();
        }
    }
}

impl Drop for Revoker {
    fn drop(&mut self) {
        if let Some(process) = self.process.as_mut().filter(|_| !std::thread::panicking()) {
            process.kill().and_then(|()| process.wait()).ok();
        }
    }
}

/// The companion's work.
pub(crate) async fn run_revoker() -> Result<(), CliError> {
    let orders = companion::wait_for_parent_exit()?;
    let Some(order) = orders.lines().rev().find_map(|line| serde_json::from_str::<Order>(line).ok()) else {
        return Ok(());
    };
    let [authorities, certificate, key] =
        ["TENURE_CA", "TENURE_CERT", "TENURE_KEY_FILE"].map(|name| std::env::var_os(name).map(Into::into));
    let files = ClientFiles { authorities, certificate, key };
    let client = Client::new(Options {
        endpoints: Endpoint::parse_all(order.endpoints.iter().map(String::as_str), &files)?,
        timeout: REVOKE_TIMEOUT,
        send_timeout: false,
        credentials: Credentials::default(),
        namespace: order.namespace,
    })?;
    let attempts = async {
        while let Err(error) = revoke(&client, &order.lease, order.authorization.as_deref()).await
            && error.is_transient()
            && !matches!(error, Error::Unreachable { .. })
        {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    };
    tokio::time::timeout(REVOKE_TIMEOUT, attempts).await.ok();
    Ok(())
}
