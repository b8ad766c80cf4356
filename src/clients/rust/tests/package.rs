//! Checks the promises of the README that no other test can: its program is a tested example, and the crate does not
//! depend on the server.

use std::process::Command;

#[test]
fn readme_shows_the_election_example() {
    let (_header, program) = include_str!("../examples/election.rs").split_once("\n\n").unwrap();
    assert!(include_str!("../README.md").contains(&format!("```rust\n{program}```")));
}

#[test]
fn the_crate_does_not_depend_on_the_server() {
    let arguments = ["tree", "--offline", "--package", "tenure-client", "--edges", "normal,build", "--prefix", "none"];
    let output = Command::new(env!("CARGO")).args(arguments).output().unwrap();
    let tree = String::from_utf8(output.stdout).unwrap();
    assert!(tree.contains("\nreqwest "), "{}", String::from_utf8_lossy(&output.stderr));
    for heavy in ["tenure-model", "openraft", "sled", "axum", "tonic", "x509-parser"] {
        assert!(!tree.contains(&format!("\n{heavy} ")), "it depends on {heavy}");
    }
}
