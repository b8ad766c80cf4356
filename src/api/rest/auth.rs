//! `/v1/auth`: turning authentication on and off, logging in and out, and checking permissions.

use super::fields::Fields;
use super::query::Names;
use super::ttl::expires_at;
use super::{accounts, rules};
use crate::api::call::{ALWAYS, Call, IN_NAMESPACE, NAMESPACE, Outcome, Reply};
use crate::api::credentials::{Credentials, SESSION_COOKIE, client};
use crate::api::json::Writer;
use crate::api::problem::Problem;
use crate::model::auth::ON_CALL;
use crate::model::limits::{AUTH_TOKEN_TTL_MAX_S, AUTH_TOKEN_TTL_MIN_S};
use crate::model::namespace::DEFAULT_NAME;
use crate::model::reserved::SEPARATOR;
use crate::model::rule::Action;
use crate::model::{Access, Caller, Need, ROOT};
use crate::net::tls::Certificate;
use crate::service::auth::Grant;
use crate::service::auth::jwt;
use crate::service::{Coverage, Demand, Header, NarrowRight, Password};
use hyper::StatusCode;
use hyper::header::{HeaderValue, SET_COOKIE};
use std::time::Duration;

const WHOAMI: Names = Names { allowed: &[NAMESPACE, ALWAYS, &["cookie"]] };
/// The default lifetime of a login token: one working day.
const LOGIN_TTL: Duration = Duration::from_secs(12 * 3_600);

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query = call.query(&IN_NAMESPACE)?;
    call.accepts(&["application/json"])?;
    let answer = call.service.auth().read_status(&call.context(&query)?).await?;
    state(call, Some(answer.header), answer.body.enabled)
}

fn state(call: &mut Call, header: Option<Header>, enabled: bool) -> Outcome {
    let mut json = Writer::with_capacity(48);
    json.open();
    json.bool("enabled", enabled);
    json.close();
    call.json(StatusCode::OK, header, json)
}

pub(crate) async fn put(call: &mut Call) -> Outcome {
    let (context, body) = accounts::change(call).await?;
    let mut fields = accounts::members(&body)?;
    let enabled = fields.bool("enabled")?.ok_or_else(|| accounts::missing("enabled"))?;
    fields.finish()?;
    if enabled {
        let certificate = call.parts.extensions.get::<Certificate>();
        let name = certificate.and_then(|certificate| certificate.name(call.state.options.client_naming));
        let user = name.and_then(|name| call.service.login().parse_certified_name(name));
        call.service.accounts().enable_auth_safely(&context, user == Some(ROOT)).await?;
    } else {
        call.service.accounts().disable_auth(&context).await?;
    }
    state(call, None, enabled)
}

/// Lists the available login methods, for clients that have no token yet.
pub(crate) async fn ways(call: &mut Call) -> Outcome {
    call.query(&IN_NAMESPACE)?;
    call.accepts(&["application/json"])?;
    let mut json = Writer::with_capacity(160);
    json.open();
    json.bool("password", call.service.auth().is_enabled());
    match call.service.auth().identity_provider().map(|provider| provider.settings()) {
        Some(settings) => {
            json.name("oidc");
            json.open();
            json.text("issuer", &settings.issuer);
            json.text("client_id", settings.client_ids.first().map_or("", String::as_str));
            json.close();
        }
        None => json.raw("oidc", b"null"),
    }
    json.close();
    call.json(StatusCode::OK, None, json)
}

