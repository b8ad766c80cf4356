//! Reads the sources of an apply: files, directories, and the same prefix in another namespace or cluster.
//!
//! Invariant: a source is read completely, or the apply fails, because a key that is missed would be deleted.

use super::layers::{self, Layer, Setting};
use crate::args::{Apply, Global, SourceFormat};
use crate::client::{Entry, Method, Request, bytes_to_json_field};
use crate::commands::keys::pages::{Page, Pager};
use crate::commands::keys::write::format_key_count;
use crate::exit::CliError;
use crate::formats::{self, FILE_BYTES_MAX, Form, Layout, Pair};
use crate::internal::Schema;
use crate::model::limits::KEY_BYTES_MAX;
use crate::output::escape_bytes;
use crate::session::{Session, print_note};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

/// A deeper directory is probably a loop of symbolic links.
const DIRECTORY_DEPTH_MAX: usize = 32;

/// The values of whole keys.
pub(super) type Keys = BTreeMap<Vec<u8>, Entry>;

#[derive(Default)]
pub(super) struct Sources {
    pub(super) keys: Keys,
    /// The keys that are secret in the namespace or cluster that they come from.
    pub(super) secret_keys: BTreeSet<Vec<u8>>,
    /// The revision at which that namespace or cluster was read.
    pub(super) revision: Option<i64>,
    /// The paths that have a slash in one of their names.
    pub(super) paths_with_slashes: Vec<Vec<String>>,
}

pub(super) struct SchemaFile {
    pub(super) text: String,
    pub(super) schema: Schema,
}

pub(super) async fn read_sources(
    session: &mut Session,
    args: &Apply,
    global: &Global,
    prefix: &[u8],
) -> Result<Sources, CliError> {
    let (mut promoted, mut secret_keys, mut revision) = (Layer::new(), BTreeSet::new(), None);
    let check = |shown: &str, keys: &Layer| {
        if keys.is_empty() && !args.allow_empty {
            let error = CliError::other(format!("{shown} has no keys, so nothing was changed"));
            return Err(error.with_hint("if that is intended, add --allow-empty".to_owned()));
        }
        if let Some(key) = keys.keys().find(|key| key.is_empty() || key.len() > KEY_BYTES_MAX) {
            let problem = format!("{shown}: the key {:?} must have 1 to {KEY_BYTES_MAX} bytes", escape_bytes(key));
            return Err(CliError::other(problem));
        }
        Ok(())
    };
    if let Some(name) = args.from_context.as_ref().or(args.from_ns.as_ref()) {
        let shown = format!("{} in {name}", escape_bytes(prefix));
        let page = read_other_store(session, args, global, prefix).await.map_err(|error| {
            let message = format!("cannot read {shown}: {}", error.message());
            error.with_message(message)
        })?;
        (secret_keys, revision) = (page.secret_keys, args.from_revision.or(Some(page.revision)));
        promoted = page.items.into_iter().map(|entry| (entry.key_bytes(), entry.into())).collect();
        check(&shown, &promoted)?;
    }
    Ok(Sources { secret_keys, revision, ..merge_files(promoted, &args.sources, &args.format, prefix, check)? })
}

fn show_path(path: &Path) -> String {
    if path == Path::new("-") { "standard input".to_owned() } else { path.display().to_string() }
}

/// Merges files and directories over `all`, in order. `check` gets each of them with its name.
pub(super) fn merge_files(
    mut all: Layer,
    paths: &[PathBuf],
    format: &SourceFormat,
    prefix: &[u8],
    check: impl Fn(&str, &Layer) -> Result<(), CliError>,
) -> Result<Sources, CliError> {
    let mut unknown_profiles = None;
    for path in paths {
        let (shown, mut layer) = (show_path(path), Layer::new());
        if path.is_dir() {
            read_directory(path, prefix, 0, &mut layer)?;
        } else {
            layer = read_file(path, &shown, format, prefix, &mut unknown_profiles)?;
        }
        check(&shown, &layer)?;
        for warning in layers::warn_about_empty_sections(&all, &layer, &format.separator) {
            print_note(&format!("warning: {shown}: {warning}"));
        }
        layers::add_layer(&mut all, layer, &format.separator);
    }
    if let Some(problem) = unknown_profiles.and_then(|unknown| unknown.into_values().next()) {
        return Err(CliError::other(problem));
    }
    let warnings = [layers::warn_about_dotted_names, layers::warn_about_hidden_keys];
    for warning in warnings.into_iter().flat_map(|warn| warn(&all, &format.separator)) {
        print_note(&format!("warning: {warning}"));
    }
    let paths_with_slashes = layers::list_names_with_slashes(&all, prefix, &format.separator);
    let keys = all.into_iter().map(|(key, setting)| (key, setting.entry)).collect();
    Ok(Sources { keys, paths_with_slashes, ..Sources::default() })
}

