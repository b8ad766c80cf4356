//! Users, roles and named tokens: `/v1/users`, `/v1/roles`, `/v1/tokens`.

use super::rules::{self, describe_rules};
use crate::access::credentials::{Credentials, client_ip};
use crate::access::required::Scope;
use crate::call::{ALWAYS, Call, NAMESPACE, NAMESPACED_PARAMS, Outcome, Reply, WRITE};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::Value;
use crate::receive;
use crate::rest::codec::fields::Fields;
use crate::rest::codec::idempotency;
use crate::rest::codec::query::AllowedParams;
use bytes::Bytes;
use hyper::StatusCode;
use hyper::header::{HeaderValue, LOCATION};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tenure_env::format_timestamp;
use tenure_messages::access::{
    HeldClaim, Holdings, NewToken, Removal, Role, RoleList, Token, TokenList, User, UserList,
};
use tenure_messages::data::Deleted;
use tenure_model::auth::rule::list_rules;
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{AuthRefusal, Caller, Failure, Need, ROOT, Rejection};
use tenure_service::auth::RoleEdit;
use tenure_service::{
    Answer, Context, Header, KeyHolder, NamedTokenInfo, Password, RoleInfo, Service, StoredRole, UserInfo,
    UserResources,
};

/// The characters to percent-encode in a path segment: all but the unreserved ones.
const PATH_SEGMENT_ESCAPES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

const CLUSTER_WRITE_PARAMS: AllowedParams = AllowedParams { allowed: &[WRITE, ALWAYS] };
const NAMESPACED_WRITE_PARAMS: AllowedParams = AllowedParams { allowed: &[NAMESPACE, WRITE, ALWAYS] };

const USER_GET: AllowedParams = AllowedParams { allowed: &[NAMESPACE, ALWAYS, &["details"]] };
const USER_DELETE: AllowedParams = AllowedParams { allowed: &[NAMESPACE, WRITE, ALWAYS, &["all"]] };
/// A response lists at most this many of a user's leases, and as many claims. It only counts the rest.
const HOLDINGS_SHOWN_MAX: usize = 1_000;

/// Parses the query and returns the context of a write that has no body.
pub(super) fn parse_write_context(call: &mut Call) -> Result<Context, Problem> {
    let names = if call.operation.scope == Scope::Namespace { &NAMESPACED_WRITE_PARAMS } else { &CLUSTER_WRITE_PARAMS };
    let query = call.parse_query(names)?;
    idempotency::reject_if_present(call)?;
    call.build_context(&query)
}

/// Returns the context and the JSON body of a write.
pub(in crate::rest) async fn read_write_request(call: &mut Call) -> Result<(Context, Bytes), Problem> {
    let context = parse_write_context(call)?;
    call.require_content_type(&["application/json"])?;
    Ok((context, receive::read_whole_body(call).await?))
}

/// Parses the fields of a JSON body. Secrets must come in the body, because queries get logged in transit.
pub(in crate::rest) fn parse_body_fields(body: &[u8]) -> Result<Fields<'_>, Problem> {
    Fields::from_optional_body(body)
}

pub(in crate::rest) fn missing_field_error(name: &str) -> Problem {
    Problem::invalid_body(format!("`{name}` is missing")).with_string_field("parameter", name)
}

/// Reads an array of strings. Returns `None` if the field is absent.
pub(in crate::rest) fn take_string_array(
    fields: &mut Fields<'_>,
    name: &'static str,
) -> Result<Option<Vec<String>>, Problem> {
    // This only bounds memory. Each list has a lower limit of its own.
    const STRINGS_MAX: usize = 1024;
    let wrong = fields.invalid_field_error(name, "an array of strings");
    let Some(node) = fields.take(name) else { return Ok(None) };
    let Value::Array(items) = node.value else { return Err(wrong) };
    if items.clone().nth(STRINGS_MAX).is_some() {
        return Err(fields.invalid_field_error(name, &format!("a list of at most {STRINGS_MAX} names")));
    }
    let text = |item| if let Value::String(text) = item { Some(text.into_owned()) } else { None };
    items.map(|item| text(item.value)).collect::<Option<Vec<_>>>().map(Some).ok_or(wrong)
}

pub(in crate::rest) fn with_location_header(call: &Call, mut reply: Reply, at: &str, name: &str) -> Reply {
    let location = format!("/v1/{at}/{}", utf8_percent_encode(name, PATH_SEGMENT_ESCAPES));
    if let Ok(location) = HeaderValue::try_from(call.link_in_namespace(&location)) {
        reply.response.headers_mut().insert(LOCATION, location);
    }
    reply
}

