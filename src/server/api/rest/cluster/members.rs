//! The cluster and its members: `/v1/cluster`.

use crate::address::is_host_and_port;
use crate::call::{ALWAYS, Call, Outcome};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::Writer;
use crate::receive;
use crate::rest::codec::fields::QueryOrBodyParams;
use crate::rest::codec::query::{AllowedParams, Query};
use hyper::StatusCode;
use hyper::header::{HeaderValue, LOCATION};
use std::net::SocketAddr;
use std::time::Duration;
use tenure_model::namespace::CLUSTER_NAME;
use tenure_model::quote;
use tenure_service::{Answer, ClusterMember, ClusterReply, Context, MemberPatch, NewMember};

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
    let ClusterReply { id, members, quorum, tolerates, healthy } = answer.body;
    let mut json = Writer::with_capacity(256 + 384 * members.len());
    json.begin_object();
    json.write_string("id", &format!("{id:016x}"));
    json.write_string("name", CLUSTER_NAME);
    json.write_i64("revision", answer.header.revision);
    json.write_u64("term", answer.header.term);
    match &answer.header.leader_name {
        Some(leader) => json.write_string("leader", leader),
        None => json.write_raw_json("leader", b"null"),
    }
    json.write_field_name("members");
    write_member_list(&mut json, &members);
    json.write_u64("quorum", quorum);
    json.write_u64("tolerates", tolerates);
    json.write_bool("healthy", healthy);
    json.write_string("version", env!("CARGO_PKG_VERSION"));
    json.end_object();
    call.json_response(StatusCode::OK, Some(answer.header), json)
}

pub(crate) async fn list_members(call: &mut Call) -> Outcome {
    call.parse_query(&BASIC_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let answer = call.service.membership().describe_cluster().await;
    let mut json = Writer::with_capacity(64 + 384 * answer.body.members.len());
    json.begin_object();
    json.write_field_name("members");
    write_member_list(&mut json, &answer.body.members);
    json.end_object();
    call.json_response(StatusCode::OK, Some(answer.header), json)
}

pub(crate) async fn get_member(call: &mut Call) -> Outcome {
    call.parse_query(&BASIC_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let answer = call.service.membership().describe(&member_name_from_path(call)?).await?;
    let mut json = Writer::with_capacity(384);
    write_member(&mut json, &answer.body, &[]);
    call.json_response(StatusCode::OK, Some(answer.header), json)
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
    let location = format!("/v1/cluster/members/{:016x}", answer.body.id);
    let mut json = Writer::with_capacity(512);
    write_member(&mut json, &answer.body, &[("join", join)]);
    let mut reply = call.json_response(StatusCode::CREATED, Some(answer.header), json)?;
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
    respond_with_member(call, answer)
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
    respond_with_member(call, answer)
}

pub(crate) async fn remove_member(call: &mut Call) -> Outcome {
    let query = call.parse_query(&REMOVE)?;
    crate::rest::codec::idempotency::reject_if_present(call)?;
    let (context, name) = (call.build_context(&query)?, member_name_from_path(call)?);
    let answer = call.service.membership().remove(&context, &name, query.get_flag("force")?).await?;
    respond_with_member(call, answer)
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
        return respond_with_member(call, answer);
    }
    let prepared = call.service.membership().prepare_replacement(&context, &name, new).await?;
    let answer = call.service.membership().describe(&format!("{:x}", prepared.new)).await?;
    let mut more = vec![("replaces", format!("{:016x}", prepared.old))];
    more.extend((!prepared.has_joined).then(|| ("join", format_join_command(call, &answer.body, true))));
    let mut json = Writer::with_capacity(768);
    write_member(&mut json, &answer.body, &more);
    call.json_response(StatusCode::OK, Some(answer.header), json)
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
    flags.extend(call.service.membership().invite(member.id).map(|token| ("join-token", token)));
    flags
        .iter()
        .fold("tenure serve".to_owned(), |line, (flag, value)| format!("{line} --{flag} {}", quote(value.as_bytes())))
}

pub(crate) async fn transfer_leadership(call: &mut Call) -> Outcome {
    let (context, to) = read_leader_request(call).await?;
    let answer = call.service.membership().transfer_leadership(&context, to.as_deref()).await?;
    respond_with_leader(call, answer)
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

pub(super) fn respond_with_leader(call: &mut Call, answer: Answer<String>) -> Outcome {
    let mut json = Writer::with_capacity(48);
    json.begin_object();
    json.write_string("leader", &answer.body);
    json.end_object();
    call.json_response(StatusCode::OK, Some(answer.header), json)
}

fn respond_with_member(call: &mut Call, answer: Answer<ClusterMember>) -> Outcome {
    let mut json = Writer::with_capacity(384);
    write_member(&mut json, &answer.body, &[]);
    call.json_response(StatusCode::OK, Some(answer.header), json)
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

fn write_member_list(json: &mut Writer, members: &[ClusterMember]) {
    json.begin_array();
    members.iter().for_each(|member| write_member(json, member, &[]));
    json.end_array();
}

fn write_member(json: &mut Writer, member: &ClusterMember, more: &[(&str, String)]) {
    json.begin_object();
    json.write_string("id", &format!("{:016x}", member.id));
    json.write_string("name", &member.name);
    json.write_string("role", member.role.name());
    json.write_string("state", member.standing.name());
    json.write_string("peer_url", &member.peer_url);
    json.write_string("client_url", &member.client_url);
    match &member.version {
        Some(version) => json.write_string("version", version),
        None => json.write_raw_json("version", b"null"),
    }
    let numbers = [
        ("applied_index", member.applied_index),
        ("match_index", member.match_index),
        ("lag_entries", member.lag_entries),
        ("last_contact_ms", member.last_contact_ms),
        ("db_bytes", member.db_bytes),
    ];
    for (name, value) in numbers {
        match value {
            Some(value) => json.write_u64(name, value),
            None => json.write_raw_json(name, b"null"),
        }
    }
    more.iter().for_each(|(name, text)| json.write_string(name, text));
    json.end_object();
}
