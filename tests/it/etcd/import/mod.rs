//! Tests `tenure import --from-etcd`. A Tenure member plays the source, since it speaks etcd's API. Some tests use a
//! real etcd if one is installed.

mod accounts;
mod compaction;
mod data_dir;
mod restarts;
mod revisions;

use crate::support::grpc::{EtcdClient, delete_op, etcd, mvccpb, prefix_range_request, prefix_watch_request, put_op};
use crate::support::{Node, TempDataDir, eventually, http_client};
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeMap;
use std::process::Stdio;
use std::time::Duration;
use tenure_test_support::ports::free_port;
use tenure_test_support::process::binary;
use tenure_test_support::skip::is_skipped_without;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStderr, Command};

const TIMEOUT: Duration = Duration::from_secs(60);

/// A running import and its stderr.
struct ImportProcess {
    child: Child,
    stderr_lines: Lines<BufReader<ChildStderr>>,
}

fn build_import_command(source: &str, target: &str, args: &[&str]) -> Command {
    let mut command = Command::new(binary());
    command.env_clear().env("PATH", "/usr/bin:/bin").env("TENURE_ENDPOINTS", target);
    command.args(["import", "--from-etcd", source]).args(args);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    command
}

async fn run_import(source: &str, target: &str, args: &[&str]) -> (i32, String, String) {
    let output =
        tokio::time::timeout(TIMEOUT, build_import_command(source, target, args).output()).await.unwrap().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

impl ImportProcess {
    fn start(source: &str, target: &str) -> Self {
        Self::start_with_args(source, target, &[])
    }

    fn start_with_args(source: &str, target: &str, args: &[&str]) -> Self {
        let mut child = build_import_command(source, target, args).spawn().unwrap();
        let said = BufReader::new(child.stderr.take().unwrap()).lines();
        Self { child, stderr_lines: said }
    }

    async fn wait_for_stderr_line(&mut self, text: &str) {
        let mut instead = Vec::new();
        let wait = async {
            while let Some(line) = self.stderr_lines.next_line().await.unwrap() {
                if line.contains(text) {
                    return true;
                }
                instead.push(line);
            }
            false
        };
        let said = tokio::time::timeout(TIMEOUT, wait).await;
        assert_eq!(said, Ok(true), "it says {instead:#?} and not {text:?}");
    }

    async fn cut_over(mut self) -> String {
        let id = i32::try_from(self.child.id().unwrap()).unwrap();
        kill_process(Pid::from_raw(id).unwrap(), Signal::TERM).unwrap();
        self.wait_for_stderr_line("cutting over").await;
        // Drain the pipe.
        while let Ok(Some(_)) = self.stderr_lines.next_line().await {}
        let output = tokio::time::timeout(TIMEOUT, self.child.wait_with_output()).await.unwrap().unwrap();
        assert_eq!(output.status.code(), Some(0));
        String::from_utf8(output.stdout).unwrap()
    }
}

type StoreContents = BTreeMap<Vec<u8>, (Vec<u8>, i64)>;

async fn read_all_keys(etcd: &EtcdClient) -> StoreContents {
    let all = etcd::RangeRequest { key: "\0".into(), range_end: "\0".into(), ..Default::default() };
    let kvs = etcd.range(all).await.unwrap().kvs;
    kvs.into_iter().map(|kv| (kv.key.to_vec(), (kv.value.to_vec(), kv.lease))).collect()
}

async fn start_source_and_target() -> (Node, EtcdClient, Node, EtcdClient) {
    let (source, target) = (Node::start().await, Node::start().await);
    let (from, to) = (EtcdClient::connect(source.address()).await, EtcdClient::connect(target.address()).await);
    (source, from, target, to)
}

async fn put_sample_keys(from: &EtcdClient) -> i64 {
    let lease = from.grant_lease(600).await;
    for n in 0..500 {
        let lease = if n % 10 == 0 { lease } else { 0 };
        let success = vec![put_op(&format!("app/{n:03}"), &format!("value {n}"), lease)];
        from.txn(etcd::TxnRequest { success, ..Default::default() }).await.unwrap();
    }
    let binary =
        etcd::PutRequest { key: vec![0xff, 0, 1].into(), value: vec![0; 300_000].into(), ..Default::default() };
    from.kv().put(binary).await.unwrap();
    lease
}

#[tokio::test]
async fn until_synced_copies_all_keys_and_leases() {
    let (source, from, target, to) = start_source_and_target().await;
    let lease = put_sample_keys(&from).await;
    let unused = from.grant_lease(300).await;
    let (code, out, err) = run_import(&source.url(), &target.url(), &["--until-synced"]).await;
    assert_eq!(code, 0, "{err}");
    assert!(out.starts_with("cut over at etcd revision 502: copied 501 keys, 2 leases and 0 later changes"), "{out}");
    assert_eq!(read_all_keys(&to).await, read_all_keys(&from).await);
    for (id, ttl) in [(lease, 600), (unused, 300)] {
        let left = to.lease().lease_time_to_live(etcd::LeaseTimeToLiveRequest { id, keys: true }).await.unwrap();
        let left = left.into_inner();
        assert_eq!((left.granted_ttl, left.keys.len()), (ttl, if id == lease { 50 } else { 0 }));
    }
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn source_changes_are_replicated_until_cutover() {
    let (source, from, target, to) = start_source_and_target().await;
    put_sample_keys(&from).await;
    let import = {
        let mut import = ImportProcess::start(&source.url(), &target.url());
        import.wait_for_stderr_line("synced at etcd revision").await;
        import
    };
    let short = from.grant_lease(2).await;
    let success = (0..100).map(|n| put_op(&format!("many/{n}"), "1", 0)).chain([put_op("short", "1", short)]);
    from.txn(etcd::TxnRequest { success: success.collect(), ..Default::default() }).await.unwrap();
    from.txn(etcd::TxnRequest { success: vec![delete_op("app/000")], ..Default::default() }).await.unwrap();
    let (key, range_end) = crate::support::grpc::prefix_bounds("app/1");
    from.kv().delete_range(etcd::DeleteRangeRequest { key, range_end, ..Default::default() }).await.unwrap();
    eventually("the copy has caught up", TIMEOUT, async || read_all_keys(&to).await == read_all_keys(&from).await)
        .await;
    eventually("the short lease ends in both", TIMEOUT, async || {
        let both = [&from, &to].map(|etcd| async { etcd.range(prefix_range_request("short")).await.unwrap().count });
        futures_util::future::join_all(both).await == [0, 0]
    })
    .await;
    from.put("last", "words").await;
    let out = import.cut_over().await;
    assert!(out.contains("later change"), "{out}");
    assert_eq!(read_all_keys(&to).await, read_all_keys(&from).await);
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn lease_renewed_on_the_source_stays_alive_on_the_target() {
    let (source, from, target, to) = start_source_and_target().await;
    let lease = from.grant_lease(3).await;
    from.txn(etcd::TxnRequest { success: vec![put_op("kept", "1", lease)], ..Default::default() }).await.unwrap();
    let mut import = ImportProcess::start(&source.url(), &target.url());
    import.wait_for_stderr_line("synced at etcd revision").await;
    for _ in 0..12 {
        let request = futures_util::stream::iter([etcd::LeaseKeepAliveRequest { id: lease }]);
        let mut renewed = from.lease().lease_keep_alive(request).await.unwrap().into_inner();
        assert!(renewed.message().await.unwrap().unwrap().ttl > 0);
        tokio::time::sleep(Duration::from_millis(500)).await;
        assert_eq!(to.range(prefix_range_request("kept")).await.unwrap().count, 1, "it has ended here");
    }
    import.cut_over().await;
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn key_whose_lease_ends_while_the_import_lags_is_never_written_without_it() {
    let (source, from, target, to) = start_source_and_target().await;
    from.put("owner", "permanent").await;
    let mut import = ImportProcess::start(&source.url(), &target.url());
    import.wait_for_stderr_line("synced at etcd revision").await;
    let synced = to.range(prefix_range_request("owner")).await.unwrap().header.unwrap().revision;
    target.pause();
    // Two writes of one key never share a batch, so the import waits for the target before it looks up the lease.
    from.put("busy", "1").await;
    from.put("busy", "2").await;
    let lease = from.grant_lease(600).await;
    from.txn(etcd::TxnRequest { success: vec![put_op("owner", "leased", lease)], ..Default::default() }).await.unwrap();
    from.lease().lease_revoke(etcd::LeaseRevokeRequest { id: lease }).await.unwrap();
    target.resume();
    import.cut_over().await;

    let mut watch = to.open_watch().await;
    watch.create(prefix_watch_request("owner", synced + 1)).await;
    assert!(watch.next().await.unwrap().created);
    let first = watch.next().await.unwrap().events.remove(0);
    assert_eq!(first.r#type(), mvccpb::event::EventType::Delete, "{first:?}");
    assert_eq!(read_all_keys(&to).await, read_all_keys(&from).await);
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn import_catches_up_after_the_target_was_paused() {
    let (source, from, target, to) = start_source_and_target().await;
    put_sample_keys(&from).await;
    let mut import = ImportProcess::start(&source.url(), &target.url());
    import.wait_for_stderr_line("synced at etcd revision").await;
    // The target is paused during these changes, and must catch up afterwards.
    target.pause();
    for n in 0..50 {
        from.put("busy", &n.to_string()).await;
    }
    from.txn(etcd::TxnRequest { success: vec![delete_op("app/001")], ..Default::default() }).await.unwrap();
    target.resume();
    eventually("the copy has caught up", TIMEOUT, async || read_all_keys(&to).await == read_all_keys(&from).await)
        .await;
    import.cut_over().await;
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn import_into_non_empty_target_requires_replace() {
    let (source, from, target, to) = start_source_and_target().await;
    put_sample_keys(&from).await;
    to.put("mine", "1").await;
    let (code, _, err) = run_import(&source.url(), &target.url(), &["--until-synced"]).await;
    assert!(code == 4 && err.contains("this cluster already has 1 key") && err.contains("--replace"), "{code} {err}");
    assert_eq!(read_all_keys(&to).await.len(), 1);
    let (code, _, err) = run_import(&source.url(), &target.url(), &["--until-synced", "--replace"]).await;
    assert_eq!(code, 0, "{err}");
    assert_eq!(read_all_keys(&to).await, read_all_keys(&from).await);
}

#[tokio::test]
async fn invalid_sources_fail_with_specific_errors() {
    let target = Node::start().await;
    let (code, _, err) = run_import("http://127.0.0.1:1", &target.url(), &[]).await;
    assert!(code == 7 && err.contains("cannot reach http://127.0.0.1:1"), "{code} {err}");
    let (code, _, err) = run_import(&target.url(), &target.url(), &[]).await;
    assert!(code == 2 && err.contains("points to the destination cluster"), "{code} {err}");
    let (code, _, err) = run_import("ftp://x/y", &target.url(), &[]).await;
    assert!(code == 2 && err.contains("expected http://HOST:PORT"), "{code} {err}");
    let (code, _, err) = run_import("http://127.0.0.1:1", &target.url(), &["--on-conflict", "fail"]).await;
    assert!(code == 2 && err.contains("cannot be used with"), "{code} {err}");
    // A web server that does not speak gRPC.
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let web = format!("http://{}", listener.local_addr().unwrap());
    let serving = tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let answer = b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
            tokio::io::AsyncWriteExt::write_all(&mut stream, answer).await.ok();
        }
    });
    let (code, _, err) = run_import(&web, &target.url(), &[]).await;
    serving.abort();
    assert!(code == 1 && err.contains("does not respond like an etcd server"), "{code} {err}");
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn import_copies_and_follows_a_real_etcd() {
    let Some((_etcd, _data, address)) = start_real_etcd().await else { return };
    let target = Node::start_with(&TempDataDir::new(), &[]).await;
    let (from, to) = (EtcdClient::connect(&address).await, EtcdClient::connect(target.address()).await);
    put_sample_keys(&from).await;
    let mut import = ImportProcess::start(&address, &target.url());
    import.wait_for_stderr_line("synced at etcd revision").await;
    for n in 0..20 {
        from.put(&format!("later/{n}"), "1").await;
    }
    from.txn(etcd::TxnRequest { success: vec![delete_op("app/004")], ..Default::default() }).await.unwrap();
    import.cut_over().await;
    assert_eq!(read_all_keys(&to).await, read_all_keys(&from).await);
}

/// Starts a real etcd and returns its process (killed on drop), data directory and address. Reports a skip if etcd is
/// not installed.
async fn start_real_etcd() -> Option<(Child, TempDataDir, String)> {
    if is_skipped_without("etcd", "import from a real etcd") {
        return None;
    }
    let data = TempDataDir::new();
    let (client, peer) = (format!("http://127.0.0.1:{}", free_port()), format!("http://127.0.0.1:{}", free_port()));
    let child = Command::new("etcd")
        .arg("--data-dir")
        .arg(data.path())
        .args(["--listen-client-urls", &client, "--advertise-client-urls", &client, "--listen-peer-urls", &peer])
        .args(["--initial-advertise-peer-urls", &peer, "--initial-cluster", &format!("default={peer}")])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .expect("etcd starts");
    let address = client.trim_start_matches("http://").to_owned();
    eventually("etcd is there", TIMEOUT, async || {
        let Ok(answer) = http_client().get(format!("{client}/health")).send().await else { return false };
        answer.text().await.is_ok_and(|text| text.contains("true"))
    })
    .await;
    Some((child, data, address))
}

#[tokio::test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn import_into_a_namespace_leaves_the_default_namespace_empty() {
    let (source, target) = (Node::start().await, Node::start().await);
    let [from, to] = [source.address(), target.address()].map(EtcdClient::connect);
    from.await.put("/registry/a", "1").await;
    let made = http_client().post(format!("{}/v1/namespaces", target.url()));
    assert_eq!(made.body(r#"{"name":"team-a"}"#).send().await.unwrap().status(), 201);
    let (code, _, said) = run_import(&source.url(), &target.url(), &["--until-synced", "--ns", "team-a"]).await;
    assert_eq!(code, 0, "{said}");
    assert_eq!(to.await.range(prefix_range_request("/")).await.unwrap().count, 0);
    let copied = http_client().get(format!("{}/v1/kv/%2Fregistry%2Fa?ns=team-a", target.url())).send().await.unwrap();
    assert_eq!(copied.text().await.unwrap(), "1");
}