pub(in crate::rest) fn respond_deleted(call: &mut Call, header: Header) -> Outcome {
    let deleted = Deleted { deleted: 1, revision: header.revision };
    call.respond(StatusCode::OK, Some(header), &deleted)
}

fn describe_user(UserInfo { name, roles, has_password, .. }: UserInfo) -> User {
    User { name, roles, has_password, ..User::default() }
}

/// Also has the last login, and the roles that a user of the cluster has in namespaces.
fn describe_user_with_activity(service: &Service, user: UserInfo) -> User {
    let last_login_at = service.accounts().last_login_ms(&user.name).map(format_timestamp);
    let as_guest = service.namespace().is_none().then(|| Caller::from_user(DEFAULT_ID, user.name.clone(), 0));
    let namespace_roles = as_guest.map(|guest| service.accounts().list_namespace_roles(&guest)).unwrap_or_default();
    User { last_login_at, namespace_roles, ..describe_user(user) }
}

fn describe_holdings(UserResources { tokens, leases, claims }: UserResources) -> Holdings {
    let more = [leases.len(), claims.len()].iter().map(|count| count.saturating_sub(HOLDINGS_SHOWN_MAX) as u64).sum();
    let claims = claims.into_iter().map(|claim| HeldClaim { kind: claim.kind.singular().to_owned(), name: claim.name });
    Holdings {
        tokens: tokens.into_iter().map(describe_token).collect(),
        leases: leases.iter().take(HOLDINGS_SHOWN_MAX).map(|id| format!("{id:016x}")).collect(),
        claims: claims.take(HOLDINGS_SHOWN_MAX).collect(),
        more,
    }
}

pub(crate) async fn list_users(call: &mut Call) -> Outcome {
    let query = call.parse_query(&NAMESPACED_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let answer = call.service.accounts().list(&call.build_context(&query)?).await?;
    let users = answer.body.into_iter().map(|user| describe_user_with_activity(&call.service, user)).collect();
    call.respond(StatusCode::OK, Some(answer.header), &UserList { users })
}

pub(crate) async fn get_user(call: &mut Call) -> Outcome {
    let query = call.parse_query(&USER_GET)?;
    call.require_acceptable_type(&["application/json"])?;
    let (context, name) = (call.build_context(&query)?, call.require_name("name", "user")?);
    let answer = call.service.accounts().describe(&context, &name).await?;
    let mut user = describe_user_with_activity(&call.service, answer.body);
    if query.get_flag("details")? {
        user.holdings = Some(describe_holdings(call.service.accounts().list_user_holdings(&context, &name).await?));
        user.rules = Some(describe_rules(call.service.rbac().list_rules(&user.roles)));
    }
    call.respond(StatusCode::OK, Some(answer.header), &user)
}

/// Refuses an empty password, which usually comes from an unset variable. `hint` says how to do without a password.
fn take_new_password(fields: &mut Fields<'_>, hint: &'static str) -> Result<Option<Password>, Problem> {
    match fields.take_string("password")? {
        Some(text) if text.is_empty() => {
            Err(Problem::invalid_body("`password` is empty").with_string_field("parameter", "password").with_hint(hint))
        }
        text => Ok(text.map(|text| Password::new(text.into_owned()))),
    }
}

pub(crate) async fn add_user(call: &mut Call) -> Outcome {
    let (context, body) = read_write_request(call).await?;
    let mut fields = parse_body_fields(&body)?;
    let name = fields.take_string("name")?.ok_or_else(|| missing_field_error("name"))?.into_owned();
    let password = take_new_password(&mut fields, "for a user without a password, leave the field out")?;
    let roles = take_string_array(&mut fields, "roles")?.unwrap_or_default();
    fields.reject_unknown_fields()?;
    let answer = call.service.accounts().create(&context, name, password, roles).await?;
    let user = describe_user(answer.body);
    let reply = call.respond(StatusCode::CREATED, Some(answer.header), &user)?;
    Ok(with_location_header(call, reply, "users", &user.name))
}

pub(crate) async fn patch_user(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "user")?;
    let (context, body) = read_write_request(call).await?;
    call.service.read_barrier(&context).await?;
    let (as_root, is_own) = (
        call.service.auth().require(&context, &Need::Administer),
        call.service.accounts().is_same_user(&call.caller, &name),
    );
    if !is_own {
        as_root.clone()?;
    }
    let mut fields = parse_body_fields(&body)?;
    let mut password = take_new_password(&mut fields, "to remove the password, send `\"no_password\": true` instead")?;
    let removes_password = fields.take_bool("no_password")?.unwrap_or(false);
    let (roles, current) = (take_string_array(&mut fields, "roles")?, fields.take_string("current_password")?);
    fields.reject_unknown_fields()?;
    if removes_password {
        as_root.clone()?;
        let wrong = |problem: &str| Problem::invalid_body(problem).with_string_field("parameter", "no_password");
        if password.is_some() || current.is_some() {
            return Err(wrong("`no_password` cannot be combined with `password` or `current_password`"));
        }
        if name == ROOT {
            return Err(wrong("root's password cannot be removed"));
        }
        // The service takes an empty password for none. Setting one revokes the tokens, so do that only for a change.
        let has_password = call.service.accounts().describe(&context, &name).await?.body.has_password;
        password = has_password.then(|| Password::new(String::new()));
    } else if password.is_none() && roles.is_none() {
        return Err(Problem::invalid_body("give at least one of `password`, `no_password` and `roles`")
            .with_string_field("parameter", "password"));
    }
    let answer = match password {
        Some(new) if is_own && roles.is_none() && (current.is_some() || as_root.is_err()) => {
            let current = match (current, Credentials::from_rest(&call.parts.headers)) {
                (Some(current), _) => current.into_owned(),
                (None, Ok(Credentials::Password { password, .. })) => password,
                (None, _) => {
                    return Err(missing_field_error("current_password")
                        .with_hint("include your current password, or use `tenure passwd`"));
                }
            };
            call.service
                .accounts()
                .change_own_password(&context, client_ip(&call.parts.extensions), &current, new)
                .await?
        }
        _ if current.is_some() => {
            return Err(Problem::invalid_body(
                "`current_password` is only for changing your own password, without `roles`",
            )
            .with_string_field("parameter", "current_password"));
        }
        password => call.service.accounts().update(&context, &name, password, roles).await?,
    };
    call.respond(StatusCode::OK, Some(answer.header), &describe_user(answer.body))
}

