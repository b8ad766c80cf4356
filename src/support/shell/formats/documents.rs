//! Combines the documents of a file into one set of keys, by Spring's profiles or in order.
//!
//! Invariant: a value is never dropped in favour of another unless the file's profiles or the user ask for it. It must
//! not know the file's syntax.

use super::converted::{Converted, Pair};
use super::profiles::{self, Profiles};
use clap::ValueEnum;
use std::collections::BTreeMap;

/// The properties that limit a document to some profiles. The last is the spelling before Spring Boot 2.4.
const PROFILE_PROPERTIES: [&str; 3] =
    ["spring.config.activate.on-profile", "spring.config.activate.onProfile", "spring.profiles"];
/// Limits a document to a platform such as `kubernetes`, which is chosen like a profile.
const PLATFORM_PROPERTY: &str = "spring.config.activate.on-cloud-platform";
const DEFAULT_PROFILE: &str = "default";

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Documents {
    /// Later documents override earlier ones
    Merge,
    /// Store each document under its profile name, or its number if it has none: `prod/…`, `2/…`
    Separate,
}

/// How the names in a file become keys.
#[derive(Debug, Clone, Copy)]
pub struct Layout<'a> {
    pub separator: &'a str,
    /// The active Spring profiles. If there are none, the file chooses them.
    pub profiles: &'a [String],
    pub documents: Option<Documents>,
}

impl Layout<'_> {
    /// Returns a name that is the same for `server.port` and for `port` within `server`, which Spring treats alike.
    fn property_name(&self, key: &[u8]) -> Vec<u8> {
        key.split(|byte| *byte == b'.').collect::<Vec<_>>().join(self.separator.as_bytes())
    }

    /// Returns the pairs that set one of the properties.
    fn find_properties<'p>(&self, pairs: &'p [Pair], properties: &[&str]) -> impl Iterator<Item = &'p Pair> {
        let names: Vec<Vec<u8>> = properties.iter().map(|name| self.property_name(name.as_bytes())).collect();
        pairs
            .iter()
            .filter(move |pair| pair.key.starts_with(b"spring") && names.contains(&self.property_name(&pair.key)))
    }
}

pub(super) struct Document {
    line: usize,
    converted: Converted,
    /// The properties that say when the document applies. All of them must hold.
    conditions: Vec<Pair>,
}

impl Document {
    pub(super) fn new(line: usize, converted: Converted, layout: Layout<'_>) -> Self {
        let properties = [&PROFILE_PROPERTIES[..], &[PLATFORM_PROPERTY]].concat();
        let conditions = layout.find_properties(&converted.pairs, &properties).filter(|pair| !pair.value.is_empty());
        Self { line, conditions: conditions.cloned().collect(), converted }
    }

    pub(super) fn has_conditions(&self) -> bool {
        !self.conditions.is_empty()
    }

    pub(super) fn into_converted(self) -> Converted {
        self.converted
    }

    fn is_active(&self, active: &Profiles) -> Result<bool, String> {
        self.conditions.iter().try_fold(true, |all, condition| Ok(profiles::evaluate(condition, active)? && all))
    }
}

pub(super) fn combine(mut documents: Vec<Document>, layout: Layout<'_>) -> Result<Converted, String> {
    if layout.documents == Some(Documents::Separate) {
        return Ok(separate(documents, layout.separator));
    }
    // A file of one document is imported as it is, whichever profile it names.
    if documents.len() <= 1 && layout.profiles.is_empty() {
        return Ok(documents.pop().map(|only| only.converted).unwrap_or_default());
    }
    let mut merged = Converted::default();
    let active = resolve_profiles(&documents, layout, merged.unknown_profiles.insert(BTreeMap::new()))?;
    let may_override = layout.documents.is_some() || documents.iter().any(Document::has_conditions);
    // The position in `merged.pairs` of each property that an earlier document has set.
    let mut positions: BTreeMap<Vec<u8>, usize> = BTreeMap::new();
    // The first line of the last document that sets each list. As in Spring, it replaces all earlier items.
    let mut list_starts = BTreeMap::new();
    for document in documents {
        if !document.is_active(&active)? {
            merged.add_note(
                document.line,
                "the document is skipped because it is for another profile; choose with --profile, or keep all \
                 with --documents separate",
            );
            continue;
        }
        merged.add_notes_of(&document.converted);
        let (first_new, mut seen) = (merged.pairs.len(), BTreeMap::new());
        for pair in document.converted.pairs.into_iter().filter(|pair| !document.conditions.contains(pair)) {
            pair.check_is_new(seen.insert(pair.key.clone(), pair.line))?;
            list_starts.insert(strip_list_index(&pair.key).to_vec(), document.line);
            match positions.get(&layout.property_name(&pair.key)) {
                Some(&at) => override_pair(&mut merged.pairs[at], pair, may_override)?,
                None => merged.pairs.push(pair),
            }
        }
        let added = merged.pairs.iter().enumerate().skip(first_new);
        positions.extend(added.map(|(at, pair)| (layout.property_name(&pair.key), at)));
    }
    merged.pairs.retain(|pair| !may_override || pair.line >= list_starts[strip_list_index(&pair.key)]);
    Ok(merged)
}

