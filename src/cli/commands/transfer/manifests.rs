//! Recognises Kubernetes manifests among the sources of `import` and `apply`, and collects their keys.
//!
//! Invariants: no two objects give the same key. Each key of a Secret says that it is secret. This module must not know
//! YAML.

use super::refusals::GapPolicy;
use crate::client::{Entry, Method, Request, quote};
use std::collections::BTreeMap;
use std::path::Path;
use tenure_shell::exit::{CliError, DENIED, NOT_FOUND};
use tenure_shell::formats::manifest::{Manifest, ManifestError, read_manifest};
use tenure_shell::formats::{Form, Pair, reject_ciphertext};
use tenure_shell::output::escape_bytes;
use tenure_shell::session::{Session, print_note, print_warning};

pub(in crate::commands) fn show_path(path: &Path) -> String {
    if path == Path::new("-") { "standard input".to_owned() } else { path.display().to_string() }
}

/// In a directory, kubectl reads only these files.
pub(in crate::commands) fn has_manifest_extension(file: &Path) -> bool {
    file.extension().is_some_and(|end| ["yaml", "yml", "json"].iter().any(|known| end == *known))
}

/// A kustomization needs no `kind`, so only its name may show what it is.
pub(in crate::commands) fn reject_kustomization_name(file: &Path) -> Result<(), CliError> {
    let has_name = file.file_stem().is_some_and(|name| name.eq_ignore_ascii_case("kustomization"));
    if has_name && (file.extension().is_none() || has_manifest_extension(file)) {
        return Err(kustomization_error(file));
    }
    Ok(())
}

pub(in crate::commands) fn kustomization_error(file: &Path) -> CliError {
    let directory = file.parent().filter(|parent| !parent.as_os_str().is_empty());
    let directory = match directory {
        Some(directory) => quote(directory.as_os_str().as_encoded_bytes()),
        None if file == Path::new("-") => "DIR".to_owned(),
        None => ".".to_owned(),
    };
    let hint = format!("pipe the output of `kubectl kustomize {directory}` into this command, with - as the file");
    CliError::other(format!("{} needs kustomize, so nothing was changed", show_path(file))).with_hint(hint)
}

/// `named_form` is the format that the user or the file's name gives.
pub(in crate::commands) fn parse_if_manifest(
    file: &Path,
    named_form: Option<Form>,
    text: &str,
) -> Result<Option<Manifest>, CliError> {
    if !matches!(named_form, None | Some(Form::Yaml | Form::Json)) {
        return Ok(None);
    }
    let manifest = read_manifest(text).and_then(|manifest| {
        manifest.iter().try_for_each(check_is_decrypted).map_err(ManifestError::Invalid).map(|()| manifest)
    });
    manifest.map_err(|error| match error {
        ManifestError::Kustomization => kustomization_error(file),
        ManifestError::Invalid(why) => CliError::other(format!("{}: {why}", show_path(file))),
    })
}

/// By default SOPS encrypts the kind too. Skipping such an object would delete its keys.
fn check_is_decrypted(manifest: &Manifest) -> Result<(), String> {
    manifest.skipped.iter().try_for_each(|kind| reject_ciphertext(kind.as_bytes()))?;
    manifest.objects.iter().flat_map(|object| &object.pairs).try_for_each(Pair::check_is_decrypted)
}

/// Fails if a key that a Secret names without a value has one in the store. That is what `envsubst` and Helm leave of an
/// unset variable, and the plan would mask the loss.
pub(in crate::commands) async fn reject_emptied_secret(session: &mut Session, key: &[u8]) -> Result<(), CliError> {
    let hint = "check the variable that should fill it in. To empty the key, write \"\" as its value".to_owned();
    let stored: Entry = match session.send(&Request::for_key(Method::Get, "/v1/kv/", key).with("format", "json")).await
    {
        Ok(answer) => answer.json()?,
        Err(error) if error.exit_code() == NOT_FOUND => return Ok(()),
        Err(error) if error.exit_code() == DENIED => return Err(error.with_hint(hint)),
        Err(error) => return Err(error),
    };
    if !stored.is_masked() && stored.value_bytes().is_empty() {
        return Ok(());
    }
    let problem = format!("{} has a value, but its Secret gives none, so nothing was changed", escape_bytes(key));
    Err(CliError::other(problem).with_hint(hint))
}

#[derive(Debug, Default)]
pub(in crate::commands) struct ManifestKeys {
    /// The object and the file that each key comes from.
    origins: BTreeMap<Vec<u8>, String>,
    has_objects: bool,
    /// Whether one of the objects is a Secret, even an empty one.
    pub(in crate::commands) has_secret: bool,
    /// The keys that a Secret names without a value.
    pub(in crate::commands) blank_secrets: Vec<Vec<u8>>,
}

impl ManifestKeys {
    pub(in crate::commands) fn add_manifest(&mut self, manifest: Manifest, shown: &str) -> Result<Vec<Pair>, CliError> {
        if !manifest.skipped.is_empty() {
            print_note(&format!("{shown}: skipped {}", manifest.skipped.join(", ")));
        }
        let mut pairs = Vec::new();
        for object in manifest.objects {
            let origin = format!("{} in {shown}", object.title);
            self.has_objects = true;
            self.has_secret |= object.is_secret;
            for pair in object.pairs {
                if let Some(other) = self.origins.insert(pair.key.clone(), origin.clone()) {
                    let problem = format!("{other} and {origin} both have the key {}", escape_bytes(&pair.key));
                    let hint = "rename one of the keys, or give each object a prefix of its own, in two commands";
                    return Err(CliError::other(problem).with_hint(hint.to_owned()));
                }
                if object.is_secret && pair.is_blank {
                    let (line, key) = (pair.line, escape_bytes(&pair.key));
                    print_warning(&format!("{origin}, line {line}: {key} has no value, so it is empty"));
                    self.blank_secrets.push(pair.key.clone());
                }
                pairs.push(pair);
            }
        }
        Ok(pairs)
    }

    /// Reports sources that have given no key.
    pub(in crate::commands) fn report_empty(&self, shown: &str, gaps: GapPolicy) -> Result<(), CliError> {
        let hint = "only the ConfigMaps and Secrets of a manifest give keys. To store a whole file, use \
                    `tenure put KEY @FILE`";
        gaps.report_empty(shown)
            .map_err(|error| if self.has_objects { error } else { error.with_hint(hint.to_owned()) })
    }
}
