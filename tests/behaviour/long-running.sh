# shellcheck shell=bash
# Functions for the programs that disturb long-running commands. `functions.sh` includes them.

# `has_worked` knows what each of these writes once it works. Their children end by themselves if they are left behind.
CHILD="sh -c 'echo up; exec sleep 120'"
declare -A LONG_RUNNING=(
    [watch]="watch app/ --prefix --initial"
    [watch-handler]="watch app/color --initial -- printenv TENURE_VALUE"
    [ls]="ls app/ --watch"
    [run]="run --prefix app/ --restart -- $CHILD"
    [rolling]="run --prefix app/ --restart --rolling app --settle 100ms -- $CHILD"
    [render]="render color.j2 --to render.out"
    [discover]="discover web --watch"
    [discover-file]="discover web --template web.j2 --to discover-file.out"
    [observe]="elect boss --observe"
    [elect]="elect chief --ttl 10s --grace 1s -- $CHILD"
    [lock]="lock deploy --ttl 10s --grace 1s -- $CHILD"
    [sem]="sem builds --limit 2 --ttl 10s --grace 1s -- $CHILD"
    [lease]="lease hold --ttl 10s --put workers/1=busy -- $CHILD"
    [register]="register api/1 api1:80 --ttl 10s -- $CHILD"
    [dns]="dns --listen 127.0.0.1:0"
)
# All but `dns`. A program can set another list.
NAMES=${NAMES:-watch watch-handler ls run rolling render discover discover-file observe elect lock sem lease register}
# A command that still runs after this many seconds counts as going on. It is twice the TTL.
PATIENCE=20

store_long_running_data() {
    store <<<$'app/color red\nservices/web/1 web1:80'
    api PUT '/v1/elections/boss/claims/other?ttl=1h' -d node-1 >/dev/null
    mkdir ../long
    echo '{{ key("app/color") }}' >../long/color.j2
    echo '{{ services.web | length }}' >../long/web.j2
}

# Turns authentication on, and creates `ann`, who may do everything, and `bob`, who may do nothing.
create_users() {
    tenure auth enable --user root:pw && tenure user add ann:pw --role root && tenure user add bob:pw
} >/dev/null

# disturb ACTION [OPTION...]: starts the commands with these options. Once each works or has ended, it runs ACTION,
# which finds their process ids in `pids`. Then it prints for each command whether it worked, and its exit code if it
# has ended.
disturb() {
    local action=$1 batch name deadline
    local -A pids
    cd ../long && rm -f ./*.{out,stdout,log} || return
    # `register` starts its command if it has no answer within 5 s. On a busy machine, the others' logins take that long.
    for batch in "$(tr ' ' '\n' <<<"$NAMES" | grep -x register)" "$(tr ' ' '\n' <<<"$NAMES" | grep -vx register)"; do
        deadline=$((SECONDS + PATIENCE))
        for name in $batch; do
            # A shell's background jobs ignore SIGINT. The commands must not find root's saved login.
            eval "exec env --default-signal HOME=$PWD tenure ${*:2} ${LONG_RUNNING[$name]}" >"$name.stdout" 2>"$name.log" &
            pids[$name]=$!
        done
        for name in $batch; do
            until has_worked "$name" || ! is_running "${pids[$name]}" || ((SECONDS > deadline)); do sleep 0.1; done
        done
    done
    if [ -n "$action" ]; then
        eval "$action" >/dev/null
        deadline=$((SECONDS + PATIENCE))
    fi
    for name in $NAMES; do
        while is_running "${pids[$name]}" && ((SECONDS <= deadline)); do sleep 0.1; done
        printf '%s: %s, ' "$name" "$(has_worked "$name" && echo worked || echo 'never worked')"
        if is_running "${pids[$name]}"; then echo 'goes on'; else wait "${pids[$name]}"; echo "exit $?"; fi
    done
    kill "${pids[@]}" 2>/dev/null
    wait
}

has_worked() {
    case $1 in
        dns) grep -qs 127.0.0.1 dns.log ;;
        *) [ -s "$1.stdout" ] || [ -s "$1.out" ] ;;
    esac
}

is_running() {
    kill -0 "$1" 2>/dev/null
}
