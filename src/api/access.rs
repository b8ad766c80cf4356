//! Who may ask for what at all, for every operation of both doors, and how a request says who sends it.
//!
//! Invariants: each operation of REST has its row, or this does not compile; each method of etcd's has its
//! row, or it is refused and a test fails; what an operation does to keys is decided where it does it. What
//! is open to anybody tells nothing of what is stored.

use super::routes::{Operation, ROUTES};
use crate::model::AuthRefusal;
use crate::net::Client;
use crate::net::tls::{Certificate, Naming};
use crate::service::audit::{Came, Trail};
use crate::service::{Admits, Shown};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::header::{AUTHORIZATION, COOKIE, HeaderMap};
use hyper::http::Extensions;
use std::net::IpAddr;
use std::sync::Arc;

/// What an operation is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// One namespace, which a request names in several ways.
    Namespace,
    /// All that the cluster has.
    Cluster,
    /// This process, whatever it is called by.
    Member,
}

impl Operation {
    /// Whether it is told whatever becomes of it: a log-in, or what looks after the store, its users or its members.
    pub(super) fn administers(self) -> bool {
        let is_for_all = matches!(self.admits(), Admits::Anybody | Admits::Users);
        matches!(
            self,
            Self::AuthLogin | Self::AuthOidc | Self::AuthLogout | Self::UserPatch | Self::SnapshotGet | Self::Compact
        ) || !is_for_all && self.mutates()
    }

    /// Whether the role `on-call` is enough for this operation of operators. None of these gives data to another host.
    pub(super) fn is_on_call_duty(self) -> bool {
        matches!(
            self,
            Self::MemberRemove
                | Self::MemberPromote
                | Self::LeaderMove
                | Self::HashGet
                | Self::ConfigGet
                | Self::LogLevelPut
        )
    }

