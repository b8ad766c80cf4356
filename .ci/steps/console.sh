# shellcheck shell=bash
# The web console passes its type check, lints and unit tests, and works in Chromium.

# A copy keeps node_modules out of the sources. It also has the other files that the tests read.
CONSOLE_COPY=$TOOLS/console
CONSOLE_DIR=$CONSOLE_COPY/src/console

prepare() {
    require_program npm
    build_binary
    rm -rf "$CONSOLE_COPY"
    mkdir -p "$CONSOLE_COPY"
    cp -r --parents src/console openapi.yaml tests/it/auth/rights.txt "$CONSOLE_COPY"
    cd "$CONSOLE_DIR" || return
    npm ci --no-audit --no-fund --silent
    npm run --silent check
}

check() {
    if install_program chromium chromium; then
        npm --prefix "$CONSOLE_DIR" run --silent browse
    else
        echo 'SKIPPED the pages in a browser: chromium is not installed'
    fi
}
