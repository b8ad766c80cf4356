//! Users, roles and named tokens: `/v1/users`, `/v1/roles`, `/v1/tokens`.

use super::fields::{Fields, parse_body};
use super::query::Names;
use super::{idempotency, rules};
use crate::api::call::{ALWAYS, Call, IN_NAMESPACE, NAMESPACE, Outcome, Reply, WRITE};
use crate::api::credentials::{Credentials, client};
use crate::api::guard::Reach;
use crate::api::json::{Value, Writer};
use crate::api::problem::Problem;
use crate::api::receive;
use crate::api::status::Code;
use crate::env::moment;
use crate::model::Need;
use crate::model::rule::{Rule, list_rules};
use crate::service::auth::RoleEdit;
use crate::service::{
    Answer, Context, Header, Holdings, KeyHolder, KeyInfo, Password, RoleInfo, Service, StoredRole, UserInfo,
};
use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::{HeaderValue, LOCATION};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The characters to percent-encode in a path segment: all but the unreserved ones.
const SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

const CHANGE: Names = Names { allowed: &[WRITE, ALWAYS] };
const CHANGE_IN_NAMESPACE: Names = Names { allowed: &[NAMESPACE, WRITE, ALWAYS] };

const USER_GET: Names = Names { allowed: &[NAMESPACE, ALWAYS, &["details"]] };
const USER_DELETE: Names = Names { allowed: &[NAMESPACE, WRITE, ALWAYS, &["all"]] };
/// A response lists at most this many of a user's leases, and as many claims. It only counts the rest.
const HOLDINGS_SHOWN_MAX: usize = 1_000;

/// Parses the query and returns the context of a write that has no body.
pub(super) fn bare(call: &mut Call) -> Result<Context, Problem> {
    let names = if call.operation.reach == Reach::Namespace { &CHANGE_IN_NAMESPACE } else { &CHANGE };
    let query = call.query(names)?;
    idempotency::refuse(call)?;
    call.context(&query)
}

/// Returns the context and the JSON body of a write.
pub(super) async fn change(call: &mut Call) -> Result<(Context, Bytes), Problem> {
    let context = bare(call)?;
    call.body_is(&["application/json"])?;
    Ok((context, receive::whole(call).await?))
}

/// Parses the fields of a JSON body. Secrets must come in the body, because queries get logged in transit.
pub(super) fn members(body: &[u8]) -> Result<Fields<'_>, Problem> {
    if body.is_empty() { Ok(Fields::none()) } else { Fields::of(parse_body(body)?, "") }
}

pub(super) fn missing(name: &str) -> Problem {
    Problem::body(format!("`{name}` is missing")).text("parameter", name)
}

pub(super) fn texts(json: &mut Writer, name: &str, texts: &[String]) {
    json.name(name);
    json.open_list();
    texts.iter().for_each(|text| json.item_text(text));
    json.close_list();
}

pub(super) fn maybe_text(json: &mut Writer, name: &str, text: Option<&str>) {
    match text {
        Some(text) => json.text(name, text),
        None => json.raw(name, b"null"),
    }
}

/// Reads an array of strings. Returns `None` if the field is absent.
pub(super) fn strings(fields: &mut Fields<'_>, name: &'static str) -> Result<Option<Vec<String>>, Problem> {
    let wrong = fields.wrong(name, "an array of strings");
    let Some(node) = fields.take(name) else { return Ok(None) };
    let Value::Array(items) = node.value else { return Err(wrong) };
    let text = |item| if let Value::String(text) = item { Some(text.into_owned()) } else { None };
    items.into_iter().map(|item| text(item.value)).collect::<Option<Vec<_>>>().map(Some).ok_or(wrong)
}

pub(super) fn one(call: &mut Call, status: StatusCode, header: Header, write: impl FnOnce(&mut Writer)) -> Outcome {
    let mut json = Writer::with_capacity(256);
    write(&mut json);
    call.json(status, Some(header), json)
}

pub(super) fn list<T>(
    call: &mut Call,
    name: &str,
    answer: &Answer<Vec<T>>,
    write: impl Fn(&mut Writer, &T),
) -> Outcome {
    one(call, StatusCode::OK, answer.header.clone(), |json| {
        json.open();
        json.name(name);
        json.open_list();
        answer.body.iter().for_each(|item| write(json, item));
        json.close_list();
        json.close();
    })
}

