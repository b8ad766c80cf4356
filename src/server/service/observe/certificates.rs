//! The expiry dates of this member's certificates, for alarms, checks and metrics.

use std::time::Duration;

/// The name of the alarm for a certificate that expires soon or cannot be reloaded.
pub const CERTIFICATE: &str = "certificate";
/// How long before expiry the alarm is raised.
const ALARM_BEFORE: Duration = Duration::from_secs(14 * 24 * 3_600);

/// A certificate in use, and its expiry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CertificateEnd {
    /// `server` or `client-ca` on the client port; `peer` or `peer-ca` between members.
    pub usage: &'static str,
    pub subject: String,
    /// The expiry in seconds since 1970.
    pub ends: i64,
}

/// The certificates currently in use.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Certificates {
    pub ends: Vec<CertificateEnd>,
    /// The reason why newer files could not be loaded.
    pub failure: Option<String>,
}

pub(super) fn describe_expiry_problem(ends: &[CertificateEnd], now: i64) -> Option<String> {
    let first = ends.iter().min_by_key(|certificate| certificate.ends)?;
    let left = first.ends.saturating_sub(now);
    let (usage, subject) = (first.usage, &first.subject);
    match u64::try_from(left).ok().filter(|left| *left > 0) {
        None => Some(format!("the {usage} certificate of {subject} has expired")),
        Some(left) if left > ALARM_BEFORE.as_secs() => None,
        Some(left) => Some(format!("the {usage} certificate of {subject} expires in {} h", left / 3_600)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alarm_starts_two_weeks_before_expiry() {
        let day = 24 * 3_600;
        let ending = |usage, ends| CertificateEnd { usage, subject: "CN=a".to_owned(), ends };
        let told = |now| describe_expiry_problem(&[ending("client-ca", 100 * day), ending("server", 20 * day)], now);
        assert_eq!((describe_expiry_problem(&[], 0), told(0), told(6 * day - 1)), (None, None, None));
        assert_eq!(told(6 * day).unwrap(), "the server certificate of CN=a expires in 336 h");
        assert_eq!(told(20 * day).unwrap(), "the server certificate of CN=a has expired");
    }
}
