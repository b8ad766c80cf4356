//! Writes `tests/released/VERSION` for the version that is about to be released. This module has the sample data, and
//! records the single member that `data` later reads. That member receives some of every kind of data: half before the
//! single snapshot in its data directory, and half after it. Between the halves, a namespace moves to a second group,
//! and a backup is taken.
//!
//! `TENURE_TEST_BINARY` selects a binary other than the one built for the tests. No recording is ever overwritten.

mod buckets;
mod cluster;
mod encrypted;

use crate::released::data::{
    Endpoint, RecordedResponses, Release, SERVER_FLAGS, build_root_request, download_backup, end_holds, find_files,
    increment_with_idempotency_key, replace_long_strings_with_digests, restore_into_new_dir, send_as_root,
};
use crate::released::flags;
use crate::support::{Node, TempDataDir, binary_path, eventually, http_client};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

/// Fields that differ between responses, or between nodes that a backup is restored onto. Hashes depend on the feature
/// level, which rises automatically, so they are compared by replaying the released log instead.
const VOLATILE_FIELDS: &[&str] =
    &["header", "remaining_ms", "expires_at", "hash", "applied_index", "authRevision", "client_url"];

/// The fields of autopilot's status that are stored. The others describe the running members.
const AUTOPILOT_SETTINGS: &[&str] =
    &["state", "voters", "groups", "replicas", "dead_after_ms", "stable_after_ms", "bandwidth"];

/// Requests that create root and ann with passwords, and the keys that the tests look up by name.
const SETUP_REQUESTS: &[&str] = &[
    r#"POST /v3/auth/user/add {"name":"root","password":"rootpw"}"#,
    r#"POST /v3/auth/user/grant {"user":"root","role":"root"}"#,
    r#"POST /v3/auth/user/add {"name":"ann","password":"annpw"}"#,
    r#"POST /v3/auth/role/add {"name":"app"}"#,
    r#"POST /v3/auth/role/grant {"name":"app","perm":{"permType":"READWRITE","key":"YXBwLw==","range_end":"YXBwMA=="}}"#,
    r#"POST /v3/auth/user/grant {"user":"ann","role":"app"}"#,
    "POST /v3/auth/enable {}",
    "PUT /v1/kv/app/k1 v1",
    "PUT /v1/kv/svc/web up",
    "POST /v1/counters/hits?add=42",
    r#"POST /v1/namespaces {"name":"large"}"#,
    "PUT /v1/kv/color?ns=large grey",
];

