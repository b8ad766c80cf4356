//! Reads the data of a manifest's ConfigMaps and Secrets.
//!
//! Invariants: a mistake that makes Kubernetes refuse an object's data is an error here too, because a key that is
//! missed would be deleted. No error quotes a value. This module must not know the store.

use super::documents::{Document, find_field, find_items, find_text, is_data_kind, list_kinds, parse_documents};
use super::{KEY_RULE, is_valid_key};
use crate::formats::converted::{Converted, Pair};
use crate::formats::detect::starts_with_entry;
use crate::output::escape_bytes;
use base64::Engine as _;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use std::collections::{BTreeMap, BTreeSet};
use tenure_schema::tree::{Member, Tree};
use tenure_schema::yaml::LOST_TEXT;

/// Go's decoder ignores the unused bits of the last character.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&base64::alphabet::STANDARD, GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true));

#[derive(Debug, Default)]
pub struct Manifest {
    pub objects: Vec<DataObject>,
    /// The objects of other kinds, such as `Deployment shop`.
    pub skipped: Vec<String>,
}

#[derive(Debug)]
pub enum ManifestError {
    /// The text says how to build a manifest, and may have passwords among its literals.
    Kustomization,
    Invalid(String),
}

/// A ConfigMap or a Secret.
#[derive(Debug)]
pub struct DataObject {
    /// Its kind and name, such as `Secret db`.
    pub title: String,
    pub is_secret: bool,
    pub pairs: Vec<Pair>,
}

#[derive(Clone, Copy)]
struct ObjectType<'a> {
    api_version: &'a str,
    kind: &'a str,
}

/// Whether a text that begins like this needs a closer look.
pub fn may_be_manifest(head: &str) -> bool {
    ["apiVersion", "kind", "stringData", "Generator"].iter().any(|word| head.contains(word)) && !starts_with_entry(head)
}

/// Returns `None` for an ordinary file, and an error for one that looks like a manifest but has a mistake.
pub fn read_manifest(text: &str) -> Result<Option<Manifest>, ManifestError> {
    if !may_be_manifest(text) {
        return Ok(None);
    }
    let has_line = |start| text.lines().any(|line| line.starts_with(start));
    let documents = match parse_documents(text) {
        Ok(documents) => documents,
        // Otherwise a broken manifest could pass for a file in a more lenient format.
        Err(why) if has_line("apiVersion:") && has_line("kind:") || has_secret_line(text) => {
            return Err(ManifestError::Invalid(why));
        }
        Err(_) => return Ok(None),
    };
    if documents.iter().any(|document| is_kustomization(&document.tree)) {
        return Err(ManifestError::Kustomization);
    }
    if !documents.iter().any(|document| document.is_broken || is_meant_as_object(&document.tree)) {
        return Ok(None);
    }
    let mut manifest = Manifest::default();
    for Document { line, tree, problem, .. } in documents {
        let object_count = manifest.objects.len();
        manifest.add_object(line, &tree, None).map_err(ManifestError::Invalid)?;
        if let Some(problem) = problem.filter(|_| manifest.objects.len() > object_count) {
            return Err(ManifestError::Invalid(problem));
        }
    }
    Ok(Some(manifest))
}

/// Whether the text has a Secret, even one with a mistake. If it cannot be parsed, as a template or prose cannot, it
/// counts only if `is_named_as_manifest`.
pub fn has_secret(text: &str, is_named_as_manifest: bool) -> bool {
    may_be_manifest(text)
        && match parse_documents(text) {
            Ok(documents) => documents.iter().any(|document| is_or_lists_secret(&document.tree)),
            Err(_) => is_named_as_manifest && has_secret_line(text),
        }
}

fn has_secret_line(text: &str) -> bool {
    list_kinds(text).any(|kind| kind == "Secret")
}

fn find_type(tree: &Tree) -> Option<ObjectType<'_>> {
    Some(ObjectType { api_version: find_text(tree, "apiVersion")?, kind: find_text(tree, "kind")? })
}

fn has_any_field(tree: &Tree, names: &[&str]) -> bool {
    names.iter().any(|name| find_field(tree, name).is_some())
}

