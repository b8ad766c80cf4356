# shellcheck shell=bash
# Compiles the optimised program that most steps run. If that fails, the run ends.

check() {
    build_binary
}
