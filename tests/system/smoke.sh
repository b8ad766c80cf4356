#!/usr/bin/env bash
# Runs the command lines of the documentation, in order, against real members.
set -euo pipefail

usage() {
    cat <<'HELP'
usage: tests/system/smoke.sh [FILE...]

Runs every line of the ```sh blocks of Markdown files, but for those of cargo, and the curl lines of the `x-curl: |` blocks
of YAML files: README.md, docs/*.md and openapi.yaml if none are named. Each file has an empty directory and a fresh node.

A line passes if it succeeds, and if a curl line is answered by a status below 400. A comment at its end can expect more:

    curl …     # → 412                 the HTTP status
    curl …     # → 200 {"deleted":1,…  and the output; … stands for anything
    tenure …   # → created, …          the output
    tenure …   # → exit 5 error: …     the exit code, and the output
    tenure …   # until Ctrl-C → …      runs beside the rest of its block, and is ended with it

A line of a released openapi.yaml may fail if tests/released/accepted.txt has `curl: LINE-NUMBER`.

A block that begins like ```yaml file=app.yaml is not run, but written to that file, with its ports and hosts changed as
below. GitHub does not show the name, so give it in the text too.

`tenure serve` and `tenure dev` go on beside the lines that follow, in the place of what served before, unless they --join
it. Ports 2379, 2380, 2479 and so on become 22379, 22380, 22479, and the hosts 10.0.0.… this one.

  TENURE_BIN     the binary; without it, it is built
  TENURE_PORTS   what the ports begin with (22)
HELP
}

case "${1:-}" in
    -h | --help) usage; exit 0 ;;
esac

root=$(readlink -f "$(dirname "$(readlink -f "$0")")/../..")
cd "$root"
ports=${TENURE_PORTS:-22}
asks='(^|[ |(])curl '

# line number, tab, command
lines_of() {
    case "$1" in
        *.md)
            awk '
                /^```/ && name { print start "\twrite_block " name " " start " " NR; name = ""; next }
                /^```[a-z0-9]+ file=/ { name = substr($2, 6); start = NR; next }
                /^```/ { if (sh) print NR "\t"; sh = (!sh && $0 == "```sh"); next }
                !sh || (held == "" && /^(#|cargo |$)/) { next }
                { if (held == "") start = NR; held = held $0 }
                /\\$/ { sub(/\\$/, "", held); next }
                { print start "\t" held; held = "" }
            ' "$1"
            ;;
        *.yaml)
            awk '
                { match($0, /^ */); indent = RLENGTH }
                block && NF && indent <= level { block = 0 }
                block && NF { sub(/^ */, ""); if ($0 ~ /(^|[ |(])curl /) print NR "\t" $0 }
                /^ *x-curl: \|$/ { block = 1; level = indent }
            ' "$1"
            ;;
        *) echo "smoke: $1: neither Markdown nor YAML" >&2; exit 2 ;;
    esac
}

# The documented lines say just `curl`: this is what they get. The status goes to the error output.
# shellcheck disable=SC2329
curl() {
    command curl -sS --noproxy '*' --max-time 60 -w '%{stderr}\nstatus %{http_code}\n' "$@"
}

# As a pattern of the shell: … is anything, the rest is itself.
pattern_of() {
    printf '%s' "$1" | sed -e 's/[][\\*?+@!()|]/\\&/g' -e 's/…/*/g'
}

matches() {
    # shellcheck disable=SC2254
    case $1 in
        $2) return 0 ;;
        *) return 1 ;;
    esac
}

here() {
    sed -E -e "s/:2([3-9])(79|80|81)\b/:$ports\1\2/g" -e 's/\b0\.0\.0\.0:/127.0.0.1:/g' -e 's,//10\.0\.0\.,//127.0.0.,g' <<<"$1"
}

# Writes the file $1 from the block whose fences are on the lines $2 and $3 of the page.
# shellcheck disable=SC2317,SC2329
write_block() {
    here "$(cd "$root" && sed "1,$2d;$3,\$d" "$file")" >"$1"
}