pub(crate) async fn login(call: &mut Call) -> Outcome {
    let (context, body) = accounts::change(call).await?;
    let mut fields = accounts::members(&body)?;
    let user = fields.text("user")?.ok_or_else(|| accounts::missing("user"))?.into_owned();
    let password = fields.text("password")?.ok_or_else(|| accounts::missing("password"))?.into_owned();
    let ttl = fields.duration("ttl")?.unwrap_or(LOGIN_TTL);
    let is_for_browser = fields.bool("cookie")?.unwrap_or(false);
    fields.finish()?;
    if !(AUTH_TOKEN_TTL_MIN_S..=AUTH_TOKEN_TTL_MAX_S).contains(&ttl.as_secs()) {
        return Err(Problem::parameter("ttl", "`ttl` is between 1s and 30d"));
    }
    let from = client(&call.parts.extensions);
    let answer = call.service.login().authenticate(&context, from, user, Password::new(password), Some(ttl)).await?;
    let token = answer.body.into_text();
    let left_ms = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
    let mut json = Writer::with_capacity(160);
    json.open();
    json.text("token", &token);
    json.text("expires_at", &expires_at(&call.state, left_ms));
    json.close();
    let mut reply = call.json(StatusCode::OK, Some(answer.header), json)?;
    if is_for_browser {
        set_cookie(&mut reply, &token, ttl.as_secs());
    }
    Ok(reply)
}

/// Sets the session cookie. Scripts cannot read it, other sites cannot send it, and browsers send it without TLS only
/// to localhost.
pub(super) fn set_cookie(reply: &mut Reply, token: &str, seconds: u64) {
    let cookie = format!("{SESSION_COOKIE}={token}; Path=/; Max-Age={seconds}; HttpOnly; SameSite=Strict; Secure");
    if let Ok(mut cookie) = HeaderValue::try_from(cookie) {
        cookie.set_sensitive(true);
        reply.response.headers_mut().insert(SET_COOKIE, cookie);
    }
}

pub(crate) async fn logout(call: &mut Call) -> Outcome {
    let query = call.query(&IN_NAMESPACE)?;
    super::idempotency::refuse(call)?;
    let context = call.context(&query)?;
    let shown = Credentials::from_rest(&call.parts.headers).map_err(crate::model::Rejection::from)?;
    let (ended, header) = match &shown {
        // A signed token is not revoked. It expires by itself.
        Credentials::Token(token) | Credentials::Cookie(token) if jwt::is_signed(token) => (false, None),
        Credentials::Token(token) | Credentials::Cookie(token) => {
            (true, Some(call.service.tokens().revoke(&context, token).await?.header))
        }
        // These credentials are sent with every request, so there is no session to end.
        Credentials::Nothing | Credentials::Password { .. } | Credentials::Certificate(_) => (false, None),
    };
    let mut json = Writer::with_capacity(24);
    json.open();
    json.bool("ended", ended);
    json.close();
    let mut reply = call.json(StatusCode::OK, header, json)?;
    if matches!(shown, Credentials::Cookie(_)) {
        set_cookie(&mut reply, "", 0);
    }
    Ok(reply)
}

pub(crate) async fn whoami(call: &mut Call) -> Outcome {
    let query = call.query(&WHOAMI)?;
    let is_for_browser = query.flag("cookie")?;
    call.accepts(&["application/json"])?;
    let context = call.context(&query)?;
    let name = call.caller.name().map(str::to_owned);
    let home = call.service.namespace_table().find_home(&call.caller);
    let shown = Credentials::from_rest(&call.parts.headers).map_err(crate::model::Rejection::from)?;
    let via = match shown {
        _ if name.is_none() => None,
        Credentials::Token(_) => Some("token"),
        Credentials::Cookie(_) => Some("cookie"),
        Credentials::Password { .. } => Some("password"),
        Credentials::Certificate(_) | Credentials::Nothing => Some("mtls"),
    };
    let (roles, header) = match (&call.caller, &name) {
        (Caller::External { roles, .. }, _) => {
            (roles.iter().filter(|role| !role.contains(SEPARATOR)).cloned().collect(), None)
        }
        (_, Some(name)) => {
            let answer = home.accounts().list_user_roles(&context, name).await?;
            (answer.body, Some(answer.header))
        }
        (_, None) => (Vec::new(), None),
    };
    let mut json = Writer::with_capacity(96);
    json.open();
    accounts::maybe_text(&mut json, "user", name.as_deref());
    accounts::texts(&mut json, "roles", &roles);
    accounts::maybe_text(&mut json, "via", via);
    json.text("namespace", call.service.namespace().map_or(DEFAULT_NAME, |name| name));
    if name.is_some() {
        json.text("user_namespace", home.namespace().map_or(DEFAULT_NAME, |name| name));
        json.name("rules");
        rules::write(&mut json, call.service.rbac().list_rules(&call.service.rbac().list_caller_roles(&call.caller)));
    }
    json.close();
    let mut reply = call.json(StatusCode::OK, header, json)?;
    if let (true, Ok(Credentials::Token(token))) = (is_for_browser, Credentials::from_rest(&call.parts.headers)) {
        set_cookie(&mut reply, &token, LOGIN_TTL.as_secs());
    }
    Ok(reply)
}

