//! `snapshot`: downloads and verifies a backup, inspects the file offline, and restores it.

use super::consent::ClusterStatus;
use super::effects::{announce_restore, print_dry_run, require_only_default, require_presence_to_stay};
use super::outcome::{note_time_and_omissions, print_directory_dry_run, print_restore_outcome, restore_error_to_cli};
use super::restore_groups::{restore_between_moves, restore_lost_group};
use super::scope::{Scope, require_typed_namespace};
use super::upload::build_restore_request;
use crate::args::{Global, RestoreTarget, SnapshotInspect, SnapshotRestore, SnapshotSave};
use crate::client::{Body, Method, Request};
use crate::commands::keys::write::format_key_count;
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};
use std::io::Write;
use std::path::{Path, PathBuf};
use tenure_backup::{EncryptingWriter, decrypt_snapshot, encrypt_snapshot, is_encrypted_snapshot};
use tenure_env::format_timestamp;
use tenure_messages::cluster::Status;
use tenure_model::namespace::DEFAULT_NAME;
use tenure_node::config::parse;
use tenure_node::recovery::contents::{NamespaceContents, StoreContents, inspect_with_namespaces};
use tenure_node::restore::{LeftOut, Outcome, Plan, restore_file};
use tenure_shell::atomic_file::AtomicFile;
use tenure_shell::exit::CliError;
use tenure_shell::listing::format_count;
use tenure_shell::output::progress::Progress;
use tenure_shell::output::units::format_size;
use tenure_shell::output::{Mode, Printer};
use tenure_shell::session::{Session, print_note, print_warning};
use tenure_shell::temp_dir::TempDir;

const DIGEST_BYTES: usize = 32;
const CONTENT_FIGURES: &str = "the file is encrypted. The size and sha256 that are shown are those of its content";

pub(crate) async fn save_snapshot(session: &mut Session, args: &SnapshotSave) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let mut request =
        Request::new(Method::Get, "/v1/snapshot").flag("skip_other_groups", args.skip_other_groups).streaming();
    request.save_as = Some(args.file.clone());
    if args.backup_key_file.is_some() {
        session.reject_curl("encrypting a snapshot")?;
    }
    if session.print_if_curl(&request)? {
        return Ok(());
    }
    let shown = args.file.display().to_string();
    if !args.force && args.file.exists() {
        return Err(CliError::Failed {
            message: format!("{shown} already exists"),
            hint: Some("add --force to replace it once the new backup is complete".to_owned()),
            code: tenure_shell::exit::OTHER,
        });
    }
    let namespace = require_typed_namespace(session).await?;
    let mut target = create_snapshot_file(&args.file, args.backup_key_file.as_deref())?;
    let Download { revision, bytes, digest } = download_snapshot(session, &request, &mut target, &shown).await?;
    commit_snapshot_file(target, &args.file)?;
    if args.backup_key_file.is_some() {
        print_note(CONTENT_FIGURES);
    } else if is_member_encrypted(session).await {
        print_warning(&format!(
            "the member's disk is encrypted, but {shown} is not. To encrypt it, add --backup-key-file"
        ));
    }
    if mode != Mode::Human {
        return session.out.print_json(
            &json!({ "file": shown, "bytes": bytes, "revision": revision, "sha256": digest, "namespace": namespace }),
        );
    }
    let at = revision.map(|revision| format!(", revision {revision}")).unwrap_or_default();
    let size = if session.out.is_terminal() { format_size(bytes) } else { format!("{bytes} bytes") };
    let part = namespace.map(|name| format!(", only the namespace {name}")).unwrap_or_default();
    session.out.print_line(format!("saved {shown}: {size}{at}, sha256 {digest}{part}"))
}

async fn is_member_encrypted(session: &mut Session) -> bool {
    let answer = session.send(&Request::new(Method::Get, "/v1/status")).await;
    answer.is_ok_and(|answer| answer.json().is_ok_and(|status: Status| status.encryption.is_some()))
}

