//! The group operations. They run last, because a group takes the namespaces that are created after it.

use super::{ContractChecker, JSON, NO_HEADERS};
use serde_json::json;

const ON_N1: &str = r#"{"members":["n1"]}"#;
const ON_UNKNOWN_MEMBER: &str = r#"{"members":["n9"]}"#;

pub(super) async fn check_all_operations(run: &mut ContractChecker) {
    check_adding(run).await;
    check_namespaces(run).await;
    check_moving(run).await;
    check_changing(run).await;
    check_autopilot(run).await;
}

async fn check_adding(run: &mut ContractChecker) {
    for body in ["{}", r#"{"members":[]}"#, r#"{"members":["n1","n1","n1"]}"#, r#"{"members":["n1"],"wait":"601s"}"#] {
        run.call_and_check("groupAdd", "/v1/groups", JSON, body, 400).await;
    }
    run.call_and_check("groupAdd", "/v1/groups", JSON, ON_UNKNOWN_MEMBER, 404).await;
    let added = run.call_and_check("groupAdd", "/v1/groups", JSON, r#"{"members":["n1"],"wait":60}"#, 201).await;
    assert_eq!((added.header("location"), &added.json()["state"]), (Some("/v1/groups/1"), &json!("ready")));
    let listed = run.call_and_check("groupList", "/v1/groups", NO_HEADERS, "", 200).await.json();
    assert_eq!([&listed["groups"][0]["id"], &listed["groups"][1]["id"]], [0, 1]);
    run.call_and_check("groupGet", "/v1/groups/1", NO_HEADERS, "", 200).await;
    run.call_and_check("groupGet", "/v1/groups/9", NO_HEADERS, "", 404).await;
    run.call_and_check("groupGet", "/v1/groups/one", NO_HEADERS, "", 400).await;
}

async fn check_namespaces(run: &mut ContractChecker) {
    run.call_and_check("namespaceAdd", "/v1/namespaces", JSON, r#"{"name":"far","group":9}"#, 400).await;
    let added = run.call_and_check("namespaceAdd", "/v1/namespaces", JSON, r#"{"name":"far","group":1}"#, 201).await;
    assert_eq!([&added.json()["group"], &added.json()["members"][0]["name"]], [&json!(1), &json!("n1")]);
    run.call_and_check("namespacePatch", "/v1/namespaces/far", JSON, r#"{"group":0}"#, 400).await;
    run.call_and_check("namespaceGet", "/v1/namespaces/far", NO_HEADERS, "", 200).await;
    run.call_and_check("namespaceList", "/v1/namespaces", NO_HEADERS, "", 200).await;
}

async fn check_moving(run: &mut ContractChecker) {
    let target = "/v1/namespaces/far/move";
    for body in ["{}", r#"{"group":-1}"#, r#"{"group":9}"#, r#"{"group":0,"max_pause":0}"#, r#"{"group":0,"wait":1}"#] {
        run.call_and_check("namespaceMove", target, JSON, body, 400).await;
    }
    run.call_and_check("namespaceMove", "/v1/namespaces/far/move?dry_run", JSON, r#"{"group":0}"#, 400).await;
    run.call_and_check("namespaceMove", "/v1/namespaces/default/move", JSON, r#"{"group":1}"#, 400).await;
    run.call_and_check("namespaceMove", "/v1/namespaces/nowhere/move", JSON, r#"{"group":1}"#, 404).await;
    for group in [0, 0, 1] {
        let moved = run.call_and_check("namespaceMove", target, JSON, &json!({"group": group}).to_string(), 200).await;
        assert_eq!(moved.json()["group"], group);
    }
}

async fn check_changing(run: &mut ContractChecker) {
    run.call_and_check("groupPatch", "/v1/groups/1", JSON, ON_N1, 200).await;
    run.call_and_check("groupPatch", "/v1/groups/0", JSON, ON_N1, 400).await;
    run.call_and_check("groupPatch", "/v1/groups/9", JSON, ON_N1, 404).await;
    run.call_and_check("groupPatch", "/v1/groups/1", JSON, ON_UNKNOWN_MEMBER, 404).await;
    run.call_and_check("groupLeaderMove", "/v1/groups/1/leader?to=n1", NO_HEADERS, "", 200).await;
    run.call_and_check("groupLeaderMove", "/v1/groups/0/leader", JSON, r#"{"to":"n1"}"#, 200).await;
    run.call_and_check("groupLeaderMove", "/v1/groups/9/leader", NO_HEADERS, "", 404).await;
    run.call_and_check("groupLeaderMove", "/v1/groups/1/leader?to=n9", NO_HEADERS, "", 404).await;

    // This member never starts, so a group on it never forms.
    let absent = r#"{"name":"n6","peer_url":"http://127.0.0.1:9"}"#;
    run.call_and_check("memberAdd", "/v1/cluster/members", JSON, absent, 201).await;
    run.call_and_check("groupLeaderMove", "/v1/groups/1/leader?to=n6", NO_HEADERS, "", 409).await;
    let forming = run.call_and_check("groupAdd", "/v1/groups", JSON, r#"{"members":["n6"],"wait":"0s"}"#, 201).await;
    assert_eq!(forming.json()["state"], "forming");
    let refused = run.call_and_check("memberRemove", "/v1/cluster/members/n6", NO_HEADERS, "", 409).await;
    assert_eq!(refused.error_code().as_deref(), Some("member-holds-replica"));
    for (group, status) in [(0, 400), (1, 400), (2, 200), (2, 404)] {
        run.call_and_check("groupDelete", &format!("/v1/groups/{group}"), NO_HEADERS, "", status).await;
    }
}

async fn check_autopilot(run: &mut ContractChecker) {
    let (target, drain) = ("/v1/autopilot", "/v1/cluster/members/n6/drain");
    assert_eq!(run.call_and_check("autopilotGet", target, NO_HEADERS, "", 200).await.json()["state"], "off");
    run.call_and_check("memberDrain", drain, NO_HEADERS, "", 409).await;
    for body in [r#"{"state":"paused"}"#, r#"{"state":"up"}"#, r#"{"voters":4}"#, r#"{"groups":-1}"#, r#"{"zone":"a"}"#]
    {
        run.call_and_check("autopilotPatch", target, JSON, body, 400).await;
    }
    run.call_and_check("autopilotPatch", target, JSON, r#"{"state":"on","groups":0,"dead_after":"1h"}"#, 200).await;
    let drained = run.call_and_check("memberDrain", drain, JSON, r#"{"force":true}"#, 200).await.json();
    assert!(drained["members"].as_array().unwrap().iter().any(|member| member["drain"] == "drained"), "{drained}");
    run.call_and_check("memberDrainCancel", drain, NO_HEADERS, "", 200).await;
    for operation in ["memberDrain", "memberDrainCancel"] {
        run.call_and_check(operation, "/v1/cluster/members/n9/drain", NO_HEADERS, "", 404).await;
    }
}
