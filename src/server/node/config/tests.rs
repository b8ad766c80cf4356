//! Tests for the layering, validation and error messages of the settings.

use super::*;
use tenure_env::parse_duration;

fn to_string_map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn build_layers(flags: &[(&str, &str)], env: &[(&str, &str)], file: Option<&str>) -> Layers {
    let file = file.map(|text| ConfigFile { path: PathBuf::from("t.toml"), text: text.to_owned() });
    Layers { flags: to_string_map(flags), env: to_string_map(env), file }
}

fn check_config(flags: &[(&str, &str)], env: &[(&str, &str)], file: Option<&str>) -> Result<Settings, ConfigError> {
    Settings::from_config(&Config::from_layers(build_layers(flags, env, file))?)
}

fn collect_problems(flags: &[(&str, &str)], env: &[(&str, &str)], file: Option<&str>) -> Vec<String> {
    check_config(flags, env, file).map(|checked| format!("{checked:?}")).unwrap_err().problems
}

fn value_and_source(checked: &Settings, key: &str) -> (String, Source) {
    let shown = checked.shown.iter().find(|shown| shown.name == key).unwrap();
    (shown.value.clone(), shown.source)
}

#[test]
fn defaults_are_the_documented_limits() {
    let checked = check_config(&[], &[], None).unwrap();
    assert_eq!(checked.name, "n1");
    assert_eq!(checked.listen_client.to_string(), "127.0.0.1:2379");
    assert_eq!(checked.advertise_client, "http://127.0.0.1:2379");
    assert_eq!(checked.quota_bytes, limits::QUOTA_BYTES_DEFAULT);
    assert_eq!(checked.value_cache_bytes, limits::VALUE_CACHE_BYTES_DEFAULT);
    assert_eq!(checked.admission_bytes, limits::ADMISSION_BYTES_DEFAULT);
    assert_eq!(checked.disk_reserve_bytes, None, "it depends on the disk");
    let reserve = KEYS.iter().find(|key| key.name == "disk-reserve-bytes").unwrap().default;
    assert_eq!(parse::bytes(reserve), Ok(limits::DISK_RESERVE_BYTES_DEFAULT));
    assert_eq!(checked.max_request_bytes, limits::REQUEST_BYTES_MAX);
    assert_eq!(checked.shutdown_timeout, Duration::from_secs(15));
    assert_eq!(checked.auto_compact, AutoCompact::Room);
    assert_eq!(checked.election_timeout.min, Duration::from_millis(300));
    assert_eq!(checked.log_format, LogFormat::Auto);
    assert!(checked.etcd_metrics && checked.cors_origin.is_empty());
    assert_eq!(checked.shown.len(), KEYS.len());
}

#[test]
fn flag_beats_env_beats_file_beats_default() {
    let file = "quota-bytes = \"1GiB\"\nname = \"from-file\"\nheartbeat = \"50ms\"\n";
    let env = [("TENURE_QUOTA_BYTES", "3GiB"), ("TENURE_NAME", "from-env"), ("HOME", "/")];
    let checked = check_config(&[("quota-bytes", "4GiB")], &env, Some(file)).unwrap();
    assert_eq!(checked.quota_bytes, 4 << 30);
    assert_eq!(value_and_source(&checked, "quota-bytes"), ("4GiB".to_owned(), Source::Flag));
    assert_eq!(value_and_source(&checked, "name"), ("from-env".to_owned(), Source::Env));
    assert_eq!(value_and_source(&checked, "heartbeat"), ("50ms".to_owned(), Source::File));
    assert_eq!(value_and_source(&checked, "log-level"), ("info".to_owned(), Source::Default));
}

#[test]
fn an_empty_variable_counts_as_unset() {
    let checked = check_config(&[], &[("TENURE_NAME", "")], Some("name = \"f\"")).unwrap();
    assert_eq!(value_and_source(&checked, "name"), ("f".to_owned(), Source::File));
}

#[test]
fn file_values_may_be_numbers_flags_and_lists() {
    let file = "quota-bytes = 1048576\netcd-metrics = false\ncors-origin = [\"http://a\", \"https://b:8443\"]\nauto-compact = 500";
    let checked = check_config(&[], &[], Some(file)).unwrap();
    assert_eq!(checked.quota_bytes, 1 << 20);
    assert!(!checked.etcd_metrics);
    assert_eq!(checked.cors_origin, ["http://a", "https://b:8443"]);
    assert_eq!(checked.auto_compact, AutoCompact::Revisions(500));
}

