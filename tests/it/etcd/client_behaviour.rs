//! Behaviour that etcd's clients and launchers rely on: thousands of streams on one connection, compressed messages,
//! several listen addresses, and metric names.

use crate::support::grpc::{EtcdClient, etcd};
use crate::support::{Node, TempDataDir, http_client};
use std::time::Duration;
use tenure_test_support::ports::free_port;
use tenure_test_support::skip::is_skipped_unless_linux;
use tonic::Code;
use tonic::codec::CompressionEncoding;

const TIMEOUT: Duration = Duration::from_secs(30);

#[tokio::test]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn put_succeeds_on_a_connection_with_thousands_of_watch_streams() {
    let node = Node::start().await;
    let client = EtcdClient::connect(node.address()).await;
    let mut streams = Vec::new();
    for _ in 0..2_000 {
        streams.push(client.open_watch().await);
    }
    let put = tokio::time::timeout(TIMEOUT, client.put("k", "v")).await;
    assert!(put.expect("the watches are in its way") > 0);
    drop(streams);
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn size_limit_applies_to_the_decompressed_message() {
    let node = Node::start().await;
    let client = EtcdClient::connect(node.address()).await;
    let put = async |bytes: usize| {
        let mut kv = client.kv().send_compressed(CompressionEncoding::Gzip);
        let request = etcd::PutRequest { key: "k".into(), value: vec![b'x'; bytes].into(), ..Default::default() };
        kv.put(request).await.map(drop).map_err(|status| status.code())
    };
    assert_eq!(put(1 << 20).await, Ok(()));
    assert_eq!(put(64 << 20).await, Err(Code::ResourceExhausted));
    assert_eq!(put(10).await, Ok(()));
}

#[tokio::test]
async fn member_listens_on_several_addresses_and_exports_grpc_metrics() {
    if is_skipped_unless_linux("several listen addresses", "127.0.0.2") {
        return;
    }
    let port = free_port();
    let addresses = format!("127.0.0.1:{port},127.0.0.2:{port}");
    let node = Node::start_with(&TempDataDir::new(), &["-name=a", "-listen-client", &addresses]).await;
    for address in ["127.0.0.1", "127.0.0.2"] {
        EtcdClient::connect(&format!("{address}:{port}")).await.put("k", "v").await;
    }
    let metrics =
        http_client().get(format!("http://127.0.0.1:{port}/metrics")).send().await.unwrap().text().await.unwrap();
    let labels = r#"grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put""#;
    assert!(metrics.contains(&format!("grpc_server_started_total{{{labels}}} 2")), "{metrics}");
    assert!(metrics.contains(&format!("grpc_server_handled_total{{{labels},grpc_code=\"OK\"}} 2")), "{metrics}");
    drop(node);
}