/// Flux has objects of the kind `Kustomization` too, in another group.
fn is_kustomization(tree: &Tree) -> bool {
    let is_list = |name| find_field(tree, name).is_some_and(|field| matches!(field.value, Tree::List(_)));
    match (find_text(tree, "apiVersion"), find_text(tree, "kind")) {
        (Some(api_version), kind) => {
            api_version.starts_with("kustomize.config.k8s.io/")
                || kind == Some("Kustomization") && !api_version.contains('/')
        }
        (None, kind) => kind == Some("Kustomization") || is_list("secretGenerator") || is_list("configMapGenerator"),
    }
}

/// A Secret that lacks a part of its type must not be stored, and shown, as an ordinary file. But settings may have a
/// `kind` too, and those of a kubelet even an `apiVersion`. Unlike the objects of a cluster, they have no `metadata`.
fn is_meant_as_object(tree: &Tree) -> bool {
    let (has_version, has_metadata) = (has_any_field(tree, &["apiVersion"]), has_any_field(tree, &["metadata"]));
    let has_data = has_any_field(tree, &["data", "stringData", "binaryData"]);
    let kind = find_text(tree, "kind").unwrap_or_default();
    if kind.ends_with("List") && has_any_field(tree, &["items"]) {
        let has_objects = find_items(tree).is_some_and(|items| items.iter().any(is_meant_as_object));
        return has_version || has_objects || matches!(kind, "SecretList" | "ConfigMapList");
    }
    if is_data_kind(kind) {
        return has_version || has_data && (has_metadata || matches!(kind, "Secret" | "ConfigMap"));
    }
    if has_metadata && has_any_field(tree, &["stringData"]) {
        return true;
    }
    match kind {
        "" => has_metadata && has_data && find_text(tree, "apiVersion") == Some("v1"),
        _ => has_version && has_metadata,
    }
}

/// An object without a kind counts, because it may be a Secret.
fn is_or_lists_secret(tree: &Tree) -> bool {
    let kind = find_text(tree, "kind").unwrap_or_default();
    let is_secret = ["", "Secret", "SecretList"].iter().any(|known| kind.eq_ignore_ascii_case(known));
    is_meant_as_object(tree)
        && (is_secret || find_items(tree).is_some_and(|items| items.iter().any(is_or_lists_secret)))
}

fn is_null(tree: &Tree) -> bool {
    matches!(tree, Tree::Literal(text) if text == "null")
}

impl Manifest {
    /// The items of a typed list, such as a `SecretList`, may leave out their type. They get `item_type`. A list
    /// may leave out its `apiVersion`.
    fn add_object(&mut self, line: usize, tree: &Tree, item_type: Option<ObjectType<'_>>) -> Result<(), String> {
        let list_kind = find_text(tree, "kind").filter(|kind| kind.ends_with("List"));
        let list_type = list_kind.map(|kind| ObjectType { api_version: "v1", kind });
        let Some(ObjectType { api_version, kind }) = find_type(tree).or(list_type).or(item_type) else {
            return Err(format!("line {line}: an object of a manifest needs `apiVersion` and `kind`"));
        };
        if let (Some(item_kind), Some(items)) = (kind.strip_suffix("List"), find_field(tree, "items")) {
            let item_type = (!item_kind.is_empty()).then_some(ObjectType { api_version, kind: item_kind });
            return match &items.value {
                Tree::List(list) => list.iter().try_for_each(|item| self.add_object(items.line, item, item_type)),
                other if is_null(other) => Ok(()),
                _ => Err(format!("line {}: `items` must be a list", items.line)),
            };
        }
        let name = find_field(tree, "metadata").and_then(|metadata| find_text(&metadata.value, "name"));
        let title = escape_bytes(name.map_or_else(|| kind.to_owned(), |name| format!("{kind} {name}")).as_bytes());
        match (api_version, kind) {
            ("v1", "ConfigMap" | "Secret") => {
                let is_secret = kind == "Secret";
                let pairs = read_data(tree, is_secret).map_err(|why| format!("{title}, {why}"))?;
                self.objects.push(DataObject { title, is_secret, pairs });
            }
            // Other groups may have a kind of the same name.
            _ if !api_version.contains('/') && is_data_kind(kind) => {
                return Err(format!("{title}, line {line}: `apiVersion` must be v1, and `kind` ConfigMap or Secret"));
            }
            _ => self.skipped.push(title),
        }
        Ok(())
    }
}

