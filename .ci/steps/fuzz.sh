# shellcheck shell=bash
# The fuzz targets compile. For changes to the parsers of JSON, queries, .env files and properties, and to `schema`.

prepare() {
    install_c_compiler
}

check() {
    scripts/fuzz.sh --check
}
