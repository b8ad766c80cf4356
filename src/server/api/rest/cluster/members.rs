//! The cluster and its members: `/v1/cluster`.

use crate::address::is_host_and_port;
use crate::call::{ALWAYS, Call, Outcome};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::receive;
use crate::rest::codec::fields::QueryOrBodyParams;
use crate::rest::codec::query::{AllowedParams, Query};
use hyper::StatusCode;
use hyper::header::{HeaderValue, LOCATION};
use std::net::SocketAddr;
use std::time::Duration;
use tenure_messages::cluster::{AddedMember, Id, MemberList, NewLeader, Replacement};
use tenure_model::quote;
use tenure_service::{ClusterMember, Context, MemberPatch, NewMember};

pub(super) const BASIC_PARAMS: AllowedParams = AllowedParams { allowed: &[ALWAYS] };
const MEMBER: AllowedParams = AllowedParams { allowed: &[&["name", "peer_url", "client_url"], ALWAYS] };
const PROMOTE: AllowedParams = AllowedParams { allowed: &[&["wait", "max_lag"], ALWAYS] };
const REPLACE: AllowedParams =
    AllowedParams { allowed: &[&["name", "peer_url", "client_url", "wait", "max_lag", "prepare"], ALWAYS] };
const REMOVE: AllowedParams = AllowedParams { allowed: &[&["force"], ALWAYS] };
const LEADER: AllowedParams = AllowedParams { allowed: &[&["to"], ALWAYS] };

const WAIT_DEFAULT: Duration = Duration::from_secs(60);
const WAIT_MAX: Duration = Duration::from_secs(600);
const MAX_LAG_DEFAULT: u64 = 1000;

pub(super) fn member_name_from_path(call: &Call) -> Result<String, Problem> {
    call.require_name("id", "member")
}