fn read_data(object: &Tree, is_secret: bool) -> Result<Vec<Pair>, String> {
    // Each field with whether it is base64. In a Secret, the second overrides the first.
    let sources =
        if is_secret { [("data", true), ("stringData", false)] } else { [("data", false), ("binaryData", true)] };
    let is_known = |name: &[u8]| {
        let known = ["apiVersion", "kind", "metadata", "immutable"].into_iter().chain(is_secret.then_some("type"));
        known.chain(sources.map(|(field, _)| field)).any(|field| field.as_bytes() == name)
    };
    if let Some(Member { line, .. }) = find_field(object, "sops") {
        return Err(format!("line {line}: SOPS has encrypted this file, so decrypt it first"));
    }
    if let Tree::Map(members) = object
        && let Some(Member { name, line, .. }) = members.iter().find(|member| !is_known(&member.name))
    {
        let (name, second) = (escape_bytes(name), sources[1].0);
        return Err(format!("line {line}: the field `{name}` is not known; keys belong below `data` or `{second}`"));
    }
    if let Tree::Map(members) = object {
        reject_repeated_names(members)?;
    }
    let mut pairs = BTreeMap::new();
    for (field, is_base64) in sources {
        let entries = match find_field(object, field) {
            Some(Member { value: Tree::Map(entries), .. }) => entries,
            Some(Member { value, line, .. }) if !is_null(value) => {
                return Err(format!("line {line}: `{field}` must be a map"));
            }
            _ => continue,
        };
        reject_repeated_names(entries)?;
        for entry in entries {
            let refuse = |why: &str| format!("line {}: {field}.{}: {why}", entry.line, escape_bytes(&entry.name));
            let pair = Pair::new(entry.line, entry.name.clone(), read_value(entry, is_base64).map_err(refuse)?);
            let pair = Pair { is_blank: is_null(&entry.value), ..pair };
            if pairs.insert(&entry.name, pair).is_some() && !is_secret {
                return Err(refuse("`data` has this key too"));
            }
        }
    }
    // Like an env file, a manifest has only text.
    let mut converted = Converted::default();
    pairs.into_values().for_each(|pair| converted.add_untyped(pair.with_secret(is_secret), true));
    Ok(converted.pairs)
}

fn reject_repeated_names(members: &[Member]) -> Result<(), String> {
    let mut names = BTreeSet::new();
    match members.iter().find(|member| !names.insert(&member.name)) {
        Some(Member { name, line, .. }) => {
            Err(format!("line {line}: {} is given twice; remove one", escape_bytes(name)))
        }
        None => Ok(()),
    }
}

