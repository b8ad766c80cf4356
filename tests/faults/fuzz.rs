//! Feeds random and mutated bytes to every decoder for a bounded time. None may panic or allocate excessively, and
//! encoded values must round-trip. The fuzz targets are plain functions that take bytes.
//!
//! `TENURE_FUZZ_S` sets the duration of each of the two tests.

use super::server::{LaunchConfig, stop};
use super::{choose_seed, size_for_run};
use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{Rng, RngExt, SeedableRng, seq::IndexedRandom};
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tenure_machine::{Machines, Options};
use tenure_model::log::{Batch, Command as Asked, NamespaceCommand, NamespaceLimits, Op, Proposal, Txn};
use tenure_model::{
    Caller, Compare, CompareOp, CompareTarget, Fault, Idempotency, KeyRange, LeaseChoice, LogPosition, PutOp, Stamp,
};
use tenure_storage::blocks::{BlockOptions, BlockStore};
use tenure_storage::memory::MemoryEngine;
use tenure_storage::record::{Block, Record, RecordKind, encode_block};
use tenure_storage::simdisk::SimDisk;
use tenure_storage::snapshot::{SnapshotMeta, SnapshotStore, verify_file};
use tenure_storage::wal::{self, Wal, WalEntry, WalOptions};

const CORPUS_SIZE: usize = 12;
/// How much a run may grow the process's address space. Inputs are at most about 100 KiB.
const GROWTH_BYTES_MAX: u64 = 64 << 20;

/// The size of a block's header, up to and including the body length.
const BLOCK_HEADER_BYTES: usize = 21;

struct Target {
    name: &'static str,
    generate_valid: fn(&mut StdRng) -> Vec<u8>,
    /// Decodes the input. Panics if a guarantee is broken.
    feed: fn(&[u8]),
}

const TARGETS: &[Target] = &[
    Target { name: "batch", generate_valid: generate_encoded_batch, feed: feed_batch },
    Target { name: "record block", generate_valid: generate_block, feed: feed_block },
    Target { name: "log", generate_valid: generate_log, feed: wal::fuzz_recover },
    Target { name: "snapshot file", generate_valid: generate_snapshot, feed: feed_snapshot },
    Target { name: "machine image", generate_valid: generate_image, feed: feed_image },
];

fn random_bytes(rng: &mut StdRng, most: usize) -> Vec<u8> {
    let mut bytes = vec![0; rng.random_range(0..=most)];
    rng.fill_bytes(&mut bytes);
    bytes
}

fn random_op(rng: &mut StdRng, depth: u32) -> Op {
    let key = Bytes::from(random_bytes(rng, 20));
    match rng.random_range(0..if depth > 2 { 3 } else { 4 }) {
        0 => Op::Put(PutOp {
            key,
            value: random_bytes(rng, 200).into(),
            content_type: rng.random::<bool>().then(|| "text/plain".to_owned()),
            lease: LeaseChoice::Implicit { id: rng.random(), ttl_ms: rng.random() },
            prev_kv: rng.random(),
            ignore_value: rng.random(),
        }),
        1 => Op::Delete { range: KeyRange::prefix(key), prev_kv: rng.random() },
        2 => {
            Op::MergePatch { key, patch: random_bytes(rng, 50).into(), prev_kv: rng.random(), lease: LeaseChoice::Keep }
        }
        _ => Op::Txn(Box::new(Txn { success: vec![random_op(rng, depth + 1)], ..random_txn(rng) })),
    }
}

fn random_txn(rng: &mut StdRng) -> Txn {
    let compare = Compare {
        range: KeyRange::key(random_bytes(rng, 9)),
        op: CompareOp::Less,
        target: CompareTarget::Value(random_bytes(rng, 9).into()),
    };
    Txn { compares: vec![compare], success: Vec::new(), failure: Vec::new(), reply_limit: None }
}

fn random_batch(rng: &mut StdRng) -> Batch {
    let proposals = (0..rng.random_range(0..5))
        .map(|_| {
            let caller = Caller::User { name: "ann".to_owned(), auth_revision: rng.random() };
            let idempotency = Some(Idempotency { key: "again".to_owned(), fingerprint: rng.random() });
            let command = Asked::Txn(Txn { success: vec![random_op(rng, 0)], ..random_txn(rng) });
            Proposal { idempotency, ..Proposal::new(caller, command) }
        })
        .collect();
    Batch { proposed_at_ms: rng.random(), elapsed_ms: rng.random(), proposals }
}

