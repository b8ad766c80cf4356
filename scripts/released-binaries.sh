#!/usr/bin/env bash
# Prints the path of the last release's binary, for use as TENURE_RELEASED. With --last-optimised, it is built with the
# profile `release`.
#
# It is kept in target/ci/released. If it is missing, it is built from the commit that tests/released/VERSION/commit
# names.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")/.."

released=$(readlink -m "${CARGO_TARGET_DIR:-target}/ci/released")
folder=$(printf '%s\n' tests/released/*/ | sort -V | tail -n 1)
version=$(basename "$folder") commit=$(cat "$folder/commit")
binary=$released/tenure-$version profile=dev output=debug
if [ "${1:-}" = --last-optimised ]; then
    binary+=-optimised profile=release output=release
fi

if [ ! -x "$binary" ]; then
    git cat-file -e "$commit" 2>/dev/null || {
        echo "This clone lacks the commit $commit. Run \`git fetch --unshallow\`, or set TENURE_RELEASED." >&2
        exit 1
    }
    echo "Building $version from ${commit:0:7}. This compiles a whole release, and takes a while." >&2
    # Build outside the repository, or Cargo would treat the old sources as part of the current workspace.
    sources=$(mktemp -d "${TMPDIR:-/tmp}/tenure-released.XXXXXX")
    trap 'rm -rf "$sources"' EXIT
    # Cargo compares modification times, so the files must not get the commit's date.
    git archive "$commit" | tar -x --touch -C "$sources"
    (cd "$sources" && CARGO_TARGET_DIR=$released/target CARGO_INCREMENTAL=0 \
        cargo build --quiet --locked --profile "$profile" --package tenure --bin tenure)
    cp "$released/target/$output/tenure" "$binary.new"
    mv "$binary.new" "$binary"
fi
echo "$binary"
