//! Namespaces: complete stores, each of which lives in one Raft group.

pub use super::NamespaceId;
use super::{Rejection, limits};

/// The id and name of the default namespace, which always exists.
pub const DEFAULT_ID: NamespaceId = 0;
pub const DEFAULT_NAME: &str = "default";
/// The name of every cluster. `--confirm` takes it for a whole cluster, besides its id.
pub const CLUSTER_NAME: &str = "tenure";

/// The HTTP header, or gRPC metadata key, that selects a request's namespace.
pub const NAMESPACE_HEADER: &str = "tenure-namespace";
/// Names the namespace of the caller's account, in a request that is about the cluster.
pub const USER_NAMESPACE_HEADER: &str = "tenure-user-namespace";

/// The colour in which the console shows a namespace. New variants must be appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum NamespaceColor {
    Red,
    Orange,
    Yellow,
    Green,
    Blue,
    Purple,
}

impl NamespaceColor {
    pub const ALL: [Self; 6] = [Self::Red, Self::Orange, Self::Yellow, Self::Green, Self::Blue, Self::Purple];

    pub fn name(self) -> &'static str {
        match self {
            Self::Red => "red",
            Self::Orange => "orange",
            Self::Yellow => "yellow",
            Self::Green => "green",
            Self::Blue => "blue",
            Self::Purple => "purple",
        }
    }
}

/// Checks that a namespace name is a valid DNS label, so that a host name can select the namespace.
///
/// # Errors
/// Returns `Invalid` with a description of valid names.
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
    Err(Rejection::invalid("name", problem))
}

/// Checks that host names are in the form in which they are compared: lower case, without a port.
///
/// # Errors
/// Returns `Invalid` with a description of valid host names.
pub fn check_hosts(hosts: &[String]) -> Result<(), Rejection> {
    let is_label = |label: &str| {
        let inside = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_".contains(&byte);
        (1..=limits::NAMESPACE_NAME_BYTES_MAX).contains(&label.len()) && label.bytes().all(inside)
    };
    let invalid = |problem: String| Err(Rejection::invalid("hosts", problem));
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
    fn namespace_name_must_be_a_dns_label() {
        for good in ["a", "team-a", "0", "a--b", &"a".repeat(63)] {
            assert_eq!(check_name(good), Ok(()), "{good}");
        }
        for bad in ["", "-a", "a-", "A", "a.b", "a_b", "ä", "default", " a", &"a".repeat(64)] {
            assert!(check_name(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn host_name_must_be_lower_case_without_a_port() {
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
