//! Settles what holds a member back after its start: it raises the feature level to the baseline, turns authentication on
//! in a new cluster, and stops an upgrade that would lock clients out or skips a release. Then it warns about what is left
//! exposed. It must not know how requests are checked.

use crate::config::{RootPassword, Settings};
use crate::error::{NodeError, setting_error};
use std::time::Duration;
use tenure_dial::internal::trim_file_password;
use tenure_model::limits::AUTH_PASSWORD_BYTES_MAX;
use tenure_raft::Consensus;
use tenure_service::auth::{Hold, OpenAccess};
use tenure_service::{Context, OutdatedMember, Password, Service};

const CATCH_UP_WAIT: Duration = Duration::from_secs(60);
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

const UPGRADE_REFUSAL: &str = "this cluster requires neither logins nor client certificates, and its data is from a \
     release that served every host. This release would refuse clients on other hosts, so the member stops before they \
     are locked out\nhint: to require logins, run `tenure auth enable` with the release that wrote the data. After a restore, start \
     the members with --listen-client 127.0.0.1 for that. To keep letting every host read and change all data, start \
     them with --allow-open-access, or TENURE_ALLOW_OPEN_ACCESS=true";

/// Reads `initial-root-password-file` as clients read a password file, so that the same file logs root in.
/// Only a new cluster needs the file, so no other start may fail because of it.
fn read_root_password(config: &Settings) -> Result<Password, NodeError> {
    let (origin, text) = match &config.initial_root_password {
        Some(RootPassword::File(path)) => {
            (format!("initial-root-password-file: {}", path.display()), tenure_env::read_small_text(path))
        }
        Some(RootPassword::FromEtcdVariable(text)) => ("ETCD_ROOT_PASSWORD".to_owned(), Ok(text.clone())),
        None => return Err(setting_error("initial-root-password-file is not set".to_owned())),
    };
    let wrong = |why: String| setting_error(format!("{origin}: {why}"));
    let text = text.map_err(|error| wrong(error.to_string()))?;
    let password = trim_file_password(&text);
    let min_length = config.password_min_length.max(1);
    if password.chars().count() < min_length
        || password.len() > AUTH_PASSWORD_BYTES_MAX
        || password.contains(['\r', '\n'])
    {
        return Err(wrong(format!(
            "it must hold one line with a password of {min_length} to {AUTH_PASSWORD_BYTES_MAX} characters; create one \
             with `openssl rand -hex 16`"
        )));
    }
    Ok(Password::new(password.to_owned()))
}

/// # Errors
/// If the member must not serve with these settings, or beside these members.
pub(crate) async fn settle_holds(config: &Settings, service: &Service, consensus: &Consensus) -> Result<(), NodeError> {
    tokio::try_join!(refuse_outdated_members(service), resolve_holds(config, service, consensus)).map(drop)
}

/// This does not wait for a leader, because this member may be unable to follow an outdated one.
async fn refuse_outdated_members(service: &Service) -> Result<(), NodeError> {
    while !service.settings().has_baseline_level() {
        if let Some(OutdatedMember { name, version }) = service.settings().find_outdated_member().await {
            return Err(setting_error(format!(
                "member {name} runs release {version}, and this release runs only beside 0.8.0 or later\nhint: upgrade \
                 every member to 0.8.0 first, this one included. Or stop all members, and then start them all with this \
                 release"
            )));
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    Ok(())
}

/// Waits until this member has caught up, because only then does it know whether authentication is on.
async fn resolve_holds(config: &Settings, service: &Service, consensus: &Consensus) -> Result<(), NodeError> {
    while !consensus.wait_recovered(CATCH_UP_WAIT).await {
        // The wait also fails, and at once, if Raft has stopped.
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    let mut last_failure = None;
    while let Some(hold) = service.auth().find_hold() {
        let (goal, result) = match hold {
            Hold::Consent => return Err(setting_error(UPGRADE_REFUSAL.to_owned())),
            Hold::FeatureLevel => ("raise the feature level", service.settings().raise_to_baseline_level().await),
            // Every member with the file tries, so the cluster is closed even if its founder dies first.
            Hold::RootPassword => {
                let (context, password) = (Context::system(PROPOSE_TIMEOUT), read_root_password(config)?);
                let closed = service.accounts().close_new_cluster(&context, password).await;
                ("turn authentication on in the new cluster", closed.map(drop))
            }
        };
        if let Err(failure) = result.map_err(|failure| failure.to_string()) {
            if last_failure.as_ref() != Some(&failure) {
                tracing::info!("waiting to {goal}: {failure}");
            }
            last_failure = Some(failure);
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
    service.auth().release_holds();
    warn_about_exposure(config, service.auth().is_enabled());
    Ok(())
}

fn warn_about_exposure(config: &Settings, has_authentication: bool) {
    let policy = config.to_open_policy();
    if policy.has_initial_root_password && !has_authentication {
        tracing::warn!(
            "authentication is off, and initial-root-password-file has no effect on a cluster that has been used: run \
             `tenure auth enable`. The same goes for ETCD_ROOT_PASSWORD"
        );
    }
    if !policy.is_exposed {
        return;
    }
    let warning = match (has_authentication, policy.access, policy.requires_tls) {
        (false, OpenAccess::Loopback, _) => {
            &format!("refusing clients on other hosts while authentication is off: {}", policy.describe_ways_out())
        }
        (false, OpenAccess::Anybody, _) => {
            "accepting connections from other hosts without authentication: anyone who can connect can read and write \
             everything"
        }
        (_, _, false) => {
            "accepting connections from other hosts without TLS: passwords, tokens and values can be read in transit"
        }
        (_, _, true) => return,
    };
    tracing::warn!(address = %config.listen_client, "{warning}");
}
