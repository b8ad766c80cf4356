//! Reads what a template asks for, or a prefix, and follows it.
//!
//! The template says which keys it needs only while it is rendered, so it is rendered until it asks for no more.
//! Invariants: all keys of one rendering are read at one revision. A store that has nothing for a rendering does not
//! empty the result, unless the user allows that. This module must not know how the text is delivered.

use super::file_set::FileSet;
use super::jinja::{self, KeyData, Lookup, Rendering};
use super::replace::read_regular_file;
use crate::args::Delivery;
use crate::client::{Entry, Error, Method, Request};
use crate::commands::configuration::stored_schemas::fetch_prefix_schema;
use crate::commands::keys::follow::{Followed, LastChange, find_last_change, wait_for_changes_to_settle};
use crate::commands::keys::pages::{Page, Pager};
use crate::commands::listing::format_count;
use crate::commands::masking::{flag_secrets, hide_values, require_values};
use crate::commands::rolling::{Change, KeyRevisions, Origin, Version, hash_source};
use crate::commands::services::absent::fetch_stand_ins;
use crate::commands::services::vanished::{LastInstances, describe_vanished, fetch_position};
use crate::exit::{CliError, NOT_FOUND};
use crate::formats::nested::{Nested, is_folder_marker, parse_stored_file, read_document, require_text};
use crate::formats::numbers::{spell_document, spell_instances, spell_nested};
use crate::formats::prefix_schema::PrefixSchema;
use crate::output::escape_bytes;
use crate::session::{Session, print_note};
use std::collections::BTreeSet;
use std::path::Path;
use tenure_client::internal::follow::Position;
use tenure_client::internal::instance::{Instance, ROLLOUT_RECORD, SERVICES_PREFIX};

/// The number of keys and prefixes that one watch can have.
const WATCH_TARGETS_MAX: usize = 64;
const LOOKUPS_MAX: usize = 10_000;

#[derive(Clone, Copy)]
pub(super) enum Input<'a> {
    Template(&'a Path),
    /// Each of its keys becomes a file.
    Prefix(&'a str),
}

pub(super) struct RenderJob<'a> {
    pub(super) input: Input<'a>,
    /// The services that `discover` has named. Without any, the template may ask for all.
    pub(super) services: &'a [String],
    /// The command's name, which begins each message.
    pub(super) label: &'static str,
}

/// What one rendering has read, even if it failed.
#[derive(Default)]
struct Reading {
    data: KeyData,
    /// Each key or prefix, after the parameter that selects it.
    targets: BTreeSet<(&'static str, String)>,
    secret_values: Vec<String>,
    /// Warnings, and why entries of a service are no instances. Each is printed when it is new.
    notes: BTreeSet<String>,
    keys: KeyRevisions,
    /// `None` if a read failed.
    revision: Option<i64>,
    /// `None` until a service is read.
    position: Option<Position>,
}

impl Reading {
    /// From here on, a failure lasts until the keys change, so they must be watched.
    fn record_page(&mut self, asked_revision: Option<i64>, target: (&'static str, String), page: &Page) {
        self.revision = asked_revision.or(Some(page.revision));
        self.targets.insert(target);
        self.keys.extend(page.items.iter().map(|entry| (entry.key_bytes(), entry.mod_revision)));
    }
}

fn no_keys_error(message: String) -> CliError {
    let hint = "check the names and the namespace; to write an empty result, add --allow-empty".to_owned();
    CliError::Failed { message, hint: Some(hint), code: NOT_FOUND }
}

pub(super) fn is_no_keys_error(error: &CliError) -> bool {
    matches!(error, CliError::Failed { code: NOT_FOUND, .. })
}

/// Returns all that the template has read, or its common prefix if that is too much for one watch.
fn list_targets<'a>(targets: &'a BTreeSet<(&'static str, String)>) -> Vec<Followed<'a>> {
    let targets = targets.iter().map(|(parameter, name)| Followed { parameter, name: name.as_bytes() });
    if targets.len() <= WATCH_TARGETS_MAX {
        return targets.collect();
    }
    let common = targets
        .map(|target| target.name)
        .reduce(|one, other| &one[..one.iter().zip(other).take_while(|(mine, theirs)| mine == theirs).count()]);
    vec![Followed { parameter: "prefix", name: common.unwrap_or_default() }]
}

pub(super) struct Renderer<'a> {
    session: &'a mut Session,
    job: &'a RenderJob<'a>,
    args: &'a Delivery,
    reading: Reading,
    last_change: LastChange,
    last_instances: LastInstances,
    /// Whether the last of the template's keys is known to have been deleted. This outlasts a compaction.
    has_seen_last_delete: bool,
    /// The hash of the template as it was last read.
    pub(super) source: u32,
}

impl<'a> Renderer<'a> {
    pub(super) fn new(session: &'a mut Session, job: &'a RenderJob<'a>, args: &'a Delivery) -> Self {
        Self {
            session,
            job,
            args,
            reading: Reading::default(),
            last_change: LastChange::default(),
            last_instances: LastInstances::default(),
            has_seen_last_delete: false,
            source: 0,
        }
    }

