//! The arguments of `cert`.

use crate::node::config::parse;
use clap::{Args, Subcommand};
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum CertCommand {
    /// Make an authority: ca.crt, which everybody gets, and ca.key, which nobody does
    Init(CertInit),
    /// Issue a member's certificate, or a client's, or either anew
    Issue(CertIssue),
    /// Add certificates to ca.crl, the list for --tls-client-crl
    Revoke(CertRevoke),
    /// Show what certificates say
    Show(CertShow),
}

#[derive(Debug, Args)]
pub(in crate::cli) struct Authority {
    /// Where the authority is, and what it issues
    #[arg(long, visible_alias = "out", value_name = "DIR", default_value = "tls")]
    pub(in crate::cli) dir: PathBuf,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct CertInit {
    #[command(flatten)]
    pub(in crate::cli) authority: Authority,
    /// What it calls itself [default: Tenure CA and a random number]
    #[arg(long, value_name = "NAME")]
    pub(in crate::cli) name: Option<String>,
    /// How long it lasts [default: 10y]
    #[arg(long, value_name = "DURATION", default_value = "10y", hide_default_value = true, value_parser = parse::duration)]
    pub(in crate::cli) lasts: Duration,
}

/// The default validity of a CA: ten years.
pub(in crate::cli) const CA_VALIDITY: Duration = Duration::from_secs(10 * 31_557_600);

#[derive(Debug, Args)]
#[command(group(clap::ArgGroup::new("holder").required(true).args(["server", "client"])))]
pub(in crate::cli) struct CertIssue {
    #[command(flatten)]
    pub(in crate::cli) authority: Authority,
    /// Make the authority first, if there is none
    #[arg(long)]
    pub(in crate::cli) init: bool,
    /// For the member of this name, reached at localhost, at --san, and at its name if that is a host's
    #[arg(long, value_name = "NAME")]
    pub(in crate::cli) server: Option<String>,
    /// For the user of this name
    #[arg(long, value_name = "USER")]
    pub(in crate::cli) client: Option<String>,
    /// Names and addresses at which clients reach the member, separated by commas
    #[arg(long, value_name = "HOST,…", value_delimiter = ',', conflicts_with = "client")]
    pub(in crate::cli) san: Vec<String>,
    /// How long it lasts
    #[arg(long, value_name = "DURATION", default_value = "1y", value_parser = parse::duration)]
    pub(in crate::cli) lasts: Duration,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct CertRevoke {
    #[command(flatten)]
    pub(in crate::cli) authority: Authority,
    #[arg(value_name = "CERTIFICATE", required = true)]
    pub(in crate::cli) files: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct CertShow {
    #[arg(value_name = "FILE", required = true)]
    pub(in crate::cli) files: Vec<PathBuf>,
}
