//! Calls each of etcd's gRPC services through a relay, with streams in both directions.

use super::{RELAY, RelayPair, create_namespace};
use crate::support::eventually;
use crate::support::grpc::{
    EtcdClient, delete_op, error_code_and_message, etcd, prefix_range_request, prefix_watch_request, to_bytes,
    txn_if_mod_revision,
};
use crate::support::rest_client::TIMEOUT;
use tenure_commands::client::etcd::pb::{v3electionpb as election, v3lockpb as lock};
use tenure_model::limits::REQUEST_BYTES_MAX;
use tokio::sync::mpsc;
use tonic::Code;

/// An etcd client of the relay that names `team` by the host name.
struct RelayedClient<'a> {
    pair: &'a RelayPair,
    etcd: EtcdClient,
    holder_id: u64,
}

pub(super) async fn check_all_services(pair: &RelayPair) {
    let etcd = EtcdClient::connect_with_host(&pair.cluster.client_address(RELAY), "team.etcd.test:2379").await;
    let client = RelayedClient { pair, etcd, holder_id: pair.read_holder_id().await };
    client.check_kv().await;
    client.check_watch().await;
    client.check_lease().await;
    client.check_lock().await;
    client.check_election().await;
    client.check_auth().await;
    client.check_status_and_members().await;
    client.check_snapshot().await;
}

