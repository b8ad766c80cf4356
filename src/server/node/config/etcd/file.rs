//! Reads etcd's `--config-file`, and turns it into the flags that mean the same.
//!
//! As in etcd, the file replaces etcd's other flags and variables. This module must not know what a flag does.

use super::{ENV_PREFIX, SHARED_SETTINGS, is_flag};
use crate::config::Layers;
use serde_json::{Map, Value};
use std::path::Path;

const FLAG: &str = "config-file";
const VARIABLE: &str = "ETCD_CONFIG_FILE";
/// The sections of the file, and the prefix that their settings have as flags.
const SECTIONS: [(&str, &str); 4] = [
    ("client-transport-security", ""),
    ("peer-transport-security", "peer-"),
    ("socket-options", "socket-"),
    ("discovery-config", "discovery-"),
];

/// Returns warnings.
pub(in crate::config) fn expand_config_file(layers: &mut Layers) -> Result<Vec<String>, String> {
    let path = layers.flags.remove(FLAG).or(layers.env.remove(VARIABLE));
    let Some(path) = path.filter(|path| !matches!(path.as_str(), "" | "false")) else { return Ok(Vec::new()) };
    let text = tenure_env::read_small_text(Path::new(&path)).map_err(|error| format!("{path}: {error}"))?;
    let settings: Option<Map<String, Value>> = serde_saphyr::from_str(&text)
        .map_err(|error| format!("{path} is not etcd's YAML (for Tenure's TOML, use --config): {error}"))?;
    let is_known = |name: &str| is_flag(name) || SHARED_SETTINGS.contains(&name);
    let is_etcd_variable =
        |name: &str| name.strip_prefix(ENV_PREFIX).is_some_and(|rest| is_known(&rest.to_lowercase().replace('_', "-")));
    let flags = layers.flags.extract_if(.., |name, _| is_flag(name)).map(|(name, _)| format!("--{name}"));
    let variables = layers.env.extract_if(.., |name, _| is_etcd_variable(name)).map(|(name, _)| name);
    let ignored = |name: String| format!("{name} is ignored, because {path} replaces it, as in etcd");
    let mut warnings: Vec<String> = flags.chain(variables).map(ignored).collect();
    for (name, value) in settings.into_iter().flatten().flat_map(flatten_section) {
        let text = match value {
            // In the file, Go's durations are numbers of nanoseconds.
            Value::Number(number) if name.ends_with("watch-progress-notify-interval") => format!("{number}ns"),
            value => to_flag_text(&value),
        };
        match name.as_str() {
            _ if text.is_empty() => {}
            "allowed-cn" => {
                return Err(format!("{path}: allowed-cn is not supported for clients; use allowed-hostname"));
            }
            _ if !is_known(&name) => warnings.push(format!("{path}: {name} is not a setting of etcd and is ignored")),
            _ => warnings.extend(layers.flags.insert(name.clone(), text).map(|_| ignored(format!("--{name}")))),
        }
    }
    Ok(warnings)
}

fn flatten_section((name, value): (String, Value)) -> Vec<(String, Value)> {
    let (Some((_, prefix)), Value::Object(inner)) = (SECTIONS.iter().find(|(section, _)| *section == name), &value)
    else {
        return vec![(name, value)];
    };
    let to_flag = |name: &str| match (*prefix, name) {
        ("", "allowed-hostname") => "client-cert-allowed-hostname".to_owned(),
        ("peer-", "allowed-hostname" | "allowed-cn") => format!("peer-cert-{name}"),
        _ => format!("{prefix}{name}"),
    };
    inner.iter().map(|(name, value)| (to_flag(name), value.clone())).collect()
}

fn to_flag_text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(to_flag_text).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use crate::config::{Config, Layers, Settings};
    use std::time::Duration;

    fn load(text: &str) -> Result<Settings, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        let flags = [("config-file", file.path().to_str().unwrap()), ("max-wals", "1"), ("log-level", "warn")];
        let flags = flags.map(|(name, text)| (name.to_owned(), text.to_owned())).into();
        let config = Config::from_layers(Layers { flags, ..Layers::default() });
        config.and_then(|config| Settings::from_config(&config)).map_err(|error| error.to_string())
    }

    #[test]
    fn file_means_the_same_as_flags() {
        let text = "name: '007'\ndata-dir:\nproxy: off\nmax-txn-ops: 1000\nwatch-progress-notify-interval: 5000000000\n\
                    listen-client-urls: https://localhost:1\nclient-transport-security: {cert-file: c, auto-tls: false}\n\
                    peer-transport-security: {cert-file: p, trusted-ca-file: ca, allowed-cn: [a, b]}\ntypo: 1\n";
        let settings = load(text).unwrap();
        assert_eq!((&*settings.name, settings.txn_ops_max, &*settings.log_level), ("007", 1000, "warn"));
        assert_eq!(settings.watch_progress_notify_interval, Duration::from_secs(5));
        assert_eq!(settings.tls.unwrap().files.certificate.to_str(), Some("c"));
        assert_eq!(settings.peer_tls.unwrap().client_names, ["a", "b"]);
        assert!(matches!(&settings.warnings[..], [flag, name] if flag.contains("max-wals") && name.contains("typo")));
    }

    #[test]
    fn setting_that_cannot_be_honoured_is_refused() {
        for (text, reason) in [
            ("wal-dir: /wal", "wal-dir is not supported"),
            ("client-transport-security: {allowed-cn: [a]}", "allowed-cn is not supported"),
            ("name = 'a'", "use --config"),
        ] {
            assert!(load(text).unwrap_err().contains(reason), "{text}");
        }
    }
}
