//! The cluster and its members: `/v1/cluster`.

use super::fields::Scalars;
use super::query::{Names, Query};
use crate::api::address::is_host_and_port;
use crate::api::call::{ALWAYS, Call, Outcome};
use crate::api::json::Writer;
use crate::api::problem::Problem;
use crate::api::receive;
use crate::model::quote;
use crate::service::{ClusterMember, ClusterReply, MemberPatch, MemberRole, MemberStanding, NewMember};
use hyper::StatusCode;
use hyper::header::{HeaderValue, LOCATION};
use std::net::SocketAddr;
use std::time::Duration;

const PLAIN: Names = Names { allowed: &[ALWAYS] };
const MEMBER: Names = Names { allowed: &[&["name", "peer_url", "client_url"], ALWAYS] };
const PROMOTE: Names = Names { allowed: &[&["wait", "max_lag"], ALWAYS] };
const REPLACE: Names = Names { allowed: &[&["name", "peer_url", "client_url", "wait", "max_lag", "prepare"], ALWAYS] };
const REMOVE: Names = Names { allowed: &[&["force"], ALWAYS] };
const LEADER: Names = Names { allowed: &[&["to"], ALWAYS] };

/// The name of every cluster. It is not configurable yet.
pub(crate) const CLUSTER_NAME: &str = "tenure";

const WAIT: Duration = Duration::from_secs(60);
const WAIT_MAX: Duration = Duration::from_secs(600);
const LAG_ENTRIES: u64 = 1000;

fn named(call: &Call) -> Result<String, Problem> {
    call.require_name("id", "member")
}

pub(crate) async fn get(call: &mut Call) -> Outcome {
    call.query(&PLAIN)?;
    call.accepts(&["application/json"])?;
    let answer = call.service.membership().describe_cluster().await;
    let ClusterReply { id, members, quorum, tolerates, healthy } = answer.body;
    let mut json = Writer::with_capacity(256 + 384 * members.len());
    json.open();
    json.text("id", &format!("{id:016x}"));
    json.text("name", CLUSTER_NAME);
    json.int("revision", answer.header.revision);
    json.count("term", answer.header.term);
    match &answer.header.leader_name {
        Some(leader) => json.text("leader", leader),
        None => json.raw("leader", b"null"),
    }
    json.name("members");
    list(&mut json, &members);
    json.count("quorum", quorum);
    json.count("tolerates", tolerates);
    json.bool("healthy", healthy);
    json.text("version", env!("CARGO_PKG_VERSION"));
    json.close();
    call.json(StatusCode::OK, Some(answer.header), json)
}

pub(crate) async fn members(call: &mut Call) -> Outcome {
    call.query(&PLAIN)?;
    call.accepts(&["application/json"])?;
    let answer = call.service.membership().describe_cluster().await;
    let mut json = Writer::with_capacity(64 + 384 * answer.body.members.len());
    json.open();
    json.name("members");
    list(&mut json, &answer.body.members);
    json.close();
    call.json(StatusCode::OK, Some(answer.header), json)
}

pub(crate) async fn member(call: &mut Call) -> Outcome {
    call.query(&PLAIN)?;
    call.accepts(&["application/json"])?;
    let answer = call.service.membership().describe(&named(call)?).await?;
    let mut json = Writer::with_capacity(384);
    write(&mut json, &answer.body, &[]);
    call.json(StatusCode::OK, Some(answer.header), json)
}

