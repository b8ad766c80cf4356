//! `schema check`: tests files without a member. It reads them as `apply` does, and checks them as a member does.
//!
//! This module must not know a cluster.

use super::layers::warn_about_slashes;
use super::sources::{Merged, Target, merge_files, read_schema};
use crate::args::SchemaCheck;
use crate::commands::transfer::refusals::GapPolicy;
use bytes::Bytes;
use serde_json::json;
use tenure_model::Violations;
use tenure_shell::exit::{CliError, OTHER};
use tenure_shell::formats::prefix_schema::{PrefixSchema, to_key_value};
use tenure_shell::listing::format_count;
use tenure_shell::output::{Mode, Printer, escape_bytes};
use tenure_shell::session::print_warning;

pub(crate) fn check_files(args: &SchemaCheck, mode: Mode, out: &mut Printer) -> Result<(), CliError> {
    let mode = mode.require_one_of(Mode::BASIC)?;
    let prefix = args.prefix.as_ref().map_or_else(Bytes::new, |prefix| prefix.0.clone().into());
    if !prefix.is_empty() && !prefix.ends_with(b"/") {
        return Err(CliError::Usage("--prefix must end in a slash, as in shop/".to_owned()));
    }
    let schema = read_schema(&args.schema)?.schema;
    let merged = Merged::new(GapPolicy::Accept, GapPolicy::Warn.accept_if(args.format.allow_partial));
    let target = Target { prefix: &prefix, outside: args.outside_prefix };
    let sources = merge_files(merged, &args.paths, &args.format, target)?;
    if let Some((key, _)) = sources.keys.iter().find(|(_, entry)| entry.is_masked()) {
        let problem = format!("{} is a secret without its value, so it cannot be checked", escape_bytes(key));
        return Err(CliError::other(problem).with_hint("give it a value in a later file".to_owned()));
    }
    let entries: Vec<_> = sources.keys.iter().map(|(key, entry)| to_key_value(key.clone(), entry)).collect();
    let is_secret = |key: &[u8]| sources.keys.get(key).is_some_and(|entry| entry.is_secret);
    // The cluster's secret patterns are not known here, so any value could be secret.
    let violations = if args.paths.ordered.is_empty() {
        Violations::default()
    } else {
        schema.check(&prefix, &entries, &mut |key| args.reveal && !is_secret(key))
    };
    if let Some(warning) = warn_about_slashes(&sources.paths_with_slashes, &PrefixSchema::new(schema, String::new())) {
        print_warning(&warning);
    }
    let mut report = json!(violations);
    report["valid"] = violations.is_empty().into();
    match mode {
        Mode::Json => out.print_json(&report)?,
        Mode::Ndjson => out.print_json_line(&report)?,
        _ if !violations.is_empty() => return Err(CliError::other(violations.to_string())),
        _ if args.paths.ordered.is_empty() => out.print_line("the schema is valid")?,
        _ => {
            out.print_line(format!("{} the schema", format_count(entries.len() as u64, "key matches", "keys match")))?
        }
    }
    out.flush()?;
    if violations.is_empty() { Ok(()) } else { Err(CliError::SilentExit(OTHER)) }
}
