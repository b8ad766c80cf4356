//! Turns TLS handshake errors into messages that say what to do.

use super::algorithms::{SUPPORTED_KEYS, name_algorithm};
use rustls::pki_types::ServerName;
use rustls::{AlertDescription, CertRevocationListError, CertificateError, Error, PeerIncompatible};
use std::error::Error as StdError;
use std::io;

/// Explains a TLS error. Returns `None` for other errors.
#[must_use]
pub fn explain(error: &(dyn StdError + 'static)) -> Option<String> {
    find_rustls_error(error).map(describe_tls_error)
}

/// Whether the handshake failed because the peer does not speak TLS.
#[must_use]
pub fn is_plaintext_peer(error: &io::Error) -> bool {
    matches!(find_rustls_error(error), Some(Error::InvalidMessage(_)))
}

/// Returns the reason if one end refused the other in the handshake. In that case no request got through.
#[must_use]
pub fn find_rejection_reason(error: &(dyn StdError + 'static)) -> Option<String> {
    let of_certificates = |alert: AlertDescription| {
        matches!(
            alert,
            AlertDescription::CertificateRequired
                | AlertDescription::BadCertificate
                | AlertDescription::UnsupportedCertificate
                | AlertDescription::CertificateRevoked
                | AlertDescription::CertificateExpired
                | AlertDescription::CertificateUnknown
                | AlertDescription::UnknownCA
                | AlertDescription::DecryptError
                | AlertDescription::ProtocolVersion
                | AlertDescription::HandshakeFailure
        )
    };
    let is_refusal = |error: &&Error| match error {
        Error::InvalidCertificate(_) | Error::PeerIncompatible(_) => true,
        Error::AlertReceived(alert) => of_certificates(*alert),
        _ => false,
    };
    let mut cause = Some(error);
    while let Some(error) = cause {
        if let Some(refusal) = find_rustls_error(error).filter(is_refusal) {
            return Some(describe_tls_error(refusal));
        }
        cause = error.source();
    }
    None
}

/// Finds the rustls error inside an `io::Error`, which does not expose it as its source.
pub(crate) fn find_rustls_error<'a>(error: &'a (dyn StdError + 'static)) -> Option<&'a Error> {
    match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(inner) => find_rustls_error(inner),
        None => error.downcast_ref(),
    }
}

pub(crate) fn describe_tls_error(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(why) => describe_certificate_error(why),
        Error::AlertReceived(alert) => format!("the other end refused the connection: {}", describe_alert(*alert)),
        Error::NoCertificatesPresented => "no certificate was presented, and one is required".to_owned(),
        Error::InvalidMessage(_) => "the other end sent something that is not TLS".to_owned(),
        Error::InvalidCertRevocationList(CertRevocationListError::UnsupportedSignatureAlgorithmContext {
            signature_algorithm_id,
            ..
        }) => format!(
            "the revocation list is signed with {}, which is not supported",
            name_algorithm(signature_algorithm_id)
        ),
        Error::PeerIncompatible(PeerIncompatible::NoSignatureSchemesInCommon) => {
            "the other end does not support the type of this side's key".to_owned()
        }
        other => other.to_string(),
    }
}

/// rustls has no variant for this, and passes on the name that webpki gives it.
pub(crate) fn is_ca_used_as_end_entity(error: &CertificateError) -> bool {
    matches!(error, CertificateError::Other(why) if why.to_string().contains("CaUsedAsEndEntity"))
}

fn describe_certificate_error(error: &CertificateError) -> String {
    let at = |seconds: u64| format_unix_seconds(i64::try_from(seconds).unwrap_or(i64::MAX));
    match error {
        CertificateError::ExpiredContext { time, not_after } => {
            format!(
                "the certificate expired on {}; the clock here says {}",
                at(not_after.as_secs()),
                at(time.as_secs())
            )
        }
        CertificateError::NotValidYetContext { time, not_before } => format!(
            "the certificate is not valid before {}; the clock here says {}; check that it is correct",
            at(not_before.as_secs()),
            at(time.as_secs())
        ),
        CertificateError::ApplicationVerificationFailure => {
            "the member presented a different key from the one it is registered with".to_owned()
        }
        CertificateError::Revoked => "the certificate was revoked".to_owned(),
        CertificateError::UnknownIssuer => "the certificate was issued by a CA that is not trusted".to_owned(),
        CertificateError::NotValidForNameContext { expected, presented } if presented.is_empty() => {
            let (kind, host) =
                (if matches!(expected, ServerName::IpAddress(_)) { "IP" } else { "DNS" }, expected.to_str());
            format!(
                "the certificate is not valid for {host} or any other host: the common name is ignored. Create it \
                 again with `openssl req … -addext subjectAltName={kind}:{host}`"
            )
        }
        CertificateError::NotValidForNameContext { expected, presented } => {
            let presented = presented.join(", ");
            format!("the certificate is not valid for {}, only for {presented}", expected.to_str())
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "the certificate is not valid for this purpose (see its extended key usage)".to_owned()
        }
        _ if is_ca_used_as_end_entity(error) => {
            "the certificate is self-signed or a CA certificate, and is not trusted".to_owned()
        }
        CertificateError::Other(why) if why.to_string().contains("UnsupportedCertVersion") => {
            "the certificate is X.509 version 1, which is not supported. Issue it again with an extension, as in \
             `openssl x509 -req … -extfile <(echo basicConstraints=CA:false)`"
                .to_owned()
        }
        CertificateError::Other(why) => format!("the certificate was rejected: {why}"),
        CertificateError::UnsupportedSignatureAlgorithmContext { signature_algorithm_id, .. } => format!(
            "the certificate is signed with {}, which is not supported. Have it signed with SHA-256, by a key that is \
             {SUPPORTED_KEYS}",
            name_algorithm(signature_algorithm_id)
        ),
        CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext {
            signature_algorithm_id,
            public_key_algorithm_id,
        } => format!(
            "the certificate needs {} on a key of type {}, which is not supported. Use {SUPPORTED_KEYS}",
            name_algorithm(signature_algorithm_id),
            name_algorithm(public_key_algorithm_id)
        ),
        other => format!("the certificate was rejected: {other}"),
    }
}

/// Explains an alert from the receiver's point of view.
fn describe_alert(alert: AlertDescription) -> String {
    match alert {
        AlertDescription::UnknownCA => "it does not trust the authority of this side's certificate".to_owned(),
        AlertDescription::CertificateRequired => "it requires a certificate".to_owned(),
        AlertDescription::CertificateExpired => {
            "the certificate shown to it has expired, or its clock is wrong".to_owned()
        }
        AlertDescription::CertificateRevoked => "this side's certificate was revoked".to_owned(),
        AlertDescription::BadCertificate => "it does not accept this side's certificate".to_owned(),
        AlertDescription::ProtocolVersion => "the two sides have no TLS version in common".to_owned(),
        AlertDescription::CertificateUnknown => {
            "it does not accept this side's certificate, which may be self-signed and not trusted there, or have an \
             RSA key of less than 2048 bits"
                .to_owned()
        }
        AlertDescription::DecryptError => {
            "it cannot verify the signature of this side's certificate, which may use an algorithm that it does not \
             support, such as SHA-1"
                .to_owned()
        }
        AlertDescription::HandshakeFailure => {
            "the two sides have no TLS settings in common. It may require a certificate, or have a key of a type that \
             is not supported here, such as Ed448 or DSA"
                .to_owned()
        }
        other => format!("{other:?}"),
    }
}

/// The end of the year 9999, which some CAs use for "never expires".
const NO_EXPIRY_SECONDS: u64 = 253_402_300_799;

/// Formats seconds since 1970 as an RFC 3339 time in UTC.
#[must_use]
pub fn format_unix_seconds(seconds: i64) -> String {
    let since = std::time::Duration::from_secs(u64::try_from(seconds).unwrap_or_default().min(NO_EXPIRY_SECONDS));
    humantime::format_rfc3339_seconds(std::time::UNIX_EPOCH + since).to_string()
}