/// Compiles the schema too, so that an error names the file.
pub(super) fn read_schema(path: &Path) -> Result<SchemaFile, CliError> {
    let shown = show_path(path);
    let refused = |why: String| CliError::other(format!("{shown} cannot be used as a schema: {why}"));
    // A checkout on Windows must not look like a change of the schema.
    let text = formats::decode_text(read_bytes(path, &shown)?, Some(Form::Json), None, drop)
        .map_err(refused)?
        .replace("\r\n", "\n");
    let schema = Schema::compile(text.as_bytes()).map_err(refused)?;
    schema.list_warnings().for_each(|warning| print_note(&format!("warning: {shown}: {warning}")));
    Ok(SchemaFile { text, schema })
}

async fn read_other_store(
    session: &mut Session,
    args: &Apply,
    global: &Global,
    prefix: &[u8],
) -> Result<Page, CliError> {
    let request = Request::new(Method::Get, "/v1/kv").with("prefix", prefix);
    let request = args.approval.secrets.mark_unless_set(request.with_optional_param("revision", args.from_revision));
    let mut page = match (&args.from_context, args.from_ns.as_deref()) {
        (Some(context), namespace) => {
            Pager::new(request).read_all(&mut Session::open(&global.for_other_context(context, namespace))?).await?
        }
        (None, namespace) => {
            Pager::new(request.with_namespace(namespace.unwrap_or_default())).read_all(session).await?
        }
    };
    page.drop_leased_items();
    Ok(page)
}

/// Adds each file as a key with exactly its bytes. Names that begin with a dot, such as `.git`, are skipped.
fn read_directory(directory: &Path, prefix: &[u8], depth: usize, keys: &mut Layer) -> Result<(), CliError> {
    let unreadable = |error| CliError::io(&directory.display().to_string(), &error);
    if depth > DIRECTORY_DEPTH_MAX {
        return Err(CliError::other(format!(
            "{} is nested too deeply; check for a loop of links",
            directory.display()
        )));
    }
    for found in std::fs::read_dir(directory).map_err(unreadable)? {
        let found = found.map_err(unreadable)?;
        let (path, name) = (found.path(), found.file_name().into_encoded_bytes());
        let (key, shown) = ([prefix, &name].concat(), path.display().to_string());
        if name.starts_with(b".") {
            continue;
        }
        let kind = std::fs::metadata(&path).map_err(|error| CliError::io(&shown, &error))?;
        if kind.is_dir() {
            read_directory(&path, &[&key, &b"/"[..]].concat(), depth + 1, keys)?;
        } else if kind.is_file() {
            let (field, text) = bytes_to_json_field("value", &read_bytes(&path, &shown)?);
            let (value, value_base64) = if field == "value" { (Some(text), None) } else { (None, Some(text)) };
            keys.insert(key, Entry { value, value_base64, ..Entry::default() }.into());
        } else {
            return Err(CliError::other(format!("{shown} is neither a file nor a directory")));
        }
    }
    Ok(())
}

fn read_bytes(path: &Path, shown: &str) -> Result<Vec<u8>, CliError> {
    let unreadable = |error| CliError::io(shown, &error);
    let reader: Box<dyn Read> = if path == Path::new("-") {
        Box::new(std::io::stdin())
    } else {
        Box::new(File::open(path).map_err(unreadable)?)
    };
    let mut bytes = Vec::new();
    reader.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(CliError::other(format!("{shown} is longer than {} MiB", FILE_BYTES_MAX >> 20)));
    }
    Ok(bytes)
}

