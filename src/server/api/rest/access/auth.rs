//! `/v1/auth`: turning authentication on and off, logging in and out, and checking permissions.

use super::{accounts, rules};
use crate::access::credentials::{Credentials, client_ip, find_certified_name};
use crate::access::session_cookie;
use crate::call::{ALWAYS, Call, NAMESPACE, NAMESPACED_PARAMS, Outcome, READ, Reply, parse_read_options};
use crate::errors::problem::Problem;
use crate::rest::codec::fields::Fields;
use crate::rest::codec::query::AllowedParams;
use crate::rest::ttl::format_expiry_time;
use hyper::StatusCode;
use std::time::Duration;
use tenure_messages::access::{self, AuthStatus, GrantList, LoginMethods, LoginToken, Logout, OidcSettings};
use tenure_model::auth::ON_CALL;
use tenure_model::auth::qualified_names::SEPARATOR;
use tenure_model::auth::rule::{Action, READ_MASKED};
use tenure_model::limits::{AUTH_TOKEN_TTL_MAX_S, AUTH_TOKEN_TTL_MIN_S};
use tenure_model::namespace::DEFAULT_NAME;
use tenure_model::{Access, Caller, Need, ROOT, to_millis};
use tenure_service::auth::tokens::locate_token;
use tenure_service::{Context, Header, NarrowRight, Password, RequiredRights, Service};

const WHOAMI: AllowedParams = AllowedParams { allowed: &[NAMESPACE, READ, ALWAYS, &["cookie"]] };
/// The default lifetime of a login token: one working day.
const LOGIN_TTL: Duration = Duration::from_secs(12 * 3_600);

