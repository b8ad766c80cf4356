# shellcheck shell=bash
# Requests that are generated from openapi.yaml get only the responses that it documents.

prepare() {
    install_python_program schemathesis 4.32.5
    build_binary
}

check() {
    generate_requests_for 60
}

# generate_requests_for SECONDS
generate_requests_for() {
    # This step keeps the single worker that a member has on two cores.
    export TOKIO_WORKER_THREADS=1
    ST=$TOOLS/schemathesis/bin/st TENURE_LOG=$TOOLS/schemathesis-node.log TENURE_SERVE_ARGS='--log-level warn' \
        tests/system/with-node.sh tests/system/contract.sh "$1"
}
