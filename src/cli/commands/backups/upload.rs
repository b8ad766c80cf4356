//! Sends a snapshot file to a running cluster, which restores it. It must not know the format of the file.

use super::consent::ClusterStatus;
use crate::args::RestoreTarget;
use crate::client::{Answer, Method, Request, Upload};
use crate::commands::transfer::export::{ProgressReader, open_with_length};
use crate::exit::CliError;
use crate::session::{Session, print_warning};
use bytes::Bytes;
use futures_util::stream;
use std::io::Read as _;
use std::path::Path;
use tenure_backup::scratch::ScratchFile;
use tenure_messages::cluster::Restored;
use tokio_util::io::StreamReader;

const CHUNK_BYTES: usize = 256 << 10;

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