pub(crate) async fn delete_user(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "user")?;
    let (context, ends_leases) = parse_removal(call)?;
    let answer = call.service.accounts().delete_with_holdings(&context, &name, ends_leases).await?;
    respond_removed(call, answer)
}

/// Parses a request to remove a user or a guest. Also returns its `all`.
pub(super) fn parse_removal(call: &mut Call) -> Result<(Context, bool), Problem> {
    let query = call.parse_query(&USER_DELETE)?;
    idempotency::reject_if_present(call)?;
    Ok((call.build_context(&query)?, query.get_flag("all")?))
}

pub(super) fn respond_removed(call: &mut Call, answer: Answer<UserResources>) -> Outcome {
    let holdings = (answer.body != UserResources::default()).then(|| describe_holdings(answer.body));
    let removal = Removal { deleted: 1, revision: answer.header.revision, holdings };
    call.respond(StatusCode::OK, Some(answer.header), &removal)
}

/// Describes a role that is not built in.
fn describe_custom_role(role: &RoleInfo) -> Role {
    let rules = describe_rules(list_rules(role.permissions.as_deref().unwrap_or_default()));
    Role { name: role.name.clone(), rules, builtin: false }
}

fn describe_any_role(service: &Service, role: &RoleInfo) -> Role {
    if !service.rbac().is_builtin(&role.name) {
        return describe_custom_role(role);
    }
    let rules = describe_rules(service.rbac().list_rules(std::slice::from_ref(&role.name)));
    Role { name: role.name.clone(), rules, builtin: true }
}

