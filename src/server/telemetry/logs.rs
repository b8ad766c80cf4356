//! Logs: text or JSON lines on stderr, with a level that can be changed while running.
//!
//! error = someone must act; warn = may heal; info = the node's state changed; debug = per request;
//! trace = per message. Values, tokens and passwords are never logged, keys at debug only.

use super::stderr::{self, Priority};
use parking_lot::Mutex;
use std::fmt;
use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::time::Duration;
use tenure_env::TaskSet;
use thiserror::Error;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};
use tracing_subscriber::fmt::writer::MakeWriter;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::{SubscriberInitExt, TryInitError};
use tracing_subscriber::{Layer, Registry, reload};

/// Libraries that log more at info and debug than an operator wants.
const QUIET_LIBRARIES: [(&str, LevelFilter); 9] = [
    ("openraft", LevelFilter::ERROR),
    // It logs the errors that it returns to us, such as for each call that arrives during shutdown.
    ("openraft::raft", LevelFilter::OFF),
    // The worker logs an error when we cancel apply at shutdown. We report real failures ourselves.
    ("openraft::core::sm::worker", LevelFilter::OFF),
    ("sled", LevelFilter::WARN),
    ("hyper", LevelFilter::INFO),
    ("h2", LevelFilter::INFO),
    // It warns of each answer to a ping that `net::ping` sent.
    ("h2::proto::ping_pong", LevelFilter::ERROR),
    ("hyper_util", LevelFilter::INFO),
    ("reqwest", LevelFilter::INFO),
];

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum LogFormat {
    /// Text on a terminal, JSON otherwise.
    #[default]
    Auto,
    Text,
    Json,
}

#[derive(Debug, Error)]
pub enum LogError {
    #[error("`{0}` is not a log level: use off, error, warn, info, debug or trace, or target=level")]
    Level(String),
    #[error(transparent)]
    Taken(#[from] TryInitError),
    #[error("the log filter is gone")]
    Gone,
}

/// A handle for changing the log level of the running process.
#[derive(Clone)]
pub struct LogControl {
    shared: Arc<Shared>,
}

struct Shared {
    /// `None` if no subscriber was installed, as in tests and in embedders that do their own logging.
    reload: Option<reload::Handle<Targets, Registry>>,
    level: Mutex<Level>,
}

#[derive(Debug)]
struct Level {
    current: LevelSpec,
    /// Counts level changes, so that a timed revert does nothing if the level was changed again.
    change_count: u64,
}

impl fmt::Debug for LogControl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogControl").field("level", &*self.shared.level.lock()).finish()
    }
}

/// A default log level with overrides for some targets, written as `[target=]level` separated by commas.
#[derive(Debug, Clone)]
struct LevelSpec {
    text: String,
    default_level: LevelFilter,
    targets: Vec<(String, LevelFilter)>,
}

impl LevelSpec {
    fn parse(text: &str) -> Result<Self, LogError> {
        let unknown = || LogError::Level(text.to_owned());
        let mut spec = Self { text: text.to_owned(), default_level: LevelFilter::INFO, targets: Vec::new() };
        for directive in text.split(',') {
            match directive.split_once('=') {
                None => spec.default_level = parse_level(directive).ok_or_else(unknown)?,
                Some((target, text)) => spec.targets.push((target.to_owned(), parse_level(text).ok_or_else(unknown)?)),
            }
        }
        // The levels are valid by now, so this only fails if the filter's syntax rejects a target.
        spec.directives().try_for_each(|directive| directive.parse::<Targets>().map(drop)).map_err(|_| unknown())?;
        Ok(spec)
    }

    /// Returns the per-target filter directives. A noisy library stays quiet at every level unless the spec names it.
    fn directives(&self) -> impl Iterator<Item = String> {
        let unasked = |library: &str| {
            self.targets.iter().all(|(target, _)| target.split("::").next() != library.split("::").next())
        };
        let quiet = QUIET_LIBRARIES.into_iter().filter(move |(library, _)| unasked(library));
        let quiet = quiet.map(|(library, level)| format!("{library}={}", level.min(self.default_level)));
        quiet.chain(self.targets.iter().map(|(target, level)| format!("{}={level}", to_module_path(target))))
    }

    fn build_filter(&self) -> Targets {
        let parts = self.directives().filter_map(|directive| directive.parse::<Targets>().ok());
        parts.fold(Targets::new(), Targets::with_targets).with_default(self.default_level)
    }
}

/// Users know the server's modules as those of one program: `tenure::raft::link` is `tenure_raft::link` in the code.
fn to_module_path(target: &str) -> String {
    target.strip_prefix("tenure::").map_or_else(|| target.to_owned(), |rest| format!("tenure_{rest}"))
}

/// Returns the target that log lines show for a module. The crates outside the server keep their names.
#[must_use]
pub fn to_log_target(module_path: &str) -> String {
    let is_server = |rest: &&str| !matches!(rest.split("::").next(), Some("client" | "commands" | "dial"));
    let rest = module_path.strip_prefix("tenure_").filter(is_server);
    rest.map_or_else(|| module_path.to_owned(), |rest| format!("tenure::{rest}"))
}

