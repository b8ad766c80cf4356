//! The arguments of `apply`, `undo`, `schema` and `secret`.

use super::{Exclusions, IncludeSecrets, RawBytes, Retry, Reveal, SecretsChoice, raw_bytes_parser};
use clap::{ArgGroup, ArgMatches, Args, Subcommand, ValueEnum};
use encoding_rs::Encoding;
use std::collections::BTreeMap;
use std::path::PathBuf;
use tenure_model::KeyPattern;
use tenure_shell::completion::key_completer;
use tenure_shell::formats::{Documents, Form, parse_encoding};
use tenure_shell::session::fence::Fence;

const APPLY_HELP: &str = "\
Keys that differ from the sources are written, and keys that the sources lack are deleted, all at one revision or not \
at all. Unchanged keys are not written, and excluded keys and keys on leases are left alone. So are secret keys that the \
sources lack, unless a Kubernetes Secret is among the sources. One apply can change up to 10,000 keys or 8 MiB.

Exit codes: 4 if somebody has changed the prefix since the plan was made, if a key of the sources has a TTL or a lease \
in the store, or if --check finds a difference.";

#[derive(Debug, Args)]
#[command(after_help = APPLY_HELP)]
#[command(group = ArgGroup::new("origin").required(true).multiple(true).args(["sources", "files", "from_ns", "from_context"]))]
pub(crate) struct Apply {
    #[command(flatten)]
    pub(crate) paths: SourcePaths,
    /// The prefix to make equal to the sources, such as shop/
    #[arg(long, value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX", required_unless_present = "all")]
    pub(crate) prefix: Option<RawBytes>,
    /// Make the whole namespace equal to the sources
    #[arg(long, conflicts_with = "prefix")]
    pub(crate) all: bool,
    /// Take the keys under the same prefix in this namespace as the first source
    #[arg(long, value_name = "NAMESPACE")]
    pub(crate) from_ns: Option<String>,
    /// Take the keys under the same prefix in this context's cluster as the first source
    #[arg(long, value_name = "CONTEXT")]
    pub(crate) from_context: Option<String>,
    /// Read --from-ns or --from-context at this revision, which an earlier --dry-run has printed
    #[arg(long, value_name = "REVISION", value_parser = clap::value_parser!(i64).range(1..))]
    pub(crate) from_revision: Option<i64>,
    #[command(flatten)]
    pub(crate) exclusions: Exclusions,
    /// Keep the keys that the sources lack, so that nothing is deleted
    #[arg(long)]
    pub(crate) keep_extra: bool,
    #[command(flatten)]
    pub(crate) inclusion: IncludeSecrets,
    /// Accept a source without keys
    #[arg(long)]
    pub(crate) allow_empty: bool,
    /// What to do if an export has keys outside --prefix [default: fail]
    #[arg(long, value_name = "WHAT")]
    pub(crate) outside_prefix: Option<OutsidePrefix>,
    #[command(flatten)]
    pub(crate) format: SourceFormat,
    /// Give the prefix this JSON Schema in the same revision
    #[arg(long, value_name = "FILE", conflicts_with = "all")]
    pub(crate) schema: Option<PathBuf>,
    /// Fail if the prefix has changed since this revision, which an earlier --dry-run has printed
    #[arg(long, value_name = "REVISION", value_parser = clap::value_parser!(i64).range(1..))]
    pub(crate) unchanged_since: Option<i64>,
    /// Only show the plan, and exit with 4 if it has any change
    #[arg(long)]
    pub(crate) check: bool,
    #[command(flatten)]
    pub(crate) approval: Approval,
}

#[derive(Debug, Args)]
pub(crate) struct SourcePaths {
    /// Files in any format that `import` reads, such as Kubernetes manifests, or directories in which each file is a
    /// key. Later ones override earlier ones, and `-` reads standard input
    #[arg(value_name = "FILE|DIR")]
    sources: Vec<PathBuf>,
    /// Like FILE|DIR, but a directory of Kubernetes manifests gives the data of their ConfigMaps and Secrets; may be
    /// repeated
    #[arg(short = 'f', long = "file", value_name = "FILE|DIR")]
    files: Vec<PathBuf>,
    /// Both kinds of source, in the order in which they were typed.
    #[arg(skip)]
    pub(crate) ordered: Vec<PathBuf>,
}

impl SourcePaths {
    pub(super) fn order_sources(&mut self, matches: &ArgMatches) {
        let mut by_position = BTreeMap::new();
        for (name, paths) in [("sources", &self.sources), ("files", &self.files)] {
            by_position.extend(matches.indices_of(name).into_iter().flatten().zip(paths.iter().cloned()));
        }
        self.ordered = by_position.into_values().collect();
    }

    /// One `-f` counts for all sources, because the shell turns `-f */` into one option and several other words.
    pub(crate) fn has_file_option(&self) -> bool {
        !self.files.is_empty()
    }
}

