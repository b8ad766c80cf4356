# shellcheck shell=bash
# Spring binds the same from our properties and variables as from its own YAML. For changes to names and lists in them.

SPRING_DIR=$TOOLS/spring

prepare() {
    require_java
    require_python
    # Jars of earlier versions would stay on the class path.
    rm -rf "${SPRING_DIR:?}/lib"
    mvn --quiet --batch-mode --file tests/interop/spring/pom.xml "-Dmade=$SPRING_DIR" \
        compile dependency:copy-dependencies "-DoutputDirectory=$SPRING_DIR/lib"
    build_binary
}

check() {
    tests/interop/spring/compare.py "$SPRING_DIR"
}
