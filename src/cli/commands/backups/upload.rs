//! Sends a snapshot file to a running cluster, which restores it. It must not know the format of the file.

use super::consent::ClusterStatus;
use crate::args::RestoreTarget;
use crate::client::{Answer, Method, Request};
use crate::commands::transfer::export::open_upload;
use crate::exit::CliError;
use crate::session::{Session, print_warning};
use std::path::Path;
use tenure_messages::cluster::Restored;

/// A request has only the parameters that `status` says its member knows. `None` stands for a member of this release.
pub(super) fn build_restore_request(
    confirm: Option<&str>,
    target: &RestoreTarget,
    status: Option<&ClusterStatus>,
) -> Request {
    let has_consents = status.is_none_or(ClusterStatus::asks_for_consents);
    Request::new(Method::Post, "/v1/restore")
        .header("Content-Type", "application/octet-stream")
        .with_optional_param("confirm", confirm)
        .with("keep_leases", (!target.drop_leases).to_string())
        .flag("with_accounts", target.with_accounts && has_consents)
        .flag("delete_namespaces", target.delete_namespaces && has_consents)
        .streaming()
}

pub(super) async fn upload_backup(session: &mut Session, request: &Request, file: &Path) -> Result<Answer, CliError> {
    let upload = open_upload(file).await?;
    // The upload stream can be sent only once, so first find a member that responds.
    let status = ClusterStatus::fetch(session).await?;
    let answer = session.client.upload(request, upload).await.map_err(|error| {
        let parameter = error.problem().and_then(|problem| Some(problem.more.get("parameter")?.as_str()?.to_owned()));
        status.add_hint(error.into(), &parameter.unwrap_or_default())
    })?;
    let Restored { restored_accounts, .. } = answer.json()?;
    if !restored_accounts.is_empty() {
        print_warning(&format!(
            "these namespaces now have the backup's users and passwords, and no tokens: {}. Log in again, and create the \
             tokens with `tenure --ns NAME token add`",
            restored_accounts.join(", ")
        ));
    }
    Ok(answer)
}