pub(crate) async fn get_status(call: &mut Call) -> Outcome {
    let query = call.parse_query(&NAMESPACED_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let answer = call.service.auth().read_status(&call.build_context(&query)?).await?;
    call.respond(StatusCode::OK, Some(answer.header), &AuthStatus { enabled: answer.body.enabled })
}

pub(crate) async fn set_enabled(call: &mut Call) -> Outcome {
    let (context, body) = accounts::read_write_request(call).await?;
    let mut fields = accounts::parse_body_fields(&body)?;
    let enabled = fields.take_bool("enabled")?.ok_or_else(|| accounts::missing_field_error("enabled"))?;
    fields.reject_unknown_fields()?;
    if enabled {
        let name = find_certified_name(&call.parts.extensions, call.state.options.client_naming);
        let user = name.and_then(|name| call.service.login().parse_certified_name(name));
        call.service.accounts().enable_auth_safely(&context, user == Some(ROOT)).await?;
    } else {
        call.service.accounts().disable_auth(&context).await?;
    }
    call.respond(StatusCode::OK, None, &AuthStatus { enabled })
}

/// Lists the available login methods, for clients that have no token yet.
pub(crate) async fn list_login_methods(call: &mut Call) -> Outcome {
    call.parse_query(&NAMESPACED_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let password = call.service.auth().wait_and_check_enabled().await?;
    let oidc = call.service.auth().identity_provider().map(|provider| {
        let settings = provider.settings();
        let client_id = settings.client_ids.first().cloned().unwrap_or_default();
        OidcSettings { issuer: settings.issuer.clone(), client_id, scopes: provider.scopes.clone() }
    });
    call.respond(StatusCode::OK, None, &LoginMethods { password, oidc })
}

pub(crate) async fn login(call: &mut Call) -> Outcome {
    let (context, body) = accounts::read_write_request(call).await?;
    let mut fields = accounts::parse_body_fields(&body)?;
    let user = fields.take_string("user")?.ok_or_else(|| accounts::missing_field_error("user"))?.into_owned();
    let password =
        fields.take_string("password")?.ok_or_else(|| accounts::missing_field_error("password"))?.into_owned();
    let ttl = fields.take_duration("ttl")?.unwrap_or(LOGIN_TTL);
    let is_for_browser = fields.take_bool("cookie")?.unwrap_or(false);
    fields.reject_unknown_fields()?;
    if !(AUTH_TOKEN_TTL_MIN_S..=AUTH_TOKEN_TTL_MAX_S).contains(&ttl.as_secs()) {
        return Err(Problem::invalid_parameter("ttl", "`ttl` must be between 1s and 30d"));
    }
    let from = client_ip(&call.parts.extensions);
    let answer = call.service.login().authenticate(&context, from, user, Password::new(password), Some(ttl)).await?;
    let login =
        LoginToken { token: answer.body.into_text(), expires_at: format_expiry_time(&call.state, to_millis(ttl)) };
    let mut reply = call.respond(StatusCode::OK, Some(answer.header), &login)?;
    if is_for_browser {
        set_session_cookie(call, &mut reply, &login.token, ttl.as_secs());
    }
    Ok(reply)
}

pub(super) fn set_session_cookie(call: &Call, reply: &mut Reply, token: &str, seconds: u64) {
    session_cookie::write_token(&call.parts.headers, reply.response.headers_mut(), token, seconds);
}

pub(crate) async fn logout(call: &mut Call) -> Outcome {
    let query = call.parse_query(&NAMESPACED_PARAMS)?;
    crate::rest::codec::idempotency::reject_if_present(call)?;
    let context = call.build_context(&query)?;
    let shown = Credentials::from_rest(&call.parts.headers).map_err(tenure_model::Rejection::from)?;
    let header = match &shown {
        Credentials::Token(token) | Credentials::Cookie(token) => end_login(call, &context, token).await?,
        // These credentials are sent with every request, so there is no session to end.
        Credentials::Nothing | Credentials::Password { .. } | Credentials::Certificate(_) => None,
    };
    let logout = Logout { ended: header.is_some() };
    let mut reply = call.respond(StatusCode::OK, header, &logout)?;
    if matches!(shown, Credentials::Cookie(_)) {
        set_session_cookie(call, &mut reply, "", 0);
    }
    Ok(reply)
}

/// Revokes a login token. Returns `None` for a token that stays valid: a signed one, which is not stored, or a named
/// one, which other programs may share.
async fn end_login(call: &mut Call, context: &Context, token: &str) -> Result<Option<Header>, Problem> {
    let Some((id, namespace)) = locate_token(token) else { return Ok(None) };
    // The cluster's tokens work in other namespaces too, but only their own namespace stores them.
    let home = match namespace {
        DEFAULT_NAME => call.service.namespace_table().find_caller_namespace(&call.caller),
        _ => call.service.clone(),
    };
    let named = home.tokens().list_named(&Context::system(context.timeout)).await?.body;
    if named.iter().any(|named| named.id == id) {
        return Ok(None);
    }
    Ok(Some(home.tokens().revoke(context, token).await?.header))
}

pub(crate) async fn whoami(call: &mut Call) -> Outcome {
    let query = call.parse_query(&WHOAMI)?;
    let is_for_browser = query.get_flag("cookie")?;
    call.require_acceptable_type(&["application/json"])?;
    let (context, read) = (call.build_context(&query)?, parse_read_options(&query)?);
    let name = call.caller.name().map(str::to_owned);
    let home = call.service.namespace_table().find_caller_namespace(&call.caller);
    let shown = Credentials::from_rest(&call.parts.headers).map_err(tenure_model::Rejection::from)?;
    let via = match shown {
        _ if name.is_none() => None,
        Credentials::Token(_) => Some("token"),
        Credentials::Cookie(_) => Some("cookie"),
        Credentials::Password { .. } => Some("password"),
        Credentials::Certificate(_) | Credentials::Nothing => Some("mtls"),
    };
    let is_guest = call.service.accounts().is_guest(&call.caller);
    let (roles, header) = match (&call.caller, &name) {
        (caller, _) if is_guest => {
            if caller.account().is_some() {
                call.service.accounts().wait_until_readable(&context, read).await?;
                call.service.auth().require(&context, &Need::Grant)?;
            }
            (call.service.rbac().list_caller_roles(caller), None)
        }
        (Caller::External { roles, .. }, _) => {
            (roles.iter().filter(|role| !role.contains(SEPARATOR)).cloned().collect(), None)
        }
        (_, Some(name)) => {
            let answer = home.accounts().list_user_roles(&context, read, name).await?;
            (answer.body, Some(answer.header))
        }
        (_, None) => (Vec::new(), None),
    };
    let (service, caller, has_user) = (&call.service, &call.caller, name.is_some());
    let to_name = |service: &Service| service.namespace().map_or(DEFAULT_NAME, |name| name).to_owned();
    let color = service.namespace().and_then(|name| service.namespace_table().find_color(name));
    let described = access::Caller {
        user: name,
        roles,
        via: via.map(str::to_owned),
        namespace: to_name(service),
        namespace_color: color.map(|color| color.name().to_owned()),
        secrets_revision: service.rules().find_last_rule_revision(),
        user_namespace: has_user.then(|| to_name(&home)),
        is_guest: has_user && is_guest,
        namespace_roles: service.accounts().list_namespace_roles(caller),
        rules: has_user
            .then(|| rules::describe_rules(service.rbac().list_rules(&service.rbac().list_caller_roles(caller)))),
    };
    let mut reply = call.respond(StatusCode::OK, header, &described)?;
    if let (true, Ok(Credentials::Token(token))) = (is_for_browser, Credentials::from_rest(&call.parts.headers)) {
        set_session_cookie(call, &mut reply, &token, LOGIN_TTL.as_secs());
    }
    Ok(reply)
}

pub(crate) async fn check_permission(call: &mut Call) -> Outcome {
    let (context, body) = accounts::read_write_request(call).await?;
    let mut fields = accounts::parse_body_fields(&body)?;
    let user = fields.take_string("user")?;
    let answer =
        call.service.auth().check_access(&context, user.as_deref(), &parse_required_permissions(fields)?).await?;
    call.respond(StatusCode::OK, Some(answer.header), &answer.body)
}

pub(crate) async fn list_who_has_access(call: &mut Call) -> Outcome {
    let (context, body) = accounts::read_write_request(call).await?;
    let demand = parse_required_permissions(accounts::parse_body_fields(&body)?)?;
    let answer = call.service.auth().list_grants(&context, &demand).await?;
    call.respond(StatusCode::OK, Some(answer.header), &GrantList { grants: answer.body })
}

fn parse_required_permissions(mut fields: Fields<'_>) -> Result<RequiredRights, Problem> {
    let action = fields.take_string("action")?.ok_or_else(|| accounts::missing_field_error("action"))?;
    let target = rules::parse_target(&mut fields)?;
    fields.reject_unknown_fields()?;
    let Some(target) = target else {
        return match &*action {
            "admin" => Ok(RequiredRights::new(vec![Need::Administer])),
            "operate" => Ok(RequiredRights::new(vec![Need::Operate])),
            "backup" => Ok(RequiredRights::new(vec![Need::Backup])),
            ON_CALL => Ok(RequiredRights::for_on_call_role()),
            "read" | READ_MASKED | "write" | "lock" | "take" => Err(accounts::missing_field_error("key")),
            _ => Err(unknown_action_error(&action)),
        };
    };
    let (access, narrow_right) =
        match rules::parse_action(&action, &target).ok_or_else(|| unknown_action_error(&action))? {
            Action::Access(access) => (access, None),
            Action::Take => (Access::ReadWrite, Some(NarrowRight::Take)),
            Action::ReadMasked => {
                return Ok(RequiredRights::new(target.to_ranges().into_iter().map(Need::ReadMasked).collect()));
            }
        };
    let ranges = target.to_ranges();
    let read = ranges.iter().filter(|_| access.allows_read()).cloned().map(Need::Read);
    let write = ranges.iter().filter(|_| access.allows_write()).cloned().map(Need::Write);
    Ok(RequiredRights { needs: read.chain(write).collect(), narrow_right })
}

fn unknown_action_error(action: &str) -> Problem {
    let known = "`read`, `read-masked` or `write` with keys, `take` or `lock` with `locks`, `semaphores` or `elections`, and `admin`, `operate`, `on-call` or `backup` alone";
    Problem::invalid_body(format!("`{action}` is not valid here: use {known}")).with_string_field("parameter", "action")
}