#[test]
fn unknown_keys_are_rejected_with_a_suggestion() {
    assert_eq!(
        collect_problems(&[], &[], Some("data_dir = \"x\"")),
        ["t.toml: unknown key data_dir; did you mean data-dir?"]
    );
    assert_eq!(
        collect_problems(&[], &[], Some("qouta-bytes = 1")),
        ["t.toml: unknown key qouta-bytes; did you mean quota-bytes?"]
    );
    assert_eq!(collect_problems(&[], &[], Some("colour = 1")), ["t.toml: unknown key colour"]);
    assert_eq!(collect_problems(&[("nmae", "x")], &[], None), ["unknown key --nmae; did you mean --name?"]);
    assert!(collect_problems(&[], &[], Some("[server]\nname = \"x\""))[0].contains("unknown key server"));
}

#[test]
fn misspelled_variable_warns_and_an_unrelated_one_does_not() {
    let env = [("TENURE_DATADIR", "x"), ("TENURE_PORT_2379_TCP_ADDR", "10.0.0.1"), ("TENURE_TIMEOUT", "3s")];
    let config = Config::from_layers(build_layers(&[], &env, None)).unwrap();
    assert_eq!(config.warnings, ["TENURE_DATADIR is not a setting and is ignored; did you mean TENURE_DATA_DIR?"]);
}

#[test]
fn every_problem_is_reported_with_its_source() {
    let found =
        collect_problems(&[("heartbeat", "fast")], &[("TENURE_QUOTA_BYTES", "lots")], Some("log-format = \"xml\""));
    assert_eq!(found.len(), 3, "{found:?}");
    assert!(found[0].starts_with("quota-bytes = \"lots\" (from TENURE_QUOTA_BYTES):"), "{}", found[0]);
    assert!(found[1].starts_with("heartbeat = \"fast\" (from flag --heartbeat):"), "{}", found[1]);
    assert!(found[2].starts_with("log-format = \"xml\" (from t.toml):"), "{}", found[2]);
}

#[test]
fn invalid_values_are_rejected() {
    let wrong = [
        ("name", ""),
        ("name", "a\nb"),
        ("data-dir", ""),
        ("listen-client", "2379"),
        ("listen-client", "https://127.0.0.1:2379"),
        ("listen-peer", "::1:2380"),
        ("listen-namespace", "a=127.0.0.1"),
        ("listen-namespace", "a=https://127.0.0.1:1"),
        ("advertise-client", "10.0.0.1:2379/v1"),
        ("advertise-peer", ":2380"),
        ("initial-cluster", "n1=a,n2=http://a:2380/"),
        ("advertise-client", "http://user:pw@host"),
        ("quota-bytes", "12"),
        ("quota-bytes", "99999999999TiB"),
        ("auto-compact", "0"),
        ("auto-compact", "0s"),
        ("auto-compact", "sometimes"),
        ("election-timeout", "300ms"),
        ("election-timeout", "600ms..300ms"),
        ("heartbeat", "0"),
        ("heartbeat", "200ms"),
        ("disk-stall-abort", "1s"),
        ("disk-stall-abort", "500ms"),
        ("disk-stall-abort", "soon"),
        ("max-request-bytes", "1GiB"),
        ("admission-bytes", "64KiB"),
        ("log-level", "loud"),
        ("log-level", "=info"),
        ("cors-origin", "example.org"),
        ("cors-origin", "https://a/path"),
        ("etcd-metrics", "yes"),
    ];
    for (key, value) in wrong {
        let found = check_config(&[(key, value)], &[], None);
        assert!(found.as_ref().is_err_and(|error| error.problems.len() == 1), "{key}={value}: {found:?}");
        let message = found.unwrap_err().to_string();
        assert!(message.contains(key), "{key}={value}: {message}");
    }
}

#[test]
fn valid_values_are_accepted() {
    let right = [
        ("listen-client", "[::1]:0"),
        ("listen-client", "localhost:2379"),
        ("auto-compact", "off"),
        ("auto-compact", "auto"),
        ("auto-compact", "90m"),
        ("log-level", "warn,tenure::raft=debug"),
        ("election-timeout", "1s..2s"),
        ("shutdown-timeout", "5"),
        ("disk-stall-abort", "0"),
        ("disk-stall-abort", "2s"),
    ];
    for (key, value) in right {
        assert!(check_config(&[(key, value)], &[], None).is_ok(), "{key}={value}");
    }
}

#[test]
fn port_0_becomes_the_bound_one_unless_another_url_is_advertised() {
    let bound = "127.0.0.1:4711".parse().unwrap();
    let free = check_config(&[("listen-client", "127.0.0.1:0")], &[], None).unwrap().with_bound_port(bound);
    assert_eq!((free.advertise_client.as_str(), free.listen_client), ("http://127.0.0.1:4711", bound));
    assert_eq!(value_and_source(&free, "advertise-client"), ("http://127.0.0.1:4711".to_owned(), Source::Default));
    let named = [("listen-client", "127.0.0.1:0"), ("advertise-client", "http://db.example:80")];
    assert_eq!(
        check_config(&named, &[], None).unwrap().with_bound_port(bound).advertise_client,
        "http://db.example:80"
    );
    let fixed = check_config(&[("listen-client", "127.0.0.1:2379")], &[], None).unwrap().with_bound_port(bound);
    assert_eq!(fixed.advertise_client, "http://127.0.0.1:2379");
}

