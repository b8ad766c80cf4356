//! `top`: what is going on now, at all members together.

mod show;
mod sum;

use super::doctor::members::{self, Found, Place, unless_denied};
use crate::cli::args::Top;
use crate::cli::exit::{self, CliError};
use crate::cli::output::Mode;
use crate::cli::session::Session;
use crate::client::{Endpoint, Kind, Method, Request, duration_text};
use futures_util::future::join_all;
use rustix::termios::tcgetwinsize;
use std::collections::BTreeMap;
use std::time::Duration;
use sum::{Report, Seen};

/// For a member's answer, besides the time that it counts.
const PATIENCE: Duration = Duration::from_secs(1);
const ROWS: usize = 10;
const ROWS_MIN: usize = 3;
const NEEDS: &str = "with authentication on, this takes a user with the role `root`, since it shows keys: --user NAME";

pub(in crate::cli) async fn top(session: &mut Session, args: &Top) -> Result<(), CliError> {
    let mode = session.mode.among(Mode::BASIC)?;
    if session.prints_curl(&request(args).flag("sizes", true))? {
        return Ok(());
    }
    let goes_on = mode == Mode::Human && session.out.is_terminal() && !args.once;
    loop {
        let report = Box::pin(look(session, args)).await.map_err(|error| members::advised(error, NEEDS))?;
        match mode {
            Mode::Human => {
                if goes_on {
                    session.out.clear_screen()?;
                }
                show::show(&mut session.out, &report, args.rows.unwrap_or_else(|| rows(goes_on)))?;
            }
            Mode::Ndjson => session.out.json_line(&report)?,
            _ => session.out.json(&report)?,
        }
        if !goes_on {
            return Ok(());
        }
        session.out.flush()?;
    }
}

fn request(args: &Top) -> Request {
    Request::new(Method::Get, "/v1/top").with("for", duration_text(args.lasts)).waiting(args.lasts)
}

/// As many as all lists have room for, if they are shown anew again and again.
fn rows(goes_on: bool) -> usize {
    let height = tcgetwinsize(std::io::stdout()).map(|size| usize::from(size.ws_row)).ok();
    let height = height.filter(|height| goes_on && *height > 0);
    height.map_or(ROWS, |height| (height.saturating_sub(show::FRAME) / show::LISTS).clamp(ROWS_MIN, ROWS))
}

async fn look(session: &Session, args: &Top) -> Result<Report, CliError> {
    // Anew each time: members come and go.
    let Found { places, silent, .. } = members::find(session).await?;
    // All have the same keys: one sums them up, which had better not lead.
    let answering = |place: &&Place| place.endpoint.is_ok();
    let sums = places.iter().filter(answering).min_by_key(|place| place.member.state == "leader");
    let sums = sums.map(|place| place.member.id.clone());
    let asked = places.iter().map(|place| async {
        let with_sizes = sums.as_ref() == Some(&place.member.id);
        let endpoint = match &place.endpoint {
            Ok(endpoint) => endpoint,
            Err(why) => return Ok(Err(why.clone())),
        };
        let answer = ask(session, endpoint, request(args).flag("sizes", with_sizes));
        // The others are shown without one that stands still.
        let answer = tokio::time::timeout(args.lasts + PATIENCE, answer).await;
        answer.unwrap_or_else(|_| Ok(Err("timed out".to_owned())))
    });
    let mut seen = Vec::new();
    let mut missing: BTreeMap<String, String> = silent.into_iter().map(|silent| (silent.url, silent.why)).collect();
    for (place, answer) in places.iter().zip(join_all(asked).await) {
        match answer? {
            Ok(answer) => seen.push(answer),
            Err(why) => drop(missing.insert(place.member.name.clone(), why)),
        }
    }
    if seen.is_empty() {
        let each: Vec<String> = missing.into_iter().map(|(name, why)| format!("{name}: {why}")).collect();
        return Err(CliError::Failed {
            message: format!("no member tells what it is asked for: {}", each.join("; ")),
            hint: Some("`tenure doctor` says what to do about members that do not answer".to_owned()),
            code: exit::UNAVAILABLE,
        });
    }
    Ok(sum::sum(seen, missing))
}

/// What it has seen, or why that cannot be had.
async fn ask(session: &Session, endpoint: &Endpoint, request: Request) -> Result<Result<Seen, String>, CliError> {
    let answer = session.client.send_to(endpoint, &request).await;
    match answer.and_then(|answer| answer.json()) {
        Ok(seen) => Ok(Ok(seen)),
        Err(error) if error.kind() == Kind::Other && error.problem().is_some_and(|problem| problem.status == 400) => {
            Err(error.into())
        }
        Err(error) => unless_denied(error).map(Err),
    }
}