fn generate_encoded_batch(rng: &mut StdRng) -> Vec<u8> {
    random_batch(rng).encode().expect("plain data can be encoded")
}

fn feed_batch(bytes: &[u8]) {
    if let Ok(batch) = Batch::decode(bytes) {
        let again = batch.encode().expect("plain data can be encoded");
        assert_eq!(Batch::decode(&again).expect("what was encoded reads back"), batch);
    }
}

fn generate_block(rng: &mut StdRng) -> Vec<u8> {
    let records: Vec<Arc<Record>> = (0..rng.random_range(1..30))
        .map(|number| {
            Arc::new(Record {
                main: 2 + number / 3,
                sub: u32::try_from(number % 3).expect("small"),
                kind: RecordKind::Put,
                create_revision: 2,
                version: number + 1,
                lease: if rng.random() { rng.random::<i64>().saturating_abs() } else { 0 },
                content_type: rng.random::<bool>().then(|| "text/plain".into()),
                key: random_bytes(rng, 30).into(),
                value: random_bytes(rng, 300).into(),
                stamp: match rng.random::<bool>() {
                    true => {
                        Stamp { at_ms: rng.random::<u64>().max(1), author: rng.random::<bool>().then(|| "ann".into()) }
                    }
                    false => Stamp::default(),
                },
            })
        })
        .collect();
    let encoded = encode_block(&records).expect("a block of sound records");
    let block = Block::open(encoded.clone()).expect("what was encoded reads back");
    assert_eq!(block.records_from((0, 0)).expect("sound records"), records);
    encoded.to_vec()
}

/// Feeds the bytes as they are, and again with a corrected length and checksum. Otherwise the code behind those checks
/// would never be reached.
fn feed_block(bytes: &[u8]) {
    read_block(bytes);
    let mut forged = bytes.to_vec();
    if let Some(body) = bytes.len().checked_sub(BLOCK_HEADER_BYTES + 4) {
        let body = u32::try_from(body).expect("a small block");
        forged[BLOCK_HEADER_BYTES - 4..BLOCK_HEADER_BYTES].copy_from_slice(&body.to_le_bytes());
        forged.truncate(bytes.len() - 4);
        forged.extend_from_slice(&crc32c::crc32c(&forged).to_le_bytes());
        read_block(&forged);
    }
}

fn read_block(bytes: &[u8]) {
    let Ok(block) = Block::open(Bytes::copy_from_slice(bytes)) else { return };
    drop(block.for_each(drop));
    drop(block.records_from((3, 1)));
    for place in [(i64::MIN, 0), (2, 0), (3, 1), (i64::MAX, u32::MAX), block.first_place()] {
        drop(block.find(place));
    }
}

fn generate_log(rng: &mut StdRng) -> Vec<u8> {
    let disk = SimDisk::new();
    let options =
        WalOptions { segment_bytes: 16 << 10, ..WalOptions::new("/wal", Arc::new(|fault| panic!("{fault}"))) };
    let (log, _) = Wal::open(Arc::new(disk.clone()), options).expect("an empty log opens");
    let done = || -> wal::CompletionCallback { Box::new(|done| done.expect("the disk is sound")) };
    let count = rng.random_range(1..40);
    for index in 1..=count {
        log.append(vec![WalEntry { index, bytes: random_bytes(rng, 900).into() }], done());
        match rng.random_range(0..12) {
            0 => log.save_vote(random_bytes(rng, 20).into(), done()),
            1 => log.save_committed(random_bytes(rng, 20).into()),
            2 if index > 3 => log.purge(index - 2, random_bytes(rng, 20).into(), done()),
            _ => {}
        }
    }
    log.close();
    let segments = (1..20).filter_map(|number| disk.contents(Path::new(&format!("/wal/{number:010}.wal"))));
    segments.flatten().collect()
}

fn sample_snapshot_meta() -> SnapshotMeta {
    SnapshotMeta {
        cluster_id: 1,
        last: LogPosition { term: 1, node: 1, index: 9 },
        membership: Bytes::from_static(b"members"),
        revision: 9,
        created_wall_ms: 1,
        extra: Bytes::new(),
    }
}

fn generate_snapshot(rng: &mut StdRng) -> Vec<u8> {
    let disk = SimDisk::new();
    let store = SnapshotStore::open(Arc::new(disk.clone()), "/snapshot").expect("an empty directory opens");
    let mut writer = store.begin_snapshot(sample_snapshot_meta()).expect("the disk is sound");
    for _ in 0..rng.random_range(0..5) {
        let mut block = random_bytes(rng, 2_000);
        block.push(0);
        writer.write_block(&block).expect("the disk is sound");
    }
    writer.finish().expect("the disk is sound");
    let file = store.list().expect("the disk is sound").pop().expect("the file just written");
    disk.contents(&file.path).expect("the file just written")
}

