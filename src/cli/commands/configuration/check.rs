//! `schema check`: tests files without a member. It reads them as `apply` does, and checks them as a member does.
//!
//! This module must not know a cluster.

use super::sources::{Keys, read_files, read_schema};
use crate::args::SchemaCheck;
use crate::client::Entry;
use crate::commands::listing::format_count;
use crate::exit::{CliError, OTHER};
use crate::internal::Violations;
use crate::model::KeyValue;
use crate::output::{Mode, Printer};
use bytes::Bytes;
use serde_json::json;

fn to_key_value(key: Vec<u8>, entry: Entry) -> KeyValue {
    KeyValue {
        key: key.into(),
        value: entry.value_bytes().into(),
        value_size: entry.value_len(),
        content_type: entry.content_type,
        create_revision: 0,
        mod_revision: 0,
        version: 0,
        lease: 0,
    }
}

pub(crate) fn check_files(args: &SchemaCheck, mode: Mode, out: &mut Printer) -> Result<(), CliError> {
    let mode = mode.require_one_of(Mode::BASIC)?;
    let prefix = args.prefix.as_ref().map_or_else(Bytes::new, |prefix| prefix.0.clone().into());
    if !prefix.is_empty() && !prefix.ends_with(b"/") {
        return Err(CliError::Usage("--prefix must end in a slash, as in shop/".to_owned()));
    }
    let (schema, mut keys) = (read_schema(&args.schema)?.schema, Keys::new());
    for source in read_files(&args.sources, &args.format, &prefix) {
        keys.extend(source?.keys);
    }
    let entries: Vec<_> = keys.into_iter().map(|(key, entry)| to_key_value(key, entry)).collect();
    // The cluster's secret patterns are not known here, so any value could be secret.
    let violations = if args.sources.is_empty() {
        Violations::default()
    } else {
        schema.check(&prefix, &entries, &mut |_| args.reveal)
    };
    let mut report = json!(violations);
    report["valid"] = violations.is_empty().into();
    match mode {
        Mode::Json => out.print_json(&report)?,
        Mode::Ndjson => out.print_json_line(&report)?,
        _ if !violations.is_empty() => return Err(CliError::other(violations.to_string())),
        _ if args.sources.is_empty() => out.print_line("the schema is valid")?,
        _ => {
            out.print_line(format!("{} the schema", format_count(entries.len() as u64, "key matches", "keys match")))?
        }
    }
    out.flush()?;
    if violations.is_empty() { Ok(()) } else { Err(CliError::SilentExit(OTHER)) }
}
