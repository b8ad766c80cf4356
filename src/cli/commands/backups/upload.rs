//! Sends a snapshot file to a running cluster, which restores it. It must not know the format of the file.

use crate::client::{Answer, Method, Request};
use crate::commands::transfer::export::open_upload;
use crate::exit::CliError;
use crate::session::Session;
use serde_json::json;
use std::path::Path;

pub(super) fn build_restore_request(confirm: Option<&str>, without_auth: bool, keep_leases: bool) -> Request {
    Request::new(Method::Post, "/v1/restore")
        .header("Content-Type", "application/octet-stream")
        .with_optional_param("confirm", confirm)
        .flag("without_auth", without_auth)
        .flag("keep_leases", keep_leases)
        .streaming()
}

pub(super) async fn upload_backup(session: &mut Session, request: &Request, file: &Path) -> Result<Answer, CliError> {
    let upload = open_upload(file).await?;
    // The upload stream can be sent only once, so first find a member that responds.
    session.send(&Request::new(Method::Get, "/v1/status")).await?;
    session.client.upload(request, upload).await.map_err(|error| {
        let opens =
            error.problem().is_some_and(|problem| problem.more.get("parameter") == Some(&json!("without_auth")));
        let failed = CliError::from(error);
        if opens { failed.with_hint("add --without-auth to restore it anyway".to_owned()) } else { failed }
    })
}
