# shellcheck shell=bash
# Format, lints and types of the Python and shell scripts.
#
# The scripts that are not listed are older than these linters.

TYPED_PYTHON=(scripts/package.py scripts/bench-scaling.py scripts/runbooks.py scripts/contenders.py
    scripts/contenders/program.py scripts/programs.py scripts/scenarios.py scripts/scenarios/*.py
    scripts/inline-reexports.py scripts/bench-large.py scripts/chart.py scripts/kubernetes.py scripts/count-costs.py
    scripts/compare-behaviour.py scripts/behaviour/*.py scripts/bad-days.py scripts/bad_days/*.py
    scripts/runbook_tenants.py scripts/bench-dns.py scripts/bench-fleet.py scripts/bench_server.py)
SHELL_SCRIPTS=(.ci/run .ci/tools.sh .ci/steps/*.sh scripts/clients/*.sh scripts/packages/*.sh
    scripts/{check,etcd-member,etcd-tenants,fuzz,generators,oidc,proxies,released-binaries,run-tests,test-long,try-packages}.sh
    scripts/dns-clients.sh
    scripts/behaviour/*.sh tests/behaviour/*.sh deploy/helm/check.sh deploy/prometheus/check.sh deploy/debian/p*)

prepare() {
    install_python_linters
}

check() {
    export RUFF_CACHE_DIR=$TOOLS/ruff/cache MYPY_CACHE_DIR=$TOOLS/mypy/cache
    "$TOOLS/ruff/bin/ruff" format --check --line-length 120 "${TYPED_PYTHON[@]}" scripts/packages
    "$TOOLS/ruff/bin/ruff" check --line-length 120 "${TYPED_PYTHON[@]}" scripts/packages
    "$TOOLS/mypy/bin/mypy" --strict "${TYPED_PYTHON[@]}"
    if install_program shellcheck shellcheck; then
        shellcheck "${SHELL_SCRIPTS[@]}"
    else
        echo 'SKIPPED the shell scripts: shellcheck is not installed'
    fi
}
