# shellcheck shell=bash
# Backups to an S3 server that is slow and fails. For changes to how backups are uploaded.

prepare() {
    build_binary
}

check() {
    cargo clippy --locked --quiet --package tenure-test-s3 --tests -- -D warnings
    TENURE_TIMED=1 .ci/run-tests.sh --package tenure-test-s3
}
