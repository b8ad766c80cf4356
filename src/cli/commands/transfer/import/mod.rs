//! `import`: streams NDJSON as `export` writes it, or converts other file formats first.

mod dry_run;
mod read_ahead;

use super::export::{NDJSON, ProgressReader, open_with_length};
use super::manifests::{ManifestKeys, parse_if_manifest, reject_emptied_secret, reject_kustomization_name, show_path};
use super::refusals::{GapPolicy, reject_glued_prefix};
use crate::args::{Import, OnConflict};
use crate::client::{Body, Error, Method, Request, Upload};
use crate::commands::keys::write::format_key_count;
use crate::commands::masking::has_secret_item;
use crate::commands::masking::hint_for_refused_mark;
use bytes::Bytes;
use clap::ValueEnum as _;
use encoding_rs::{Encoding, UTF_8};
use read_ahead::Reader;
use serde::Deserialize;
use std::io::Cursor;
use std::path::Path;
use tenure_dial::files::decode_text_lossy;
use tenure_shell::exit::CliError;
use tenure_shell::formats::export_marks::{Ending, starts_with_total};
use tenure_shell::formats::manifest::{Manifest, may_be_manifest};
use tenure_shell::formats::{self, FILE_BYTES_MAX, Form, Layout, Pair};
use tenure_shell::listing::format_count;
use tenure_shell::output::{Mode, escape_bytes};
use tenure_shell::session::{Session, print_note, print_warning};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};

const EXAMPLE_LINE: &str = r#"{"key":"app/host","value":"db1"}"#;
/// How much is read before and after the end of the first line, to tell NDJSON from other formats.
const HEAD_BYTES: u64 = 64 << 10;
/// A file with a longer first line is read whole.
const FIRST_LINE_BYTES_MAX: u64 = 32 << 20;

#[derive(Debug, Deserialize)]
struct ImportResult {
    imported: u64,
    skipped: u64,
    revision: i64,
    /// The secrets whose lines have no value. They count as skipped.
    #[serde(default)]
    skipped_secrets: Vec<String>,
}

/// An input that is ready to be sent.
struct PreparedUpload {
    form: Form,
    upload: Upload,
    /// If the input was converted, the original entry for each line that is sent.
    pairs: Vec<Pair>,
    /// The lines that are sent. Empty if they are streamed, which a dry run never does.
    ndjson: Bytes,
    /// The keys that a Secret names without a value.
    blank_secrets: Vec<Vec<u8>>,
}

impl PreparedUpload {
    fn from_lines(form: Form, lines: impl Into<Bytes>, pairs: Vec<Pair>) -> Self {
        let ndjson: Bytes = lines.into();
        Self {
            form,
            upload: Upload::from_reader(Cursor::new(ndjson.clone())),
            pairs,
            ndjson,
            blank_secrets: Vec::new(),
        }
    }

    fn from_pairs(form: Form, pairs: Vec<Pair>) -> Self {
        let lines: String = pairs.iter().map(Pair::to_ndjson).collect();
        Self::from_lines(form, lines, pairs)
    }

    async fn mark_secret_lists(self, session: &Session, prefix: &[u8]) -> Result<Self, CliError> {
        if self.pairs.iter().all(|pair| pair.item_keys.is_empty()) {
            return Ok(self);
        }
        let mut pairs = Vec::new();
        for pair in self.pairs {
            let is_secret = has_secret_item(session, prefix, &pair.item_keys).await?;
            pairs.push(pair.with_secret(is_secret));
        }
        Ok(Self::from_pairs(self.form, pairs))
    }
}