/// `unknown_profiles` keeps an error for each profile that no file has mentioned so far.
fn read_file(
    path: &Path,
    shown: &str,
    args: &SourceFormat,
    prefix: &[u8],
    unknown_profiles: &mut Option<BTreeMap<String, String>>,
) -> Result<Layer, CliError> {
    let refused = |why: String| CliError::other(format!("{shown}: {why}"));
    let named = args.from.or_else(|| formats::detect_by_file_name(path));
    let warn = |text| print_note(&format!("warning: {shown}: {text}"));
    let text = formats::decode_text(read_bytes(path, shown)?, named, args.encoding, warn).map_err(refused)?;
    if text.trim().is_empty() {
        return Ok(Layer::new());
    }
    let form = named.map_or_else(|| formats::detect_by_content(&text), Ok).map_err(refused)?;
    let misread = |why: String| match named {
        Some(_) => refused(why),
        None => refused(why).with_hint("the format was guessed; set it with --from, as in --from yaml".to_owned()),
    };
    let parse = |line: &str, number: usize| parse_entry(line).map_err(|why| misread(format!("line {number}: {why}")));
    let mut settings: Vec<Setting> = if form == Form::Ndjson {
        let lines = text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty());
        lines.map(|(line, number)| parse(line, number).map(Setting::from)).collect::<Result<_, _>>()?
    } else {
        let layout = Layout { separator: &args.separator, profiles: &args.profile, documents: args.documents };
        let converted = formats::convert_layer(&text, form, layout).map_err(misread)?;
        converted.format_notes().for_each(|note| print_note(&format!("{shown}, {note}")));
        if let Some(unknown) = converted.unknown_profiles {
            let name_file = |(name, why): (&String, _)| (name.clone(), format!("{shown}: {why}"));
            let so_far = unknown_profiles.get_or_insert_with(|| unknown.iter().map(name_file).collect());
            so_far.retain(|name, _| unknown.contains_key(name));
        }
        let to_setting = |pair: Pair| {
            let mut entry = parse(&pair.to_ndjson(), pair.line)?;
            entry.content_type = entry.content_type.or(pair.content_type.map(str::to_owned));
            Ok(Setting { entry, folders: pair.folders, may_be_item: !form.is_export() })
        };
        converted.pairs.into_iter().map(to_setting).collect::<Result<_, CliError>>()?
    };
    let leased =
        settings.extract_if(.., |Setting { entry, .. }| entry.lease.is_some() || entry.ttl_ms.is_some()).count();
    if leased > 0 {
        print_note(&format!("{shown}: skipped {} with a TTL or a lease", format_key_count(leased as u64)));
    }
    let is_export = form.is_export();
    let has_prefix = is_export && settings.iter().all(|setting| setting.entry.key_bytes().starts_with(prefix));
    if is_export && !has_prefix {
        print_note(&format!(
            "warning: {shown} has keys outside {0}, so {0} is added to all its keys",
            escape_bytes(prefix)
        ));
    }
    let prefix = if has_prefix { b"" } else { prefix };
    Ok(settings.into_iter().map(|setting| ([prefix, &setting.entry.key_bytes()].concat(), setting)).collect())
}

fn parse_entry(line: &str) -> Result<Entry, String> {
    let fields: Value = serde_json::from_str(line).map_err(|error| error.to_string())?;
    let mut entry: Entry = serde_json::from_value(fields.clone()).map_err(|error| error.to_string())?;
    if let Some(json) = fields.get("value_json").filter(|_| entry.value.is_none() && entry.value_base64.is_none()) {
        entry.value = Some(json.to_string());
        entry.content_type.get_or_insert_with(|| "application/json".to_owned());
    }
    let is_given = |text: &Option<String>, base64: &Option<String>| {
        text.is_some() || base64.as_ref().is_some_and(|encoded| STANDARD.decode(encoded).is_ok())
    };
    if !is_given(&entry.key, &entry.key_base64) || !is_given(&entry.value, &entry.value_base64) {
        return Err("an entry needs a key and a value, as text or as valid base64".to_owned());
    }
    Ok(entry)
}
