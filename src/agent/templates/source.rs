//! Reads what a template asks for, or a prefix, and follows it.
//!
//! The template says which keys it needs only while it is rendered, so it is rendered until it asks for no more.
//! Invariant: all keys of one rendering are those of one revision. This module must not know how the text is delivered.

use super::at_least::{Choice, Rule};
use super::file_set::{FileModes, FileSet};
use super::jinja::{self, Blame, KeyData, Lookup, OddInstance, Rendering};
use super::replace::read_regular_file;
use super::written::WrittenInstances;
use crate::args::Delivery;
use crate::rolling::{Change, Origin, Version, hash_source};
use crate::services::absent::{Absence, describe_vanished, fetch_absences, list_reason_prefixes};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;
use tenure_client::internal::instance::{Instance, InstanceName, ROLLOUT_RECORD, SERVICES_PREFIX};
use tenure_client::internal::mirror::{Contents, Emptiness, Mirror, Need, Options, RETRY_DELAY, Target};
use tenure_env::host_time;
use tenure_shell::client::{Entry, Error};
use tenure_shell::exit::{CliError, NOT_FOUND};
use tenure_shell::formats::nested::{Nested, parse_stored_file, read_document, require_text, spell_nested};
use tenure_shell::formats::numbers::{spell_document, spell_instance};
use tenure_shell::formats::prefix_schema::PrefixSchema;
use tenure_shell::listing::format_count;
use tenure_shell::output::{MASK, escape_bytes};
use tenure_shell::session::{Session, print_note};
use tenure_shell::stored_schema::fetch_prefix_schema;
use tokio::time::timeout;

/// No event tells of an edited template or file, of a schema, or that a key has become secret. So the keys are listed
/// and rendered this often.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);
const HIDDEN_VALUE_BYTES_MIN: usize = 4;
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
    targets: BTreeMap<Target, Need>,
    /// The prefixes that say why instances which the file may have are absent.
    reason_targets: BTreeSet<Target>,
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
}

impl Reading {
    fn has_services(&self) -> bool {
        self.data.keys().any(|lookup| matches!(lookup, Lookup::Service(_) | Lookup::ServiceNames))
    }

    fn is_used(&self, target: &Target) -> bool {
        self.targets.contains_key(target) || self.reason_targets.contains(target)
    }
}

fn no_keys_error(message: String) -> CliError {
    let hint = "check the names and the namespace; to write an empty result, add --allow-empty".to_owned();
    CliError::Failed { message, hint: Some(hint), code: NOT_FOUND }
}

/// Takes the values of secret keys out of an error that another library has worded.
fn hide_values(error: CliError, values: &[String]) -> CliError {
    // Replacing a very short value would garble the message, and reveal the value by the gaps.
    let values = values.iter().map(|value| value.trim()).filter(|value| value.len() >= HIDDEN_VALUE_BYTES_MIN);
    let message = values.fold(error.message(), |message, value| {
        message.replace(value, MASK).replace(&value.escape_debug().to_string(), MASK)
    });
    if message == error.message() { error } else { CliError::new(error.exit_code(), message) }
}

pub(super) struct Renderer<'a> {
    session: &'a Session,
    job: &'a RenderJob<'a>,
    args: &'a Delivery,
    reading: Reading,
    mirror: Mirror,
    next_recheck: Duration,
    written: WrittenInstances<'a>,
    /// The instances that the last successful rendering has left out, and the hash of its template.
    known_odd: Vec<OddInstance>,
    known_odd_source: u32,
    /// The hash of the template as it was last read.
    pub(super) source: u32,
}

impl<'a> Renderer<'a> {
    pub(super) fn new(session: &'a Session, job: &'a RenderJob<'a>, args: &'a Delivery) -> Self {
        let ignores_store_identity = args.to.is_none() || args.once;
        let options = Options {
            contents: Contents::MarkedValues,
            keeps_vanished_services: !args.allow_empty,
            ignores_store_identity,
        };
        Self {
            session,
            job,
            args,
            reading: Reading::default(),
            mirror: Mirror::new(session.client.clone(), [], options),
            next_recheck: host_time() + RECHECK_INTERVAL,
            written: WrittenInstances::load(args, job.label),
            known_odd: Vec::new(),
            known_odd_source: 0,
            source: 0,
        }
    }