/// Returns `hosts` for `hosts[1]/port`, and any other key unchanged.
pub fn strip_list_index(key: &[u8]) -> &[u8] {
    &key[..key.windows(2).position(|pair| pair[0] == b'[' && pair[1].is_ascii_digit()).unwrap_or(key.len())]
}

fn override_pair(earlier: &mut Pair, later: Pair, may_override: bool) -> Result<(), String> {
    let (line, key, earlier_line) = (later.line, String::from_utf8_lossy(&later.key), earlier.line);
    if earlier.key != later.key {
        let other = String::from_utf8_lossy(&earlier.key);
        return Err(format!(
            "line {line}: {key} could override {other} of line {earlier_line} or be another key; add `--separator .` to make them one key, or `--documents separate` to keep both"
        ));
    }
    if !may_override && earlier.value != later.value {
        return Err(format!(
            "line {line}: {key} has another value in line {earlier_line}; add `--documents merge` to take the later one, or `--documents separate` to keep both"
        ));
    }
    *earlier = later;
    Ok(())
}

fn separate(documents: Vec<Document>, separator: &str) -> Converted {
    let mut all = Converted::default();
    for (at, document) in documents.into_iter().enumerate() {
        let profile = match &document.conditions[..] {
            [only] => profiles::single_name(only),
            _ => None,
        };
        let prefix = profile.unwrap_or_else(|| (at + 1).to_string()) + separator;
        all.add_notes_of(&document.converted);
        for mut pair in document.converted.pairs {
            pair.folders.iter_mut().for_each(|folders| folders.insert(0, pair.key.len() + separator.len()));
            pair.key = [prefix.as_bytes(), &pair.key].concat();
            all.pairs.push(pair);
        }
    }
    all
}