    /// The name that a refusal has in the audit log, whichever API was used. etcd has one method for a key and for a range.
    pub(super) fn name_action(self) -> &'static str {
        let operation = match self {
            Self::KvHead | Self::KvList => Self::KvGet,
            Self::KvDeleteRange => Self::KvDelete,
            other => other,
        };
        ROUTES[operation.index()].operation_id
    }

    pub(crate) fn reach(self) -> Reach {
        match self {
            Self::HashGet
            | Self::SnapshotGet
            | Self::Restore
            | Self::Health
            | Self::Metrics
            | Self::AuthWays
            | Self::AuthOidc
            | Self::AuthLogin
            | Self::AuthGet
            | Self::AuthPut
            | Self::UserList
            | Self::UserAdd
            | Self::UserDelete
            | Self::RoleList
            | Self::RoleAdd
            | Self::RolePut
            | Self::RolePatch
            | Self::RoleDelete
            | Self::TokenList
            | Self::TokenAdd
            | Self::TokenDelete => Reach::Namespace,
            // Any user may ask for these, too.
            Self::ClusterGet | Self::MemberList | Self::MemberGet => Reach::Cluster,
            _ => match self.admits() {
                Admits::Anybody => Reach::Member,
                Admits::Users => Reach::Namespace,
                _ => Reach::Cluster,
            },
        }
    }

    pub(crate) fn admits(self) -> Admits {
        match self {
            Self::Livez
            | Self::LivezCheck
            | Self::Readyz
            | Self::ReadyzCheck
            | Self::Health
            | Self::Version
            | Self::Metrics
            | Self::OpenapiYaml
            | Self::OpenapiJson
            | Self::Root
            | Self::AuthWays | Self::AuthOidc
            | Self::AuthLogin => Admits::Anybody,
            Self::KvGet
            | Self::KvHead
            | Self::KvPut
            | Self::KvPatch
            | Self::KvDelete
            | Self::KvList
            | Self::KvDeleteRange
            | Self::KvImport
            | Self::Txn
            | Self::WatchGet
            | Self::HistoryGet
            | Self::LogGet
            | Self::DiffGet
            | Self::Revert
            | Self::CounterGet
            | Self::CounterAdd
            | Self::TtlGet
            | Self::TtlPut
            | Self::TtlDelete
            | Self::LeaseGrant
            | Self::LeaseList
            | Self::LeaseGet
            | Self::LeaseRevoke
            | Self::LeaseKeepalive
            | Self::LeaseHold
            | Self::RateGet
            | Self::RateTake
            | Self::RateReset
            | Self::LockList
            | Self::LockGet
            | Self::LockAcquire
            | Self::LockBreak
            | Self::LockHold
            | Self::LockClaimGet
            | Self::LockRelease
            | Self::SemaphoreList
            | Self::SemaphoreGet
            | Self::SemaphoreAcquire
            | Self::SemaphoreBreak
            | Self::SemaphoreHold
            | Self::SemaphoreClaimGet
            | Self::SemaphoreRelease
            | Self::ElectionList
            | Self::ElectionGet
            | Self::ElectionCampaign
            | Self::ElectionHold
            | Self::ElectionObserve
            | Self::ElectionClaimGet
            | Self::ElectionProclaim
            | Self::ElectionResign
            | Self::ClusterGet
            | Self::MemberList
            | Self::MemberGet
            | Self::StatusGet
            | Self::AuthLogout
            | Self::AuthWhoami
            // Whoever may be in it may see what it has.
            | Self::NamespaceGet
            | Self::AuthCheck
            | Self::AuthWho
            // One's own record and roles may be seen, and one's own password changed: the auth tables decide.
            | Self::UserGet
            | Self::UserPatch
            | Self::RoleGet
            | Self::Compact => Admits::Users,
            Self::Restore
            | Self::AuthGet
            | Self::AuthPut
            | Self::UserList
            | Self::UserAdd
            | Self::UserDelete
            | Self::RoleList
            | Self::RoleAdd
            | Self::RolePut | Self::RolePatch
            | Self::RoleDelete
            | Self::TokenList
            | Self::TokenAdd
            | Self::TokenDelete
            | Self::NamespaceList
            | Self::NamespaceAdd
            | Self::NamespacePatch
            | Self::NamespaceDelete => Admits::Root,
            Self::MemberAdd
            | Self::MemberPatch
            | Self::MemberRemove
            | Self::MemberPromote
            | Self::MemberReplace
            | Self::LeaderMove => Admits::Operators,
            Self::SnapshotGet => Admits::Backups,
            Self::HashGet | Self::ConfigGet | Self::LogLevelPut => Admits::OperatorsHere,
            // It tells keys of everybody's.
            Self::TopGet => Admits::RootHere,
        }
    }
}

/// Every method of etcd's services by its path's two parts.
pub(super) const METHODS: &[(&str, &[&str], Admits)] = &[
    ("etcdserverpb.KV", &["Range", "RangeStream", "Put", "DeleteRange", "Txn", "Compact"], Admits::Users),
    ("etcdserverpb.Watch", &["Watch"], Admits::Users),
    (
        "etcdserverpb.Lease",
        &["LeaseGrant", "LeaseRevoke", "LeaseKeepAlive", "LeaseTimeToLive", "LeaseLeases"],
        Admits::Users,
    ),
    ("etcdserverpb.Cluster", &["MemberList"], Admits::Users),
    ("etcdserverpb.Cluster", &["MemberAdd", "MemberRemove", "MemberUpdate", "MemberPromote"], Admits::Operators),
    // To ask for alarms is any user's affair; to change them is checked where it is told apart.
    ("etcdserverpb.Maintenance", &["Alarm", "Status"], Admits::Users),
    ("etcdserverpb.Maintenance", &["Snapshot"], Admits::Backups),
    ("etcdserverpb.Maintenance", &["MoveLeader", "Downgrade"], Admits::Operators),
    ("etcdserverpb.Maintenance", &["Defragment", "Hash"], Admits::OperatorsHere),
    // It reads every value.
    ("etcdserverpb.Maintenance", &["HashKV"], Admits::RootHere),
    ("etcdserverpb.Auth", &["Authenticate", "AuthStatus"], Admits::Anybody),
    // What may be seen by whom, and that only root changes it, is decided by the auth tables themselves.
    (
        "etcdserverpb.Auth",
        &[
            "AuthEnable",
            "AuthDisable",
            "UserAdd",
            "UserGet",
            "UserList",
            "UserDelete",
            "UserChangePassword",
            "UserGrantRole",
            "UserRevokeRole",
            "RoleAdd",
            "RoleGet",
            "RoleList",
            "RoleDelete",
            "RoleGrantPermission",
            "RoleRevokePermission",
        ],
        Admits::Users,
    ),
    ("v3lockpb.Lock", &["Lock", "Unlock"], Admits::Users),
    ("v3electionpb.Election", &["Campaign", "Proclaim", "Leader", "Observe", "Resign"], Admits::Users),
    ("grpc.health.v1.Health", &["Check", "Watch"], Admits::Anybody),
    ("grpc.reflection.v1.ServerReflection", &["ServerReflectionInfo"], Admits::Anybody),
    ("grpc.reflection.v1alpha.ServerReflection", &["ServerReflectionInfo"], Admits::Anybody),
];