#[test]
fn sizes_and_durations_are_parsed() {
    assert_eq!(parse::bytes("1536KiB"), Ok(limits::REQUEST_BYTES_MAX as u64));
    assert_eq!(parse::bytes("10 MB"), Ok(10_000_000));
    assert_eq!(parse::bytes("2g"), Ok(2 << 30));
    assert!(parse::bytes("").is_err() && parse::bytes("-1").is_err() && parse::bytes("1.5GiB").is_err());
    assert_eq!(parse_duration("90"), Ok(Duration::from_secs(90)));
    assert_eq!(parse_duration("500ms"), Ok(Duration::from_millis(500)));
    assert!(parse_duration("-5s").is_err() && parse_duration("soon").is_err());
}

#[test]
fn advertise_follows_listen_unless_set() {
    let followed = check_config(&[("listen-client", "10.1.1.1:99")], &[], None).unwrap();
    assert_eq!(value_and_source(&followed, "advertise-client"), ("http://10.1.1.1:99".to_owned(), Source::Default));
    let set = check_config(&[("advertise-client", "http://n1.example:2379")], &[], None).unwrap();
    assert_eq!(value_and_source(&set, "advertise-client"), ("http://n1.example:2379".to_owned(), Source::Flag));
}

#[test]
fn advertised_hosts_take_scheme_and_port_from_the_listener() {
    let flags = [
        ("listen-client", "https://0.0.0.0:1/"),
        ("listen-peer", "0.0.0.0:2"),
        ("advertise-client", "db"),
        ("advertise-peer", "db/"),
        ("tls-auto", "true"),
    ];
    let checked = check_config(&flags, &[], None).unwrap();
    assert_eq!((&*checked.advertise_client, &*checked.advertise_peer), ("https://db:1", "http://db:2"));
    assert!(checked.warnings.is_empty(), "{:?}", checked.warnings);
    let found = collect_problems(&[("listen-client", "http://0.0.0.0"), ("tls-auto", "true")], &[], None);
    assert!(found[0].contains("write https://"), "{found:?}");
}

#[test]
fn unusable_url_is_refused_with_the_right_spelling() {
    let problems = collect_problems(&[("advertise-peer", "http://::1:2380")], &[], None);
    assert!(problems[0].contains("write http://[::1]:2380"), "{problems:?}");
}

#[test]
fn a_named_file_must_exist_and_be_toml() {
    let missing = Layers::gather(BTreeMap::new(), BTreeMap::new(), Some(Path::new("/nonexistent/t.toml")));
    assert!(missing.unwrap_err().to_string().contains("/nonexistent/t.toml"));
    assert!(collect_problems(&[], &[], Some("name = "))[0].starts_with("t.toml: "));
}

#[test]
fn secrets_are_masked() {
    let secret = KeyDef { name: "x", value_name: "X", default: "", help: "", secret: true, live: false };
    assert_eq!(secret.mask_if_secret("hunter2"), "********");
    assert_eq!(secret.mask_if_secret(""), "");
    assert_eq!(KeyDef { secret: false, ..secret }.mask_if_secret("open"), "open");
}

#[test]
fn variable_for_a_protection_takes_effect_or_is_an_error() {
    for name in keys::PROTECTIONS {
        let right = env_name(keys::find(name).unwrap().name);
        let other_form = right.strip_suffix("_FILE").map_or_else(|| format!("{right}_FILE"), str::to_owned);
        for (variable, value) in
            [(right.clone(), ""), (right.clone(), "\"\""), (other_form, "canary"), (format!("{right}X"), "canary")]
        {
            let layers = |flags| {
                Config::from_layers(build_layers(flags, &[(&variable, value), ("TENURE_BACKUP_TO", "b")], None))
            };
            let error = layers(&[]).unwrap_err().to_string();
            assert!(error.contains(&right) && !error.contains("canary"), "{variable}: {error}");
            assert!(layers(&[(name, "given")]).is_ok(), "{variable} loses nothing beside --{name}");
        }
        assert!(collect_problems(&[(name, ""), ("backup-to", "b")], &[], None)[0].contains("is empty"), "--{name}");
    }
    assert!(
        check_config(
            &[("tls-auto", "true")],
            &[("TENURE_TLS_CERT", ""), ("TENURE_BACKUP_KEY", "a"), ("TENURE_AUDIT_PORT", "tcp://a")],
            None
        )
        .is_ok()
    );
}
