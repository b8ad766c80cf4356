//! Namespaces: whole stores beside the default one, in the same log.

pub use super::NamespaceId;
use super::{Rejection, limits};
use serde::{Deserialize, Serialize};

/// The number and the name of the one that is always there.
pub const DEFAULT_ID: NamespaceId = 0;
pub const DEFAULT_NAME: &str = "default";

/// By which a request may name its namespace, and a call of gRPC's as metadata.
pub const NAMESPACE_HEADER: &str = "tenure-namespace";
/// Names the namespace of the caller's account, in a request that is about the cluster.
pub const USER_NAMESPACE_HEADER: &str = "tenure-user-namespace";

/// What a namespace may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamespaceLimits {
    /// Its quota.
    pub bytes: u64,
    pub keys: Option<u64>,
    pub leases: Option<u64>,
    /// How long history is kept; `None`: as the members are set to.
    pub history_ms: Option<u64>,
    /// Requests a second, and open watches, on each member.
    pub requests: Option<u64>,
    pub watches: Option<u64>,
}

/// Variants are only ever appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NamespaceCommand {
    Create {
        name: String,
        limits: NamespaceLimits,
        /// Names by which its clients reach it.
        hosts: Vec<String>,
    },
    Set {
        id: NamespaceId,
        limits: NamespaceLimits,
        hosts: Vec<String>,
    },
    Delete {
        id: NamespaceId,
    },
}

/// A name is a label of a host name, so that a host name can say which namespace is meant.
///
/// # Errors
/// `Invalid`, with what a name looks like.
pub fn check_name(name: &str) -> Result<(), Rejection> {
    let inside = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let is_label = name.len() <= limits::NAMESPACE_NAME_BYTES_MAX
        && name.bytes().all(|byte| inside(byte) || byte == b'-')
        && name.bytes().next().is_some_and(inside)
        && name.bytes().next_back().is_some_and(inside);
    let problem = match name {
        DEFAULT_NAME => format!("`{DEFAULT_NAME}` is the namespace that is always there"),
        _ if is_label => return Ok(()),
        _ => format!(
            "a name has 1 to {} lower-case letters, digits and hyphens, and begins and ends with a letter or digit",
            limits::NAMESPACE_NAME_BYTES_MAX
        ),
    };
    Err(Rejection::Invalid { field: "name".to_owned(), problem })
}

/// A host name as it is compared: in lower case, without a port.
///
/// # Errors
/// `Invalid`, with what one looks like.
pub fn check_hosts(hosts: &[String]) -> Result<(), Rejection> {
    let is_label = |label: &str| {
        let inside = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_".contains(&byte);
        (1..=limits::NAMESPACE_NAME_BYTES_MAX).contains(&label.len()) && label.bytes().all(inside)
    };
    let invalid = |problem: String| Err(Rejection::Invalid { field: "hosts".to_owned(), problem });
    if hosts.len() > limits::NAMESPACE_HOSTS_MAX {
        return invalid(format!("a namespace has at most {} host names", limits::NAMESPACE_HOSTS_MAX));
    }
    match hosts.iter().find(|host| host.len() > limits::HOST_NAME_BYTES_MAX || !host.split('.').all(is_label)) {
        Some(host) => invalid(format!("{host:?} is no host name: it is written in lower case, without a port")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_a_label_of_a_host_name() {
        for good in ["a", "team-a", "0", "a--b", &"a".repeat(63)] {
            assert_eq!(check_name(good), Ok(()), "{good}");
        }
        for bad in ["", "-a", "a-", "A", "a.b", "a_b", "ä", "default", " a", &"a".repeat(64)] {
            assert!(check_name(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_host_name_has_no_port_and_no_capitals() {
        let check = |host: &str| check_hosts(&[host.to_owned()]);
        for good in ["etcd", "etcd.team-a.svc.cluster.local", "10.0.0.7", "_a.b"] {
            assert_eq!(check(good), Ok(()), "{good}");
        }
        for bad in ["", ".", "a.", "A.b", "a:1", "https://a", "*.a", "[::1]", &"a.".repeat(130)] {
            assert!(check(bad).is_err(), "{bad}");
        }
        assert!(check_hosts(&vec!["a".to_owned(); 17]).is_err());
    }
}