pub(crate) async fn list_roles(call: &mut Call) -> Outcome {
    let query = call.parse_query(&NAMESPACED_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let answer = call.service.rbac().list(&call.build_context(&query)?).await?;
    let roles = answer.body.iter().map(|role| describe_any_role(&call.service, role)).collect();
    call.respond(StatusCode::OK, Some(answer.header), &RoleList { roles })
}

pub(crate) async fn get_role(call: &mut Call) -> Outcome {
    let query = call.parse_query(&NAMESPACED_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let (context, name) = (call.build_context(&query)?, call.require_name("name", "role")?);
    let answer = call.service.rbac().describe(&context, &name).await?;
    call.respond(StatusCode::OK, Some(answer.header), &describe_any_role(&call.service, &answer.body))
}

pub(crate) async fn add_role(call: &mut Call) -> Outcome {
    let (context, body) = read_write_request(call).await?;
    let mut fields = parse_body_fields(&body)?;
    let name = fields.take_string("name")?.ok_or_else(|| missing_field_error("name"))?.into_owned();
    let permissions = rules::parse_permissions("rules", fields.take_array("rules")?)?;
    fields.reject_unknown_fields()?;
    let answer = call.service.rbac().put(&context, &name, permissions, false).await?;
    let reply = call.respond(StatusCode::CREATED, Some(answer.header), &describe_custom_role(&answer.body.info))?;
    Ok(with_location_header(call, reply, "roles", &name))
}

pub(crate) async fn put_role(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "role")?;
    let (context, body) = read_write_request(call).await?;
    let mut fields = parse_body_fields(&body)?;
    let has_rules = parse_body_fields(&body)?.take("rules").is_some();
    let permissions = rules::parse_permissions("rules", fields.take_array("rules")?)?;
    fields.reject_unknown_fields()?;
    if !has_rules {
        let before = match call.service.rbac().describe(&context, &name).await {
            Err(Failure::Rejected(Rejection::Auth(AuthRefusal::RoleNotFound(_)))) => None,
            found => found?.body.permissions,
        };
        if before.is_some_and(|permissions| !permissions.is_empty()) {
            return Err(missing_field_error("rules").with_hint("to remove all permissions, send `\"rules\": []`"));
        }
    }
    let answer = call.service.rbac().put(&context, &name, permissions, true).await?;
    let StoredRole { info: role, is_new } = answer.body;
    let status = if is_new { StatusCode::CREATED } else { StatusCode::OK };
    call.respond(status, Some(answer.header), &describe_custom_role(&role))
}

pub(crate) async fn patch_role(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "role")?;
    let (context, body) = read_write_request(call).await?;
    let mut fields = parse_body_fields(&body)?;
    let edit = RoleEdit {
        grant: rules::parse_permissions("grant", fields.take_array("grant")?)?,
        revoke: rules::parse_permissions("revoke", fields.take_array("revoke")?)?,
        new_name: fields.take_string("name")?.map(std::borrow::Cow::into_owned),
    };
    fields.reject_unknown_fields()?;
    if edit.grant.is_empty() && edit.revoke.is_empty() && edit.new_name.is_none() {
        return Err(Problem::invalid_body("give at least one of `grant`, `revoke` and `name`")
            .with_string_field("parameter", "grant"));
    }
    let answer = call.service.rbac().edit(&context, &name, &edit).await?;
    call.respond(StatusCode::OK, Some(answer.header), &describe_custom_role(&answer.body))
}

pub(crate) async fn delete_role(call: &mut Call) -> Outcome {
    let name = call.require_name("name", "role")?;
    let context = parse_write_context(call)?;
    let answer = call.service.rbac().delete(&context, name).await?;
    respond_deleted(call, answer.header)
}

fn describe_token(token: NamedTokenInfo) -> Token {
    Token {
        id: format!("{:016x}", token.id),
        name: token.name,
        user: token.user,
        created_at: format_timestamp(token.created_ms),
        expires_at: token.ends_ms.map(format_timestamp),
        last_used_at: token.used_ms.map(format_timestamp),
    }
}

pub(crate) async fn list_tokens(call: &mut Call) -> Outcome {
    let query = call.parse_query(&NAMESPACED_PARAMS)?;
    call.require_acceptable_type(&["application/json"])?;
    let answer = call.service.tokens().list_named(&call.build_context(&query)?).await?;
    let tokens = answer.body.into_iter().map(describe_token).collect();
    call.respond(StatusCode::OK, Some(answer.header), &TokenList { tokens })
}

pub(crate) async fn add_token(call: &mut Call) -> Outcome {
    let (context, body) = read_write_request(call).await?;
    let mut fields = parse_body_fields(&body)?;
    let name = fields.take_string("name")?.ok_or_else(|| missing_field_error("name"))?.into_owned();
    let user = fields.take_string("user")?.map(std::borrow::Cow::into_owned);
    let (roles, ttl) = (take_string_array(&mut fields, "roles")?, fields.take_duration("ttl")?);
    fields.reject_unknown_fields()?;
    let holder = match (user, roles) {
        (Some(user), None) => KeyHolder::User(user),
        (None, Some(roles)) => KeyHolder::Roles(roles),
        _ => {
            let problem = "give either `user` (an existing user) or `roles` (to create a user for the token)";
            return Err(Problem::invalid_body(problem).with_string_field("parameter", "user"));
        }
    };
    let answer = call.service.tokens().create_named(&context, name, holder, ttl).await?;
    let (token, secret) = answer.body;
    let created = NewToken { info: describe_token(token), token: secret.into_text() };
    let reply = call.respond(StatusCode::CREATED, Some(answer.header), &created)?;
    Ok(with_location_header(call, reply, "tokens", &created.info.id))
}

pub(crate) async fn delete_token(call: &mut Call) -> Outcome {
    let text = call.require_name("id", "token")?;
    let id = u64::from_str_radix(&text, 16).ok().filter(|_| text.bytes().all(|byte| byte.is_ascii_hexdigit()));
    let context = parse_write_context(call)?;
    let id = id.ok_or_else(|| Problem::new(Code::TokenNotFound, format!("token {text:?} does not exist")))?;
    let answer = call.service.tokens().delete_named(&context, id).await?;
    respond_deleted(call, answer.header)
}
