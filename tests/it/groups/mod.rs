//! Several Raft groups on real processes. This file has the setup that the tests share.
//!
//! - A member that holds nothing relays every operation (`operations`), bodies and streams (`relay`), gRPC (`grpc`),
//!   holds (`holds`) and the caller's identity (`auth`). A revoked token's requests end there too (`revocation`).
//! - The cluster's users have roles in a namespace, wherever it is: `guests`.
//! - Two groups on six members, through failures and changes: `six_members`.
//! - A namespace moves to another group: `moves`. Holds, waits and imports go on there: `long_requests`.
//! - Backups, restores and recovery, probes and metrics: `backups`.
//! - `compact --erase`, with and without groups: `erasure`.
//! - A group's only replica, or group 0, is gone: `outages`.
//! - The cluster looks after itself: `autopilot`.

mod auth;
mod autopilot;
mod backups;
mod doctor;
mod erasure;
mod etcd_streams;
mod grpc;
mod guests;
mod holds;
mod long_requests;
mod moves;
mod operations;
mod outages;
mod relay;
mod revocation;
mod six_members;

use crate::support::eventually;
use crate::support::members::Cluster;
use crate::support::rest_client::{Api, TIMEOUT};
use reqwest::Response;
use serde_json::{Value, json};

/// The positions of the two members of a `RelayPair`.
const RELAY: usize = 0;
const HOLDER: usize = 1;
const HOLDER_NAME: &str = "n2";

/// Two members. `n1` is the only voter of group 0 and holds nothing else. `n2` is the only member of group 1, which has
/// the namespace `team`. Each group has one voter, so a busy machine cannot cause an election.
pub(crate) struct RelayPair {
    pub(crate) cluster: Cluster,
    relay: Api,
    holder: Api,
}

impl RelayPair {
    pub(crate) async fn start(arguments: &[&str], relay_arguments: &[&str]) -> Self {
        let cluster = start_two_members(arguments, relay_arguments).await;
        let [relay, holder] = [RELAY, HOLDER].map(|member| Api::new(&cluster.client_address(member)));
        assert_eq!(add_group(&relay, &[HOLDER_NAME]).await, 1);
        create_namespace(&relay, "team", Some(1)).await;
        Self { cluster, relay, holder }
    }

    /// Returns the URLs of the relay and of the holder.
    pub(crate) fn client_urls(&self) -> [String; 2] {
        [RELAY, HOLDER].map(|member| format!("http://{}", self.cluster.client_address(member)))
    }

    /// Returns the holder's id as etcd's API reports it.
    async fn read_holder_id(&self) -> u64 {
        u64::from_str_radix(self.holder.get("/v1/status").await["id"].as_str().unwrap(), 16).unwrap()
    }
}

/// Starts `n1` and lets `n2` join it. Both get `arguments`, and only `n1` gets `first_arguments`.
pub(crate) async fn start_two_members(arguments: &[&str], first_arguments: &[&str]) -> Cluster {
    let mut cluster = Cluster::start(1, &[arguments, first_arguments].concat()).await;
    cluster.set_common_arguments(arguments);
    cluster.join_new_member().await;
    cluster
}

/// Repeats a request while it fails for a reason that passes, such as an election. An earlier attempt may have been
/// applied.
async fn send_with_retries(api: &Api, request: &str, body: &str) -> (u16, Value) {
    let mut answer = (0, Value::Null);
    eventually(request, 2 * TIMEOUT, async || {
        answer = api.send(request, body).await;
        let is_temporary = matches!(answer.0, 503 | 504) || answer.1["retryable"] == true;
        if is_temporary {
            println!("retrying {request}: {}", answer.1);
        }
        !is_temporary
    })
    .await;
    answer
}

async fn get_with_retries(api: &Api, target: &str) -> Value {
    let (status, answer) = send_with_retries(api, &format!("GET {target}"), "").await;
    assert_eq!(status, 200, "{target}: {answer}");
    answer
}

/// Adds a group, waits until it is ready, and returns its id.
pub(crate) async fn add_group(api: &Api, members: &[&str]) -> u64 {
    eventually("the feature level allows groups", TIMEOUT, async || {
        api.get("/v1/status").await["feature_level"].as_u64() >= Some(4)
    })
    .await;
    let body = json!({"members": members}).to_string();
    let (status, group) = send_with_retries(api, "POST /v1/groups?timeout=30s", &body).await;
    assert_eq!((status, &group["state"]), (201, &json!("ready")), "{group}");
    group["id"].as_u64().unwrap()
}

/// Creates a namespace, and returns its object.
pub(crate) async fn create_namespace(api: &Api, name: &str, group: Option<u64>) -> Value {
    let body = group.map_or_else(|| json!({"name": name}), |group| json!({"name": name, "group": group}));
    let (status, answer) = send_with_retries(api, "POST /v1/namespaces?timeout=30s", &body.to_string()).await;
    // A retry finds what an attempt with an unknown outcome created.
    assert!(matches!(status, 201 | 409), "{name}: {answer}");
    let namespace = if status == 201 { answer } else { get_with_retries(api, &format!("/v1/namespaces/{name}")).await };
    assert!(group.is_none_or(|group| namespace["group"] == group), "{namespace}");
    namespace
}

/// Returns a header of a response, or an empty string if it is missing.
fn read_header<'a>(response: &'a Response, name: &str) -> &'a str {
    response.headers().get(name).map_or("", |value| value.to_str().unwrap())
}

/// A streamed response with one JSON value per line. Dropping it closes the connection.
struct LineStream {
    response: Response,
    unread: Vec<u8>,
}

impl LineStream {
    async fn open(api: &Api, request: &str, body: &str) -> Self {
        let response = api.open(request, body).await;
        assert_eq!(response.status(), 200, "{request}");
        Self::new(response)
    }

    fn new(response: Response) -> Self {
        Self { response, unread: Vec::new() }
    }

    /// Returns the next line. Panics if the stream ends first.
    async fn next_line(&mut self) -> Value {
        loop {
            if let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') {
                return serde_json::from_slice(self.unread.drain(..=end).as_slice()).unwrap();
            }
            self.unread.extend(self.response.chunk().await.unwrap().expect("the stream continues"));
        }
    }

    /// Returns the next line of a watch that is not a bookmark.
    async fn next_event(&mut self) -> Value {
        loop {
            let line = self.next_line().await;
            if line["type"] != "bookmark" {
                return line;
            }
        }
    }
}
