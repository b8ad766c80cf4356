//! Services over REST: the same instances and rights as the keys below `services/`, and the reason for each absence.

use crate::support::eventually;
use crate::support::rest_client::{Api, pick, start_node};
use crate::support::run::run_tenure;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Returns `instance reason message` for each absent instance of `web`.
async fn list_absent(api: &Api) -> Vec<String> {
    let list = api.get("/v1/services/web?absent").await;
    let describe =
        |item: &Value| ["instance", "reason", "message"].map(|name| item[name].as_str().unwrap_or("-")).join(" ");
    list["absent"].as_array().unwrap().iter().map(describe).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn renewal_wakes_no_watcher_and_a_change_does() {
    let (_node, api) = start_node().await;
    let register = "PUT /v1/services/web/1?ttl=1h";
    let revision = api.expect_status(201, register, "h:1").await["revision"].clone();
    let target = format!("/v1/services/web?after={revision}&wait=5m");
    let changes = async {
        assert_eq!(api.expect_status(200, register, "h:1\n").await["revision"], revision);
        assert_eq!(api.expect_status(200, "PUT /v1/services/web/1?ttl=2h", "h:1").await["revision"], revision);
        api.expect_status(201, "PUT /v1/services/web-admin/1?ttl=1h", "h:1").await;
        api.expect_status(200, register, r#"{"address":"h:1","meta":{"tags":"Blue, eu"}}"#).await;
    };
    let (list, ()) = tokio::join!(api.get(&target), changes);
    assert_eq!(list["items"][0]["meta"]["tags"], "Blue, eu");
    assert_eq!(api.get("/v1/services?tag=blue&tag=eu").await["items"], json!([{"name": "web", "instances": 1}]));
    assert_eq!(api.get("/v1/services?tag=blue&tag=us").await["items"], json!([]));

    // Neither a compacted revision nor one from another store is waited for.
    api.expect_status(200, &format!("POST /v1/compact?revision={}", list["revision"]), "").await;
    for after in [1, 1_000_000] {
        assert_eq!(api.get(&format!("/v1/services/web?after={after}&wait=5m")).await, list);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn registration_takes_no_name_that_another_instance_holds() {
    let (_node, api) = start_node().await;
    api.expect_status(201, "POST /v1/leases?ttl=1h&id=7", "").await;
    for (instance, query, value) in [("a", "ttl=1h", "other:1"), ("b", "", "h:1"), ("c", "lease=7", "h:1")] {
        api.expect_status(201, &format!("PUT /v1/kv/services/web/{instance}?{query}"), value).await;
        let refusal = api.expect_status(409, &format!("PUT /v1/services/web/{instance}?ttl=1h"), "h:1").await;
        assert_eq!(refusal["code"], "name-taken");
    }
    for body in ["", "h", "a b:1", "{}", "{", r#"{"address":"h:1","meta":1}"#, r#"{"address":"h:1","port":1}"#] {
        api.expect_status(400, "PUT /v1/services/web/d?ttl=1h", body).await;
    }
    api.expect_status(400, "PUT /v1/services/web/a%2Fb?ttl=1h", "h:1").await;
    api.expect_status(400, "PUT /v1/services/web/b/maintenance", "").await;

    let schema = r#"{"additionalProperties":{"properties":{"Addr":false}}}"#;
    api.expect_status(201, "PUT /v1/kv/_tenure/schemas/services/old/", schema).await;
    let first = api.expect_status(201, "PUT /v1/services/old/1?ttl=1h", "h:1").await;
    assert_eq!(api.expect_status(200, "PUT /v1/services/old/1?ttl=1h", "h:1").await["revision"], first["revision"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn list_equals_that_of_discover_whatever_was_written() {
    let (node, api) = start_node().await;
    let fields = [
        ("address", &[json!("h:1"), json!("https://[::1]/a?b"), json!("a b:1"), json!(1), json!(null)][..]),
        ("Addr", &[json!("r:2"), json!("r"), json!([])]),
        ("node", &[json!("n"), json!("a b")]),
        ("meta", &[json!({"a b": [1, "\""], "a-b": 2}), json!("text")]),
    ];
    let objects = fields.iter().fold(vec![json!({})], |objects, (name, values)| {
        let extend = |(object, value): (&Value, &Value)| {
            let mut object = object.clone();
            object[*name] = value.clone();
            object
        };
        let pairs = objects.iter().flat_map(|object| values.iter().map(move |value| (object, value)));
        objects.iter().cloned().chain(pairs.map(extend)).collect()
    });
    let values = objects.iter().map(Value::to_string).chain([" h:1\n", "", "[]", "{", "\"h:1\""].map(str::to_owned));
    let entries = values.enumerate().map(|(at, value)| (at.to_string(), value));
    let entries = entries.chain(["@rollout", "a/b", ""].map(|name| (name.to_owned(), "{}".to_owned())));
    let lines: String = entries
        .map(|(name, value)| format!("{}\n", json!({"key": format!("services/web/{name}"), "value": value})))
        .collect();
    api.with_header("content-type", "application/x-ndjson").expect_status(200, "POST /v1/import", &lines).await;

    let printed = run_tenure(node.address(), &["discover", "web", "-o", "json"]);
    let list = api.get("/v1/services/web").await;
    assert_eq!(list, serde_json::from_str::<Value>(&printed.stdout).unwrap());
    let items = list["items"].as_array().unwrap();
    assert_eq!(api.get("/v1/services").await["items"][0]["instances"], items.len());
    let targets = api.get("/v1/services?format=prometheus").await;
    assert_eq!(targets.as_array().unwrap().len(), items.iter().filter(|item| item.get("port").is_some()).count());
}

#[tokio::test(flavor = "multi_thread")]
async fn holder_whose_connection_is_reset_has_lost_contact_and_one_that_closes_it_has_deregistered() {
    let (node, api) = start_node().await;
    for id in [1, 2] {
        api.expect_status(201, &format!("POST /v1/leases?ttl=1h&id={id}"), "").await;
        api.expect_status(201, &format!("PUT /v1/kv/services/web/{id}?lease={id}"), "h:1").await;
        let mut connection = tokio::net::TcpStream::connect(node.address()).await.unwrap();
        let request = format!("POST /v1/leases/{id}/hold HTTP/1.1\r\nHost: localhost\r\n\r\n");
        connection.write_all(request.as_bytes()).await.unwrap();
        let mut received = Vec::new();
        while !received.ends_with(b"}\n\r\n") {
            received.push(connection.read_u8().await.unwrap());
        }
        if id == 1 {
            connection.set_zero_linger().unwrap();
        }
    }
    api.expect_status(201, "PUT /v1/services/web/3?ttl=1s", "h:3").await;
    let expected = [
        "1 lost-contact the connection that held the lease broke",
        "2 deregistered -",
        "3 lost-contact its lease expired",
    ];
    eventually("all have left", TIMEOUT, async || list_absent(&api).await.len() == 3).await;
    assert_eq!(list_absent(&api).await, expected);
    let events = api.get("/v1/watch?key=services/web/1&after=1&wait=1s").await;
    assert!(events["events"][1]["message"].as_str().unwrap().starts_with("lost-contact: "), "{events}");
}

#[tokio::test(flavor = "multi_thread")]
async fn role_for_one_service_covers_its_maintenance_and_that_outlasts_a_compaction_and_a_restart() {
    let (node, api) = start_node().await;
    let rules = json!({"rules": [{"actions": ["read", "write"], "prefix": "services/web/"}]}).to_string();
    api.expect_status(201, "PUT /v1/roles/web", &rules).await;
    api.expect_status(201, "POST /v1/users", r#"{"name":"root","password":"rootpw","roles":["root"]}"#).await;
    let token = api.expect_status(201, "POST /v1/tokens", r#"{"name":"web","roles":["web"]}"#).await["token"].clone();
    let rules = json!({"rules": [{"actions": ["read", "write"], "prefix": "_tenure/"}]}).to_string();
    api.expect_status(201, "PUT /v1/roles/locks", &rules).await;
    let locks = api.expect_status(201, "POST /v1/tokens", r#"{"name":"locks","roles":["locks"]}"#).await;
    let locks = api.with_header("authorization", &format!("Bearer {}", locks["token"].as_str().unwrap()));
    api.expect_status(200, "PUT /v1/auth", r#"{"enabled":true}"#).await;
    let bearer = format!("Bearer {}", token.as_str().unwrap());
    let web = api.with_header("authorization", &bearer);

    web.expect_status(201, "PUT /v1/services/web/1?ttl=1h", "h:1").await;
    web.expect_status(200, "PUT /v1/services/web/1/maintenance", "new disk").await;
    locks.expect_status(403, "PUT /v1/kv/_tenure/maintenance/web/2", "").await;
    locks.expect_status(403, "DELETE /v1/kv?prefix=_tenure/m", "").await;
    web.expect_status(403, "PUT /v1/services/db/1/maintenance", "").await;
    web.expect_status(403, "DELETE /v1/services/db/1/maintenance", "").await;
    web.expect_status(403, "GET /v1/kv?prefix=_tenure/maintenance/", "").await;
    assert_eq!(web.get("/v1/kv?prefix=services/web/").await["items"], json!([]));
    let last = web.expect_status(201, "PUT /v1/services/web/2?ttl=1h", "h:2").await["revision"].to_string();
    run_tenure(node.address(), &["--user", "root:rootpw", "compact", &last]).assert_exit_code(0);

    let node = node.restart().await;
    let web = Api::new(&node.url()).with_header("authorization", &bearer);
    assert_eq!(list_absent(&web).await, ["1 maintenance new disk"]);
    assert_eq!(web.expect_status(409, "PUT /v1/kv/services/web/1", "h:1").await["code"], "in-maintenance");
    web.expect_status(200, "DELETE /v1/services/web/1/maintenance", "").await;
    web.expect_status(201, "PUT /v1/services/web/1?ttl=1h", "h:1").await;
    assert_eq!(list_absent(&web).await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn masked_instance_has_only_its_name() {
    let (_node, api) = start_node().await;
    api.expect_status(201, "PUT /v1/kv/_tenure/secrets/services/web/*", "").await;
    for instance in [1, 2] {
        api.expect_status(201, &format!("PUT /v1/services/web/{instance}?ttl=1h"), "hidden:1").await;
    }
    api.expect_status(200, "DELETE /v1/services/web/2", "").await;
    for query in ["absent", "format=prometheus"] {
        let target = format!("/v1/services/web?{query}");
        assert!(api.get(&target).await.to_string().contains("hidden"));
        assert!(!api.with_header("tenure-secrets", "mask").get(&target).await.to_string().contains("hidden"));
    }
    let list = api.with_header("tenure-secrets", "mask").get("/v1/services/web?absent").await;
    assert_eq!([&list["items"][0]["secret"], &list["absent"][0]["secret"]], [true, true]);
}

#[tokio::test(flavor = "multi_thread")]
async fn instance_that_was_written_once_returns_from_maintenance_with_its_lease() {
    let (node, api) = start_node().await;
    api.expect_status(201, "PUT /v1/kv/_tenure/schemas/services/web/", r#"{"maxProperties":1}"#).await;
    api.expect_status(201, "POST /v1/leases?ttl=1h&id=7", "").await;
    let value = r#"{"Addr":"h:1"}"#;
    api.with_header("content-type", "application/json")
        .expect_status(201, "PUT /v1/kv/services/web/1?lease=7", value)
        .await;
    let describe = async |api: &Api| {
        pick(&api.get("/v1/kv/services/web/1?format=json").await, &["value", "content_type", "lease"])
    };
    let before = describe(&api).await;
    api.expect_status(200, "PUT /v1/services/web/1/maintenance", "").await;
    api.expect_status(200, "DELETE /v1/services/web/1/maintenance?dry_run", "").await;
    api.expect_status(200, "DELETE /v1/services/web/1?dry_run", "").await;

    let node = node.restart().await;
    let api = Api::new(&node.url());
    api.expect_status(201, "PUT /v1/services/web/2?ttl=1h", "h:2").await;
    for request in ["DELETE /v1/services/web/1/maintenance?dry_run", "DELETE /v1/services/web/1/maintenance"] {
        let refusal = api.expect_problem((422, "schema-violation"), request, "").await;
        assert!(refusal["hint"].as_str().unwrap().contains("tenure del services/web/1"), "{refusal}");
    }
    api.expect_status(200, "DELETE /v1/services/web/2", "").await;
    api.expect_status(200, "DELETE /v1/services/web/1/maintenance", "").await;
    assert_eq!(describe(&api).await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn condition_keeps_an_instance_from_renewing_or_deregistering_its_successor() {
    let (_node, api) = start_node().await;
    let (register, deregister) = ("PUT /v1/services/web/1?ttl=1h", "DELETE /v1/services/web/1");
    let start = async || {
        let response = api.with_header("if-none-match", "*").open(register, "h:1").await;
        api.with_header("if-match", response.headers()["etag"].to_str().unwrap())
    };
    let first = start().await;
    first.expect_status(200, register, "h:1").await;
    api.with_header("if-none-match", "*").expect_status(412, register, "h:1").await;
    api.expect_status(200, deregister, "").await;
    first.expect_status(412, register, "h:1").await;

    let second = start().await;
    first.expect_status(412, register, "h:1").await;
    let refusal = first.expect_problem((412, "precondition-failed"), deregister, "").await;
    assert!(refusal["detail"].as_str().unwrap().starts_with("web/1 is at revision "), "{refusal}");
    assert_eq!(second.expect_status(200, deregister, "").await["deleted"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn absence_says_whether_a_request_has_deleted_the_instance_even_after_it_lost_contact() {
    let (_node, api) = start_node().await;
    let list_deleted = async || {
        let list = api.get("/v1/services/web?absent").await;
        list["absent"].as_array().unwrap().iter().map(|item| pick(item, &["reason", "deleted"])).collect::<Vec<_>>()
    };
    let absence = |reason: &str, deleted: Option<&str>| {
        pick(&json!({"reason": reason, "deleted": deleted}), &["reason", "deleted"])
    };
    for (instance, ttl) in [(1, "1h"), (2, "1h"), (3, "1s")] {
        api.expect_status(201, &format!("PUT /v1/services/web/{instance}?ttl={ttl}"), "h:1").await;
    }
    api.expect_status(200, "DELETE /v1/kv/services/web/1", "").await;
    api.expect_status(200, "PUT /v1/services/web/2/maintenance", "").await;
    api.expect_status(200, "DELETE /v1/services/web/2/maintenance", "").await;
    api.wait_until_missing("/v1/kv/services/web/3").await;
    let mut expected = [
        absence("deregistered", Some("while-registered")),
        absence("deregistered", None),
        absence("lost-contact", None),
    ];
    assert_eq!(list_deleted().await, expected);

    assert_eq!(api.expect_status(200, "DELETE /v1/services/web/3", "").await["deleted"], 0);
    expected[2] = absence("deregistered", Some("after-lost-contact"));
    assert_eq!(list_deleted().await, expected);
    api.wait_until_missing("/v1/kv/_tenure/failing/web/3").await;
    assert_eq!(list_deleted().await, expected);
    let revision = api.read_revision().await;
    assert_eq!(api.expect_status(200, "DELETE /v1/services/web/3", "").await["revision"], revision);

    api.expect_status(201, "PUT /v1/services/web/3?ttl=1s", "h:1").await;
    api.wait_until_missing("/v1/kv/services/web/3").await;
    assert_eq!(list_deleted().await[2], absence("lost-contact", None), "the record is about the earlier loss");
    api.expect_status(200, "PUT /v1/services/web/3/maintenance", "").await;
    api.expect_status(200, "DELETE /v1/services/web/3/maintenance", "").await;
    assert_eq!(list_deleted().await[2], absence("deregistered", None), "it must not become a fallback again");
}

#[tokio::test(flavor = "multi_thread")]
async fn prometheus_gets_the_scheme_and_on_request_the_absent_instances() {
    let (_node, api) = start_node().await;
    for (instance, address) in [(1, "https://h"), (2, "http://h:2"), (3, "h:3")] {
        api.expect_status(201, &format!("PUT /v1/services/web/{instance}?ttl=1h"), address).await;
    }
    api.expect_status(200, "PUT /v1/services/web/3/maintenance", "").await;
    let list_targets = async |query: &str| {
        let groups = api.get(&format!("/v1/services/web?format=prometheus{query}")).await;
        let describe = |group: &Value| {
            json!([group["targets"][0], group["labels"]["__scheme__"], group["labels"]["__meta_tenure_absent"]])
        };
        groups.as_array().unwrap().iter().map(describe).collect::<Vec<_>>()
    };
    let expected = [json!(["h:443", "https", null]), json!(["h:2", null, null]), json!(["h:3", null, "maintenance"])];
    assert_eq!(list_targets("").await, expected[..2]);
    assert_eq!(list_targets("&absent").await, expected);
}
