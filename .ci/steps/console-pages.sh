# shellcheck shell=bash
# The web console works in Chromium. For changes to the console or to the routes that it uses.

PATH=$PATH:$TOOLS/console-proxy/usr/sbin

prepare() {
    is_installed nginx || unpack_packages "$TOOLS/console-proxy" nginx || true
    require_program nginx
    require_program chromium chromium
    require_python
    build_binary
    install_console "$TOOLS/console-pages"
}

check() {
    require_test_files 'src/console/tests/browser/*.js'
    npm --prefix "$TOOLS/console-pages/src/console" run --silent browse
}
