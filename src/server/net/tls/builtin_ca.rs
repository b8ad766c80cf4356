//! A built-in CA for users who have none. It creates the CA, and issues and revokes certificates.

use super::{CertificateInfo, TlsError, parse_certificate};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, RevokedCertParams, SanType, SerialNumber,
};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tenure_dial::{name_key_type, read_certificates, read_key};
use tenure_env::clock::TIMESTAMP_MAX_MS;
use x509_parser::prelude::{CertificateRevocationList, FromDer, X509Certificate};

/// Certificates are backdated by this much, so that they are valid at once despite clock skew.
pub const CLOCK_SKEW_ALLOWANCE: Duration = Duration::from_secs(3_600);

/// A certificate's validity period.
#[derive(Debug, Clone, Copy)]
pub struct Validity {
    /// The wall clock time, in milliseconds since 1970.
    pub now_ms: u64,
    pub lasts: Duration,
}

impl Validity {
    /// Returns the end of the period, at the latest the end of the year 9999. X.509 uses that for "never expires".
    fn ends_at(self) -> SystemTime {
        let since_epoch = Duration::from_millis(self.now_ms).saturating_add(self.lasts);
        UNIX_EPOCH + since_epoch.min(Duration::from_millis(TIMESTAMP_MAX_MS))
    }
}

/// The subject of a certificate.
#[derive(Debug, Clone, Copy)]
pub enum Holder<'a> {
    /// A member, and the names and addresses at which clients reach it.
    Server { name: &'a str, hosts: &'a [String] },
    /// A user with this name.
    Client { user: &'a str },
}

/// A certificate and its key, as PEM.
#[derive(Clone)]
pub struct Issued {
    pub certificate: String,
    pub key: String,
}

impl std::fmt::Debug for Issued {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Issued").field("certificate", &self.certificate).finish_non_exhaustive()
    }
}

/// A CA: its certificate and its signing key.
#[derive(Debug)]
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pub about: CertificateInfo,
}

impl Authority {
    /// Creates a CA with a new key and a self-signed certificate.
    ///
    /// # Errors
    /// The name is not valid in a certificate.
    pub fn generate(name: &str, validity: Validity) -> Result<Issued, TlsError> {
        let mut params = build_certificate_params(name, &[], validity)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages =
            vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign, KeyUsagePurpose::DigitalSignature];
        self_sign_with_new_key(&params)
    }

    /// # Errors
    /// The files cannot be read, or do not belong to a CA.
    pub fn load(certificate: &Path, key: &Path) -> Result<Self, TlsError> {
        let own = read_certificates(certificate)?.swap_remove(0);
        let about = parse_certificate(&own).map_err(|why| TlsError::for_file(certificate, why))?;
        if !about.is_authority {
            return Err(TlsError::for_file(certificate, "this is not a CA certificate"));
        }
        let pair = KeyPair::try_from(&read_key(key)?).map_err(|_| {
            let why = format!(
                "cannot issue certificates with this key, whose certificate is for {}. It must be RSA with 2048 to 4096 \
                 bits, P-256, P-384 or Ed25519, in PKCS#8 as `openssl pkey -in FILE -out NEW` writes it",
                name_key_type(&own)
            );
            TlsError::for_file(key, why)
        })?;
        let issuer = Issuer::from_ca_cert_der(&own, pair).map_err(|error| TlsError::for_file(certificate, error))?;
        Ok(Self { issuer, about })
    }

    /// # Errors
    /// A name is not valid in a certificate.
    pub fn issue(&self, holder: Holder<'_>, validity: Validity) -> Result<Issued, TlsError> {
        let mut params = match holder {
            Holder::Server { name, hosts } => build_certificate_params(name, hosts, validity)?,
            Holder::Client { user } => build_certificate_params(user, &[], validity)?,
        };
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = match holder {
            // Members are clients of each other, too.
            Holder::Server { .. } => vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth],
            Holder::Client { .. } => vec![ExtendedKeyUsagePurpose::ClientAuth],
        };
        params.use_authority_key_identifier_extension = true;
        let pair = generate_key_pair()?;
        let certificate = params.signed_by(&pair, &self.issuer).map_err(to_tls_error)?;
        Ok(Issued { certificate: certificate.pem(), key: pair.serialize_pem() })
    }

    /// Returns a PEM revocation list with these certificates and all entries of the `former` list.
    ///
    /// # Errors
    /// A file cannot be read, or its certificate was issued by another CA.
    pub fn revoke(&self, paths: &[PathBuf], former: Option<&Path>, validity: Validity) -> Result<String, TlsError> {
        let begins = UNIX_EPOCH + Duration::from_millis(validity.now_ms);
        let mut revoked = former.map(read_revocation_entries).transpose()?.unwrap_or_default();
        for path in paths {
            let serial = self.read_issued_serial(path)?;
            if !revoked.iter().any(|known| known.serial_number.as_ref() == serial) {
                revoked.push(build_revocation_entry(&serial, validity.now_ms / 1_000));
            }
        }
        let params = CertificateRevocationListParams {
            this_update: begins.into(),
            next_update: validity.ends_at().into(),
            crl_number: SerialNumber::from(validity.now_ms),
            issuing_distribution_point: None,
            revoked_certs: revoked,
            key_identifier_method: KeyIdMethod::Sha256,
        };
        params.signed_by(&self.issuer).and_then(|list| list.pem()).map_err(to_tls_error)
    }

    fn read_issued_serial(&self, path: &Path) -> Result<Vec<u8>, TlsError> {
        let certificate = read_certificates(path)?.swap_remove(0);
        let (_, parsed) = X509Certificate::from_der(&certificate).map_err(|error| TlsError::for_file(path, error))?;
        let issuer = parsed.issuer().to_string();
        if issuer != self.about.subject {
            return Err(TlsError::for_file(path, format!("it was issued by {issuer}, not by {}", self.about.subject)));
        }
        Ok(parsed.raw_serial().to_vec())
    }
}