fn feed_snapshot(bytes: &[u8]) {
    let disk = SimDisk::new();
    let path = Path::new("/snapshot/fuzz.snap");
    disk.create_synced_file(path, bytes);
    drop(verify_file(&disk, path));
}

fn block_store() -> Arc<BlockStore> {
    let options = BlockOptions::new(Arc::new(|_: &Fault| {}));
    Arc::new(BlockStore::new(Arc::new(MemoryEngine::new()), options).expect("an empty engine"))
}

/// Returns a valid image as length-prefixed blocks.
fn generate_image(rng: &mut StdRng) -> Vec<u8> {
    let mut machine = Machines::new(block_store(), &Options::default());
    let proposal = |command| Proposal::new(Caller::System, command);
    let limits =
        NamespaceLimits { bytes: 1 << 20, keys: None, leases: None, history_ms: None, requests: None, watches: None };
    let beside = NamespaceCommand::Create { name: "beside".into(), limits, hosts: Vec::new() };
    let proposals = vec![proposal(Asked::RaiseFeatureLevel { level: 3 }), proposal(Asked::Namespace(beside))];
    let first = Batch { proposed_at_ms: 1, elapsed_ms: 1, proposals };
    machine.apply_batch(LogPosition { term: 1, node: 1, index: 1 }, &first).expect("a sound batch");
    for index in 2..7 {
        // Most of the random proposals are rejected, which is fine. The extra put adds some data.
        let put = Op::Put(PutOp {
            key: random_bytes(rng, 10).into(),
            value: random_bytes(rng, 100).into(),
            content_type: None,
            lease: LeaseChoice::Detach,
            prev_kv: false,
            ignore_value: false,
        });
        let mut batch = random_batch(rng);
        batch
            .proposals
            .push(Proposal::new(Caller::Anonymous, Asked::Txn(Txn { success: vec![put], ..Txn::default() })));
        machine.apply_batch(LogPosition { term: 1, node: 1, index }, &batch).expect("a sound batch");
    }
    let mut out = Vec::new();
    let mut emit = |block: &[u8]| {
        out.extend_from_slice(&u32::try_from(block.len()).expect("a small block").to_le_bytes());
        out.extend_from_slice(block);
        Ok(())
    };
    machine.image().write_to(&|| Ok(()), &mut emit).expect("a sound machine");
    assert!(Machines::restore(block_store(), &Options::default(), split_blocks(&out).into_iter().map(Ok)).is_ok());
    out
}

fn split_blocks(mut bytes: &[u8]) -> Vec<Bytes> {
    let mut blocks = Vec::new();
    while let Some((length, rest)) = bytes.split_first_chunk::<4>() {
        let length = usize::try_from(u32::from_le_bytes(*length)).unwrap_or(usize::MAX).min(rest.len());
        let (block, rest) = rest.split_at(length);
        blocks.push(Bytes::copy_from_slice(block));
        bytes = rest;
    }
    blocks
}

fn feed_image(bytes: &[u8]) {
    drop(Machines::restore(block_store(), &Options::default(), split_blocks(bytes).into_iter().map(Ok)));
}

/// Applies one to three mutations of the kinds that tend to break decoders.
fn mutate(rng: &mut StdRng, input: &mut Vec<u8>, other: &[u8]) {
    for _ in 0..rng.random_range(1..4) {
        if input.is_empty() {
            input.push(rng.random());
            continue;
        }
        let at = rng.random_range(0..input.len());
        match rng.random_range(0..8) {
            0 => input[at] ^= 1 << rng.random_range(0..8),
            1 => input[at] = *[0, 1, 0x7f, 0x80, 0xff].choose(rng).expect("not empty"),
            2 => input.truncate(at),
            3 => input.insert(at, rng.random()),
            4 => drop(input.remove(at)),
            5 => {
                let end = (at + rng.random_range(1..9)).min(input.len());
                input[at..end].fill(0xff);
            }
            6 => {
                let from = rng.random_range(0..=other.len());
                input.truncate(at);
                input.extend_from_slice(&other[from..]);
            }
            _ => {
                let end = (at + rng.random_range(1..64)).min(input.len());
                let copy = input[at..end].to_vec();
                input.splice(at..at, copy);
            }
        }
    }
}

