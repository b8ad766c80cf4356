//! The right `read-masked`: its holder reads a prefix, and learns nothing about the values of its secrets.

use super::{Credentials, MemberClient, TIMEOUT, b64, start_node};
use crate::support::grpc::{EtcdClient, prefix_range_request, to_bytes};
use crate::support::{Node, eventually};
use reqwest::{Method, Response};
use serde_json::{Value, json};
use tenure_commands::client::etcd::pb::etcdserverpb as pb;

const KEY: &str = "shop/db/password";
const OLD: &str = "former-hunter";
const SECRET: &str = "present-hunter";
const WRONG: &str = "mistake-hunter";

/// Builds a schema from a guess at the secret.
type BuildSchema<'a> = &'a dyn Fn(&str) -> Value;

/// A member with one plain key and one secret, and the user `ci`, who may read `shop/` masked.
struct Shop {
    node: Node,
    client: MemberClient,
    root: Credentials,
    ci: Credentials,
}

impl Shop {
    async fn start(arguments: &[&str]) -> Self {
        let (node, client) = start_node(arguments).await;
        let root = client.enable_auth().await;
        let mut shop = Self { node, client, ci: root.clone(), root };
        shop.set_rules(json!([{"actions": ["read-masked"], "prefix": "shop/"}])).await;
        shop.client.add_user(&shop.root, "ci", "pw", Some("ci")).await;
        shop.ci = shop.client.log_in("ci", "pw").await;
        for (key, value) in
            [("_tenure/secrets/shop/db/password", ""), (KEY, OLD), (KEY, SECRET), ("shop/name", "corner")]
        {
            shop.put(key, value).await;
        }
        shop
    }

    async fn as_root(&self, method: &str, target: &str, body: &str) -> Value {
        let response = self.client.send_request(&self.root, method, target, body).await;
        let (status, text) = (response.status(), response.text().await.unwrap());
        assert!(status.is_success(), "{method} {target}: {text}");
        serde_json::from_str(&text).unwrap_or(Value::String(text))
    }

    async fn put(&self, key: &str, value: &str) -> i64 {
        self.as_root("PUT", &format!("/v1/kv/{key}"), value).await["revision"].as_i64().unwrap()
    }

    async fn set_rules(&self, rules: Value) {
        self.as_root("PUT", "/v1/roles/ci", &json!({"rules": rules}).to_string()).await;
    }

    async fn allow_writes(&self) {
        self.set_rules(json!([{"actions": ["read-masked", "write"], "prefix": "shop/"}])).await;
    }

    async fn open(&self, method: Method, target: &str, headers: &[(&str, &str)], body: String) -> Response {
        let request = self.client.http.request(method, format!("{}{target}", self.client.url)).body(body);
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        self.ci.add_to_request(request).send().await.unwrap()
    }

    /// Sends a request as `ci`. Returns the status and the body, without what differs between any two requests.
    async fn send_with(&self, method: Method, target: &str, headers: &[(&str, &str)], body: String) -> (u16, Value) {
        let response = self.open(method, target, headers, body).await;
        let (status, text) = (response.status().as_u16(), response.text().await.unwrap());
        let has_secret = [OLD, SECRET].iter().any(|value| text.contains(value) || text.contains(&b64(value)));
        assert!(!has_secret, "{target}: {text}");
        let mut body = serde_json::from_str(&text).unwrap_or(Value::String(text));
        body.as_object_mut().map(|fields| fields.remove("request_id"));
        (status, body)
    }

    async fn get(&self, target: &str) -> (u16, Value) {
        self.send_with(Method::GET, target, &[], String::new()).await
    }

    async fn post(&self, target: &str, body: Value) -> (u16, Value) {
        self.send_with(Method::POST, target, &[("content-type", "application/json")], body.to_string()).await
    }

    async fn write(&self, target: &str, value: &str) -> (u16, Value) {
        self.send_with(Method::PUT, target, &[], value.to_owned()).await
    }