pub(super) struct Download {
    revision: Option<i64>,
    bytes: u64,
    digest: String,
}

/// The file appears only with `commit_snapshot_file`.
pub(super) fn create_snapshot_file(
    file: &Path,
    key_file: Option<&Path>,
) -> Result<EncryptingWriter<AtomicFile>, CliError> {
    encrypt_snapshot(key_file, AtomicFile::create(file)?).map_err(|error| restore_error_to_cli(error.into()))
}

pub(super) fn commit_snapshot_file(target: EncryptingWriter<AtomicFile>, file: &Path) -> Result<(), CliError> {
    target.finish().map_err(|error| CliError::io(&file.display().to_string(), &error))?.commit()
}

/// A snapshot file that the user has named, or else its decrypted copy, which is a scratch file.
struct OpenedSnapshot {
    path: PathBuf,
    copy_dir: Option<TempDir>,
}

impl OpenedSnapshot {
    fn open(file: &Path, key_file: Option<&Path>) -> Result<Self, CliError> {
        if !is_encrypted_snapshot(file) {
            return Ok(Self { path: file.to_owned(), copy_dir: None });
        }
        let Some(key_file) = key_file else {
            let hint = "give its key with --backup-key-file. For a continuous backup, use `tenure restore --from`";
            return Err(CliError::other(format!("{} is encrypted", file.display())).with_hint(hint.to_owned()));
        };
        let dir = TempDir::create("snapshot")?;
        let path = dir.path().join(file.file_name().unwrap_or_default());
        decrypt_snapshot(file, key_file, &path).map_err(|error| restore_error_to_cli(error.into()))?;
        Ok(Self { path, copy_dir: Some(dir) })
    }
}

/// Writes a snapshot to `target`, and verifies it. `shown` names that file.
pub(super) async fn download_snapshot(
    session: &mut Session,
    request: &Request,
    target: &mut (impl Write + Send),
    shown: &str,
) -> Result<Download, CliError> {
    let mut stream = session.open_stream(request).await?;
    let revision: Option<i64> = stream.header("tenure-revision").and_then(|text| text.parse().ok());
    let mut progress = Progress::for_bytes("saving", stream.content_length());
    let mut trailer = DigestVerifier::default();
    while let Some(chunk) = stream.next_chunk().await? {
        trailer.update(&chunk);
        target.write_all(&chunk).map_err(|error| CliError::io(shown, &error))?;
        progress.advance(chunk.len());
    }
    let digest =
        trailer.verify().map_err(|why| CliError::other(format!("the backup is damaged: {why}; nothing was saved")))?;
    let bytes = progress.amount_done();
    drop(progress);
    Ok(Download { revision, bytes, digest })
}

/// Checks that a stream ends with the SHA-256 of everything before it.
#[derive(Debug, Default)]
struct DigestVerifier {
    hasher: Sha256,
    /// The last bytes seen; they may turn out to be the digest.
    tail: Vec<u8>,
}

impl DigestVerifier {
    fn update(&mut self, chunk: &[u8]) {
        self.tail.extend_from_slice(chunk);
        let body = self.tail.len().saturating_sub(DIGEST_BYTES);
        self.hasher.update(&self.tail[..body]);
        self.tail.drain(..body);
    }

    fn verify(self) -> Result<String, &'static str> {
        if self.tail.len() < DIGEST_BYTES {
            return Err("it is shorter than its own checksum");
        }
        let computed = self.hasher.finalize();
        if computed[..] != self.tail[..] {
            return Err("its SHA-256 does not match its content");
        }
        Ok(data_encoding::HEXLOWER.encode(&computed))
    }
}

