# shellcheck shell=bash
# The long form of the step `contract`. For changes to openapi.yaml or to the REST API.

source .ci/steps/contract.sh

check() {
    generate_requests_for 150
}