    /// The template is read on every call, so it can be edited at any time.
    pub(super) async fn render(&mut self) -> Result<Vec<u8>, CliError> {
        self.record_if_written();
        let reported = std::mem::take(&mut self.reading).notes;
        let was_current = self.mirror.is_current();
        let mut rendered = self.build_contents().await;
        // The mirror's revision may have been compacted just now. After an error, it starts over.
        if was_current && matches!(&rendered, Err(CliError::Client(error)) if !error.is_transient()) {
            self.reading = Reading::default();
            rendered = self.build_contents().await;
        }
        for note in self.reading.notes.difference(&reported) {
            print_note(&format!("{}: {note}", self.job.label));
        }
        rendered.map_err(|error| hide_values(error, &self.reading.secret_values))
    }

    /// Remembers the instances of the last rendering, if the file has it by now.
    pub(super) fn record_if_written(&mut self) {
        self.written.record_if_written();
    }

    /// Whether the error is that there are no keys, and waiting would not help. A service may get its first instance.
    pub(super) fn is_mistyped(&self, error: &CliError) -> bool {
        matches!(error, CliError::Failed { code: NOT_FOUND, .. }) && !self.reading.has_services()
    }

    pub(super) fn list_again(&mut self) {
        self.mirror.list_again();
        self.next_recheck = host_time() + RECHECK_INTERVAL;
    }

    pub(super) fn should_retry(&self, error: &Error) -> bool {
        error.is_transient() || self.session.client.should_retry(error)
    }

