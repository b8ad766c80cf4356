//! Every documented response for services.

use super::{ContractChecker, Headers, JSON, NO_HEADERS};

pub(super) async fn check_all_operations(run: &mut ContractChecker) {
    let (first, maintenance) = ("/v1/services/api/1?ttl=1h", "/v1/services/api/1/maintenance");
    let described = r#"{"address":"http://h","node":"n","meta":{"tags":["a"]}}"#;
    for status in [201, 200] {
        run.call_and_check("instanceRegister", first, JSON, described, status).await;
    }
    run.call_and_check("instanceRegister", first, NO_HEADERS, "other:1", 409).await;
    run.call_and_check("instanceRegister", "/v1/services/api/2?ttl=1h&dry_run", NO_HEADERS, "h:2", 200).await;
    run.call_and_check("instanceRegister", "/v1/services/api/2?ttl=1h", NO_HEADERS, "h:2", 201).await;
    let removed = run.call_and_check("maintenanceStart", maintenance, NO_HEADERS, "new disk", 200).await.json();
    let revert = format!("/v1/revert?key=services/api/1&leased&to={}", removed["revision"].as_i64().unwrap() - 1);
    run.call_and_check("revert", &revert, NO_HEADERS, "", 409).await;
    let apply = r#"{"prefix":"services/api/","items":[{"key":"services/api/1","value":"h:1"}]}"#;
    run.call_and_check("apply", "/v1/apply", JSON, apply, 409).await;
    run.call_and_check("kvPut", "/v1/kv/services/static/1", NO_HEADERS, "h:1", 201).await;
    run.call_and_check("instanceDeregister", "/v1/services/static/1", NO_HEADERS, "", 200).await;
    run.call_and_check("maintenanceStart", "/v1/services/static/1/maintenance", NO_HEADERS, "", 200).await;
    run.call_and_check("undo", "/v1/undo?prefix=services/static/", NO_HEADERS, "", 409).await;
    run.call_and_check("instanceRegister", first, JSON, described, 409).await;
    run.call_and_check("kvPut", "/v1/kv/services/api/1", NO_HEADERS, "h:1", 409).await;
    run.call_and_check("txn", "/v1/txn", JSON, r#"{"then":[{"put":{"key":"services/api/1","value":""}}]}"#, 409).await;
    let ndjson: Headers<'_> = &[("content-type", "application/x-ndjson")];
    run.call_and_check("kvImport", "/v1/import", ndjson, r#"{"key":"services/api/1","value":""}"#, 409).await;
    for (id, path) in [("serviceList", "/v1/services"), ("serviceGet", "/v1/services/api")] {
        for query in ["", "absent", "format=prometheus", "after=1&wait=1s&tag=a"] {
            run.call_and_check(id, &format!("{path}?{query}"), NO_HEADERS, "", 200).await;
        }
    }
    run.call_and_check("maintenanceEnd", maintenance, NO_HEADERS, "", 200).await;
    run.call_and_check("instanceDeregister", "/v1/services/api/2", NO_HEADERS, "", 200).await;

    run.call_and_check("kvPut", "/v1/kv/_tenure/schemas/services/strict/1", JSON, r#"{"type":"array"}"#, 201).await;
    run.call_and_check("instanceRegister", "/v1/services/strict/1?ttl=1h", NO_HEADERS, "h:1", 422).await;
    run.call_and_check("kvPut", "/v1/kv/_tenure/guards/services/api/", NO_HEADERS, "safe", 201).await;
    run.call_and_check("instanceRegister", first, NO_HEADERS, "h:1", 428).await;
    run.call_and_check("instanceDeregister", "/v1/services/api/1", NO_HEADERS, "", 428).await;
    run.call_and_check("maintenanceStart", maintenance, NO_HEADERS, "", 428).await;
    for rule in ["schemas/services/strict/1", "guards/services/api/"] {
        run.call_and_check("kvDelete", &format!("/v1/kv/_tenure/{rule}"), NO_HEADERS, "", 200).await;
    }
}

/// The history must have been compacted.
pub(super) async fn check_compacted_revision(run: &mut ContractChecker) {
    run.call_and_check("serviceList", "/v1/services?revision=1", NO_HEADERS, "", 410).await;
    run.call_and_check("serviceGet", "/v1/services/api?revision=1", NO_HEADERS, "", 410).await;
}
