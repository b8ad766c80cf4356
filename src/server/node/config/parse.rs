//! Parsers for setting values: sizes, addresses, origins. Each error says what was expected.

use super::address::{self, PEER_PORT};
use super::{AutoCompact, ElectionTimeout, LogFormat};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tenure_dial::Address;
use tenure_env::parse_duration;
use tenure_model::KeyRange;
use tenure_model::namespace::{check_hosts, check_name};
use tenure_service::Invitation;
use tenure_service::audit::AuditedReads;

const NAME_BYTES_MAX: usize = 256;

/// A number of bytes with an optional unit: `1536KiB`, `64MiB`, `2GiB`, `10MB`, `4096`.
pub fn bytes(text: &str) -> Result<u64, String> {
    let text = text.trim();
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let factor: u64 = match unit.trim().to_ascii_lowercase().as_str() {
        "" | "b" => 1,
        "k" | "ki" | "kib" => 1 << 10,
        "m" | "mi" | "mib" => 1 << 20,
        "g" | "gi" | "gib" => 1 << 30,
        "t" | "ti" | "tib" => 1 << 40,
        "kb" => 1_000,
        "mb" => 1_000_000,
        "gb" => 1_000_000_000,
        "tb" => 1_000_000_000_000,
        _ => return Err(invalid_size_message()),
    };
    let number: u64 = number.parse().map_err(|_| invalid_size_message())?;
    number.checked_mul(factor).ok_or_else(|| "the size is too large for 64 bits".to_owned())
}

fn invalid_size_message() -> String {
    "expected a size such as 4096, 64MiB or 2GiB".to_owned()
}

/// Parses a stream limit. Values above the maximum are clamped to it.
pub(super) fn stream_limit(text: &str) -> Result<u32, String> {
    match text.trim().parse::<u64>() {
        Ok(0) | Err(_) => Err("expected a number above 0".to_owned()),
        Ok(count) => Ok(u32::try_from(count).unwrap_or(u32::MAX).min(1 << 16)),
    }
}

/// Parses another member's peer URL, as `initial_cluster` does. The defaults are `http` and port 2380.
pub fn peer_url(text: &str) -> Result<String, String> {
    address::peer_url(text, PEER_PORT)
}

/// Parses `n1=http://10.0.0.1:2380,n2=…`. Names and URLs must be unique.
pub fn initial_cluster(text: &str) -> Result<Vec<(String, String)>, String> {
    let mut members: Vec<(String, String)> = Vec::new();
    for member in text.split(',').map(str::trim).filter(|member| !member.is_empty()) {
        let expected = || format!("{member:?} is not NAME=URL such as n1=http://10.0.0.1:2380");
        let (member_name, member_url) = member.split_once('=').ok_or_else(expected)?;
        let found = (name(member_name)?, peer_url(member_url).map_err(|why| format!("{member_name}: {why}"))?);
        if members.iter().any(|(name, url)| *name == found.0 || *url == found.1) {
            return Err(format!("{member:?} has the same name or URL as another member"));
        }
        members.push(found);
    }
    Ok(members)
}

pub(super) fn count(text: &str) -> Result<usize, String> {
    text.parse().map_err(|_| "expected a number such as 3".to_owned())
}

pub(super) fn name(text: &str) -> Result<String, String> {
    if text.is_empty() || text.len() > NAME_BYTES_MAX || text.contains(char::is_control) {
        return Err(format!("expected 1 to {NAME_BYTES_MAX} bytes without control characters"));
    }
    Ok(text.to_owned())
}

pub(super) fn zone(text: &str) -> Result<String, String> {
    if text.is_empty() { Ok(String::new()) } else { name(text) }
}

/// Parses a comma-separated list of `NAME=HOST:PORT`.
pub(super) fn namespace_addresses(text: &str) -> Result<Vec<(String, SocketAddr)>, String> {
    let one = |text: &str| {
        let (name, at) = text.split_once('=').ok_or_else(|| format!("{text:?} is not NAME=HOST:PORT"))?;
        let name = name.trim();
        check_name(name).map_err(|wrong| format!("{name:?} is not a valid namespace name: {wrong}"))?;
        Ok((name.to_owned(), address::resolve(&Address::parse(at)?, None)?))
    };
    text.split(',').map(str::trim).filter(|text| !text.is_empty()).map(one).collect()
}

