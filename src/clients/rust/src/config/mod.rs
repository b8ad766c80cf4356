//! Typed configuration that follows a prefix, with a last known good copy in a file.
//!
//! Invariants: every published value is the state at one revision, and has passed the type's `Deserialize`. The file
//! only ever holds such a state, and is replaced as a whole.

mod tree;
mod value;

use crate::internal::freshness::Freshness;
use crate::internal::http::random;
use crate::internal::mirror::{Mirror, Need, Options, RETRY_DELAY, State, Target, Update};
use crate::internal::time::Instant;
use crate::scope::spawn;
use crate::{Error, Live, Result, Tenure};
use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use tenure_dial::internal::replace_file;
use tokio::sync::watch;
use value::Stored;

/// Unlike a full disk, these errors do not pass.
const WRONG_PATH_ERRORS: [ErrorKind; 4] =
    [ErrorKind::NotFound, ErrorKind::NotADirectory, ErrorKind::PermissionDenied, ErrorKind::ReadOnlyFilesystem];

/// The values below the prefix, by the rest of their keys.
type Values = BTreeMap<String, Stored>;
/// The file has the content types under this name.
const TYPES_NAME: &str = "//";
/// Among the types, this name has the namespace and the prefix. Files that 0.6.0 or earlier saved lack it.
const ORIGIN_NAME: &str = "//";

impl Tenure {
    /// Reads the keys below a prefix into your type, and keeps the result up to date until you drop it.
    ///
    /// The key `app/db/host` below `app/` is the field `db.host`. A string field takes the value as it is, and other
    /// fields read it as JSON. A change that does not fit the type is logged, and the last good value stays. A prefix
    /// without any keys does not fit either, unless you call [`ConfigBuilder::allow_empty`].
    ///
    /// Types that accept anything, such as untagged enums and most decimal types, get `1.10` as a float. To keep its
    /// digits, read the field as a string, for example with `#[serde(try_from = "String")]`.
    ///
    /// ```
    /// # tenure_test_node::run(async |t| {
    /// #[derive(serde::Deserialize)]
    /// struct Settings {
    ///     color: String,
    ///     workers: Option<u32>,
    /// }
    /// t.put("app/color", "blue").await?;
    /// let mut settings = t.config::<Settings>("app/").file("app.json").await?;
    /// assert_eq!(settings.borrow().color, "blue");
    ///
    /// # t.put("app/workers", "many").await?;
    /// t.put("app/workers", "8").await?;
    /// settings.changed().await?;
    /// assert_eq!(settings.borrow().workers, Some(8));
    /// # drop(settings);
    /// # t.delete("app/color").await?;
    /// # assert!(matches!(t.config::<Settings>("app/").await, Err(tenure_client::Error::Invalid(_))));
    /// # assert_eq!(t.config::<Settings>("app/").file("app.json").await?.borrow().workers, Some(8));
    /// # Ok(()) });
    /// ```
    pub fn config<T>(&self, prefix: impl Into<String>) -> ConfigBuilder<T> {
        let (tenure, prefix, freshness) = (self.clone(), prefix.into(), Freshness::default());
        ConfigBuilder {
            source: Source { tenure, prefix, file: None, allows_empty: false, freshness },
            target: PhantomData,
        }
    }
}

/// The options of a configuration. Await it to get a receiver with the current value.
#[derive(Debug)]
#[must_use = "nothing is read until you await it"]
pub struct ConfigBuilder<T> {
    source: Source,
    target: PhantomData<fn() -> T>,
}

impl<T> ConfigBuilder<T> {
    /// Keeps the last good values in this file, which only its owner can read. Your program then starts from the file if
    /// no member answers within the timeout, or if the stored values do not fit the type. If the file cannot be
    /// created, because its directory is missing or read-only, the result is [`Error::Invalid`].
    pub fn file(mut self, path: impl Into<PathBuf>) -> Self {
        self.source.file = Some(path.into());
        self
    }

    /// Accepts a prefix without any keys, and gives your type's defaults. Your program then also gets those if the
    /// prefix is misspelled or deleted, or if the store has lost its data.
    pub fn allow_empty(mut self) -> Self {
        self.source.allows_empty = true;
        self
    }

    /// Like awaiting the builder, and the result also tells whether the configuration is current.
    pub async fn live(self) -> Result<Live<T>>
    where
        T: DeserializeOwned + Send + Sync + 'static,
    {
        Box::pin(self.source.start()).await
    }
}

impl<T: DeserializeOwned + Send + Sync + 'static> IntoFuture for ConfigBuilder<T> {
    type Output = Result<watch::Receiver<T>>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { Ok(self.live().await?.receiver) })
    }
}

#[derive(Debug)]
struct Source {
    tenure: Tenure,
    prefix: String,
    file: Option<PathBuf>,
    allows_empty: bool,
    freshness: Freshness,
}

impl Source {
    fn origin(&self) -> String {
        format!("{}:{}", self.tenure.http.namespace().unwrap_or("default"), self.prefix)
    }