end() {
    [ $# -gt 0 ] || return 0
    kill -TERM "$@" 2>/dev/null || true
    wait "$@" 2>/dev/null || true
}

# Ends what a file has started, and leaves nothing of it.
# shellcheck disable=SC2317,SC2329
clean() {
    end "${!beside[@]}" "${servers[@]}"
    cd "$root"
    rm -rf "$scratch"
}

answers() {
    command curl -fsS --noproxy '*' --max-time 5 -o /dev/null "$1" 2>/dev/null
}

# `tenure serve …` and `tenure dev …` go on; what follows them is run once they serve.
serve() {
    local command ready
    if [[ $1 != *' --join '* ]]; then
        end "${servers[@]}"
        servers=()
    fi
    if [[ $1 == 'tenure dev'* ]]; then
        ready=http://127.0.0.1:${ports}579
        command="$1 --client-port ${ports}379 --peer-port ${ports}380"
    else
        ready=http://127.0.0.1:${ports}97${#servers[@]}
        command="env TENURE_LISTEN_CLIENT=127.0.0.1:${ports}379 TENURE_LISTEN_PEER=127.0.0.1:${ports}380 "
        command+="TENURE_LISTEN_METRICS=$ready $1"
    fi
    # Somebody else's must not be taken for ours.
    if answers "$ready/livez"; then
        echo "something else answers at $ready: TENURE_PORTS chooses other ports"
        return 1
    fi
    # A prompt that stays open.
    [ -p .prompt ] || mkfifo .prompt
    eval "exec $command" <>.prompt >>.log 2>&1 &
    servers+=($!)
    for _ in $(seq 1 300); do
        ! answers "$ready/readyz" || return 0
        kill -0 $! 2>/dev/null || break
        sleep 0.1
    done
    echo 'it does not serve; its log ends with:'
    tail -n 5 .log
    return 1
}

# Says how a line went: what was wanted, and what came.
tell() {
    local number=$1 command=$2 verdict=$3 expected=$4 out=$5
    total=$((total + 1))
    if [[ $file == *tests/released/* ]] && grep -qx "curl: $number" "$root/tests/released/accepted.txt"; then
        if [ "$verdict" = ok ]; then verdict='passes, so remove it from accepted.txt'; else verdict=accepted; fi
    fi
    printf '%-24s %5s  %s\n' "$file" "$number" "$verdict: ${command:0:110}"
    [[ $verdict != ok && $verdict != accepted ]] || return 0
    failed=$((failed + 1))
    [ -z "$expected" ] || printf '    expected %s\n' "$expected"
    printf '    answered %s\n' "${out:0:600}"
}

run_line() {
    local number=$1 command=$2 expected='' want='' exit=0 code=0 status='' out verdict=ok
    if [[ $command == *'# → '* ]]; then
        expected=${command##*'# → '}
        command=${command%'# → '*}
    elif [[ $command == *'# until Ctrl-C'* ]]; then
        expected=${command##*'# until Ctrl-C'}
        command=${command%'# until Ctrl-C'*}
        eval "exec $command" >".beside$number" 2>&1 </dev/null &
        beside[$!]="$number"$'\t'"$command"$'\t'"${expected# → }"
        # Until it follows what comes next.
        sleep 1
        return
    fi
    if [[ $expected =~ ^([1-5][0-9][0-9])( (.*))?$ ]]; then
        want=${BASH_REMATCH[1]} expected=${BASH_REMATCH[3]}
    elif [[ $expected =~ ^exit\ ([0-9]+)( (.*))?$ ]]; then
        exit=${BASH_REMATCH[1]} expected=${BASH_REMATCH[3]}
    fi
    if [[ $command =~ ^tenure\ (serve|dev)( |$) ]]; then
        serve "$command" >.out || code=$?
    elif [[ $command =~ $asks ]]; then
        eval "$command" >.out 2>.err </dev/null || code=$?
        status=$(sed -n 's/^status \([0-9]*\)$/\1/p' .err | tail -n 1)
        [ "$code" = 0 ] || cat .err >>.out
    else
        eval "$command" >.out 2>&1 </dev/null || code=$?
    fi
    out=$(tr -d '\000\r' <.out)
    if [ "$code" != "$exit" ]; then
        verdict="exit code $code"
    elif [ -n "$want" ] && [ "$status" != "$want" ]; then
        verdict="status $status, not $want"
    elif [ -z "$want" ] && [ "${status:-200}" -ge 400 ]; then
        verdict="status $status"
    elif [ -n "$expected" ] && ! matches "$out" "$(pattern_of "$expected")"; then
        verdict='other output'
    fi
    tell "$number" "$command" "$verdict" "$expected" "$out"
}

# Ends the commands that go on until then: they must be there still, and have said what is expected.
end_beside() {
    local process number command expected verdict
    for process in "${!beside[@]}"; do
        IFS=$'\t' read -r number command expected <<<"${beside[$process]}"
        verdict='other output'
        for _ in $(seq 1 50); do
            kill -0 "$process" 2>/dev/null || { verdict='it has ended'; break; }
            if [ -z "$expected" ] || matches "$(cat ".beside$number")" "$(pattern_of "$expected")"; then
                verdict=ok
                break
            fi
            sleep 0.1
        done
        tell "$number" "$command" "$verdict" "$expected" "$(cat ".beside$number")"
    done
    # One command's output may depend on another, so none is ended until all are checked.
    for process in "${!beside[@]}"; do
        end "$process"
        unset "beside[$process]"
    done
}

# In a shell of its own, which tidies up as it ends.
run_file() {
    file=$1 total=0 failed=0 servers=()
    declare -gA beside=()
    mapfile -t lines < <(lines_of "$file")
    if [ ${#lines[@]} -eq 0 ]; then
        echo "smoke: $file: no command line was found"
        # A page may do without.
        [[ $file == docs/*.md ]]
        return
    fi
    scratch=$(mktemp -d "${TMPDIR:-/tmp}/tenure-smoke.XXXXXX")
    trap clean EXIT
    mkdir "$scratch/.bin"
    ln -s "$program" "$scratch/.bin/tenure"
    cd "$scratch"
    export HOME=$scratch PATH=$scratch/.bin:$PATH TENURE_ENDPOINTS=127.0.0.1:${ports}379
    # A busy disk is no reason to lose the lead.
    export TENURE_ELECTION_TIMEOUT=1s..2s
    serve 'tenure serve' || return 1
    for line in "${lines[@]}"; do
        if [[ $line == *$'\t' ]]; then
            end_beside
        else
            run_line "${line%%$'\t'*}" "$(here "${line#*$'\t'}")"
        fi
    done
    echo "$file: $((total - failed)) of $total lines passed"
    [ "$failed" -eq 0 ]
}

if [ -z "${TENURE_BIN:-}" ]; then
    cargo build --quiet --locked --bin tenure
    TENURE_BIN=${CARGO_TARGET_DIR:-$root/target}/debug/tenure
fi
program=$(readlink -f "$TENURE_BIN")
# Neither what is said to this script nor what a person has set up is for the members.
unset XDG_CONFIG_HOME "${!TENURE_@}" "${!ETCD_@}"
[ $# -gt 0 ] || set -- README.md docs/*.md openapi.yaml
bad=0
for file in "$@"; do
    (run_file "$file") || bad=1
done
exit "$bad"
