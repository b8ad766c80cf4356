//! `run`: runs a command with keys as its environment, and with `--restart` starts it again when they change.
//!
//! Invariant: a running command is stopped only for an environment that has been read completely, is valid and differs.
//! This module must not know how keys become variables.

mod cache;
mod environment;
mod process;
mod reserved;

use crate::args::{RawBytes, RunArgs};
use crate::rolling::{Beginning, Change, Fleet, Origin, Program as _, Source, Version, hash_source};
use cache::Cache;
use environment::{Environment, Naming, Style};
use process::Process;
use tenure_client::internal::mirror::{Emptiness, Mirror, Need, Options, State, Target};
use tenure_shell::exit::{CliError, NOT_FOUND, OUTCOME_UNKNOWN, UNAVAILABLE, WRAPPER_FAILED};
use tenure_shell::folders::reject_neighbours;
use tenure_shell::output::escape_bytes;
use tenure_shell::session::{Session, print_note, print_warning};

pub async fn run(session: &mut Session, args: &RunArgs) -> Result<(), CliError> {
    session.reject_curl("run")?;
    if let Some(stray) = args.allow_empty.iter().flatten().find(|prefix| !args.prefixes.contains(prefix)) {
        let stray = escape_bytes(&stray.0);
        return Err(CliError::Usage(format!("--allow-empty {stray} must match a --prefix exactly")));
    }
    session.client.keep_serving();
    session.client.repeat_reads();
    let fleet = Fleet::new(&args.rollout, "run", &session.client)?;
    let fail =
        |error: CliError| CliError::Failed { message: error.message(), hint: error.hint(), code: WRAPPER_FAILED };
    let cache = args.cache.as_deref().map(|path| Cache::new(path, session.client.namespace(), args));
    let cache = cache.transpose().map_err(fail)?;
    let mut keys = Keys::new(session, args, cache.as_ref());
    let mut current = Box::pin(keys.read_or_load(fleet.as_ref())).await.map_err(fail)?;
    let mut process = Process::new(args, cache.as_ref())?;
    if let Some(fleet) = fleet {
        let beginning =
            Beginning::Starting { newest: current, cached: cache.as_ref().and_then(|cache| cache.saved.clone().ok()) };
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

fn empty_prefix_error(emptiness: Emptiness<'_>) -> CliError {
    let prefix = escape_bytes(emptiness.target().name());
    CliError::Failed {
        message: format!("no key begins with {prefix}{}", emptiness.describe_cause()),
        hint: Some(format!("check the prefix and the namespace; if it may be empty, add --allow-empty {prefix}")),
        code: NOT_FOUND,
    }
}

/// Only `empty_prefix_error` makes such an error. One from a member is a `CliError::Client`.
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

/// Turns the prefixes into environments.
struct Keys<'a> {
    session: &'a Session,
    args: &'a RunArgs,
    cache: Option<&'a Cache<'a>>,
    prefixes: Vec<Target>,
    mirror: Mirror,
    /// A mistyped overlay would give the command the wrong settings. So each prefix needs keys of its own, unless a
    /// rollout has shown that these prefixes work.
    need: Need,
    /// The problem of the last read, if it had one.
    reported: Option<String>,
    /// The last warning about names, so that it is not repeated.
    warning: Option<String>,
}

impl<'a> Keys<'a> {
    fn new(session: &'a Session, args: &'a RunArgs, cache: Option<&'a Cache<'a>>) -> Self {
        let prefixes: Vec<_> = args.prefixes.iter().map(|prefix| Target::Prefix(prefix.0.clone())).collect();
        let options = Options { ignores_store_identity: !args.restart && cache.is_none(), ..Options::default() };
        let provenance =
            cache.filter(|_| !args.fail_if_empty).map(|cache| cache.provenance.borrow().clone()).unwrap_or_default();
        let mirror = Mirror::new(session.client.clone(), prefixes.clone(), options).with_copy(&provenance, []);
        Self { session, args, cache, prefixes, mirror, need: Need::KnownPrefix, reported: None, warning: None }
    }

    /// Falls back to the cache in an outage, or if a prefix is empty that must not be. With `--rolling`, it falls back to
    /// the last good revision or the cache if the keys make no valid environment. The cache must not get around a refusal.
    async fn read_or_load(&mut self, fleet: Option<&Fleet<'_>>) -> Result<Version<Environment>, CliError> {
        let read = self.try_read().await;
        let is_bad_change = |error: &CliError| fleet.is_some() && !matches!(error, CliError::Client(_));
        if let Some((error, fleet)) = read.as_ref().err().filter(|error| is_bad_change(error)).zip(fleet)
            && let Some(good) = Box::pin(fleet.find_safer_start(self, None)).await
        {
            print_note(&format!("run: {}; starting with the last revision that worked", error.message()));
            self.need = Need::Prefix;
            return Ok(good);
        }
        let allows_cache = |error: &CliError| {
            matches!(error.exit_code(), UNAVAILABLE | OUTCOME_UNKNOWN)
                || is_bad_change(error)
                || (is_empty_prefix(error) && !self.args.fail_if_empty)
        };
        match (read, self.cache) {
            (Err(error), Some(cache)) if allows_cache(&error) => match cache.saved.clone() {
                Ok(cached) => {
                    let (problem, path) = (describe_problem(&error), cache.path.display());
                    print_note(&format!("run: {problem}; starting with the cached variables in {path}"));
                    Ok(cached)
                }
                Err(_) if is_empty_prefix(&error) => Err(error),
                Err(why) => Err(error.with_hint(format!("cannot use {}: {why}", cache.path.display()))),
            },
            (read, _) => read,
        }
    }

    fn report(&mut self, problem: Option<String>) {
        match &problem {
            _ if problem == self.reported => {}
            Some(problem) => print_note(&format!("run: not current: {problem}; the command keeps its environment")),
            None => print_note("run: current again"),
        }
        self.reported = problem;
    }

    async fn try_read(&mut self) -> Result<Version<Environment>, CliError> {
        self.mirror.read_all().await?;
        // The keys do not show a delete. A rollout must know of it, and it tells an overlay that was emptied from a
        // mistyped one if the cache does not say where it comes from.
        let lacks_provenance = |cache: &Cache<'_>| cache.saved.is_ok() && cache.provenance.borrow().read_at.is_none();
        let has_unknown_cache = self.cache.is_some_and(lacks_provenance) && !self.args.fail_if_empty;
        let last_change = match self.args.rollout.rolling.is_some() || has_unknown_cache {
            true => self.mirror.find_last_change(&self.prefixes).await?,
            false => self.mirror.state().list_all().map(|(_, entry)| entry.mod_revision).max(),
        };
        let state = self.mirror.state();
        let mut environment = self.build_environment(state)?;
        self.cache.inspect(|cache| drop(cache.provenance.replace(state.to_provenance())));
        if let Some(warning) = environment.finish().filter(|warning| self.warning.as_ref() != Some(warning)) {
            print_warning(self.warning.insert(warning));
        }
        let change = Change { revision: last_change, source: self.source_hash() };
        Ok(Version { value: environment, change, origin: Some(Origin::new(state, &self.prefixes)) })
    }

    fn build_environment(&self, state: &State) -> Result<Environment, CliError> {
        let Self { args, prefixes, .. } = self;
        let style = match (args.spring_json, args.indexed_lists) {
            (true, _) => Style::SpringJson,
            (false, true) => Style::SpringVariables,
            (false, false) => Style::Plain,
        };
        let naming = Naming { keeps_case: args.keep_case, style, allowed: &args.allowed_variables };
        let mut environment = Environment::default();
        for prefix in prefixes {
            let mut layer = environment.add_layer(prefix.name(), naming);
            let mut settings = state.list(prefix).filter(|(_, entry)| !entry.is_folder_marker());
            settings.try_for_each(|(_, entry)| layer.add(entry))?;
        }
        for RawBytes(prefix) in &args.prefixes {
            // A neighbour that another, longer prefix names is wanted.
            let is_named = |key: &[u8], other: &[u8]| other.len() > prefix.len() && key.starts_with(other);
            let keys = state.list_all().map(|(key, _)| key);
            let unnamed = keys.filter(|key| !prefixes.iter().any(|other| is_named(key, other.name())));
            reject_neighbours(self.session, prefix, unnamed)?;
        }
        let may_be_empty = |prefix| args.allow_empty.as_ref().is_some_and(|all| all.is_empty() || all.contains(prefix));
        let needs = args.prefixes.iter().map(|prefix| if may_be_empty(prefix) { Need::Nothing } else { self.need });
        state.check_emptiness(prefixes.iter().zip(needs)).map_err(empty_prefix_error)?;
        Ok(environment)
    }

    /// Waits until the keys make a valid environment that differs from `current`. Without `--restart`, it never returns.
    async fn wait_for_restart(&mut self, current: &Environment) -> Version<Environment> {
        if !self.args.restart {
            self.mirror.retain_targets(|_| false);
            return std::future::pending().await;
        }
        loop {
            self.wait_for_change().await;
            match self.read().await {
                Some(newest) if newest.value != *current => return newest,
                // The same variables may now come from another store.
                Some(same) => drop(self.cache.inspect(|cache| cache.save(&same))),
                None => {}
            }
        }
    }
}

impl Source<Environment> for Keys<'_> {
    fn source_hash(&self) -> u32 {
        hash_prefixes(self.args)
    }

    async fn read(&mut self) -> Option<Version<Environment>> {
        let read = self.try_read().await;
        self.report(read.as_ref().err().map(describe_problem));
        read.ok()
    }

    async fn read_at(&mut self, revision: i64) -> Result<Version<Environment>, CliError> {
        // That revision has worked, so an overlay that was empty then was meant to be.
        let past = Keys::new(self.session, self.args, None);
        Keys { mirror: past.mirror.at_revision(revision), need: Need::Prefix, ..past }.try_read().await
    }

    async fn wait_for_change(&mut self) {
        if let Some(outage) = self.mirror.wait_for_change(self.args.debounce).await {
            self.report(Some(CliError::from(outage).message()));
        }
    }

    fn list_again(&mut self) {
        self.mirror.list_again();
    }
}