pub(super) fn located(mut reply: Reply, at: &str, name: &str) -> Reply {
    let location = format!("/v1/{at}/{}", utf8_percent_encode(name, SEGMENT));
    if let Ok(location) = HeaderValue::try_from(location) {
        reply.response.headers_mut().insert(LOCATION, location);
    }
    reply
}

pub(super) fn deleted(call: &mut Call, header: Header) -> Outcome {
    let revision = header.revision;
    one(call, StatusCode::OK, header, |json| {
        json.open();
        json.int("deleted", 1);
        json.int("revision", revision);
        json.close();
    })
}

fn write_user(json: &mut Writer, user: &UserInfo) {
    write_user_and(json, user, None, |_| ());
}

fn write_user_and(json: &mut Writer, user: &UserInfo, last_login_ms: Option<u64>, more: impl FnOnce(&mut Writer)) {
    json.open();
    json.text("name", &user.name);
    texts(json, "roles", &user.roles);
    json.bool("has_password", user.has_password);
    if let Some(at_ms) = last_login_ms {
        json.text("last_login_at", &moment(at_ms));
    }
    more(json);
    json.close();
}

fn write_holdings(json: &mut Writer, Holdings { tokens, leases, claims }: &Holdings) {
    json.name("holdings");
    json.open();
    json.name("tokens");
    json.open_list();
    tokens.iter().for_each(|token| write_token(json, token, None));
    json.close_list();
    texts(json, "leases", &leases.iter().take(HOLDINGS_SHOWN_MAX).map(|id| format!("{id:016x}")).collect::<Vec<_>>());
    json.name("claims");
    json.open_list();
    for claim in claims.iter().take(HOLDINGS_SHOWN_MAX) {
        json.open();
        json.text("kind", claim.kind.singular());
        json.text("name", &claim.name);
        json.close();
    }
    json.close_list();
    json.count(
        "more",
        [leases.len(), claims.len()].iter().map(|count| count.saturating_sub(HOLDINGS_SHOWN_MAX) as u64).sum(),
    );
    json.close();
}

pub(crate) async fn users(call: &mut Call) -> Outcome {
    let query = call.query(&IN_NAMESPACE)?;
    call.accepts(&["application/json"])?;
    let answer = call.service.accounts().list(&call.context(&query)?).await?;
    let service = call.service.clone();
    list(call, "users", &answer, |json, user| {
        write_user_and(json, user, service.accounts().last_login_ms(&user.name), |_| ())
    })
}

pub(crate) async fn user(call: &mut Call) -> Outcome {
    let query = call.query(&USER_GET)?;
    call.accepts(&["application/json"])?;
    let (service, context, name) = (call.service.clone(), call.context(&query)?, call.require_name("name", "user")?);
    let Answer { header, body: user, .. } = service.accounts().describe(&context, &name).await?;
    let holdings =
        if query.flag("details")? { Some(service.accounts().list_holdings(&context, &name).await?) } else { None };
    let write_details = |json: &mut Writer| {
        let Some(holdings) = &holdings else { return };
        json.name("rules");
        rules::write(json, service.rbac().list_rules(&user.roles));
        write_holdings(json, holdings);
    };
    one(call, StatusCode::OK, header, |json| {
        write_user_and(json, &user, service.accounts().last_login_ms(&name), write_details)
    })
}

pub(crate) async fn add_user(call: &mut Call) -> Outcome {
    let (context, body) = change(call).await?;
    let mut fields = members(&body)?;
    let name = fields.text("name")?.ok_or_else(|| missing("name"))?.into_owned();
    let password = fields.text("password")?.map(|password| Password::new(password.into_owned()));
    let roles = strings(&mut fields, "roles")?.unwrap_or_default();
    fields.finish()?;
    let answer = call.service.accounts().create(&context, name, password, roles).await?;
    let reply = one(call, StatusCode::CREATED, answer.header, |json| write_user(json, &answer.body))?;
    Ok(located(reply, "users", &answer.body.name))
}

