//! The one list of a member's settings. Flags, variables, file keys, help and the reference are all
//! derived from it.

#[derive(Debug, Clone, Copy)]
pub struct KeyDef {
    /// The name as a flag and in the file. The variable is `TENURE_` plus this name in upper snake case.
    pub name: &'static str,
    pub value_name: &'static str,
    pub default: &'static str,
    pub help: &'static str,
    /// Whether the value is masked wherever it is shown.
    pub secret: bool,
    /// Whether SIGHUP applies a new value without a restart.
    pub live: bool,
}

const MASK: &str = "********";

impl KeyDef {
    /// Returns the value for display and error messages, masked if it is secret.
    pub(super) fn mask_if_secret<'a>(&self, text: &'a str) -> &'a str {
        if self.secret && !text.is_empty() { MASK } else { text }
    }
}

const fn key(name: &'static str, value_name: &'static str, default: &'static str, help: &'static str) -> KeyDef {
    KeyDef { name, value_name, default, help, secret: false, live: false }
}

const fn secret_key(name: &'static str, value_name: &'static str, default: &'static str, help: &'static str) -> KeyDef {
    KeyDef { secret: true, ..key(name, value_name, default, help) }
}

const fn reloadable_key(
    name: &'static str,
    value_name: &'static str,
    default: &'static str,
    help: &'static str,
) -> KeyDef {
    KeyDef { live: true, ..key(name, value_name, default, help) }
}

