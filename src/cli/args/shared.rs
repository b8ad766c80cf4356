//! Options and value types that commands of several topics share.

use crate::parse_time::RevisionOrTime;
use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser, ValueParser};
use rustix::process::Signal;

/// Text that may contain a password. `Debug` does not show it.
#[derive(Clone)]
pub(crate) struct Secret(pub(crate) String);

impl From<String> for Secret {
    fn from(text: String) -> Self {
        Self(text)
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Secret(…)")
    }
}

/// An argument's bytes, exactly as typed. They need not be UTF-8.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RawBytes(pub(crate) Vec<u8>);

pub(crate) fn raw_bytes_parser() -> ValueParser {
    OsStringValueParser::new().map(|text| RawBytes(text.into_encoded_bytes())).into()
}

impl RawBytes {
    /// Returns the prefix that a pattern such as `shop/*` stands for. Other text stays as it is.
    pub(crate) fn strip_wildcard(&self) -> &[u8] {
        self.0.strip_suffix(b"*").unwrap_or(&self.0)
    }
}

#[derive(Debug, Args)]
pub(crate) struct ReadFrom {
    /// Read the data as of a revision, or a time such as 2h (ago) or 'yesterday 9:00'
    #[arg(long, visible_alias = "at", value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub(crate) rev: Option<RevisionOrTime>,
    /// Read the member's local data, which may be out of date
    #[arg(long)]
    pub(crate) stale: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Exclusions {
    /// Leave these keys out: a key, a folder, or a pattern with * and ?. You can omit the prefix, and repeat the option
    #[arg(long, value_name = "PATTERN")]
    pub(crate) exclude: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Trial {
    /// Change nothing; show whether the command would succeed, which keys it affects, and who watches them
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Retry {
    /// A unique string that makes retries safe: commands with the same string are applied only once
    #[arg(long, value_name = "KEY")]
    pub(crate) idempotency_key: Option<String>,
}

/// Parses the name of a signal that programs can handle, such as `HUP` or `SIGHUP`.
pub(crate) fn parse_signal_name(name: &str) -> Result<Signal, String> {
    let signals = [
        ("HUP", Signal::HUP),
        ("INT", Signal::INT),
        ("QUIT", Signal::QUIT),
        ("TERM", Signal::TERM),
        ("USR1", Signal::USR1),
        ("USR2", Signal::USR2),
        ("WINCH", Signal::WINCH),
    ];
    let plain = name.strip_prefix("SIG").unwrap_or(name);
    let signal = signals.iter().find(|(known, _)| *known == plain).map(|(_, signal)| *signal);
    signal.ok_or_else(|| {
        format!("unsupported signal {name:?}; expected one of {}", signals.map(|(known, _)| known).join(", "))
    })
}

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Reveal {
    /// Show the values of secret keys
    #[arg(long)]
    pub(crate) reveal: bool,
}

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct IncludeSecrets {
    /// Treat secret keys like any other. Without this, they are skipped unless you name them
    #[arg(long)]
    pub(crate) include_secrets: bool,
}

/// What a return to the past does about a secret that differs.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct SecretsChoice {
    /// Give secret keys their former values too, although those may have leaked. `undo` does this by default
    #[arg(long)]
    include_secrets: bool,
    /// Leave secret keys as they are now, although they may not fit the former values of the other keys
    #[arg(long, conflicts_with = "include_secrets")]
    skip_secrets: bool,
}

impl SecretsChoice {
    /// Returns `None` if the user has not chosen.
    pub(crate) fn includes_secrets(self) -> Option<bool> {
        (self.include_secrets || self.skip_secrets).then_some(self.include_secrets)
    }
}