fn parse_level(text: &str) -> Option<LevelFilter> {
    match text {
        "off" => Some(LevelFilter::OFF),
        "error" => Some(LevelFilter::ERROR),
        "warn" => Some(LevelFilter::WARN),
        "info" => Some(LevelFilter::INFO),
        "debug" => Some(LevelFilter::DEBUG),
        "trace" => Some(LevelFilter::TRACE),
        _ => None,
    }
}

impl LogFormat {
    #[must_use]
    pub fn is_json(self) -> bool {
        match self {
            Self::Auto => !io::stderr().is_terminal(),
            Self::Text => false,
            Self::Json => true,
        }
    }
}

/// Formats the fields of the text log, which may hold users' text. `DefaultFields` alone prints `%` fields unescaped.
struct EscapedFields;

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&escape_controls(&text))
    }
}

/// Escapes control characters. Newlines stay, but continuation lines are indented so that they cannot pass for log
/// entries.
fn escape_controls(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '\n' => escaped.push_str("\n    "),
            c if c.is_control() => escaped.extend(c.escape_default()),
            c => escaped.push(c),
        }
    }
    escaped
}

struct EntryWriters {
    is_json: bool,
}

impl MakeWriter<'_> for EntryWriters {
    type Writer = EntryWriter;

    fn make_writer(&self) -> EntryWriter {
        EntryWriter { priority: Priority::Normal, module_path: String::new(), is_json: self.is_json }
    }

    fn make_writer_for(&self, event: &tracing::Metadata<'_>) -> EntryWriter {
        let priority = if *event.level() == tracing::Level::ERROR { Priority::Urgent } else { Priority::Normal };
        EntryWriter { priority, module_path: event.target().to_owned(), is_json: self.is_json }
    }
}

/// The formatter writes each log entry in one call.
struct EntryWriter {
    priority: Priority,
    module_path: String,
    is_json: bool,
}

impl EntryWriter {
    /// The target follows the fields in JSON, and precedes them in text. The fields may hold the same words.
    fn rename_target(&self, entry: &str) -> String {
        let path = &self.module_path;
        let parts = if self.is_json { entry.rsplit_once(path) } else { entry.split_once(path) };
        parts.map_or_else(|| entry.to_owned(), |(before, after)| format!("{before}{}{after}", to_log_target(path)))
    }
}