    /// Posts a right and a wrong guess at the secret, and returns the response that both get.
    async fn guess(&self, target: &str, build: impl Fn(&str) -> Value) -> (u16, Value) {
        let right = self.post(target, build(SECRET)).await;
        assert_eq!(right, self.post(target, build(WRONG)).await, "{target} {}", build(SECRET));
        right
    }

    async fn watch(&self, query: &str) -> Lines {
        let response = self.open(Method::GET, &format!("/v1/watch?prefix=shop/&{query}"), &[], String::new()).await;
        assert_eq!(response.status(), 200);
        Lines { response, unread: Vec::new() }
    }
}

struct Lines {
    response: Response,
    unread: Vec<u8>,
}

impl Lines {
    /// Returns the next line that is not a mere sign of progress.
    async fn next(&mut self) -> Value {
        loop {
            let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') else {
                let chunk = tokio::time::timeout(TIMEOUT, self.response.chunk()).await.unwrap().unwrap();
                self.unread.extend(chunk.expect("the stream goes on"));
                continue;
            };
            let line: Value = serde_json::from_slice(&self.unread.drain(..=end).collect::<Vec<_>>()).unwrap();
            if line["type"] != "bookmark" && line["type"] != "synced" {
                return line;
            }
        }
    }
}

#[track_caller]
fn assert_masked(entry: &Value) {
    assert_eq!((&entry["secret"], entry.get("value"), entry.get("size")), (&json!(true), None, None), "{entry}");
}

#[track_caller]
fn assert_refused((status, body): &(u16, Value)) {
    assert!(*status == 403 && body.to_string().contains(KEY), "{status} {body}");
}

#[tokio::test]
async fn rest_reads_show_plain_values_and_mask_secrets() {
    let shop = Shop::start(&[]).await;
    assert_eq!(shop.get("/v1/kv/shop/name").await, (200, json!("corner")));
    assert_eq!(shop.get("/v1/kv/shop/name?wait=1s").await, (200, json!("corner")));
    for query in ["", "?format=json", "?wait=1s", "?revision=3"] {
        assert_refused(&shop.get(&format!("/v1/kv/{KEY}{query}")).await);
    }
    assert_refused(&shop.get(&format!("/v1/counters/{KEY}")).await);
    assert_eq!(shop.send_with(Method::HEAD, &format!("/v1/kv/{KEY}"), &[], String::new()).await.0, 403);
    assert_eq!(shop.get("/v1/kv?prefix=sho").await.0, 403);

    for query in ["", "&keys_only", "&match=*password", "&sort=create", "&revision=3"] {
        for headers in [&[][..], &[("tenure-secrets", "mark")]] {
            let target = format!("/v1/kv?prefix=shop/{query}");
            assert_masked(&shop.send_with(Method::GET, &target, headers, String::new()).await.1["items"][0]);
        }
    }
    assert_eq!(shop.get("/v1/kv?prefix=shop/").await.1["items"][1]["value"], "corner");
    let ndjson = [("accept", "application/x-ndjson")];
    assert_masked(&shop.send_with(Method::GET, "/v1/kv?prefix=shop/db/", &ndjson, String::new()).await.1);
    let versions = shop.get(&format!("/v1/history/{KEY}")).await.1;
    let log = shop.get("/v1/log?prefix=shop/").await.1;
    let changed = &shop.get("/v1/diff?prefix=shop/&from=3").await.1["items"][0];
    for entry in [&versions["items"][0], &versions["items"][1], &log["items"][1], &changed["before"], &changed["after"]]
    {
        assert_masked(entry);
    }
    assert_eq!(log["items"][0]["value"], "corner");
    assert_eq!(shop.get(&format!("/v1/schemas?key={KEY}")).await.1["secret"], true);
    assert_eq!(shop.get(&format!("/v1/kv/_tenure/secrets/{KEY}")).await.0, 200);

    // A value stays secret when its mark is removed.
    shop.as_root("DELETE", &format!("/v1/kv/_tenure/secrets/{KEY}"), "").await;
    assert_refused(&shop.get(&format!("/v1/kv/{KEY}")).await);
}

