//! The one list of a member's settings. Flags, variables, file keys, help and the reference are all
//! derived from it.

use super::parse::edit_distance;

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
    key("data-dir", "DIR", "./tenure-data", "Where log, snapshots and state are kept"),
    key(
        "listen-client",
        "HOST:PORT",
        "127.0.0.1:2379",
        "Address for clients, or several, separated by commas; port 0 picks a free one",
    ),
    key("advertise-client", "URL", "", "URL that others are told [default: http:// or https://, and listen-client]"),
    key("listen-peer", "HOST:PORT", "127.0.0.1:2380", "Address for other members; port 0 picks a free one"),
    key("advertise-peer", "URL", "", "URL that other members are told [default: http:// and listen-peer]"),
    key(
        "proxy-protocol",
        "ADDRESS,…",
        "",
        "Load balancers, or networks of them, that say whose connections they pass on",
    ),
    key("listen-namespace", "NAME=HOST:PORT,…", "", "Addresses for the clients of one namespace each; may be repeated"),
    key(
        "namespace-domain",
        "DOMAIN",
        "",
        "Host names of namespaces end with it: team-a.DOMAIN is the namespace team-a",
    ),
    key(
        "listen-metrics",
        "URL",
        "",
        "Answer health checks and metrics here too, to anybody, such as http://127.0.0.1:2381",
    ),
    key(
        "tls-cert",
        "FILE",
        "",
        "Certificate for clients, as PEM, with those between it and its authority: turns TLS on",
    ),
    key("tls-key", "FILE", "", "Its private key [default: in the same file]"),
    key(
        "tls-auto",
        "true|false",
        "false",
        "Without tls-cert: make a certificate, which clients can only know by itself",
    ),
    key(
        "tls-mode",
        "allow|prefer|require",
        "",
        "Whether clients may do without: allow, prefer (and https is what others are told) or require [default: require]",
    ),
    key("tls-client-ca", "FILE", "", "Authorities whose certificates clients may show"),
    key(
        "tls-client-auth",
        "none|optional|required",
        "",
        "Whether clients show a certificate [default: required with tls-client-ca, else none]",
    ),
    key("tls-client-crl", "FILE", "", "Revoked certificates of clients"),
    key("tls-client-hosts", "HOST,…", "", "Only certificates of clients that are for one of these hosts"),
    key("tls-client-user", "cn|dns|uri|none", "cn", "Which name of a client's certificate is its user's"),
    key("tls-min-version", "1.2|1.3", "1.2", "Lowest version of TLS"),
    key("tls-max-version", "1.2|1.3", "1.3", "Highest version of TLS"),
    key("tls-cipher-suites", "NAME,…", "", "Only these, by their names in Go, for TLS 1.2"),
    key("initial-cluster", "NAME=URL,…", "", "All members of a new cluster with their peer URLs, this one among them"),
    key("bootstrap-expect", "COUNT", "0", "Form a new cluster once this many members have found each other by --join"),
    key("join", "URL,…", "", "Peer URLs of members to form a cluster with, or of a cluster to join; may be repeated"),
    key(
        "peer-tls-cert",
        "FILE",
        "",
        "For members with an authority of their own: this one's certificate, as PEM. Others encrypt by their keys",
    ),
    key("peer-tls-key", "FILE", "", "Its private key [default: in the same file]"),
    key("peer-tls-ca", "FILE", "", "Authorities whose certificates other members show"),
    key("peer-tls-crl", "FILE", "", "Revoked certificates of members"),
    key("peer-tls-hosts", "HOST,…", "", "Only certificates of members that are for one of these hosts"),
    key("peer-tls-names", "NAME,…", "", "Only certificates of members with one of these common names"),
    secret_key(
        "join-token",
        "TOKEN",
        "",
        "With join: the token by which a cluster takes this member in, as `tenure member add` prints it",
    ),
    key(
        "cluster-secret-file",
        "FILE",
        "",
        "A secret that all members have: who has another, or none, forms no cluster with them and joins none",
    ),
    reloadable_key("quota-bytes", "BYTES", "2GiB", "Size of live and retained data at which growth is refused"),
    reloadable_key(
        "auto-compact",
        "auto|AGE|COUNT|off",
        "auto",
        "History to keep: 30 days or what fits into a quarter of the quota, a duration, a number of revisions, or all",
    ),
    key(
        "snapshot-bytes",
        "BYTES",
        "64MiB",
        "Log since the last snapshot that starts the next; an eighth more on each further member",
    ),
    key("value-cache-bytes", "BYTES", "512MiB", "Newest values kept in memory"),
    reloadable_key(
        "admission-bytes",
        "BYTES",
        "256MiB",
        "Bytes of requests and answers in flight before new ones are refused",
    ),
    key("heartbeat", "DURATION", "100ms", "How often the leader is heard from"),
    key(
        "election-timeout",
        "MIN..MAX",
        "300ms..600ms",
        "Silence of the leader after which a member stands for election",
    ),
    key(
        "max-concurrent-streams",
        "COUNT",
        "10000",
        "Requests that one HTTP/2 connection may have open, watches among them",
    ),
    key("max-request-bytes", "BYTES", "1536KiB", "Largest request body"),
    reloadable_key(
        "disk-reserve-bytes",
        "BYTES",
        "256MiB",
        "Free disk space below which growth is refused; unless set, at most 5 % of the disk",
    ),
    reloadable_key(
        "disk-stall-abort",
        "DURATION",
        "60s",
        "How long the disk may keep a write of the log unanswered before the process ends; 0 means never",
    ),
    key(
        "watch-progress-notify-interval",
        "DURATION",
        "10m",
        "How often watches of etcd's clients that ask for it are told how far they are",
    ),
    key(
        "auth-token",
        "simple|jwt,…",
        "simple",
        "What etcd's clients get for a password: random tokens, or etcd's JWTs",
    ),
    key("auth-token-ttl", "DURATION", "5m", "How long a token counts after its last use"),
    key("password-min-length", "COUNT", "0", "Refuse new passwords with fewer characters"),
    key(
        "password-retry-delay",
        "DURATION",
        "0s",
        "After a wrong password, how long the next attempt for that user from that address waits",
    ),
    key("oidc-issuer", "URL", "", "An identity provider (OpenID Connect) whose people and programs may come in"),
    key(
        "oidc-client-id",
        "ID,…",
        "",
        "Whom its tokens must be for: one of these; `tenure login --oidc` asks as the first",
    ),
    key("oidc-roles", "RULES", "", "Who has which roles: CLAIM=VALUE:ROLE; … with a * for any text, also in ROLE"),
    key("oidc-user-claim", "CLAIM", "sub", "What its tokens call somebody by"),
    key("oidc-user-prefix", "TEXT", "oidc:", "Put in front of that"),
    key("oidc-keys", "FILE", "", "The provider's keys (JWKS), instead of asking it for them"),
    key("oidc-ca", "FILE", "", "Authorities to trust when the provider is asked, instead of this system's"),
    key("shutdown-timeout", "DURATION", "15s", "How long a graceful stop may take"),
    key("log-format", "auto|text|json", "auto", "Log lines; auto is text on a terminal, else JSON"),
    reloadable_key(
        "log-level",
        "LEVEL",
        "info",
        "error, warn, info, debug or trace; also target=level, separated by commas",
    ),
    key(
        "audit-log",
        "FILE|stderr",
        "",
        "Tell who did what: a line of JSON for each change, refusal, log-in and act of administration",
    ),
    key(
        "audit-reads",
        "none|all|PREFIX,…",
        "none",
        "Also tell of reads: all, or those of keys that begin with one of these",
    ),
    key("audit-strict", "true|false", "false", "Refuse changes while the audit log cannot be written"),
    key("audit-log-bytes", "SIZE", "100MiB", "How long the file gets before the next one is begun"),
    key("audit-log-files", "COUNT", "10", "How many former files are kept"),
    key(
        "backup-to",
        "DIR|URL",
        "",
        "Back up all the time, to a directory, s3://bucket/path, gs://… or az://…; the same on all members",
    ),
    key("backup-key-file", "FILE", "", "Encrypt the backups: a key as age-keygen makes it, or a passphrase"),
    key("backup-keep", "DURATION", "7d", "How long every moment can be restored"),
    key("backup-images", "COUNT", "2", "How many whole images are kept at least"),
    key("backup-every", "DURATION", "1d", "How old the newest whole image gets, if the log is not long before"),
    key("cors-origin", "ORIGIN,…", "", "Web origins whose pages may call this member"),
    key("etcd-metrics", "true|false", "true", "Also expose the etcd metric names that its dashboards need"),
];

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
        .map(|key| (edit_distance(&name, key.name), key.name))
        .filter(|(steps, near)| *steps <= TYPO_DISTANCE_MAX && steps * 2 <= near.len())
        .min()
        .map(|(_, near)| near)
}