/// Requests that store some of every kind of data. `@` stands for the half's name, and `#` for its digit. Except for
/// `brief`, every TTL is longer than the files will be in use.
const SAMPLE_DATA_REQUESTS: &[&str] = &[
    "PUT /v1/kv/@/brief?ttl=1s x",
    "PUT /v1/kv/@/text one",
    "PUT /v1/kv/@/text two",
    r#"PUT /v1/kv/@/json {"pool":5}"#,
    r#"PATCH /v1/kv/@/json {"tls":true}"#,
    "PUT /v1/kv/@/empty",
    "PUT /v1/kv/@/gone x",
    "DELETE /v1/kv/@/gone",
    "PUT /v1/kv/@/back x",
    "DELETE /v1/kv/@/back",
    "PUT /v1/kv/@/back y",
    "PUT /v1/kv/@/many/1 x",
    "PUT /v1/kv/@/many/2 x",
    "DELETE /v1/kv?prefix=@/many/",
    r#"POST /v1/txn {"if":[{"key":"@/text","version":2}],"then":[{"put":{"key":"@/bytes","value_base64":"AAH//g=="}},{"put":{"key_base64":"/wD#","value":"x"}},{"delete":{"key":"@/text"}}]}"#,
    r#"POST /v1/txn {"if":[{"key":"@/text","exists":true}],"then":[{"delete":{"key":"@/json"}}],"else":[{"put":{"key":"@/else","value":"x"}}]}"#,
    r#"POST /v3/kv/txn {"success":[{"requestTxn":{"success":[{"requestPut":{"key":"bmVzdGVk","value":"eA=="}}]}}]}"#,
    "POST /v1/counters/@/sum?initial=10&add=-3&min=0",
    "POST /v1/ratelimits/@?limit=10&per=300d&cost=3",
    r#"POST /v1/leases {"ttl":"300d","id":"b#","name":"@","metadata":{"zone":"b"}}"#,
    "PUT /v1/kv/@/leased/1?lease=b# x",
    "PUT /v1/kv/@/leased/2?lease=b# x",
    "POST /v1/leases?ttl=300d&id=c#",
    "PUT /v1/kv/@/revoked?lease=c# x",
    "DELETE /v1/leases/c#",
    "PUT /v1/kv/@/ttl?ttl=300d x",
    "PUT /v1/ttl/@/ttl?ttl=200d",
    "POST /v1/semaphores/@?limit=3&ttl=300d&owner=a",
    "POST /v1/semaphores/@?permits=2&ttl=300d&owner=b",
    "POST /v1/elections/@?value=node-1&ttl=300d",
    r#"POST /v3/auth/role/add {"name":"@"}"#,
    r#"POST /v3/auth/role/grant {"name":"@","perm":{"permType":"READ","key":"YQ=="}}"#,
    r#"POST /v3/auth/role/grant {"name":"@","perm":{"permType":"WRITE","key":"Yg==","range_end":"AA=="}}"#,
    r#"POST /v3/auth/role/revoke {"role":"@","key":"YQ=="}"#,
    r#"POST /v3/auth/user/add {"name":"@","password":"first"}"#,
    r#"POST /v3/auth/user/changepw {"name":"@","password":"second"}"#,
    r#"POST /v3/auth/user/grant {"user":"@","role":"@"}"#,
    r#"POST /v3/auth/user/add {"name":"@-gone","password":"x"}"#,
    r#"POST /v3/auth/user/delete {"name":"@-gone"}"#,
    r#"POST /v1/roles {"name":"@-locks","rules":[{"actions":["lock"],"locks":"@*"}]}"#,
    r#"POST /v1/tokens {"name":"@-ci","roles":["reader"]}"#,
    r#"POST /v1/namespaces {"name":"@","max_keys":100,"hosts":["@.example"]}"#,
    r#"POST /v1/users?ns=@ {"name":"ann","password":"other","roles":["reader"]}"#,
    "PUT /v1/kv/color?ns=@ blue",
    "PUT /v1/kv/color?ns=@ green",
    "POST /v1/revert?ns=@&key=color&to=2",
    "POST /v1/locks/deploy?ns=@&ttl=300d&owner=ci",
    r#"POST /v1/namespaces {"name":"@-gone"}"#,
    "DELETE /v1/namespaces/@-gone?confirm=@-gone",
    "PUT /v1/kv/_tenure/guards/@/guarded/ @",
    r#"PUT /v1/kv/_tenure/schemas/@/checked/ {"properties":{"pool":{"type":"integer"}}}"#,
    "PUT /v1/kv/@/checked/pool 5",
    "PUT /v1/kv/_tenure/secrets/@/*password*",
    "PUT /v1/kv/@/db-password hunter#",
    r#"PUT /v1/guests/@?ns=@ {"roles":["root"]}"#,
    "PUT /v1/services/@/1?ttl=300d 10.0.0.7:8080",
    "PUT /v1/services/@/2?ttl=300d 10.0.0.8:8080",
    "PUT /v1/services/@/2/maintenance new disk",
    r#"PUT /v1/kv/services/@/parked?lease=b# {"Addr":"10.0.0.9:8080"}"#,
    "PUT /v1/services/@/parked/maintenance new kernel",
    r#"POST /v1/roles {"name":"@-plans","rules":[{"actions":["read-masked"],"prefix":"@/"}]}"#,
    "POST /v1/compact?keep_revisions=30",
];

/// Requests that give the second group one namespace that has moved there, and one that was created there.
const GROUP_REQUESTS: &[&str] = &[
    r#"POST /v1/namespaces/early/move?timeout=30s {"group":1}"#,
    "PUT /v1/kv/color?ns=early moved",
    r#"POST /v1/namespaces?timeout=30s {"name":"placed","group":1}"#,
    "PUT /v1/kv/color?ns=placed red",
];

/// With no groups to place, autopilot leaves the recorded data alone.
const AUTOPILOT_REQUEST: &str =
    r#"PATCH /v1/autopilot {"state":"on","voters":3,"groups":0,"dead_after":"30m","stable_after":"2m"}"#;

/// Value files are used from half of this size on. Each half of the data stays below it, so no snapshot becomes due.
const SNAPSHOT_FLAG: &str = "--snapshot-bytes=256KiB";
const LARGE_VALUE_BYTES: usize = 16 << 10;

/// Replaces `SNAPSHOT_FLAG` in the recordings that hold several copies of the data, and so have smaller values.
const SMALL_SNAPSHOT_FLAG: &str = "--snapshot-bytes=16KiB";
/// Ten such values just fill a history block. Only full blocks go into a value file.
const SMALL_VALUE_BYTES: usize = 1536;

