//! `run`: runs a command with keys as its environment, and with `--restart` starts it again when they change.
//!
//! Invariant: a running command is stopped only for an environment that has been read completely, is valid and differs.
//! This module must not know how keys become variables.

mod cache;
mod environment;
mod process;
mod reserved;

use super::follow::{Followed, LastChange, find_last_change, wait_for_changes_to_settle};
use super::pages::Pager;
use crate::args::{RawBytes, RunArgs};
use crate::client::{Method, Request};
use crate::commands::folders::reject_neighbours;
use crate::commands::masking::require_values;
use crate::commands::rolling::{
    Beginning, Change, Fleet, KeyRevisions, Origin, Program as _, Source, Version, hash_source,
};
use crate::commands::services::vanished::fetch_position;
use crate::exit::{CliError, NOT_FOUND, OUTCOME_UNKNOWN, UNAVAILABLE, WRAPPER_FAILED};
use crate::formats::nested::is_folder_marker;
use crate::output::escape_bytes;
use crate::session::{Session, print_note, print_warning};
use cache::Cache;
use environment::{Environment, Naming, Style};
use process::Process;
use tenure_client::internal::follow::Position;

pub(crate) async fn run(session: &mut Session, args: &RunArgs) -> Result<(), CliError> {
    session.reject_curl("run")?;
    if let Some(stray) = args.allow_empty.iter().flatten().find(|prefix| !args.prefixes.contains(prefix)) {
        let stray = escape_bytes(&stray.0);
        return Err(CliError::Usage(format!("--allow-empty {stray} must match a --prefix exactly")));
    }
    session.client.keep_serving();
    session.client.repeat_reads();
    let fleet = Fleet::new(&args.rollout, "run", &session.client)?;
    let cache = args.cache.as_deref().map(|path| Cache::new(path, session.client.namespace(), args)).transpose()?;
    let mut keys = Keys {
        session,
        args,
        cache: cache.as_ref(),
        accepted: cache.as_ref().and_then(Cache::load_position),
        revision: None,
        last_change: LastChange::default(),
        reported: None,
        warning: None,
    };
    let mut current = keys.read_or_load(fleet.as_ref()).await.map_err(|error| CliError::Failed {
        message: error.message(),
        hint: error.hint(),
        code: WRAPPER_FAILED,
    })?;
    let mut process = Process::new(args, cache.as_ref())?;
    if let Some(fleet) = fleet {
        let beginning =
            Beginning::Starting { newest: current, cached: cache.as_ref().and_then(|cache| cache.load().ok()) };
        return Err(fleet.follow(&mut keys, &mut process, beginning).await);
    }
    loop {
        process.keep(&current)?;
        process.start(&current.value).await?;
        current = process.supervise(Box::pin(keys.wait_for_restart(&current.value))).await?;
    }
}

fn hash_prefixes(args: &RunArgs) -> u32 {
    hash_source(&args.prefixes.iter().map(|prefix| &prefix.0[..]).collect::<Vec<_>>().join(&0))
}

/// Whether a prefix that is empty now has lost its keys. In another store or at an earlier revision, they may only not
/// be back yet.
fn is_continuation(accepted: &Position, now: &Position) -> bool {
    accepted.store.is_some() && accepted.store == now.store && accepted.revision <= now.revision
}

/// Each prefix needs keys of its own: without a mistyped overlay, the command would run with the wrong settings.
fn check_empty_prefix(args: &RunArgs, prefix: &RawBytes) -> Result<(), CliError> {
    if args.allow_empty.as_ref().is_some_and(|named| named.is_empty() || named.contains(prefix)) {
        return Ok(());
    }
    let prefix = escape_bytes(&prefix.0);
    Err(CliError::Failed {
        message: format!("no key begins with {prefix}"),
        hint: Some(format!("check the prefix and the namespace; if it may be empty, add --allow-empty {prefix}")),
        code: NOT_FOUND,
    })
}

/// Only `check_empty_prefix` makes such an error. One from a member is a `CliError::Client`.
fn is_empty_prefix(error: &CliError) -> bool {
    matches!(error, CliError::Failed { code: NOT_FOUND, .. })
}