/// Only Linux reports the peak. Elsewhere this returns 0, so that inputs are only checked for panics.
fn address_space_peak() -> u64 {
    if cfg!(not(target_os = "linux")) {
        return 0;
    }
    let status = std::fs::read_to_string("/proc/self/status").expect("procfs");
    let line = status.lines().find_map(|line| line.strip_prefix("VmPeak:")).expect("VmPeak");
    line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") << 10
}

/// A slow machine runs past the time limit until it has tried this many.
const INPUTS_MIN: usize = 100;
const REQUESTS_MIN: usize = 400;

fn time_budget(share: u64) -> Duration {
    Duration::from_millis(size_for_run("TENURE_FUZZ_S", 3, 12) * 1000 / share)
}

fn fuzz_target(target: &Target, rng: &mut StdRng) {
    let corpus: Vec<Vec<u8>> = (0..CORPUS_SIZE).map(|_| (target.generate_valid)(rng)).collect();
    corpus.iter().for_each(|valid| (target.feed)(valid));
    let before = address_space_peak();
    let deadline = Instant::now() + time_budget(TARGETS.len() as u64);
    let mut runs = 0;
    while runs < INPUTS_MIN || Instant::now() < deadline {
        let mut input = match rng.random_range(0..10) {
            0 => random_bytes(rng, 4_000),
            _ => corpus.choose(rng).expect("not empty").clone(),
        };
        let other = corpus.choose(rng).expect("not empty");
        mutate(rng, &mut input, other);
        let outcome = std::panic::catch_unwind(|| (target.feed)(&input));
        let hex = || input.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        assert!(outcome.is_ok(), "{} panicked on {}", target.name, hex());
        let grown = address_space_peak().saturating_sub(before);
        assert!(grown < GROWTH_BYTES_MAX, "{} took {grown} bytes for {}", target.name, hex());
        runs += 1;
    }
    eprintln!("fuzz: {}: {runs} inputs", target.name);
}

/// Runs in its own process, so that other tests do not count towards its memory.
#[test]
#[ignore = "run by decoders_survive_arbitrary_input"]
fn decoders_in_this_process() {
    let mut rng = StdRng::seed_from_u64(choose_seed("fuzz"));
    TARGETS.iter().for_each(|target| fuzz_target(target, &mut rng));
}

#[test]
fn decoders_survive_arbitrary_input() {
    let status = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "--ignored", "--nocapture", "--test-threads=1", "fuzz::decoders_in_this_process"])
        .status()
        .expect("this binary runs itself");
    assert!(status.success(), "see above");
}

/// Valid requests. The test sends mutations of them.
const REQUESTS: &[(&str, &str, &str)] = &[
    ("GET", "/v1/kv/a/b?revision=2&format=json", ""),
    ("GET", "/v1/kv?prefix=a&limit=2&delimiter=/&count&order=desc&modified_after=1", ""),
    ("GET", "/v1/kv?start=a&end=z&sort=mod&keys_only&consistency=stale&max_staleness=5s", ""),
    ("GET", "/v1/kv?prefix=&limit=1&cursor=CURSOR", ""),
    ("GET", "/v1/history/a/b?limit=3&before=9", ""),
    ("PUT", "/v1/kv/a/b?cas=0&prev", "value"),
    ("PUT", "/v1/kv/YS9i?key_encoding=base64url&ttl=30s", "value"),
    ("PATCH", "/v1/kv/json", r#"{"a":{"b":null},"c":[1,2.5e3,"\u00e9"]}"#),
    ("DELETE", "/v1/kv?prefix=zz&dry_run", ""),
    ("POST", "/v1/counters/n?add=-3&min=0&on_limit=clamp", ""),
    ("POST", "/v1/counters/n", r#"{"add":2,"initial":7,"max":100}"#),
    (
        "POST",
        "/v1/import?on_conflict=skip",
        "{\"key\":\"i\",\"value\":\"1\"}\n{\"key_base64\":\"/w==\",\"value_base64\":\"AA==\"}\n",
    ),
    (
        "POST",
        "/v1/txn?strict",
        r#"{"if":[{"key":"a","version":{"gte":3}},{"prefix":"x/","exists":false},{"key":"b","value":"y"}],
            "then":[{"put":{"key":"a","value_json":{"n":[1]},"ttl":"24h"}},{"add":{"key":"n","by":1,"max":9}},
                    {"delete":{"prefix":"q/"}},{"get":{"key":"a"}}],"else":[{"list":{"prefix":"a","limit":10}}]}"#,
    ),
];

/// A request with no response by this time is probably incomplete.
const ANSWERED_WITHIN: Duration = Duration::from_millis(50);

/// Sends one raw request. Returns the response's status, if the response is HTTP.
fn send_raw(setup: &LaunchConfig, request: &[u8]) -> Option<u16> {
    let mut stream = TcpStream::connect(setup.address).expect("the member accepts connections");
    stream.set_read_timeout(Some(ANSWERED_WITHIN)).unwrap();
    // The server may answer and close before everything is sent.
    let _refused_early = stream.write_all(request);
    let mut answer = Vec::new();
    let mut chunk = [0; 4096];
    let mut read = stream.read(&mut chunk);
    if read.as_ref().is_err_and(|error| matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)) {
        // The server is waiting for more input, so half-close now. Doing that earlier would look like a disconnected
        // client.
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        let _refused_early = stream.shutdown(std::net::Shutdown::Write);
        read = stream.read(&mut chunk);
    }
    while let Ok(count @ 1..) = read {
        answer.extend_from_slice(&chunk[..count]);
        read = stream.read(&mut chunk);
    }
    String::from_utf8_lossy(&answer).split(' ').nth(1)?.parse().ok()
}

