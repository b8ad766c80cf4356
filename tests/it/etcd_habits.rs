//! Behaviour that etcd's clients and launchers rely on: thousands of streams on one connection, compressed messages,
//! several listen addresses, and metric names.

use crate::support::grpc::{Etcd, etcd};
use crate::support::ports::free_port;
use crate::support::{Data, Node};
use std::time::Duration;
use tonic::Code;
use tonic::codec::CompressionEncoding;

const LONG: Duration = Duration::from_secs(30);

#[tokio::test]
#[ignore = "slow: scripts/test-long.sh runs it"]
async fn a_connection_has_thousands_of_watches_and_still_takes_a_put() {
    let node = Node::start().await;
    let client = Etcd::at(node.address()).await;
    let mut streams = Vec::new();
    for _ in 0..2_000 {
        streams.push(client.watch().await);
    }
    let put = tokio::time::timeout(LONG, client.put("k", "v")).await;
    assert!(put.expect("the watches are in its way") > 0);
    drop(streams);
}

#[tokio::test]
async fn a_compressed_message_counts_as_what_comes_out() {
    let node = Node::start().await;
    let client = Etcd::at(node.address()).await;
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
async fn a_member_listens_at_several_addresses_and_counts_calls() {
    let port = free_port();
    let addresses = format!("127.0.0.1:{port},127.0.0.2:{port}");
    let node = Node::start_with(&Data::fresh(), &["-name=a", "-listen-client", &addresses]).await;
    for address in ["127.0.0.1", "127.0.0.2"] {
        Etcd::at(&format!("{address}:{port}")).await.put("k", "v").await;
    }
    let metrics = reqwest::get(format!("http://127.0.0.1:{port}/metrics")).await.unwrap().text().await.unwrap();
    let labels = r#"grpc_type="unary",grpc_service="etcdserverpb.KV",grpc_method="Put""#;
    assert!(metrics.contains(&format!("grpc_server_started_total{{{labels}}} 2")), "{metrics}");
    assert!(metrics.contains(&format!("grpc_server_handled_total{{{labels},grpc_code=\"OK\"}} 2")), "{metrics}");
    drop(node);
}
