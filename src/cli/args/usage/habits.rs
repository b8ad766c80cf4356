//! What users of etcdctl, Consul, Redis and kubectl type, and how Tenure spells it. A row only gives a hint for a line
//! that has failed, so it promises nothing.
//!
//! | In a row | Means |
//! |---|---|
//! | `{name}` | any word but an option. `{name-1}` gives back one less than that number |
//! | `a\|b` | either word |
//! | `…` | the words that nothing else in the row matches. The replacement keeps them |
//! | `,` | separates options, all of which must be there |
//! | `''` | an empty word |
//!
//! The words before `…` must begin the typed line, and those after it may stand anywhere. So `get … --count-only`
//! matches `get --count-only a/`.
//!
//! The first row that matches is used, and then the next on its result. Add a line to
//! `tests/it/cli/newcomers/guesses.txt` for each row. This module must not know how a row is matched.

pub(super) const HABITS: &[(&str, &str)] = &[
    // etcdctl
    ("get … --prefix, --keys-only", "ls --recursive …"),
    ("get … --prefix, --count-only", "ls --count …"),
    ("get … --print-value-only", "get … -o value"),
    ("get … --consistency s", "get … --stale"),
    ("put … --ignore-lease", "put … --keep-ttl"),
    ("watch … --rev {revision}", "watch --after {revision-1} …"),
    ("watch … --prev-kv", "watch --prev …"),
    ("lease timetolive …", "lease show …"),
    ("lease keep-alive … --once", "lease keepalive …"),
    ("lease keep-alive …", "lease hold --keep …"),
    ("lock {name} {program} …", "lock {name} -- {program} …"),
    ("lock --ttl {ttl} {name} {program} …", "lock {name} --ttl {ttl} -- {program} …"),
    ("elect … -l|--listen", "elect --observe …"),
    ("elect {name} {value} …", "elect {name} --value {value} …"),
    ("endpoint status … --cluster", "member ls …"),
    ("endpoint health … --cluster", "doctor …"),
    ("endpoint status …", "status …"),
    ("endpoint health …", "health …"),
    ("endpoint hashkv …", "hash …"),
    ("alarm list …", "doctor …"),
    ("compaction …", "compact …"),
    ("move-leader …", "leader move …"),
    ("snapshot status …", "snapshot inspect …"),
    ("role grant-permission {role} read {key} … --prefix", "role grant {role} --read {key}* …"),
    ("role grant-permission {role} readwrite {key} … --prefix", "role grant {role} --read {key}* --write {key}* …"),
    ("role grant-permission {role} read {key} …", "role grant {role} --read {key} …"),
    ("role grant-permission {role} readwrite {key} …", "role grant {role} --read {key} --write {key} …"),
    // Consul
    ("kv get … -keys", "ls …"),
    ("kv get … -recurse", "get … --prefix"),
    ("kv get … -detailed", "get --meta …"),
    ("kv get …", "get …"),
    ("kv put … -cas, -modify-index {revision}", "put --cas {revision} …"),
    ("kv put …", "put …"),
    ("kv delete … -recurse", "del … --prefix"),
    ("kv delete …", "del …"),
    ("kv export …", "export …"),
    ("watch … -type key, -key {key}", "watch {key} …"),
    ("watch … -type keyprefix, -prefix {prefix}", "watch --prefix {prefix} …"),
    ("watch … -type service, -service {name}", "discover {name} --watch …"),
    ("catalog services …", "discover …"),
    ("services register … -name {name}, -address {host}, -port {port}", "register {name}/1 {host}:{port} …"),
    ("members …", "member ls …"),
    ("operator raft list-peers …", "member ls …"),
    // Redis
    ("set … nx", "set … --create"),
    ("set … ex {seconds}", "set … --ttl {seconds}"),
    ("set … px {ms}", "set … --ttl {ms}ms"),
    ("set … keepttl", "set … --keep-ttl"),
    ("setnx {key} {value} …", "put {key} {value} --create …"),
    ("setex {key} {seconds} {value} …", "put {key} {value} --ttl {seconds} …"),
    ("keys {pattern} …", "ls --match {pattern} …"),
    ("scan 0 … match {pattern}", "ls --match {pattern} …"),
    ("scan 0", "ls --recursive"),
    ("dbsize …", "ls --count …"),
    ("exists|stat {key} …", "get {key} --meta …"),
    ("expire {key} {seconds} …", "ttl {key} --set {seconds} …"),
    ("persist {key} …", "ttl {key} --clear …"),
    ("incrby {key} {amount} …", "incr {key} {amount} …"),
    ("decr {key} …", "incr {key} -1 …"),
    ("decrby {key} {amount} …", "incr {key} -{amount} …"),
    ("hset {key} {field} {value}", "put {key}/{field} {value}"),
    ("hget {key} {field} …", "get {key}/{field} …"),
    ("hgetall {key} …", "get --prefix {key}/ …"),
    ("rename …", "mv …"),
    ("subscribe …", "watch …"),
    ("monitor …", "watch …"),
    ("multi", "txn --interactive"),
    ("ping …", "health …"),
    ("info|cluster-info …", "status …"),
    // kubectl
    ("get configmap|configmaps|cm {name} … -o yaml", "get --prefix {name}/ --manifest {name} …"),
    ("get|describe configmap|configmaps|cm {name} …", "get --prefix {name}/ …"),
    ("get configmap|configmaps|cm …", "ls …"),
    ("create configmap|cm {name} … --from-literal {key}={value}", "put {name}/{key} {value} …"),
    ("create namespace|ns …", "namespace add …"),
    ("apply … --dry-run client|server", "apply … --dry-run"),
    ("apply … --prune false", "apply … --keep-extra"),
    ("apply … -R|--recursive|--prune", "apply …"),
    ("diff … -f {file}, --prefix {prefix}", "apply -f {file} --prefix {prefix} --dry-run …"),
    ("diff … -f {file}", "apply -f {file} --prefix PREFIX/ --dry-run …"),
    ("config get-contexts …", "context ls …"),
    ("config use-context …", "context use …"),
    // Options of all commands
    ("… -w|--write-out json", "-o json …"),
    ("… -w|--write-out table|simple", "…"),
    ("… --command-timeout {timeout}", "--timeout {timeout} …"),
    ("… --endpoint|-http-addr {url}", "--endpoints {url} …"),
    ("… -stale", "… --stale"),
    ("… -n {namespace}", "--ns {namespace} …"),
];
