//! Looks at a member of 0.8.0, which refuses to send its vitals, through its `/metrics` and `/readyz`. Nothing else needs
//! this module.

use super::collect::fetch_status;
use crate::client::{Endpoint, Error, Method, Request};
use tenure_node::doctor::facts::Look;
use tenure_node::doctor::metrics_page::parse_vitals;
use tenure_shell::session::Session;

pub(super) async fn look_at_member(session: &Session, endpoint: &Endpoint) -> Result<Look, Error> {
    let fetch_text = async |path: &str| {
        let answer = session.client.send_to(endpoint, &Request::new(Method::Get, path)).await;
        answer.map(|answer| String::from_utf8_lossy(&answer.body).into_owned())
    };
    let mut look = fetch_status(session, endpoint, &Request::new(Method::Get, "/v1/status")).await?;
    let page = fetch_text("/metrics").await?;
    let mut backup_warning = None;
    if look.status.has_alarm("backup-behind") {
        // A member that is not ready sends the same text in its error response.
        let checks = fetch_text("/readyz?verbose").await;
        let checks = checks.unwrap_or_else(|error| error.problem().map(|it| it.document.clone()).unwrap_or_default());
        backup_warning = checks.lines().find_map(|line| line.strip_prefix("[!]backup warning: ")).map(str::to_owned);
    }
    look.status.vitals = Some(Box::new(parse_vitals(&page, backup_warning)));
    Ok(look)
}
