//! Generates Rust clients from our definitions of etcd's services, without needing `protoc`.

const PROTOS: &str = "src/api/etcd/proto";
const FILES: &[&str] = &["rpc.proto", "lock.proto", "election.proto", "health.proto"];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed={PROTOS}");
    tonic_prost_build::configure()
        .bytes(".")
        .build_server(false)
        .build_transport(false)
        .include_file("etcd.rs")
        .compile_fds(protox::compile(FILES, [PROTOS])?)?;
    Ok(())
}