    /// The template is read on every call, so it can be edited at any time.
    pub(super) async fn render(&mut self) -> Result<Vec<u8>, CliError> {
        let reported = std::mem::take(&mut self.reading).notes;
        let rendered = self.build_contents().await;
        for note in self.reading.notes.difference(&reported) {
            print_note(&format!("{}: {note}", self.job.label));
        }
        rendered.map_err(|error| hide_values(error, &self.reading.secret_values))
    }

    pub(super) fn should_retry(&self, error: &Error) -> bool {
        error.is_transient() || self.session.client.should_retry(error)
    }

    /// Renders the present template with the keys as they were at a revision.
    pub(super) async fn render_at(&mut self, revision: i64) -> Result<Version<Vec<u8>>, CliError> {
        let mut past = Renderer::new(self.session, self.job, self.args);
        past.reading.revision = Some(revision);
        let text = past.build_contents().await.map_err(|error| hide_values(error, &past.reading.secret_values))?;
        past.build_version(text).await
    }

    async fn build_contents(&mut self) -> Result<Vec<u8>, CliError> {
        match self.job.input {
            Input::Template(path) => {
                let text = self.read_until_rendered(path).await?.into_bytes();
                self.require_keys(&text).await?;
                let data = &self.reading.data;
                self.last_instances.retain(|name| data.contains_key(&Lookup::Service(name.to_owned())));
                Ok(text)
            }
            Input::Prefix(prefix) => self.read_files(prefix).await.map(|files| files.encode()),
        }
    }

    /// Refuses a text for which the store had no key at all, unless its keys were deleted or nothing would be lost.
    async fn require_keys(&mut self, text: &[u8]) -> Result<(), CliError> {
        let Reading { data, targets, keys, revision, .. } = &self.reading;
        self.has_seen_last_delete &= keys.is_empty();
        self.last_instances.has_seen_departure &= keys.is_empty();
        let is_service = |lookup: &Lookup| matches!(lookup, Lookup::Service(_) | Lookup::ServiceNames);
        self.has_seen_last_delete |= self.last_instances.has_seen_departure && data.keys().all(is_service);
        let (Some((_, first)), Some(revision)) = (targets.first(), *revision) else { return Ok(()) };
        if !keys.is_empty() || self.args.allow_empty || self.has_seen_last_delete {
            return Ok(());
        }
        // The template has a default for each key that it reads, or it would have failed. A service needs none.
        let has_services = data.keys().any(is_service);
        let is_harmless = match self.args.to.as_deref().and_then(read_regular_file) {
            Some(there) => there == text || (there.is_empty() && !has_services),
            None => !has_services,
        };
        if is_harmless {
            return Ok(());
        }
        let others = if targets.len() > 1 { ", or for anything else that the template reads" } else { "" };
        let refusal = no_keys_error(format!("the store has no keys for {first}{others}"));
        // One by one, because a common prefix would cover other keys too.
        let targets: Vec<_> =
            targets.iter().map(|(parameter, name)| Followed { parameter, name: name.as_bytes() }).collect();
        let deleted = find_last_change(&self.session.client, &targets, revision).await;
        deleted.inspect_err(|_| self.reading.revision = None)?.map(drop).ok_or(refusal)
    }

    async fn read_files(&mut self, prefix: &str) -> Result<FileSet, CliError> {
        self.source = hash_source(prefix.as_bytes());
        let revision = self.reading.revision.take();
        let request =
            Request::new(Method::Get, "/v1/kv").with_optional_param("revision", revision).with("prefix", prefix);
        let page = Pager::new(flag_secrets(request)).read_all(self.session).await?;
        require_values(&page.items)?;
        self.reading.record_page(revision, ("prefix", prefix.to_owned()), &page);
        let files = FileSet::from_entries(&page.items, prefix, self.args.mode)?;
        if files.0.len() < self.args.at_least {
            let count = format_count(files.0.len() as u64, "key", "keys");
            return Err(CliError::other(format!("{prefix} has {count}, but needs at least {}", self.args.at_least)));
        }
        if files.0.is_empty() && !self.args.allow_empty {
            return Err(no_keys_error(format!("no key begins with {prefix}")));
        }
        Ok(files)
    }

