//! No route ignores a condition: it checks those that the contract lists for it, and refuses all others.

use crate::auth::matrix::sample_rest_request;
use crate::support::contract::CONTRACT;
use crate::support::rest_client::start_node;

#[tokio::test(flavor = "multi_thread")]
async fn every_route_refuses_the_conditions_that_it_does_not_list() {
    let (_node, api) = start_node().await;
    let conditions = [
        ("If-Match", "\"1\""),
        ("If-Match", "*"),
        ("If-None-Match", "\"1\""),
        ("If-None-Match", "*"),
        ("If-Unmodified-Since", "Sat, 01 Jan 2000 00:00:00 GMT"),
        ("Tenure-Fence", "deploy=1"),
    ];
    let (mut ignored, revision) = (Vec::new(), api.read_revision().await);
    for route in tenure_api::ROUTES {
        let (target, body) = sample_rest_request(route.operation_id);
        let listed = &CONTRACT.operation_by_id(route.operation_id).parameters;
        for (name, value) in conditions.iter().filter(|(name, _)| listed.iter().all(|one| one["name"] != *name)) {
            let header = name.to_lowercase().leak();
            let response = api.with_header(header, value).request(route.method, target, body).await;
            let names_it = format!(r#""parameter":"{header}""#);
            if response.status() != 400 || route.method != "HEAD" && !response.text().await.unwrap().contains(&names_it)
            {
                ignored.push(format!("{} with {name}: {value}", route.operation_id));
            }
        }
    }
    assert!(ignored.is_empty(), "{ignored:#?}");
    assert_eq!(api.read_revision().await, revision);
    api.with_header("if-none-match", "W/\"made-by-a-proxy\"").get("/v1/services").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_checks_the_etags_that_it_lists() {
    let (_node, api) = start_node().await;
    let key = api.expect_status(201, "PUT /v1/kv/k", "{}").await["revision"].clone();
    let instance = api.expect_status(201, "PUT /v1/services/web/1?ttl=1h", "h:1").await["revision"].clone();
    let maintenance = api.expect_status(200, "PUT /v1/services/web/2/maintenance", "").await["revision"].clone();
    let token = api.expect_status(200, "POST /v1/elections/e?ttl=1h", "").await["token"].clone();
    let last_revision = api.read_revision().await;
    for operation in &CONTRACT.operations {
        let is_listed = |name: &str| operation.parameters.iter().any(|one| one["name"] == name);
        let (target, body, revision) = match (&*operation.path, &*operation.method) {
            _ if !is_listed("If-Match") && !is_listed("If-None-Match") => continue,
            ("/v1/kv/{key}", "GET" | "HEAD" | "DELETE") => ("/v1/kv/k", "", &key),
            ("/v1/kv/{key}", _) => ("/v1/kv/k", "{}", &key),
            ("/v1/services/{name}/{instance}", "PUT") => ("/v1/services/web/1?ttl=1h", "h:1", &instance),
            ("/v1/services/{name}/{instance}", _) => ("/v1/services/web/1", "", &instance),
            ("/v1/services/{name}/{instance}/maintenance", _) => ("/v1/services/web/2/maintenance", "", &maintenance),
            ("/v1/elections/{name}", _) => ("/v1/elections/e", "", &token),
            other => panic!("add a request for {other:?}"),
        };
        let typed = api.with_header("content-type", "application/merge-patch+json");
        let api = if operation.method == "PATCH" { &typed } else { &api };
        let send = async |name, tag: &str| api.with_header(name, tag).request(&operation.method, target, body).await;
        if is_listed("If-Match") {
            assert_eq!(send("if-match", "\"1\"").await.status(), 412, "{}", operation.id);
        }
        let expected = if matches!(&*operation.method, "GET" | "HEAD") { 304 } else { 412 };
        assert_eq!(send("if-none-match", &format!("\"{revision}\"")).await.status(), expected, "{}", operation.id);
    }
    assert_eq!(api.read_revision().await, last_revision);
}