pub(crate) async fn import(session: &mut Session, args: &Import) -> Result<(), CliError> {
    if let Some(urls) = &args.from_etcd {
        if args.fence.is_set() {
            let problem = "an import from etcd cannot be fenced, so it would go on after the claim is lost; leave out \
                           --fence, and unset TENURE_FENCE";
            return Err(CliError::Usage(problem.to_owned()));
        }
        return Box::pin(super::etcd::import(session, urls, args)).await;
    }
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let mut request = Request::new(Method::Post, "/v1/import").header("Content-Type", NDJSON).streaming();
    if args.on_conflict != OnConflict::Overwrite {
        let name = args.on_conflict.to_possible_value();
        request = request.with("on_conflict", name.map_or_else(String::new, |value| value.get_name().to_owned()));
    }
    if let Some(prefix) = &args.prefix {
        request = request.with("prefix", &prefix.0);
    }
    let request = args.fence.add_to_request(request).flag("dry_run", args.dry_run);
    let from_stdin = args.file == Path::new("-");
    let shown = show_path(&args.file);
    reject_kustomization_name(&args.file)?;
    let named = args.format.from.or_else(|| formats::detect_by_file_name(&args.file));
    let read_input = async || {
        if from_stdin {
            return prepare_upload(args, named, &shown, Box::new(tokio::io::stdin()), None).await;
        }
        let file = open_with_length(&args.file).await?.0;
        let second = file.try_clone().await.map_err(|error| CliError::io(&shown, &error))?.into_std().await;
        let regular_file = second.metadata().is_ok_and(|metadata| metadata.is_file()).then_some(second);
        prepare_upload(args, named, &shown, Box::new(file), regular_file).await
    };
    if let Err(refusal) = session.reject_curl("an import that needs conversion") {
        let form = if named.is_none() && args.file.is_file() { Some(read_input().await?.form) } else { named };
        if form.is_some_and(|form| form != Form::Ndjson) || args.format.encoding.is_some() {
            return Err(refusal);
        }
        let body = if from_stdin { Body::Stdin } else { Body::File(args.file.clone()) };
        return session.print_if_curl(&request.body(body)).map(drop);
    }
    let prefix = args.prefix.as_ref().map_or(&b""[..], |prefix| &prefix.0);
    let prepared = read_input().await?.mark_secret_lists(session, prefix).await?;
    let PreparedUpload { form, upload, pairs, ndjson, blank_secrets } = prepared;
    if (args.format.documents.is_some() || !args.format.profile.is_empty())
        && !matches!(form, Form::Yaml | Form::Properties)
    {
        let problem =
            "--profile and --documents apply only to YAML and properties; add --from yaml or --from properties";
        return Err(CliError::Usage(problem.to_owned()));
    }
    if args.format.separator != "/" && (form.is_export() || form == Form::Env) {
        print_warning(&format!("--separator has no effect on the format {}", form_name(form)));
    }
    if let (Some(prefix), Some(first), false) = (&args.prefix, pairs.first(), form.is_export()) {
        reject_glued_prefix(&prefix.0, &first.key, &args.format.separator)?;
    }
    if args.on_conflict == OnConflict::Overwrite {
        for key in blank_secrets {
            reject_emptied_secret(session, &[prefix, &key].concat()).await?;
        }
    }
    // The upload stream can be sent only once, so first find a member that responds.
    session.send(&Request::new(Method::Get, "/v1/status")).await?;
    let answer = session
        .client
        .upload(&request, upload)
        .await
        .map_err(|error| explain_partial_import(error, &pairs, args.dry_run))?;
    if named.is_none() {
        print_note(&format!("detected the format of {shown}: {}", form_name(form)));
    }
    let ImportResult { imported, skipped, revision, skipped_secrets } = answer.json()?;
    for key in &skipped_secrets {
        print_warning(&format!(
            "{} is skipped, because {shown} has this secret without its value",
            escape_bytes(key.as_bytes())
        ));
    }
    if args.dry_run {
        return Box::pin(dry_run::print_changes(session, mode, args, &ndjson)).await;
    }
    if mode != Mode::Human {
        return session.out.print_raw_json(&answer.body);
    }
    if session.out.is_terminal() {
        let mut text = format!("imported {}", format_key_count(imported));
        if skipped > 0 {
            let (one, many) =
                if skipped_secrets.is_empty() { ("existing key", "existing keys") } else { ("key", "keys") };
            text += &format!(" and skipped {}", format_count(skipped, one, many));
        }
        return session.out.print_line(format!("{text}, revision {revision}"));
    }
    session.out.print_line(format!("imported {imported}, skipped {skipped}, revision {revision}"))
}

