//! Reads the sources of an apply: files, directories, manifests, and the same prefix in another namespace or cluster.
//!
//! Invariant: a source is read completely, or the apply fails, because a key that is missed would be deleted.

use super::layers::{self, Layer, Setting};
use super::manifests::ManifestKeys;
use crate::args::{Apply, Global, OutsidePrefix, SourceFormat};
use crate::client::{Entry, Method, Request, bytes_to_json_field};
use crate::commands::keys::pages::{Page, Pager};
use crate::commands::transfer::refusals::{
    empty_source_error, reject_cut_export, reject_glued_prefix, reject_partial_listing,
};
use crate::exit::CliError;
use crate::formats::export_marks::Ending;
use crate::formats::manifest::{Manifest, has_manifest_data, read_manifest};
use crate::formats::{self, Form, Layout, Pair};
use crate::model::limits::{APPLY_BODY_BYTES_MAX, KEY_BYTES_MAX};
use crate::output::escape_bytes;
use crate::schema::Schema;
use crate::session::{Session, print_note, print_warning};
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
    /// The keys that come from the Secrets of manifests.
    pub(super) manifest_secrets: BTreeSet<Vec<u8>>,
    /// The paths that have a slash in one of their names.
    pub(super) paths_with_slashes: Vec<Vec<String>>,
    /// The keys that are left out because they have a TTL or a lease in their source.
    pub(super) leased_keys: BTreeSet<Vec<u8>>,
}

/// Where the keys of the files go.
#[derive(Clone, Copy)]
pub(super) struct Target<'a> {
    pub(super) prefix: &'a [u8],
    pub(super) outside: Option<OutsidePrefix>,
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
    let mut leased_keys = BTreeSet::new();
    let check = |shown: &str, keys: &Layer| {
        if keys.is_empty() && !args.allow_empty {
            return Err(empty_source_error(shown));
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
        secret_keys = page.items.iter().filter(|entry| entry.is_secret).map(Entry::key_bytes).collect();
        revision = args.from_revision.or(Some(page.revision));
        promoted = page.items.into_iter().map(|entry| (entry.key_bytes(), entry.into())).collect();
        leased_keys = remove_leased(&mut promoted);
        check(&shown, &promoted)?;
    }
    let target = Target { prefix, outside: args.outside_prefix };
    let mut files = merge_files(promoted, &args.ordered_sources, args.reads_manifests(), &args.format, target, check)?;
    files.leased_keys.append(&mut leased_keys);
    files.leased_keys.retain(|key| !files.keys.contains_key(key));
    secret_keys.retain(|key| !files.leased_keys.contains(key));
    Ok(Sources { secret_keys, revision, ..files })
}

/// Returns the keys that it has removed.
fn remove_leased(layer: &mut Layer) -> BTreeSet<Vec<u8>> {
    let leased = layer.extract_if(.., |_, Setting { entry, .. }| entry.lease.is_some() || entry.ttl_ms.is_some());
    leased.map(|(key, _)| key).collect()
}

fn show_path(path: &Path) -> String {
    if path == Path::new("-") { "standard input".to_owned() } else { path.display().to_string() }
}

