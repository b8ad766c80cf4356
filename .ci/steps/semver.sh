# shellcheck shell=bash
# Rust programs that use a released library still compile. For changes to `pub` items.
#
# cargo-semver-checks compares the rustdoc JSON of each release with today's. It finds items, fields, variants and trait
# implementations that were removed or must not be added. It does not compare the types of parameters and fields.

# This version must be able to read the installed rustdoc's JSON. Raise it if the tool reports an unsupported format.
SEMVER_VERSION=0.51.0
SEMVER_DIR=$TOOLS/cargo-semver-checks-$SEMVER_VERSION
# 0.1.0 was a single crate. Its `cli` and `client` moved to a crate of their own in 0.2.0.
RELEASES=(0.2.0 0.3.0 0.4.0 0.5.0 0.6.0 0.7.0)

# document_libraries SOURCES DIR: writes one JSON file for each library of the sources to DIR.
document_libraries() {
    local target=$TOOLS/semver/target packages=() package
    for package in tenure tenure-commands tenure-server tenure-client tenure-dial; do
        if grep -qx "name = \"$package\"" "$1/Cargo.lock"; then packages+=(--package "$package"); fi
    done
    # All versions share a target directory, because they share most dependencies. It is not the usual one, because
    # RUSTC_BOOTSTRAP, which rustdoc needs for JSON, makes Cargo compile dependencies again.
    rm -rf "$target/doc" "$2" "$2.new"
    (
        cd "$1" || exit
        CARGO_TARGET_DIR=$target CARGO_INCREMENTAL=0 RUSTC_BOOTSTRAP=1 \
            RUSTDOCFLAGS='-Z unstable-options --output-format json --document-private-items --document-hidden-items --cap-lints allow' \
            cargo doc --locked --quiet --no-deps --lib "${packages[@]}"
    )
    mkdir -p "$2.new"
    cp "$target"/doc/*.json "$2.new"
    mv "$2.new" "$2"
}

# Prints where the JSON of a release is kept. Its format depends on the version of rustdoc.
release_dir() {
    echo "$TOOLS/semver/released/$1-rust-$(rustdoc --version | cut -d ' ' -f 2)"
}

prepare() {
    local version commit
    require_program python3 python3
    install_c_compiler
    # conda-forge has no build of it. Its own profile optimises all dependencies, which takes longer than it saves.
    [ -x "$SEMVER_DIR/bin/cargo-semver-checks" ] ||
        cargo install --quiet --locked --debug --config profile.dev.debug=false \
            --config 'profile.dev.package."*".opt-level=0' --root "$SEMVER_DIR" "cargo-semver-checks@$SEMVER_VERSION"
    for version in "${RELEASES[@]}"; do
        [ ! -d "$(release_dir "$version")" ] || continue
        commit=$(cat "tests/released/$version/commit")
        git cat-file -e "$commit" 2>/dev/null || {
            echo "This clone lacks the commit $commit. Run \`git fetch --unshallow\`." >&2
            return 1
        }
        mkdir "$RUN_DIR/sources-$version"
        # Cargo compares modification times, so the files must not get the commit's date.
        git archive "$commit" | tar -x --touch -C "$RUN_DIR/sources-$version"
        document_libraries "$RUN_DIR/sources-$version" "$(release_dir "$version")"
    done
    document_libraries . "$RUN_DIR/rustdoc"
}

check() {
    local version file library code=0
    .ci/inline-reexports.py --unhide "$RUN_DIR/rustdoc" "$RUN_DIR/api-today"
    for version in "${RELEASES[@]}"; do
        .ci/inline-reexports.py "$(release_dir "$version")" "$RUN_DIR/api-$version"
        for file in "$RUN_DIR/api-$version"/*.json; do
            library=$(basename "$file" .json)
            echo "$library, compared with $version:"
            # Without a release type, the step from 0.3 to 0.4 would allow every break.
            "$SEMVER_DIR/bin/cargo-semver-checks" semver-checks --release-type minor --baseline-rustdoc "$file" \
                --current-rustdoc "$RUN_DIR/api-today/$library.json" || code=1
        done
    done
    return "$code"
}
