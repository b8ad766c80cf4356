//! Plans leave secrets alone, and a write that says that its value is secret marks the key at the same revision.

use crate::support::rest_client::{Api, start_node};
use serde_json::{Value, json};

async fn post(api: &Api, status: u16, target: &str, body: Value) -> Value {
    api.expect_status(status, &format!("POST /v1/{target}"), &body.to_string()).await
}

async fn is_marked(api: &Api, key: &str) -> bool {
    api.get(&format!("/v1/schemas?key={key}")).await["marked"] == true
}

fn secret(key: &str, value: &str) -> Value {
    json!({"key": key, "value": value, "secret": true})
}

#[tokio::test(flavor = "multi_thread")]
async fn secret_is_marked_with_its_write_or_not_at_all() {
    let (_node, api) = start_node().await;
    api.expect_status(201, "PUT /v1/kv/_tenure/schemas/p/", r#"{"additionalProperties":{"type":"integer"}}"#).await;
    let write = async |way: &str, value: &str| {
        let item = secret(&format!("p/{way}"), value);
        let body = match way {
            "apply" => json!({"all": true, "keep_extra": true, "items": [item]}),
            "txn" => json!({"if": [{"key": "none", "exists": true}], "else": [{"put": item}]}),
            _ => item,
        };
        api.send(&format!("POST /v1/{way}"), &body.to_string()).await
    };
    for way in ["apply", "txn", "import"] {
        let (status, refusal) = write(way, "canary").await;
        assert!(status == 422 && !refusal.to_string().contains("canary"), "{refusal}");
        assert!(!is_marked(&api, &format!("p/{way}")).await);
        let (status, done) = write(way, "1").await;
        assert_eq!(status, 200, "{done}");
        let mark = api.get(&format!("/v1/kv?prefix=_tenure/secrets/p/{way}")).await;
        assert_eq!(mark["items"][0]["mod_revision"], done["revision"]);
        assert!(done["results"].as_array().is_none_or(|results| results.len() == 1), "{done}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn export_of_more_secrets_than_patterns_is_imported_with_its_marks() {
    let (_node, api) = start_node().await;
    api.expect_status(201, "PUT /v1/kv/_tenure/secrets/a/*", "").await;
    let items: Vec<_> = (0..400).map(|at| secret(&format!("a/{at}"), "canary")).collect();
    let applied = post(&api, 200, "apply", json!({"prefix": "a/", "items": items})).await;
    assert_eq!(applied["written"], 400, "the pattern covers them");
    let export = api.with_header("accept", "application/x-ndjson").open("GET /v1/kv?prefix=a/", "").await;
    let lines = export.text().await.unwrap() + r#"{"key":"masked","secret":true}"#;
    let done = api.expect_status(200, "POST /v1/import?prefix=b/&on_conflict=skip", &lines).await;
    assert_eq!((&done["imported"], &done["skipped"]), (&json!(400), &json!(1)));
    assert_eq!(done["skipped_secrets"], json!(["b/masked"]));
    let copies = api.with_header("tenure-secrets", "mask").get("/v1/kv?prefix=b/").await;
    assert!(copies["items"].as_array().unwrap().len() == 400 && !copies.to_string().contains("canary"));
    api.expect_status(201, "PUT /v1/kv/_tenure/secrets/c/*", "").await;

    api.put("plain", "stays").await;
    assert_eq!(post(&api, 200, "import?on_conflict=skip", secret("plain", "canary")).await["skipped"], 1);
    assert!(!is_marked(&api, "plain").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn plans_skip_a_secret_unless_it_is_asked_for() {
    let (_node, api) = start_node().await;
    let write = async |value: &str| {
        let items = json!([secret("p/pw", value), {"key": "p/host", "value": value}]);
        post(&api, 200, "apply", json!({"prefix": "p/", "items": items})).await["revision"].clone()
    };
    let leaked = write("leaked").await;
    for (way, more, expected) in [
        ("apply", json!({"prefix": "p/", "allow_empty": true}), None),
        ("revert", json!({"prefix": "p/", "to": leaked}), Some("leaked")),
        ("undo", json!({"prefix": "p/"}), Some("leaked")),
    ] {
        for includes_secrets in [false, true] {
            write("leaked").await;
            write("rotated").await;
            let mut body = more.clone();
            body["include_secrets"] = includes_secrets.into();
            let done = post(&api, 200, way, body).await;
            assert_eq!(done["skipped_secrets"], if includes_secrets { Value::Null } else { json!(["p/pw"]) }, "{way}");
            assert_eq!(api.read_key("p/host").await.as_deref(), expected);
            assert_eq!(
                api.read_key("p/pw").await.as_deref(),
                if includes_secrets { expected } else { Some("rotated") }
            );
        }
    }

    write("rotated").await;
    assert_eq!(post(&api, 400, "revert", json!({"prefix": "p/", "to": leaked})).await["parameter"], "include_secrets");
    post(&api, 200, "undo", json!({"prefix": "p/"})).await;
    assert_eq!(api.read_key("p/pw").await.as_deref(), Some("leaked"));

    write("rotated").await;
    api.expect_status(200, "DELETE /v1/kv/_tenure/secrets/p/pw", "").await;
    post(&api, 200, "revert", json!({"key": "p/pw", "to": leaked})).await;
    assert_eq!(api.read_key("p/pw").await.as_deref(), Some("leaked"));
    assert!(is_marked(&api, "p/pw").await, "the value has brought its mark back");
}

#[tokio::test(flavor = "multi_thread")]
async fn undo_leaves_no_secret_without_a_mark() {
    let (_node, api) = start_node().await;
    let schema = r#"{"properties":{"hidden":{"writeOnly":true}}}"#;
    let apply = json!({"prefix": "p/", "schema": schema, "items": [secret("p/pw", "1")]});
    let applied = post(&api, 200, "apply", apply).await;
    api.put("p/hidden", "later").await;
    let done = post(&api, 200, "undo", json!({"revision": applied["revision"], "include_secrets": false})).await;
    assert_eq!(done["skipped_secrets"], json!(["p/pw"]));
    assert_eq!(api.read_key("_tenure/schemas/p/").await, None);
    assert!(is_marked(&api, "p/pw").await && is_marked(&api, "p/hidden").await);

    let marked = api.expect_status(201, "PUT /v1/kv/_tenure/secrets/typo", "").await;
    post(&api, 200, "undo", json!({"revision": marked["revision"]})).await;
    assert!(!is_marked(&api, "typo").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn secret_outlasts_the_schema_that_an_apply_replaces() {
    let (_node, api) = start_node().await;
    let schema = r#"{"properties":{"pw":{"writeOnly":true}}}"#;
    post(&api, 200, "apply", json!({"prefix": "p/", "schema": schema, "items": [secret("p/pw", "1")]})).await;
    post(&api, 200, "apply", json!({"prefix": "p/", "schema": "{}", "items": [{"key": "p/a", "value": "1"}]})).await;
    assert!(is_marked(&api, "p/pw").await && !is_marked(&api, "p/a").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn item_without_a_value_changes_nothing() {
    let (_node, api) = start_node().await;
    api.put("p/twin", "permanent").await;
    let done = post(&api, 200, "apply", json!({"prefix": "p/", "items": [{"key": "p/twin", "expires": true}]})).await;
    assert_eq!((&done["deleted"], &done["blocked_keys"]), (&json!(0), &json!(["p/twin"])));

    let schema = r#"{"required":["pw"],"properties":{"pw":{"minLength":8}}}"#;
    let masked = json!({"prefix": "p/", "schema": schema, "items": [{"key": "p/pw", "secret": true}]});
    let plan = post(&api, 200, "apply?dry_run", masked.clone()).await;
    let item = plan["items"].as_array().unwrap().iter().find(|item| item["key"] == "p/pw").unwrap();
    assert_eq!((&item["compared"], &item["after"]), (&json!(false), &json!({"secret": true})));
    assert!(post(&api, 400, "apply", masked).await["detail"].as_str().unwrap().contains("p/pw"));
    assert_eq!(api.read_key("p/twin").await.as_deref(), Some("permanent"));
}
