//! `maintenance`: takes an instance out of its service, or lets it register again.
//! This module must not know how maintenance is stored.

use super::absent::is_unknown;
use crate::args::Maintenance;
use tenure_messages::data::Deleted;
use tenure_shell::client::{Body, Method, Request};
use tenure_shell::exit::{CliError, NOT_FOUND};
use tenure_shell::session::Session;
use tenure_shell::session::destination::qualify_commands;

pub async fn change_maintenance(session: &mut Session, args: &Maintenance) -> Result<(), CliError> {
    let (name, path) = (&args.name, format!("/v1/services/{}/maintenance", args.name));
    // After a typo, the operator would work on an instance that still gets traffic.
    if !(args.end || args.allow_unknown || session.is_curl_mode()) && is_unknown(&session.client, name).await? {
        return Err(CliError::new(NOT_FOUND, format!("there is no instance {name}")).with_hint(
            "`tenure discover` lists the names. To keep out an instance that has not registered yet, add --allow-unknown"
                .to_owned(),
        ));
    }
    let request = match &args.reason {
        Some(reason) => Request::new(Method::Put, path).body(Body::Inline(reason.clone().into())),
        None => Request::new(Method::Delete, path),
    };
    let request = args.fence.add_to_request(request);
    let Some(Deleted { deleted, .. }) = session.fetch_or_print_json(&request).await? else { return Ok(()) };
    session.out.print_line(qualify_commands(&match (args.end, deleted) {
        (false, _) => format!("{name} is in maintenance until you run `tenure maintenance {name} --end`"),
        (true, 0) => format!("{name} was not in maintenance"),
        (true, _) => format!("{name} may register again"),
    }))
}
