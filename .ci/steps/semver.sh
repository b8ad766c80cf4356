# shellcheck shell=bash
# Rust programs that use the last release of `tenure-client` still compile. For changes to its `pub` items.
#
# cargo-semver-checks compares the rustdoc JSON of that release with today's. It finds items, fields, variants and trait
# implementations that were removed or must not be added. It does not compare the types of parameters and fields.

# This version must be able to read the installed rustdoc's JSON. Raise it if the tool reports an unsupported format.
SEMVER_VERSION=0.51.0
SEMVER_DIR=$TOOLS/cargo-semver-checks-$SEMVER_VERSION
RELEASE=$(basename "$(printf '%s\n' tests/released/*/ | sort -V | tail -n 1)")

# document_client SOURCES DIR: writes the JSON of `tenure-client` to DIR, with that of the crate that defines `ClientTls`.
document_client() {
    local target=$TOOLS/semver/target
    # Both versions share a target directory, because they share most dependencies. It is not the usual one, because
    # RUSTC_BOOTSTRAP, which rustdoc needs for JSON, makes Cargo compile dependencies again.
    rm -rf "$target/doc" "$2" "$2.new"
    (
        cd "$1" || exit
        CARGO_TARGET_DIR=$target CARGO_INCREMENTAL=0 RUSTC_BOOTSTRAP=1 \
            RUSTDOCFLAGS='-Z unstable-options --output-format json --document-private-items --document-hidden-items --cap-lints allow' \
            cargo doc --locked --quiet --no-deps --lib --package tenure-client --package tenure-dial
    )
    mkdir -p "$2.new"
    cp "$target"/doc/*.json "$2.new"
    mv "$2.new" "$2"
}

# Prints where the JSON of the release is kept. Its format depends on the version of rustdoc.
release_dir() {
    echo "$TOOLS/semver/released/client-$RELEASE-rust-$(rustdoc --version | cut -d ' ' -f 2)"
}

prepare() {
    local commit
    require_python
    install_c_compiler
    # conda-forge has no build of it. Its own profile optimises all dependencies, which takes longer than it saves.
    [ -x "$SEMVER_DIR/bin/cargo-semver-checks" ] ||
        cargo install --quiet --locked --debug --config profile.dev.debug=false \
            --config 'profile.dev.package."*".opt-level=0' --root "$SEMVER_DIR" "cargo-semver-checks@$SEMVER_VERSION"
    if [ ! -d "$(release_dir)" ]; then
        commit=$(cat "tests/released/$RELEASE/commit")
        git cat-file -e "$commit" 2>/dev/null || {
            echo "This clone lacks the commit $commit. Run \`git fetch --unshallow\`." >&2
            return 1
        }
        mkdir "$RUN_DIR/sources-$RELEASE"
        # Cargo compares modification times, so the files must not get the commit's date.
        git archive "$commit" | tar -x --touch -C "$RUN_DIR/sources-$RELEASE"
        document_client "$RUN_DIR/sources-$RELEASE" "$(release_dir)"
    fi
    document_client . "$RUN_DIR/rustdoc"
}

check() {
    .ci/inline-reexports.py "$(release_dir)" "$RUN_DIR/api-released.json"
    .ci/inline-reexports.py "$RUN_DIR/rustdoc" "$RUN_DIR/api-today.json"
    echo "tenure-client, compared with $RELEASE:"
    # Without a release type, a new minor version below 1.0 would allow every break.
    "$SEMVER_DIR/bin/cargo-semver-checks" semver-checks --release-type minor \
        --baseline-rustdoc "$RUN_DIR/api-released.json" --current-rustdoc "$RUN_DIR/api-today.json"
}