    /// Renders the present template with the keys as they were at a revision.
    pub(super) async fn render_at(&mut self, revision: i64) -> Result<Version<Vec<u8>>, CliError> {
        let mut past = Renderer::new(self.session, self.job, self.args);
        past.mirror = past.mirror.at_revision(revision);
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
        // A rendering that fails may stop before targets whose history will matter again.
        if rendered.is_ok() || self.mirror.state().targets().len() > 2 * LOOKUPS_MAX {
            self.mirror.retain_targets(|target| self.reading.is_used(target));
        }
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

    /// Refuses a text whose keys are missing and were not deleted, unless writing it would lose nothing.
    async fn require_keys(&mut self, text: &[u8]) -> Result<(), CliError> {
        let Reading { targets, .. } = &self.reading;
        let needs = || targets.iter().map(|(target, need)| (target, *need));
        if self.args.allow_empty || self.mirror.state().check_emptiness(needs()).is_ok() {
            return Ok(());
        }
        // The template has a default for each key that it reads, or it would have failed. A service needs none.
        let is_harmless = match self.args.to.as_deref().and_then(read_regular_file) {
            Some(there) => there == text || (there.is_empty() && !self.reading.has_services()),
            None => !self.reading.has_services(),
        };
        if is_harmless {
            return Ok(());
        }
        // The keys may have been deleted before this process began.
        self.mirror.find_last_change(targets.keys()).await?;
        self.mirror.state().check_emptiness(needs()).map_err(|emptiness| {
            let has_others = targets.len() > 1 && !matches!(emptiness, Emptiness::OtherStore(_));
            let others = if has_others { ", or for anything else that the template reads" } else { "" };
            let name = escape_bytes(emptiness.target().name());
            no_keys_error(format!("the store has no keys for {name}{}{others}", emptiness.describe_cause()))
        })
    }

    async fn read_entries(&mut self, target: Target, need: Need) -> Result<Vec<Entry>, CliError> {
        self.mirror.read(&target).await?;
        let entries = self.mirror.state().list(&target).map(|(_, entry)| entry.clone()).collect();
        self.reading.targets.entry(target).or_insert(need);
        Ok(entries)
    }

    async fn read_files(&mut self, prefix: &str, modes: FileModes) -> Result<FileSet, CliError> {
        self.source = hash_source(prefix.as_bytes());
        let target = Target::from_prefix(prefix);
        let entries = self.read_entries(target.clone(), Need::KnownPrefix).await?;
        let files = FileSet::from_entries(&entries, prefix, modes, &mut self.reading.notes)?;
        if files.0.len() < self.args.at_least {
            let count = format_count(files.0.len() as u64, "key", "keys");
            return Err(CliError::other(format!("{prefix} has {count}, but needs at least {}", self.args.at_least)));
        }
        let need = if self.args.allow_empty { Need::Nothing } else { Need::KnownPrefix };
        let refuse = |emptiness: Emptiness<'_>| format!("no key begins with {prefix}{}", emptiness.describe_cause());
        self.mirror.state().check_emptiness([(&target, need)]).map_err(refuse).map_err(no_keys_error)?;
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
        let mut entries = match &lookup {
            Lookup::Key(key) | Lookup::StoredFile(key) => {
                self.read_entries(Target::Key(key.clone().into()), Need::Item).await?
            }
            Lookup::Tree(prefix) | Lookup::Config(prefix) => {
                self.read_entries(Target::from_prefix(&**prefix), Need::Prefix).await?
            }
            Lookup::Service(service) => self.read_instances(&format!("{SERVICES_PREFIX}{service}/")).await?,
            Lookup::ServiceNames => self.read_instances(SERVICES_PREFIX).await?,
        };
        let schema = match &lookup {
            Lookup::Config(prefix) => {
                let schema = fetch_prefix_schema(self.session, prefix.as_bytes(), false).await;
                schema.inspect_err(|_| self.mirror.list_again())?
            }
            _ => PrefixSchema::default(),
        };
        let secrets = entries.iter().filter(|entry| entry.is_secret);
        self.reading.secret_values.extend(secrets.filter_map(|entry| entry.value.clone()));
        let value = match (&lookup, entries.first()) {
            (Lookup::Service(service), _) => Some(self.list_service(service, &entries).await?),
            (Lookup::ServiceNames, _) => Some(self.add_all_services(&entries).await?),
            (_, None) => None,
            (Lookup::Key(_) | Lookup::StoredFile(_), Some(entry)) => Some(require_text(entry)?.into()),
            (Lookup::Tree(prefix), _) => {
                entries.retain(|entry| !entry.is_folder_marker());
                let nested = Nested::from_entries(&entries, prefix.as_bytes(), &schema)?;
                let mut data = nested.to_data()?;
                spell_nested(&mut data, &nested);
                Some(data)
            }
            (Lookup::Config(prefix), _) => {
                for (entry, settings) in entries.iter().filter_map(|entry| Some((entry, parse_stored_file(entry)?))) {
                    let (key, file) = (
                        escape_bytes(&entry.key_bytes()),
                        serde_json::json!({ "text": entry.value, "settings": settings }),
                    );
                    self.reading.data.insert(Lookup::StoredFile(key), Some(file));
                }
                let document = read_document(&entries, prefix.as_bytes(), &schema)?;
                Some(spell_document(document, &entries, prefix, &schema))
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
        self.follow_reasons(&prefix).await?;
        let absences = fetch_absences(&self.session.client, service, Some(self.mirror.state().revision())).await;
        // The caller must then retry without waiting for a change.
        let mut absences = absences.inspect_err(|_| self.mirror.list_again())?;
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

    async fn follow_reasons(&mut self, prefix: &str) -> Result<(), CliError> {
        for target in list_reason_prefixes(prefix).map(Target::from_prefix) {
            self.mirror.read(&target).await?;
            self.reading.reason_targets.insert(target);
        }
        Ok(())
    }

    /// A service that a new store lacks has its last instances here. The rest of the file can then still change, and the
    /// first service that registers does not drop the others.
    async fn read_instances(&mut self, prefix: &str) -> Result<Vec<Entry>, CliError> {
        let target = Target::from_prefix(prefix);
        self.mirror.read(&target).await?;
        for service in Vec::from_iter(self.mirror.state().list_vanished().map(str::to_owned)) {
            let own_prefix = format!("{SERVICES_PREFIX}{service}/");
            if own_prefix.starts_with(prefix) {
                self.reading.notes.insert(describe_vanished(&service));
                // The mirror then drops a kept instance that an operator takes out.
                self.follow_reasons(&own_prefix).await?;
            }
        }
        let entries = self.read_entries(target, Need::Item).await?;
        self.reading.may_have_secret_instances |= entries.iter().any(|entry| entry.is_secret);
        Ok(entries)
    }

    /// Finds out where the text of the last rendering stands in the history.
    pub(super) async fn build_version(&mut self, text: Vec<u8>) -> Result<Version<Vec<u8>>, CliError> {
        let targets = &self.reading.targets;
        let revision = self.mirror.find_last_change(targets.keys()).await?;
        let origin = (!targets.is_empty()).then(|| Origin::new(self.mirror.state(), targets.keys()));
        Ok(Version { value: text, change: Change { revision, source: self.source }, origin })
    }

    /// Returns the error if an outage ends the wait.
    pub(super) async fn wait_for_change(&mut self) -> Option<CliError> {
        self.record_if_written();
        // A template that has read nothing is most likely being edited.
        let is_broken = self.reading.targets.is_empty() && self.mirror.is_current();
        let limit = if is_broken { RETRY_DELAY } else { self.next_recheck.saturating_sub(host_time()) };
        let outage = timeout(limit, self.mirror.wait_for_change(self.args.debounce)).await.ok().flatten();
        // An update writes all files of a directory, and must not give a key that has become secret its former mode.
        let needs_marks = matches!(self.job.input, Input::Prefix(..)) && self.mirror.is_current();
        if needs_marks || host_time() >= self.next_recheck {
            self.list_again();
        }
        outage.map(CliError::from)
    }
}
