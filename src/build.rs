//! Generates Rust code from our definitions of etcd's services, without needing `protoc`. Also converts the OpenAPI
//! contract to JSON, so that the binary needs no YAML parser.

use prost::Message;
use std::path::PathBuf;
use std::{env, fs};

const PROTOS: &str = "api/etcd/proto";
const CONTRACT: &str = "../openapi.yaml";
const FILES: &[&str] = &["rpc.proto", "lock.proto", "election.proto", "health.proto"];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed={PROTOS}");
    println!("cargo::rerun-if-changed={CONTRACT}");
    let described = protox::compile(FILES, [PROTOS])?;
    let out = PathBuf::from(env::var("OUT_DIR")?);
    fs::write(out.join("etcd.bin"), described.encode_to_vec())?;
    let contract: serde_json::Value = serde_saphyr::from_str(&fs::read_to_string(CONTRACT)?)?;
    fs::write(out.join("openapi.json"), format!("{contract}\n"))?;
    tonic_prost_build::configure()
        .bytes(".")
        .build_client(false)
        .build_transport(false)
        .include_file("etcd.rs")
        .compile_fds(described)?;
    Ok(())
}
