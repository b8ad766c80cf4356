//! The arguments of `tenure namespace`.

use crate::node::config::parse;
use clap::{Args, Subcommand};
use std::time::Duration;

#[derive(Debug, Subcommand)]
pub(in crate::cli) enum NamespaceCommand {
    /// List namespaces, with what they have
    #[command(visible_alias = "ls")]
    List,
    /// Make a namespace: a store of its own
    Create(NamespaceSet),
    /// Show what a namespace has, and what it may have
    Show(NamespaceName),
    /// Change what a namespace may have; what is not named stays
    Set(NamespaceSet),
    /// Delete a namespace, with all that is in it
    #[command(visible_alias = "rm")]
    Delete(NamespaceDelete),
}

#[derive(Debug, Args)]
pub(in crate::cli) struct NamespaceName {
    /// Its name: lower-case letters, digits and hyphens
    #[arg(value_name = "NAME")]
    pub(in crate::cli) name: String,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct NamespaceSet {
    #[command(flatten)]
    pub(in crate::cli) of: NamespaceName,
    /// How many keys, or `none` for no limit
    #[arg(long, value_name = "COUNT", value_parser = limit_parser(parse_count))]
    pub(in crate::cli) max_keys: Option<Limit<u64>>,
    /// How many bytes, such as 64MiB [default: as the default namespace]
    #[arg(long, value_name = "BYTES", value_parser = parse::bytes)]
    pub(in crate::cli) max_bytes: Option<u64>,
    /// How many leases, or `none` for no limit
    #[arg(long, value_name = "COUNT", value_parser = limit_parser(parse_count))]
    pub(in crate::cli) max_leases: Option<Limit<u64>>,
    /// How long former versions are kept, or `none`: as the members are set to
    #[arg(long, value_name = "DURATION", value_parser = limit_parser(parse::duration))]
    pub(in crate::cli) max_history: Option<Limit<Duration>>,
    /// How many requests a second each member takes, or `none`
    #[arg(long, value_name = "COUNT", value_parser = limit_parser(parse_count))]
    pub(in crate::cli) max_requests: Option<Limit<u64>>,
    /// How many watches may be open on each member, or `none`
    #[arg(long, value_name = "COUNT", value_parser = limit_parser(parse_count))]
    pub(in crate::cli) max_watches: Option<Limit<u64>>,
    /// Host names by which its clients reach it, separated by commas; an empty one takes them away
    #[arg(long = "host", value_name = "HOST,…", value_delimiter = ',')]
    pub(in crate::cli) hosts: Option<Vec<String>>,
}

#[derive(Debug, Args)]
pub(in crate::cli) struct NamespaceDelete {
    #[command(flatten)]
    pub(in crate::cli) of: NamespaceName,
    /// Its name again: without it, nothing is deleted, and what would be is told
    #[arg(long, value_name = "NAME")]
    pub(in crate::cli) confirm: Option<String>,
}

/// A limit given on the command line. `None` removes the limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::cli) struct Limit<T>(pub(in crate::cli) Option<T>);

fn limit_parser<T>(parse: fn(&str) -> Result<T, String>) -> impl Fn(&str) -> Result<Limit<T>, String> + Clone {
    move |text| if text == "none" { Ok(Limit(None)) } else { parse(text).map(|limit| Limit(Some(limit))) }
}

fn parse_count(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| "expected a number, or `none`".to_owned())
}