impl io::Write for EntryWriter {
    fn write(&mut self, entry: &[u8]) -> io::Result<usize> {
        stderr::write(self.rename_target(&String::from_utf8_lossy(entry)).as_bytes(), self.priority);
        Ok(entry.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

const GAP_MESSAGE: &str = "dropped log lines, because standard error was blocked or failed";

fn format_text_gap(lines: u64) -> String {
    format!("{}  WARN {}: {GAP_MESSAGE} dropped_lines={lines}\n", format_log_time(), to_log_target(module_path!()))
}

fn format_json_gap(lines: u64) -> String {
    let (time, target) = (format_log_time(), to_log_target(module_path!()));
    let entry = serde_json::json!({
        "timestamp": time, "level": "WARN", "message": GAP_MESSAGE, "dropped_lines": lines, "target": target,
    });
    format!("{entry}\n")
}

fn format_log_time() -> String {
    let mut time = String::new();
    SystemTime.format_time(&mut Writer::new(&mut time)).ok();
    time
}

/// Installs the process's only subscriber.
pub fn install(format: LogFormat, level: &str) -> Result<LogControl, LogError> {
    let level = LevelSpec::parse(level)?;
    let (filter, handle) = reload::Layer::new(level.build_filter());
    let lines = tracing_subscriber::fmt::layer().with_writer(EntryWriters { is_json: format.is_json() });
    stderr::set_gap_format(if format.is_json() { format_json_gap } else { format_text_gap });
    let lines = if format.is_json() {
        lines.json().flatten_event(true).with_current_span(false).boxed()
    } else {
        lines.fmt_fields(EscapedFields).with_ansi(io::stderr().is_terminal()).boxed()
    };
    tracing_subscriber::registry().with(filter).with(lines).try_init()?;
    Ok(LogControl::new(Some(handle), level))
}

impl LogControl {
    fn new(reload: Option<reload::Handle<Targets, Registry>>, current: LevelSpec) -> Self {
        Self { shared: Arc::new(Shared { reload, level: Mutex::new(Level { current, change_count: 0 }) }) }
    }

    /// Returns a handle that remembers its level but is not connected to a subscriber.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn detached() -> Self {
        let info = LevelSpec { text: "info".to_owned(), default_level: LevelFilter::INFO, targets: Vec::new() };
        Self::new(None, info)
    }

    #[must_use]
    pub fn level(&self) -> String {
        self.shared.level.lock().current.text.clone()
    }

    /// Sets the level permanently.
    pub fn set(&self, level: &str) -> Result<(), LogError> {
        self.change_level(LevelSpec::parse(level)?, None).map(drop)
    }

    /// Sets the level for `duration`. The previous level is then restored, unless the level was changed again.
    pub fn set_for(&self, level: &str, duration: Duration, tasks: &TaskSet) -> Result<(), LogError> {
        let before = self.shared.level.lock().current.clone();
        let Some(mine) = self.change_level(LevelSpec::parse(level)?, None)? else { return Ok(()) };
        let control = self.clone();
        tasks.spawn_until_stop("log level", async move {
            tokio::time::sleep(duration).await;
            if let Err(error) = control.change_level(before, Some(mine)) {
                tracing::warn!(%error, "failed to restore the previous log level");
            }
        });
        Ok(())
    }

    /// Changes the level and returns the number of this change. If `expected` is given and is no longer the latest
    /// change, does nothing and returns `None`.
    fn change_level(&self, to: LevelSpec, expected: Option<u64>) -> Result<Option<u64>, LogError> {
        let mut level = self.shared.level.lock();
        if expected.is_some_and(|expected| expected != level.change_count) {
            return Ok(None);
        }
        if let Some(reload) = &self.shared.reload {
            reload.reload(to.build_filter()).map_err(|_| LogError::Gone)?;
        }
        level.current = to;
        level.change_count += 1;
        Ok(Some(level.change_count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_level_is_refused_and_changes_nothing() {
        let control = LogControl::detached();
        assert!(control.set("loud").is_err());
        assert_eq!(control.level(), "info");
        control.set("debug").unwrap();
        assert_eq!(control.level(), "debug");
    }

    #[tokio::test(start_paused = true)]
    async fn temporary_level_reverts_after_its_duration() {
        let (control, tasks) = (LogControl::detached(), TaskSet::new());
        control.set_for("debug", Duration::from_secs(600), &tasks).unwrap();
        assert_eq!(control.level(), "debug");
        tokio::time::sleep(Duration::from_secs(601)).await;
        assert_eq!(control.level(), "info");
    }

    #[tokio::test(start_paused = true)]
    async fn later_level_change_cancels_the_pending_revert() {
        let (control, tasks) = (LogControl::detached(), TaskSet::new());
        control.set_for("debug", Duration::from_secs(600), &tasks).unwrap();
        control.set("trace").unwrap();
        tokio::time::sleep(Duration::from_secs(601)).await;
        assert_eq!(control.level(), "trace");
    }

    #[test]
    fn control_characters_are_escaped_and_further_lines_indented() {
        assert_eq!(escape_controls("ü\x1b[2J\u{9b}\r\nb"), "ü\\u{1b}[2J\\u{9b}\\r\n    b");
    }

    fn parse_directives(text: &str) -> Vec<String> {
        let text = LevelSpec::parse(text).unwrap().build_filter().to_string();
        text.split(',').map(str::to_owned).collect()
    }

    #[test]
    fn libraries_stay_quiet_at_every_level() {
        for level in ["info", "debug", "trace"] {
            let found = parse_directives(level);
            for (library, quiet) in QUIET_LIBRARIES {
                assert!(found.contains(&format!("{library}={quiet}")), "{library} at {level}: {found:?}");
            }
            assert!(found.contains(&level.to_owned()));
        }
        assert!(
            parse_directives("error")
                .iter()
                .all(|directive| directive.ends_with("error") || directive.ends_with("off")),
            "quieter than that, if asked"
        );
    }

    #[test]
    fn explicitly_named_library_gets_the_requested_level() {
        let found = parse_directives("debug,openraft=debug,sled::pagecache=trace,tenure::raft=trace");
        assert!(found.contains(&"openraft=debug".to_owned()) && !found.contains(&"openraft::raft=off".to_owned()));
        assert!(found.contains(&"sled::pagecache=trace".to_owned()) && !found.contains(&"sled=warn".to_owned()));
        assert!(found.contains(&"tenure_raft=trace".to_owned()) && found.contains(&"hyper=info".to_owned()));
        assert!(
            parse_directives("debug,sledge=trace").contains(&"sled=warn".to_owned()),
            "another's name is not its own"
        );
    }

    #[test]
    fn target_names_a_module_of_one_program() {
        let rename = |path: &str, is_json, entry| {
            EntryWriter { priority: Priority::Normal, module_path: path.to_owned(), is_json }.rename_target(entry)
        };
        assert_eq!(rename("tenure_raft", false, "INFO tenure_raft: tenure_raft"), "INFO tenure::raft: tenure_raft");
        let json = r#"{"message":"tenure_api::etcd","target":"tenure_api::etcd"}"#;
        assert_eq!(
            rename("tenure_api::etcd", true, json),
            r#"{"message":"tenure_api::etcd","target":"tenure::api::etcd"}"#
        );
        assert_eq!(rename("tenure_client", false, "WARN tenure_client: x"), "WARN tenure_client: x");
    }
}