/// Merges files and directories over `all`, in order. `check` gets each of them with its name.
pub(super) fn merge_files(
    mut all: Layer,
    paths: &[PathBuf],
    reads_manifests: bool,
    format: &SourceFormat,
    target: Target<'_>,
    check: impl Fn(&str, &Layer) -> Result<(), CliError>,
) -> Result<Sources, CliError> {
    let (prefix, mut leased_keys) = (target.prefix, BTreeSet::new());
    let (mut unknown_profiles, mut manifest_keys, mut empty_manifest) = (None, ManifestKeys::default(), None);
    for path in paths {
        let (shown, mut layer) = (show_path(path), Layer::new());
        let contents = read_contents(path, reads_manifests, format)?;
        let is_manifest = matches!(contents, Contents::Manifests(_));
        match contents {
            Contents::Directory => layer = read_directory(path, prefix)?,
            Contents::File(file) => layer = convert_file(&file, &shown, format, target, &mut unknown_profiles)?,
            Contents::Manifests(manifests) => {
                for (shown, manifest) in manifests {
                    layer.extend(manifest_keys.add_manifest(manifest, &shown, prefix)?);
                }
            }
        }
        // A manifest with only other kinds may stand beside those with data.
        if is_manifest && layer.is_empty() {
            empty_manifest = Some(shown);
            continue;
        }
        leased_keys.append(&mut remove_leased(&mut layer));
        check(&shown, &layer)?;
        layers::reject_empty_sections(&all, &layer, &format.separator)
            .map_err(|why| CliError::other(format!("{shown}: {why}")))?;
        layers::add_layer(&mut all, layer, &format.separator);
    }
    // If no source has any key, that manifest is named as the empty one.
    empty_manifest.map_or(Ok(()), |shown| check(&shown, &all))?;
    if let Some(problem) = unknown_profiles.and_then(|unknown| unknown.into_values().next()) {
        return Err(CliError::other(problem));
    }
    let warnings = [layers::warn_about_dotted_names, layers::warn_about_hidden_keys];
    for warning in warnings.into_iter().flat_map(|warn| warn(&all, &format.separator)) {
        print_warning(&warning);
    }
    let paths_with_slashes = layers::list_names_with_slashes(&all, prefix, &format.separator);
    let keys = all.into_iter().map(|(key, setting)| (key, setting.entry)).collect();
    Ok(Sources {
        keys,
        paths_with_slashes,
        leased_keys,
        manifest_secrets: manifest_keys.of_secrets,
        ..Sources::default()
    })
}

enum Contents {
    /// Each of its files is a key.
    Directory,
    File(TextFile),
    /// Each with its file's name.
    Manifests(Vec<(String, Manifest)>),
}

struct TextFile {
    text: String,
    /// The format that the user or the file's name gives.
    named_form: Option<Form>,
}

fn read_contents(path: &Path, reads_manifests: bool, format: &SourceFormat) -> Result<Contents, CliError> {
    if path.is_dir() {
        return if reads_manifests { read_manifests_in(path, format) } else { Ok(Contents::Directory) };
    }
    let file = read_text(path, format)?;
    let manifest = if reads_manifests { parse_if_manifest(path, &file)? } else { None };
    Ok(manifest.map_or(Contents::File(file), |manifest| Contents::Manifests(vec![(show_path(path), manifest)])))
}

fn parse_if_manifest(path: &Path, file: &TextFile) -> Result<Option<Manifest>, CliError> {
    if !matches!(file.named_form, None | Some(Form::Yaml | Form::Json)) {
        return Ok(None);
    }
    read_manifest(&file.text).transpose().map_err(|why| CliError::other(format!("{}: {why}", show_path(path))))
}

/// A directory without any manifest is an ordinary one.
fn read_manifests_in(directory: &Path, format: &SourceFormat) -> Result<Contents, CliError> {
    let (mut manifests, mut other, mut skipped) = (Vec::new(), None, Vec::new());
    for file in list_files(directory, 0)? {
        if file.file_stem().is_some_and(|name| name.eq_ignore_ascii_case("kustomization")) {
            let hint = "pipe the output of `kubectl kustomize` into `tenure apply -f -`".to_owned();
            return Err(CliError::other(format!("{} needs kustomize", file.display())).with_hint(hint));
        }
        if !has_manifest_extension(&file) {
            skipped.push(file);
        } else if let Some(manifest) = parse_if_manifest(&file, &read_text(&file, format)?)? {
            manifests.push((show_path(&file), manifest));
        } else {
            other = Some(file);
        }
    }
    let Some((first, _)) = manifests.first() else { return Ok(Contents::Directory) };
    if let Some(other) = other {
        let error = CliError::other(format!("{} is not a manifest, unlike {first}", other.display()));
        return Err(error.with_hint("give each file its own -f".to_owned()));
    }
    for file in skipped {
        print_note(&format!("{}: skipped, because it is not a manifest", file.display()));
    }
    Ok(Contents::Manifests(manifests))
}

/// In a directory, kubectl reads only these files.
fn has_manifest_extension(file: &Path) -> bool {
    file.extension().is_some_and(|end| ["yaml", "yml", "json"].iter().any(|known| end == *known))
}