/// The address that a request came from, through etcd's gateway too.
pub(super) fn client(extensions: &Extensions) -> Option<IpAddr> {
    extensions.get::<Client>().map(|Client(address)| *address)
}

/// Service and method, if there is such a one.
pub(super) fn known_method(path: &str) -> Option<(&'static str, &'static str)> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    // A service has several rows.
    METHODS.iter().filter(|(of, _, _)| *of == service).find_map(|(service, methods, _)| {
        let method = methods.iter().find(|known| **known == method)?;
        Some((*service, *method))
    })
}

/// The operation of REST that does what a method of etcd's does.
pub(super) fn find_rest_operation(method: &str) -> Option<Operation> {
    Some(match method {
        "Range" | "RangeStream" => Operation::KvGet,
        "Put" => Operation::KvPut,
        "DeleteRange" => Operation::KvDelete,
        "Txn" => Operation::Txn,
        "Compact" => Operation::Compact,
        "Watch" => Operation::WatchGet,
        "LeaseGrant" => Operation::LeaseGrant,
        "LeaseRevoke" => Operation::LeaseRevoke,
        "LeaseKeepAlive" => Operation::LeaseKeepalive,
        "LeaseTimeToLive" => Operation::LeaseGet,
        "LeaseLeases" => Operation::LeaseList,
        "MemberList" => Operation::MemberList,
        "MemberAdd" => Operation::MemberAdd,
        "MemberRemove" => Operation::MemberRemove,
        "MemberUpdate" => Operation::MemberPatch,
        "MemberPromote" => Operation::MemberPromote,
        "Status" => Operation::StatusGet,
        "Snapshot" => Operation::SnapshotGet,
        "MoveLeader" => Operation::LeaderMove,
        "Hash" | "HashKV" => Operation::HashGet,
        "Authenticate" => Operation::AuthLogin,
        "AuthEnable" | "AuthDisable" => Operation::AuthPut,
        "UserAdd" => Operation::UserAdd,
        "UserGet" => Operation::UserGet,
        "UserList" => Operation::UserList,
        "UserDelete" => Operation::UserDelete,
        "UserChangePassword" | "UserGrantRole" | "UserRevokeRole" => Operation::UserPatch,
        "RoleAdd" => Operation::RoleAdd,
        "RoleGet" => Operation::RoleGet,
        "RoleList" => Operation::RoleList,
        "RoleDelete" => Operation::RoleDelete,
        "RoleGrantPermission" | "RoleRevokePermission" => Operation::RolePatch,
        "Lock" => Operation::LockAcquire,
        "Unlock" => Operation::LockRelease,
        "Campaign" => Operation::ElectionCampaign,
        "Proclaim" => Operation::ElectionProclaim,
        "Leader" => Operation::ElectionGet,
        "Observe" => Operation::ElectionObserve,
        "Resign" => Operation::ElectionResign,
        _ => return None,
    })
}

/// As `Operation::is_on_call_duty`.
pub(super) fn is_on_call_method(path: &str) -> bool {
    let method = path.rsplit('/').next().unwrap_or_default();
    matches!(method, "Defragment" | "Downgrade") || find_rest_operation(method).is_some_and(Operation::is_on_call_duty)
}