pub(crate) async fn check(call: &mut Call) -> Outcome {
    let (context, body) = accounts::change(call).await?;
    let mut fields = accounts::members(&body)?;
    let user = fields.text("user")?;
    let answer = call.service.auth().check_demand(&context, user.as_deref(), &read_demand(fields)?).await?;
    let mut json = Writer::with_capacity(96);
    json.open();
    json.bool("allowed", answer.body.allowed);
    json.text("because", &answer.body.because);
    json.close();
    call.json(StatusCode::OK, Some(answer.header), json)
}

pub(crate) async fn who(call: &mut Call) -> Outcome {
    let (context, body) = accounts::change(call).await?;
    let demand = read_demand(accounts::members(&body)?)?;
    let answer = call.service.auth().list_grants(&context, &demand).await?;
    accounts::list(call, "grants", &answer, write_grant)
}

fn write_grant(json: &mut Writer, grant: &Grant) {
    json.open();
    json.text("role", &grant.role);
    json.text("namespace", &grant.namespace);
    let covers = match grant.coverage {
        Coverage::All => "all",
        Coverage::Part => "part",
        Coverage::Indirect => "indirect",
    };
    json.text("covers", covers);
    if let Some(users) = &grant.users {
        accounts::texts(json, "users", users);
        accounts::texts(json, "oidc_claims", &grant.claims);
    }
    json.close();
}

fn read_demand(mut fields: Fields<'_>) -> Result<Demand, Problem> {
    let action = fields.text("action")?.ok_or_else(|| accounts::missing("action"))?;
    let target = rules::target(&mut fields)?;
    fields.finish()?;
    let Some(target) = target else {
        return match &*action {
            "admin" => Ok(Demand::new(vec![Need::Administer])),
            "operate" => Ok(Demand::new(vec![Need::Operate])),
            "backup" => Ok(Demand::new(vec![Need::Backup])),
            ON_CALL => Ok(Demand::on_call()),
            "read" | "write" | "lock" | "take" => Err(accounts::missing("key")),
            _ => Err(unknown_action(&action)),
        };
    };
    let (access, narrow_right) = match rules::parse_action(&action, &target).ok_or_else(|| unknown_action(&action))? {
        Action::Access(access) => (access, None),
        Action::Take => (Access::ReadWrite, Some(NarrowRight::Take)),
    };
    let ranges = target.to_ranges();
    let read = ranges.iter().filter(|_| access.reads()).cloned().map(Need::Read);
    let write = ranges.iter().filter(|_| access.writes()).cloned().map(Need::Write);
    Ok(Demand { needs: read.chain(write).collect(), narrow_right })
}

fn unknown_action(action: &str) -> Problem {
    let known = "`read` or `write` with keys, `take` or `lock` with `locks`, `semaphores` or `elections`, and `admin`, `operate`, `on-call` or `backup` alone";
    Problem::body(format!("`{action}` is not possible here: an action is {known}")).text("parameter", "action")
}