    async fn read_until_rendered(&mut self, path: &Path) -> Result<String, CliError> {
        let services = self.job.services;
        let name = path.display().to_string();
        let source = crate::env::read_small_text(path).map_err(|error| CliError::io(&name, &error))?;
        // An editor may have truncated the template, and not yet written it.
        if source.trim().is_empty() {
            return Err(CliError::other(format!("{name}: the template is empty")));
        }
        self.source = hash_source((services.join(" ") + &source).as_bytes());
        let mut needed: BTreeSet<_> = services.iter().cloned().map(Lookup::Service).collect();
        loop {
            if self.reading.data.len() + needed.len() > LOOKUPS_MAX {
                return Err(CliError::other(format!("the template reads more than {LOOKUPS_MAX} keys: use config()")));
            }
            for lookup in needed {
                self.read(lookup).await?;
            }
            needed = match jinja::render(&name, &source, &self.reading.data, services, self.args.to.as_deref()) {
                Rendering::Done(text) => return Ok(text),
                Rendering::Failed(error) => return Err(error),
                Rendering::Needs(needed) => needed,
            };
        }
    }

    async fn read(&mut self, lookup: Lookup) -> Result<(), CliError> {
        let (parameter, name) = match &lookup {
            Lookup::Key(key) | Lookup::StoredFile(key) => ("key", key.clone()),
            Lookup::Tree(prefix) | Lookup::Config(prefix) => ("prefix", prefix.clone()),
            Lookup::Service(service) => ("prefix", format!("{SERVICES_PREFIX}{service}/")),
            Lookup::ServiceNames => ("prefix", SERVICES_PREFIX.to_owned()),
        };
        let revision = self.reading.revision.take();
        let request = Request::new(Method::Get, "/v1/kv").with_optional_param("revision", revision);
        let request = match &lookup {
            Lookup::Key(key) => request.with("start", key).with("end", format!("{key}\0")),
            _ => request.with("prefix", &name),
        };
        let mut page = Pager::new(flag_secrets(request)).read_all(self.session).await?;
        require_values(&page.items)?;
        let schema = match &lookup {
            Lookup::Config(prefix) => fetch_prefix_schema(self.session, prefix.as_bytes(), false).await?,
            _ => PrefixSchema::default(),
        };
        self.reading.record_page(revision, (parameter, name.clone()), &page);
        if matches!(lookup, Lookup::Service(_) | Lookup::ServiceNames) {
            self.add_vanished(&name, &mut page.items).await?;
        }
        let secrets = page.items.iter().filter(|entry| entry.is_secret);
        self.reading.secret_values.extend(secrets.filter_map(|entry| entry.value.clone()));
        let value = match (&lookup, page.items.first()) {
            (Lookup::Service(service), _) => {
                let mut instances = self.parse_instances(&page.items);
                if instances.len() < self.args.at_least {
                    self.add_stand_ins(Some(service), &mut instances, &mut page.items).await?;
                }
                Some(spell_instances(self.require_enough(service, &instances)?, &page.items))
            }
            (Lookup::ServiceNames, _) => Some(self.add_all_services(&mut page.items).await?),
            (_, None) => None,
            (Lookup::Key(_) | Lookup::StoredFile(_), Some(entry)) => Some(require_text(entry)?.into()),
            (Lookup::Tree(prefix), _) => {
                page.items.retain(|entry| !is_folder_marker(entry));
                let nested = Nested::from_entries(&page.items, prefix.as_bytes(), &schema)?;
                let mut data = nested.to_data()?;
                spell_nested(&mut data, &nested);
                Some(data)
            }
            (Lookup::Config(prefix), _) => {
                for (entry, settings) in page.items.iter().filter_map(|entry| Some((entry, parse_stored_file(entry)?)))
                {
                    let (key, file) = (
                        escape_bytes(&entry.key_bytes()),
                        serde_json::json!({ "text": entry.value, "settings": settings }),
                    );
                    self.reading.data.insert(Lookup::StoredFile(key), Some(file));
                }
                let document = read_document(&page.items, prefix.as_bytes(), &schema)?;
                Some(spell_document(document, &page.items, prefix, &schema))
            }
        };
        self.reading.data.insert(lookup, value);
        Ok(())
    }

    /// Returns the names of the services, and keeps their instances so that they need no read of their own.
    async fn add_all_services(&mut self, entries: &mut Vec<Entry>) -> Result<serde_json::Value, CliError> {
        let mut names = BTreeSet::new();
        let mut instances = self.parse_instances(entries);
        self.add_stand_ins(None, &mut instances, entries).await?;
        for instances in instances.chunk_by(|one, next| one.name == next.name) {
            let name = &instances[0].name;
            let list = spell_instances(self.require_enough(name, instances)?, entries);
            self.reading.data.insert(Lookup::Service(name.clone()), Some(list));
            names.insert(name.clone());
        }
        if names.is_empty() {
            self.require_enough(SERVICES_PREFIX, &[])?;
        }
        Ok(names.into_iter().collect())
    }

