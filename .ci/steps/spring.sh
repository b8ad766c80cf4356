# shellcheck shell=bash
# Spring binds the same from our properties and variables as from its own YAML. For changes to names and lists in them.

SPRING_DIR=$TOOLS/spring

prepare() {
    require_program mvn maven
    require_program python3 python3
    mvn --quiet --batch-mode --file tests/interop/spring/pom.xml "-Dmade=$SPRING_DIR" \
        compile dependency:copy-dependencies "-DoutputDirectory=$SPRING_DIR/lib"
    build_binary
}

check() {
    tests/interop/spring/compare.py "$SPRING_DIR"
}
