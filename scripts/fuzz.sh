#!/usr/bin/env bash
# Fuzzes the parsers, one after the other. Needs `cargo install --locked cargo-fuzz`.
#
#   scripts/fuzz.sh [SECONDS [TARGET...]]    600 seconds each by default; targets: json, query, env, properties, schema
#   scripts/fuzz.sh --check                  only checks that the targets compile, which needs no cargo-fuzz
#
# The corpus and any failing input are kept in target/fuzz. The manifest is written there too, because
# `cargo install --git` refuses a repository in which two packages have programs.
set -euo pipefail

root=$(cd "$(dirname "$0")/.." && pwd)
all=(json query env properties schema)
seconds=${1:-600}
targets=("${@:2}")
((${#targets[@]})) || targets=("${all[@]}")
package=${CARGO_TARGET_DIR:-$root/target}/fuzz

mkdir -p "$package"
package=$(cd "$package" && pwd)
{
    cat <<'TOML'
[package]
name = "tenure-fuzz"
edition = "2024"
metadata.cargo-fuzz = true

[workspace]

[features]
default = ["libfuzzer-sys/link_libfuzzer"]

[dependencies]
clap = { version = "4", default-features = false, features = ["derive", "std"] }
crc32c = "0.6"
form_urlencoded = "1"
libfuzzer-sys = { version = "0.4", default-features = false }
memchr = "2"
serde_json = { version = "1", features = ["raw_value"] }
smallvec = "2"
thiserror = "2"
TOML
    for name in env model schema; do
        printf 'tenure-%s.path = "%s"\n' "$name" "$root/src/server/$name"
    done
    for target in "${all[@]}"; do
        printf '\n[[bin]]\nname = "%s"\npath = "%s"\n' "$target" "$root/tests/fuzz/$target.rs"
    done
} >"$package/Cargo.toml"
# The parsers get the same versions of their dependencies as in the program.
cp "$root/Cargo.lock" "$package"

cd "$root"
if [ "${1:-}" = --check ]; then
    # Nothing is linked, so libFuzzer's C++ sources need not be compiled.
    exec cargo check --quiet --keep-going --no-default-features --manifest-path "$package/Cargo.toml" \
        --target-dir "$package/target"
fi
for target in "${targets[@]}"; do
    # The parsers have no unsafe code, and without a sanitizer stable Rust is enough.
    cargo fuzz run --fuzz-dir "$package" --sanitizer none --debug-assertions --codegen-units 16 "$target" -- \
        -max_total_time="$seconds" -timeout=10 -print_final_stats=1
done