/// An import deletes nothing, so it takes a source that lacks keys.
fn report_ending(args: &Import, shown: &str, ending: &Ending) -> Result<(), CliError> {
    match ending {
        Ending::Empty => GapPolicy::Warn.accept_if(args.allow_empty).report_empty(shown),
        _ => GapPolicy::Warn.accept_if(args.format.allow_partial).report_ending(shown, ending),
    }
}

fn form_name(form: Form) -> String {
    form.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
}

/// `regular_file` is the file that `reader` reads, unless that is a pipe.
async fn prepare_upload(
    args: &Import,
    named: Option<Form>,
    shown: &str,
    reader: Reader,
    regular_file: Option<std::fs::File>,
) -> Result<PreparedUpload, CliError> {
    let length = regular_file.as_ref().and_then(|file| Some(file.metadata().ok()?.len()));
    let (mut reader, mut bytes) = (BufReader::new(reader), Vec::new());
    let unreadable = |error| CliError::io(shown, &error);
    let refused = |why: String| CliError::other(format!("{shown}: {why}"));
    (&mut reader).take(HEAD_BYTES).read_to_end(&mut bytes).await.map_err(unreadable)?;
    let is_long = bytes.len() as u64 == HEAD_BYTES;
    if is_long && matches!(named, None | Some(Form::Ndjson)) {
        (&mut reader).take(FIRST_LINE_BYTES_MAX).read_until(b'\n', &mut bytes).await.map_err(unreadable)?;
        (&mut reader).take(HEAD_BYTES).read_to_end(&mut bytes).await.map_err(unreadable)?;
    }
    // A member reads only UTF-8.
    let is_utf8 = Encoding::for_bom(&bytes).is_none_or(|(marked, _)| marked == UTF_8) && args.format.encoding.is_none();
    let is_streamable = is_utf8 && named.map_or_else(|| is_sent_unread(&bytes), |form| form == Form::Ndjson);
    if is_streamable && !args.dry_run {
        let is_export = starts_with_total(&bytes);
        let (ending, reader): (Ending, Reader) = match regular_file {
            _ if !is_long => (Ending::from_bytes(&bytes), Box::new(Cursor::new(bytes))),
            Some(file) => {
                (read_ahead::check_file(&file).map_err(unreadable)?, Box::new(Cursor::new(bytes).chain(reader)))
            }
            None if is_export => read_ahead::check_pipe(shown, Box::new(Cursor::new(bytes).chain(reader))).await?,
            // Other lines say nothing about their end, so there is no reason to wait for it.
            None => (Ending::Whole, Box::new(Cursor::new(bytes).chain(reader))),
        };
        report_ending(args, shown, &ending)?;
        let upload = Upload::from_reader(ProgressReader::new(reader, length));
        return Ok(PreparedUpload { upload, ..PreparedUpload::from_lines(Form::Ndjson, Bytes::new(), Vec::new()) });
    }
    let remedy = if args.dry_run { " for --dry-run" } else { ", or use --from ndjson if `export` wrote it" };
    let limit = format!("the limit is {} MiB; split it{remedy}", FILE_BYTES_MAX >> 20);
    if let Some(length) = length.filter(|length| *length > FILE_BYTES_MAX) {
        return Err(refused(format!("it is {length} bytes long, {limit}")));
    }
    reader.take(FILE_BYTES_MAX + 1 - bytes.len() as u64).read_to_end(&mut bytes).await.map_err(unreadable)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(refused(format!("it is too long, {limit}")));
    }
    if is_streamable {
        report_ending(args, shown, &Ending::from_bytes(&bytes))?;
        return Ok(PreparedUpload::from_lines(Form::Ndjson, bytes, Vec::new()));
    }
    let warn = |text| print_warning(&format!("{shown}: {text}"));
    let text = formats::decode_text(&bytes, named, args.format.encoding, warn).map_err(refused)?;
    if let Some(manifest) = parse_if_manifest(&args.file, named, &text)? {
        let guessed = if text.trim_start().starts_with(['{', '[']) { Form::Json } else { Form::Yaml };
        return prepare_manifest(args, named.unwrap_or(guessed), shown, manifest);
    }
    let form = named.map_or_else(|| formats::detect_by_content(&text), Ok).map_err(refused)?;
    if form == Form::Ndjson {
        report_ending(args, shown, &Ending::from_bytes(text.as_bytes()))?;
        return Ok(PreparedUpload::from_lines(form, text, Vec::new()));
    }
    let layout =
        Layout { separator: &args.format.separator, profiles: &args.format.profile, documents: args.format.documents };
    let converted = formats::convert(&text, form, layout).map_err(|why| {
        let error = CliError::other(format!("{shown}, read as {}: {why}", form_name(form)));
        if args.format.from.is_some() {
            error
        } else {
            error.with_hint("to read it as another format, use --from".to_owned())
        }
    })?;
    if converted.is_partial {
        GapPolicy::Warn.accept_if(args.format.allow_partial).report_partial_listing(shown)?;
    } else if converted.pairs.is_empty() {
        report_ending(args, shown, &Ending::Empty)?;
    }
    // The member would refuse this only after it has stored the entries before it.
    if let Some(pair) = converted.pairs.iter().find(|pair| pair.key.is_empty()) {
        return Err(refused(format!("line {}: the name is empty; write one, or remove the entry", pair.line)));
    }
    converted.format_notes().for_each(|text| print_note(&format!("{shown}, {text}")));
    Ok(PreparedUpload::from_pairs(form, converted.pairs))
}