/// As `Operation::administers`.
pub(super) fn method_administers(method: &str) -> bool {
    const KINDS: [&str; 9] =
        ["Auth", "User", "Role", "Member", "Move", "Downgrade", "Defragment", "Snapshot", "Compact"];
    const LOOKS: [&str; 6] = ["AuthStatus", "UserGet", "UserList", "RoleGet", "RoleList", "MemberList"];
    KINDS.iter().any(|kind| method.starts_with(kind)) && !LOOKS.contains(&method)
}

/// By a method's path; a method without a row is for root.
pub(super) fn method_admits(path: &str) -> Admits {
    let parts = path.strip_prefix('/').and_then(|path| path.split_once('/'));
    let row = parts.and_then(|(service, method)| {
        METHODS.iter().find(|(of, methods, _)| *of == service && methods.contains(&method))
    });
    row.map_or(Admits::Root, |(_, _, admits)| *admits)
}

/// Holds a browser's token.
pub(super) const SESSION_COOKIE: &str = "tenure_session";

/// What a request shows, with the text that is borrowed from.
#[derive(Default)]
pub(super) enum Credentials {
    #[default]
    Nothing,
    Token(String),
    /// A token that a browser keeps.
    Cookie(String),
    Password {
        user: String,
        password: String,
    },
    /// The connection's certificate names this user.
    Certificate(String),
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.shown().fmt(f)
    }
}