pub(crate) fn inspect_snapshot(args: &SnapshotInspect, mode: Mode, out: &mut Printer) -> Result<(), CliError> {
    let mode = mode.require_one_of(Mode::BASIC)?;
    let opened = OpenedSnapshot::open(&args.file, args.backup_key_file.as_deref())?;
    let (report, namespaces) = inspect_with_namespaces(&opened.path).map_err(restore_error_to_cli)?;
    match (&opened.copy_dir, &args.backup_key_file) {
        (Some(_), _) => print_note(CONTENT_FIGURES),
        (None, Some(_)) => print_warning("the file is not encrypted, so the key was not needed"),
        (None, None) => {}
    }
    let holds = match &report.facts.saved_namespace {
        Some(saved) => format!("only the namespace {}", saved.name),
        None if report.facts.is_single_namespace => "only one namespace".to_owned(),
        None => "a whole cluster".to_owned(),
    };
    let stores = || namespaces.iter().filter_map(|namespace| namespace.store);
    let total_keys: u64 = stores().map(|store| store.keys).sum();
    let time = stores().map(|store| store.at_ms).max().filter(|at_ms| *at_ms > 0).map(format_timestamp);
    if mode != Mode::Human {
        out.print_json(&json!({
            "revision": report.revision,
            "compacted_revision": report.compacted_revision,
            "cluster_id": format!("{:x}", report.cluster_id),
            "applied_index": report.applied_index,
            "applied_term": report.applied_term,
            "keys": report.keys,
            "bytes": report.bytes,
            "sha256": report.sha256,
            "backup_time": time,
            "total_keys": total_keys,
            "single_namespace": report.facts.is_single_namespace,
            "saved_namespace": report.facts.saved_namespace.as_ref().map(|saved| &saved.name),
            "namespaces": namespaces.iter().map(namespace_to_json).collect::<Vec<_>>(),
        }))?;
        return out.flush();
    }
    let size =
        if out.is_terminal() { ("size", format_size(report.bytes)) } else { ("bytes", report.bytes.to_string()) };
    let (compacted, index, term) = (report.compacted_revision, report.applied_index, report.applied_term);
    let (compacted, applied) = match (out.is_terminal(), compacted) {
        (true, ..=0) => ("no".to_owned(), format!("Raft index {index}, term {term}")),
        (true, _) => (format!("up to revision {compacted}"), format!("Raft index {index}, term {term}")),
        (false, _) => (compacted.to_string(), format!("index {index} of term {term}")),
    };
    for (name, value) in [
        ("revision", report.revision.to_string()),
        ("compacted", compacted),
        ("cluster", format!("{:x}", report.cluster_id)),
        ("applied", applied),
        ("keys", report.keys.to_string()),
        size,
        ("sha256", report.sha256),
        ("time", time.unwrap_or_else(|| "before the first write".to_owned())),
        ("holds", holds),
    ] {
        out.print_line(format!("{name:<10} {value}"))?;
    }
    for namespace in &namespaces {
        out.print_line(format!("namespace  {}", describe_namespace(namespace)))?;
    }
    out.flush()
}

fn namespace_to_json(NamespaceContents { name, group, store, .. }: &NamespaceContents) -> Value {
    let Some(store) = store else { return json!({ "name": name, "group": group, "missing": true }) };
    json!({
        "name": name,
        "group": group,
        "missing": false,
        "revision": store.revision,
        "backup_time": (store.at_ms > 0).then(|| format_timestamp(store.at_ms)),
        "keys": store.keys,
        "leases": store.leases,
        "users": store.users,
        "roles": store.roles,
        "auth_enabled": store.is_auth_enabled,
    })
}

fn describe_namespace(NamespaceContents { name, group, store, .. }: &NamespaceContents) -> String {
    let place = if *group == 0 { name.clone() } else { format!("{name} (group {group})") };
    let Some(store) = store else { return format!("{place}: its data is missing") };
    let StoreContents { revision, keys, leases, users, roles, .. } = store;
    let auth = if store.is_auth_enabled { "on" } else { "off" };
    let (keys, leases) = (format_key_count(*keys), format_count(*leases, "lease", "leases"));
    let (users, roles) = (format_count(*users as u64, "user", "users"), format_count(*roles as u64, "role", "roles"));
    format!("{place}: revision {revision}, {keys}, {leases}, {users}, {roles}, authentication {auth}")
}