#[tokio::test]
async fn end_of_a_page_does_not_depend_on_the_size_of_a_secret() {
    let shop = Shop::start(&[]).await;
    shop.put(KEY, &"x".repeat(500_000)).await;
    // The listings of a transaction share the bytes of one page.
    let (_, found) = shop.post("/v1/txn", json!({"then": vec![json!({"list": {"prefix": "shop/"}}); 100]})).await;
    assert_eq!(found["results"][0]["list"]["items"][1]["value"], "corner", "{found}");
}

#[tokio::test]
async fn rights_of_several_roles_combine_and_others_keep_their_meaning() {
    let shop = Shop::start(&[]).await;
    let check = async |action: &str| shop.post("/v1/auth/check", json!({"action": action, "prefix": "shop/"})).await.1;
    assert_eq!(
        (&check("read-masked").await["allowed"], &check("read").await["allowed"]),
        (&json!(true), &json!(false))
    );
    let list_holders = async |action: &str| {
        let who = shop.as_root("POST", "/v1/auth/who", &json!({"action": action, "prefix": "shop/"}).to_string()).await;
        who.to_string().contains(r#""role":"ci""#)
    };
    assert_eq!((list_holders("read-masked").await, list_holders("read").await), (true, false));
    let rules = shop.as_root("GET", "/v1/roles/ci", "").await["rules"].clone();
    assert_eq!(rules, json!([{"actions": ["read-masked"], "prefix": "shop/"}]));
    let through_etcd = shop.client.call_etcd(&shop.root, "auth/role/get", json!({"role": "ci"})).await;
    assert_eq!(through_etcd["perm"][0]["key"], b64("_tenure/read-masked/shop/"));

    shop.put("_tenure/secrets/shop/db/user", "").await;
    shop.put("shop/db/user", "admin").await;
    shop.client.add_role(&shop.root, "db", &[("READ", "shop/db/user", "")]).await;
    shop.client.call_etcd(&shop.root, "auth/user/grant", json!({"user": "ci", "role": "db"})).await;
    let (_, listed) = shop.get("/v1/kv?prefix=shop/db/").await;
    assert_masked(&listed["items"][0]);
    assert_eq!(listed["items"][1]["value"], "admin");

    shop.set_rules(json!([{"actions": ["read", "write"], "prefix": "_tenure/"}])).await;
    assert_eq!(shop.get("/v1/kv/shop/name").await.0, 403);
}

#[tokio::test]
async fn transactions_never_tell_whether_a_guess_is_right() {
    let shop = Shop::start(&[]).await;
    let reads = json!([{"get": {"key": KEY}}, {"list": {"prefix": "shop/", "keys_only": true}}]);
    let plain = json!({"if": [{"key": "shop/name", "value": "corner"}], "then": reads}).to_string();
    for headers in [&[][..], &[("idempotency-key", "read")]] {
        let (_, found) = shop.send_with(Method::POST, "/v1/txn", headers, plain.clone()).await;
        assert_masked(&found["results"][0]["get"]);
        assert_masked(&found["results"][1]["list"]["items"][0]);
    }
    shop.allow_writes().await;
    let put = json!([{"put": {"key": "shop/x", "value": "1"}}]);
    for target in ["/v1/txn", "/v1/txn?dry_run"] {
        for branches in [json!({}), json!({"then": put}), json!({"else": put})] {
            for operator in ["eq", "lt"] {
                let build = |guess: &str| {
                    let mut txn = branches.clone();
                    txn["if"] = json!([{"key": KEY, "value": {operator: guess}}]);
                    txn
                };
                assert_refused(&shop.guess(target, build).await);
            }
        }
    }
    assert_refused(&shop.guess("/v1/txn", |guess| json!({"if": [{"prefix": "shop/", "value": guess}]})).await);
    for operation in [
        json!({"put": {"key": KEY, "value": "1", "prev": true}}),
        json!({"delete": {"key": KEY, "prev": true}}),
        json!({"add": {"key": KEY}}),
    ] {
        assert_refused(&shop.post("/v1/txn", json!({"then": [operation]})).await);
    }
    assert_refused(&shop.post("/v1/txn", json!({"then": [put[0], reads[0]]})).await);
    assert_eq!(shop.get("/v1/kv/shop/x").await.0, 404);
}

#[tokio::test]
async fn holder_who_may_write_can_swap_by_revision_but_not_change_rules() {
    let shop = Shop::start(&[]).await;
    shop.allow_writes().await;
    let (status, lost) = shop.write(&format!("/v1/kv/{KEY}?cas=1"), "new").await;
    assert_eq!(status, 412);
    assert_masked(&lost["current"]);
    assert_eq!(shop.write("/v1/kv/shop/name?cas=1", "new").await.1["current"]["value"], "corner");

    // A replay has no result that was stored under another right.
    let swap = json!({"if": [{"key": KEY, "revision": 1}], "then": [{"delete": {"key": KEY}}], "else": [{"get": {"key": KEY}}]});
    let send = async |id| shop.open(Method::POST, "/v1/txn", &[("idempotency-key", id)], swap.to_string()).await;
    assert_masked(&send("masked").await.json::<Value>().await.unwrap()["results"][0]["get"]);
    shop.set_rules(json!([{"actions": ["read", "write"], "prefix": "shop/"}])).await;
    assert!(send("full").await.text().await.unwrap().contains(SECRET));
    assert_eq!(send("masked").await.json::<Value>().await.unwrap()["outcome_only"], true);
    shop.allow_writes().await;
    assert_eq!(send("full").await.json::<Value>().await.unwrap()["outcome_only"], true);

    let revision = &lost["current"]["mod_revision"];
    assert_eq!(shop.write(&format!("/v1/kv/{KEY}?cas={revision}"), "new").await.0, 200);
    shop.set_rules(
        json!([{"actions": ["read-masked", "write"], "prefix": "shop/"}, {"actions": ["write"], "prefix": "_tenure/"}]),
    )
    .await;
    assert_eq!(shop.write("/v1/kv/_tenure/schemas/shop/", "{}").await.0, 403);
    let unmark = format!("/v1/kv/_tenure/secrets/{KEY}");
    assert_eq!(shop.send_with(Method::DELETE, &unmark, &[], String::new()).await.0, 403);
}

#[tokio::test]
async fn etcd_api_refuses_what_needs_the_value_of_a_secret() {
    let shop = Shop::start(&[]).await;
    let range = |more: Value| {
        let mut range = json!({"key": b64("shop/"), "range_end": b64("shop0")});
        range.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        range
    };
    assert_eq!(shop.post("/v3/kv/range", json!({"key": b64("shop/name")})).await.1["kvs"][0]["value"], b64("corner"));
    for more in [json!({"keys_only": true}), json!({"count_only": true})] {
        assert_eq!(shop.post("/v3/kv/range", range(more.clone())).await.1["count"], "2");
        assert_eq!(shop.post("/v3/kv/txn", json!({"success": [{"request_range": range(more)}]})).await.0, 200);
    }
    let by_value = json!({"keys_only": true, "sort_target": "VALUE", "sort_order": "ASCEND"});
    for refused in [range(json!({})), range(by_value), json!({"key": b64(KEY), "revision": "3"})] {
        assert_refused(&shop.post("/v3/kv/range", refused.clone()).await);
        assert_refused(&shop.post("/v3/kv/txn", json!({"success": [{"request_range": refused}]})).await);
    }
    let compare = |guess: &str| json!({"compare": [{"key": b64(KEY), "target": "VALUE", "value": b64(guess)}]});
    assert_refused(&shop.guess("/v3/kv/txn", compare).await);
    assert_refused(&shop.guess("/v3/kv/txn", |guess| json!({"failure": [{"request_txn": compare(guess)}]})).await);

    let Credentials::Token(token) = &shop.ci else { unreachable!() };
    let with_token = |range: pb::RangeRequest| {
        let mut request = tonic::Request::new(range);
        request.metadata_mut().insert("token", token.parse().unwrap());
        request
    };
    let mut kv = EtcdClient::connect(shop.node.url().trim_start_matches("http://")).await.kv();
    let one_key = pb::RangeRequest { key: to_bytes(KEY), ..Default::default() };
    assert_eq!(kv.range(with_token(one_key)).await.unwrap_err().code(), tonic::Code::PermissionDenied);
    let streamed =
        async { kv.range_stream(with_token(prefix_range_request("shop/"))).await?.into_inner().message().await };
    assert_eq!(streamed.await.unwrap_err().code(), tonic::Code::PermissionDenied);

    let start = shop.put("shop/name", "kiosk").await;
    shop.put(KEY, OLD).await;
    let watch = json!({"create_request": range(json!({"start_revision": start.to_string()}))}).to_string();
    let mut lines = Lines { response: shop.open(Method::POST, "/v3/watch", &[], watch).await, unread: Vec::new() };
    assert_eq!(lines.next().await["result"]["created"], true);
    let events = lines.next().await["result"]["events"].clone();
    assert_eq!((&events[0]["kv"]["value"], events.get(1)), (&json!(b64("kiosk")), None));
    let end = lines.next().await;
    assert!(end["result"]["cancel_reason"].as_str().unwrap().contains(KEY), "{end}");
}

#[tokio::test]
async fn watches_mask_by_the_rules_and_rights_of_each_moment() {
    let shop = Shop::start(&[]).await;
    let mut past = shop.watch("after=3&prev").await;
    let rotated = past.next().await;
    assert_masked(&rotated);
    assert_masked(&rotated["previous"]);
    assert_masked(&shop.watch("initial&values=false").await.next().await);
    assert_masked(&shop.get("/v1/watch?prefix=shop/&after=3&wait=1s").await.1["events"][0]);

    let mut opened_masked = shop.watch("initial&prev").await;
    assert_masked(&opened_masked.next().await);
    assert_eq!(opened_masked.next().await["value"], "corner");
    shop.put("_tenure/secrets/shop/name", "").await;
    shop.put("shop/name", "kiosk").await;
    let marked = opened_masked.next().await;
    assert_masked(&marked);
    assert_masked(&marked["previous"]);

    shop.set_rules(json!([{"actions": ["read"], "prefix": "shop/"}])).await;
    let mut opened_full = shop.watch("prev").await;
    shop.put(KEY, OLD).await;
    assert_eq!(opened_full.next().await["value"], OLD);
    assert_masked(&opened_masked.next().await);
    shop.allow_writes().await;
    shop.as_root("DELETE", &format!("/v1/kv/{KEY}"), "").await;
    assert_masked(&opened_full.next().await["previous"]);
}

#[tokio::test]
async fn catalog_and_lease_list_only_the_names_of_secrets() {
    let shop = Shop::start(&[]).await;
    shop.set_rules(json!([{"actions": ["read-masked"], "all": true}])).await;
    shop.put("_tenure/secrets/services/db/a", "").await;
    let lease = shop.as_root("PUT", "/v1/kv/services/db/a?ttl=1h", &format!("{SECRET}:1")).await["lease"].clone();
    shop.put("services/db/b", "plain:1").await;
    let (_, instances) = shop.get("/v1/services/db?absent").await;
    assert_eq!((instances["items"][0].get("address"), &instances["items"][1]["address"]), (None, &json!("plain:1")));
    let (_, described) = shop.get(&format!("/v1/leases/{}?keys", lease.as_str().unwrap())).await;
    assert!(described.to_string().contains("services/db/a"), "{described}");
    assert_eq!(shop.get("/v1/ttl/services/db/a").await.0, 200);
}

#[tokio::test]
async fn write_under_a_schema_is_judged_without_showing_secrets() {
    let shop = Shop::start(&[]).await;
    shop.allow_writes().await;
    let password = |rule: Value| json!({"properties": {"db": {"properties": {"password": rule}}}});
    let set_schema = async |schema: Value| shop.put("_tenure/schemas/shop/", &schema.to_string()).await;
    set_schema(json!({"allOf": [password(json!({"type": "string"})), {"properties": {"name": {"maxLength": 6}}}]}))
        .await;
    assert_eq!(shop.write("/v1/kv/shop/name", "kiosk").await.0, 200);
    let (status, refused) = shop.write("/v1/kv/shop/name", "supermarket").await;
    assert!(status == 422 && refused.to_string().contains("supermarket"), "{refused}");

    // A write that makes the real secret invalid is refused. Its dry run cannot know.
    let strict = json!({"if": {"required": ["strict"]}, "then": password(json!({"minLength": 99}))});
    set_schema(strict).await;
    assert_eq!(shop.write("/v1/kv/shop/strict?dry_run", "1").await.0, 200);
    assert_refused(&shop.write("/v1/kv/shop/strict", "1").await);
    for guess in [SECRET, WRONG] {
        set_schema(json!({"if": password(json!({"const": guess})), "then": {"not": {"required": ["x"]}}})).await;
        assert_refused(&shop.write("/v1/kv/shop/x?dry_run", "1").await);
        assert_refused(&shop.write("/v1/kv/shop/x", "1").await);
    }
}

#[tokio::test]
async fn plan_never_tells_whether_a_guess_is_right() {
    let shop = Shop::start(&[]).await;
    let name = json!({"key": "shop/name", "value": "corner"});
    let with_item = |guess: &str| json!({"prefix": "shop/", "items": [{"key": KEY, "value": guess}, name]});
    let (_, plan) = shop.guess("/v1/apply?plan_only", with_item).await;
    assert_eq!((&plan["unchanged"], &plan["items"][0]["compared"]), (&json!(1), &json!(false)), "{plan}");
    assert_masked(&plan["items"][0]["before"]);
    assert_masked(&plan["items"][0]["after"]);

    let password = |rule: Value| json!({"properties": {"db": {"properties": {"password": rule}}}});
    let fails = json!({"required": ["missing"]});
    let schemas: [(u16, BuildSchema<'_>); 7] = [
        (200, &|guess| password(json!({"const": guess}))),
        (200, &|guess| password(json!({"type": "object", "not": {"const": guess}}))),
        (200, &|guess| json!({"oneOf": [fails, password(json!({"const": guess}))]})),
        (422, &|guess| json!({"allOf": [fails, password(json!({"pattern": guess}))]})),
        (403, &|guess| json!({"const": {"db": {"password": guess}, "name": "corner"}})),
        (403, &|guess| json!({"not": password(json!({"const": guess}))})),
        (403, &|guess| json!({"if": password(json!({"const": guess})), "then": fails})),
    ];
    for (status, build_schema) in schemas {
        let mut responses = Vec::new();
        for guess in [SECRET, WRONG] {
            let body = json!({"prefix": "shop/", "items": [name], "schema": build_schema(guess).to_string()});
            let response = shop.open(Method::POST, "/v1/apply?plan_only", &[], body.to_string()).await;
            assert_eq!(response.status(), status, "{body}");
            // A plan has its own schema, and with it the guess.
            let text = response.text().await.unwrap().replace(guess, "GUESS");
            let mut plan: Value = serde_json::from_str(&text).unwrap();
            plan.as_object_mut().unwrap().remove("request_id");
            responses.push(plan);
        }
        assert_eq!(responses[0], responses[1]);
    }

    shop.allow_writes().await;
    assert_eq!(shop.guess("/v1/apply?dry_run", with_item).await.1["written"], 1);
    assert_eq!(shop.post("/v1/apply", with_item(SECRET)).await.1["written"], 1);
}

#[tokio::test]
async fn revert_and_undo_neither_show_nor_bring_back_a_secret() {
    let shop = Shop::start(&[]).await;
    shop.allow_writes().await;
    for (target, body) in [("/v1/revert", json!({"prefix": "shop/", "to": 3})), ("/v1/undo", json!({"revision": 4}))] {
        for query in
            ["?dry_run&include_secrets=false", "?dry_run&include_secrets", "?include_secrets", "?include_secrets=false"]
        {
            let response = shop.post(&format!("{target}{query}"), body.clone()).await;
            match query.ends_with("include_secrets") {
                true => assert_refused(&response),
                false => assert_eq!(response.1["skipped_secrets"], json!([KEY]), "{response:?}"),
            }
        }
    }
    assert_eq!(shop.get("/v1/kv/shop/name").await.0, 404);
    assert_eq!(shop.as_root("GET", &format!("/v1/kv/{KEY}"), "").await, SECRET);
    let (_, plan) = shop.post("/v1/revert?dry_run", json!({"key": KEY, "to": 2})).await;
    assert_masked(&plan["items"][0]["before"]);
}

#[tokio::test]
async fn masked_entry_is_not_audited_as_the_read_of_a_secret() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("audit.log");
    let shop = Shop::start(&["--audit-log", file.to_str().unwrap()]).await;
    for target in
        ["kv?prefix=shop/", "log?prefix=shop/", "diff?prefix=shop/&from=3", "watch?prefix=shop/&after=3&wait=1s"]
    {
        assert_eq!(shop.get(&format!("/v1/{target}")).await.0, 200);
    }
    assert_eq!(shop.post("/v1/txn", json!({"then": [{"get": {"key": KEY}}]})).await.0, 200);
    let apply = json!({"prefix": "shop/", "items": [{"key": KEY, "value": WRONG}]});
    assert_eq!(shop.post("/v1/apply?plan_only", apply).await.0, 200);
    shop.as_root("GET", &format!("/v1/kv/{KEY}"), "").await;
    let list_readers = || -> Vec<Value> {
        let log = std::fs::read_to_string(&file).unwrap();
        let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        lines.filter(|line| line.get("secrets").is_some()).map(|line| line["user"].clone()).collect()
    };
    eventually("root's read is logged", TIMEOUT, async || list_readers().contains(&json!("root"))).await;
    assert_eq!(list_readers(), ["root"]);
}

#[tokio::test]
async fn guest_has_the_right_in_a_namespace() {
    let shop = Shop::start(&[]).await;
    let rules = json!({"rules": [{"actions": ["read-masked"], "prefix": "shop/"}]}).to_string();
    shop.as_root("POST", "/v1/namespaces", r#"{"name":"prod"}"#).await;
    for (target, body) in [
        ("/v1/roles/plan?ns=prod", rules.as_str()),
        ("/v1/guests/ci?ns=prod", r#"{"roles":["plan"]}"#),
        ("/v1/kv/_tenure/secrets/shop/db/password?ns=prod", ""),
        ("/v1/kv/shop/db/password?ns=prod", SECRET),
    ] {
        shop.as_root("PUT", target, body).await;
    }
    assert_masked(&shop.get("/v1/kv?prefix=shop/&ns=prod").await.1["items"][0]);
}

#[tokio::test]
async fn writer_cannot_compare_a_stored_guess_with_the_former_value() {
    let shop = Shop::start(&[]).await;
    shop.allow_writes().await;
    let before = shop.put(KEY, SECRET).await;
    let guessed = shop.write(&format!("/v1/kv/{KEY}"), SECRET).await.1["revision"].clone();
    assert_eq!(shop.get(&format!("/v1/diff?prefix=shop/&from={before}")).await.1["items"][0]["change"], "changed");
    let (revert, undo) = (json!({"prefix": "shop/", "to": before}), json!({"revision": guessed}));
    for (target, body, expected) in [("revert", revert, 400), ("undo", undo, 403)] {
        let (status, refusal) = shop.post(&format!("/v1/{target}?dry_run"), body.clone()).await;
        assert!(status == expected && refusal.to_string().contains(KEY), "only that secret differs: {refusal}");
        let plan = shop.post(&format!("/v1/{target}?dry_run&include_secrets=false"), body).await.1;
        assert_eq!(plan["skipped_secrets"], json!([KEY]));
    }
}

#[tokio::test]
async fn masked_value_does_not_make_its_neighbours_unknown() {
    let shop = Shop::start(&[]).await;
    let known = json!({"properties": {"name": true, "db": {"properties": {"password": {"type": "string"}}}}});
    let schema = json!({"allOf": [known], "unevaluatedProperties": false}).to_string();
    let apply = json!({"prefix": "shop/", "schema": schema, "items": [{"key": "shop/name", "value": "new"}]});
    let (status, plan) = shop.post("/v1/apply?plan_only", apply).await;
    assert_eq!(status, 200, "{plan}");
}

#[tokio::test]
async fn writer_cannot_carry_a_secret_past_the_end_of_its_mark() {
    let shop = Shop::start(&[]).await;
    shop.allow_writes().await;
    let touch = json!({"key": b64(KEY), "ignore_value": true});
    assert_eq!(shop.post("/v3/kv/put", touch.clone()).await.0, 200);
    shop.as_root("DELETE", &format!("/v1/kv/_tenure/secrets/{KEY}"), "").await;
    assert_eq!(shop.post("/v3/kv/put", touch).await.0, 403);
    let headers = [("content-type", "application/merge-patch+json")];
    assert_refused(&shop.send_with(Method::PATCH, &format!("/v1/kv/{KEY}"), &headers, "{}".to_owned()).await);
    assert_masked(&shop.get("/v1/kv?prefix=shop/").await.1["items"][0]);
}

#[tokio::test]
async fn writer_cannot_tell_a_right_guess_by_the_violation_that_may_stay() {
    let shop = Shop::start(&[]).await;
    shop.allow_writes().await;
    let long_password = json!({"properties": {"db": {"properties": {"password": {"minLength": 99}}}}});
    shop.put("shop/relaxed", "1").await;
    shop.put("_tenure/schemas/shop/", &json!({"if": {"required": ["relaxed"]}, "else": long_password}).to_string())
        .await;
    shop.put("shop/relaxed?ttl=1s", "1").await;
    eventually("the key expires", TIMEOUT, async || shop.get("/v1/kv/shop/relaxed").await.0 == 404).await;

    let write = |guess: &str| json!({"then": [{"put": {"key": KEY, "value": guess}}]});
    for target in ["/v1/txn?dry_run", "/v1/txn"] {
        assert_eq!(shop.guess(target, write).await.0, 422, "{target}");
    }
    // Whoever may read the value may write it again.
    shop.put(KEY, SECRET).await;
}

#[tokio::test]
async fn masked_reads_that_outgrow_their_estimate_still_return_their_values() {
    let shop = Shop::start(&[]).await;
    shop.allow_writes().await;
    let escaped = "\u{1}".repeat(20_000);
    shop.put("shop/logo", &escaped).await;
    let reads = json!([{"get": {"key": "shop/logo"}}, {"get": {"key": KEY}}]);
    let swap = json!({"if": [{"key": KEY, "revision": 1}], "then": [{"delete": {"key": KEY}}], "else": reads});
    let (_, reply) = shop.send_with(Method::POST, "/v1/txn", &[("idempotency-key", "once")], swap.to_string()).await;
    assert_eq!(reply["results"][0]["get"]["value"], escaped);
    assert_masked(&reply["results"][1]["get"]);
}