fn read_text(path: &Path, format: &SourceFormat) -> Result<TextFile, CliError> {
    let (shown, named_form) = (show_path(path), format.from.or_else(|| formats::detect_by_file_name(path)));
    let warn = |text| print_warning(&format!("{shown}: {text}"));
    let text = formats::decode_text(&read_bytes(path, &shown)?, named_form, format.encoding, warn);
    Ok(TextFile { text: text.map_err(|why| CliError::other(format!("{shown}: {why}")))?, named_form })
}

pub(super) fn to_entry(value: &[u8]) -> Entry {
    let (field, text) = bytes_to_json_field("value", value);
    let (value, value_base64) = if field == "value" { (Some(text), None) } else { (None, Some(text)) };
    Entry { value, value_base64, ..Entry::default() }
}

/// Compiles the schema too, so that an error names the file.
pub(super) fn read_schema(path: &Path) -> Result<SchemaFile, CliError> {
    let shown = show_path(path);
    let refused = |why: String| CliError::other(format!("{shown} cannot be used as a schema: {why}"));
    // A checkout on Windows must not look like a change of the schema.
    let text = formats::decode_text(&read_bytes(path, &shown)?, Some(Form::Json), None, drop)
        .map_err(refused)?
        .replace("\r\n", "\n");
    let schema = Schema::compile(text.as_bytes()).map_err(refused)?;
    schema.list_warnings().for_each(|warning| print_warning(&format!("{shown}: {warning}")));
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
    let page = match (&args.from_context, args.from_ns.as_deref()) {
        (Some(context), namespace) => {
            Pager::new(request).read_all(&mut Session::open(&global.for_other_context(context, namespace))?).await?
        }
        (None, namespace) => {
            Pager::new(request.with_namespace(namespace.unwrap_or_default())).read_all(session).await?
        }
    };
    Ok(page)
}

/// Makes each file a key with exactly its bytes.
fn read_directory(directory: &Path, prefix: &[u8]) -> Result<Layer, CliError> {
    let read = |path: PathBuf| {
        let name = path.strip_prefix(directory).unwrap_or(&path).as_os_str().as_encoded_bytes();
        reject_glued_prefix(prefix, name, "/")?;
        let bytes = read_bytes(&path, &show_path(&path))?;
        if has_manifest_extension(&path) && str::from_utf8(&bytes).is_ok_and(has_manifest_data) {
            let notice = "this Kubernetes manifest becomes one key; `tenure apply -f DIR` takes its data instead";
            print_note(&format!("{}: {notice}", path.display()));
        }
        Ok(([prefix, name].concat(), to_entry(&bytes).into()))
    };
    list_files(directory, 0)?.into_iter().map(read).collect()
}

/// Lists the files of inner directories too. Names that begin with a dot, such as `.git`, are skipped.
fn list_files(directory: &Path, depth: usize) -> Result<BTreeSet<PathBuf>, CliError> {
    let unreadable = |error| CliError::io(&directory.display().to_string(), &error);
    if depth > DIRECTORY_DEPTH_MAX {
        return Err(CliError::other(format!(
            "{} is nested too deeply; check for a loop of links",
            directory.display()
        )));
    }
    let mut files = BTreeSet::new();
    for found in std::fs::read_dir(directory).map_err(unreadable)? {
        let found = found.map_err(unreadable)?;
        if found.file_name().as_encoded_bytes().starts_with(b".") {
            continue;
        }
        let path = found.path();
        let kind = std::fs::metadata(&path).map_err(|error| CliError::io(&show_path(&path), &error))?;
        if kind.is_dir() {
            files.extend(list_files(&path, depth + 1)?);
        } else if kind.is_file() {
            files.insert(path);
        } else {
            return Err(CliError::other(format!("{} is neither a file nor a directory", path.display())));
        }
    }
    Ok(files)
}