/// The answer to a restore.
#[derive(Default, serde::Deserialize)]
#[serde(default)]
struct Replaced {
    revision: i64,
    backup_time: Option<String>,
    left_out: LeftOut,
    missing_members: Vec<String>,
}

pub(crate) async fn restore_file_to_cluster(
    session: &mut Session,
    SnapshotRestore { file, backup_key_file, target }: &SnapshotRestore,
    global: &Global,
) -> Result<(), CliError> {
    let opened = OpenedSnapshot::open(file, backup_key_file.as_deref())?;
    if opened.copy_dir.is_some() {
        session.reject_curl("restoring an encrypted snapshot")?;
    }
    let scope = Scope::fetch(session, target).await?;
    restore_running_cluster(session, &opened.path, &file.to_string_lossy(), &scope, target, global, Map::new()).await
}

/// Replaces the data of a running cluster. `shown` is the backup as the user named it, and `fields` are added to the JSON
/// output.
pub(super) async fn restore_running_cluster(
    session: &mut Session,
    file: &Path,
    shown: &str,
    scope: &Scope,
    target: &RestoreTarget,
    global: &Global,
    fields: Map<String, Value>,
) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    if *scope == Scope::Cluster && global.namespace.as_deref() == Some(DEFAULT_NAME) && !session.is_curl_mode() {
        Box::pin(require_only_default(session, file)).await?;
    }
    if target.dry_run {
        return Box::pin(print_dry_run(session, file, scope, target, fields)).await;
    }
    let request = build_restore_request(target.confirm.as_deref(), target)
        .flag("without_auth", target.without_auth)
        .with_optional_param("lost_namespace", target.lost_namespace.as_ref());
    if target.lost_group.is_some() {
        session.reject_curl("restoring a lost group")?;
    }
    if session.print_if_curl(&request.clone().body(Body::File(file.to_owned())))? {
        return Ok(());
    }
    let status = ClusterStatus::fetch(session).await?;
    status.require_confirmation(scope, target)?;
    Box::pin(require_presence_to_stay(session, file, scope, target, &status)).await?;
    Box::pin(announce_restore(session, scope)).await;
    if let Some(group) = target.lost_group {
        return restore_lost_group(session, file, group, target).await;
    }
    let answer = restore_between_moves(session, &request, file, scope, target).await?;
    if mode != Mode::Human {
        if fields.is_empty() {
            return session.out.print_raw_json(&answer.body);
        }
        let mut object: Map<String, Value> = answer.json()?;
        object.extend(fields);
        return session.out.print_json(&Value::Object(object));
    }
    let Replaced { revision, backup_time, left_out, missing_members } = answer.json()?;
    let label = if session.out.is_terminal() { "the revision is now" } else { "revision" };
    session.out.print_line(format!("restored {shown}: {label} {revision}"))?;
    session.out.flush()?;
    if let Some(time) = backup_time {
        note_time_and_omissions(&time, left_out, target.drop_leases);
    }
    if !missing_members.is_empty() {
        print_note(&format!(
            "these members are unreachable and will catch up when they return: {}",
            missing_members.join(", ")
        ));
    }
    Ok(())
}

