//! The TLS failures for which a caller has advice of its own. It must not know that advice.

use crate::explain::find_rustls_error;
use rustls::{AlertDescription, CertificateError, Error};
use std::error::Error as StdError;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TlsProblem {
    /// The other end does not speak TLS.
    NotTls,
    /// The other end's certificate is from an unknown CA, or is self-signed.
    Untrusted,
    Expired,
    /// The other end says that this side's certificate has expired.
    OwnExpired,
    /// The other end says that this side's certificate is revoked.
    OwnRevoked,
}

impl TlsProblem {
    /// Finds the problem among the causes of an error.
    #[must_use]
    pub fn from_error(error: &(dyn StdError + 'static)) -> Option<Self> {
        match std::iter::successors(Some(error), |cause| (*cause).source()).find_map(find_rustls_error)? {
            Error::InvalidMessage(_) => Some(Self::NotTls),
            Error::InvalidCertificate(CertificateError::UnknownIssuer) => Some(Self::Untrusted),
            Error::InvalidCertificate(why) if crate::explain::is_ca_used_as_end_entity(why) => Some(Self::Untrusted),
            Error::InvalidCertificate(CertificateError::ExpiredContext { .. }) => Some(Self::Expired),
            Error::AlertReceived(AlertDescription::CertificateExpired) => Some(Self::OwnExpired),
            Error::AlertReceived(AlertDescription::CertificateRevoked) => Some(Self::OwnRevoked),
            _ => None,
        }
    }
}

/// Whether one end of a handshake has refused the other's certificate.
#[must_use]
pub fn is_certificate_refusal(error: &(dyn StdError + 'static)) -> bool {
    let cause = std::iter::successors(Some(error), |cause| (*cause).source()).find_map(find_rustls_error);
    matches!(cause, Some(Error::InvalidCertificate(_) | Error::AlertReceived(_)))
}