/// Whether an input that begins like this, and whose format is not named, goes to the member as it is.
fn is_sent_unread(head: &[u8]) -> bool {
    let head = decode_text_lossy(head);
    formats::is_ndjson(&head) && !may_be_manifest(&head)
}

fn prepare_manifest(args: &Import, form: Form, shown: &str, manifest: Manifest) -> Result<PreparedUpload, CliError> {
    if args.format.documents.is_some() || !args.format.profile.is_empty() {
        let problem = format!("{shown} is a Kubernetes manifest, so leave out --profile and --documents");
        return Err(CliError::Usage(problem));
    }
    let mut keys = ManifestKeys::default();
    let pairs = keys.add_manifest(manifest, shown)?;
    if pairs.is_empty() {
        report_ending(args, shown, &Ending::Empty)?;
    }
    Ok(PreparedUpload { blank_secrets: keys.blank_secrets, ..PreparedUpload::from_pairs(form, pairs) })
}

/// Adds to the error where the import failed and how many entries were stored before, since an import is not atomic.
/// The member counts the lines that were sent, so for a converted file these are mapped back to the original lines.
fn explain_partial_import(error: Error, pairs: &[Pair], is_dry_run: bool) -> CliError {
    let Some(problem) = error.problem().cloned() else { return error.into() };
    let count = |name| problem.more.get(name)?.as_u64().filter(|count| *count > 0);
    let (mut error, mut hints) = (CliError::from(error), Vec::new());
    if let Some(line) = count("line") {
        if let Some(pair) = usize::try_from(line).ok().and_then(|line| pairs.get(line - 1)) {
            let message = error.message().replace(&format!(" of line {line} "), &format!(" of line {} ", pair.line));
            error = error.with_message(message);
            hints.push(format!("the error concerns {}, in line {}", escape_bytes(&pair.key), pair.line));
        } else {
            hints.push(format!(
                "the error is in line {line}; each line must be an object like {EXAMPLE_LINE}; use --from for \
                 other formats"
            ));
        }
    }
    let stored = count("imported").filter(|_| !is_dry_run);
    hints.extend(stored.map(|count| format!("the import stored {} before the error", format_key_count(count))));
    hints.extend(hint_for_refused_mark(&problem).or_else(|| tenure_shell::output::hints::hint_for_problem(&problem)));
    if hints.is_empty() { error } else { error.with_hint(hints.join("; ")) }
}
