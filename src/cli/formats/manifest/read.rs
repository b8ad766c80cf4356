//! Reads the data of a manifest's ConfigMaps and Secrets.
//!
//! Invariants: a mistake that makes Kubernetes refuse an object's data is an error here too, because a key that is
//! missed would be deleted. No error quotes a value. This module must not know the store.

use super::{KEY_RULE, is_valid_key};
use crate::formats::converted::{Converted, Pair};
use crate::formats::json;
use crate::formats::yaml::COPIED_BYTES_MAX;
use crate::output::escape_bytes;
use crate::schema::tree::{Member, Tree};
use crate::schema::yaml::YamlReader;
use base64::Engine as _;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// Go's decoder ignores the unused bits of the last character.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&base64::alphabet::STANDARD, GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true));

#[derive(Debug, Default)]
pub(crate) struct Manifest {
    pub(crate) objects: Vec<DataObject>,
    /// The objects of other kinds, such as `Deployment shop`.
    pub(crate) skipped: Vec<String>,
}

/// A ConfigMap or a Secret.
#[derive(Debug)]
pub(crate) struct DataObject {
    /// Its kind and name, such as `Secret db`.
    pub(crate) title: String,
    pub(crate) is_secret: bool,
    pub(crate) pairs: Vec<Pair>,
}

#[derive(Clone, Copy)]
struct ObjectType<'a> {
    api_version: &'a str,
    kind: &'a str,
}

/// Whether the text is a valid manifest with a ConfigMap or a Secret.
pub(crate) fn has_manifest_data(text: &str) -> bool {
    read_manifest(text).is_some_and(|found| found.is_ok_and(|found| !found.objects.is_empty()))
}

/// Returns `None` for an ordinary file, and an error for one that looks like a manifest but has a mistake.
pub(crate) fn read_manifest(text: &str) -> Option<Result<Manifest, String>> {
    if !text.contains("apiVersion") && !text.contains("metadata") {
        return None;
    }
    let has_line = |start| text.lines().any(|line| line.starts_with(start));
    let documents = match parse_documents(text) {
        Ok(documents) => documents,
        // Otherwise a broken manifest could pass for a file in a more lenient format.
        Err(why) => return (has_line("apiVersion:") && has_line("kind:")).then_some(Err(why)),
    };
    documents.iter().find(|(_, tree)| is_meant_as_object(tree))?;
    let mut manifest = Manifest::default();
    let added = documents.iter().try_for_each(|(line, tree)| manifest.add_object(*line, tree, None));
    Some(added.map(|()| manifest))
}

/// Returns each document with its first line. JSON documents follow each other without a separator.
fn parse_documents(text: &str) -> Result<Vec<(usize, Tree)>, String> {
    let as_json: Result<Vec<&RawValue>, _> = serde_json::Deserializer::from_str(text).into_iter().collect();
    if let Ok(documents) = as_json {
        return documents.iter().map(|document| Ok((1, json::parse_tree(document.get())?))).collect();
    }
    // Kubernetes reads YAML 1.1, where these characters end a line. Our reader would keep the indentation after them.
    if let Some((at, found)) = text.char_indices().find(|(_, found)| ['\u{85}', '\u{2028}', '\u{2029}'].contains(found))
    {
        let (line, code) = (text[..at].matches('\n').count() + 1, u32::from(found));
        return Err(format!(
            "line {line}: U+{code:04X} may be text or a line's end; write \\u{code:04X} in double quotes, or use JSON"
        ));
    }
    let (mut reader, mut documents) = (YamlReader::new(text, COPIED_BYTES_MAX), Vec::new());
    while let Some(document) = reader.read_document()? {
        documents.push((document.line, document.tree));
    }
    Ok(documents)
}

fn find_field<'a>(tree: &'a Tree, name: &str) -> Option<&'a Member> {
    let Tree::Map(members) = tree else { return None };
    members.iter().find(|member| member.name == name.as_bytes())
}

fn find_text<'a>(tree: &'a Tree, name: &str) -> Option<&'a str> {
    let Tree::Text(text) = &find_field(tree, name)?.value else { return None };
    str::from_utf8(text).ok()
}

fn find_type(tree: &Tree) -> Option<ObjectType<'_>> {
    Some(ObjectType { api_version: find_text(tree, "apiVersion")?, kind: find_text(tree, "kind")? })
}

