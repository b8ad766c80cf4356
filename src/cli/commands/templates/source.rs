//! Reads what a template asks for, or a prefix, and follows it.
//!
//! The template says which keys it needs only while it is rendered, so it is rendered until it asks for no more.
//! Invariants: all keys of one rendering are read at one revision. A store that has nothing for a rendering does not
//! empty the result, unless the user allows that. This module must not know how the text is delivered.

use super::at_least::{Choice, Rule};
use super::file_set::{FileModes, FileSet};
use super::jinja::{self, Blame, KeyData, Lookup, OddInstance, Rendering};
use super::replace::read_regular_file;
use super::written::WrittenInstances;
use crate::args::Delivery;
use crate::client::{Entry, Error, Method, Request};
use crate::commands::configuration::stored_schemas::fetch_prefix_schema;
use crate::commands::keys::follow::{Followed, LastChange, find_last_change, wait_for_changes_to_settle};
use crate::commands::keys::pages::{Page, Pager};
use crate::commands::listing::format_count;
use crate::commands::masking::{flag_secrets, hide_values, require_values};
use crate::commands::rolling::{Change, KeyRevisions, Origin, Version, hash_source};
use crate::commands::services::absent::{Absence, Cause, describe_vanished, fetch_absences, list_reason_prefixes};
use crate::commands::services::vanished::{LastInstances, fetch_position};
use crate::exit::{CliError, NOT_FOUND};
use crate::formats::nested::{Nested, parse_stored_file, read_document, require_text, spell_nested};
use crate::formats::numbers::{spell_document, spell_instance};
use crate::formats::prefix_schema::PrefixSchema;
use crate::output::escape_bytes;
use crate::session::{Session, print_note};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use tenure_client::internal::follow::Position;
use tenure_client::internal::instance::{Instance, InstanceName, ROLLOUT_RECORD, SERVICES_PREFIX};
use tenure_model::limits::WATCH_TARGETS_MAX;

/// How many of a watch's targets each of `REASON_PREFIXES` may take.
const REASON_TARGETS_MAX: usize = 16;
const LOOKUPS_MAX: usize = 10_000;