/// Returns the active profiles: those that the user or else the file chooses, and those that they bring along.
fn resolve_profiles(
    documents: &[Document],
    layout: Layout<'_>,
    unknown_profiles: &mut BTreeMap<String, String>,
) -> Result<Profiles, String> {
    // As in Spring, only documents without conditions can choose profiles, and the last one wins.
    let common = documents.iter().filter(|document| document.conditions.is_empty());
    let settings: BTreeMap<Vec<u8>, &Pair> = common
        .flat_map(|document| &document.converted.pairs)
        .filter(|pair| pair.key.starts_with(b"spring"))
        .map(|pair| (layout.property_name(&pair.key), pair))
        .collect();
    let find = |name: &str| settings.get(&layout.property_name(format!("spring.profiles.{name}").as_bytes())).copied();
    let list = |name: &str| find(name).map_or(Ok(Vec::new()), profiles::parse_names);

    let conditions = || documents.iter().flat_map(|document| &document.conditions);
    let mentioned: Profiles = conditions().flat_map(profiles::mentioned_names).collect();
    let is_known =
        |name: &String| name == DEFAULT_PROFILE || mentioned.contains(name) || find(&format!("group.{name}")).is_some();
    for unknown in layout.profiles.iter().filter(|name| !is_known(name)) {
        let line = conditions().next().map_or(1, |condition| condition.line);
        let others: String =
            mentioned.iter().filter(|name| *name != DEFAULT_PROFILE).map(|name| format!(", {name}")).collect();
        let problem = format!(
            "line {line}: no document is for the profile `{unknown}`; --profile takes {DEFAULT_PROFILE}{others}"
        );
        unknown_profiles.insert(unknown.clone(), problem);
    }
    if conditions().next().is_none() {
        return Ok(Profiles::new());
    }
    let mut pending = if layout.profiles.is_empty() { list("active")? } else { layout.profiles.to_vec() };
    pending.extend(list("include")?);
    if pending.is_empty() {
        pending = if find("default").is_some() { list("default")? } else { vec![DEFAULT_PROFILE.to_owned()] };
    }
    let mut active = Profiles::new();
    while let Some(name) = pending.pop() {
        if active.insert(name.clone()) {
            pending.extend(list(&format!("group.{name}"))?);
        }
    }
    Ok(active)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::{Form, convert};

    const SPRING: &str = "port: 0\nhosts: [a, b]\n---\nspring:\n  config:\n    activate:\n      on-profile: docker\n\
                          port: 8080\nhosts: [c]\n---\nspring.profiles: '!docker'\nlocal: yes\n";

    /// Returns the keys and values as `a=1 b=2`, or the error.
    fn import(text: &str, profiles: &[&str], documents: Option<Documents>) -> String {
        let profiles: Vec<String> = profiles.iter().map(|name| (*name).to_owned()).collect();
        let show = |pair: &Pair| String::from_utf8([&pair.key[..], b"=", &pair.value].concat()).unwrap();
        match convert(text, Form::Yaml, Layout { separator: "/", profiles: &profiles, documents }) {
            Ok(converted) => converted.pairs.iter().map(show).collect::<Vec<_>>().join(" "),
            Err(why) => why,
        }
    }

    #[test]
    fn profiles_choose_documents() {
        assert_eq!(import(SPRING, &[], None), r#"port=0 hosts=["a","b"] local=yes"#);
        assert_eq!(import(SPRING, &["default"], None), import(SPRING, &[], None));
        assert_eq!(import(SPRING, &["docker"], None), r#"port=8080 hosts=["c"]"#);
        assert_eq!(
            import(SPRING, &["dokcer"], None),
            "line 7: no document is for the profile `dokcer`; --profile takes default, docker"
        );
        let converted = convert(SPRING, Form::Yaml, Layout { separator: ".", profiles: &[], documents: None });
        let notes: Vec<String> = converted.unwrap().format_notes().collect();
        assert!(
            matches!(&notes[..], [only] if only.starts_with("line 3: ") && only.contains("--profile")),
            "{notes:?}"
        );
    }

    #[test]
    fn file_can_choose_and_group_profiles() {
        let rest =
            "---\nspring.profiles: a\nx: a\n---\nspring.profiles: [b, c]\nx: b\n---\nspring.profiles: default\nx: none";
        for (first, profiles, value) in [
            ("y: 1", &[][..], "x=none"),
            ("spring.profiles.active: a", &[], "x=a"),
            ("spring.profiles.active: b", &["a"], "x=a"),
            ("spring.profiles.active: ${P}", &["a"], "x=a"),
            ("spring.profiles.default: a", &[], "x=a"),
            ("spring.profiles.include: [c]", &["a"], "x=b"),
            ("spring.profiles.group: {g: 'h, a', h: [g, c]}", &["g"], "x=b"),
            ("y: 1", &["b", "a"], "x=b"),
        ] {
            let found = import(&format!("{first}\n{rest}"), profiles, None);
            assert!(found.ends_with(value), "{first}: {found}");
        }
        let refusal = import(&format!("spring.profiles.active: ${{P:a}}\n{rest}"), &[], None);
        assert!(refusal.starts_with("line 1: ") && refusal.contains("--profile"), "{refusal}");
        let cloud = "x: 1\n---\nspring.config.activate.on-cloud-platform: kubernetes\nx: 2";
        assert_eq!([import(cloud, &[], None), import(cloud, &["kubernetes"], None)], ["x=1", "x=2"]);
    }

    #[test]
    fn documents_without_profiles_override_only_on_request() {
        assert_eq!(import("---\na: 1\n---\n# empty\n---\nb: 2\na: 1\n...\n---\n", &[], None), "a=1 b=2");
        let objects = "kind: Service\n---\n---\nkind: Pod\n";
        let refusal = import(objects, &[], None);
        assert!(refusal.starts_with("line 4: kind has another value in line 1; add `--documents merge`"), "{refusal}");
        assert_eq!(import(objects, &[], Some(Documents::Merge)), "kind=Pod");
        assert_eq!(import(objects, &[], Some(Documents::Separate)), "1/kind=Service 2/kind=Pod");
    }

    #[test]
    fn separate_documents_go_below_their_profile_or_number() {
        let found = import(SPRING, &[], Some(Documents::Separate));
        assert!(["1/port=0", "docker/port=8080", "3/local=yes"].iter().all(|pair| found.contains(pair)), "{found}");
    }

    #[test]
    fn single_document_is_imported_whatever_its_profile() {
        assert_eq!(import("spring.profiles: a\nx: 1\n---\n", &[], None), "spring.profiles=a x=1");
    }

    #[test]
    fn ambiguous_documents_are_rejected_with_the_line() {
        for (text, start) in [
            ("a: {b: 1}\n---\na.b: 2", "line 3: a.b could override a/b of line 1"),
            ("a/b: 1\n---\na/b: 2\na: {b: 3}", "line 4: a/b is given twice, also in line 3"),
            ("a: 1\n---\nspring.profiles: a & b | c", "line 3: "),
            ("a: 1\n---\n- b", "line 3: the top level must be a map"),
        ] {
            let refusal = import(text, &[], Some(Documents::Merge));
            assert!(refusal.starts_with(start), "{text}: {refusal}");
        }
    }
}