pub const KEYS: &[KeyDef] = &[
    key("name", "NAME", "n1", "Name of this member"),
    key("data-dir", "DIR", "./tenure-data", "Directory for this member's log, Raft snapshots and state"),
    key(
        "encryption-key-file",
        "FILE",
        "",
        "Encrypt the data directory with the key in this file, which `openssl rand -base64 32` creates",
    ),
    key(
        "old-encryption-key-file",
        "FILE",
        "",
        "The key that the data directory has so far, to change it or, without --encryption-key-file, to turn encryption off",
    ),
    key(
        "listen-client",
        "HOST:PORT",
        "127.0.0.1:2379",
        "Addresses to listen on for clients, separated by commas; port 0 picks a free port",
    ),
    key(
        "advertise-client",
        "URL",
        "",
        "URL at which clients can reach this member [default: the --listen-client address, with http:// or https://]",
    ),
    key(
        "listen-peer",
        "HOST:PORT",
        "127.0.0.1:2380",
        "Address to listen on for other members; port 0 picks a free port",
    ),
    key(
        "advertise-peer",
        "URL",
        "",
        "URL at which other members can reach this member [default: the --listen-peer address, with http://]",
    ),
    key(
        "proxy-protocol",
        "ADDRESS,…",
        "",
        "Addresses or networks of load balancers that send the client's address with the PROXY protocol",
    ),
    key(
        "listen-namespace",
        "NAME=HOST:PORT,…",
        "",
        "Additional client addresses that each serve a single namespace; may be repeated",
    ),
    key(
        "namespace-domain",
        "DOMAIN",
        "",
        "Select namespaces by host name: requests to team-a.DOMAIN use the namespace team-a",
    ),
    key(
        "listen-metrics",
        "URL",
        "",
        "Also serve health checks and metrics at this URL, without authentication, such as http://127.0.0.1:2381",
    ),
    key(
        "tls-cert",
        "FILE",
        "",
        "Turn on TLS for clients with this server certificate, in PEM format, followed by any intermediates",
    ),
    key("tls-key", "FILE", "", "Private key for --tls-cert [default: read from the --tls-cert file]"),
    key(
        "tls-auto",
        "true|false",
        "false",
        "Turn on TLS with a self-signed certificate if --tls-cert is not set; clients must be told to trust it",
    ),
    key(
        "tls-mode",
        "allow|prefer|require",
        "",
        "Whether clients must use TLS once it is on: `require` (TLS only), `prefer` (TLS or plaintext; the default \
         --advertise-client URL is https) or `allow` (TLS or plaintext; that URL is http) [default: require]",
    ),
    key("tls-client-ca", "FILE", "", "CA certificates for verifying client certificates"),
    key(
        "tls-client-auth",
        "none|optional|required",
        "",
        "Whether clients must present a certificate [default: `required` if --tls-client-ca is set, otherwise `none`]",
    ),
    key("tls-client-crl", "FILE", "", "Certificate revocation list (CRL) for client certificates"),
    key("tls-client-hosts", "HOST,…", "", "Accept only client certificates that are issued for one of these hosts"),
    key(
        "tls-client-user",
        "cn|dns|uri|none",
        "cn",
        "Field of a client certificate to use as the user name: `cn` (common name), `dns` (DNS name), `uri` or `none`",
    ),
    key("tls-min-version", "1.2|1.3", "1.2", "Lowest TLS version to accept"),
    key("tls-max-version", "1.2|1.3", "1.3", "Highest TLS version to accept"),
    key("tls-cipher-suites", "NAME,…", "", "Cipher suites to allow for TLS 1.2, named as in Go and etcd"),
    key("initial-cluster", "NAME=URL,…", "", "Names and peer URLs of all members of a new cluster, including this one"),
    key(
        "bootstrap-expect",
        "COUNT",
        "0",
        "Form a new cluster once this many members have found each other through --join, among them a majority of those \
         that it lists; not for later members",
    ),
    key("join", "URL,…", "", "Peer URLs of members to form a cluster with, or of a cluster to join; may be repeated"),
    key(
        "autopilot",
        "true|false",
        "false",
        "Turn on autopilot if this member creates a new cluster; in an existing one, run `tenure autopilot on`",
    ),
    key(
        "zone",
        "NAME",
        "",
        "This member's failure domain, such as a rack or an availability zone; autopilot spreads replicas over them",
    ),
    key(
        "peer-tls-cert",
        "FILE",
        "",
        "This member's certificate for peer connections, in PEM format; without it, members encrypt with \
         their own keys",
    ),
    key("peer-tls-key", "FILE", "", "Private key for --peer-tls-cert [default: read from the --peer-tls-cert file]"),
    key("peer-tls-ca", "FILE", "", "CA certificates for verifying other members' certificates"),
    key("peer-tls-crl", "FILE", "", "Certificate revocation list (CRL) for member certificates"),
    key("peer-tls-hosts", "HOST,…", "", "Accept only member certificates that are issued for one of these hosts"),
    key("peer-tls-names", "NAME,…", "", "Accept only member certificates that have one of these common names"),
    secret_key(
        "join-token",
        "TOKEN",
        "",
        "Token that admits this member to the cluster given with --join, as printed by `tenure member add`",
    ),
    key(
        "cluster-secret-file",
        "FILE",
        "",
        "File with a secret shared by all members; a member without the same secret cannot form or join the cluster",
    ),
    reloadable_key(
        "quota-bytes",
        "BYTES",
        "2GiB",
        "Maximum size of the data, including history; writes that would exceed it are refused",
    ),
    reloadable_key(
        "auto-compact",
        "auto|AGE|COUNT|off",
        "auto",
        "How much history to keep: `auto` (30 days, but no more than 1GiB or a quarter of --quota-bytes), a duration \
         such as 24h, a number of revisions, or `off` (keep everything)",
    ),
    key(
        "auto-compact-min-age",
        "DURATION",
        "0s",
        "If --auto-compact is a number of revisions, also keep those that are younger than this",
    ),
    key(
        "snapshot-bytes",
        "BYTES",
        "64MiB",
        "Take a Raft snapshot when the log has grown by this much, or by a quarter of the last one's size if that is \
         more. Members add different margins to this, so that they do not all take one at once. They also take one \
         when a restart would need long to apply the log, or the disk is nearly full. At most a sixteenth of the disk \
         applies",
    ),
    reloadable_key(
        "memory-limit",
        "BYTES",
        "",
        "Memory that this member may use. Near it, writes that add data are refused; 0 means no limit [default: the \
         lowest of the host's memory, the cgroup's limit and ulimit]",
    ),
    key(
        "value-cache-bytes",
        "BYTES",
        "512MiB",
        "Memory for caching the most recent values. If you do not set it, it is at most an eighth of the memory limit",
    ),
    reloadable_key(
        "admission-bytes",
        "BYTES",
        "256MiB",
        "Refuse new requests while the requests and responses in progress exceed this size. If you do not set it, it \
         shrinks to an eighth of the memory limit, but not below 32 MiB",
    ),
    key("heartbeat", "DURATION", "100ms", "How often the leader sends heartbeats to the other members"),
    key(
        "election-timeout",
        "MIN..MAX",
        "300ms..600ms",
        "A follower starts an election when the leader has been silent for between MIN and MIN + MAX, depending on \
         how steady its heartbeats were, or at once if the leader's process has died. If you raise this, it always \
         waits for MIN + MAX. A failed election is repeated after MAX, and after a longer wait each time",
    ),
    key(
        "max-concurrent-streams",
        "COUNT",
        "10000",
        "Maximum number of open requests on one HTTP/2 connection, including watches",
    ),
    key("max-request-bytes", "BYTES", "1536KiB", "Maximum size of a request body"),
    key(
        "max-txn-ops",
        "COUNT",
        "128",
        "Maximum number of operations in a transaction, at least 128. The leader's value applies to the whole cluster",
    ),
    reloadable_key(
        "disk-reserve-bytes",
        "BYTES",
        "256MiB",
        "Refuse writes that add data unless a majority of the voters have this much free disk space, besides what they \
         need to delete and compact their data. If you do not set it, the smaller of 256MiB and 5% of the disk applies",
    ),
    reloadable_key("disk-stall-abort", "DURATION", "60s", "Exit if the disk hangs for longer than this; 0 means never"),
    key(
        "watch-progress-notify-interval",
        "DURATION",
        "10m",
        "How often to send progress notifications to etcd watches that request them",
    ),
    key(
        "initial-root-password-file",
        "FILE",
        "",
        "Turn on authentication in a new cluster before it serves anything, with the password in this file for the user \
         root. It has no effect on a cluster that has been used",
    ),
    key(
        "allow-open-access",
        "true|false",
        "false",
        "Let other hosts read and change all data, and add members, while neither logins nor client certificates are \
         required. Without it, such a member serves only its own host",
    ),
    key(
        "auth-token",
        "simple|jwt,…",
        "simple",
        "Type of token that etcd clients receive when they log in: `simple` (a random string), or a JWT with etcd's \
         options, such as jwt,sign-method=RS256,priv-key=FILE",
    ),
    key(
        "auth-token-ttl",
        "DURATION",
        "5m",
        "How long a token from a login through etcd's API stays valid after its last use. It does not apply to \
         `tenure login`, the console or named tokens",
    ),
    key("password-min-length", "COUNT", "0", "Minimum number of characters in a new password"),
    key(
        "password-retry-delay",
        "DURATION",
        "0s",
        "After a wrong password, delay the next guess for that user from that address by this long",
    ),
    key(
        "oidc-issuer",
        "URL",
        "",
        "URL of an OpenID Connect (OIDC) identity provider whose tokens this cluster accepts",
    ),
    key(
        "oidc-client-id",
        "ID,…",
        "",
        "Client ids that an OIDC token may be issued for; `tenure login --oidc` uses the first",
    ),
    key(
        "oidc-authorized-parties",
        "ID,…",
        "",
        "Other clients that may get a token for --oidc-client-id and use it here, as its `azp` claim names them",
    ),
    key(
        "oidc-roles",
        "RULES",
        "",
        "Give roles to OIDC users by the fields (claims) of their token. Each rule is CLAIM=VALUE:ROLE, such as \
         groups=ops:root; separate rules with semicolons. A * in VALUE matches any text, and a * in ROLE inserts that \
         text",
    ),
    key(
        "oidc-scopes",
        "SCOPES",
        "",
        "Scopes to ask for when a user logs in with OIDC, separated by commas [default: openid, and those of profile, \
         email, groups and offline_access that the provider lists]",
    ),
    key("oidc-user-claim", "CLAIM", "sub", "Field (claim) of an OIDC token to use as the user name"),
    key("oidc-user-prefix", "TEXT", "oidc:", "Prefix to add to user names from OIDC tokens"),
    key(
        "oidc-keys",
        "FILE",
        "",
        "Read the OIDC identity provider's public keys (JWKS) from this file instead of fetching them",
    ),
    key("oidc-ca", "FILE", "", "CA certificates to trust for the OIDC identity provider, instead of the system's"),
    key("shutdown-timeout", "DURATION", "15s", "Maximum time for a graceful shutdown"),
    key(
        "log-format",
        "auto|text|json",
        "auto",
        "Format of log lines; `auto` means text on a terminal and JSON otherwise",
    ),
    reloadable_key(
        "log-level",
        "LEVEL",
        "info",
        "How much to log: error, warn, info, debug or trace. To set it for single modules, add MODULE=LEVEL, \
         separated by commas",
    ),
    key(
        "audit-log",
        "FILE|stderr",
        "",
        "Write an audit log here: one line of JSON for each change, refusal, login and administrative action",
    ),
    key(
        "audit-reads",
        "none|all|PREFIX,…",
        "none",
        "Reads to record in the audit log: `none`, `all`, or those of keys with one of the given prefixes",
    ),
    key("audit-strict", "true|false", "false", "Refuse changes while the audit log cannot be written"),
    key("audit-log-bytes", "SIZE", "100MiB", "Size at which the audit log file is rotated"),
    key("audit-log-files", "COUNT", "10", "Number of rotated audit log files to keep"),
    key(
        "backup-to",
        "DIR|URL",
        "",
        "Back up continuously to a directory, s3://bucket/path, gs://… or az://…; use the same value on all members",
    ),
    key("backup-key-file", "FILE", "", "Encrypt backups with the key (from age-keygen) or the passphrase in this file"),
    key(
        "allow-unencrypted-backups",
        "true|false",
        "false",
        "Let a member with --encryption-key-file back up without --backup-key-file",
    ),
    key(
        "backup-keep",
        "DURATION",
        "7d",
        "How long to keep continuous backups (--backup-to), and so how far back a restore can go",
    ),
    key("backup-images", "COUNT", "2", "Minimum number of images (full backups) to keep"),
    key(
        "backup-every",
        "DURATION",
        "1d",
        "Maximum time between images (full backups); one is written sooner if the log grows large",
    ),
    key("cors-origin", "ORIGIN,…", "", "Origins of web pages that may call this member from a browser (CORS)"),
    key("etcd-metrics", "true|false", "true", "Also expose metrics under etcd's names, for existing etcd dashboards"),
];