pub(crate) async fn add(call: &mut Call) -> Outcome {
    let query = call.query(&MEMBER)?;
    super::idempotency::refuse(call)?;
    let context = call.context(&query)?;
    call.body_is(&["application/json"])?;
    let body = receive::whole(call).await?;
    let mut scalars = Scalars::new(&query, &body)?;
    let new = new_member(call, &mut scalars, None)?;
    scalars.finish()?;
    let answer = call.service.membership().add(&context, new).await?;
    let join = write_join_command(call, &answer.body, false);
    let location = format!("/v1/cluster/members/{:016x}", answer.body.id);
    let mut json = Writer::with_capacity(512);
    write(&mut json, &answer.body, &[("join", join)]);
    let mut reply = call.json(StatusCode::CREATED, Some(answer.header), json)?;
    if let Ok(location) = HeaderValue::try_from(location) {
        reply.response.headers_mut().insert(LOCATION, location);
    }
    Ok(reply)
}

pub(crate) async fn patch(call: &mut Call) -> Outcome {
    let query = call.query(&MEMBER)?;
    super::idempotency::refuse(call)?;
    let (context, name) = (call.context(&query)?, named(call)?);
    call.body_is(&["application/json"])?;
    let body = receive::whole(call).await?;
    let mut scalars = Scalars::new(&query, &body)?;
    let patch = MemberPatch {
        name: scalars.text("name")?,
        peer_url: url(&mut scalars, "peer_url")?,
        client_url: url(&mut scalars, "client_url")?,
    };
    scalars.finish()?;
    if patch == MemberPatch::default() {
        return Err(Problem::parameter("name", "give at least one of `name`, `peer_url` and `client_url`"));
    }
    let answer = call.service.membership().update(&context, &name, patch).await?;
    answered(call, answer)
}

pub(crate) async fn promote(call: &mut Call) -> Outcome {
    let query = call.query(&PROMOTE)?;
    super::idempotency::refuse(call)?;
    call.read_fences()?;
    let (context, name) = (call.context(&query)?, named(call)?);
    call.body_is(&["application/json"])?;
    let body = receive::whole(call).await?;
    let mut scalars = Scalars::new(&query, &body)?;
    let (wait, max_lag) = (read_wait(&mut scalars)?, read_max_lag(&mut scalars)?);
    scalars.finish()?;
    let answer = call.service.membership().promote(&context, &name, wait, max_lag).await?;
    answered(call, answer)
}

pub(crate) async fn remove(call: &mut Call) -> Outcome {
    let query = call.query(&REMOVE)?;
    super::idempotency::refuse(call)?;
    let (context, name) = (call.context(&query)?, named(call)?);
    let answer = call.service.membership().remove(&context, &name, query.flag("force")?).await?;
    answered(call, answer)
}

pub(crate) async fn replace(call: &mut Call) -> Outcome {
    let query = call.query(&REPLACE)?;
    super::idempotency::refuse(call)?;
    let (context, name) = (call.context(&query)?, named(call)?);
    call.body_is(&["application/json"])?;
    let body = receive::whole(call).await?;
    let mut scalars = Scalars::new(&query, &body)?;
    let new = new_member(call, &mut scalars, Some(&name))?;
    let (wait, max_lag) = (read_wait(&mut scalars)?, read_max_lag(&mut scalars)?);
    let only_prepares = scalars.flag("prepare")?;
    scalars.finish()?;
    if !only_prepares {
        let answer = call.service.membership().replace(&context, &name, new, wait, max_lag).await?;
        return answered(call, answer);
    }
    let prepared = call.service.membership().prepare_replacement(&context, &name, new).await?;
    let answer = call.service.membership().describe(&format!("{:x}", prepared.new)).await?;
    let mut more = vec![("replaces", format!("{:016x}", prepared.old))];
    more.extend((!prepared.has_joined).then(|| ("join", write_join_command(call, &answer.body, true))));
    let mut json = Writer::with_capacity(768);
    write(&mut json, &answer.body, &more);
    call.json(StatusCode::OK, Some(answer.header), json)
}

