# shellcheck shell=bash
# Format, lints and types of the Python and shell scripts.
#
# The scripts that are not listed are older than these linters.

TYPED_PYTHON=(scripts/{package,bench-scaling,bench-dns,bench-fleet,count-costs}.py scripts/bench/*.py
    .ci/inline-reexports.py tests/system/{bad_days,behaviour,contenders,scenario}/*.py
    tests/system/{bad-days,bench_server,chart,compare-behaviour,contenders,kubernetes,launcher,programs}.py
    tests/system/{patroni-restore,runbooks,runbook_tenants,scenarios}.py tests/interop/{etcd/txn_lines,manifests,spring/compare}.py)
SHELL_SCRIPTS=(.ci/run .ci/*.sh .ci/steps/*.sh scripts/clients/*.sh scripts/packages/*.sh
    scripts/{check,fuzz,released-binaries,test-long,try-packages}.sh
    tests/system/{dns-clients,etcd-member,etcd-tenants,file-watchers,generators,oidc,proxies}.sh
    tests/system/behaviour/*.sh tests/behaviour/*.sh deploy/helm/check.sh deploy/prometheus/check.sh deploy/debian/p*)

prepare() {
    install_python_linters
}

check() {
    export RUFF_CACHE_DIR=$TOOLS/ruff/cache MYPY_CACHE_DIR=$TOOLS/mypy/cache MYPYPATH=tests/system
    local options=(--line-length 120 --target-version "py${PYTHON_VERSION/./}")
    "$TOOLS/ruff/bin/ruff" format --check "${options[@]}" "${TYPED_PYTHON[@]}" scripts/packages
    "$TOOLS/ruff/bin/ruff" check "${options[@]}" "${TYPED_PYTHON[@]}" scripts/packages
    "$TOOLS/mypy/bin/mypy" --strict "${TYPED_PYTHON[@]}"
    if install_program shellcheck shellcheck; then
        shellcheck "${SHELL_SCRIPTS[@]}"
    else
        echo 'SKIPPED the shell scripts: shellcheck is not installed'
    fi
}