/// The settings without which a member still runs, but leaves data or access unprotected.
pub(super) const PROTECTIONS: &[&str] = &[
    "encryption-key-file",
    "backup-key-file",
    "initial-root-password-file",
    "cluster-secret-file",
    "tls-cert",
    "tls-client-ca",
    "tls-client-crl",
    "tls-client-hosts",
    "peer-tls-cert",
    "peer-tls-crl",
    "peer-tls-hosts",
    "peer-tls-names",
    "audit-log",
];

/// Whether `name` is one of `PROTECTIONS`, is empty, and would protect something under the other settings.
pub(super) fn is_missing_protection<'a>(name: &str, setting: impl Fn(&str) -> &'a str) -> bool {
    let is_needless = match name {
        "backup-key-file" => setting("backup-to").is_empty(),
        "cluster-secret-file" => !setting("peer-tls-ca").is_empty(),
        "tls-cert" => setting("tls-auto") == "true",
        _ => false,
    };
    PROTECTIONS.contains(&name) && setting(name).is_empty() && !is_needless
}

/// Variables that the client reads. They are never reported as misspelled server settings.
pub(super) const CLIENT_VARIABLES: &[&str] = &[
    "ENDPOINTS",
    "TIMEOUT",
    "CONTEXT",
    "NAMESPACE",
    "USER",
    "PASSWORD_FILE",
    "TOKEN",
    "FENCE",
    "OUTPUT",
    "COLOR",
    "CONFIG",
    "CLIENT_CONFIG",
    "CA",
    "CERT",
    "KEY_FILE",
];

/// The largest edit distance from a known key that still counts as a typo.
const TYPO_DISTANCE_MAX: usize = 3;

pub(super) fn find(name: &str) -> Option<&'static KeyDef> {
    KEYS.iter().find(|key| key.name == name)
}

/// Returns the key that `name` is probably a misspelling of.
pub(super) fn suggest_similar_key(name: &str) -> Option<&'static str> {
    let name = name.replace('_', "-").to_ascii_lowercase();
    KEYS.iter()
        .map(|key| (strsim::osa_distance(&name, key.name), key.name))
        .filter(|(steps, near)| *steps <= TYPO_DISTANCE_MAX && steps * 2 <= near.len())
        .min()
        .map(|(_, near)| near)
}