    /// Returns the instances that have an address.
    fn parse_instances(&mut self, entries: &[Entry]) -> Vec<Instance> {
        let mut instances = Vec::new();
        for entry in entries {
            match Instance::from_entry(&entry.key_bytes(), &entry.value_bytes()) {
                Ok(instance) => instances.extend(instance.address.is_some().then_some(instance)),
                Err(_) if entry.key_bytes().ends_with(ROLLOUT_RECORD.as_bytes()) => {}
                Err(why) => {
                    self.reading.notes.insert(format!("skipping {}: {why}", escape_bytes(&entry.key_bytes())));
                }
            }
        }
        instances
    }

    /// Gives a service that the store has forgotten its last instances. The rest of the file can then still change, and
    /// the first service that registers in a new store does not drop the others.
    async fn add_vanished(&mut self, prefix: &str, entries: &mut Vec<Entry>) -> Result<(), CliError> {
        let may_keep = self.args.to.is_some() && !self.args.once && !self.args.allow_empty;
        let Some(revision) = self.reading.revision.filter(|_| may_keep) else { return Ok(()) };
        let position = match self.reading.position.take() {
            Some(position) => position,
            None => fetch_position(&self.session.client, prefix, revision)
                .await
                .inspect_err(|_| self.reading.revision = None)?,
        };
        let vanished = self.last_instances.add_vanished(prefix, &position, entries);
        self.reading.notes.extend(vanished.iter().map(|service| describe_vanished(service)));
        self.reading.position = Some(position);
        Ok(())
    }

    /// Gives a service with too few instances those that lost contact together, if that makes enough. Otherwise the
    /// file would stay as it was just before the last of them expired, and that one would get all traffic.
    async fn add_stand_ins(
        &mut self,
        service: Option<&str>,
        instances: &mut Vec<Instance>,
        entries: &mut Vec<Entry>,
    ) -> Result<(), CliError> {
        let at_least = self.args.at_least;
        if self.args.once || at_least == 0 {
            return Ok(());
        }
        // An error leaves the revision unset, so that the caller retries without waiting for a change.
        let revision = self.reading.revision.take();
        let stand_ins = fetch_stand_ins(&self.session.client, service, revision, entries).await?;
        self.reading.revision = revision;
        for lost in stand_ins.chunk_by(|one, next| one.name == next.name) {
            let name = &lost[0].name;
            let registered = instances.iter().filter(|instance| instance.name == *name).count();
            if registered < at_least && registered + lost.len() >= at_least {
                let count = format_count(lost.len() as u64, "instance", "instances");
                self.reading.notes.insert(format!("warning: keeping {count} of {name} that lost contact"));
                instances.extend_from_slice(lost);
            }
        }
        instances.sort_by_cached_key(|instance| format!("{}/{}", instance.name, instance.instance));
        Ok(())
    }

    fn require_enough(&self, service: &str, instances: &[Instance]) -> Result<serde_json::Value, CliError> {
        if instances.len() < self.args.at_least {
            let count = format_count(instances.len() as u64, "instance", "instances");
            return Err(CliError::other(format!("{service} has {count}, but needs at least {}", self.args.at_least)));
        }
        Ok(serde_json::json!(instances))
    }

    /// Finds out where the text of the last rendering stands in the history.
    pub(super) async fn build_version(&mut self, text: Vec<u8>) -> Result<Version<Vec<u8>>, CliError> {
        let mut in_history = None;
        if let Some(revision) = self.reading.revision {
            let found = find_last_change(&self.session.client, &list_targets(&self.reading.targets), revision).await;
            in_history = found.inspect_err(|_| self.reading.revision = None)?;
        }
        let keys = self.reading.keys.clone();
        let revision = self.last_change.update(keys.values().copied().max(), in_history, self.reading.revision);
        let origin = self.reading.revision.map(|store_revision| Origin { store_revision, keys: keys.into() });
        Ok(Version { value: text, change: Change { revision, source: self.source }, origin })
    }

    /// Returns the error if an outage ends the wait.
    pub(super) async fn wait_for_change(&mut self) -> Option<CliError> {
        let Reading { targets, keys, revision, .. } = &mut self.reading;
        let on_delete = |key: &[u8]| {
            self.last_instances.record_delete(key);
            self.has_seen_last_delete |= keys.remove(key).is_some() && keys.is_empty();
        };
        let (client, targets) = (&self.session.client, list_targets(targets));
        wait_for_changes_to_settle(client, &targets, *revision, self.args.debounce, on_delete).await.map(CliError::from)
    }
}
