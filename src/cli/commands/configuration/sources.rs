//! Reads the sources of an apply: files, directories, manifests, and the same prefix in another namespace or cluster.
//!
//! Invariants: an apply that would delete what its sources lack reads them completely, or fails. A key that
//! is secret in one source stays secret, whichever source gives its value.

use super::layers::{self, Layer, Setting};
use crate::args::{Apply, Global, OutsidePrefix, SourceFormat, SourcePaths};
use crate::client::{Entry, Method, Request, bytes_to_json_field};
use crate::commands::masking::{flag_secrets, has_secret_item};
use crate::commands::transfer::manifests::{
    ManifestKeys, has_manifest_extension, kustomization_error, parse_if_manifest, reject_kustomization_name, show_path,
};
use crate::commands::transfer::refusals::{GapPolicy, reject_glued_prefix};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use tenure_dial::files::decode_text_lossy;
use tenure_model::limits::{APPLY_BODY_BYTES_MAX, KEY_BYTES_MAX};
use tenure_schema::Schema;
use tenure_shell::exit::CliError;
use tenure_shell::formats::export_marks::Ending;
use tenure_shell::formats::manifest::{Manifest, ManifestError, has_secret, read_manifest};
use tenure_shell::formats::{self, Form, Layout, Pair};
use tenure_shell::output::escape_bytes;
use tenure_shell::pages::{Page, Pager};
use tenure_shell::session::{Session, print_note, print_warning};

/// A deeper directory is probably a loop of symbolic links.
const DIRECTORY_DEPTH_MAX: usize = 32;

/// The values of whole keys.
pub(super) type Keys = BTreeMap<Vec<u8>, Entry>;

pub(super) struct Sources {
    pub(super) keys: Keys,
    /// The revision at which another namespace or cluster was read.
    pub(super) revision: Option<i64>,
    /// The keys whose values come from there, and that no file overrides. Empty if the user has asked for secrets.
    pub(super) promoted_keys: BTreeSet<Vec<u8>>,
    /// Whether a Kubernetes Secret is among them, even an empty one.
    pub(super) has_secret_object: bool,
    /// The keys that are empty because a Secret names them without a value.
    pub(super) blank_secrets: BTreeSet<Vec<u8>>,
    /// The lists that were joined from numbered properties, each with its `Pair::item_keys`.
    joined_lists: BTreeMap<Vec<u8>, Vec<Vec<u8>>>,
    /// The paths that have a slash in one of their names.
    pub(super) paths_with_slashes: Vec<Vec<String>>,
    /// The keys that are left out because they have a TTL or a lease in their source.
    pub(super) leased_keys: BTreeSet<Vec<u8>>,
    /// Whether a file was read as YAML only because it has no other format. An error message can pass for YAML.
    pub(super) has_guessed_yaml: bool,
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
    let other_store = args.from_context.as_ref().or(args.from_ns.as_ref());
    let is_single = args.paths.ordered.len() + usize::from(other_store.is_some()) == 1;
    let gaps = if args.keep_extra && is_single { GapPolicy::Warn } else { GapPolicy::Refuse };
    let mut merged = Merged::new(gaps.accept_if(args.allow_empty), gaps.accept_if(args.format.allow_partial));
    let mut revision = None;
    if let Some(name) = other_store {
        let shown = format!("{} in {name}", escape_bytes(prefix));
        let page = read_other_store(session, args, global, prefix).await.map_err(|error| {
            let message = format!("cannot read {shown}: {}", error.message());
            error.with_message(message)
        })?;
        revision = args.from_revision.or(Some(page.revision));
        let promote = |entry: Entry| (entry.key_bytes(), Setting { is_promoted: true, ..entry.into() });
        let promoted = page.items.into_iter().map(promote).collect();
        merged.add_layer(&shown, promoted, &args.format.separator)?;
    }
    let target = Target { prefix, outside: args.outside_prefix };
    let mut sources = merge_files(merged, &args.paths, &args.format, target)?;
    for (key, item_keys) in sources.joined_lists.iter().filter(|_| !session.is_curl_mode()) {
        if let Some(entry) = sources.keys.get_mut(key) {
            entry.is_secret |= has_secret_item(session, prefix, item_keys).await?;
        }
    }
    sources.promoted_keys.retain(|_| !args.inclusion.include_secrets);
    Ok(Sources { revision, ..sources })
}

