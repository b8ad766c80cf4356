//! Sends a snapshot file to a running cluster, which restores it. It must not know the format of the file.

use super::consent::ClusterStatus;
use super::outcome::describe_kept_rule;
use crate::args::RestoreTarget;
use crate::client::{Answer, Method, Request, Upload};
use crate::commands::transfer::export::{ProgressReader, open_with_length};
use bytes::Bytes;
use futures_util::stream;
use std::io::Read as _;
use std::path::Path;
use tenure_backup::scratch::ScratchFile;
use tenure_messages::cluster::Restored;
use tenure_shell::exit::CliError;
use tenure_shell::session::{Session, print_note, print_warning};
use tokio_util::io::StreamReader;

const CHUNK_BYTES: usize = 256 << 10;

pub(super) fn build_restore_request(confirm: Option<&str>, target: &RestoreTarget) -> Request {
    let keep_leases = (target.keep_leases || target.drop_leases).then(|| target.keep_leases.to_string());
    Request::new(Method::Post, "/v1/restore")
        .header("Content-Type", "application/octet-stream")
        .with_optional_param("confirm", confirm)
        .with_optional_param("keep_leases", keep_leases)
        .flag("with_accounts", target.with_accounts)
        .flag("delete_namespaces", target.delete_namespaces)
        .streaming()
}

/// Opens a pipe, an ordinary file or a scratch file.
async fn open_upload(path: &Path) -> Result<Upload, CliError> {
    if !path.is_file() {
        let (pipe, length) = open_with_length(path).await?;
        return Ok(Upload::from_reader(ProgressReader::new(pipe, length)));
    }
    let failed = |error| CliError::io(&path.display().to_string(), &error);
    let mut file = ScratchFile::open(path).map_err(failed)?;
    let length = file.measure_bytes().map_err(failed)?;
    let chunks = std::iter::from_fn(move || {
        let mut chunk = vec![0; CHUNK_BYTES];
        file.read(&mut chunk).map(|read| (read > 0).then(|| Bytes::from(chunk).slice(..read))).transpose()
    });
    Ok(Upload::from_reader(ProgressReader::new(StreamReader::new(stream::iter(chunks)), Some(length))))
}

pub(super) async fn upload_backup(session: &mut Session, request: &Request, file: &Path) -> Result<Answer, CliError> {
    let upload = open_upload(file).await?;
    // The upload stream can be sent only once, so first find a member that responds.
    let status = ClusterStatus::fetch(session).await?;
    let answer = session.client.upload(request, upload).await.map_err(|error| {
        let parameter = error.problem().and_then(|problem| Some(problem.more.get("parameter")?.as_str()?.to_owned()));
        status.add_hint(error.into(), &parameter.unwrap_or_default())
    })?;
    let Restored { restored_accounts, kept_rules, .. } = answer.json()?;
    kept_rules.iter().for_each(|rule| print_note(&describe_kept_rule(rule)));
    if !restored_accounts.is_empty() {
        print_warning(&format!(
            "these namespaces now have the backup's users and passwords, and no tokens: {}. Log in again, and create the \
             tokens with `tenure --ns NAME token add`",
            restored_accounts.join(", ")
        ));
    }
    Ok(answer)
}
