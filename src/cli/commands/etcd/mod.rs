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

use crate::cli::args::Import;
use crate::cli::exit::{self, CliError};
use crate::cli::output::Mode;
use crate::cli::session::{Session, note};
use crate::cli::signals::{Signals, exit_code};
use crate::client::etcd::Login;
use crate::env::SystemClock;
use accounts::Accounts;
use clusters::{Cluster, Clusters, Halt};
use copy::Run;
use follow::Ended;
use leases::Leases;
use serde_json::json;

const SOURCE_HINT: &str = "--from-etcd names a client URL of the etcd, such as http://10.0.0.1:2379";
const TARGET_HINT: &str = "--endpoints names the cluster to import into; `tenure serve` starts one";
/// Maximum number of passes. An import that is interrupted this often would not finish on its own.
const PASSES_MAX: u32 = 20;

pub(in crate::cli) async fn import(session: &mut Session, urls: &[String], args: &Import) -> Result<(), CliError> {
    session.no_curl("import --from-etcd")?;
    let mode = session.mode.among(Mode::BASIC)?;
    let (endpoints, login) = source::named(urls, args)?;
    let source = Cluster::connect(endpoints, login.clone(), SOURCE_HINT).await?;
    let shown = Login::Shown(session.client.credentials().clone());
    let target = Cluster::connect(session.client.endpoints().to_vec(), shown, TARGET_HINT).await?;
    if source.about.cluster_id == target.about.cluster_id {
        return Err(CliError::Usage("--from-etcd names the cluster that is to be imported into".to_owned()));
    }
    let (there, revision) = source.etcd.count().await.map_err(|error| source.explain(error))?;
    let (already, _) = target.etcd.count().await.map_err(|error| target.explain(error))?;
    if already > 0 && !args.replace {
        return Err(CliError::Failed {
            message: format!("there are {already} keys here already"),
            hint: Some("import into an empty cluster, or say --replace: what the etcd has not is deleted".to_owned()),
            code: exit::CONDITION_FAILED,
        });
    }
    note(&format!("etcd {} has {there} keys at revision {revision}", source.about.version));
    let mut signals = Signals::listen_for_stop()?;
    let mut run = Run {
        leases: Leases::default(),
        accounts: Accounts::new(args.without_users, login, source.etcd.is_logged_in()),
        clusters: Clusters { source, target, clock: SystemClock::new() },
        until_synced: args.until_synced,
        sweep: already > 0,
        copied: 0,
        changes: 0,
    };
    let ended = run.passes(&mut signals).await?;
    let text = format!(
        "cut over at revision {} of the etcd: {} keys copied, {} changes followed, {} leases; revision {} here",
        ended.source_revision,
        run.copied,
        run.changes,
        run.leases.len(),
        ended.revision
    );
    if mode == Mode::Human {
        session.out.line(text)?;
        return run.accounts.tell(&mut session.out);
    }
    let told = json!({"copied": run.copied, "changes": run.changes, "leases": run.leases.len(),
        "source_revision": ended.source_revision, "revision": ended.revision,
        "users": run.accounts.told.users, "roles": run.accounts.told.roles});
    session.out.json_line(&told)
}

impl Run {
    async fn passes(&mut self, signals: &mut Signals) -> Result<Ended, CliError> {
        for _ in 0..PASSES_MAX {
            let copied = tokio::select! {
                copied = self.copy() => copied,
                stop = signals.next() => {
                    note("stopped before everything was copied: what is here is a part, and stays");
                    return Err(CliError::Told(exit_code(stop)));
                }
            };
            let outcome = match copied {
                Ok(revision) => self.follow(revision, signals).await,
                Err(halt) => Err(halt),
            };
            match outcome {
                Ok(ended) => return Ok(ended),
                Err(Halt::Failed(error)) => return Err(error),
                Err(Halt::Again(why)) => {
                    note(&format!("{why}: copying again"));
                    self.sweep = true;
                    self.leases = Leases::default();
                }
            }
        }
        Err(CliError::Failed {
            message: format!("the copy broke off {PASSES_MAX} times"),
            hint: Some("have the etcd keep more of its history (--auto-compaction-retention) meanwhile".to_owned()),
            code: exit::COMPACTED,
        })
    }
}
