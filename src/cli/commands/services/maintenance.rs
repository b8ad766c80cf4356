//! `maintenance`: takes an instance out of its service, or lets it register again.
//! This module must not know how maintenance is stored.

use crate::args::Maintenance;
use crate::client::{Body, Method, Request};
use crate::exit::CliError;
use crate::session::destination::qualify_commands;
use crate::session::{Session, print_note};
use serde::Deserialize;

#[derive(Debug, Deserialize)]
struct Deleted {
    deleted: u64,
}

pub(crate) async fn change_maintenance(session: &mut Session, args: &Maintenance) -> Result<(), CliError> {
    let (name, path) = (&args.name, format!("/v1/services/{}/maintenance", args.name));
    let request = match &args.reason {
        Some(reason) => Request::new(Method::Put, path).body(Body::Inline(reason.clone().into())),
        None => Request::new(Method::Delete, path),
    };
    let request = request.with_fence(args.fence.header_value());
    let Some(Deleted { deleted }) = session.fetch_or_print_json(&request).await? else { return Ok(()) };
    if deleted == 0 && !args.end {
        print_note(&format!("note: {name} was absent already, or does not exist"));
    }
    session.out.print_line(qualify_commands(&match (args.end, deleted) {
        (false, _) => format!("{name} is in maintenance until you run `tenure maintenance {name} --end`"),
        (true, 0) => format!("{name} was not in maintenance"),
        (true, _) => format!("{name} may register again"),
    }))
}