/// Builds a request with a mutated target or body. Mutated targets are usually percent-encoded, as a client would do.
fn build_mutated_request(rng: &mut StdRng, cursor: &str) -> Vec<u8> {
    let (method, target, body) = REQUESTS.choose(rng).expect("not empty");
    let (_, other, other_body) = REQUESTS.choose(rng).expect("not empty");
    let (mut target, mut body) = (target.replace("CURSOR", cursor).into_bytes(), body.as_bytes().to_vec());
    match rng.random_range(0..4) {
        0 | 1 => {
            let keep = target.drain(..4).collect::<Vec<u8>>();
            mutate(rng, &mut target, other.as_bytes());
            let escape = |byte: &u8| match byte {
                b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'/' | b'?' | b'=' | b'&' | b'_' | b'-' | b'%' => {
                    vec![*byte]
                }
                byte => format!("%{byte:02X}").into_bytes(),
            };
            target = keep.into_iter().chain(target.iter().flat_map(escape)).collect();
        }
        2 => mutate(rng, &mut body, other_body.as_bytes()),
        _ => {}
    }
    let mut request = format!("{method} ").into_bytes();
    request.extend_from_slice(&target);
    let head = format!(" HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\ncontent-length: {}\r\n", body.len());
    request.extend_from_slice(head.as_bytes());
    let kind = if *method == "PATCH" { "application/merge-patch+json" } else { "application/json" };
    request.extend_from_slice(format!("content-type: {kind}\r\n\r\n").as_bytes());
    request.extend_from_slice(&body);
    if rng.random_ratio(1, 6) {
        mutate(rng, &mut request, b"transfer-encoding: chunked\r\n\r\nffffffff\r\n");
    }
    request
}

#[test]
fn malformed_requests_cause_no_internal_errors() {
    let mut rng = StdRng::seed_from_u64(choose_seed("fuzz requests"));
    let scratch = tempfile::tempdir().unwrap();
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &[]);
    let mut server = setup.start();
    let mut client = setup.client();
    for key in ["a/a", "a/b", "n", "json"] {
        client.request("PUT", &format!("/v1/kv/{key}"), &[], b"1").expect("an answer");
    }
    let page = client.get("/v1/kv?prefix=&limit=1").expect("an answer").json();
    let cursor = page["next"].as_str().expect("a cursor").to_owned();
    let deadline = Instant::now() + time_budget(1);
    let (mut sent, mut fine) = (0, 0);
    while sent < REQUESTS_MIN || Instant::now() < deadline {
        let request = build_mutated_request(&mut rng, &cursor);
        let status = send_raw(&setup, &request);
        let shown = || String::from_utf8_lossy(&request).into_owned();
        assert!(status.is_none_or(|status| status < 500 || matches!(status, 503 | 504)), "{status:?} to {}", shown());
        assert!(server.is_running(), "it ended on {}:\n{}", shown(), setup.output());
        sent += 1;
        fine += usize::from(status.is_some_and(|status| status < 300));
    }
    eprintln!("fuzz requests: {sent} sent, {fine} of them done");
    let output = setup.output();
    assert!(!output.contains("panicked"), "a handler panicked:\n{output}");
    let answer = client.request("PUT", "/v1/kv/after", &[], b"x").expect("an answer");
    assert!(answer.status < 300, "it takes no write afterwards");
    assert!(fine * 10 > sent, "too few requests were sound enough to reach anything");
    stop(server);
}
