//! `import --from-etcd`: copies a running etcd, then follows its changes until the user cuts over.
//!
//! A pass is a copy at one revision plus the changes after it. If a pass cannot continue without a gap (the etcd has
//! compacted the next changes, or a lease has expired in the target but lives in the source), a new pass starts, which
//! also deletes the keys that the source lacks. Invariants: only what was read is written, so every step can be
//! repeated. The import never reports being synced at a revision before every change up to it is applied.

mod accounts;
mod clusters;
mod copy;
mod follow;
mod leases;
mod source;

use crate::args::Import;
use crate::client::etcd::Login;
use crate::client::{Method, Request};
use crate::commands::keys::write::format_key_count;
use accounts::AccountCopier;
use clusters::{Cluster, Clusters, PassError};
use copy::EtcdImport;
use follow::FinalRevisions;
use leases::LeaseMirror;
use serde_json::json;
use tenure_env::SystemClock;
use tenure_messages::access::LoginMethods;
use tenure_node::doctor::facts::{MemberReport, index_settings};
use tenure_shell::exit::{self, CliError};
use tenure_shell::listing::format_count;
use tenure_shell::output::Mode;
use tenure_shell::session::{Session, print_note};
use tenure_shell::signals::{Signals, signal_exit_code};

const SOURCE_HINT: &str = "set --from-etcd to a client URL of etcd, such as http://10.0.0.1:2379";
const TARGET_HINT: &str = "set --endpoints to the cluster to import into, or start one with `tenure serve`";
/// Maximum number of passes. An import that is interrupted this often would not finish on its own.
const PASSES_MAX: u32 = 20;

pub(crate) async fn import(session: &mut Session, urls: &[String], args: &Import) -> Result<(), CliError> {
    session.reject_curl("import --from-etcd")?;
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let (endpoints, login) = source::resolve_endpoints_and_login(urls, args)?;
    let source = Cluster::connect(endpoints, login.clone(), SOURCE_HINT).await?;
    let shown = Login::Shown(session.client.credentials().clone());
    let target = Cluster::connect(session.client.endpoints().to_vec(), shown, TARGET_HINT).await?;
    if source.about.cluster_id == target.about.cluster_id {
        return Err(CliError::Usage(
            "--from-etcd points to the destination cluster; set it to the etcd that you want to copy".to_owned(),
        ));
    }
    if source.etcd.is_logged_in() || args.etcd_cert.is_some() {
        reject_open_target(session).await?;
    }
    // Copied users get passwords. Refuse now, and not after the keys have been copied.
    if !args.without_users && source.etcd.users().await.is_ok_and(|users| !users.is_empty()) {
        session.check_password_allowed()?;
    }
    let (there, revision) = source.etcd.count_keys().await.map_err(|error| source.convert_error(error))?;
    let (already, _) = target.etcd.count_keys().await.map_err(|error| target.convert_error(error))?;
    if already > 0 && !args.replace {
        return Err(CliError::Failed {
            message: format!("this cluster already has {}", format_key_count(already)),
            hint: Some(
                "import into an empty cluster, or add --replace, which deletes the keys that etcd does not have"
                    .to_owned(),
            ),
            code: exit::CONDITION_FAILED,
        });
    }
    print_note(&format!("etcd {} has {} at revision {revision}", source.about.version, format_key_count(there)));
    let mut signals = Signals::listen_for_stop()?;
    let mut run = EtcdImport {
        leases: LeaseMirror::default(),
        accounts: AccountCopier::new(args.without_users, login, source.etcd.is_logged_in()),
        clusters: Clusters { source, target, clock: SystemClock::new() },
        until_synced: args.until_synced,
        should_delete_extra_keys: already > 0,
        keys_copied: 0,
        changes_applied: 0,
    };
    let ended = run.run_passes(&mut signals).await?;
    let text = format!(
        "cut over at etcd revision {}: copied {}, {} and {}. This cluster is at revision {}.",
        ended.source_revision,
        format_key_count(run.keys_copied),
        format_count(run.leases.len() as u64, "lease", "leases"),
        format_count(run.changes_applied, "later change", "later changes"),
        ended.revision
    );
    if mode == Mode::Human {
        session.out.print_line(text)?;
        return run.accounts.print_report(&mut session.out);
    }
    let told = json!({"copied": run.keys_copied, "changes": run.changes_applied, "leases": run.leases.len(),
        "source_revision": ended.source_revision, "revision": ended.revision,
        "users": run.accounts.report.users, "roles": run.accounts.report.roles});
    session.out.print_json_line(&told)
}

/// Clients with passwords would go on working in an open cluster, so nobody would notice that the data is exposed.
async fn reject_open_target(session: &Session) -> Result<(), CliError> {
    let client = &session.client;
    if client.send(&Request::new(Method::Get, "/v1/auth/login")).await?.json::<LoginMethods>()?.password {
        return Ok(());
    }
    let settings = index_settings(client.send(&Request::new(Method::Get, "/v1/config")).await?.json()?);
    if !(MemberReport { settings, ..MemberReport::default() }).is_open_without_authentication() {
        return Ok(());
    }
    let in_cluster = if client.namespace().is_some() { "--ns default " } else { "" };
    Err(CliError::Failed {
        message: "that etcd requires credentials, but this cluster lets anybody read its data, so nothing was imported"
            .to_owned(),
        hint: Some(format!("run `tenure {in_cluster}auth enable`, and then import again")),
        code: exit::CONDITION_FAILED,
    })
}

impl EtcdImport {
    async fn run_passes(&mut self, signals: &mut Signals) -> Result<FinalRevisions, CliError> {
        for _ in 0..PASSES_MAX {
            let copied = tokio::select! {
                copied = self.copy_all() => copied,
                stop = signals.next() => {
                    print_note("stopped before everything was copied; the partial copy remains in this cluster");
                    return Err(CliError::SilentExit(signal_exit_code(stop)));
                }
            };
            let outcome = match copied {
                Ok(revision) => self.follow_changes(revision, signals).await,
                Err(halt) => Err(halt),
            };
            match outcome {
                Ok(ended) => return Ok(ended),
                Err(PassError::Failed(error)) => return Err(error),
                Err(PassError::Recoverable(why)) => {
                    print_note(&format!("{why}: copying again"));
                    self.should_delete_extra_keys = true;
                    self.leases = LeaseMirror::default();
                }
            }
        }
        Err(CliError::Failed {
            message: format!("the copy was interrupted {PASSES_MAX} times"),
            hint: Some(
                "configure etcd to keep more history (--auto-compaction-retention) during the import".to_owned(),
            ),
            code: exit::COMPACTED,
        })
    }
}