pub(crate) async fn get(call: &mut Call) -> Outcome {
    call.parse_query(&BASIC_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let answer = call.service.membership().describe_cluster().await;
    call.respond(StatusCode::OK, Some(answer.header), &answer.body)
}

pub(crate) async fn list_members(call: &mut Call) -> Outcome {
    call.parse_query(&BASIC_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let answer = call.service.membership().describe_cluster().await;
    call.respond(StatusCode::OK, Some(answer.header), &MemberList { members: answer.body.members })
}

pub(crate) async fn get_member(call: &mut Call) -> Outcome {
    call.parse_query(&BASIC_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let answer = call.service.membership().describe(&member_name_from_path(call)?).await?;
    call.respond(StatusCode::OK, Some(answer.header), &answer.body)
}

pub(crate) async fn add_member(call: &mut Call) -> Outcome {
    let query = call.parse_query(&MEMBER)?;
    crate::rest::codec::idempotency::reject_if_present(call)?;
    let context = call.build_context(&query)?;
    let body = receive::read_json_body(call).await?;
    let mut scalars = QueryOrBodyParams::new(&query, &body)?;
    let new = parse_new_member(call, &mut scalars, None)?;
    scalars.reject_unknown_fields()?;
    if !call.service.membership().wait_for_peer_url().await {
        return Err(Problem::new(Code::NotReady, "this member has no peer URL, so a new member could not reach it")
            .with_hint(
                "its peer port may have been in use at its start. Restart it with a free `--listen-peer` address",
            ));
    }
    let answer = call.service.membership().add(&context, new).await?;
    let join = format_join_command(call, &answer.body, false);
    let location = format!("/v1/cluster/members/{}", answer.body.id);
    let mut reply =
        call.respond(StatusCode::CREATED, Some(answer.header), &AddedMember { member: answer.body, join })?;
    if let Ok(location) = HeaderValue::try_from(location) {
        reply.response.headers_mut().insert(LOCATION, location);
    }
    Ok(reply)
}

pub(crate) async fn patch_member(call: &mut Call) -> Outcome {
    let query = call.parse_query(&MEMBER)?;
    crate::rest::codec::idempotency::reject_if_present(call)?;
    let (context, name) = (call.build_context(&query)?, member_name_from_path(call)?);
    let body = receive::read_json_body(call).await?;
    let mut scalars = QueryOrBodyParams::new(&query, &body)?;
    let patch = MemberPatch {
        name: scalars.take_string("name")?,
        peer_url: parse_url_param(&mut scalars, "peer_url")?,
        client_url: parse_url_param(&mut scalars, "client_url")?,
    };
    scalars.reject_unknown_fields()?;
    if patch == MemberPatch::default() {
        return Err(Problem::invalid_parameter("name", "give at least one of `name`, `peer_url` and `client_url`"));
    }
    let answer = call.service.membership().update(&context, &name, patch).await?;
    call.respond(StatusCode::OK, Some(answer.header), &answer.body)
}

pub(crate) async fn promote_member(call: &mut Call) -> Outcome {
    let query = call.parse_query(&PROMOTE)?;
    crate::rest::codec::idempotency::reject_if_present(call)?;
    let (context, name) = (call.build_context(&query)?, member_name_from_path(call)?);
    let body = receive::read_json_body(call).await?;
    let mut scalars = QueryOrBodyParams::new(&query, &body)?;
    let (wait, max_lag) = (parse_wait_param(&mut scalars)?, parse_max_lag_param(&mut scalars)?);
    scalars.reject_unknown_fields()?;
    let answer = call.service.membership().promote(&context, &name, wait, max_lag).await?;
    call.respond(StatusCode::OK, Some(answer.header), &answer.body)
}

pub(crate) async fn remove_member(call: &mut Call) -> Outcome {
    let query = call.parse_query(&REMOVE)?;
    crate::rest::codec::idempotency::reject_if_present(call)?;
    let (context, name) = (call.build_context(&query)?, member_name_from_path(call)?);
    let answer = call.service.membership().remove(&context, &name, query.get_flag("force")?).await?;
    call.respond(StatusCode::OK, Some(answer.header), &answer.body)
}

pub(crate) async fn replace_member(call: &mut Call) -> Outcome {
    let query = call.parse_query(&REPLACE)?;
    crate::rest::codec::idempotency::reject_if_present(call)?;
    let (context, name) = (call.build_context(&query)?, member_name_from_path(call)?);
    let body = receive::read_json_body(call).await?;
    let mut scalars = QueryOrBodyParams::new(&query, &body)?;
    let new = parse_new_member(call, &mut scalars, Some(&name))?;
    let (wait, max_lag) = (parse_wait_param(&mut scalars)?, parse_max_lag_param(&mut scalars)?);
    let only_prepares = scalars.take_flag("prepare")?;
    scalars.reject_unknown_fields()?;
    if !only_prepares {
        let answer = call.service.membership().replace(&context, &name, new, wait, max_lag).await?;
        return call.respond(StatusCode::OK, Some(answer.header), &answer.body);
    }
    let prepared = call.service.membership().prepare_replacement(&context, &name, new).await?;
    let answer = call.service.membership().describe(&format!("{:x}", prepared.new)).await?;
    let join = (!prepared.has_joined).then(|| format_join_command(call, &answer.body, true));
    let replacement = Replacement { member: answer.body, replaces: Id(prepared.old), join };
    call.respond(StatusCode::OK, Some(answer.header), &replacement)
}

/// Returns the command line that starts a newly added member. Flags override the host's settings file, so it uses as
/// few as possible.
fn format_join_command(call: &Call, member: &ClusterMember, keeps_client_url: bool) -> String {
    let parse_address = |url: &str| url.split_once("://")?.1.parse::<SocketAddr>().ok();
    let port = member.peer_url.rsplit(':').next().unwrap_or_default();
    let listen_peer = match parse_address(&member.peer_url) {
        // Members that share a host may differ only in their loopback addresses.
        Some(address) if address.ip().is_loopback() => address.to_string(),
        Some(SocketAddr::V6(_)) => format!("[::]:{port}"),
        _ => format!("0.0.0.0:{port}"),
    };
    let mut flags =
        vec![("name", member.name.clone()), ("listen-peer", listen_peer), ("advertise-peer", member.peer_url.clone())];
    match parse_address(&member.client_url) {
        _ if !keeps_client_url || member.client_url.is_empty() => {}
        Some(address) if address.ip().is_loopback() => flags.push(("listen-client", address.to_string())),
        Some(address) if address.ip().is_unspecified() => {}
        _ => flags.push(("advertise-client", member.client_url.clone())),
    }
    flags.extend(call.service.continuous_backup().list_flags_for_new_member());
    let seeds = call
        .service
        .membership()
        .list()
        .into_iter()
        .map(|seed| seed.peer_url)
        .filter(|url| !url.is_empty() && *url != member.peer_url);
    flags.push(("join", seeds.collect::<Vec<_>>().join(",")));
    flags.extend(call.service.membership().invite(member.id.0).map(|token| ("join-token", token)));
    flags
        .iter()
        .fold("tenure serve".to_owned(), |line, (flag, value)| format!("{line} --{flag} {}", quote(value.as_bytes())))
}

pub(crate) async fn transfer_leadership(call: &mut Call) -> Outcome {
    let (context, to) = read_leader_request(call).await?;
    let answer = call.service.membership().transfer_leadership(&context, to.as_deref()).await?;
    call.respond(StatusCode::OK, Some(answer.header), &NewLeader { leader: answer.body })
}

/// Returns the context, and the member that should lead.
pub(super) async fn read_leader_request(call: &mut Call) -> Result<(Context, Option<String>), Problem> {
    let query: Query = call.parse_query(&LEADER)?;
    crate::rest::codec::idempotency::reject_if_present(call)?;
    let context = call.build_context(&query)?;
    let body = receive::read_json_body(call).await?;
    let mut scalars = QueryOrBodyParams::new(&query, &body)?;
    let to = scalars.take_string("to")?;
    scalars.reject_unknown_fields()?;
    Ok((context, to))
}

/// Reads a new member from the request. A replacement inherits the old voter's name and addresses, unless the request
/// gives a name or a peer URL.
fn parse_new_member(
    call: &Call,
    scalars: &mut QueryOrBodyParams<'_, '_>,
    replaces: Option<&str>,
) -> Result<NewMember, Problem> {
    let missing = |name: &'static str| Problem::invalid_parameter(name, format!("`{name}` is missing"));
    let client_url = parse_url_param(scalars, "client_url")?;
    let (name, peer_url, client_url) =
        match (scalars.take_string("name")?, parse_url_param(scalars, "peer_url")?, replaces) {
            (Some(name), Some(peer_url), _) => (name, peer_url, client_url.unwrap_or_default()),
            (None, None, Some(old)) => {
                let (_, old) = call.service.membership().find_outgoing_member(old)?;
                (old.name, old.peer_url, client_url.unwrap_or(old.client_url))
            }
            (None, ..) => return Err(missing("name")),
            (_, None, _) => return Err(missing("peer_url")),
        };
    // The id is random so that it is not reused, like the ids that members pick for themselves.
    let id = u64::try_from(call.state.entropy.positive_id()).unwrap_or(1) >> 10 | 1;
    Ok(NewMember { id, name, peer_url, client_url, to_vote: false })
}

/// Reads a URL of the form `http://HOST:PORT` or `https://HOST:PORT`.
fn parse_url_param(scalars: &mut QueryOrBodyParams<'_, '_>, name: &'static str) -> Result<Option<String>, Problem> {
    let Some(text) = scalars.take_string(name)? else { return Ok(None) };
    if !text.strip_prefix("http://").or_else(|| text.strip_prefix("https://")).is_some_and(is_host_and_port) {
        let problem = format!("`{name}` must be a URL such as http://10.0.0.4:2380, without a path or user name");
        return Err(Problem::invalid_parameter(name, problem));
    }
    Ok(Some(text))
}

fn parse_wait_param(scalars: &mut QueryOrBodyParams<'_, '_>) -> Result<Duration, Problem> {
    check_wait(scalars.take_duration("wait")?.unwrap_or(WAIT_DEFAULT))
}

pub(super) fn check_wait(wait: Duration) -> Result<Duration, Problem> {
    if wait > WAIT_MAX {
        return Err(Problem::invalid_parameter("wait", format!("`wait` must be at most {}s", WAIT_MAX.as_secs())));
    }
    Ok(wait)
}

fn parse_max_lag_param(scalars: &mut QueryOrBodyParams<'_, '_>) -> Result<u64, Problem> {
    let lag = scalars.take_int_or("max_lag", MAX_LAG_DEFAULT.cast_signed())?;
    u64::try_from(lag).map_err(|_| Problem::invalid_parameter("max_lag", "`max_lag` must not be negative"))
}