pub(crate) fn restore_to_data_dir(
    SnapshotRestore { file, backup_key_file, target }: &SnapshotRestore,
    data_dir: &Path,
    global: &Global,
    out: &mut Printer,
) -> Result<(), CliError> {
    let namespace = global.namespace.as_deref().filter(|name| !name.is_empty());
    let mode = global.output.unwrap_or_default().require_one_of(Mode::BASIC)?;
    let (plan, trial) = (build_restore_plan(target)?, create_dry_run_dir(target)?);
    let opened = OpenedSnapshot::open(file, backup_key_file.as_deref())?;
    let outcome = restore_file(&opened.path, namespace, trial.as_ref().map_or(data_dir, TempDir::path), &plan)
        .map_err(restore_error_to_cli)?;
    if target.dry_run {
        return print_directory_dry_run(&outcome, mode, out);
    }
    let (Outcome { source, revision, keys, .. }, dir) = (&outcome, data_dir.to_string_lossy());
    if opened.copy_dir.is_some() && target.encryption_key_file.is_none() {
        print_warning(&format!(
            "the snapshot is encrypted, but {dir} is not. To encrypt it, add --encryption-key-file"
        ));
    }
    let before = source.moment.revision;
    let text = format!(
        "restored {} from revision {before} of the snapshot to the directory '{dir}', without history",
        format_key_count(*keys)
    );
    let fields = json!({ "data_dir": dir, "keys": keys, "bytes": source.file_bytes, "revision": revision, "snapshot_revision": before });
    print_restore_outcome(&outcome, text, fields, mode, out)
}

/// Returns the directory that a dry run restores into in place of `--data-dir`.
pub(super) fn create_dry_run_dir(target: &RestoreTarget) -> Result<Option<TempDir>, CliError> {
    let Some(dir) = target.data_dir.as_ref().filter(|_| target.dry_run) else { return Ok(None) };
    tenure_node::restore::require_empty_dir(dir).map_err(restore_error_to_cli)?;
    TempDir::create("restore").map(Some)
}

/// Builds the plan for a fresh data directory, and checks that its flags are consistent.
pub(super) fn build_restore_plan(target: &RestoreTarget) -> Result<Plan, CliError> {
    let (flags, name) = (&target.etcdutl, &target.name);
    let mut plan = Plan::new(name);
    if let Some(members) = &flags.initial_cluster {
        let wrong = |why: String| CliError::Usage(format!("--initial-cluster: {why}"));
        plan.initial_cluster = parse::initial_cluster(members).map_err(wrong)?;
        let own = plan.initial_cluster.iter().find(|(member, _)| member == name);
        let (_, url) =
            own.ok_or_else(|| wrong(format!("it has no member {name}; use --name to specify which member this is")))?;
        let advertised = flags.initial_advertise_peer_urls.as_deref().map(parse::peer_url).transpose();
        let advertised = advertised.map_err(|why| CliError::Usage(format!("--initial-advertise-peer-urls: {why}")))?;
        if let Some(advertised) = advertised.filter(|advertised| advertised != url) {
            return Err(wrong(format!(
                "{name} has the URL {url}, but --initial-advertise-peer-urls says {advertised}"
            )));
        }
    }
    if flags.wal_dir.is_some() {
        print_note("--wal-dir is ignored: the log is stored in the `wal` subdirectory of --data-dir");
    }
    plan.initial_cluster_token = flags.initial_cluster_token.clone().unwrap_or_default();
    (plan.drop_leases, plan.without_auth) = (target.drop_leases, target.without_auth);
    plan.key_files.current.clone_from(&target.encryption_key_file);
    plan.bump_revision = flags.bump_revision.unwrap_or_default();
    Ok(plan)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verify_in_chunks(bytes: &[u8], chunk: usize) -> Result<String, &'static str> {
        let mut trailer = DigestVerifier::default();
        bytes.chunks(chunk).for_each(|chunk| trailer.update(chunk));
        trailer.verify()
    }

    #[test]
    fn digest_is_verified_for_any_chunk_size() {
        let body: Vec<u8> = (0..=255).cycle().take(1000).collect();
        let file = [body.clone(), Sha256::digest(&body).to_vec()].concat();
        for chunk in [1, 7, 31, 32, 33, 1000, 5000] {
            assert_eq!(verify_in_chunks(&file, chunk).unwrap().len(), 64);
            let mut flipped = file.clone();
            flipped[500] ^= 1;
            assert!(verify_in_chunks(&flipped, chunk).is_err());
            assert!(verify_in_chunks(&file[..file.len() - 1], chunk).is_err());
        }
        assert!(verify_in_chunks(b"short", 5).is_err());
    }
}
