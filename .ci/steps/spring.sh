# shellcheck shell=bash
# Spring binds the same lists from `--indexed-lists` as from its own YAML. For changes to how lists are printed.

SPRING_DIR=$TOOLS/spring

prepare() {
    require_program mvn maven
    mvn --quiet --batch-mode --file tests/interop/spring/pom.xml "-Dmade=$SPRING_DIR" \
        compile dependency:copy-dependencies "-DoutputDirectory=$SPRING_DIR/lib"
    build_binary
}

check() {
    tests/interop/spring/compare.sh "$SPRING_DIR"
}
