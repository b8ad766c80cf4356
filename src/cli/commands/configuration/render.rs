//! `render`: keeps a file up to date from a template with keys.
//!
//! The template says which keys it needs only while it is rendered, so it is rendered until it asks for no more.
//! Invariant: all keys of one rendering are read at one revision.

use super::stored_schemas::fetch_prefix_schema;
use crate::args::Render;
use crate::client::{Method, Request};
use crate::commands::keys::follow::{RETRY_DELAY, wait_for_changes_to_settle};
use crate::commands::keys::pages::Pager;
use crate::commands::masking::{hide_values, mark_secrets};
use crate::commands::templates::target::{notify_program, replace_file};
use crate::commands::templates::{KeyData, KeyRendering, Lookup, render_keys};
use crate::exit::CliError;
use crate::formats::nested::{Nested, read_document, require_text};
use crate::formats::prefix_schema::PrefixSchema;
use crate::session::{Session, print_note};
use crate::signals::{Signals, signal_exit_code};
use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

/// The number of keys and prefixes that one watch can have.
const WATCH_TARGETS_MAX: usize = 64;
const LOOKUPS_MAX: usize = 10_000;
const NOTIFY_DELAY_MAX: Duration = Duration::from_secs(60);

pub(crate) async fn render(session: &mut Session, args: &Render) -> Result<(), CliError> {
    session.reject_curl("render")?;
    let mut renderer = Renderer { session, args, data: KeyData::new(), secret_values: Vec::new(), revision: None };
    let Some(file) = &args.to else {
        let text = renderer.render().await?;
        return session.out.print_value(text.as_bytes());
    };
    if std::fs::canonicalize(file)
        .is_ok_and(|file| std::fs::canonicalize(&args.template).is_ok_and(|other| other == file))
    {
        return Err(CliError::Usage("--to names the template itself: choose another file".to_owned()));
    }
    if args.once {
        let hint = || {
            format!(
                "{} was already updated, so running this again will not reload the program; reload it yourself",
                file.display()
            )
        };
        return if renderer.update_file(file).await? {
            notify(args).await.map_err(|error| error.with_hint(hint()))
        } else {
            Ok(())
        };
    }
    // Waiting would not help with a mistyped path.
    std::fs::metadata(&args.template).map_err(|error| CliError::io(&args.template.display().to_string(), &error))?;
    let mut signals = Signals::listen_for_stop()?;
    tokio::select! {
        never = Box::pin(renderer.keep_updated(file)) => match never {},
        stop = signals.next() => Err(CliError::SilentExit(signal_exit_code(stop))),
    }
}

async fn notify(args: &Render) -> Result<(), CliError> {
    notify_program(args.signal.zip(args.pid_file.as_deref()), &args.command).await
}

struct Renderer<'a> {
    session: &'a mut Session,
    args: &'a Render,
    /// What the last rendering has read, even if it failed.
    data: KeyData,
    secret_values: Vec<String>,
    /// The revision of `data`. `None` if a read failed.
    revision: Option<i64>,
}

impl Renderer<'_> {
    async fn render(&mut self) -> Result<String, CliError> {
        (self.data, self.secret_values, self.revision) = (KeyData::new(), Vec::new(), None);
        self.read_until_rendered().await.map_err(|error| hide_values(error, &self.secret_values))
    }

    async fn read_until_rendered(&mut self) -> Result<String, CliError> {
        loop {
            let needed = match render_keys(&self.args.template, &self.data)? {
                KeyRendering::Done(text) => return Ok(text),
                KeyRendering::Needs(needed) => needed,
            };
            if self.data.len() + needed.len() > LOOKUPS_MAX {
                return Err(CliError::other(format!("the template reads more than {LOOKUPS_MAX} keys: use config()")));
            }
            for lookup in needed {
                self.read(lookup).await?;
            }
        }
    }

    async fn read(&mut self, lookup: Lookup) -> Result<(), CliError> {
        let request = Request::new(Method::Get, "/v1/kv").with_optional_param("revision", self.revision.take());
        let request = match &lookup {
            Lookup::Key(key) => request.with("start", key).with("end", format!("{key}\0")),
            Lookup::Tree(prefix) | Lookup::Config(prefix) => request.with("prefix", prefix),
        };
        let page = Pager::new(mark_secrets(request)).read_all(self.session).await?;
        let secrets = page.items.iter().filter(|entry| page.secret_keys.contains(&entry.key_bytes()));
        self.secret_values.extend(secrets.filter_map(|entry| entry.value.clone()));
        let value = match (&lookup, page.items.first()) {
            (_, None) => None,
            (Lookup::Key(_), Some(entry)) => Some(require_text(entry)?.into()),
            (Lookup::Tree(prefix), _) => {
                Some(Nested::from_entries(&page.items, prefix.as_bytes(), &PrefixSchema::default())?.to_data()?)
            }
            (Lookup::Config(prefix), _) => {
                let schema = fetch_prefix_schema(self.session, prefix.as_bytes(), false).await?;
                Some(read_document(&page.items, prefix.as_bytes(), &schema)?)
            }
        };
        self.data.insert(lookup, value);
        self.revision = Some(page.revision);
        Ok(())
    }

    /// Returns whether the file changed.
    async fn update_file(&mut self, file: &Path) -> Result<bool, CliError> {
        replace_file(file, &self.render().await?, self.args.check.as_deref()).await
    }

    async fn keep_updated(&mut self, file: &Path) -> Infallible {
        // How long to wait before the program is notified again, while that is due.
        let (mut reported, mut notify_delay) = (None, None);
        loop {
            match self.update_file(file).await {
                Ok(has_changed) => {
                    if reported.take().is_some() {
                        print_note(&format!("render: {} is up to date again", file.display()));
                    }
                    notify_delay = has_changed.then_some(RETRY_DELAY).or(notify_delay);
                }
                Err(error) if reported.as_ref() == Some(&error.message()) => {}
                Err(error) => {
                    print_note(&format!("render: {}; leaving {} unchanged", error.message(), file.display()));
                    reported = Some(error.message());
                }
            }
            if let Some(delay) = notify_delay.take()
                && let Err(error) = notify(self.args).await
            {
                print_note(&format!("render: {}; retrying", error.message()));
                notify_delay = Some(NOTIFY_DELAY_MAX.min(delay * 2));
            }
            let (client, debounce) = (&self.session.client, self.args.debounce);
            let changes = wait_for_changes_to_settle(client, self.build_watch(), self.revision, debounce);
            tokio::time::timeout(notify_delay.unwrap_or(NOTIFY_DELAY_MAX), changes).await.ok();
        }
    }

    /// Watches all that the template has read, or its common prefix if that is too much for one watch.
    fn build_watch(&self) -> Request {
        let request = Request::new(Method::Get, "/v1/watch");
        let targets = self.data.keys().map(|lookup| match lookup {
            Lookup::Key(key) => ("key", key.as_bytes()),
            Lookup::Tree(prefix) | Lookup::Config(prefix) => ("prefix", prefix.as_bytes()),
        });
        if self.data.len() <= WATCH_TARGETS_MAX {
            return targets.fold(request, |request, (kind, name)| request.append_param(kind, name));
        }
        let common = targets
            .map(|(_, name)| name)
            .reduce(|one, other| &one[..one.iter().zip(other).take_while(|(mine, theirs)| mine == theirs).count()]);
        request.with("prefix", common.unwrap_or_default())
    }
}