/// Parts of requests, and the first release that knows them. An older binary is not sent these requests.
const FIRST_RELEASES: &[(&[&str], [u8; 3])] = &[
    (&["ns=", "/v1/namespaces", "/v1/roles", "/v1/tokens"], [0, 2, 0]),
    (&["/v1/groups", "_tenure/guards/"], [0, 3, 0]),
    (&["/v1/guests", "/v1/autopilot", "schemas", "_tenure/secrets/"], [0, 4, 0]),
    (&["/v1/services"], [0, 7, 0]),
    (&["/parked", "read-masked"], [0, 8, 0]),
];

/// The release of the binary that is being recorded.
static RELEASE: LazyLock<Release> = LazyLock::new(|| {
    let said = Command::new(binary_path()).arg("--version").output().unwrap();
    Release::new(String::from_utf8(said.stdout).unwrap().trim().trim_start_matches("tenure "))
});

fn is_supported(request: &str) -> bool {
    let mut later = FIRST_RELEASES.iter().filter(|(_, first)| RELEASE.version() < *first);
    !later.any(|(parts, _)| parts.iter().any(|part| request.contains(part)))
}

async fn send_if_supported(node: &impl Endpoint, request: &str) {
    if is_supported(request) {
        send_as_root(node, request).await;
    }
}

#[track_caller]
fn assert_not_recorded(folder: &str) {
    assert!(!RELEASE.file_path(folder).exists(), "{:?} has {folder}/ already", *RELEASE);
}

#[track_caller]
fn assert_has_value_file(data_dir: &Path) {
    assert!(RELEASE.version() < [0, 4, 0] || !find_files(data_dir, ".values").is_empty(), "no value file");
}

/// Formats an object with one line for each member, which is far shorter than indenting all of it.
fn format_one_per_line(members: &RecordedResponses) -> String {
    let lines = members.iter().map(|(name, value)| format!("{}: {value}", json!(name)));
    format!("{{\n{}\n}}\n", Vec::from_iter(lines).join(",\n"))
}

async fn set_up(node: &impl Endpoint) {
    for request in SETUP_REQUESTS {
        send_if_supported(node, request).await;
    }
}

async fn add_second_group(node: &impl Endpoint, members: &[&str]) {
    send_as_root(node, &format!("POST /v1/groups?timeout=30s {}", json!({ "members": members }))).await;
    for request in GROUP_REQUESTS {
        send_as_root(node, request).await;
    }
}

/// Writes ten large values, some of which replace others. They have a namespace of their own, because a watch that
/// passes them would need several pages.
async fn write_large_values(node: &impl Endpoint, half: &str, bytes: usize) {
    for number in 0..10 {
        let value = format!("{half} {number}.").repeat(bytes)[..bytes].to_owned();
        send_if_supported(node, &format!("PUT /v1/kv/{half}/{}?ns=large {value}", number % 8)).await;
    }
}

async fn write_sample_data(node: &impl Endpoint, half: &str, digit: &str) {
    for request in SAMPLE_DATA_REQUESTS {
        send_if_supported(node, &request.replace('@', half).replace('#', digit)).await;
    }
    let explained =
        build_root_request(node, "PUT", "/v1/kv/explained").header("tenure-message", half).body(digit.to_owned());
    assert!(explained.send().await.unwrap().status().is_success());
    if is_supported("/v1/guests") {
        // The name that owns a guest's lease includes the revision of the guest's account.
        let grant = http_client().post(format!("{}/v1/leases?ns={half}&ttl=300d&id=d{digit}", node.client_url()));
        assert!(grant.basic_auth(half, Some("second")).send().await.unwrap().status().is_success());
    }
    let lock = send_as_root(node, &format!("POST /v1/locks/{half}?ttl=300d&owner=ci")).await;
    let fence = format!("{half}={}", lock["token"]);
    let fenced = build_root_request(node, "PUT", &format!("/v1/kv/{half}/guarded/fenced"))
        .header("tenure-fence", fence)
        .body("x");
    assert!(fenced.send().await.unwrap().status().is_success());
    eventually("the short time to live is over", Duration::from_secs(30), async || {
        let brief = build_root_request(node, "GET", &format!("/v1/kv/{half}/brief")).send().await.unwrap();
        brief.status() == 404
    })
    .await;
}

fn drop_volatile_fields(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(drop_volatile_fields),
        Value::Object(members) => {
            members.retain(|name, _| !VOLATILE_FIELDS.contains(&name.as_str()));
            members.values_mut().for_each(drop_volatile_fields);
        }
        _ => {}
    }
}