pub(crate) async fn patch_user(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "user")?;
    let (context, body) = change(call).await?;
    call.service.confirm(&context).await?;
    let (as_root, is_own) =
        (call.service.auth().require(&context, &Need::Administer), call.service.accounts().is_own(&call.caller, &name));
    if !is_own {
        as_root.clone()?;
    }
    let mut fields = members(&body)?;
    let password = fields.text("password")?.map(|password| Password::new(password.into_owned()));
    let (roles, current) = (strings(&mut fields, "roles")?, fields.text("current_password")?);
    fields.finish()?;
    if password.is_none() && roles.is_none() {
        return Err(Problem::body("give at least one of `password` and `roles`").text("parameter", "password"));
    }
    let answer = match password {
        Some(new) if is_own && roles.is_none() && (current.is_some() || as_root.is_err()) => {
            let current = match (current, Credentials::from_rest(&call.parts.headers)) {
                (Some(current), _) => current.into_owned(),
                (None, Ok(Credentials::Password { password, .. })) => password,
                (None, _) => return Err(missing("current_password").hint("send it too, or use `tenure passwd`")),
            };
            call.service.accounts().change_own_password(&context, client(&call.parts.extensions), &current, new).await?
        }
        _ if current.is_some() => {
            return Err(Problem::body("`current_password` is only for changing your own password, without `roles`")
                .text("parameter", "current_password"));
        }
        password => call.service.accounts().update(&context, &name, password, roles).await?,
    };
    one(call, StatusCode::OK, answer.header, |json| write_user(json, &answer.body))
}

pub(crate) async fn delete_user(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "user")?;
    let query = call.query(&USER_DELETE)?;
    idempotency::refuse(call)?;
    let answer =
        call.service.accounts().delete_with_holdings(&call.context(&query)?, &name, query.flag("all")?).await?;
    let revision = answer.header.revision;
    one(call, StatusCode::OK, answer.header, |json| {
        json.open();
        json.int("deleted", 1);
        json.int("revision", revision);
        if answer.body != Holdings::default() {
            write_holdings(json, &answer.body);
        }
        json.close();
    })
}

/// Writes a role that is not built in.
fn write_role(json: &mut Writer, role: &RoleInfo) {
    write_rules(json, &role.name, list_rules(role.permissions.as_deref().unwrap_or_default()), false);
}

fn write_any_role(json: &mut Writer, service: &Service, role: &RoleInfo) {
    if !service.rbac().is_builtin(&role.name) {
        return write_role(json, role);
    }
    write_rules(json, &role.name, service.rbac().list_rules(std::slice::from_ref(&role.name)).collect(), true);
}

fn write_rules(json: &mut Writer, role: &str, rules: Vec<Rule>, is_builtin: bool) {
    json.open();
    json.text("name", role);
    json.name("rules");
    rules::write(json, rules);
    json.bool("builtin", is_builtin);
    json.close();
}

pub(crate) async fn roles(call: &mut Call) -> Outcome {
    let query = call.query(&IN_NAMESPACE)?;
    call.accepts(&["application/json"])?;
    let answer = call.service.rbac().list(&call.context(&query)?).await?;
    let service = call.service.clone();
    list(call, "roles", &answer, |json, role| write_any_role(json, &service, role))
}

pub(crate) async fn role(call: &mut Call) -> Outcome {
    let query = call.query(&IN_NAMESPACE)?;
    call.accepts(&["application/json"])?;
    let (context, name) = (call.context(&query)?, call.require_name("name", "role")?);
    let answer = call.service.rbac().describe(&context, &name).await?;
    let service = call.service.clone();
    one(call, StatusCode::OK, answer.header, |json| write_any_role(json, &service, &answer.body))
}

pub(crate) async fn add_role(call: &mut Call) -> Outcome {
    let (context, body) = change(call).await?;
    let mut fields = members(&body)?;
    let name = fields.text("name")?.ok_or_else(|| missing("name"))?.into_owned();
    let permissions = rules::read("rules", fields.list("rules")?)?;
    fields.finish()?;
    let answer = call.service.rbac().put(&context, &name, permissions, false).await?;
    let reply = one(call, StatusCode::CREATED, answer.header, |json| write_role(json, &answer.body.info))?;
    Ok(located(reply, "roles", &name))
}