/// Returns the message, with the hint if it is one of our own.
fn describe_problem(error: &CliError) -> String {
    match error {
        CliError::Failed { hint: Some(hint), .. } | CliError::WithHint { hint, .. } => {
            format!("{} ({hint})", error.message())
        }
        error => error.message(),
    }
}

/// Reads and watches the prefixes.
struct Keys<'a> {
    session: &'a mut Session,
    args: &'a RunArgs,
    cache: Option<&'a Cache<'a>>,
    /// Where the keys last made a valid environment, in this process or in the one that wrote the cache. With a single
    /// prefix, it is not needed.
    accepted: Option<Position>,
    /// The revision of the last read, even if its keys made no valid environment. `None` if the read failed.
    revision: Option<i64>,
    last_change: LastChange,
    /// The problem of the last read, if it had one.
    reported: Option<String>,
    /// The last warning about names, so that it is not repeated.
    warning: Option<String>,
}

impl<'a> Keys<'a> {
    fn list_targets(&self) -> Vec<Followed<'a>> {
        self.args.prefixes.iter().map(|prefix| Followed { parameter: "prefix", name: &prefix.0 }).collect()
    }

    /// Falls back to the cache in an outage, or if a prefix is empty that must not be. With `--rolling`, it falls back to the last good
    /// revision or the cache if the keys make no valid environment. The cache must not get around a refusal.
    async fn read_or_load(&mut self, fleet: Option<&Fleet<'_>>) -> Result<Version<Environment>, CliError> {
        let read = self.try_read(None).await;
        let is_bad_change = |error: &CliError| fleet.is_some() && !matches!(error, CliError::Client(_));
        if let Some((error, fleet)) = read.as_ref().err().filter(|error| is_bad_change(error)).zip(fleet)
            && let Some(good) = Box::pin(fleet.find_safer_start(self, None)).await
        {
            print_note(&format!("run: {}; starting with the last revision that worked", error.message()));
            return Ok(good);
        }
        let allows_cache = |error: &CliError| {
            matches!(error.exit_code(), UNAVAILABLE | OUTCOME_UNKNOWN)
                || is_bad_change(error)
                || (is_empty_prefix(error) && !self.args.fail_if_empty)
        };
        match (read, self.cache) {
            (Err(error), Some(cache)) if allows_cache(&error) => match cache.load() {
                Ok(cached) => {
                    let (problem, path) = (describe_problem(&error), cache.path.display());
                    print_note(&format!("run: {problem}; starting with the cached variables in {path}"));
                    Ok(cached)
                }
                Err(_) if is_empty_prefix(&error) => Err(error),
                Err(unusable) => Err(error.with_hint(format!("the cache cannot be used: {}", unusable.message()))),
            },
            (read, _) => read,
        }
    }

    fn report(&mut self, problem: Option<String>) {
        match &problem {
            _ if problem == self.reported => {}
            Some(problem) => print_note(&format!("run: {problem}; the command keeps its current environment")),
            None => print_note("run: the keys can be used again"),
        }
        self.reported = problem;
    }

    /// Reads all prefixes at one revision, by default the newest.
    async fn try_read(&mut self, mut revision: Option<i64>) -> Result<Version<Environment>, CliError> {
        let (mut environment, mut keys, mut in_history) = (Environment::default(), KeyRevisions::new(), None);
        let style = match (self.args.spring_json, self.args.indexed_lists) {
            (true, _) => Style::SpringJson,
            (false, true) => Style::SpringVariables,
            (false, false) => Style::Plain,
        };
        let naming = Naming { keeps_case: self.args.keep_case, style, allowed: &self.args.allowed_variables };
        let mut empty_prefixes = Vec::new();
        self.revision = None;
        for prefix in &self.args.prefixes {
            let request = Request::new(Method::Get, "/v1/kv").with("prefix", &prefix.0);
            let mut pager = Pager::new(request.with_optional_param("revision", revision));
            let mut layer = environment.add_layer(&prefix.0, naming);
            while let Some(page) = pager.next_page(self.session).await? {
                require_values(&page.items)?;
                revision = revision.or(Some(page.revision));
                keys.extend(page.items.iter().map(|entry| (entry.key_bytes(), entry.mod_revision)));
                let mut settings = page.items.iter().filter(|entry| !is_folder_marker(entry));
                if let Err(error) = settings.try_for_each(|entry| layer.add(entry)) {
                    self.revision = revision;
                    return Err(error);
                }
            }
            empty_prefixes.extend(layer.is_empty().then_some(prefix));
        }
        // The keys do not show a delete, and only a rollout needs to know of it.
        if let Some(revision) = revision.filter(|_| self.args.rollout.rolling.is_some()) {
            in_history = find_last_change(&self.session.client, &self.list_targets(), revision).await?;
        }
        self.revision = revision;
        for RawBytes(prefix) in &self.args.prefixes {
            // A neighbour that another, longer prefix names is wanted.
            let is_named = |key: &[u8], other: &[u8]| other.len() > prefix.len() && key.starts_with(other);
            let unnamed = keys.keys().filter(|key| !self.args.prefixes.iter().any(|other| is_named(key, &other.0)));
            reject_neighbours(self.session, prefix, unnamed)?;
        }
        let position = match (&self.args.prefixes[..], revision) {
            ([first, _, ..], Some(revision)) => Some(fetch_position(&self.session.client, &first.0, revision).await?),
            _ => None,
        };
        let has_lost_keys =
            self.accepted.as_ref().zip(position.as_ref()).is_some_and(|(old, now)| is_continuation(old, now));
        if !has_lost_keys || empty_prefixes.len() == self.args.prefixes.len() {
            empty_prefixes.into_iter().try_for_each(|prefix| check_empty_prefix(self.args, prefix))?;
        }
        if let Some((cache, position)) = self.cache.zip(position.as_ref()) {
            cache.set_position(position);
        }
        self.accepted = position;
        if let Some(warning) = environment.finish().filter(|warning| self.warning.as_ref() != Some(warning)) {
            print_warning(self.warning.insert(warning));
        }
        let last_change = self.last_change.update(keys.values().copied().max(), in_history, revision);
        let origin = revision.map(|store_revision| Origin { store_revision, keys: keys.into() });
        Ok(Version { value: environment, change: Change { revision: last_change, source: self.source_hash() }, origin })
    }

    /// Waits until the keys make a valid environment that differs from `current`. Without `--restart`, it never returns.
    async fn wait_for_restart(&mut self, current: &Environment) -> Version<Environment> {
        if !self.args.restart {
            return std::future::pending().await;
        }
        loop {
            self.wait_for_change().await;
            if let Some(newest) = self.read().await.filter(|newest| newest.value != *current) {
                return newest;
            }
        }
    }
}

impl Source<Environment> for Keys<'_> {
    fn source_hash(&self) -> u32 {
        hash_prefixes(self.args)
    }

    async fn read(&mut self) -> Option<Version<Environment>> {
        let read = self.try_read(None).await;
        self.report(read.as_ref().err().map(describe_problem));
        read.ok()
    }

    async fn read_at(&mut self, revision: i64) -> Result<Version<Environment>, CliError> {
        // That revision has worked, so an overlay that was empty then was meant to be.
        let accepted = self.accepted.clone().map(|accepted| Position { revision, ..accepted });
        let (session, args) = (&mut *self.session, self.args);
        Keys {
            session,
            args,
            cache: None,
            accepted,
            revision: None,
            last_change: LastChange::default(),
            reported: None,
            warning: None,
        }
        .try_read(Some(revision))
        .await
    }

    async fn wait_for_change(&mut self) {
        let (client, targets) = (&self.session.client, self.list_targets());
        if let Some(outage) =
            wait_for_changes_to_settle(client, &targets, self.revision, self.args.debounce, |_| {}).await
        {
            self.report(Some(CliError::from(outage).message()));
        }
    }
}
