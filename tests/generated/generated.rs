//! Generates the files in `src/support/generated`, and tests that the committed ones are up to date.
//!
//! They are committed because the generators would add 25 crates to everybody's first build.
//! `TENURE_REGENERATE=1 cargo test -p tenure-generated` rewrites them.
#![allow(clippy::unwrap_used, reason = "a test fails by panics")]

use indexmap::IndexMap;
use prost::Message;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

const PROTO_FILES: &[&str] = &["rpc.proto", "lock.proto", "election.proto", "health.proto"];
/// The file that declares a module for each package.
const INDEX_FILE: &str = "etcd.rs";

/// JSON whose objects keep their order, because client generators take the first media type that they know.
/// `serde_json`'s feature `preserve_order` would do the same, but would also change the program under test.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum OrderedJson {
    Object(IndexMap<String, OrderedJson>),
    Array(Vec<OrderedJson>),
    Scalar(serde_json::Value),
}

fn project_root() -> PathBuf {
    Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("../..")
}

/// Writes the messages and the clients of etcd's services, without needing `protoc`. The server gets only an index of
/// the messages, and their descriptors.
fn generate_grpc_code(into: &Path) {
    let descriptors = protox::compile(PROTO_FILES, [project_root().join("src/server/api/etcd/proto")]).unwrap();
    for part in ["messages", "server", "client"] {
        fs::create_dir(into.join(part)).unwrap();
        tonic_prost_build::configure()
            .bytes(".")
            .build_server(false)
            .build_client(part == "client")
            .build_transport(false)
            .include_file(INDEX_FILE)
            .out_dir(into.join(part))
            .compile_fds(descriptors.clone())
            .unwrap();
    }
    fs::remove_file(into.join("messages").join(INDEX_FILE)).unwrap();
    for side in ["server", "client"] {
        share_messages(&into.join(side), &into.join("messages"));
    }
    fs::write(into.join("server/etcd.bin"), descriptors.encode_to_vec()).unwrap();
}

/// The generator starts each file with the package's messages. Makes a side include them instead.
fn share_messages(side: &Path, messages: &Path) {
    let mut index = fs::read_to_string(side.join(INDEX_FILE)).unwrap();
    for file in list_files(messages, Path::new("")) {
        let whole = fs::read_to_string(side.join(&file)).unwrap();
        let services = whole.strip_prefix(&fs::read_to_string(messages.join(&file)).unwrap()).unwrap();
        let own = format!("include!(\"{}\");", file.display());
        let shared = format!("include!(\"../messages/{}\");", file.display());
        if services.is_empty() {
            fs::remove_file(side.join(&file)).unwrap();
            index = index.replace(&own, &shared);
        } else {
            fs::write(side.join(&file), services).unwrap();
            index = index.replace(&own, &format!("{shared} {own}"));
        }
    }
    fs::write(side.join(INDEX_FILE), index).unwrap();
}

fn generate_openapi_json(into: &Path) {
    let yaml = fs::read_to_string(project_root().join("openapi.yaml")).unwrap();
    let document: OrderedJson = serde_saphyr::from_str(&yaml).unwrap();
    fs::write(into.join("openapi.json"), serde_json::to_string(&document).unwrap() + "\n").unwrap();
}

/// Lists the files below `root.join(dir)`, relative to `root`. Hidden files are not generated, and are left out.
fn list_files(root: &Path, dir: &Path) -> Vec<PathBuf> {
    let names = fs::read_dir(root.join(dir)).unwrap().map(|entry| entry.unwrap().file_name());
    let paths = names.filter(|name| !name.to_string_lossy().starts_with('.')).map(|name| dir.join(name));
    paths.flat_map(|path| if root.join(&path).is_dir() { list_files(root, &path) } else { vec![path] }).collect()
}

#[test]
fn generated_files_are_up_to_date() {
    let (scratch, committed) = (tempfile::tempdir().unwrap(), project_root().join("src/support/generated"));
    let fresh = scratch.path();
    generate_grpc_code(fresh);
    generate_openapi_json(fresh);

    let mut stale: BTreeSet<_> = [fresh, &committed].iter().flat_map(|root| list_files(root, Path::new(""))).collect();
    stale.retain(|file| fs::read(fresh.join(file)).ok() != fs::read(committed.join(file)).ok());
    assert!(
        stale.is_empty() || std::env::var_os("TENURE_REGENERATE").is_some(),
        "{stale:?} in src/support/generated are out of date: run `TENURE_REGENERATE=1 cargo test -p tenure-generated`"
    );
    for file in stale {
        fs::create_dir_all(committed.join(&file).parent().unwrap()).unwrap();
        match fs::read(fresh.join(&file)) {
            Ok(contents) => fs::write(committed.join(file), contents).unwrap(),
            Err(_) => fs::remove_file(committed.join(file)).unwrap(),
        }
    }
}
