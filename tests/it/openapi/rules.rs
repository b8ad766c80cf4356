//! Every write under a schema is refused if its result is invalid, and every response that can mask a secret does.

use super::{ContractChecker, JSON, NO_HEADERS};

pub(super) async fn check_schemas_and_secrets(run: &mut ContractChecker) {
    let schema = r#"{"required":["doc"],"additionalProperties":false,
        "properties":{"doc":{"writeOnly":true,"properties":{"a":{"enum":[1,2]}}}}}"#;
    let key = "/v1/kv/_tenure/schemas/ruled/";
    let broken = run.call_and_check("kvPut", "/v1/kv/ruled/doc", JSON, r#"{"a":0}"#, 201).await.json();
    run.call_and_check("kvPut", key, JSON, "{", 400).await;
    run.call_and_check("kvPut", key, JSON, schema, 422).await;
    let repair = run.call_and_check("kvPut", "/v1/kv/ruled/doc", JSON, r#"{"a":1}"#, 200).await.json();
    let undo = format!("/v1/undo?revision={}&include_secrets", repair["revision"]);
    let valid = run.call_and_check("kvPut", key, JSON, schema, 201).await.json();
    let (json, revert) =
        ("application/json", format!("/v1/revert?prefix=ruled/&to={}&include_secrets", broken["revision"]));
    let other = r#"{"prefix":"ruled/","items":[{"key":"ruled/other","value":""}]}"#;
    for (id, target, content_type, body) in [
        ("kvPut", "/v1/kv/ruled/doc?pretty", json, r#"{"a":"#),
        ("kvPut", "/v1/kv/ruled/doc?ttl=1h&renew", json, r#"{"a":3}"#),
        ("kvPatch", "/v1/kv/ruled/doc?pretty", "application/merge-patch+json", r#"{"a":3}"#),
        ("counterAdd", "/v1/counters/ruled/count?add=1", json, ""),
        (
            "txn",
            "/v1/txn?pretty",
            json,
            r#"{"then":[{"put":{"key":"free","value":""}},{"delete":{"key":"ruled/doc"}}]}"#,
        ),
        ("kvImport", "/v1/import?prefix=ruled/", "application/x-ndjson", r#"{"key":"imported","value":""}"#),
        ("apply", "/v1/apply?pretty", json, other),
        ("apply", "/v1/apply?plan_only", json, other),
        ("revert", &revert, json, ""),
        ("undo", &undo, json, ""),
        ("kvDelete", "/v1/kv/ruled/doc?prev", json, ""),
        ("kvDeleteRange", "/v1/kv?prefix=rule", json, ""),
    ] {
        for target in [target, &format!("{target}&dry_run")] {
            let refusal = run.call_and_check(id, target, &[("content-type", content_type)], body, 422).await.json();
            assert_eq!(refusal["violations"][0]["scope"], "ruled/", "{target}: {refusal}");
        }
    }
    run.call_and_check("schemaList", "/v1/schemas?check", NO_HEADERS, "", 200).await;
    run.call_and_check("schemaList", "/v1/schemas?key=ruled/doc/a", NO_HEADERS, "", 200).await;
    run.call_and_check("schemaList", &format!("/v1/schemas?key={}", "k".repeat(5_000)), NO_HEADERS, "", 414).await;

    run.call_and_check("kvPut", "/v1/kv/ruled/doc", JSON, r#"{"canary":2}"#, 200).await;
    let valid = &valid["revision"];
    for (id, target, body, status) in [
        ("kvGet", "/v1/kv/ruled/doc?format=json", "", 200),
        ("kvList", "/v1/kv?prefix=ruled/", "", 200),
        ("kvPut", "/v1/kv/ruled/doc?cas=0", "{}", 412),
        ("historyGet", "/v1/history/ruled/doc", "", 200),
        ("logGet", "/v1/log?prefix=ruled/", "", 200),
        ("diffGet", &format!("/v1/diff?prefix=ruled/&from={valid}"), "", 200),
        ("revert", &format!("/v1/revert?prefix=ruled/&to={valid}&dry_run&include_secrets"), "", 200),
        ("undo", "/v1/undo?prefix=ruled/&dry_run&include_secrets", "", 200),
        ("apply", "/v1/apply?dry_run", r#"{"prefix":"ruled/","items":[{"key":"ruled/doc","value":"canary"}]}"#, 200),
    ] {
        for (headers, expected) in [
            (NO_HEADERS, [true, false]),
            (&[("tenure-secrets", "mark")], [true, true]),
            (&[("tenure-secrets", "mask")], [false, true]),
        ] {
            let text = run.call_and_check(id, target, headers, body, status).await.json().to_string();
            assert_eq!(["canary", r#""secret":true"#].map(|part| text.contains(part)), expected, "{target}: {text}");
            assert!(!text.contains("size"), "{target}: {text}");
        }
    }
    run.call_and_check("kvList", "/v1/kv", &[("tenure-secrets", "hide")], "", 400).await;
    run.call_and_check("kvDelete", key, NO_HEADERS, "", 200).await;
    run.call_and_check("kvDelete", "/v1/kv/ruled/doc", NO_HEADERS, "", 200).await;
}