impl RelayedClient<'_> {
    #[track_caller]
    fn assert_served_by_holder(&self, header: Option<&etcd::ResponseHeader>) {
        assert_eq!(header.unwrap().member_id, self.holder_id);
    }

    async fn count_keys_on_holder(&self, prefix: &str) -> u64 {
        self.pair.holder.get(&format!("/v1/kv?ns=team&prefix={prefix}&count_only")).await["count"].as_u64().unwrap()
    }

    async fn check_kv(&self) {
        let value = "v".repeat(1 << 20);
        let revision = self.etcd.put("kv/a", &value).await;
        assert_eq!(self.count_keys_on_holder("kv/").await, 1);
        let range = self.etcd.range(prefix_range_request("kv/")).await.unwrap();
        self.assert_served_by_holder(range.header.as_ref());
        assert!(range.kvs[0].value == value, "the value differs");
        let txn = self.etcd.txn(txn_if_mod_revision("kv/a", revision, delete_op("kv/a"), None)).await.unwrap();
        assert!(txn.succeeded);
        assert_eq!(self.count_keys_on_holder("kv/").await, 0);
        self.etcd.compact(revision + 1).await.unwrap();
        let compacted = self.etcd.range(etcd::RangeRequest { revision, ..prefix_range_request("kv/") }).await;
        let expected = (Code::OutOfRange, "etcdserver: mvcc: required revision has been compacted".to_owned());
        assert_eq!(error_code_and_message(compacted), expected);
        let value = vec![b'v'; REQUEST_BYTES_MAX + 1].into();
        let oversized =
            self.etcd.kv().put(etcd::PutRequest { key: to_bytes("kv/a"), value, ..Default::default() }).await;
        let expected = (Code::InvalidArgument, "etcdserver: request is too large".to_owned());
        assert_eq!(error_code_and_message(oversized), expected);
    }

    /// The second watch is created after the first response, so both directions must stay open.
    async fn check_watch(&self) {
        let mut stream = self.etcd.open_watch().await;
        for key in ["watch/a", "watch/b"] {
            stream.create(prefix_watch_request(key, 0)).await;
            assert!(stream.next().await.unwrap().created);
            self.pair.holder.expect_status(201, &format!("PUT /v1/kv/{key}?ns=team"), "v").await;
            let response = stream.next().await.unwrap();
            self.assert_served_by_holder(response.header.as_ref());
            assert_eq!(response.events[0].kv.as_ref().unwrap().key, key);
        }
        let mut responses = stream.half_close();
        self.etcd.put("watch/a", "after the client's last request").await;
        assert_eq!(responses.message().await.unwrap().unwrap().events.len(), 1);
    }

    async fn check_lease(&self) {
        let id = self.etcd.grant_lease(600).await;
        let request = format!("GET /v1/leases/{id:016x}?ns=team");
        self.pair.holder.expect_status(200, &request, "").await;
        let (sender, mut receiver) = mpsc::channel(1);
        let requests = futures_util::stream::poll_fn(move |cx| receiver.poll_recv(cx));
        let mut responses = self.etcd.lease().lease_keep_alive(requests).await.unwrap().into_inner();
        let mut renew = async || {
            sender.send(etcd::LeaseKeepAliveRequest { id }).await.unwrap();
            let response = responses.message().await.unwrap().unwrap();
            self.assert_served_by_holder(response.header.as_ref());
            response.ttl
        };
        assert_eq!([renew().await, renew().await], [600, 600]);
        self.etcd.lease().lease_revoke(etcd::LeaseRevokeRequest { id }).await.unwrap();
        assert_eq!(renew().await, 0);
        self.pair.holder.expect_status(404, &request, "").await;
        drop(sender);
        assert!(responses.message().await.unwrap().is_none(), "the stream ends with the requests");
    }

    async fn check_lock(&self) {
        let mut client = lock::lock_client::LockClient::new(self.etcd.0.clone());
        let build_request = async || lock::LockRequest { name: "lock".into(), lease: self.etcd.grant_lease(600).await };
        let first = client.lock(build_request().await).await.unwrap().into_inner();
        self.assert_served_by_holder(first.header.as_ref());
        let (mut waiting_client, request) = (client.clone(), build_request().await);
        let waiter = tokio::spawn(async move { waiting_client.lock(request).await });
        eventually("the second client waits", TIMEOUT, async || self.count_keys_on_holder("lock/").await == 2).await;
        assert!(!waiter.is_finished());
        client.unlock(lock::UnlockRequest { key: first.key.clone() }).await.unwrap();
        assert_ne!(waiter.await.unwrap().unwrap().into_inner().key, first.key);
    }

    async fn check_election(&self) {
        let mut client = election::election_client::ElectionClient::new(self.etcd.0.clone());
        let (name, lease) = (to_bytes("election"), self.etcd.grant_lease(600).await);
        let campaign = election::CampaignRequest { name: name.clone(), lease, value: "first".into() };
        let election::CampaignResponse { header, leader } = client.campaign(campaign).await.unwrap().into_inner();
        self.assert_served_by_holder(header.as_ref());
        assert_eq!(self.count_keys_on_holder("election/").await, 1);
        let mut observed = client.observe(election::LeaderRequest { name }).await.unwrap().into_inner();
        assert_eq!(observed.message().await.unwrap().unwrap().kv.unwrap().value, "first");
        client.proclaim(election::ProclaimRequest { leader: leader.clone(), value: "second".into() }).await.unwrap();
        assert_eq!(observed.message().await.unwrap().unwrap().kv.unwrap().value, "second");
        client.resign(election::ResignRequest { leader }).await.unwrap();
        assert_eq!(self.count_keys_on_holder("election/").await, 0);
    }

    async fn check_auth(&self) {
        let mut client = etcd::auth_client::AuthClient::new(self.etcd.0.clone());
        let user = etcd::AuthUserAddRequest { name: "ann".into(), password: "pw".into(), ..Default::default() };
        client.user_add(user).await.unwrap();
        let list = client.user_list(etcd::AuthUserListRequest {}).await.unwrap().into_inner();
        self.assert_served_by_holder(list.header.as_ref());
        assert_eq!(list.users, ["ann"]);
        self.pair.holder.expect_status(200, "GET /v1/users/ann?ns=team", "").await;
        self.pair.relay.expect_status(404, "GET /v1/users/ann", "").await;
    }

    async fn check_status_and_members(&self) {
        let revision = self.etcd.put("status", "v").await;
        let status = self.etcd.maintenance().status(etcd::StatusRequest {}).await.unwrap().into_inner();
        self.assert_served_by_holder(status.header.as_ref());
        assert_eq!((status.header.unwrap().revision, status.leader), (revision, self.holder_id));
        let mut cluster = etcd::cluster_client::ClusterClient::new(self.etcd.0.clone());
        let list = cluster.member_list(etcd::MemberListRequest::default()).await.unwrap().into_inner();
        self.assert_served_by_holder(list.header.as_ref());
        let holder = list.members.iter().find(|member| member.id == self.holder_id).expect("the leader is listed");
        assert_eq!(holder.client_ur_ls, ["http://team.etcd.test:2379"], "the client stays in its namespace");
    }

    /// Restores the snapshot into a namespace of group 0, to see what it contains.
    async fn check_snapshot(&self) {
        let mut chunks = self.etcd.maintenance().snapshot(etcd::SnapshotRequest {}).await.unwrap().into_inner();
        let mut snapshot = Vec::new();
        while let Some(chunk) = chunks.message().await.unwrap() {
            snapshot.extend(chunk.blob);
        }
        create_namespace(&self.pair.relay, "copy", Some(0)).await;
        let restored = self.pair.cluster.client(RELAY).post_bytes("/v1/restore?ns=copy&confirm=copy", snapshot).await;
        assert_eq!(restored.status(), 200, "{:?}", restored.text().await);
        assert_eq!(self.pair.relay.get("/v1/kv/status?ns=copy").await, "v");
    }
}
