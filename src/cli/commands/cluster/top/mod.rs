//! `top`: current activity, summed over all members.

mod show;
mod sum;

use super::doctor::members::{self, DiscoveredCluster, MemberEndpoint, describe_unless_denied};
use crate::args::Top;
use crate::client::{Endpoint, Kind, Method, Request, format_api_duration};
use crate::commands::access::tokens::try_get;
use futures_util::future::join_all;
use rustix::termios::tcgetwinsize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use sum::Report;
use tenure_messages::cluster::top::MemberActivity;
use tenure_messages::cluster::{GroupList, MemberStanding};
use tenure_shell::exit::{self, CliError};
use tenure_shell::output::Mode;
use tenure_shell::session::{Session, print_note};

/// Time allowed for a member's response, in addition to the sampling period.
const RESPONSE_MARGIN: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_secs(1);
const ROWS: usize = 10;
const ROWS_MIN: usize = 3;
const PERMISSION_HINT: &str =
    "with authentication on, this command requires the role `root` because it shows keys: pass --user NAME";

pub(crate) async fn top(session: &mut Session, args: &Top) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    session.client = session.client.without_namespace();
    if session.print_if_curl(&build_top_request(args).flag("sizes", true))? {
        return Ok(());
    }
    let goes_on = mode == Mode::Human && session.out.is_terminal() && !args.once;
    let (mut has_reported, mut is_current) = (false, false);
    loop {
        let report = match Box::pin(collect_report(session, args)).await {
            Err(error) if has_reported && is_outage(session, &error) => {
                if std::mem::take(&mut is_current) {
                    print_note(&format!("top: not current; still trying: {}", error.message()));
                }
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
            report => report.map_err(|error| members::with_hint_if_denied(error, PERMISSION_HINT))?,
        };
        (has_reported, is_current) = (true, true);
        match mode {
            Mode::Human => {
                if goes_on {
                    session.out.clear_screen()?;
                }
                show::print_report(&mut session.out, &report, args.rows.unwrap_or_else(|| rows_per_list(goes_on)))?;
            }
            Mode::Ndjson => session.out.print_json_line(&report)?,
            _ => session.out.print_json(&report)?,
        }
        if !goes_on {
            return Ok(());
        }
        session.out.flush()?;
    }
}

fn is_outage(session: &Session, error: &CliError) -> bool {
    error.exit_code() == exit::UNAVAILABLE
        || matches!(error, CliError::Client(error) if session.client.should_retry(error))
}

fn build_top_request(args: &Top) -> Request {
    Request::new(Method::Get, "/v1/top").with("for", format_api_duration(args.lasts)).with_wait(args.lasts)
}

/// Returns the number of rows per list. When refreshing, all lists must fit on the terminal.
fn rows_per_list(goes_on: bool) -> usize {
    let height = tcgetwinsize(std::io::stdout()).map(|size| usize::from(size.ws_row)).ok();
    let height = height.filter(|height| goes_on && *height > 0);
    height.map_or(ROWS, |height| (height.saturating_sub(show::FRAME_LINES) / show::LIST_COUNT).clamp(ROWS_MIN, ROWS))
}

async fn collect_report(session: &Session, args: &Top) -> Result<Report, CliError> {
    // Look up the members each time, since membership can change.
    let DiscoveredCluster { member_endpoints: places, silent_endpoints: silent, .. } =
        members::discover_members(session).await?;
    // All members have the same keys, so only one computes the sizes, preferably not the leader.
    let answering = |place: &&MemberEndpoint| place.endpoint.is_ok();
    let sums = places.iter().filter(answering).min_by_key(|place| place.member.state == MemberStanding::Leader);
    let sums = sums.map(|place| place.member.id);
    let asked = places.iter().map(|place| async {
        let with_sizes = sums == Some(place.member.id);
        let endpoint = match &place.endpoint {
            Ok(endpoint) => endpoint,
            Err(why) => return Ok(Err(why.clone())),
        };
        let answer = fetch_member_stats(session, endpoint, build_top_request(args).flag("sizes", with_sizes));
        // A stalled member must not hold up the report of the others.
        let answer = tokio::time::timeout(args.lasts + RESPONSE_MARGIN, answer).await;
        answer.unwrap_or_else(|_| Ok(Err("timed out".to_owned())))
    });
    let mut seen = Vec::new();
    let mut missing: BTreeMap<String, String> = silent.into_iter().map(|silent| (silent.url, silent.reason)).collect();
    let answers = join_all(asked).await;
    // This request comes after the measurement, which would otherwise count it.
    let groups = fetch_groups(session, RESPONSE_MARGIN).await;
    for (place, answer) in places.iter().zip(answers) {
        match answer? {
            Ok(answer) => seen.push(answer),
            Err(why) => drop(missing.insert(place.member.name.clone(), why)),
        }
    }
    if seen.is_empty() {
        let each: Vec<String> = missing.into_iter().map(|(name, why)| format!("{name}: {why}")).collect();
        return Err(CliError::Failed {
            message: format!("no member returned usage statistics: {}", each.join("; ")),
            hint: Some("run `tenure doctor` to diagnose members that do not respond".to_owned()),
            code: exit::UNAVAILABLE,
        });
    }
    Ok(Report { groups, ..sum::merge_member_stats(seen, missing) })
}

/// Returns nothing if the cluster has only group 0.
async fn fetch_groups(session: &Session, timeout: Duration) -> Vec<Value> {
    let found = tokio::time::timeout(timeout, try_get::<GroupList<Value>>(session, "/v1/groups")).await;
    found.ok().flatten().map(|list| list.groups).filter(|groups| groups.len() > 1).unwrap_or_default()
}

/// Returns a member's statistics. The inner error says why they are unavailable.
async fn fetch_member_stats(
    session: &Session,
    endpoint: &Endpoint,
    request: Request,
) -> Result<Result<MemberActivity, String>, CliError> {
    let answer = session.client.send_to(endpoint, &request).await;
    match answer.and_then(|answer| answer.json()) {
        Ok(seen) => Ok(Ok(seen)),
        Err(error) if error.kind() == Kind::Other && error.problem().is_some_and(|problem| problem.status == 400) => {
            Err(error.into())
        }
        Err(error) => describe_unless_denied(error).map(Err),
    }
}