/// The sources that have been read so far.
#[derive(Default)]
pub(super) struct Merged {
    all: Layer,
    secret_keys: BTreeSet<Vec<u8>>,
    leased_keys: BTreeSet<Vec<u8>>,
    if_empty: GapPolicy,
    if_partial: GapPolicy,
}

impl Merged {
    pub(super) fn new(if_empty: GapPolicy, if_partial: GapPolicy) -> Self {
        Self { if_empty, if_partial, ..Self::default() }
    }

    fn add_layer(&mut self, shown: &str, mut layer: Layer, separator: &str) -> Result<(), CliError> {
        let secrets = layer.iter().filter(|(_, setting)| setting.entry.is_secret);
        self.secret_keys.extend(secrets.map(|(key, _)| key.clone()));
        let leased = layer.extract_if(.., |_, Setting { entry, .. }| entry.lease.is_some() || entry.ttl_ms.is_some());
        self.leased_keys.extend(leased.map(|(key, _)| key));
        if layer.is_empty() {
            self.if_empty.report_empty(shown)?;
        }
        if let Some(key) = layer.keys().find(|key| key.is_empty() || key.len() > KEY_BYTES_MAX) {
            let problem = format!("{shown}: the key {:?} must have 1 to {KEY_BYTES_MAX} bytes", escape_bytes(key));
            return Err(CliError::other(problem));
        }
        layers::reject_empty_sections(&self.all, &layer, separator)
            .map_err(|why| CliError::other(format!("{shown}: {why}")))?;
        layers::add_layer(&mut self.all, layer, separator);
        Ok(())
    }
}

/// Merges files and directories over the earlier sources, in order.
pub(super) fn merge_files(
    mut merged: Merged,
    paths: &SourcePaths,
    format: &SourceFormat,
    target: Target<'_>,
) -> Result<Sources, CliError> {
    let prefix = target.prefix;
    let (mut unknown_profiles, mut manifest_keys, mut empty_manifest) = (None, ManifestKeys::default(), None);
    let mut has_guessed_yaml = false;
    for path in &paths.ordered {
        let shown = show_path(path);
        let layer = match read_contents(path, paths.has_file_option(), format)? {
            Contents::Directory => {
                if paths.has_file_option() && paths.ordered.len() == 1 {
                    reject_directory_of_settings(path)?;
                }
                read_directory(path, prefix)?
            }
            Contents::File(file) => {
                has_guessed_yaml |=
                    file.named_form.is_none() && formats::detect_by_content(&file.text) == Ok(Form::Yaml);
                convert_file(&file, &shown, format, target, merged.if_partial, &mut unknown_profiles)?
            }
            Contents::Manifests(manifests) => {
                // Without -f, such a file may be meant as settings, whose keys would then be deleted.
                if !paths.has_file_option() && manifests.iter().all(|(_, manifest)| manifest.objects.is_empty()) {
                    ManifestKeys::default().report_empty(&shown, GapPolicy::Refuse)?;
                }
                let layer = convert_manifests(manifests, &mut manifest_keys, prefix)?;
                // A manifest with only other kinds may stand beside those with data.
                if layer.is_empty() {
                    empty_manifest = Some(shown);
                    continue;
                }
                layer
            }
        };
        merged.add_layer(&shown, layer, &format.separator)?;
    }
    let Merged { all, secret_keys, mut leased_keys, if_empty, .. } = merged;
    if let Some(shown) = empty_manifest.filter(|_| all.is_empty()) {
        manifest_keys.report_empty(&shown, if_empty)?;
    }
    if let Some(problem) = unknown_profiles.and_then(|unknown| unknown.into_values().next()) {
        return Err(CliError::other(problem));
    }
    let warnings = [layers::warn_about_dotted_names, layers::warn_about_hidden_keys];
    for warning in warnings.into_iter().flat_map(|warn| warn(&all, &format.separator)) {
        print_warning(&warning);
    }
    let paths_with_slashes = layers::list_names_with_slashes(&all, prefix, &format.separator);
    leased_keys.retain(|key| !all.contains_key(key));
    let blank_secrets = manifest_keys.blank_secrets.iter().map(|key| [prefix, key].concat());
    let blank_secrets =
        blank_secrets.filter(|key| all.get(key).is_some_and(|last| last.entry.value_bytes().is_empty())).collect();
    let lists = all.iter().filter(|(_, setting)| !setting.item_keys.is_empty());
    let joined_lists = lists.map(|(key, setting)| (key.clone(), setting.item_keys.clone())).collect();
    let promoted_keys = all.iter().filter(|(_, setting)| setting.is_promoted).map(|(key, _)| key.clone()).collect();
    let keep_mark = |(key, setting): (Vec<u8>, Setting)| {
        let is_secret = secret_keys.contains(&key);
        (key, Entry { is_secret, ..setting.entry })
    };
    let keys = all.into_iter().map(keep_mark).collect();
    Ok(Sources {
        keys,
        revision: None,
        promoted_keys,
        has_secret_object: manifest_keys.has_secret,
        blank_secrets,
        joined_lists,
        paths_with_slashes,
        leased_keys,
        has_guessed_yaml,
    })
}

