# shellcheck shell=bash
# Licences, sources, duplicate versions and advisories of the Rust dependencies.

DENY_VERSION=0.19.0
DENY_DIR=$TOOLS/cargo-deny-$DENY_VERSION

prepare() {
    [ ! -x "$DENY_DIR/bin/cargo-deny" ] || return 0
    # A download takes seconds, and compiling takes minutes.
    if is_installed micromamba; then
        micromamba create --quiet --yes --prefix "$DENY_DIR" --channel conda-forge "cargo-deny=$DENY_VERSION" && return
    fi
    install_c_compiler
    cargo install --quiet --locked --debug --root "$DENY_DIR" "cargo-deny@$DENY_VERSION"
}

check() {
    local deny=("$DENY_DIR/bin/cargo-deny" --locked --workspace) config=(--config .ci/lint/deny.toml)
    "${deny[@]}" check "${config[@]}" bans licenses sources
    if timeout 60 "${deny[@]}" fetch "${config[@]}" db >/dev/null 2>&1; then
        "${deny[@]}" check "${config[@]}" advisories
    else
        echo 'SKIPPED advisories: the RustSec database cannot be reached'
    fi
}