fn read_value(Member { name, value, .. }: &Member, is_base64: bool) -> Result<Vec<u8>, &'static str> {
    match value {
        _ if !is_valid_key(name) => Err(KEY_RULE),
        Tree::Text(text) if is_base64 => {
            let unwrapped: Vec<u8> = text.iter().copied().filter(|byte| !b"\r\n".contains(byte)).collect();
            BASE64.decode(unwrapped).map_err(|_| "the value is not base64; encode it, or move it to the field for text")
        }
        Tree::Text(text) => Ok(text.clone()),
        // Helm and `kubectl create` store an empty value too. Only a client-side `kubectl apply` drops the key.
        _ if is_null(value) => Ok(Vec::new()),
        Tree::Literal(text) if text == LOST_TEXT => {
            Err("YAML takes a leading ! or & for a tag or an anchor, and drops it, so put the value in quotes")
        }
        _ => Err("the value must be a string, so put it in quotes"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(text: &str) -> String {
        let manifest = match read_manifest(text) {
            Ok(None) => return "no manifest".to_owned(),
            Ok(Some(manifest)) => manifest,
            Err(ManifestError::Invalid(why)) => return why,
            Err(ManifestError::Kustomization) => return "kustomization".to_owned(),
        };
        let pairs = manifest.objects.iter().flat_map(|object| &object.pairs);
        let pairs = pairs.map(|pair| format!("{}={}", escape_bytes(&pair.key), escape_bytes(&pair.value)));
        pairs.chain(manifest.skipped.clone()).collect::<Vec<_>>().join(" ")
    }

    fn describe_object(kind: &str, rest: &str) -> String {
        describe(&format!("apiVersion: v1\nkind: {kind}\nmetadata: {{name: x}}\n{rest}"))
    }

    #[test]
    fn data_is_found_in_documents_and_lists() {
        assert_eq!(
            describe_object("Secret", "data: {a: \"aG\\nk=\", b: eA==}\nstringData: {b: y, c: }"),
            "a=hi b=y c="
        );
        assert_eq!(describe_object("SecretList", "items: [{data: {a: aGk=}}]"), "a=hi");
        assert_eq!(describe_object("ConfigMap", "data:\n---\napiVersion: apps/v1\nkind: Job"), "Job");
        let json =
            r#"{"apiVersion":"v1","kind":"List","items":[{"apiVersion":"v1","kind":"ConfigMap","data":{"a":"1"}}]}"#;
        assert_eq!(describe(&format!("{json}\n{json}")), "a=1 a=1");
        let secret = r#"{"apiVersion":"v1","kind":"Secret","stringData":{"a":"1"}}"#;
        for text in [format!("kind: List\nitems:\n- {secret}"), format!("[{secret}]"), format!("// db\n{secret}")] {
            assert_eq!(describe(&text), "a=1", "{text}");
            assert!(has_secret(&text, false), "{text}");
        }
    }

    #[test]
    fn key_without_a_value_is_empty() {
        assert_eq!(
            describe_object("ConfigMap", "data:\n  a:\n  b: ~\n  c: !!str\nbinaryData:\n  d: null"),
            "a= b= c= d="
        );
        assert_eq!(describe_object("Secret", "data: {a: , b: eA==}\nstringData: {b: }"), "a= b=");
    }

    #[test]
    fn text_that_yaml_takes_for_a_tag_or_an_anchor_is_refused() {
        for value in ["!hunter2", "!hunter2 x", "!!hunter2", "!str", "!binary eA==", "!", "! x", "!!null", "&hunter2"] {
            let found = describe_object("Secret", &format!("stringData:\n  a: {value}\n  b: x"));
            assert!(found.starts_with("Secret x, line 5: stringData.a: YAML takes"), "{value}: {found}");
            assert!(found.ends_with("in quotes") && !found.contains("hunter2"), "{found}");
        }
        assert_eq!(describe_object("ConfigMap", "data: {a: '!x', b: &y z, c: *y, d: !!str 5}"), "a=!x b=z c=z d=5");
    }

    const CONFIG_MAP: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {labels: {a: b, a: b}}\ndata: {a: b}\n";
    const JOB: &str = "apiVersion: batch/v1\nkind: Job\nmetadata:\n  name: x\n";
    const MISINDENTED: &str = "  annotations:\n    a: 'b'\n   c: d\n";

    #[test]
    fn flaw_in_an_object_of_another_kind_is_skipped_with_it() {
        for flaw in
            [MISINDENTED, "  name: y\n", "kind: Job\n", "a: \"\\'\"\n", "a: 'b'#c\n", "a: b\u{2028}c\n", "a: !b\n"]
        {
            assert_eq!(
                describe(&format!("{JOB}{flaw}---\n{CONFIG_MAP}--- # c\n{JOB}{flaw}")),
                "a=b Job x Job x",
                "{flaw}"
            );
        }
        let name_comes_last = format!("apiVersion: batch/v1\nkind: Job\nmetadata:\n{MISINDENTED}  name: x\n");
        assert_eq!(describe(&name_comes_last), "Job");
        assert_eq!(describe(&format!("%YAML 1.1\n# c\n\n---\n{CONFIG_MAP}")), "a=b");
        let json = r#"{"apiVersion":"v1","kind":"Pod","metadata":{"name":"x","labels":{"a":"b","a":"b"}}}"#;
        assert_eq!(describe(json), "Pod x");
        assert_eq!(describe(&format!("kind: List\nitems:\n- {json}")), "Pod x");
    }

    #[test]
    fn flawed_document_that_may_have_data_is_an_error() {
        for (text, line) in [
            (format!("{JOB}{CONFIG_MAP}"), 10),
            (format!("{JOB}{MISINDENTED}{CONFIG_MAP}"), 12),
            (format!("{JOB}{MISINDENTED}...\n{{apiVersion: v1, kind: Secret}}"), 12),
            (format!("{JOB}{MISINDENTED}'kind': Secret"), 12),
            (format!("{JOB}{MISINDENTED}  kind: Secret"), 12),
            (format!("{JOB}  labels: 'cut"), 10),
            (format!("{JOB}spe"), 10),
            (format!("apiVersion: v1\nkind: Secret\nmetadata:\n{MISINDENTED}"), 11),
            (format!("apiVersion: v1\nkind: List\nmetadata:\n{MISINDENTED}"), 11),
            ("apiVersion: v1\na: 'b\nkind: Job\n'\n".to_owned(), 6),
        ] {
            let found = describe(&format!("{CONFIG_MAP}---\n{text}"));
            assert!(found.starts_with(&format!("line {line}: ")), "{text}: {found}");
        }
    }

    #[test]
    fn settings_with_fields_of_a_manifest_are_ordinary() {
        for text in [
            "apiVersion: v2\nname: chart",
            "apiVersion=1\nkind=a",
            "a: {apiVersion: v1, kind: Secret}",
            "kind: Secret\nname: db",
            "kind: report\nmetadata: {owner: ann}\ndata: {rows: 5}",
            "kind: AllowList\nitems: [a, b]",
            "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: 50",
            "secretGenerator: random",
            r#"{"key":"a","value":"apiVersion: v1\nkind: Secret"}"#,
        ] {
            assert_eq!(describe(text), "no manifest", "{text}");
            assert!(!has_secret(text, true), "{text}");
        }
    }

    #[test]
    fn secret_with_a_mistake_is_no_ordinary_file() {
        for text in [
            "kind: Secret\nstringData: {a: hunter2}",
            "apiVersion: v1\nmetadata: {name: x}\ndata: {a: hunter2}",
            "metadata: {name: x}\nstringData: {a: hunter2}",
            "port: 80\n---\napiVersion: v1\nkind: Secret\nstringData: {a: hunter2}",
            "kind: List\nitems:\n- kind: Secret\n  stringData: {a: \"hunter2}",
            "apiVersion: v1\nkind: Secret\nstringData:\n  a: *hunter2",
        ] {
            let found = describe(text);
            assert!(found.starts_with("line ") && !found.contains("hunter2"), "{text}: {found}");
            assert!(has_secret(text, true), "{text}");
        }
    }

    #[test]
    fn kustomization_is_recognised_by_its_content() {
        for text in [
            "kind: Kustomization\nresources: [a.yaml]",
            "apiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component",
            "secretGenerator:\n- {name: db, literals: [password=hunter2]}",
        ] {
            assert_eq!(describe(text), "kustomization", "{text}");
        }
        let flux = "apiVersion: kustomize.toolkit.fluxcd.io/v1\nkind: Kustomization\nmetadata: {name: apps}";
        assert_eq!(describe(flux), "Kustomization apps");
    }

    #[test]
    fn errors_name_the_object_and_the_key_but_no_value() {
        for (kind, rest, problem) in [
            ("Secret", "data: {a: hunter2}", "Secret x, line 4: data.a: the value is not base64"),
            ("Secret", "stringData: {a: 1234}", "Secret x, line 4: stringData.a: the value must be a string"),
            ("ConfigMap", "data: {a: x}\nbinaryData: {a: eA==}", "ConfigMap x, line 5: binaryData.a: `data` has"),
            ("ConfigMap", "data: {../a: x}", "ConfigMap x, line 4: data.../a: Kubernetes allows only"),
            ("ConfigMap", "stringData: {a: x}", "ConfigMap x, line 4: the field `stringData` is not known"),
            ("ConfigMap", "data: {a: 'x\u{2028}  y'}", "line 4: U+2028 may be text or a line's end"),
            ("secret", "", "secret x, line 1: `apiVersion` must be v1, and `kind`"),
            ("", "stringData: {a: x}", "line 1: an object of a manifest needs"),
            ("ConfigMap", "data: {a: x, a: y}", "ConfigMap x, line 4: a is given twice"),
            ("ConfigMap", "data: {a: x}\ndata: {b: y}", "ConfigMap x, line 5: data is given twice"),
            ("ConfigMap", "data: [a]", "ConfigMap x, line 4: `data` must be a map"),
            ("ConfigMap", "---\ndata: {a: x}", "line 5: an object of a manifest needs"),
            ("ConfigMap", "data: {a: x", "line "),
        ] {
            let found = describe_object(kind, rest);
            assert!(found.starts_with(problem), "{found}");
        }
    }
}