impl Credentials {
    pub(super) fn shown(&self) -> Shown<'_> {
        match self {
            Self::Nothing => Shown::Nothing,
            Self::Token(token) | Self::Cookie(token) => Shown::Token(token),
            Self::Password { user, password } => Shown::Password { user, password },
            Self::Certificate(user) => Shown::Certificate(user),
        }
    }

    /// Notes who somebody says to be.
    pub(super) fn tell(&self, trail: Option<&Arc<Trail>>) {
        let Some(trail) = trail else { return };
        match self {
            Self::Nothing => {}
            Self::Token(_) => trail.came(Came::Token, None),
            Self::Cookie(_) => trail.came(Came::Cookie, None),
            Self::Password { user, .. } => trail.came(Came::Password, Some(user)),
            Self::Certificate(user) => trail.came(Came::Certificate, Some(user)),
        }
    }

    /// What a request says itself counts; without a word of its own, whom the connection's certificate names.
    pub(super) fn or_certificate(self, extensions: &Extensions, naming: Naming) -> Self {
        let named = || Some(extensions.get::<Certificate>()?.name(naming)?.to_owned());
        match self {
            Self::Nothing => named().map_or(Self::Nothing, Self::Certificate),
            said => said,
        }
    }

    /// Of `Authorization`: a bearer token, a user and password, or, as etcd's clients have it, a bare token. Else of a
    /// browser's cookie.
    pub(super) fn of(headers: &HeaderMap) -> Result<Self, AuthRefusal> {
        match Self::in_header(headers, AUTHORIZATION.as_str())? {
            Self::Nothing => Ok(Self::in_cookie(headers)),
            found => Ok(found),
        }
    }

    fn in_cookie(headers: &HeaderMap) -> Self {
        let pairs = headers.get_all(COOKIE).iter().filter_map(|cookies| cookies.to_str().ok());
        let mut pairs = pairs.flat_map(|cookies| cookies.split(';')).filter_map(|pair| pair.trim().split_once('='));
        let session = pairs.find(|(name, token)| *name == SESSION_COOKIE && !token.is_empty());
        session.map_or(Self::Nothing, |(_, token)| Self::Cookie(token.to_owned()))
    }

    /// As etcd reads its metadata: `token` comes first.
    pub(super) fn of_grpc(headers: &HeaderMap) -> Result<Self, AuthRefusal> {
        match Self::in_header(headers, "token")? {
            Self::Nothing => Self::in_header(headers, AUTHORIZATION.as_str()),
            found => Ok(found),
        }
    }

    fn in_header(headers: &HeaderMap, name: &str) -> Result<Self, AuthRefusal> {
        let Some(value) = headers.get(name) else { return Ok(Self::Nothing) };
        let text = value.to_str().map_err(|_| AuthRefusal::InvalidToken)?.trim();
        match text.split_once(' ') {
            None if text.is_empty() => Ok(Self::Nothing),
            None => Ok(Self::Token(text.to_owned())),
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => Ok(Self::Token(token.trim().to_owned())),
            Some((scheme, encoded)) if scheme.eq_ignore_ascii_case("basic") => Self::basic(encoded.trim()),
            Some(_) => Err(AuthRefusal::InvalidToken),
        }
    }

    fn basic(encoded: &str) -> Result<Self, AuthRefusal> {
        let decoded = STANDARD.decode(encoded).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        let (user, password) = decoded.as_deref().and_then(|text| text.split_once(':')).ok_or(AuthRefusal::Failed)?;
        Ok(Self::Password { user: user.to_owned(), password: password.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::header::HeaderValue;
    use proptest::prelude::*;

    fn read(value: &[u8]) -> Option<(String, String)> {
        let mut headers = HeaderMap::new();
        headers.insert(AUTHORIZATION, HeaderValue::from_bytes(value).unwrap());
        match Credentials::of(&headers) {
            Ok(Credentials::Nothing) => Some((String::new(), String::new())),
            Ok(Credentials::Token(token)) => Some(("token".into(), token)),
            Ok(Credentials::Password { user, password }) => Some((user, password)),
            Ok(Credentials::Certificate(_) | Credentials::Cookie(_)) => unreachable!("this header holds none"),
            Err(_) => None,
        }
    }

    #[test]
    fn every_way_to_say_who_one_is() {
        let pair = |a: &str, b: &str| Some((a.to_owned(), b.to_owned()));
        assert_eq!(read(b"Bearer abc.1"), pair("token", "abc.1"));
        assert_eq!(read(b"bearer  abc"), pair("token", "abc"));
        assert_eq!(read(b"abc.1"), pair("token", "abc.1"));
        assert_eq!(read(b"Basic YW5uOnA6dw=="), pair("ann", "p:w"));
        assert_eq!(read(b""), pair("", ""));
        for nonsense in [&b"Basic !!!"[..], b"Basic YW5u", b"Digest x", b"Basic", b"\xff\xfe"] {
            let found = read(nonsense);
            assert!(found.is_none() || found == pair("token", "Basic"), "{nonsense:?}");
        }
        let mut headers = HeaderMap::new();
        headers.insert("token", HeaderValue::from_static("first"));
        headers.insert(AUTHORIZATION, HeaderValue::from_static("second"));
        assert!(matches!(Credentials::of_grpc(&headers), Ok(Credentials::Token(token)) if token == "first"));
        assert!(!format!("{:?}", Credentials::of(&headers)).contains("second"));
    }

    #[test]
    fn a_browser_shows_its_cookie_where_nothing_else_is_said() {
        let mut headers = HeaderMap::new();
        headers.append(COOKIE, HeaderValue::from_static("theme=dark; tenure_session=abc.1"));
        assert!(matches!(Credentials::of(&headers), Ok(Credentials::Cookie(token)) if token == "abc.1"));
        assert!(matches!(Credentials::of_grpc(&headers), Ok(Credentials::Nothing)));
        headers.insert(AUTHORIZATION, HeaderValue::from_static("Bearer other"));
        assert!(matches!(Credentials::of(&headers), Ok(Credentials::Token(token)) if token == "other"));
    }

    proptest! {
        #[test]
        fn no_header_is_too_much(value in prop::collection::vec(prop_oneof![32_u8..127, 128_u8..], 0..200)) {
            read(&value);
            read(&[b"Basic ", &value[..]].concat());
        }
    }

    #[test]
    fn what_is_not_in_the_table_is_for_root() {
        assert_eq!(method_admits("/etcdserverpb.KV/Range"), Admits::Users);
        assert_eq!(method_admits("/etcdserverpb.KV/Compact"), Admits::Users);
        assert_eq!(known_method("/etcdserverpb.KV/Compact"), Some(("etcdserverpb.KV", "Compact")));
        for unknown in ["/etcdserverpb.KV/Range2", "/etcdserverpb.KV/", "", "/", "//", "etcdserverpb.KV/Range"] {
            assert_eq!(method_admits(unknown), Admits::Root, "{unknown}");
        }
    }
}