/// Queries everything that a node holds, and returns the responses by request.
async fn query_all_contents(node: &impl Endpoint, namespaces: &[&str]) -> RecordedResponses {
    let at = send_as_root(node, "GET /v1/hash").await;
    let compacted = &at["compacted_revision"];
    let mut requests: Vec<String> =
        ["hash", "leases", "locks", "semaphores", "elections", "history/hits", "roles", "tokens"]
            .into_iter()
            .chain(["history/explained", "history/early/0?ns=large", "kv?prefix=&ns=large", "schemas", "autopilot"])
            .map(|what| format!("GET /v1/{what}"))
            .collect();
    for prefix in ["", "_tenure/"] {
        requests.push(format!("GET /v1/kv?prefix={prefix}&limit=1000"));
        if *compacted != at["revision"] {
            requests.push(format!("GET /v1/watch?prefix={prefix}&after={compacted}&limit=1000&wait=1s"));
        }
    }
    for lease in send_as_root(node, "GET /v1/leases").await["items"].as_array().unwrap() {
        requests.push(format!("GET /v1/leases/{}?keys", lease["id"].as_str().unwrap()));
    }
    for namespace in namespaces {
        requests.push(format!("GET /v1/namespaces/{namespace}"));
        requests.extend(
            ["history/color", "locks", "leases", "users", "guests"]
                .map(|what| format!("GET /v1/{what}?ns={namespace}")),
        );
    }
    requests.push("POST /v3/auth/status {}".to_owned());
    for (kind, list) in [("user", "users"), ("role", "roles")] {
        let all = format!("POST /v3/auth/{kind}/list {{}}");
        for name in send_as_root(node, &all).await[list].as_array().unwrap() {
            let key = if kind == "user" { "name" } else { "role" };
            requests.push(format!("POST /v3/auth/{kind}/get {}", json!({ key: name })));
        }
        requests.push(all);
    }
    let mut contents = RecordedResponses::new();
    for request in requests.into_iter().filter(|request| is_supported(request)) {
        let mut answer = send_as_root(node, &request).await;
        assert_ne!(answer["more"], true, "{request} has more than one page");
        replace_long_strings_with_digests(&mut answer);
        drop_volatile_fields(&mut answer);
        if request == "GET /v1/autopilot" {
            answer.as_object_mut().unwrap().retain(|name, _| AUTOPILOT_SETTINGS.contains(&name.as_str()));
        }
        contents.insert(request, answer);
    }
    contents
}

async fn query_restored_contents(node: &Node, namespaces: &[&str]) -> RecordedResponses {
    for namespace in namespaces.iter().chain(&["default"]) {
        end_holds(node, namespace).await;
    }
    let mut contents = query_all_contents(node, namespaces).await;
    // Tokens are not promised to survive a restore, and neither is the state of autopilot.
    contents.remove("GET /v1/tokens");
    contents.remove("GET /v1/autopilot");
    contents
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "writes tests/released; run once for each release"]
async fn record_single_member_and_interfaces() {
    let release = &*RELEASE;
    assert_not_recorded("data");
    let data = TempDataDir::new();
    let mut node = Node::start_with(&data, &[SERVER_FLAGS, &[SNAPSHOT_FLAG]].concat()).await;
    set_up(&node).await;
    write_sample_data(&node, "early", "1").await;
    write_large_values(&node, "early", LARGE_VALUE_BYTES).await;
    add_second_group(&node, &["d1"]).await;
    send_as_root(&node, AUTOPILOT_REQUEST).await;
    // The download also leaves a snapshot in the data directory.
    let backup = download_backup(&node).await;
    write_sample_data(&node, "late", "2").await;
    write_large_values(&node, "late", LARGE_VALUE_BYTES).await;
    assert!(increment_with_idempotency_key(&node).await.status().is_success());
    let held = query_all_contents(&node, &["early", "placed", "large", "late"]).await;
    let hash = send_as_root(&node, "GET /v1/hash").await["hash"].take();
    let document = build_root_request(&node, "GET", "/openapi.yaml").send().await.unwrap().bytes().await.unwrap();
    assert!(node.stop().await.success());
    assert_has_value_file(&data.path());
    release.pack("data", &data.path());
    std::fs::write(release.file_path("backup.snap"), backup).unwrap();
    let node = Node::start_with(&restore_into_new_dir(&release.backup_path(), &[]), SERVER_FLAGS).await;
    let from_backup = query_restored_contents(&node, &["early", "placed", "large"]).await;
    let sections = json!({"hash": hash, "data": held, "restored": from_backup});
    std::fs::write(release.file_path("contents.json"), format!("{sections:#}\n")).unwrap();
    std::fs::write(release.file_path("openapi.yaml"), document).unwrap();
    let flags = json!(flags::collect_all_flags(&binary_path()));
    std::fs::write(release.file_path("cli-flags.json"), format!("{flags:#}\n")).unwrap();
}