/// Returns the command line that starts a newly added member. Flags override the host's settings file, so it uses as
/// few as possible.
fn write_join_command(call: &Call, member: &ClusterMember, keeps_client_url: bool) -> String {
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

pub(crate) async fn leader(call: &mut Call) -> Outcome {
    let query: Query = call.query(&LEADER)?;
    super::idempotency::refuse(call)?;
    let context = call.context(&query)?;
    call.body_is(&["application/json"])?;
    let body = receive::whole(call).await?;
    let mut scalars = Scalars::new(&query, &body)?;
    let to = scalars.text("to")?;
    scalars.finish()?;
    let answer = call.service.membership().transfer_leadership(&context, to.as_deref()).await?;
    let mut json = Writer::with_capacity(48);
    json.open();
    json.text("leader", &answer.body);
    json.close();
    call.json(StatusCode::OK, Some(answer.header), json)
}

fn answered(call: &mut Call, answer: crate::service::Answer<ClusterMember>) -> Outcome {
    let mut json = Writer::with_capacity(384);
    write(&mut json, &answer.body, &[]);
    call.json(StatusCode::OK, Some(answer.header), json)
}

/// Reads a new member from the request. A replacement inherits the old voter's name and addresses, unless the request
/// gives a name or a peer URL.
fn new_member(call: &Call, scalars: &mut Scalars<'_, '_>, replaces: Option<&str>) -> Result<NewMember, Problem> {
    let missing = |name: &'static str| Problem::parameter(name, format!("`{name}` is missing"));
    let client_url = url(scalars, "client_url")?;
    let (name, peer_url, client_url) = match (scalars.text("name")?, url(scalars, "peer_url")?, replaces) {
        (Some(name), Some(peer_url), _) => (name, peer_url, client_url.unwrap_or_default()),
        (None, None, Some(old)) => {
            let (_, old) = call.service.membership().find_outgoing(old)?;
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
fn url(scalars: &mut Scalars<'_, '_>, name: &'static str) -> Result<Option<String>, Problem> {
    let Some(text) = scalars.text(name)? else { return Ok(None) };
    if !text.strip_prefix("http://").or_else(|| text.strip_prefix("https://")).is_some_and(is_host_and_port) {
        let problem = format!("`{name}` is not a URL such as http://10.0.0.4:2380, without path or user");
        return Err(Problem::parameter(name, problem));
    }
    Ok(Some(text))
}

fn read_wait(scalars: &mut Scalars<'_, '_>) -> Result<Duration, Problem> {
    let wait = scalars.duration("wait")?.unwrap_or(WAIT);
    if wait > WAIT_MAX {
        return Err(Problem::parameter("wait", format!("`wait` is at most {}s", WAIT_MAX.as_secs())));
    }
    Ok(wait)
}

fn read_max_lag(scalars: &mut Scalars<'_, '_>) -> Result<u64, Problem> {
    Ok(scalars.revision("max_lag")?.map_or(LAG_ENTRIES, |lag| u64::try_from(lag).unwrap_or(0)))
}

fn list(json: &mut Writer, members: &[ClusterMember]) {
    json.open_list();
    members.iter().for_each(|member| write(json, member, &[]));
    json.close_list();
}

fn write(json: &mut Writer, member: &ClusterMember, more: &[(&str, String)]) {
    json.open();
    json.text("id", &format!("{:016x}", member.id));
    json.text("name", &member.name);
    json.text(
        "role",
        match member.role {
            MemberRole::Voter => "voter",
            MemberRole::Learner => "learner",
        },
    );
    json.text(
        "state",
        match member.standing {
            MemberStanding::Leader => "leader",
            MemberStanding::Follower => "follower",
            MemberStanding::Candidate => "candidate",
            MemberStanding::Unreachable => "unreachable",
        },
    );
    json.text("peer_url", &member.peer_url);
    json.text("client_url", &member.client_url);
    match &member.version {
        Some(version) => json.text("version", version),
        None => json.raw("version", b"null"),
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
            Some(value) => json.count(name, value),
            None => json.raw(name, b"null"),
        }
    }
    more.iter().for_each(|(name, text)| json.text(name, text));
    json.close();
}
