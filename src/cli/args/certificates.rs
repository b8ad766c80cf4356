//! The arguments of `cert`.

use clap::{Args, Subcommand};
use std::path::PathBuf;
use std::time::Duration;
use tenure_env::parse_lifetime;

#[derive(Debug, Subcommand)]
pub(crate) enum CertCommand {
    /// Create a certificate authority (CA): ca.crt to distribute, and ca.key to keep secret
    Init(CertInit),
    /// Issue or renew a certificate for a member or a client
    Issue(CertIssue),
    /// Revoke certificates by adding them to ca.crl, the file for --tls-client-crl
    Revoke(CertRevoke),
    /// Show the details of certificates
    Show(CertShow),
}

#[derive(Debug, Args)]
pub(crate) struct Authority {
    /// Directory that holds the CA and the certificates it issues
    #[arg(long, visible_alias = "out", value_name = "DIR", default_value = "tls")]
    pub(crate) dir: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct CertInit {
    #[command(flatten)]
    pub(crate) authority: Authority,
    /// Name of the CA [default: `Tenure CA` followed by a random number]
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// How long the CA certificate is valid [default: 10y]
    #[arg(long, value_name = "DURATION", default_value = "10y", hide_default_value = true, value_parser = parse_lifetime)]
    pub(crate) lasts: Duration,
}

/// The default validity of a CA: ten years.
pub(crate) const CA_VALIDITY: Duration = Duration::from_secs(10 * 31_557_600);

#[derive(Debug, Args)]
#[command(group(clap::ArgGroup::new("holder").required(true).args(["server", "client"])))]
pub(crate) struct CertIssue {
    #[command(flatten)]
    pub(crate) authority: Authority,
    /// Create the CA first if it does not exist
    #[arg(long)]
    pub(crate) init: bool,
    /// Issue a server certificate for the member called NAME. It is valid for localhost, the --san hosts, and NAME if
    /// that is a host name
    #[arg(long, value_name = "NAME")]
    pub(crate) server: Option<String>,
    /// Issue a client certificate for this user
    #[arg(long, value_name = "USER")]
    pub(crate) client: Option<String>,
    /// Host names and IP addresses that clients use to reach the member, separated by commas [default: those of the
    /// certificate that is renewed]
    #[arg(long, value_name = "HOST,…", value_delimiter = ',', conflicts_with = "client")]
    pub(crate) san: Vec<String>,
    /// How long the certificate is valid [default: as long as the one that is renewed, or 1y]
    #[arg(long, value_name = "DURATION", value_parser = parse_lifetime)]
    pub(crate) lasts: Option<Duration>,
}

#[derive(Debug, Args)]
pub(crate) struct CertRevoke {
    #[command(flatten)]
    pub(crate) authority: Authority,
    /// Certificate files to revoke. The certificates that `cert issue` has replaced with one are revoked too
    #[arg(value_name = "CERTIFICATE", required = true)]
    pub(crate) files: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct CertShow {
    /// Certificate files to show
    #[arg(value_name = "FILE", required = true)]
    pub(crate) files: Vec<PathBuf>,
}