pub(crate) async fn put_role(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "role")?;
    let (context, body) = change(call).await?;
    let mut fields = members(&body)?;
    let permissions = rules::read("rules", fields.list("rules")?)?;
    fields.finish()?;
    let answer = call.service.rbac().put(&context, &name, permissions, true).await?;
    let StoredRole { info: role, is_new } = answer.body;
    let status = if is_new { StatusCode::CREATED } else { StatusCode::OK };
    one(call, status, answer.header, |json| write_role(json, &role))
}

pub(crate) async fn patch_role(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "role")?;
    let (context, body) = change(call).await?;
    let mut fields = members(&body)?;
    let edit = RoleEdit {
        grant: rules::read("grant", fields.list("grant")?)?,
        revoke: rules::read("revoke", fields.list("revoke")?)?,
        new_name: fields.text("name")?.map(std::borrow::Cow::into_owned),
    };
    fields.finish()?;
    if edit.grant.is_empty() && edit.revoke.is_empty() && edit.new_name.is_none() {
        return Err(Problem::body("give at least one of `grant`, `revoke` and `name`").text("parameter", "grant"));
    }
    let answer = call.service.rbac().edit(&context, &name, &edit).await?;
    one(call, StatusCode::OK, answer.header, |json| write_role(json, &answer.body))
}

pub(crate) async fn delete_role(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "role")?;
    let context = bare(call)?;
    let answer = call.service.rbac().delete(&context, name).await?;
    deleted(call, answer.header)
}

fn write_token(json: &mut Writer, token: &KeyInfo, secret: Option<&str>) {
    json.open();
    json.text("id", &format!("{:016x}", token.id));
    json.text("name", &token.name);
    json.text("user", &token.user);
    json.text("created_at", &moment(token.created_ms));
    maybe_text(json, "expires_at", token.ends_ms.map(moment).as_deref());
    maybe_text(json, "last_used_at", token.used_ms.map(moment).as_deref());
    if let Some(secret) = secret {
        json.text("token", secret);
    }
    json.close();
}

pub(crate) async fn tokens(call: &mut Call) -> Outcome {
    let query = call.query(&IN_NAMESPACE)?;
    call.accepts(&["application/json"])?;
    let answer = call.service.tokens().list_named(&call.context(&query)?).await?;
    list(call, "tokens", &answer, |json, token| write_token(json, token, None))
}

pub(crate) async fn add_token(call: &mut Call) -> Outcome {
    let (context, body) = change(call).await?;
    let mut fields = members(&body)?;
    let name = fields.text("name")?.ok_or_else(|| missing("name"))?.into_owned();
    let user = fields.text("user")?.map(std::borrow::Cow::into_owned);
    let (roles, ttl) = (strings(&mut fields, "roles")?, fields.duration("ttl")?);
    fields.finish()?;
    let holder = match (user, roles) {
        (Some(user), None) => KeyHolder::User(user),
        (None, Some(roles)) => KeyHolder::Roles(roles),
        _ => {
            let problem = "give either `user`, who is there, or `roles`, for a user that is made for the token";
            return Err(Problem::body(problem).text("parameter", "user"));
        }
    };
    let answer = call.service.tokens().create_named(&context, name, holder, ttl).await?;
    let (token, secret) = answer.body;
    let secret = secret.into_text();
    let reply = one(call, StatusCode::CREATED, answer.header, |json| write_token(json, &token, Some(&secret)))?;
    Ok(located(reply, "tokens", &format!("{:016x}", token.id)))
}

pub(crate) async fn delete_token(call: &mut Call) -> Outcome {
    let text = call.require_name("id", "token")?;
    let id = u64::from_str_radix(&text, 16).ok().filter(|_| text.bytes().all(|byte| byte.is_ascii_hexdigit()));
    let context = bare(call)?;
    let id = id.ok_or_else(|| Problem::new(Code::TokenNotFound, format!("there is no token {text:?}")))?;
    let answer = call.service.tokens().delete_named(&context, id).await?;
    deleted(call, answer.header)
}