fn convert_manifests(
    manifests: Vec<(String, Manifest)>,
    keys: &mut ManifestKeys,
    prefix: &[u8],
) -> Result<Layer, CliError> {
    let mut layer = Layer::new();
    for (shown, manifest) in manifests {
        for pair in keys.add_manifest(manifest, &shown)? {
            reject_glued_prefix(prefix, &pair.key, "/")?;
            layer.insert([prefix, &pair.key].concat(), convert_pair(&pair).map_err(CliError::other)?.into());
        }
    }
    Ok(layer)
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

fn read_contents(path: &Path, has_file_option: bool, format: &SourceFormat) -> Result<Contents, CliError> {
    if path.is_dir() {
        return if has_file_option { read_manifests_in(path, format) } else { Ok(Contents::Directory) };
    }
    reject_kustomization_name(path)?;
    let file = read_text(path, format)?;
    let manifest = parse_if_manifest(path, file.named_form, &file.text)?;
    Ok(manifest.map_or(Contents::File(file), |manifest| Contents::Manifests(vec![(show_path(path), manifest)])))
}

/// Whoever knows `kubectl apply -f DIR` expects the files to be read. Storing them whole would delete their settings.
fn reject_directory_of_settings(directory: &Path) -> Result<(), CliError> {
    let files = list_files(directory, 0)?;
    let Some(first) = files.first().filter(|_| files.iter().all(|file| has_manifest_extension(file))) else {
        return Ok(());
    };
    let problem = format!("{} has no manifests, so each of its files would become one key", directory.display());
    let hint = format!(
        "to read their settings, name the files, as in -f {}. To store them whole, leave out -f",
        first.display()
    );
    Err(CliError::Usage(problem).with_hint(hint))
}

/// A directory without any manifest is an ordinary one.
fn read_manifests_in(directory: &Path, format: &SourceFormat) -> Result<Contents, CliError> {
    let (mut manifests, mut other, mut skipped) = (Vec::new(), None, Vec::new());
    let files = list_files(directory, 0)?;
    files.iter().try_for_each(|file| reject_kustomization_name(file))?;
    for file in files {
        if !has_manifest_extension(&file) {
            skipped.push(file);
            continue;
        }
        let TextFile { text, named_form } = read_text(&file, format)?;
        match parse_if_manifest(&file, named_form, &text)? {
            Some(manifest) => manifests.push((show_path(&file), manifest)),
            None => other = Some(file),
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

fn read_text(path: &Path, format: &SourceFormat) -> Result<TextFile, CliError> {
    let (shown, named_form) = (show_path(path), format.from.or_else(|| formats::detect_by_file_name(path)));
    let warn = |text| print_warning(&format!("{shown}: {text}"));
    let text = formats::decode_text(&read_bytes(path, &shown)?, named_form, format.encoding, warn);
    Ok(TextFile { text: text.map_err(|why| CliError::other(format!("{shown}: {why}")))?, named_form })
}

fn to_entry(value: &[u8]) -> Entry {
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
    let request = flag_secrets(request.with_optional_param("revision", args.from_revision));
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
        check_whole_file(&path, &decode_text_lossy(&bytes))?;
        Ok(([prefix, name].concat(), to_entry(&bytes).into()))
    };
    let files = list_files(directory, 0)?;
    files.iter().try_for_each(|file| reject_kustomization_name(file))?;
    files.into_iter().map(read).collect()
}

/// Refuses a file that would show passwords if it became one key, or would replace them with ciphertext.
fn check_whole_file(path: &Path, text: &str) -> Result<(), CliError> {
    let hint = "a file that stays encrypted must be outside the directory, and its key in --exclude";
    formats::reject_file_with_ciphertext(text)
        .map_err(|why| CliError::other(format!("{}: {why}", path.display())).with_hint(hint.to_owned()))?;
    let is_named_as_manifest = has_manifest_extension(path);
    if has_secret(text, is_named_as_manifest) {
        let problem = format!("{} has a Kubernetes Secret, which would become one unmasked key", path.display());
        let hint = "to take its data, give the file itself, or a directory of manifests with -f. To store it whole, \
                    move it out of the directory, and run `tenure secret add KEY` and `tenure put KEY @FILE`";
        return Err(CliError::other(problem).with_hint(hint.to_owned()));
    }
    match is_named_as_manifest.then(|| read_manifest(text)) {
        Some(Err(ManifestError::Kustomization)) => return Err(kustomization_error(path)),
        Some(Ok(Some(manifest))) if !manifest.objects.is_empty() => {
            let notice = "this Kubernetes manifest becomes one key; with -f, the directory gives its data instead";
            print_note(&format!("{}: {notice}", path.display()));
        }
        _ => {}
    }
    Ok(())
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
    if_partial: GapPolicy,
    unknown_profiles: &mut Option<BTreeMap<String, String>>,
) -> Result<Layer, CliError> {
    let refused = |why: String| CliError::other(format!("{shown}: {why}"));
    if text.trim().is_empty() {
        return Ok(Layer::new());
    }
    let form = named.map_or_else(|| formats::detect_by_content(text), Ok).map_err(refused)?;
    let misread = |why: String| match named {
        Some(_) => refused(why),
        None => refused(why).with_hint("the format was guessed; set it with --from, as in --from toml".to_owned()),
    };
    let parse = |line: &str, number: usize| parse_entry(line).map_err(|why| misread(format!("line {number}: {why}")));
    let settings: Vec<Setting> = if form == Form::Ndjson {
        if_partial.report_ending(shown, &Ending::from_bytes(text.as_bytes()))?;
        let lines = text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty());
        lines.map(|(line, number)| parse(line, number).map(Setting::from)).collect::<Result<_, _>>()?
    } else {
        let layout = Layout { separator: &args.separator, profiles: &args.profile, documents: args.documents };
        let converted = formats::convert_layer(text, form, layout).map_err(misread)?;
        if converted.is_partial {
            if_partial.report_partial_listing(shown)?;
        }
        converted.format_notes().for_each(|note| print_note(&format!("{shown}, {note}")));
        if let Some(unknown) = converted.unknown_profiles {
            let name_file = |(name, why): (&String, _)| (name.clone(), format!("{shown}: {why}"));
            let so_far = unknown_profiles.get_or_insert_with(|| unknown.iter().map(name_file).collect());
            so_far.retain(|name, _| unknown.contains_key(name));
        }
        let to_setting = |pair: Pair| {
            Ok(Setting {
                entry: convert_pair(&pair).map_err(misread)?,
                folders: pair.folders,
                may_be_item: !form.is_export(),
                is_implicit_null: pair.is_implicit_null,
                item_keys: pair.item_keys,
                is_promoted: false,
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

fn convert_pair(pair: &Pair) -> Result<Entry, String> {
    let mut entry = parse_entry(&pair.to_ndjson()).map_err(|why| format!("line {}: {why}", pair.line))?;
    entry.content_type = entry.content_type.or(pair.content_type.map(str::to_owned));
    Ok(entry)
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
    if !is_given(&entry.key, &entry.key_base64) || !(is_given(&entry.value, &entry.value_base64) || entry.is_masked()) {
        return Err("an entry needs a key and a value, as text or as valid base64".to_owned());
    }
    Ok(entry)
}