    async fn start<T: DeserializeOwned + Send + Sync + 'static>(self) -> Result<Live<T>> {
        let (prefix, began) = (Target::from_prefix(&*self.prefix), Instant::now());
        let mirror = Mirror::new(self.tenure.http.clone(), [prefix], Options::default());
        let mut mirror = mirror.with_freshness(self.freshness.clone());
        // A mirror waits out every outage.
        let timeout = self.tenure.timeout;
        let first = tokio::time::timeout(timeout, self.next_value::<T>(&mut mirror, true)).await;
        let timed_out = |_| {
            let cause = mirror.outage().map(|cause| format!(": {cause}")).unwrap_or_default();
            Err(Error::unavailable(format!("no member has sent the configuration within {timeout:?}{cause}")))
        };
        let first = match first.unwrap_or_else(timed_out) {
            Err(error @ (Error::Unavailable(_) | Error::Invalid(_))) => {
                let saved = self.file.as_deref().and_then(|file| load(file, &self.origin()));
                let saved = saved.filter(|values| self.allows_empty || !values.is_empty());
                let Some(saved) = saved.and_then(|values| self.parse(&values).ok()) else {
                    return Err(error);
                };
                tracing::warn!(prefix = self.prefix, %error, "starting from the last known good configuration");
                saved
            }
            first => first.inspect(|_| self.freshness.confirm(began))?,
        };
        let (sender, receiver) = watch::channel(first);
        let contact = self.freshness.subscribe();
        spawn(async move {
            tokio::select! {
                () = sender.closed() => {}
                error = Box::pin(self.follow(mirror, &sender)) => {
                    tracing::error!(prefix = self.prefix, %error, "the configuration is no longer updated");
                }
            }
        });
        Ok(Live { receiver, contact })
    }

    async fn follow<T: DeserializeOwned>(&self, mut mirror: Mirror, sender: &watch::Sender<T>) -> Error {
        loop {
            match self.next_value(&mut mirror, false).await {
                Ok(value) => drop(sender.send_replace(value)),
                // Without a code, it is a proxy's refusal.
                Err(Error::Denied(cause)) if cause.code().is_some() => return Error::Denied(cause),
                Err(error) => tracing::warn!(prefix = self.prefix, %error, "keeping the last good configuration"),
            }
            if !mirror.is_watching() {
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Waits for the next revision, and returns the configuration after it.
    async fn next_value<T: DeserializeOwned>(&self, mirror: &mut Mirror, is_first: bool) -> Result<T> {
        // `Freshness` logs an outage, and only once.
        while let Update::Probed(_) = mirror.next().await? {}
        let values = &self.list_values(mirror.state());
        let value = self.check_emptiness(mirror.state()).and_then(|()| self.parse(values));
        self.freshness.set_rejecting(value.is_err());
        let value = value?;
        if let Some(file) = &self.file
            && let Err(error) = save(file, &self.origin(), values)
        {
            // Otherwise the program would find out only when it has to start during an outage.
            if is_first && WRONG_PATH_ERRORS.contains(&error.kind()) && !file.exists() {
                let file = file.display();
                return Err(Error::invalid(format!(
                    "cannot create {file}: {error}; put `file` in a writable directory"
                )));
            }
            tracing::warn!(file = %file.display(), %error, "cannot save the configuration");
        }
        Ok(value)
    }

    fn check_emptiness(&self, state: &State) -> Result<()> {
        let need = if self.allows_empty { Need::Nothing } else { Need::KnownPrefix };
        state.check_emptiness(state.targets().map(|prefix| (prefix, need))).map_err(|emptiness| {
            Error::invalid(format!(
                "there are no keys below {:?}{}: check the prefix and the namespace, or call `allow_empty()`",
                self.prefix,
                emptiness.describe_cause()
            ))
        })
    }

    fn parse<T: DeserializeOwned>(&self, values: &Values) -> Result<T> {
        tree::deserialize(values).map_err(|why| Error::invalid(format!("{}{why}", self.prefix)))
    }

    fn list_values(&self, state: &State) -> Values {
        let to_text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let values = state.list_all().map(|(key, entry)| {
            let stored = Stored { text: to_text(&entry.value_bytes()), content_type: entry.content_type.clone() };
            (to_text(&key[self.prefix.len()..]), stored)
        });
        values.collect()
    }
}

fn load(file: &Path, origin: &str) -> Option<Values> {
    let mut texts: BTreeMap<String, String> = serde_json::from_str(&tenure_dial::files::read_text(file).ok()?).ok()?;
    let types = texts.remove(TYPES_NAME).and_then(|types| serde_json::from_str(&types).ok());
    let mut types: BTreeMap<String, String> = types.unwrap_or_default();
    if let Some(saved_for) = types.remove(ORIGIN_NAME).filter(|saved_for| saved_for != origin) {
        tracing::warn!(file = %file.display(), saved_for, "not using the configuration of another namespace or prefix");
        return None;
    }
    let add_type = |(name, text): (String, String)| {
        let content_type = types.remove(&name);
        (name, Stored { text, content_type })
    };
    Some(texts.into_iter().map(add_type).collect())
}

fn save(file: &Path, origin: &str, values: &Values) -> std::io::Result<()> {
    let mut texts: BTreeMap<&str, String> =
        values.iter().map(|(name, stored)| (&**name, stored.text.clone())).collect();
    let types = values.iter().filter_map(|(name, stored)| Some((&**name, stored.content_type.as_deref()?)));
    let types: BTreeMap<_, _> = types.chain([(ORIGIN_NAME, origin)]).collect();
    texts.insert(TYPES_NAME, serde_json::to_string(&types)?);
    // Several processes may share the file.
    let temporary = file.with_added_extension(format!("{:x}", random().map_err(std::io::Error::other)?));
    replace_file(file, &temporary, 0o600, &serde_json::to_vec_pretty(&texts)?)
}
