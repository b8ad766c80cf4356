//! The types of arguments, and the options that `session` adds to a request.

use crate::parse_time::RevisionOrTime;
use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser, ValueParser};
use rustix::process::Signal;

/// Text that may contain a password. `Debug` does not show it.
#[derive(Clone)]
pub struct Secret(pub String);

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
pub struct RawBytes(pub Vec<u8>);

pub fn raw_bytes_parser() -> ValueParser {
    OsStringValueParser::new().map(|text| RawBytes(text.into_encoded_bytes())).into()
}

impl RawBytes {
    /// Returns the prefix that a pattern such as `shop/*` stands for. Other text stays as it is.
    pub fn strip_wildcard(&self) -> &[u8] {
        self.0.strip_suffix(b"*").unwrap_or(&self.0)
    }
}

#[derive(Debug, Args)]
pub struct ReadFrom {
    /// Read the data as of a revision, or a time such as 2h (ago) or 'yesterday 9:00'
    #[arg(long, visible_alias = "at", value_name = "REVISION|TIME", value_parser = RevisionOrTime::parse)]
    pub rev: Option<RevisionOrTime>,
    /// Read the member's local data, which may be out of date
    #[arg(long)]
    pub stale: bool,
}

#[derive(Debug, Args)]
pub struct Retry {
    /// A unique string that makes retries safe: commands with the same string are applied only once
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,
}

/// Parses the name of a signal that programs can handle, such as `HUP` or `SIGHUP`.
pub fn parse_signal_name(name: &str) -> Result<Signal, String> {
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
