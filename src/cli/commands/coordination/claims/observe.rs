//! `elect --observe`: prints each change of an election's leader. Once started, it outlasts every outage.
//! It must not hold a claim.

use crate::client::{Method, WatchUpdate, from_text_or_base64};
use serde::Deserialize;
use serde_json::Value;
use tenure_agent::Feed;
use tenure_client::internal::claim::ClaimKind;
use tenure_client::internal::follow::Follower;
use tenure_shell::exit::CliError;
use tenure_shell::output::Mode;
use tenure_shell::session::Session;

#[derive(Debug, PartialEq, Deserialize)]
struct ElectionState {
    r#type: String,
    #[serde(default)]
    token: i64,
    value: Option<String>,
    /// Takes the place of `value` if that is not UTF-8.
    value_base64: Option<String>,
}

pub(super) async fn observe_election(session: &mut Session, name: &str) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::WITH_VALUE)?;
    if session.print_if_curl(&ClaimKind::Election.request(Method::Get, name, "/observe").streaming())? {
        return Ok(());
    }
    let (mut feed, mut printed) = (Feed::new("elect", Follower::from_election(session.client.clone(), name)), None);
    loop {
        let WatchUpdate::Events(events) = feed.next().await? else { continue };
        for event in events {
            let said: Value =
                serde_json::from_slice(&event.line).map_err(|error| CliError::other(error.to_string()))?;
            let state = ElectionState::deserialize(&said).map_err(|error| CliError::other(error.to_string()))?;
            // Each stream starts with the current state.
            if printed.as_ref() != Some(&state) {
                print_election_change(session, mode, name, &state, &said)?;
                printed = Some(state);
            }
        }
    }
}

fn print_election_change(
    session: &mut Session,
    mode: Mode,
    name: &str,
    state: &ElectionState,
    said: &Value,
) -> Result<(), CliError> {
    let is_vacant = state.r#type == "vacant";
    let value = from_text_or_base64(state.value.as_deref(), state.value_base64.as_deref());
    match mode {
        Mode::Json | Mode::Ndjson => session.out.print_json_line(said)?,
        Mode::Value => session.out.print_value_line(value)?,
        _ if is_vacant && session.out.is_terminal() => {
            session.out.print_line(format!("election '{name}' has no leader"))?
        }
        _ if is_vacant => session.out.print_line("vacant")?,
        _ => session.out.print_line(format!("leader {} (token {})", String::from_utf8_lossy(&value), state.token))?,
    }
    session.out.flush()
}