#[derive(Clone, Copy)]
pub(super) enum Input<'a> {
    Template(&'a Path),
    /// Each of its keys becomes a file.
    Prefix(&'a str, FileModes),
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
    /// For each of `REASON_PREFIXES`, the prefixes that say why instances which the file may have are absent.
    reason_targets: [BTreeSet<(&'static str, String)>; 2],
    /// The instances whose labels make the template fail.
    left_out: BTreeMap<InstanceName, OddInstance>,
    /// Says which service has too few instances, if any has.
    shortage: Option<String>,
    /// Whether any service has `Choice::must_write`.
    must_write: bool,
    secret_values: Vec<String>,
    may_have_secret_instances: bool,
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

/// Returns the targets, or their common prefix if they are more than `count_max`.
fn list_targets<'a>(targets: &'a BTreeSet<(&'static str, String)>, count_max: usize) -> Vec<Followed<'a>> {
    let targets = targets.iter().map(|(parameter, name)| Followed { parameter, name: name.as_bytes() });
    if targets.len() <= count_max {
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
    written: WrittenInstances<'a>,
    /// The instances that the last successful rendering has left out, and the hash of its template.
    known_odd: Vec<OddInstance>,
    known_odd_source: u32,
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
            written: WrittenInstances::load(args, job.label),
            known_odd: Vec::new(),
            known_odd_source: 0,
            has_seen_last_delete: false,
            source: 0,
        }
    }

    /// The template is read on every call, so it can be edited at any time.
    pub(super) async fn render(&mut self) -> Result<Vec<u8>, CliError> {
        self.record_if_written();
        let reported = std::mem::take(&mut self.reading).notes;
        let rendered = self.build_contents().await;
        for note in self.reading.notes.difference(&reported) {
            print_note(&format!("{}: {note}", self.job.label));
        }
        rendered.map_err(|error| hide_values(error, &self.reading.secret_values))
    }

    /// Remembers the instances of the last rendering, if the file has it by now.
    pub(super) fn record_if_written(&mut self) {
        self.written.record_if_written();
    }

    pub(super) fn should_retry(&self, error: &Error) -> bool {
        error.is_transient() || self.session.client.should_retry(error)
    }

    /// Renders the present template with the keys as they were at a revision.
    pub(super) async fn render_at(&mut self, revision: i64) -> Result<Version<Vec<u8>>, CliError> {
        let mut past = Renderer::new(self.session, self.job, self.args);
        past.reading.revision = Some(revision);
        past.written = WrittenInstances::default();
        let text = past.build_contents().await.map_err(|error| hide_values(error, &past.reading.secret_values))?;
        past.build_version(text).await
    }

    async fn build_contents(&mut self) -> Result<Vec<u8>, CliError> {
        match self.job.input {
            Input::Template(path) => self.render_template(path).await,
            Input::Prefix(prefix, modes) => self.read_files(prefix, modes).await.map(|files| files.encode()),
        }
    }

    async fn render_template(&mut self, path: &Path) -> Result<Vec<u8>, CliError> {
        let rendered = self.read_until_rendered(path).await;
        let has_read_all = !matches!(rendered, Err(CliError::Client(_)));
        if let Some(shortage) = self.reading.shortage.take().filter(|_| has_read_all) {
            if !self.reading.must_write {
                return Err(CliError::other(shortage));
            }
            self.reading.notes.insert(format!("warning: {shortage}; keeping those that no operator has removed"));
        }
        let text = rendered?.into_bytes();
        self.confirm_left_out(&text)?;
        if !self.reading.must_write {
            self.require_keys(&text).await?;
        }
        let Reading { data, left_out, may_have_secret_instances, .. } = &self.reading;
        self.written.record_rendering(&text, data, *may_have_secret_instances);
        (self.known_odd, self.known_odd_source) = (left_out.values().cloned().collect(), self.source);
        self.last_instances.retain(|name| data.contains_key(&Lookup::Service(name.to_owned())));
        Ok(text)
    }

    /// Warns about the instances that are left out. Fails instead if they may be in use, because an edit of the template
    /// would look the same.
    fn confirm_left_out(&mut self, text: &[u8]) -> Result<(), CliError> {
        let Some(first) = self.reading.left_out.values().next() else { return Ok(()) };
        let loses_nothing = |file| read_regular_file(file).is_none_or(|there| there.is_empty() || there == text);
        if !self.written.is_known() && !self.args.to.as_deref().is_some_and(loses_nothing) {
            return Err(CliError::other(first.describe_failure()));
        }
        for odd in self.reading.left_out.values() {
            let warning = CliError::other(format!("warning: leaving out {}: {}", odd.name, odd.describe_failure()));
            self.reading.notes.insert(hide_values(warning, &self.reading.secret_values).message());
        }
        Ok(())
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

    async fn read_files(&mut self, prefix: &str, modes: FileModes) -> Result<FileSet, CliError> {
        self.source = hash_source(prefix.as_bytes());
        let revision = self.reading.revision.take();
        let request =
            Request::new(Method::Get, "/v1/kv").with_optional_param("revision", revision).with("prefix", prefix);
        let page = Pager::new(flag_secrets(request)).read_all(self.session).await?;
        require_values(&page.items)?;
        self.reading.record_page(revision, ("prefix", prefix.to_owned()), &page);
        let files = FileSet::from_entries(&page.items, prefix, modes, &mut self.reading.notes)?;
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
        let source = tenure_env::read_small_text(path).map_err(|error| CliError::io(&name, &error))?;
        // An editor may have truncated the template, and not yet written it.
        if source.trim().is_empty() {
            return Err(CliError::other(format!("{name}: the template is empty")));
        }
        self.source = hash_source((services.join(" ") + &source).as_bytes());
        let named: BTreeSet<_> = services.iter().cloned().map(Lookup::Service).collect();
        let (mut needed, output) = (named.clone(), self.args.to.as_deref());
        loop {
            if self.reading.data.len() + needed.len() > LOOKUPS_MAX {
                return Err(CliError::other(format!("the template reads more than {LOOKUPS_MAX} keys: use config()")));
            }
            for lookup in needed {
                self.read(lookup).await?;
            }
            needed = match jinja::render(&name, &source, &self.reading.data, services, output) {
                Rendering::Done(text) => return Ok(text),
                Rendering::Needs(needed) => needed,
                Rendering::Failed(error) => {
                    match jinja::find_odd_instances(&name, &source, &self.reading.data, services, output) {
                        Blame::Needs(needed) => needed,
                        Blame::Template => self.leave_out(self.list_known_odd(), error).map(|()| named.clone())?,
                        Blame::All(odd) => {
                            let error = CliError::other(odd.describe_failure());
                            self.leave_out(self.list_known_odd(), error).map(|()| named.clone())?
                        }
                        Blame::Some(odd) => self.leave_out(odd, error).map(|()| named.clone())?,
                    }
                }
            };
        }
    }

    /// An odd instance stays out when the good ones that proved it odd have left. Otherwise they would stay in the file.
    fn list_known_odd(&self) -> Vec<OddInstance> {
        let is_listed = |odd: &&OddInstance| {
            let found = self.reading.data.get(&Lookup::Service(odd.name.service.clone()));
            matches!(found, Some(Some(Value::Array(instances))) if instances.contains(&odd.instance))
        };
        self.known_odd.iter().filter(|_| self.known_odd_source == self.source).filter(is_listed).cloned().collect()
    }

    /// Starts the reading over without these instances, so that `--at-least` counts the rest. Returns `error` if
    /// there are none.
    fn leave_out(&mut self, instances: Vec<OddInstance>, error: CliError) -> Result<(), CliError> {
        if instances.is_empty() {
            return Err(error);
        }
        // An instance that the template has accepted as it is shows that the template or a key has changed.
        let was_written = |odd: &OddInstance| {
            self.written.find_service(&odd.name.service).is_some_and(|written| written.contains(&odd.instance))
        };
        // Leaving it out again would loop forever.
        let is_left_out = |odd: &OddInstance| self.reading.left_out.contains_key(&odd.name);
        if let Some(odd) = instances.iter().find(|odd| was_written(odd) || is_left_out(odd)) {
            return Err(CliError::other(odd.describe_failure()));
        }
        self.reading.left_out.extend(instances.into_iter().map(|odd| (odd.name.clone(), odd)));
        self.reading.data.clear();
        (self.reading.shortage, self.reading.must_write) = (None, false);
        Ok(())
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
            self.reading.may_have_secret_instances |= page.items.iter().any(|entry| entry.is_secret);
        }
        let secrets = page.items.iter().filter(|entry| entry.is_secret);
        self.reading.secret_values.extend(secrets.filter_map(|entry| entry.value.clone()));
        let value = match (&lookup, page.items.first()) {
            (Lookup::Service(service), _) => Some(self.list_service(service, &page.items).await?),
            (Lookup::ServiceNames, _) => Some(self.add_all_services(&page.items).await?),
            (_, None) => None,
            (Lookup::Key(_) | Lookup::StoredFile(_), Some(entry)) => Some(require_text(entry)?.into()),
            (Lookup::Tree(prefix), _) => {
                page.items.retain(|entry| !entry.is_folder_marker());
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

    async fn list_service(&mut self, service: &str, entries: &[Entry]) -> Result<Value, CliError> {
        let registered = self.parse_instances(entries).remove(service).unwrap_or_default();
        let rule = self.build_rule(service);
        let absences =
            if rule.needs_absences(&registered) { self.read_absences(Some(service)).await? } else { Vec::new() };
        let choice = self.build_rule(service).choose(registered, &absences);
        Ok(self.accept_choice(service, choice))
    }

    /// Returns the names of the services, and keeps their instances so that they need no read of their own.
    async fn add_all_services(&mut self, entries: &[Entry]) -> Result<Value, CliError> {
        let mut services = self.parse_instances(entries);
        let absences = if self.args.at_least > 0 { self.read_absences(None).await? } else { Vec::new() };
        let absences = absences.chunk_by(|one, next| one.name.service == next.name.service);
        let absences: BTreeMap<_, _> = absences.map(|some| (some[0].name.service.as_str(), some)).collect();
        for name in absences.keys().copied().chain(self.written.list_services()) {
            services.entry(name.to_owned()).or_default();
        }
        let mut choices = Vec::new();
        for (name, registered) in services {
            let absences = absences.get(name.as_str()).copied().unwrap_or_default();
            let choice = self.build_rule(&name).choose(registered, absences);
            self.reading.must_write |= choice.must_write;
            choices.push((name, choice));
        }
        // A service without instances is not in the list, so it is kept only if no service has any.
        let is_present = |choice: &Choice| choice.registered + choice.stand_ins > 0;
        let has_any = choices.iter().any(|(_, choice)| is_present(choice));
        if !has_any && self.args.at_least > 0 && !self.written.is_known_to_be_empty() {
            self.record_shortage(SERVICES_PREFIX, 0);
        }
        let mut names = BTreeSet::new();
        for (name, choice) in choices {
            if is_present(&choice) || (!has_any && !choice.instances.is_empty()) {
                let list = self.accept_choice(&name, choice);
                self.reading.data.insert(Lookup::Service(name.clone()), Some(list));
                names.insert(name);
            }
        }
        Ok(names.into_iter().collect())
    }

    fn build_rule(&self, service: &str) -> Rule<'_> {
        Rule {
            at_least: self.args.at_least,
            written: self.written.find_service(service),
            uses_stand_ins: !self.args.once,
        }
    }

    fn accept_choice(&mut self, service: &str, choice: Choice) -> Value {
        if choice.stand_ins > 0 {
            let count = format_count(choice.stand_ins as u64, "instance", "instances");
            self.reading.notes.insert(format!("warning: keeping {count} of {service} that lost contact"));
        }
        if choice.is_short {
            self.record_shortage(service, choice.registered);
        }
        // The list of absent instances does not say which are secret.
        if choice.instances.len() > choice.registered && !self.written.is_known_to_have_no_secrets() {
            self.reading.may_have_secret_instances = true;
        }
        self.reading.must_write |= choice.must_write;
        choice.instances.into()
    }

    fn record_shortage(&mut self, service: &str, registered: usize) {
        let count = format_count(registered as u64, "instance", "instances");
        self.reading
            .shortage
            .get_or_insert(format!("{service} has {count}, but needs at least {}", self.args.at_least));
    }

    /// Returns the absent instances of a service or of all, and has their reasons watched.
    async fn read_absences(&mut self, service: Option<&str>) -> Result<Vec<Absence>, CliError> {
        let prefix = service.map_or_else(|| SERVICES_PREFIX.to_owned(), |name| format!("{SERVICES_PREFIX}{name}/"));
        for (targets, prefix) in self.reading.reason_targets.iter_mut().zip(list_reason_prefixes(&prefix)) {
            targets.insert(("prefix", prefix));
        }
        // An error leaves the revision unset, so that the caller retries without waiting for a change.
        let revision = self.reading.revision.take();
        let mut absences = fetch_absences(&self.session.client, service, revision).await?;
        self.reading.revision = revision;
        absences.retain(|absence| !self.reading.left_out.contains_key(&absence.name));
        Ok(absences)
    }

    /// Returns the instances that have an address, as a template sees them, by their service.
    fn parse_instances(&mut self, entries: &[Entry]) -> BTreeMap<String, Vec<Value>> {
        let mut services = BTreeMap::<_, Vec<_>>::new();
        for entry in entries {
            match Instance::from_entry(&entry.key_bytes(), &entry.value_bytes()) {
                Ok(instance) => {
                    let name = InstanceName { service: instance.name.clone(), instance: instance.instance.clone() };
                    if instance.address.is_some() && !self.reading.left_out.contains_key(&name) {
                        services.entry(name.service).or_default().push(spell_instance(&instance, entry));
                    }
                }
                Err(_) if entry.key_bytes().ends_with(ROLLOUT_RECORD.as_bytes()) => {}
                Err(why) => {
                    self.reading.notes.insert(format!("skipping {}: {why}", escape_bytes(&entry.key_bytes())));
                }
            }
        }
        services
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
        self.reading.position = Some(position);
        for service in vanished {
            self.reading.notes.insert(describe_vanished(&service));
            for absence in self.read_absences(Some(&service)).await? {
                if absence.cause != Cause::LostContact {
                    self.last_instances.stop_keeping(&absence.name);
                    entries.retain(|entry| entry.key != absence.entry.key);
                }
            }
        }
        Ok(())
    }

    /// Finds out where the text of the last rendering stands in the history.
    pub(super) async fn build_version(&mut self, text: Vec<u8>) -> Result<Version<Vec<u8>>, CliError> {
        let mut in_history = None;
        if let Some(revision) = self.reading.revision {
            let found = find_last_change(
                &self.session.client,
                &list_targets(&self.reading.targets, WATCH_TARGETS_MAX),
                revision,
            )
            .await;
            in_history = found.inspect_err(|_| self.reading.revision = None)?;
        }
        let keys = self.reading.keys.clone();
        let revision = self.last_change.update(keys.values().copied().max(), in_history, self.reading.revision);
        let origin = self.reading.revision.map(|store_revision| Origin { store_revision, keys: keys.into() });
        Ok(Version { value: text, change: Change { revision, source: self.source }, origin })
    }

    /// Returns the error if an outage ends the wait.
    pub(super) async fn wait_for_change(&mut self) -> Option<CliError> {
        self.record_if_written();
        let Reading { targets, reason_targets, keys, revision, .. } = &mut self.reading;
        let on_delete = |key: &[u8]| {
            self.last_instances.record_delete(key);
            self.has_seen_last_delete |= keys.remove(key).is_some() && keys.is_empty();
        };
        let reasons: Vec<_> = reason_targets.iter().flat_map(|some| list_targets(some, REASON_TARGETS_MAX)).collect();
        let (client, mut targets) = (&self.session.client, list_targets(targets, WATCH_TARGETS_MAX - reasons.len()));
        targets.extend(reasons);
        wait_for_changes_to_settle(client, &targets, *revision, self.args.debounce, on_delete).await.map(CliError::from)
    }
}