fn build_revocation_entry(serial: &[u8], at_s: u64) -> RevokedCertParams {
    RevokedCertParams {
        serial_number: SerialNumber::from_slice(serial),
        revocation_time: (UNIX_EPOCH + Duration::from_secs(at_s)).into(),
        reason_code: None,
        invalidity_date: None,
    }
}

fn read_revocation_entries(path: &Path) -> Result<Vec<RevokedCertParams>, TlsError> {
    let mut found = Vec::new();
    for list in tenure_dial::read_revocations(path)? {
        let (_, list) = CertificateRevocationList::from_der(&list).map_err(|error| TlsError::for_file(path, error))?;
        found.extend(list.iter_revoked_certificates().map(|entry| {
            let at = u64::try_from(entry.revocation_date.timestamp()).unwrap_or_default();
            build_revocation_entry(entry.raw_serial(), at)
        }));
    }
    Ok(found)
}

/// Creates a self-signed server certificate. Clients have to trust it directly.
///
/// # Errors
/// A name is not valid in a certificate.
pub fn self_signed(name: &str, hosts: &[String], validity: Validity) -> Result<Issued, TlsError> {
    let mut params = build_certificate_params(name, hosts, validity)?;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    self_sign_with_new_key(&params)
}

/// Generates a P-256 key. Among the universally supported curves, it is by far the cheapest for clients and members.
fn generate_key_pair() -> Result<KeyPair, TlsError> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(to_tls_error)
}

fn self_sign_with_new_key(params: &CertificateParams) -> Result<Issued, TlsError> {
    let pair = generate_key_pair()?;
    let certificate = params.self_signed(&pair).map_err(to_tls_error)?;
    Ok(Issued { certificate: certificate.pem(), key: pair.serialize_pem() })
}

pub(super) fn build_certificate_params(
    name: &str,
    hosts: &[String],
    validity: Validity,
) -> Result<CertificateParams, TlsError> {
    let now = UNIX_EPOCH + Duration::from_millis(validity.now_ms);
    let mut params = CertificateParams::default();
    (params.not_before, params.not_after) = ((now - CLOCK_SKEW_ALLOWANCE).into(), validity.ends_at().into());
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.subject_alt_names = hosts.iter().map(|host| parse_subject_alt_name(host)).collect::<Result<_, _>>()?;
    Ok(params)
}

/// Parses a subject alternative name: an IP address, a URI, or else a host name.
fn parse_subject_alt_name(host: &str) -> Result<SanType, TlsError> {
    let wrong = |error: rcgen::Error| TlsError::new(format!("{host:?} cannot be used in a certificate: {error}"));
    if let Ok(address) = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>() {
        return Ok(SanType::IpAddress(address));
    }
    let text = host.try_into().map_err(wrong)?;
    Ok(if host.contains("://") { SanType::URI(text) } else { SanType::DnsName(text) })
}

pub(super) fn to_tls_error(error: rcgen::Error) -> TlsError {
    TlsError::new(format!("cannot create the certificate: {error}"))
}