#[derive(Debug, Args)]
pub(crate) struct SourceFormat {
    /// Format of the files [default: detected from each file's name and contents]
    #[arg(long, value_name = "FORM")]
    pub(crate) from: Option<Form>,
    /// Separator that joins nested names into a key, such as the slash in db/host
    #[arg(long, value_name = "TEXT", default_value = "/")]
    pub(crate) separator: String,
    /// For files with several documents: the Spring profiles to use [default: the profiles that the file activates]
    #[arg(long, value_name = "NAME,…", value_delimiter = ',')]
    pub(crate) profile: Vec<String>,
    /// For a file with several documents: `merge` combines them, and `separate` gives each its own prefix
    /// [default: choose by their Spring profiles, or merge them if they do not conflict]
    #[arg(long, value_name = "HOW", conflicts_with = "profile")]
    pub(crate) documents: Option<Documents>,
    /// Encoding of the files, such as gbk, shift_jis or latin1 [default: UTF-8 or UTF-16]
    #[arg(long, value_name = "NAME", value_parser = parse_encoding)]
    pub(crate) encoding: Option<&'static Encoding>,
    /// Neither refuse nor warn about an export that lacks its last line, as after grep, or a listing that has left out
    /// keys
    #[arg(long)]
    pub(crate) allow_partial: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutsidePrefix {
    /// Take only the keys that begin with the prefix
    Skip,
    /// Put the prefix before every key of an export that has such keys
    Nest,
}

/// How a plan is approved and carried out.
#[derive(Debug, Args)]
pub(crate) struct Approval {
    /// Only show the plan
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask for confirmation. Without a terminal, nothing is changed unless you give this
    #[arg(short, long)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) secrets: Reveal,
    #[command(flatten)]
    pub(crate) fence: Fence,
    #[command(flatten)]
    pub(crate) retry: Retry,
}

#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 4 if one of the revision's keys has changed since; 9 if the history no longer has it."
)]
pub(crate) struct Undo {
    /// The revision whose changes to reverse, as `tenure log` shows it
    #[arg(value_name = "REVISION", required_unless_present = "prefix", value_parser = clap::value_parser!(i64).range(2..))]
    pub(crate) revision: Option<i64>,
    /// Undo the newest revision that changed this prefix or its schema. With REVISION, undo only its changes under this prefix
    #[arg(long, value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX")]
    pub(crate) prefix: Option<RawBytes>,
    #[command(flatten)]
    pub(crate) inclusion: SecretsChoice,
    #[command(flatten)]
    pub(crate) approval: Approval,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SchemaCommand {
    /// Set or replace a schema, if the existing keys match it
    Set(SchemaSet),
    /// Print a schema
    Show(SchemaName),
    /// List the schemas, and whether their keys still match
    Ls,
    /// Show how a schema has changed, newest first
    History {
        #[command(flatten)]
        name: SchemaName,
        /// Maximum number of versions to show
        #[arg(short = 'n', long, value_name = "COUNT", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
        limit: u64,
    },
    /// Remove a schema, and keep its keys
    #[command(name = "remove")]
    Rm(SchemaName),
    /// Check files against a schema, without a server
    Check(SchemaCheck),
}

#[derive(Debug, Args)]
pub(crate) struct SchemaName {
    /// A prefix with its trailing slash, such as shop/ or 'shop/*', or one key
    #[arg(value_parser = raw_bytes_parser(), add = key_completer(), value_name = "PREFIX/|KEY")]
    pub(crate) scope: RawBytes,
}

#[derive(Debug, Args)]
pub(crate) struct SchemaSet {
    #[command(flatten)]
    pub(crate) name: SchemaName,
    /// The JSON Schema (2020-12 or draft 7), or `-` for standard input
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Only check the keys against it
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct SchemaCheck {
    /// The JSON Schema. Without any other file, only the schema is checked
    #[arg(value_name = "SCHEMA")]
    pub(crate) schema: PathBuf,
    #[command(flatten)]
    pub(crate) paths: SourcePaths,
    /// The prefix that the files are for. An export needs it, because its keys begin with it
    #[arg(long, value_parser = raw_bytes_parser(), value_name = "PREFIX")]
    pub(crate) prefix: Option<RawBytes>,
    /// What to do if an export has keys outside --prefix [default: fail]
    #[arg(long, value_name = "WHAT")]
    pub(crate) outside_prefix: Option<OutsidePrefix>,
    #[command(flatten)]
    pub(crate) format: SourceFormat,
    /// Quote the wrong values, except secret ones, such as those that the schema marks as writeOnly
    #[arg(long)]
    pub(crate) reveal: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SecretCommand {
    /// Mark the keys that match a pattern as secret, now and in the future
    Add(SecretName),
    /// List the patterns. Keys that are writeOnly in a schema are secret too
    Ls,
    /// Remove a pattern, and keep its keys
    #[command(name = "remove")]
    Rm(SecretName),
}

#[derive(Debug, Args)]
pub(crate) struct SecretName {
    /// A key, a folder such as shop/tls/, or a pattern such as 'shop/*password*'. A * also matches slashes
    #[arg(value_name = "PATTERN", value_parser = parse_secret_pattern)]
    pub(crate) pattern: KeyPattern,
}

fn parse_secret_pattern(typed: &str) -> Result<KeyPattern, String> {
    KeyPattern::parse(format!("{typed}{}", if typed.ends_with('/') { "*" } else { "" }).as_bytes())
}