/// A Secret that lacks half of its type must not be stored, and shown, as an ordinary file.
fn is_meant_as_object(tree: &Tree) -> bool {
    let has_any = |names: &[&str]| names.iter().any(|name| find_field(tree, name).is_some());
    find_type(tree).is_some()
        || (has_any(&["apiVersion", "kind"])
            && has_any(&["metadata"])
            && has_any(&["data", "stringData", "binaryData"]))
}

fn is_null(tree: &Tree) -> bool {
    matches!(tree, Tree::Literal(text) if text == "null")
}

impl Manifest {
    /// The items of a typed list, such as a `SecretList`, may leave out their type. They get `item_type`.
    fn add_object(&mut self, line: usize, tree: &Tree, item_type: Option<ObjectType<'_>>) -> Result<(), String> {
        let Some(ObjectType { api_version, kind }) = find_type(tree).or(item_type) else {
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
        let title = escape_bytes(format!("{kind} {}", name.unwrap_or("without a name")).as_bytes());
        match (api_version, kind) {
            ("v1", "ConfigMap" | "Secret") => {
                let is_secret = kind == "Secret";
                let pairs = read_data(tree, is_secret).map_err(|why| format!("{title}, {why}"))?;
                self.objects.push(DataObject { title, is_secret, pairs });
            }
            // Other groups may have a kind of the same name.
            _ if !api_version.contains('/') && ["configmap", "secret"].contains(&&*kind.to_ascii_lowercase()) => {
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
    let mut pairs = BTreeMap::new();
    for (field, is_base64) in sources {
        let entries = match find_field(object, field) {
            Some(Member { value: Tree::Map(entries), .. }) => entries,
            Some(Member { value, line, .. }) if !is_null(value) => {
                return Err(format!("line {line}: `{field}` must be a map"));
            }
            _ => continue,
        };
        // `kubectl apply` drops a key without a value.
        for entry in entries.iter().filter(|entry| !is_null(&entry.value)) {
            let refuse = |why: &str| format!("line {}: {field}.{}: {why}", entry.line, escape_bytes(&entry.name));
            let pair = Pair::new(entry.line, entry.name.clone(), read_value(entry, is_base64).map_err(refuse)?);
            if pairs.insert(&entry.name, pair).is_some() && !is_secret {
                return Err(refuse("`data` has this key too"));
            }
        }
    }
    // Like an env file, a manifest has only text.
    let mut converted = Converted::default();
    pairs.into_values().for_each(|pair| converted.add_untyped(pair, true));
    Ok(converted.pairs)
}

fn read_value(Member { name, value, .. }: &Member, is_base64: bool) -> Result<Vec<u8>, &'static str> {
    match value {
        _ if !is_valid_key(name) => Err(KEY_RULE),
        Tree::Text(text) if is_base64 => {
            let unwrapped: Vec<u8> = text.iter().copied().filter(|byte| !b"\r\n".contains(byte)).collect();
            BASE64.decode(unwrapped).map_err(|_| "the value is not base64; encode it, or move it to the field for text")
        }
        Tree::Text(text) => Ok(text.clone()),
        _ => Err("the value must be a string, so put it in quotes"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe(text: &str) -> String {
        let manifest = match read_manifest(text) {
            None => return "no manifest".to_owned(),
            Some(Err(why)) => return why,
            Some(Ok(manifest)) => manifest,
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
        assert_eq!(describe_object("Secret", "data: {a: \"aG\\nk=\", b: eA==}\nstringData: {b: y, c: }"), "a=hi b=y");
        assert_eq!(describe_object("SecretList", "items: [{data: {a: aGk=}}]"), "a=hi");
        assert_eq!(describe_object("ConfigMap", "data:\n---\napiVersion: apps/v1\nkind: Job"), "Job without a name");
        let json =
            r#"{"apiVersion":"v1","kind":"List","items":[{"apiVersion":"v1","kind":"ConfigMap","data":{"a":"1"}}]}"#;
        assert_eq!(describe(&format!("{json}\n{json}")), "a=1 a=1");
        for other in ["apiVersion: v2\nname: chart", "apiVersion=1\nkind=a", "a: {apiVersion: v1, kind: Secret}"] {
            assert_eq!(describe(other), "no manifest");
        }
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
            ("ConfigMap", "data: [a]", "ConfigMap x, line 4: `data` must be a map"),
            ("ConfigMap", "---\ndata: {a: x}", "line 5: an object of a manifest needs"),
            ("ConfigMap", "data: {a: x", "line "),
        ] {
            let found = describe_object(kind, rest);
            assert!(found.starts_with(problem), "{found}");
        }
    }
}
