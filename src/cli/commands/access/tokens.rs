//! `token`, and the requests that it shares with `user`, `role` and `namespace`.

use crate::args::{TokenAdd, TokenCommand};
use crate::client::{Kind, Method, Request, encode_component, format_api_duration};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};
use tenure_dial::files::read_text_from;
use tenure_messages::access::{NewToken, Role, Token};
use tenure_service::auth::tokens::locate_token;
use tenure_shell::exit::CliError;
use tenure_shell::listing::{fetch_and_print_list, format_optional};
use tenure_shell::output::Mode;
use tenure_shell::session::{Session, print_note, print_warning};

pub(super) const USERS: &str = "/v1/users";
pub(super) const ROLES: &str = "/v1/roles";
const TOKENS: &str = "/v1/tokens";
/// Every token is at least this long, and every id is shorter.
const TOKEN_TEXT_BYTES_MIN: usize = 32;
const TOKEN_INPUT_BYTES_MAX: u64 = 64 << 10;

pub(in crate::commands) fn resource_path(root: &str, name: &str) -> String {
    format!("{root}/{}", encode_component(name.as_bytes()))
}

pub(in crate::commands) fn json_request(method: Method, path: impl Into<String>, body: &Value) -> Request {
    Request::new(method, path).with_json_body(body)
}

pub(crate) async fn run_token_command(session: &mut Session, command: &TokenCommand) -> Result<(), CliError> {
    match command {
        TokenCommand::List => {
            let row = |token: &Token| {
                vec![
                    token.id.clone(),
                    token.name.clone(),
                    token.user.clone(),
                    token.created_at.clone(),
                    format_optional(token.expires_at.as_ref()),
                    format_optional(token.last_used_at.as_ref()),
                ]
            };
            let expiry = if session.out.is_terminal() { "EXPIRES" } else { "ENDS" };
            let columns = ["ID", "NAME", "USER", "CREATED", expiry, "LAST USED"];
            fetch_and_print_list(session, TOKENS, "tokens", &columns, row).await
        }
        TokenCommand::Add(add) => add_token(session, add).await,
        TokenCommand::Revoke(revoke) => revoke_token(session, &revoke.id.0).await,
    }
}

/// `given` is an id, a token's text or `-`. The text must not appear in a request or a message.
async fn revoke_token(session: &mut Session, given: &str) -> Result<(), CliError> {
    let text = match given {
        "-" => read_text_from(std::io::stdin(), TOKEN_INPUT_BYTES_MAX)
            .map_err(|error| CliError::io("standard input", &error))?,
        given => given.to_owned(),
    };
    let text = text.trim().trim_matches(['"', '\'']);
    let text = text.strip_prefix("Bearer ").unwrap_or(text);
    let delete = |id: &str| Request::new(Method::Delete, resource_path(TOKENS, id));
    if text.is_empty() {
        return Err(CliError::Usage("specify the token's id, or the token itself".to_owned()));
    }
    if text.len() < TOKEN_TEXT_BYTES_MIN {
        return send_and_report(session, &delete(text), &format!("revoked token {text}")).await;
    }
    let Some((id, namespace)) = locate_token(text) else {
        let hint =
            "it is valid until it expires. If this cluster issued it, change its user's password to invalidate it";
        return Err(CliError::other("this is a signed token (JWT), which cannot be revoked").with_hint(hint.to_owned()));
    };
    let said = format!("revoked token {id:016x} in namespace {namespace}");
    send_and_report(session, &delete(&format!("{id:016x}")).with("ns", namespace), &said).await.map_err(|error| {
        match &error {
            CliError::Client(cause) if cause.kind() == Kind::NotFound => {
                error.with_hint("the token has expired or was already revoked, or you gave only part of it".to_owned())
            }
            _ => error,
        }
    })
}

async fn add_token(session: &mut Session, add: &TokenAdd) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let mut token = json!({"name": add.name});
    match &add.holder {
        Some(user) => token["user"] = json!(user),
        None if add.roles.is_empty() => {
            return Err(CliError::Usage("specify who the token is for: --as USER or --role NAME".to_owned()));
        }
        None => token["roles"] = json!(add.roles),
    }
    if let Some(lasts) = add.lasts.or(add.ttl) {
        token["ttl"] = json!(format_api_duration(lasts));
    }
    let request = json_request(Method::Post, TOKENS, &token);
    let Some(answer) = session.send_or_print_curl(&request).await? else { return Ok(()) };
    warn_about_operator_role(session, &add.roles).await;
    if mode != Mode::Human {
        return session.out.print_raw_json(&answer.body);
    }
    let made: NewToken = answer.json()?;
    session.out.print_line(made.token)?;
    session.out.flush()?;
    print_note(&format!(
        "created token {}. Save it now, because it will not be shown again. To revoke it, run `tenure token revoke {}`",
        add.name, made.info.id
    ));
    Ok(())
}

/// Sends a change and prints `said`, or the response in the JSON modes.
pub(in crate::commands) async fn send_and_report(
    session: &mut Session,
    request: &Request,
    said: &str,
) -> Result<(), CliError> {
    send_and_print(session, request, |_: &IgnoredAny| vec![said.to_owned()]).await.map(drop)
}

/// Sends a request and prints the response; in human mode, as the lines that `describe` returns. Returns `None` with
/// `--curl`.
pub(in crate::commands) async fn send_and_print<T: DeserializeOwned>(
    session: &mut Session,
    request: &Request,
    describe: impl FnOnce(&T) -> Vec<String>,
) -> Result<Option<T>, CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let Some(answer) = session.send_or_print_curl(request).await? else { return Ok(None) };
    if mode == Mode::Human {
        describe(&answer.json()?).iter().try_for_each(|line| session.out.print_line(line))?;
    } else {
        session.out.print_raw_json(&answer.body)?;
    }
    session.out.flush()?;
    Ok(answer.json().ok())
}

/// Fetches something that a command can do without. Returns `None` if that fails, and after `--curl`.
///
/// Warnings and prompts depend on it, and are silently skipped if `T` requires a field that the answer lacks.
pub(in crate::commands) async fn try_fetch<T: DeserializeOwned>(session: &Session, request: &Request) -> Option<T> {
    if session.is_curl_mode() {
        return None;
    }
    session.client.send(request).await.ok()?.json().ok()
}

/// Like `try_fetch`, for a plain GET.
pub(in crate::commands) async fn try_get<T: DeserializeOwned>(session: &Session, path: &str) -> Option<T> {
    try_fetch(session, &Request::new(Method::Get, path)).await
}

/// Returns whether the resource exists. After `--curl`, it asks nothing and returns `false`.
pub(super) async fn resource_exists(session: &Session, request: &Request) -> Result<bool, CliError> {
    if session.is_curl_mode() {
        return Ok(false);
    }
    match session.client.send(request).await {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == Kind::NotFound => Ok(false),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn warn_about_operator_role(session: &Session, roles: &[String]) {
    // A namespace's operator cannot change members, and a store may have its own role of that name.
    let is_granted =
        roles.iter().any(|role| role == "operator") && session.client.namespace().is_none_or(|name| name == "default");
    if is_granted && try_get::<Role>(session, "/v1/roles/operator").await.is_none_or(|role| role.builtin) {
        print_warning(
            "the role operator is as powerful as root: its users can add their own member, and use it to \
             read all data or reset root's password. The role on-call cannot do that",
        );
    }
}