/// Refuses a file that is too large for one request, because parsing it could take gigabytes.
fn read_bytes(path: &Path, shown: &str) -> Result<Vec<u8>, CliError> {
    let unreadable = |error| CliError::io(shown, &error);
    let reader: Box<dyn Read> = if path == Path::new("-") {
        Box::new(std::io::stdin())
    } else {
        Box::new(File::open(path).map_err(unreadable)?)
    };
    let mut bytes = Vec::new();
    reader.take(APPLY_BODY_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() > APPLY_BODY_BYTES_MAX {
        let problem = format!("{shown} is longer than {} MiB, the limit of one apply", APPLY_BODY_BYTES_MAX >> 20);
        return Err(CliError::other(problem).with_hint("split it by prefix, or use `tenure import`".to_owned()));
    }
    Ok(bytes)
}

/// `unknown_profiles` keeps an error for each profile that no file has mentioned so far.
fn convert_file(
    TextFile { text, named_form: named }: &TextFile,
    shown: &str,
    args: &SourceFormat,
    target: Target<'_>,
    unknown_profiles: &mut Option<BTreeMap<String, String>>,
) -> Result<Layer, CliError> {
    let refused = |why: String| CliError::other(format!("{shown}: {why}"));
    if text.trim().is_empty() {
        return Ok(Layer::new());
    }
    let form = named.map_or_else(|| formats::detect_by_content(text), Ok).map_err(refused)?;
    let misread = |why: String| match named {
        Some(_) => refused(why),
        None => refused(why).with_hint("the format was guessed; set it with --from, as in --from yaml".to_owned()),
    };
    let parse = |line: &str, number: usize| parse_entry(line).map_err(|why| misread(format!("line {number}: {why}")));
    let settings: Vec<Setting> = if form == Form::Ndjson {
        reject_cut_export(shown, &Ending::from_bytes(text.as_bytes()), args)?;
        let lines = text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty());
        lines.map(|(line, number)| parse(line, number).map(Setting::from)).collect::<Result<_, _>>()?
    } else {
        let layout = Layout { separator: &args.separator, profiles: &args.profile, documents: args.documents };
        let converted = formats::convert_layer(text, form, layout).map_err(misread)?;
        reject_partial_listing(shown, &converted, args)?;
        converted.format_notes().for_each(|note| print_note(&format!("{shown}, {note}")));
        if let Some(unknown) = converted.unknown_profiles {
            let name_file = |(name, why): (&String, _)| (name.clone(), format!("{shown}: {why}"));
            let so_far = unknown_profiles.get_or_insert_with(|| unknown.iter().map(name_file).collect());
            so_far.retain(|name, _| unknown.contains_key(name));
        }
        let to_setting = |pair: Pair| {
            let mut entry = parse(&pair.to_ndjson(), pair.line)?;
            entry.content_type = entry.content_type.or(pair.content_type.map(str::to_owned));
            Ok(Setting {
                entry,
                folders: pair.folders,
                may_be_item: !form.is_export(),
                is_implicit_null: pair.is_implicit_null,
            })
        };
        converted.pairs.into_iter().map(to_setting).collect::<Result<_, CliError>>()?
    };
    if form.is_export() {
        return place_export(settings, shown, target);
    }
    if let Some(first) = settings.first() {
        reject_glued_prefix(target.prefix, &first.entry.key_bytes(), &args.separator)?;
    }
    Ok(add_prefix(settings, target.prefix))
}

fn add_prefix(settings: Vec<Setting>, prefix: &[u8]) -> Layer {
    settings.into_iter().map(|setting| ([prefix, &setting.entry.key_bytes()].concat(), setting)).collect()
}

/// An export has whole keys, so they stay as they are unless the user says otherwise.
fn place_export(mut settings: Vec<Setting>, shown: &str, target: Target<'_>) -> Result<Layer, CliError> {
    let is_inside = |setting: &Setting| setting.entry.key_bytes().starts_with(target.prefix);
    match target.outside {
        _ if settings.iter().all(is_inside) => {}
        Some(OutsidePrefix::Nest) => return Ok(add_prefix(settings, target.prefix)),
        Some(OutsidePrefix::Skip) if settings.iter().any(is_inside) => settings.retain(is_inside),
        Some(OutsidePrefix::Skip) | None => {
            if let Some(outside) = settings.iter().find(|setting| !is_inside(setting)) {
                let (prefix, key) = (escape_bytes(target.prefix), escape_bytes(&outside.entry.key_bytes()));
                let hint = if settings.iter().any(is_inside) {
                    format!("to take only the keys under {prefix}, add --outside-prefix skip")
                } else {
                    format!("check --prefix. To store that key as {prefix}{key}, add --outside-prefix nest")
                };
                let problem = format!("{shown} has keys outside {prefix}, such as {key}, so nothing was changed");
                return Err(CliError::other(problem).with_hint(hint));
            }
        }
    }
    Ok(add_prefix(settings, b""))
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