/// Parses a domain, dropping a leading `*.` and surrounding dots.
pub(super) fn domain(text: &str) -> Result<Option<String>, String> {
    let domain = text.trim_start_matches("*.").trim_matches('.').to_ascii_lowercase();
    if domain.is_empty() {
        return if text.is_empty() { Ok(None) } else { Err("expected a domain such as etcd.example".to_owned()) };
    }
    check_hosts(std::slice::from_ref(&domain)).map_err(|_| "expected a domain such as etcd.example".to_owned())?;
    Ok(Some(domain))
}

pub(super) fn join_token(text: &str) -> Result<Option<(String, Invitation)>, String> {
    if text.is_empty() { Ok(None) } else { Ok(Some((text.to_owned(), Invitation::parse(text)?))) }
}

pub(super) fn path(text: &str) -> Result<PathBuf, String> {
    let text = text.trim_end_matches('\r');
    if text.starts_with(['~', '$']) {
        return Err(format!("{text:?} starts with ~ or $, which only a shell expands; write the full path"));
    }
    if text.is_empty() { Err("expected a path".to_owned()) } else { Ok(PathBuf::from(text)) }
}

pub(super) fn auto_compact(text: &str) -> Result<AutoCompact, String> {
    match text {
        "off" => return Ok(AutoCompact::Off),
        "auto" => return Ok(AutoCompact::Room),
        _ => {}
    }
    let parsed = match text.parse::<u64>() {
        Ok(count) => AutoCompact::Revisions(count),
        Err(_) => AutoCompact::Age(
            parse_duration(text)
                .map_err(|_| "expected auto, a duration such as 24h, a number of revisions, or off".to_owned())?,
        ),
    };
    match parsed {
        AutoCompact::Revisions(0) | AutoCompact::Age(Duration::ZERO) => {
            Err("0 would keep no history; to turn compaction off, write off".to_owned())
        }
        kept => Ok(kept),
    }
}

pub(super) fn election_timeout(text: &str) -> Result<ElectionTimeout, String> {
    let expected = || "expected a range such as 300ms..600ms".to_owned();
    let (min, max) = text.split_once("..").ok_or_else(expected)?;
    let min = parse_duration(min).map_err(|_| expected())?;
    let max = parse_duration(max).map_err(|_| expected())?;
    if min >= max {
        return Err("MIN must be less than MAX, so that members start elections at different times".to_owned());
    }
    Ok(ElectionTimeout { min, max })
}

pub(super) fn log_format(text: &str) -> Result<LogFormat, String> {
    match text {
        "auto" => Ok(LogFormat::Auto),
        "text" => Ok(LogFormat::Text),
        "json" => Ok(LogFormat::Json),
        _ => Err("expected auto, text or json".to_owned()),
    }
}

pub(super) fn log_level(text: &str) -> Result<String, String> {
    let lower_level = |directive: &str| match directive.split_once('=') {
        None => directive.to_ascii_lowercase(),
        Some((target, level)) => format!("{target}={}", level.to_ascii_lowercase()),
    };
    let text = text.split(',').map(lower_level).collect::<Vec<_>>().join(",");
    let known = |level: &str| matches!(level, "off" | "error" | "warn" | "info" | "debug" | "trace");
    let fine = text.split(',').all(|directive| match directive.split_once('=') {
        None => known(directive),
        Some((target, level)) => {
            !target.is_empty()
                && target.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | ':'))
                && known(level)
        }
    });
    if fine { Ok(text) } else { Err("expected error, warn, info, debug or trace, or target=level".to_owned()) }
}

pub(super) fn cors_origins(text: &str) -> Result<Vec<String>, String> {
    let parse_one = |text: &str| address::origin(text).map_err(|why| format!("{text:?} is not an origin: {why}"));
    text.split(',').map(str::trim).filter(|origin| !origin.is_empty()).map(parse_one).collect()
}

pub(super) fn audited_reads(text: &str) -> Result<AuditedReads, String> {
    Ok(match text {
        "" | "none" => AuditedReads::None,
        "all" => AuditedReads::All,
        prefixes => {
            let prefixes = prefixes.split(',').map(str::trim).filter(|prefix| !prefix.is_empty());
            AuditedReads::Below(prefixes.map(|prefix| KeyRange::prefix(prefix.to_owned())).collect())
        }
    })
}

pub(super) fn boolean(text: &str) -> Result<bool, String> {
    match text {
        "true" => Ok(true),
        "false" => Ok(false),
        _ => Err("expected true or false".to_owned()),
    }
}
