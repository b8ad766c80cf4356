# shellcheck shell=bash
# Patroni keeps its primary through a restore from before a switchover. For changes to restores or leases.

UNPACKED_DIR=$TOOLS/postgresql

# Prints the folder with the programs of the newest PostgreSQL.
find_postgres() {
    { compgen -G '/usr/lib/postgresql/*/bin/postgres' || compgen -G "$UNPACKED_DIR/usr/lib/postgresql/*/bin/postgres"; } |
        sort -V | tail -n 1 | xargs -r dirname
}

prepare() {
    find_postgres >/dev/null || unpack_packages "$UNPACKED_DIR" postgresql || true
    find_postgres >/dev/null || end_step_without PostgreSQL
    install_python_program patroni 4.1.6 '[etcd3,psycopg3]'
    build_binary
}

check() {
    PATRONI_DIR=$TOOLS/patroni/bin POSTGRES_DIR=$(find_postgres) \
        LD_LIBRARY_PATH=$UNPACKED_DIR/usr/lib/$(uname -m)-linux-gnu tests/system/patroni-restore.py
}
