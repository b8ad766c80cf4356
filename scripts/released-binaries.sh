#!/usr/bin/env bash
# Prints the paths of the released binaries, separated by colons, for use as TENURE_RELEASED. With --last-optimised,
# it prints only the last release, built with the profile `release`.
#
# They are kept in target/ci/released. A missing one is built from the commit that tests/released/VERSION/commit
# names.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."

released=$(readlink -m "${CARGO_TARGET_DIR:-target}/ci/released")
folders=(tests/released/*/) profile=dev output=debug suffix=
if [ "${1:-}" = --last-optimised ]; then
    folders=("$(printf '%s\n' "${folders[@]}" | sort -V | tail -n 1)") profile=release output=release suffix=-optimised
fi
# Build outside the repository, or Cargo would treat the old sources as part of the current workspace.
scratch=$(mktemp -d "${TMPDIR:-/tmp}/tenure-released.XXXXXX")
trap 'rm -rf "$scratch"' EXIT

# build_commit COMMIT FILE: all versions share a target directory, because they share most dependencies.
build_commit() {
    local sources=$scratch/$1
    git cat-file -e "$1" 2>/dev/null || {
        echo "This clone lacks the commit $1. Run \`git fetch --unshallow\`, or set TENURE_RELEASED." >&2
        exit 1
    }
    mkdir "$sources"
    # Cargo compares modification times, so the files must not get the commit's date.
    git archive "$1" | tar -x --touch -C "$sources"
    (cd "$sources" && CARGO_TARGET_DIR=$released/target CARGO_INCREMENTAL=0 \
        cargo build --quiet --locked --profile "$profile" --package tenure --bin tenure)
    cp "$released/target/$output/tenure" "$2"
}

mkdir -p "$released"
paths=
for folder in "${folders[@]}"; do
    version=$(basename "$folder") commit=$(cat "$folder/commit")
    binary=$released/tenure-$version$suffix
    if [ ! -x "$binary" ]; then
        echo "Building $version from ${commit:0:7}. This compiles a whole release, and takes a while." >&2
        build_commit "$commit" "$binary.new"
        mv "$binary.new" "$binary"
    fi
    paths+=${paths:+:}$binary
done
echo "$paths"
